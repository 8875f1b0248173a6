"""executemany() sends a list as batches, which must change nothing that a program can see."""

import contextlib
import itertools
import os
import random
import re
import sqlite3
import tempfile
import time
import weakref
from unittest import mock

import dqlite
from dqlite._many import ManyRuns
from dqlite._statement import Statement
from support import IS_FULL_SIZE, PROGRAM, ROOT, NodeTest, local_nodes

SCHEMA = """
    CREATE TABLE item (id INTEGER PRIMARY KEY, name UNIQUE, stock CHECK (stock IS NOT 13));
    CREATE TABLE audit (item REFERENCES item ON DELETE CASCADE, earlier, changes);
    CREATE TRIGGER sold AFTER UPDATE ON item BEGIN INSERT INTO audit VALUES (new.id, old.stock, 0); END;
    CREATE TRIGGER veto BEFORE INSERT ON item WHEN new.stock = 77 BEGIN SELECT raise(ROLLBACK, 'veto'); END;
"""
STATEMENTS = [
    "INSERT INTO item (name, stock) VALUES (?, ?)", "INSERT OR IGNORE INTO item (name, stock) VALUES (?, ?)",
    "REPLACE INTO item (name, stock) VALUES (?, ?)", "INSERT OR FAIL INTO item (name) VALUES (?), (?)",
    "INSERT OR ROLLBACK INTO item (name, stock) VALUES (?, ?)", "UPDATE item SET stock = ?2 WHERE id % 5 = ?1 % 5",
    "INSERT INTO audit VALUES (?, last_insert_rowid() + ?, changes() * 1000 + total_changes())",
    "INSERT INTO item (name, stock) VALUES (?, last_insert_rowid() + 1000 * changes() + ?)",
    "DELETE FROM item WHERE name IN (?, ?)", "WITH v AS (SELECT ?, ?) INSERT INTO item (name, stock) SELECT * FROM v",
]
STATE = """SELECT * FROM item UNION ALL SELECT * FROM audit
    UNION ALL SELECT last_insert_rowid(), changes(), total_changes()"""
INSERT = "INSERT INTO t VALUES (?)"


def random_calls(generator):
    def row():
        if generator.random() < 0.02:
            return generator.choice([[1], [1, object()], [2**63, 1], [1, 77], [1, 13], None])
        return [generator.randrange(1, 150), generator.randrange(14, 200)]

    return [(generator.choice(STATEMENTS), [row() for _ in range(generator.randrange(25))]) for _ in range(6)]


def observe(connection, calls, is_failover=lambda error: False):
    seen = []
    for sql, rows in calls:
        try:
            seen.append(connection.executemany(sql, rows).rowcount)
        except Exception as error:
            if is_failover(error):
                raise
            code = getattr(error, "sqlite_errorcode", None)
            seen.append((type(error).__name__, code, code and str(error).partition(";")[0]))
        seen += connection.in_transaction, connection.execute(STATE).fetchall()
    return seen


class RandomCalls(NodeTest):
    def seeds(self, count):
        first = int(os.environ.get("FIRST_SEED", 0))
        for seed in range(first, first + count * (25 if IS_FULL_SIZE else 1)):
            self.use_new_database()
            with contextlib.closing(sqlite3.connect(":memory:")) as plain, contextlib.closing(self.connect()) as ours:
                for connection in plain, ours:
                    connection.executescript(f"PRAGMA foreign_keys = ON; {SCHEMA}")
                yield seed, random.Random(seed), plain, ours

    def test_failing_rows(self):
        for seed, generator, plain, ours in self.seeds(12):
            calls = random_calls(generator)
            self.assertEqual(observe(ours, calls), observe(plain, calls), f"seed {seed}")

    def test_outcomes_are_those_of_single_rows(self):
        def outcomes(connection, calls, convert):
            for sql, rows in calls:
                try:
                    yield connection.executemany(sql, convert(rows)).rowcount
                except dqlite.Error as error:
                    yield str(error), error.outcome, error.is_temporary, error.failed_statement
                except OverflowError:
                    pass

        for seed, generator, _, ours in self.seeds(4):
            calls = random_calls(generator)
            as_lists = list(outcomes(ours, calls, list))
            self.use_new_database()
            with contextlib.closing(self.connect()) as other:
                other.executescript(SCHEMA)
                self.assertEqual(as_lists, list(outcomes(other, calls, iter)), f"seed {seed}")

    def test_failing_rows_and_a_failover(self):
        def is_failover(error):
            return isinstance(error, dqlite.OperationalError)

        for seed, generator, plain, ours in self.seeds(8):
            # A function in write() cannot go on after a rollback.
            calls = [
                (sql, [row for row in rows if not row or row[-1] != 77])
                for sql, rows in random_calls(generator) if "ROLLBACK" not in sql]
            plain.execute("BEGIN")
            with self.cut_before(generator.randrange(20)):
                seen = ours.write(lambda c, calls=calls: observe(c, calls, is_failover), repeatable=True)
            self.assertEqual(seen, observe(plain, calls), f"seed {seed}")
            self.assertEqual(ours.execute(STATE).fetchall(), plain.execute(STATE).fetchall(), f"seed {seed}")


class Limits(NodeTest):
    def test_a_list_takes_few_round_trips(self):
        connection = self.connect_with_table()
        rows = [[number] for number in range(10_050)] + [[bytes([number]) * 700_000] for number in range(4)]
        with self.cut_before(400) as cuts, connection:
            self.assertEqual(connection.executemany(INSERT, rows).rowcount, len(rows))
        self.assertEqual((cuts, self.stored()), ([], [x for (x,) in rows]))

    def test_an_error_takes_no_further_item_of_an_iterator(self):
        connection, rows = self.connect_with_table(), iter([[1], [2], [1], [3], [4]])
        self.assertRaises(dqlite.IntegrityError, connection.executemany, INSERT, rows)
        self.assertEqual(list(rows), [[3], [4]])

    def test_an_error_does_not_keep_a_dropped_connection_open(self):
        self.connect_with_table()
        connection = dqlite.connect(self.link.address, self.database, timeout=60)
        with contextlib.suppress(dqlite.IntegrityError):
            connection.executemany("INSERT OR ROLLBACK INTO t VALUES (?)", [[1], [2], [1]])
        reference, connection = weakref.ref(connection), None
        self.assertIsNone(reference())

    def test_each_row_has_the_time_of_a_call(self):
        slow = """INSERT INTO t WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ?1)
            SELECT ?2 FROM n ORDER BY i DESC LIMIT 1"""
        connection, numbers, count = self.connect_with_table(), itertools.count(), 16
        connection.execute(slow, [1, next(numbers)])
        connection.timeout, seconds = 0.5, 0
        # The first row is quick, so its time says nothing about the others.
        while seconds < 0.75:
            start, count = time.monotonic(), 2 * count
            connection.executemany(slow, [[10_000 if row else 1, next(numbers)] for row in range(count)])
            seconds = time.monotonic() - start
        connection.commit()
        self.assertEqual(len(self.stored()), next(numbers))

    def test_a_list_waits_for_the_lock_only_as_long_as_a_call(self):
        holder, connection = self.connect_with_table(), self.connect()
        holder.execute(INSERT, [0])
        connection.execute("SELECT 1")
        connection.timeout = 0.2
        error = self.fails(dqlite.OperationalError, "not committed", connection.executemany, INSERT, [[1]] * 5000)
        self.assertEqual(error.sqlite_errorname, "SQLITE_BUSY")

    def test_rows_beyond_the_limit_of_a_batch_are_discarded(self):
        connection = self.connect_with_table()
        with connection:
            connection.executemany(f"{INSERT} RETURNING zeroblob(3000000)", [[number] for number in range(8)])
        self.assertEqual(self.stored(), list(range(8)))

    def test_a_node_with_lower_limits_gets_single_rows(self):
        for flag in "--maximum-statement-duration=1m", "--maximum-temporary-size=8MiB":
            with local_nodes(PROGRAM) as (node,):
                node.start(flag)
                with contextlib.closing(dqlite.connect(node.address, "short", timeout=60)) as connection:
                    connection.executescript("CREATE TABLE t (x)")
                    self.assertEqual(connection.executemany(INSERT, [[1], [2], [3]]).rowcount, 3)
                    self.assertFalse(connection._client.can_batch_rows(), flag)

    def test_a_lost_batch_needs_no_leader_for_its_outcome(self):
        connection = self.connect_with_table()
        connection.execute(INSERT, [0])
        with self.cut_before(0, b"second"):
            links = len(self.link.requests)
            rows = [["first"], ["second"], ["third"]]
            self.fails(dqlite.OperationalError, "not committed", connection.executemany, INSERT, rows)
        # A search would last for the time of all rows, even if no node responds.
        self.assertEqual(len(self.link.requests), links)

    def test_a_statement_keeps_its_pace(self):
        """In a long batch, a signal's handler would run too early, and its exception would cost the transaction."""
        def run_rows(rows):
            sizes.append(len(rows))
            clock[0] += round_trip + seconds * len(rows)
            return len(rows)

        def run(count):
            sizes.clear()
            with mock.patch("time.monotonic", lambda: clock[0]):
                runs = ManyRuns(connection, statement, lambda row: run_rows([row]))
                self.assertEqual(sum(runs.run(iter([[1]] * count))), count)
            return sizes.copy()

        for round_trip, seconds, smallest, largest in (0, 0.01, 5, 20), (0.3, 0.0001, 1000, 4000):  # noqa: B007
            sizes, clock, statement = [], [0], Statement(self.connect()._client, INSERT)
            client = mock.Mock(run_rows=run_rows, round_trip=mock.Mock(return_value=round_trip))
            connection = mock.Mock(_is_interrupted=False, _client=client)
            run(3000)
            run(2)
            self.assertTrue(smallest <= run(5000)[0] <= largest, sizes)

    def test_the_import_of_the_manual_survives_a_failover_before_each_request(self):
        (code,) = re.findall(r"^```python\n(import csv\n.*?)^```$", (ROOT / "docs/python.md").read_text(), re.M | re.S)
        exec(code.replace("10_000", "40"), names := {"dqlite": dqlite})
        connection, rows = self.connect(), [(f"name {number}", number) for number in range(100)]
        connection.executescript("CREATE TABLE account (name TEXT PRIMARY KEY, cents INTEGER)")
        with tempfile.NamedTemporaryFile("w") as file:
            print(*(f"{name},{cents}" for name, cents in rows), sep="\n", file=file, flush=True)
            for number in itertools.count():
                with self.cut_before(number) as cuts:
                    names["import_accounts"](connection, file.name)
                self.assertEqual(connection.execute("SELECT * FROM account ORDER BY cents").fetchall(), rows)
                connection.executescript("DELETE FROM account")
                if not cuts:
                    break
        self.assertGreaterEqual(number, 5)
