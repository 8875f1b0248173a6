"""persist-queue: each worker has a queue with acknowledgments, and all share a dictionary."""

import contextlib
import tempfile

from persistqueue import PDict, SQLiteAckQueue
from storages import WORKERS


@contextlib.contextmanager
def open_both(storage, worker):
    # The library creates the folder of its file.
    with tempfile.TemporaryDirectory() as folder, storage.instead_of_files("queues"):
        yield SQLiteAckQueue(folder, name=f"worker{worker}", multithreading=True), PDict(folder, "results")


def prepare(storage):
    for worker in range(WORKERS):
        with open_both(storage, worker) as (queue, _):
            assert queue.empty()


@contextlib.contextmanager
def steps(storage, worker):
    with open_both(storage, worker) as (queue, results):

        def step(number):
            queue.put({"number": number})
            queue.nack(queue.get(block=False))
            results[f"{worker}-{number}"] = item = queue.get(block=False)
            queue.ack(item)
            assert results[f"{worker}-{number}"] == {"number": number}

        yield step


def data(storage):
    queues = {f"queue{worker}": f"SELECT _id, data, status FROM ack_queue_worker{worker}" for worker in range(WORKERS)}
    return storage.rows("queues", results="SELECT * FROM dict_results", **queues)
