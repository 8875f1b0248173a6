"""dataset: each step inserts, changes, and finds rows, with and without a transaction."""

import contextlib

import dataset


def prepare(storage):
    with contextlib.closing(dataset.connect(storage.url("events"))) as database:
        database["event"].insert({"name": "first", "size": 0})
        database["progress"].upsert({"worker": -1, "step": 0}, ["worker"])


@contextlib.contextmanager
def steps(storage, worker):
    with contextlib.closing(dataset.connect(storage.url("events"))) as database:

        def step(number):
            name = f"{worker}-{number}"
            database["event"].insert({"name": name, "size": number})
            with database as transaction:
                transaction["event"].update({"name": name, "size": 2 * number}, ["name"])
                transaction["progress"].upsert({"worker": worker, "step": number}, ["worker"])
            assert database["event"].find_one(name=name)["size"] == 2 * number

        yield step


def data(storage):
    return storage.rows("events", events="SELECT name, size FROM event", progress="SELECT worker, step FROM progress")
