#!/usr/bin/env python3
"""Offers a node twice the writes that it can run, with a timeout of 2 s, through libdqlite-client and go-dqlite.

Usage: overload.py DQLITE [SECONDS]
"""

import pathlib
import resource
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "Tests/Harnesses/Support"))
from compare import build, run
from local_nodes import local_nodes

INSERT = """
    WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 80000) INSERT INTO t SELECT max(i) FROM n"""
CLIENTS = [
    ("libdqlite-client", "c", INSERT), ("with RETURNING", "c", INSERT + " RETURNING x"), ("go-dqlite", "go", INSERT),
]


def main(dqlite: str, seconds: str = "20") -> None:
    # Each of several hundred clients needs three descriptors.
    _, highest = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(highest, 8192), highest))
    with local_nodes(dqlite) as (node,):
        folder = str(node.folder.parent)
        build(folder, "overload.c", "go/overload/overload.go")
        node.start("--log-level", "error")
        run(dqlite, "sql", "--members", node.address, "benchmark", "CREATE TABLE t (x)")
        print("Writes per second: the capacity with 2 threads in a loop, the successes at twice that, and their ratio")
        for name, program, sql in CLIENTS:
            capacity = float(run(f"{folder}/c", node.address, "2", "1e9", "4", sql))
            threads = str(round(5 * capacity))
            rate = float(run(f"{folder}/{program}", node.address, threads, str(2 * capacity), seconds, sql))
            print(f"{name:18}{capacity:8.1f}{rate:8.1f}{rate / capacity:8.2f}")


if len(sys.argv) not in (2, 3):
    sys.exit(__doc__)
main(*sys.argv[1:])
