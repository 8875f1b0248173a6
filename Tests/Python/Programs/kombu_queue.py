"""Kombu: the workers share one queue. Each step sends a message, and receives that of any worker."""

import contextlib

from kombu import Connection


@contextlib.contextmanager
def open_queue(storage):
    with Connection(f"sqla+{storage.url('broker')}") as connection, connection.SimpleQueue("orders") as queue:
        yield queue


def prepare(storage):
    with open_queue(storage) as queue:
        assert queue.qsize() == 0


@contextlib.contextmanager
def steps(storage, worker):
    with open_queue(storage) as queue:

        def step(number):
            queue.put({"worker": worker, "number": number})
            queue.get_nowait().ack()

        yield step


def data(storage):
    # If two workers received the same message, another one would stay visible.
    return storage.rows("broker", queues="SELECT * FROM kombu_queue",
                        messages="SELECT payload ->> 'body', queue_id, visible, version FROM kombu_message")
