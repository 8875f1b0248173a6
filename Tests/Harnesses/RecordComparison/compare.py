#!/usr/bin/env python3
"""Compares the functions of `-- record:` and `-- children:` for random tables with the same steps in plain SQLite.

It generates the functions, compiles them with Driver.swift, and calls them on a real node. Each result, each error, and
the rows after each request must agree.

A request is a line such as `batch;3 i1 null;7`: its mode, and then the number and the arguments of each function. A
value starts with a letter for its type, and texts and BLOBs are lists of bytes, as in `t97.98`.
"""

import argparse
import collections
import random
import sqlite3
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from functions import Function, MissingRow, Records, children, group, word
from tables import TABLE_NAMES, Table, names

sys.path.append(str(Path(__file__).resolve().parents[1] / "Support"))
from local_nodes import local_nodes  # noqa: E402
from swift_build import CXX_LIBRARY, read_build  # noqa: E402


class Family:
    """A parent and two kinds of children, with their functions."""

    def __init__(self, number: int, database: sqlite3.Connection, chance: random.Random) -> None:
        self.database = database
        self.chance = chance
        self.tables: list[Table] = []
        awkward = list(TABLE_NAMES.items())
        for index in range(3 * number, 3 * number + 3):
            name, noun = awkward[index] if index < len(awkward) else (f"item{index}", f"item{index}")
            self.tables.append(Table(chance, name, noun, self.tables[0] if self.tables else None))
        self.schema = "\n".join(statement for table in self.tables for statement in table.schema)
        database.executescript(self.schema)
        self.records = [Records(table, database, chance) for table in self.tables]
        functions = [function for records in self.records for function in records.functions()]
        for name, tables in ("one", self.tables[:2]), ("other", self.tables[::2]), ("both", self.tables):
            functions.append(children(f"{name}{number}", tables, database, chance))
        self.functions = {f"{number}.{index}": function for index, function in enumerate(functions)}

    def request(self) -> tuple[str, str]:
        """Returns a random request and its answer."""
        mode = self.chance.choice(["single", "single", "single", "batch", "write"])
        usable = {name: each for name, each in self.functions.items() if each.is_in_batch or mode != "batch"}
        count = 1 if mode == "single" else self.chance.randint(1, 3)
        chosen = self.chance.choices(list(usable), [function.weight for function in usable.values()], k=count)
        calls = [(name, *usable[name].random_call()) for name in chosen]
        self.database.execute("BEGIN")
        try:
            answer = group([step() for _, _, step in calls])
            self.database.commit()
        except MissingRow:
            answer = "error unexpectedChanges" if mode == "batch" else "error noRow"
        except sqlite3.IntegrityError as error:
            answer = f"error {error.sqlite_errorcode}"
        self.database.rollback()
        return ";".join([mode, *(" ".join([name, *words]) for name, words, _ in calls)]), answer

    def contents(self) -> Iterator[tuple[str, str]]:
        """Yields the requests for the stored values of each table, and their answers."""
        for table in self.tables:
            order = ", ".join(f"{column.sql} COLLATE BINARY" for column in table.key)
            sql = f"SELECT {names(table.columns)} FROM {table.sql} ORDER BY {order}"
            yield f"sql;{sql}", group([group([word(value) for value in row]) for row in self.database.execute(sql)])

    def script(self, count: int) -> list[tuple[str, str]]:
        script = []
        for _ in range(count):
            script += [self.request(), *self.contents()]
        return script


def dispatch(functions: dict[str, Function]) -> str:
    """Returns the Swift that calls a function by its name."""
    lines = ["import DqliteClient", "import Foundation"]
    # Separate functions keep the work of the compiler small.
    for index, function in enumerate(functions.values()):
        lines.append(f"func call{index}(_ input: Input, _ database: any DqliteQueryable) async throws -> Any {{")
        lines.append(f"try await database.{function.swift} as Any\n}}")
    lines.append("func call(_ input: Input, in database: any DqliteQueryable) async throws -> Any {")
    lines.append("let function: (Input, any DqliteQueryable) async throws -> Any\nswitch input.name {")
    lines += [f'case "{name}": function = call{index}' for index, name in enumerate(functions)]
    lines.append("default: fatalError(input.name)\n}\nreturn try await function(input, database)\n}")
    lines.append("func add(_ input: Input, to batch: inout DqliteBatch) -> DqliteBatchStatement<Any> {")
    lines.append("switch input.name {")
    for name, function in functions.items():
        if function.is_in_batch:
            lines.append(f'case "{name}": return batch.{function.swift}.map {{ $0 as Any }}')
    lines.append("default: fatalError(input.name)\n}\n}")
    return "\n".join(lines)


def build_driver(families: list[Family], build: Path, work: Path) -> Path:
    functions = {name: function for family in families for name, function in family.functions.items()}
    records = [records for family in families for records in family.records]
    files = {
        "Migrations/0001_tables.sql": [family.schema for family in families],
        "Queries/Records.sql": [function.query + "\n" for function in functions.values() if function.query],
        "queries.conf": [line for each in records for line in each.table.configuration()],
        "Calls.swift": [*(each.swift for each in records), dispatch(functions)],
    }
    for name, lines in files.items():
        (work / name).parent.mkdir(parents=True, exist_ok=True)
        (work / name).write_text("\n".join(lines) + "\n")
    subprocess.run([build / "dqlite", "queries", "generate", work], check=True)
    flags, objects = read_build(build, ["DqliteClient"])
    sources = [Path(__file__).with_name("Driver.swift"), *sorted(work.rglob("*.swift"))]
    swiftc = "swiftc -wmo -parse-as-library -swift-version 6 -warnings-as-errors -module-name Driver".split()
    subprocess.run([*swiftc, *flags, *sources, "-c", "-o", work / "driver.o"], check=True)
    subprocess.run(["swiftc", work / "driver.o", *objects, CXX_LIBRARY, "-o", work / "driver"], check=True)
    return work / "driver"


def agrees(family: Family, script: list[tuple[str, str]], driver: Path, address: str) -> bool:
    """Runs the requests of a family, and prints the first difference."""
    requests = "".join(request + "\n" for request, _ in script)
    process = subprocess.run([driver, address], input=requests, stdout=subprocess.PIPE, text=True, timeout=1800)
    answers = [*process.stdout.splitlines(), f"the driver has ended with status {process.returncode}"]
    for index, ((_, expected), answer) in enumerate(zip(script, answers, strict=False)):
        if answer.split(" # ")[0] == expected:
            continue
        # Each request has the contents of all tables before it and after it.
        step = len(family.tables) + 1
        start = index - index % step
        print(family.schema, *(rows for _, rows in script[max(start - step + 1, 0) : start]), sep="\n")
        print(script[start][0])
        for call in script[start][0].split(";")[1:]:
            function = family.functions[call.split()[0]]
            print(function.swift, function.query)
        print(f"error: {script[index][0]}\n  SQLite: {expected}\n  dqlite: {answer}\n", flush=True)
        return False
    return True


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", type=Path, help="a folder in which the product dqlite is built")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--families", type=int, default=10, help="the number of parents, each with two child tables")
    parser.add_argument("--requests", type=int, default=300, help="the number of requests for each family")
    parser.add_argument("--keep", type=Path, help="a folder that keeps the SQL and the Swift code")
    options = parser.parse_args()
    build: Path = options.build.resolve()
    print(f"Comparing records with SQLite {sqlite3.sqlite_version} and seed {options.seed}", flush=True)
    database = sqlite3.connect(":memory:", isolation_level=None)
    # In some versions, the Bloom filter of such an index loses rows. Nodes turn these filters off.
    database.execute("PRAGMA automatic_index = OFF")
    chance = random.Random(options.seed)
    families = [Family(number, database, chance) for number in range(options.families)]
    scripts = [family.script(options.requests) for family in families]
    with tempfile.TemporaryDirectory() as temporary:
        driver = build_driver(families, build, options.keep or Path(temporary))
        with local_nodes(str(build / "dqlite")) as (node,):
            node.start()
            results = [agrees(*pair, driver, node.address) for pair in zip(families, scripts, strict=True)]
    if not all(results):
        sys.exit(f"error: {results.count(False)} of {len(families)} families differ from SQLite")
    steps = [step for script in scripts for step in script if not step[0].startswith("sql;")]
    errors = collections.Counter(answer.split()[1] for _, answer in steps if answer.startswith("error"))
    calls = sum(request.count(";") for request, _ in steps)
    print(f"{3 * len(families)} tables agree in {len(steps)} requests with {calls} calls. Errors: {dict(errors)}")


if __name__ == "__main__":
    main()
