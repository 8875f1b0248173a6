#!/usr/bin/env python3
"""Compares selects by key of libdqlite-client and go-dqlite, in alternating rounds against the same node.

Usage: compare.py DQLITE [ROUNDS]
"""

import os
import pathlib
import statistics
import subprocess
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "Tests/Harnesses/Support"))
from local_nodes import local_nodes

HERE = pathlib.Path(__file__).resolve().parent
SELECTS = 10_000
SCHEMA = """
    CREATE TABLE item (id INTEGER PRIMARY KEY, name TEXT);
    WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 10000)
    INSERT INTO item SELECT i, printf('%100d', i) FROM n"""


def run(*command: str | pathlib.Path, **environment: str) -> str:
    return subprocess.check_output(command, env=os.environ | environment, text=True)


def build(folder: str, c: str, go: str) -> None:
    """Builds the programs `c` and `go` in a folder."""
    run(HERE / "../../scripts/install-c", folder)
    run("cc", "-O2", "-pthread", f"-I{folder}/include", HERE / c, f"-L{folder}/lib", f"-Wl,-rpath,{folder}/lib",
        "-ldqlite-client", "-o", f"{folder}/c")
    run("go", "build", "-o", f"{folder}/go", HERE / go, GO111MODULE="off", GOFLAGS="", GOPATH="/usr/share/gocode")


def compare(folder: str, address: str, rounds: int) -> None:
    rates: dict[str, list[float]] = {"c": [], "go": []}
    for index in range(1 + rounds):
        for name in sorted(rates, reverse=index % 2 == 1):
            rate = float(run(f"{folder}/{name}", address, str(SELECTS)))
            # The first round only warms up the node.
            if index > 0:
                rates[name].append(rate)
    ratios = [c / go for c, go in zip(rates["c"], rates["go"], strict=True)]
    print(f"Selects by key per second: median of {rounds} rounds of {SELECTS}, and range")
    rows = [("libdqlite-client", rates["c"], 0), ("go-dqlite", rates["go"], 0), ("ratio", ratios, 2)]
    for name, values, digits in rows:
        print(f"{name:18}{statistics.median(values):8.{digits}f}  {min(values):.{digits}f} to {max(values):.{digits}f}")


def main(dqlite: str, rounds: str = "15") -> None:
    with local_nodes(dqlite) as (node,):
        folder = str(node.folder.parent)
        build(folder, "selects.c", "go/selects.go")
        node.start("--log-level", "error")
        run(dqlite, "sql", "--members", node.address, "benchmark", SCHEMA)
        compare(folder, node.address, int(rounds))


if __name__ == "__main__":
    if len(sys.argv) not in (2, 3):
        sys.exit(__doc__)
    main(*sys.argv[1:])
