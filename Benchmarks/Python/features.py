"""Prints the cost of features beside plain SQLite. `scripts/benchmark features` runs this, on Linux.

Usage: features.py PROGRAMS ROWS_PROGRAM [--quick] [ROW...]

PROGRAMS is a folder with `dqlite` and `feature-benchmark`, and ROWS_PROGRAM is built from Benchmarks/CClient/rows.c.
Unless a title names another measure, the figures are milliseconds of CPU time, of the client and the node together.
"""

import argparse
import contextlib
import csv
import functools
import io
import json
import os
import re
import resource
import secrets
import shutil
import signal
import socket
import sqlite3
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, TypeVar

import dqlite
from sqlalchemy import create_engine, event, text
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column

sys.path.append(str(Path(__file__).resolve().parents[2] / "Tests/Harnesses/Support"))
from local_nodes import LocalNode, local_nodes, wait_until  # noqa: E402

Result = TypeVar("Result")
# For each table: its columns, its number of rows, and their values as expressions of the row's number `n`.
TABLES = {
    "account": (
        "id INTEGER PRIMARY KEY, token TEXT, name TEXT, email TEXT, note TEXT, balance INTEGER, score REAL, "
        "is_active INTEGER, created TEXT, plan TEXT",
        30_000,
        "n, printf('%08x-0000-4000-8000-%012x', n, n * 7919), 'Customer ' || n, 'customer' || n || '@example.com', "
        "'prefers mornings, not evenings', n * 37 % 100000, n / 8.0, n % 2, "
        "datetime(1700000000 + n * 61, 'unixepoch'), 'plan ' || (n % 5)",
    ),
    "wide": (
        ", ".join(f"c{column}" for column in range(2000)),
        150,
        ", ".join(f"n * {column}" if column % 2 else f"'text {column} ' || n" for column in range(2000)),
    ),
    "document": (
        "id INTEGER PRIMARY KEY, body TEXT",
        1000,
        "n, 'Number ' || n || replace(hex(zeroblob(125)), '00', "
        "' It''s a line of a document, with \"quoted\" words, that is as long as most others.' || char(10))",
    ),
    "narrow": ("id INTEGER PRIMARY KEY, name TEXT, score FLOAT", 1_000_000, "n, 'name ' || n, n / 4.0"),
}
# For each of our formats: the option of `sqlite3` that writes the same.
FORMATS = {"csv": "-csv", "tsv": "-tabs", "list": "-list", "json": "-json", "table": "-column", "line": "-line"}


class Base(DeclarativeBase):
    pass


class Item(Base):
    __tablename__ = "item"
    id: Mapped[int] = mapped_column(primary_key=True)
    name: Mapped[str]


def show(title: str, results: list[tuple[float, float]]) -> None:
    """Prints the medians of both sides, and the median and the range of the rounds' ratios, as Rounds.swift does."""
    ratios = [ours / theirs for ours, theirs in results]
    medians = "".join(f"{statistics.median(side):14.1f}" for side in zip(*results, strict=True))
    print(f"  {title:38}{medians}{statistics.median(ratios):8.2f}  {min(ratios):.2f} to {max(ratios):.2f}", flush=True)


def check(are_same: bool, title: str) -> None:
    if not are_same:
        sys.exit(f"error: the two sides have different results: {title}")


def values_of(form: str, output: bytes) -> object:
    """Returns the content of a shell's output, without the quotes and the padding in which the two shells differ."""
    if form == "csv":
        return list(csv.reader(io.StringIO(output.decode(), newline="")))
    return json.loads(output) if form == "json" else re.findall(rb"[\w.]+", output)


@contextlib.contextmanager
def postgres() -> Iterator[str]:
    """Yields the connection string of a new server. PostgreSQL refuses root, which therefore starts it as `nobody`."""
    programs = max(Path("/usr/lib/postgresql").glob("*/bin"))
    user = "nobody" if os.getuid() == 0 else None
    with tempfile.TemporaryDirectory() as folder, socket.socket() as reservation:
        # Without a password, any user of this machine could run commands as the server's user.
        os.environ["PGPASSWORD"] = secrets.token_hex()
        Path(folder, "password").write_text(os.environ["PGPASSWORD"])
        if user:
            shutil.chown(folder, user)
        start = functools.partial(subprocess.Popen, user=user, cwd=folder, stdout=subprocess.DEVNULL)
        options = ["-N", "-U", "bench", "-A", "scram-sha-256", "--pwfile=password"]
        if start([programs / "initdb", "-D", "data", *options]).wait() != 0:
            sys.exit("error: initdb has failed")
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reservation.bind(("127.0.0.1", 0))
        port = str(reservation.getsockname()[1])
        source = f"host=127.0.0.1 port={port} user=bench dbname=postgres"
        options = ["-h", "127.0.0.1", "-p", port, "-k", "", "-c", "log_min_messages=panic"]
        with start([programs / "postgres", "-D", "data", *options]) as server:
            try:
                wait_until(lambda: subprocess.call([programs / "pg_isready", "-q", "-d", source]) == 0)
                yield source
            finally:
                server.send_signal(signal.SIGQUIT)


class Features:
    """Each database has one of the TABLES and its name, on the node and in a plain file."""

    def __init__(self, node: LocalNode, rows_program: str, is_quick: bool) -> None:
        assert node.process
        self.node = node
        self.node_id = node.process.pid
        self.rows_program = rows_program
        self.is_quick = is_quick
        self.folder = node.folder.parent
        self.filled: set[str] = set()

    def size(self, full: int) -> int:
        return full // 20 if self.is_quick else full

    def connect(self, name: str) -> tuple[dqlite.Connection, sqlite3.Connection]:
        plain = sqlite3.connect(self.folder / name)
        plain.execute("PRAGMA journal_mode = WAL")
        return dqlite.connect(self.node.address, name, timeout=120), plain

    def creation_of(self, table: str) -> str:
        columns, count, values = TABLES[table]
        numbers = f"SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < {self.size(count)}"
        return (
            f"CREATE TABLE {table} ({columns}); "
            f"INSERT INTO {table} WITH RECURSIVE numbers (n) AS ({numbers}) SELECT {values} FROM numbers"
        )

    def fill(self, table: str) -> tuple[dqlite.Connection, sqlite3.Connection]:
        connections = self.connect(table)
        if table not in self.filled:
            self.filled.add(table)
            for connection in connections:
                connection.executescript(self.creation_of(table))
        return connections

    def shell(self, database: str, *arguments: str) -> bytes:
        command = [self.node.program, "sql", "--members", self.node.address, database, *arguments]
        return self.output_of(command)

    def plain_shell(self, database: str, *arguments: str) -> bytes:
        return self.output_of(["sqlite3", "-bail", "-init", os.devnull, str(self.folder / database), *arguments])

    def output_of(self, command: list[str]) -> bytes:
        # A pipe would add the cost of waking its reader.
        with tempfile.TemporaryFile() as output:
            ended = subprocess.run(command, stdin=subprocess.DEVNULL, stdout=output, stderr=subprocess.PIPE)
            if ended.returncode != 0:
                sys.exit(f"error: {command[0]} has failed: {ended.stderr.decode()}")
            output.seek(0)
            return output.read()

    def timed(self, work: Callable[[], object], is_command: bool) -> float:
        """Returns the CPU seconds of the node, and either of this process or of the commands that it runs."""

        def seconds() -> float:
            children = resource.getrusage(resource.RUSAGE_CHILDREN)
            client = children.ru_utime + children.ru_stime if is_command else time.process_time()
            # This is the clock that `clock_getcpuclockid` returns on Linux.
            return client + time.clock_gettime(~self.node_id << 3 | 2)

        start = seconds()
        work()
        return seconds() - start

    def alternate(self, title: str, ours: Callable[[], float], theirs: Callable[[], float]) -> None:
        results = []
        for number in range(1 if self.is_quick else 5):
            seconds = {side: side() for side in ((theirs, ours) if number % 2 else (ours, theirs))}
            results.append((seconds[ours] * 1000, seconds[theirs] * 1000))
        show(title, results)

    def compare(
        self,
        title: str,
        ours: Callable[[], Result],
        theirs: Callable[[], Result],
        content: Callable[[Result], object] = lambda result: result,
        is_command: bool = False,
    ) -> None:
        """Times both sides, after a warm-up whose results must have the same content."""
        check(content(ours()) == content(theirs()), title)
        self.alternate(title, lambda: self.timed(ours, is_command), lambda: self.timed(theirs, is_command))

    def compare_output(self, title: str, table: str, form: str) -> None:
        self.fill(table)
        sql = f"SELECT * FROM {table}"
        self.compare(
            title,
            lambda: self.shell(table, "--format", form, sql),
            lambda: self.plain_shell(table, FORMATS[form], "-header", sql),
            lambda output: values_of(form, output),
            is_command=True,
        )

    def compare_script(self, title: str, database: str, script: str) -> None:
        """Times a script that changes the table `account`."""
        path = self.folder / "script.sql"
        path.write_text(script)
        connections = self.connect(database)
        ours, theirs = (functools.partial(shell, database, f".read {path}") for shell in (self.shell, self.plain_shell))
        self.compare(title, ours, theirs, is_command=True)
        stored = [connection.execute("SELECT * FROM account").fetchall() for connection in connections]
        check(stored[0] == stored[1], title)

    def text(self) -> None:
        self.fill("document")
        ours, theirs = (functools.partial(shell, "document", ".dump") for shell in (self.shell, self.plain_shell))
        self.compare(".dump of long text", ours, theirs, is_command=True)
        self.compare_output("csv of long text", "document", "csv")

    def formats(self) -> None:
        for table, columns in ("account", "10"), ("wide", "2,000"):
            for form in FORMATS:
                self.compare_output(f"{form}, {columns} columns", table, form)

    def csv_import(self) -> None:
        self.fill("account")
        path = self.folder / "accounts.csv"
        path.write_bytes(self.plain_shell("account", "-csv", "-header", "SELECT * FROM account"))
        table = f"DROP TABLE IF EXISTS account;\nCREATE TABLE account ({TABLES['account'][0]});\n"
        self.compare_script(".import of CSV", "import", table + f".mode csv\n.import --skip 1 {path} account\n")

    def updates(self) -> None:
        self.fill("account")
        lines = [f"UPDATE account SET balance = balance + {n} WHERE id = {n * 7};\n" for n in range(self.size(1000))]
        self.compare_script("Script of UPDATEs", "account", f"BEGIN;\n{''.join(lines)}COMMIT;\n")

    def c(self) -> None:
        self.fill("narrow")
        with postgres() as source:
            self.output_of(["psql", "-X", source, "-c", self.creation_of("narrow"), "-c", "VACUUM", "-c", "CHECKPOINT"])
            ours = [self.rows_program, "dqlite", self.node.address, "narrow", str(self.node_id)]
            theirs = [self.rows_program, "postgres", source]
            check(self.output_of(ours).split()[0] == self.output_of(theirs).split()[0], "c")
            self.alternate(
                "Rows in C : libpq",
                lambda: float(self.output_of(ours).split()[1]),
                lambda: float(self.output_of(theirs).split()[1]),
            )

    def python(self) -> None:
        def iterate(connection: Any) -> int:
            return sum(row[0] for row in connection.execute("SELECT * FROM narrow LIMIT 300000"))

        def dictionaries(connection: Any) -> list[dict[str, object]]:
            return [dict(row) for row in connection.execute("SELECT * FROM account")]

        ours, theirs = self.fill("narrow")
        self.compare("Iteration in Python", lambda: iterate(ours), lambda: iterate(theirs))
        ours, theirs = self.fill("account")
        ours.row_factory = dqlite.Row
        theirs.row_factory = sqlite3.Row
        self.compare("dict(Row) in Python", lambda: dictionaries(ours), lambda: dictionaries(theirs))

    def sqlalchemy(self) -> None:
        engine = create_engine(f"sqlite+dqlite://{self.node.address}/sqlalchemy")
        Base.metadata.create_all(engine)
        statements: list[str] = []
        with Session(engine) as session:
            event.listen(session.connection(), "before_cursor_execute", lambda *call: statements.append(call[2]))
            items = [Item(name=f"item {number}") for number in range(1500)]
            session.add_all(items)
            session.flush()
            count = len(statements)
            stored = {row.id: row.name for row in session.execute(text("SELECT id, name FROM item"))}
            check(stored == {item.id: item.name for item in items}, "sqlalchemy")
        engine.dispose()
        show("Statements of add_all, 1,500 objects", [(count, 1)])

    def schema(self) -> None:
        def writes_beside(tables: int) -> Callable[[], int]:
            connection = self.connect(f"schema-{tables}")[0]
            columns = ", ".join(f"column_{number} TEXT DEFAULT 'nothing yet'" for number in range(13))
            script = (f"CREATE TABLE t{n} ({columns}); CREATE INDEX i{n} ON t{n} (column_0);" for n in range(tables))
            connection.executescript(f"BEGIN; {''.join(script)} COMMIT")

            def write() -> int:
                changes = 0
                # These are more different statements than the node keeps for a connection.
                for number in range(100):
                    sql = f"INSERT INTO t{number % 30} (column_{number // 30}) VALUES (?)"
                    with connection:
                        changes += connection.execute(sql, ["one"]).rowcount + connection.execute(sql, ["two"]).rowcount
                return changes

            return write

        self.compare("Repeated write, 3,000 : 30 tables", writes_beside(self.size(3000)), writes_beside(30))

    def swift(self, *arguments: str) -> None:
        program = Path(self.node.program).with_name("feature-benchmark")
        subprocess.run([program, *arguments, *(["quick"] if self.is_quick else [])], check=True)


ROWS: dict[str, Callable[[Features], None]] = {
    "text": Features.text,
    "formats": Features.formats,
    "import": Features.csv_import,
    "updates": Features.updates,
    "records": lambda features: features.swift("records"),
    "children": lambda features: features.swift("children"),
    "tables": lambda features: features.swift("tables"),
    "migrations": lambda features: features.swift("migrations"),
    "reads": lambda features: features.swift("reads"),
    "closure": lambda features: features.swift("closure"),
    "statements": lambda features: features.swift("statements"),
    "c": Features.c,
    "python": Features.python,
    "sqlalchemy": Features.sqlalchemy,
    "memory": lambda features: features.swift("memory", features.node.address),
    "schema": Features.schema,
    "order": lambda features: features.swift("order"),
}


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/benchmark features")
    parser.add_argument("programs", type=Path, help=argparse.SUPPRESS)
    parser.add_argument("rows_program", help=argparse.SUPPRESS)
    parser.add_argument("--quick", action="store_true", help="run one round with a twentieth of the data")
    parser.add_argument("rows", nargs="*", metavar="ROW", help=f"any of {', '.join(ROWS)}; all by default")
    arguments = parser.parse_intermixed_args()
    if unknown := set(arguments.rows) - set(ROWS):
        parser.error(f"there is no row {min(unknown)}; choose from {', '.join(ROWS)}")
    with local_nodes(str(arguments.programs / "dqlite")) as (node,):
        node.start()
        features = Features(node, arguments.rows_program, arguments.quick)
        print(f"{'CPU time in ms, or the named measure':40}{'ours':>14}{'compared':>14}   ratio  range", flush=True)
        for name in dict.fromkeys(arguments.rows or ROWS):
            ROWS[name](features)


if __name__ == "__main__":
    main()
