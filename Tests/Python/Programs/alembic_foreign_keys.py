"""Alembic: migrations that rely on foreign keys being off, as they are in sqlite3. None may delete a book."""

import contextlib
import subprocess

from alembic import command, op
from alembic_project import project
from sqlalchemy import Column, ForeignKey, Integer, MetaData, Table, Text
from sqlalchemy.exc import DBAPIError
from storages import Cluster

KEYS_OFF = "PRAGMA foreign_keys = OFF"
AUTHORS = "author VALUES (1, 'first'), (2, 'second')"


def create():
    op.create_table("author", Column("id", Integer, primary_key=True), Column("name", Text))
    op.create_table("book", Column("id", Integer, primary_key=True),
                    Column("author_id", Integer, ForeignKey("author.id", ondelete="CASCADE")))
    op.execute(f"INSERT INTO {AUTHORS}")
    op.execute("INSERT INTO book VALUES (1, 1), (2, 1), (3, 2)")


def refill():
    op.execute(KEYS_OFF)
    op.execute("DELETE FROM author")
    op.execute(f"INSERT INTO {AUTHORS}, (3, 'third')")


def replace():
    op.execute(KEYS_OFF)
    op.execute("INSERT OR REPLACE INTO author VALUES (1, 'renamed')")


def rebuild_with_script():
    op.get_bind().connection.driver_connection.executescript(f"""
        {KEYS_OFF};
        CREATE TABLE new_author (id INTEGER NOT NULL PRIMARY KEY, name TEXT NOT NULL);
        INSERT INTO new_author SELECT * FROM author;
        DROP TABLE author;
        ALTER TABLE new_author RENAME TO author;""")


def rebuild_in_batch():
    author = Table("author", MetaData(), Column("id", Integer, primary_key=True), Column("name", Text))
    with op.batch_alter_table("author", copy_from=author) as batch:
        batch.alter_column("name", nullable=False)


def vacuum():
    op.execute("VACUUM")


def refill_in_transaction():
    """The UPDATE begins a transaction before the PRAGMA."""
    op.execute("UPDATE author SET name = upper(name)")
    refill()


def irreversible():
    raise NotImplementedError


def upgrade(storage, database, library):
    command.upgrade(library, "head")


def upgrade_offline(storage, database, library):
    command.upgrade(library, "r1:head", sql=True)
    storage.pipe(database, f"{KEYS_OFF};\n{library.output_buffer.getvalue()}")


def expect_refusal(storage, database, library):
    """If a program asks for the keys, the nodes must refuse, and keep the data that sqlite3 has without the run."""
    if isinstance(storage, Cluster):
        library.set_main_option("sqlalchemy.url", f"{storage.url(database)}&setup=PRAGMA foreign_keys=ON")
        try:
            command.upgrade(library, "head")
        except DBAPIError as error:
            assert "foreign_keys" in str(error.orig), error


def expect_offline_refusal(storage, database, library):
    if isinstance(storage, Cluster):
        command.upgrade(library, "r1:head", sql=True)
        with contextlib.suppress(subprocess.CalledProcessError):
            storage.pipe(database, library.output_buffer.getvalue())
        # The script has no transaction, so its first statements remain.
        storage.pipe(database, "DROP TABLE IF EXISTS _alembic_tmp_author;")


def migrate(storage):
    rows = {}
    for run, migrations in [
        (upgrade, [refill, refill_in_transaction, replace, rebuild_with_script, rebuild_in_batch, vacuum]),
        (upgrade_offline, [refill, replace, rebuild_in_batch]),
        (expect_refusal, [rebuild_in_batch]),
        (expect_offline_refusal, [rebuild_in_batch]),
    ]:
        for migration in migrations:
            database = f"{run.__name__}-{migration.__name__}"
            with project(storage.url(database), (create, irreversible), (migration, irreversible)) as library:
                # Only the first migration of a run follows the query for the version, which may begin a transaction.
                command.upgrade(library, "r1")
                run(storage, database, library)
            rows |= storage.rows(database, books="SELECT * FROM book", authors="SELECT * FROM author",
                                 version="SELECT * FROM alembic_version")
    return rows
