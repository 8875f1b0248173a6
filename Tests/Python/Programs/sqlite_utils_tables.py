"""sqlite-utils: each step inserts, replaces, and searches. The index needs the library's PRAGMA recursive_triggers."""

import contextlib

from sqlite_utils import Database


def prepare(storage):
    with Database(storage.connect("notes")) as database:
        database["note"].create({"id": int, "body": str}, pk="id").enable_fts(["body"], create_triggers=True)


@contextlib.contextmanager
def steps(storage, worker):
    with Database(storage.connect("notes")) as database:
        notes = database["note"]
        # In sqlite3, a transaction cannot wait for the lock if it is the first to use the index on its connection.
        assert not list(notes.search("nothing"))

        def step(number):
            id = 1000 * number + worker
            notes.insert({"id": id, "body": f"draft{id}"})
            notes.insert({"id": id, "body": f"final{id}"}, replace=True)
            assert [row["id"] for row in notes.search(f"final{id}")] == [id]
            assert not list(notes.search(f"draft{id}"))

        yield step


def data(storage):
    return storage.rows("notes", notes="SELECT * FROM note", index="SELECT rowid FROM note_fts('draft* OR final*')")
