#!/usr/bin/env python3
"""Compares the time that `dqlite sql` and `sqlite3` take to load a dump, in alternating rounds on one disk.

Usage: compare.py DQLITE [ROWS] [ROUNDS]
"""

import pathlib
import statistics
import subprocess
import sys
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "Tests/Harnesses/Support"))
from local_nodes import local_nodes

SCHEMA = """
    CREATE TABLE item (id INTEGER PRIMARY KEY, name TEXT, price REAL, note TEXT, code BLOB);
    WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT {rows})
    INSERT INTO item SELECT i, 'item ' || i, i * 0.25, printf('it''s note%s%40d', char(10), i), randomblob(8) FROM n;
    CREATE INDEX item_name ON item (name)"""
CHECK = "SELECT count(*) || ' ' || sum(length(note)) || ' ' || sum(price) || ' ' || max(hex(code)) FROM item"


def load(command: list[str], dump: pathlib.Path) -> tuple[float, bytes]:
    """Returns the seconds for loading the dump, and a summary of the loaded rows."""
    with dump.open("rb") as source:
        start = time.monotonic()
        subprocess.run(command, stdin=source, check=True)
        seconds = time.monotonic() - start
    return seconds, subprocess.check_output([*command, CHECK]).splitlines()[-1]


def main(dqlite: str, rows: str = "200000", rounds: str = "5") -> None:
    with local_nodes(dqlite) as (node,):
        folder = node.folder.parent
        dump = folder / "dump.sql"
        dump.write_bytes(subprocess.check_output(["sqlite3", ":memory:", SCHEMA.format(rows=int(rows)), ".dump"]))
        node.start("--id", "1", "--log-level", "error")
        sql = [dqlite, "sql", "--members", node.address]
        times: dict[str, list[float]] = {}
        for number in range(int(rounds)):
            commands = {
                "sqlite3": ["sqlite3", f"{folder}/{number}.db"],
                "dqlite sql": [*sql, f"whole{number}"],
                "dqlite sql --split-transactions": [*sql, "--split-transactions", f"split{number}"],
            }
            results = {name: load(command, dump) for name, command in commands.items()}
            if len({summary for _, summary in results.values()}) != 1:
                sys.exit(f"error: the loaded rows differ: {results}")
            for name, (seconds, _) in results.items():
                times.setdefault(name, []).append(seconds)
        print(f"{rows} rows, {dump.stat().st_size / 1e6:.1f} MB of SQL, medians of {rounds} rounds")
        for name, samples in times.items():
            median = statistics.median(samples)
            print(f"{name:32} {median:6.2f} s {median / statistics.median(times['sqlite3']):5.1f} x")


if __name__ == "__main__":
    if not 2 <= len(sys.argv) <= 4:
        sys.exit(__doc__)
    main(*sys.argv[1:])
