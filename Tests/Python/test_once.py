"""A function runs once, and a collected result starts again. A cut link has the effects of a failover."""

import contextlib
import itertools
import sqlite3
import subprocess
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

import dqlite
from support import IS_FULL_SIZE, PATIENCE, PROGRAM, NodeTest, local_nodes, wait_until

INSERT = "INSERT INTO t VALUES (?)"
COUNT = "SELECT count(*) FROM t"
ITEMS = list(range(100))
LARGE = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ?) SELECT i, zeroblob(1000) FROM n"


def large_rows(count=3000):
    with contextlib.closing(sqlite3.connect(":memory:")) as plain:
        return plain.execute(LARGE, [count]).fetchall()


class Streams(NodeTest):
    def feed(self, call, sql, reaction=contextlib.nullcontext):
        """Returns the items that the call has seen, or None after a temporary error."""
        def function(c):
            runs.append(None)
            with reaction():
                return [c.execute(sql, [item]).fetchone()[0] for item in items]

        runs, items = [], iter(ITEMS)
        try:
            return call(function)
        except dqlite.OperationalError as error:
            self.assertEqual((error.outcome, error.is_temporary), ("not committed", True), error)
            self.assertIn("repeatable=True", str(error))
        finally:
            self.assertEqual(len(runs), 1)

    def test_a_failover_before_any_request_leaves_all_rows_or_none(self):
        @contextlib.contextmanager
        def replace():
            try:
                yield
            except dqlite.Error:
                raise LookupError from None

        connection = self.connect_with_table(isolation_level=None)
        reactions = itertools.cycle([contextlib.nullcontext, lambda: contextlib.suppress(dqlite.Error), replace])
        for call, sql in (connection.write, f"{INSERT} RETURNING x"), (connection.read, "SELECT ?"):
            results = []
            for number in [*(range(106) if IS_FULL_SIZE else [0, 1, 2, 3, 41, 101, 102]), 1000]:
                with self.cut_before(number):
                    results.append(result := self.feed(call, sql, next(reactions)))
                self.assertIn(result, [ITEMS, None])
                self.assertEqual(self.stored(), ITEMS if result and call == connection.write else [])
                connection.execute("DELETE FROM t")
            # The first request is BEGIN, which the connection repeats. The last cut never comes.
            self.assertEqual((results[0], results[4], results[-1]), (ITEMS, None, ITEMS))

    def test_a_lost_response_to_the_commit_causes_no_error(self):
        def drop_the_response():
            wait_until(lambda: self.link.held, pause=0.001)
            self.link.drops_responses = True
            self.link.release()
            wait_until(lambda: witness.execute(COUNT).fetchone() == (100,))
            self.link.cut()

        connection, witness = self.connect_with_table(), dqlite.connect(self.node.address, self.database)
        self.addCleanup(witness.close)
        self.link.hold(b"COMMIT")
        (thread := threading.Thread(target=drop_the_response)).start()
        self.assertEqual(self.feed(connection.write, f"{INSERT} RETURNING x"), ITEMS)
        thread.join()
        self.assertEqual(self.stored(), ITEMS)

    def test_only_the_outermost_call_decides(self):
        def inner(c):
            runs.append(c.execute(INSERT, [1]))
            if len(runs) == 1:
                self.link.cut()

        connection, runs = self.connect_with_table(), []
        self.assertRaises(dqlite.OperationalError, connection.write, lambda c: c.write(inner, repeatable=True))
        self.assertEqual((len(runs), self.stored()), (1, []))
        runs.clear()
        connection.write(lambda c: c.write(inner), repeatable=True)
        self.assertEqual((len(runs), self.stored()), (2, [1]))

    def test_a_cursor_can_be_the_source(self):
        connection = self.connect_with_table()
        source = connection.execute(LARGE, [600])
        connection.write(lambda c: c.executemany(INSERT, ([i] for i, _ in source if i % 200 == 0)))
        self.assertEqual(self.stored(), [200, 400, 600])


class PlannedRestarts(unittest.TestCase):
    def test_no_call_fails_or_runs_twice(self):
        def insert(c, seconds=0):
            """Returns the number of its rows."""
            end = time.monotonic() + seconds
            for count in itertools.count(1):
                c.execute(INSERT, [next(numbers)])
                if time.monotonic() >= end:
                    return count
                time.sleep(0.05)

        def ordinarily(c):
            with c:
                return insert(c, 0.3)

        def read_slowly(c):
            counts = {(time.sleep(0.05), c.execute(COUNT).fetchone()) for _ in range(10)}
            return len(counts) - 1

        def optimistically(c):
            return c.optimistic(lambda c, writes: c.execute("SELECT 0").fetchone()[0], repeatable=False)[0]

        def work(index, call):
            with contextlib.closing(dqlite.connect(members, "restarts", timeout=PATIENCE)) as connection:
                connection.execute("PRAGMA recursive_triggers = ON")
                total = 0
                while not has_ended.wait(0.02):
                    total += call(connection)
                    counts[index] += 1
                return total

        def wait_for_calls():
            before = list(counts)
            wait_until(lambda: any(each.done() for each in results) or all(map(int.__gt__, counts, before)))

        def leader():
            command = [PROGRAM, "member", "list", "--members", members]
            lines = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE).stdout.splitlines()
            if sum("voter" in line for line in lines) == 2:
                return next((n for n in nodes for line in lines if "leader" in line and n.address in line), None)

        calls = [
            lambda c: c.write(insert), lambda c: c.write(lambda c: insert(c, 1)), ordinarily,
            lambda c: c.read(read_slowly), optimistically]
        numbers, counts, has_ended = itertools.count(), [0] * len(calls), threading.Event()
        with local_nodes(PROGRAM, 3) as nodes, ThreadPoolExecutor(len(calls)) as pool:
            for node in nodes:
                node.start(*["--join", nodes[0].address] * (node is not nodes[0]))
            members = ",".join(node.address for node in nodes)
            idle = self.enterContext(contextlib.closing(dqlite.connect(members, "restarts", timeout=PATIENCE)))
            idle.executescript("CREATE TABLE t (x); BEGIN; SELECT * FROM t")
            results = [pool.submit(work, *each) for each in enumerate(calls)]
            try:
                for _ in range(20 if IS_FULL_SIZE else 2):
                    found = []
                    wait_until(lambda found=found: found.append(leader()) or found[-1])
                    wait_for_calls()
                    found[-1].stop()
                    found[-1].start()
                wait_for_calls()
            finally:
                has_ended.set()
            total = sum(each.result() for each in results)
            idle.rollback()
            self.assertEqual(idle.execute("SELECT count(*), max(x) + 1 FROM t").fetchone(), (total, total))


class Optimistic(NodeTest):
    def attempt(self, connection, query=COUNT, meanwhile=lambda: None):
        def function(snapshot, writes):
            runs.append(None)
            value = snapshot.execute(query).fetchone()[0]
            meanwhile()
            for item in items:
                writes.add(INSERT, [item])
            return value

        runs, items = [], iter(ITEMS)
        try:
            return connection.optimistic(function, repeatable=False)[0]
        finally:
            self.assertEqual(len(runs), 1)

    def test_a_program_has_to_choose(self):
        self.assertRaisesRegex(TypeError, "repeatable", self.connect().optimistic, self.fail)

    def test_a_conflict_is_a_temporary_error(self):
        connection, other = self.connect_with_table(), self.connect(isolation_level=None)
        error = self.fails(
            dqlite.OperationalError, "not committed", self.attempt, connection, COUNT,
            lambda: other.execute(INSERT, [-1]))
        self.assertEqual((error.is_temporary, self.stored()), (True, [-1]))
        self.link.cut()
        self.assertEqual((self.attempt(connection, meanwhile=self.link.cut), self.stored()), (1, [-1, *ITEMS]))

    def test_a_query_that_the_leader_cannot_check_is_no_temporary_error(self):
        connection = self.connect_with_table()
        for query in LARGE.replace("?", "-1"), "SELECT * FROM gone":
            error = self.fails(dqlite.ProgrammingError, "not committed", self.attempt, connection, query)
            self.assertIn("repeatable=True", str(error))
        self.assertEqual((str(error.__context__), self.stored()), ("no such table: gone", []))

    def test_the_function_sees_the_settings_of_its_session(self):
        connection = self.connect_with_table()
        connection.execute("PRAGMA case_sensitive_like = ON")
        self.assertEqual((self.attempt(connection, "SELECT 'a' LIKE 'A'"), self.stored()), (0, ITEMS))


class CollectedRows(NodeTest):
    def start(self, connection, sql=LARGE):
        cursor = connection.execute(sql, [3000])
        self.link.cut()
        return cursor

    def test_fetchall_starts_again(self):
        connection = self.connect()
        self.assertEqual(self.start(connection).fetchall(), large_rows())
        connection.row_factory = lambda _, row: row[0]
        self.assertEqual(self.start(connection).fetchall(), list(range(1, 3001)))

    def test_a_failover_in_the_first_rows_or_in_a_batch_is_hidden(self):
        def cut():
            wait_until(lambda: sum(map(len, self.link.responses)) > before + 100_000, pause=0.001)
            self.link.cut()
            self.link.rate = float("inf")

        connection, batch = self.connect(), dqlite.Batch()
        batch.add(LARGE, [1000])
        for call in lambda: connection.execute(LARGE, [1000]), lambda: connection.executebatch(batch)[0]:
            before, self.link.rate = sum(map(len, self.link.responses)), 500_000
            (thread := threading.Thread(target=cut)).start()
            self.assertEqual(list(call()), large_rows(1000))
            thread.join()

    def test_other_calls_fail_with_a_temporary_error(self):
        def in_a_loop(c):
            return list(self.start(c))

        def after_a_row(c):
            return (cursor := self.start(c)).fetchone(), cursor.fetchall()

        def after_another_statement(c):
            cursor = self.start(c)
            c.execute("SELECT 1")
            return cursor.fetchall()

        def in_a_transaction(c):
            c.execute("BEGIN")
            return self.start(c).fetchall()

        def with_other_columns(c):
            cursor = self.start(c, LARGE.replace("SELECT i, ", "SELECT t.*, ") + ", t")
            self.connect().execute("ALTER TABLE t ADD y")
            return cursor.fetchall()

        self.connect().executescript("CREATE TABLE t AS SELECT 1 AS x")
        for call in in_a_loop, after_a_row, after_another_statement, in_a_transaction, with_other_columns:
            with self.subTest(call.__name__):
                self.assertTrue(self.fails(dqlite.OperationalError, "not committed", call, self.connect()).is_temporary)

    def test_fetchall_survives_a_kill_and_a_stop(self):
        with local_nodes(PROGRAM) as (node,):
            node.start()
            connection = self.enterContext(contextlib.closing(dqlite.connect(node.address, "rows", timeout=PATIENCE)))
            for fault in node.kill, node.stop:
                cursor = connection.execute(LARGE, [3000])
                fault()
                node.start()
                self.assertEqual(cursor.fetchall(), large_rows())
