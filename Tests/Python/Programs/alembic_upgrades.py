"""Alembic: each worker has a database of its own, and its steps upgrade and downgrade that in turn."""

import contextlib

from alembic import command, op
from alembic_project import project
from sqlalchemy import Column, Integer, Text
from storages import WORKERS


def create_notes():
    op.create_table("note", Column("id", Integer, primary_key=True), Column("text", Text))


def drop_notes():
    op.drop_table("note")


def add_length():
    op.execute("INSERT INTO note (text) SELECT 'note ' || count(*) FROM note")
    op.add_column("note", Column("length", Integer))
    op.execute("UPDATE note SET length = length(text)")
    op.create_index("by_length", "note", ["length"])


def drop_length():
    with op.batch_alter_table("note", recreate="always") as batch:
        batch.drop_index("by_length")
        batch.drop_column("length")


def prepare(storage):
    """The first upgrade creates the tables."""


@contextlib.contextmanager
def steps(storage, worker):
    with project(storage.url(f"notes{worker}"), (create_notes, drop_notes), (add_length, drop_length)) as notes:
        yield lambda number: command.downgrade(notes, "r1") if number % 2 else command.upgrade(notes, "head")


def data(storage):
    rows = {}
    for worker in range(WORKERS):
        rows |= storage.rows(f"notes{worker}", notes="SELECT * FROM note", version="SELECT * FROM alembic_version")
    return rows
