"""Repeats an operation, and prints how often it ran and its rate. `scripts/benchmark postgres --only python` runs this.

Usage: remote.py OPERATION CLIENTS SECONDS ADDRESSES DATABASE    with the package dqlite
       remote.py OPERATION CLIENTS SECONDS SOURCE                with psycopg

Each client is a process with one connection, and prepares each statement once. Benchmarks/GoDriver/orders.go describes
an order, and creates the tables.
"""

import multiprocessing
import random
import sys
import time
from collections.abc import Callable
from contextlib import AbstractContextManager
from multiprocessing.queues import SimpleQueue
from multiprocessing.synchronize import Barrier
from typing import Any, TypeAlias

import dqlite
import psycopg

ROWS = 10_000
ENTRIES = [(number * 997, number / 4, "a note of seventy-two bytes".ljust(72)) for number in range(1000)]
INSERT_ENTRY = "INSERT INTO entry (account, amount, note) VALUES (?, ?, ?)"
SELECT_PRODUCT = "SELECT price, stock FROM product WHERE id = ?"
Statements = list[tuple[str, tuple[int, ...]]]
Operations = dict[str, Callable[[], object]]
Results: TypeAlias = "SimpleQueue[tuple[int, float]]"


def key() -> int:
    return random.randint(1, ROWS)


def order() -> Statements:
    customer, product = key(), key()
    return [
        ("SELECT name FROM customer WHERE id = ?", (customer,)),
        (SELECT_PRODUCT, (product,)),
        ("UPDATE product SET stock = stock - 1 WHERE id = ?", (product,)),
        ("INSERT INTO sale (customer, product) VALUES (?, ?) RETURNING id", (customer, product)),
    ]


def first_value(cursor: Any) -> object:
    """Fails if the statement has returned no row."""
    return cursor.fetchall()[0][0]


def results_of_order(cursors: list[Any]) -> list[object]:
    return [first_value(cursors[index]) for index in (0, 1, 3)]


def ours(addresses: str, database: str) -> Operations:
    connection = dqlite.connect(addresses, database)
    cursor = connection.cursor()

    def write() -> object:
        statements = order()
        return connection.write(lambda _: results_of_order([connection.execute(*each) for each in statements]))

    def optimistic() -> object:
        statements = order()

        def function(snapshot: Any, writes: dqlite.Batch) -> list[object]:
            values = [first_value(snapshot.execute(*each)) for each in statements[:2]]
            for each in statements[2:]:
                writes.add(*each)
            return values

        values, cursors = connection.optimistic(function, repeatable=True)
        return values, first_value(cursors[1])

    def batch() -> object:
        statements = dqlite.Batch()
        for each in order():
            statements.add(*each)
        return results_of_order(connection.executebatch(statements))

    return {
        "write": write,
        "optimistic": optimistic,
        "batch": batch,
        "executemany": lambda: connection.write(lambda _: cursor.executemany(INSERT_ENTRY, ENTRIES).rowcount),
        "select": lambda: first_value(cursor.execute(SELECT_PRODUCT, (key(),))),
    }


def theirs(source: str) -> Operations:
    if psycopg.pq.__impl__ == "python":
        sys.exit("error: psycopg lacks its C code, and would be too slow; install psycopg[binary]")
    connection = psycopg.connect(source, autocommit=True, prepare_threshold=0)
    # A cursor that keeps its statement is faster than a new one.
    cursors = [connection.cursor() for _ in order()]
    select = SELECT_PRODUCT.replace("?", "%s")

    def order_in(block: AbstractContextManager[object]) -> object:
        with block:
            for cursor, (sql, parameters) in zip(cursors, order(), strict=True):
                cursor.execute(sql.replace("?", "%s"), parameters)
        return results_of_order(cursors)

    def executemany() -> None:
        with connection.transaction():
            cursors[0].executemany(INSERT_ENTRY.replace("?", "%s"), ENTRIES)

    return {
        "transaction": lambda: order_in(connection.transaction()),
        # The statements of a pipeline are one transaction, even without BEGIN.
        "pipeline": lambda: order_in(connection.pipeline()),
        "executemany": executemany,
        "select": lambda: first_value(cursors[0].execute(select, (key(),))),
    }


def repeat(name: str, seconds: float, source: tuple[str, ...], ready: Barrier, results: Results) -> None:
    """Reports the number of timed operations and their seconds. The first operation prepares, so it is not timed."""
    try:
        operation = (ours(*source) if len(source) == 2 else theirs(*source))[name]
        operation()
    except BaseException:
        ready.abort()
        raise
    ready.wait()
    count, start = 0, time.monotonic()
    while time.monotonic() - start < seconds:
        operation()
        count += 1
    results.put((count, time.monotonic() - start))


def main(name: str, clients: str, seconds: str, *source: str) -> None:
    context = multiprocessing.get_context("fork")
    ready = context.Barrier(int(clients))
    results: Results = context.SimpleQueue()
    arguments = (name, float(seconds), source, ready, results)
    processes = [context.Process(target=repeat, args=arguments) for _ in range(int(clients))]
    for process in processes:
        process.start()
    for process in processes:
        process.join()
    if any(process.exitcode != 0 for process in processes):
        sys.exit("error: a client has failed")
    counts, times = zip(*(results.get() for _ in processes), strict=True)
    print(sum(counts) + len(processes), sum(counts) / max(times))


if __name__ == "__main__":
    main(*sys.argv[1:])
