#!/usr/bin/env python3
"""Measures what the continuous backup costs for inserts with a UUID key, three indexes, and English text, into 200 MB.

Usage: backup.py size DQLITE [RELEASED] [ROWS]
       backup.py rate DQLITE [ROUNDS] [SECONDS]
       backup.py traffic DQLITE

`size` counts the stored bytes, also those of another program if you name one, and needs 4 GB of disk space. Each
restore point has 200 rows, as at 20 inserts per second. `rate` lets 16 clients insert into three nodes, with and
without the backup. `traffic` counts the bytes between three nodes, for 20 inserts per second.
"""

import contextlib
import functools
import itertools
import pathlib
import random
import re
import sqlite3
import statistics
import subprocess
import sys
import tempfile
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

from cluster import Cluster, Session, running, wait_until

ROOT = pathlib.Path(__file__).resolve().parents[3]
FIRST_ROWS, ROWS_PER_POINT, CLIENTS, INTERVAL = 470_000, 200, 16, 10
PAGES = ("concepts", "operations", "recovery", "transactions", "migrations", "reads", "functions", "values")
TEXT = " ".join(re.findall(r"[A-Za-z]+[,.]?", " ".join((ROOT / f"docs/{page}.md").read_text() for page in PAGES)))
INDEXES = "CREATE INDEX a ON event (account); CREATE INDEX k ON event (kind, time); CREATE INDEX t ON event (time)"


def row(number: int) -> tuple[str, int, int, int, str]:
    """Returns about 320 bytes, which depend only on the number."""
    chance = random.Random(number)
    key, start = uuid.UUID(int=chance.getrandbits(128), version=4), chance.randrange(len(TEXT) - 270)
    note = TEXT[start : start + 270]
    return str(key), chance.randrange(100_000), chance.randrange(20), 10**15 + 50_000 * number, note


def insert(numbers: range) -> str:
    return "INSERT INTO event VALUES " + ", ".join(str(row(number)) for number in numbers)


def create(path: pathlib.Path) -> None:
    with contextlib.closing(sqlite3.connect(path)) as database:
        database.execute("CREATE TABLE event (id TEXT PRIMARY KEY, account INT, kind INT, time INT, note TEXT)")
        database.executemany("INSERT INTO event VALUES (?, ?, ?, ?, ?)", map(row, range(FIRST_ROWS)))
        database.executescript(INDEXES)
    print(f"The database has {path.stat().st_size / 1e6:.0f} MB.")


def settled_size(cluster: Cluster, backup: pathlib.Path) -> int:
    """Waits until the backup has all changes and has stopped growing. Returns its bytes."""
    sizes = [-1]

    def has_settled() -> bool:
        report = cluster.status().get("continuous_backup") or {}
        with contextlib.suppress(FileNotFoundError):
            sizes.append(sum(path.stat().st_size for path in backup.glob("*/*/*")))
        return report.get("lag_seconds", 0) == 0 and sizes[-2:] == [sizes[-1]] * 2

    wait_until(has_settled, limit=600, pause=2)
    return sizes[-1]


def load(cluster: Cluster, source: pathlib.Path) -> None:
    command = [cluster.dqlite, "import", "--members", cluster.members, "test", str(source)]
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)


def stored_sizes(dqlite: str, source: pathlib.Path, marks: list[int]) -> list[int]:
    """Returns the bytes of the backup after each number of inserts, and checks its last restore point."""
    with tempfile.TemporaryDirectory() as name:
        backup, sizes = pathlib.Path(name) / "backup", []
        with running(dqlite, 1, ["--backup-to", str(backup), "--backup-to-interval", "100ms"]) as cluster:
            load(cluster, source)
            settled_size(cluster, backup)
            session = Session(cluster.leader().port)
            for done in range(0, marks[-1], ROWS_PER_POINT):
                session.run(insert(range(FIRST_ROWS + done, FIRST_ROWS + done + ROWS_PER_POINT)))
                wait_until(lambda: cluster.status()["continuous_backup"]["lag_seconds"] == 0)
                if done + ROWS_PER_POINT in marks:
                    sizes.append(settled_size(cluster, backup))
        start = time.monotonic()
        subprocess.run([dqlite, "restore", "--from", backup, "test", f"{name}/out.db"], check=True)
        print(f"That has taken {time.monotonic() - start:.1f} s with {dqlite}.")
        with contextlib.closing(sqlite3.connect(f"{name}/out.db")) as database:
            if database.execute("SELECT count(*) FROM event").fetchall() != [(FIRST_ROWS + marks[-1],)]:
                sys.exit("error: the restored database lacks rows")
        return sizes


def compare_size(source: pathlib.Path, dqlite: str, released: str | None = None, rows: str = "72000") -> None:
    marks = sorted({max(1, int(rows) // share // ROWS_PER_POINT) * ROWS_PER_POINT for share in (10, 2, 1)})
    ours = stored_sizes(dqlite, source, marks)
    theirs = stored_sizes(released, source, marks) if released else [None] * len(marks)
    for count, new, old in zip(marks, ours, theirs, strict=True):
        comparison = f" instead of {old / 1e6:6.0f} MB, or {new / old:.2f}" if old else ""
        print(f"After {count:6} inserts: {new / 1e6:6.0f} MB{comparison}")


def inserts_per_second(cluster: Cluster, numbers: "itertools.count[int]", seconds: float) -> float:
    # The count begins after one interval, so that each of its restore points is of full size.
    port, start = cluster.leader().port, time.monotonic() + INTERVAL

    def write(_: int) -> int:
        session, count = Session(port), 0
        while (now := time.monotonic()) < start + seconds:
            number = next(numbers)
            session.run(insert(range(number, number + 1)))
            count += now >= start
        return count

    with ThreadPoolExecutor(CLIENTS) as pool:
        return sum(pool.map(write, range(CLIENTS))) / seconds


def compare_rate(source: pathlib.Path, dqlite: str, rounds: str = "5", seconds: str = "30") -> None:
    backup, numbers = source.with_name("backup"), itertools.count(FIRST_ROWS)
    with running(dqlite, 3, ["--backup-to", str(backup)]) as first, running(dqlite, 3) as second:
        for cluster in first, second:
            load(cluster, source)
        measure = functools.partial(inserts_per_second, numbers=numbers, seconds=float(seconds))
        ratios = []
        for number in range(int(rounds)):
            rates = {}
            # Alternate the order, because each side affects the disk for the next one.
            for cluster in (second, first) if number % 2 else (first, second):
                settled_size(first, backup)
                rates[cluster] = measure(cluster)
            ratios.append(rates[first] / rates[second])
            print(f"{rates[first]:6.0f} inserts per second with the backup, {rates[second]:6.0f} without it")
    print(f"The median ratio is {statistics.median(ratios):.2f}, in a range of {min(ratios):.2f} to {max(ratios):.2f}.")


def count_traffic(source: pathlib.Path, dqlite: str) -> None:
    with running(dqlite, 3, is_faulty=True) as cluster:
        load(cluster, source)
        session, first = Session(cluster.leader().port), FIRST_ROWS + 20_000
        # The first inserts split more pages than later ones, because new indexes are full.
        for number in range(FIRST_ROWS, first, 2000):
            session.run(insert(range(number, number + 2000)))
        wait_until(lambda: not any(member.get("lag") for member in cluster.status()["members"]))
        before, start, count = sum(node.link.size for node in cluster.nodes), time.monotonic(), 600
        for number in range(count):
            time.sleep(max(0, start + number / 20 - time.monotonic()))
            session.run(insert(range(first + number, first + number + 1)))
        size = sum(node.link.size for node in cluster.nodes) - before
        print(f"The nodes have exchanged {size / count / 1000:.0f} KB for each insert.")


def main(arguments: list[str]) -> None:
    steps = {"size": (compare_size, 2, 4), "rate": (compare_rate, 2, 4), "traffic": (count_traffic, 2, 2)}
    step, fewest, most = steps.get(arguments[0] if arguments else "", (None, 0, 0))
    if not step or not fewest <= len(arguments) <= most:
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory() as name:
        source = pathlib.Path(name) / "source.db"
        create(source)
        step(source, *arguments[1:])


if __name__ == "__main__":
    main(sys.argv[1:])
