"""Prints the rate at which one connection selects rows by key. `scripts/benchmark postgres --only python` runs this.

Usage: selects.py dqlite|postgres SECONDS ROWS SOURCE [DATABASE]

Both drivers prepare the statement once, and run it outside a transaction, in one round trip.
"""

import random
import sys
import time
from collections.abc import Callable

import dqlite
import psycopg

SQL = "SELECT id, name, price FROM item WHERE id = "
Select = Callable[[int], tuple[object, ...] | None]


def ours(addresses: str, database: str) -> Select:
    cursor, sql = dqlite.connect(addresses, database).cursor(), SQL + "?"
    return lambda key: cursor.execute(sql, (key,)).fetchone()


def theirs(source: str) -> Select:
    if psycopg.pq.__impl__ == "python":
        sys.exit("error: psycopg lacks its C code, and would be too slow; install psycopg[binary]")
    cursor, sql = psycopg.connect(source, autocommit=True, prepare_threshold=0).cursor(), SQL + "%s"
    return lambda key: cursor.execute(sql, (key,)).fetchone()


def measure(select: Select, rows: int, seconds: float) -> float:
    keys = random.Random(1)
    count, start = 0, time.monotonic()
    while (elapsed := time.monotonic() - start) < seconds:
        for key in keys.choices(range(1, rows + 1), k=100):
            if not (row := select(key)) or row[0] != key:
                sys.exit(f"error: the key {key} has given the row {row}")
        count += 100
    return count / elapsed


def main(side: str, seconds: str, rows: str, *source: str) -> None:
    select = ours(*source) if side == "dqlite" else theirs(*source)
    # This connects, and warms the caches.
    measure(select, int(rows), float(seconds) / 10)
    print(measure(select, int(rows), float(seconds)))


if __name__ == "__main__":
    main(*sys.argv[1:])
