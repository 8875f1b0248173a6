"""huey: the workers share one queue. Each step enqueues a task, and runs that of any worker. huey sets PRAGMAs."""

import contextlib

from huey import SqliteHuey


def prepare(storage):
    with storage.instead_of_files("tasks"):
        SqliteHuey()


@contextlib.contextmanager
def steps(storage, worker):
    with storage.instead_of_files("tasks"):
        huey = SqliteHuey()

        @huey.task()
        def record(name):
            assert huey.put_if_empty(name, len(name)), f"{name} has run twice"

        def step(number):
            record(f"{worker}-{number}")
            huey.execute(huey.dequeue())
            assert huey.storage.sql("PRAGMA cache_size", results=True) == [(-8000,)]

        yield step


def data(storage):
    return storage.rows("tasks", results="SELECT * FROM kv", waiting="SELECT count(*) FROM task")
