"""Alembic: ordinary revisions that rebuild tables to which others refer, with the first URL of the manual."""

from alembic import command, op
from alembic_project import project
from sqlalchemy import BigInteger, Column, Integer, Text, text

TABLES = {
    "person": ("id INTEGER PRIMARY KEY, name TEXT, mail TEXT", "(1, 'a', 'a@x'), (2, 'b', NULL), (3, 'c', 'c@x')"),
    "grants": ("person_id INTEGER, role TEXT, FOREIGN KEY (person_id) REFERENCES person (id) ON DELETE CASCADE",
               "(1, 'admin'), (2, 'editor')"),
    "doc": ("id INTEGER PRIMARY KEY, owner INTEGER, FOREIGN KEY (owner) REFERENCES person (id) ON DELETE SET NULL",
            "(1, 2), (2, 3), (3, NULL)"),
    "page": ("id INTEGER PRIMARY KEY, doc_id INTEGER, FOREIGN KEY (doc_id) REFERENCES doc (id)", "(1, 1), (2, 3)"),
    "folder": ("id INTEGER PRIMARY KEY, name TEXT, up INTEGER, FOREIGN KEY (up) REFERENCES folder (id) "
               "ON DELETE CASCADE", "(1, 'leaf', 3), (2, 'root', NULL), (3, 'branch', 2)"),
}


def create():
    for name, (columns, rows) in TABLES.items():
        op.execute(f"CREATE TABLE {name} ({columns})")
        op.execute(f"INSERT INTO {name} VALUES {rows}")


def require_name(table="person"):
    with op.batch_alter_table(table) as batch:
        batch.alter_column("name", nullable=False)


def seed_child():
    require_name()
    op.execute("INSERT INTO grants SELECT id, 'member' FROM person")


def backfill_child():
    require_name()
    op.execute("UPDATE doc SET owner = 1 WHERE owner IS NULL")


def merge_child():
    require_name()
    op.add_column("person", Column("role", Text))
    connection = op.get_bind()
    for row in connection.execute(text("SELECT * FROM grants")).mappings().all():
        connection.execute(text("UPDATE person SET role = :role WHERE id = :person_id"), row)
    op.drop_table("grants")


def rebuild_tree():
    require_name("folder")


def rebuild_parent_and_child():
    with op.batch_alter_table("person") as batch:
        batch.drop_column("mail")
    with op.batch_alter_table("doc") as batch:
        batch.add_column(Column("editor", Integer))
        batch.create_foreign_key("doc_editor", "person", ["editor"], ["id"])


def rebuild_and_rename():
    with op.batch_alter_table("person") as batch:
        batch.create_unique_constraint("person_mail", ["mail"])
    op.rename_table("person", "account")


def change_type():
    """The key that refers to this table has no action."""
    with op.batch_alter_table("doc") as batch:
        batch.alter_column("owner", type_=BigInteger)


def drop_parent_first():
    for table in "person", "doc", "grants", "page":
        op.drop_table(table)


def irreversible():
    raise NotImplementedError


def migrate(storage):
    rows = {}
    for migration, tables in [
        (require_name, TABLES), (seed_child, TABLES), (backfill_child, TABLES), (rebuild_tree, TABLES),
        (rebuild_parent_and_child, TABLES), (merge_child, ["person", "doc", "page"]),
        (rebuild_and_rename, ["account", "grants", "doc", "page"]), (drop_parent_first, ["folder"]),
        (change_type, TABLES),
    ]:
        database = f"revision-{migration.__name__}"
        with project(storage.url(database), (create, irreversible), (migration, irreversible)) as configuration:
            command.upgrade(configuration, "head")
        rows |= storage.rows(database, **{table: f"SELECT * FROM {table}" for table in [*tables, "alembic_version"]})
    return rows
