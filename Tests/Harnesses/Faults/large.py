#!/usr/bin/env python3
"""Compares large transactions on three nodes with plain SQLite in WAL mode, on one disk.

Each time lasts until the transaction is in the database file of plain SQLite, and committed in the cluster. The disk
needs 14 times the size of the database.

Usage: large.py DQLITE [MEGABYTES]
"""

import contextlib
import os
import pathlib
import sqlite3
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable

from cluster import Cluster, Session, running, spawn, wait_until

FILL = """
    CREATE TABLE item (id INTEGER PRIMARY KEY, code TEXT, note TEXT);
    WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT {rows})
    INSERT INTO item SELECT i, hex(randomblob(20)), printf('%450d', i) FROM n"""
STATEMENTS = {
    "CREATE INDEX": "CREATE INDEX by_code ON item (code)",
    "VACUUM": "VACUUM",
    "rebuild": """
        BEGIN; CREATE TABLE new (id INTEGER PRIMARY KEY, code TEXT NOT NULL, note TEXT, price REAL);
        INSERT INTO new SELECT *, 0 FROM item; DROP TABLE item; ALTER TABLE new RENAME TO item; COMMIT""",
}
CHECK = "SELECT count(*) || ' ' || sum(length(note)) || ' ' || max(code) || ' ' || total(price) FROM item"


def timed(body: Callable[[], object]) -> float:
    os.sync()
    start = time.monotonic()
    body()
    return time.monotonic() - start


def measure_plain(source: pathlib.Path) -> tuple[dict[str, float], str]:
    """Returns the seconds for each step, and a summary of the rows."""
    path = source.with_name("plain.db")
    with contextlib.closing(sqlite3.connect(path)) as plain, contextlib.closing(sqlite3.connect(source)) as file:
        plain.executescript("PRAGMA journal_mode = WAL; PRAGMA secure_delete = FAST")
        times = {"import": timed(lambda: file.execute("PRAGMA integrity_check").fetchall())}
        times["import"] += timed(lambda: file.backup(plain))
        for name, sql in STATEMENTS.items():
            times[name] = timed(lambda sql=sql: plain.executescript(sql))  # type: ignore[misc]
        summary = plain.execute(CHECK).fetchone()[0]
    path.unlink()
    os.sync()
    return times, summary


def has_spill_files(cluster: Cluster) -> bool:
    for node in cluster.nodes:
        for link in pathlib.Path(f"/proc/{node.local.process.pid}/fd").iterdir():
            with contextlib.suppress(OSError):
                if "temporary-" in link.readlink().name:
                    return True
    return False


def measure(cluster: Cluster, body: Callable[[], object]) -> tuple[float, int, float]:
    """Returns the seconds, the peak memory of any node, and the longest read or write of another database."""
    done, longest, port = threading.Event(), [0.0], cluster.leader().port

    def disturb() -> None:
        session = Session(port, "other")
        while not done.wait(0.1):
            start = time.monotonic()
            session.run("CREATE TABLE IF NOT EXISTS t (a); INSERT INTO t VALUES (1)")
            longest[0] = max(longest[0], time.monotonic() - start)

    thread = spawn(disturb)
    seconds = timed(body)
    wait_until(lambda: not has_spill_files(cluster), limit=600)
    if not thread.is_alive():
        sys.exit("error: a write to another database has failed")
    done.set()
    return seconds, max(node.memory() for node in cluster.nodes), longest[0]


def main(dqlite: str, megabytes: str = "500") -> None:
    with tempfile.TemporaryDirectory() as folder:
        source = pathlib.Path(folder, "source.db")
        with contextlib.closing(sqlite3.connect(source)) as file:
            file.executescript(FILL.format(rows=int(megabytes) * 1950))
        print(f"{source.stat().st_size / 1e6:.0f} MB", flush=True)
        compare(dqlite, source, *measure_plain(source))


def compare(dqlite: str, source: pathlib.Path, plain: dict[str, float], summary: str) -> None:
    with running(dqlite) as cluster:
        session, term = Session(cluster.leader().port), cluster.elections()

        def run(name: str) -> None:
            if name in STATEMENTS:
                session.run(STATEMENTS[name])
            else:
                subprocess.check_output([dqlite, "import", "--members", cluster.members, "test", source])

        for name, expected in plain.items():
            seconds, memory, longest = measure(cluster, lambda name=name: run(name))  # type: ignore[misc]
            print(
                f"{name:12} SQLite {expected:5.1f} s, cluster {seconds:5.1f} s, {seconds / expected:.1f} x, "
                f"{memory / 1e6:.0f} MB per node, other writes up to {longest:.2f} s, "
                f"{cluster.elections() - term} elections",
                flush=True,
            )
            if name == "import":
                source.unlink()
        found = subprocess.check_output([dqlite, "sql", "--members", cluster.members, "test", CHECK], text=True)
        if found.splitlines()[-1] != summary:
            sys.exit(f"error: the rows differ: {found} instead of {summary}")


if __name__ == "__main__":
    if not 2 <= len(sys.argv) <= 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
