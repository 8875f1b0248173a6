"""A repetition starts from the state before the call. Plain sqlite3, which repeats nothing, has the right values."""

import contextlib
import csv
import io
import sqlite3
import weakref

import dqlite
from support import NodeTest

INSERT = "INSERT INTO t VALUES (?)"
BEFORE = """CREATE TABLE invoice (id INTEGER PRIMARY KEY); CREATE TABLE line (invoice, changes, total);
    INSERT INTO invoice VALUES (3), (4), (5)"""
LINE = "INSERT INTO line VALUES (last_insert_rowid(), changes(), total_changes())"
AFTER = "SELECT *, last_insert_rowid(), changes(), total_changes() FROM line"


class Counts(NodeTest):
    def check(self, insert_line):
        with contextlib.closing(sqlite3.connect(":memory:")) as plain:
            expected = plain.executescript(BEFORE).execute(LINE).execute(AFTER).fetchall()
        connection = self.connect()
        connection.executescript(BEFORE)
        insert_line(connection)
        self.assertEqual(connection.execute(AFTER).fetchall(), expected)

    def test_a_function_in_a_new_session(self):
        def function(c):
            runs.append(c.execute(LINE))
            if len(runs) < 3:
                self.link.cut()

        runs = []
        self.check(lambda c: c.write(function, repeatable=True))
        self.assertEqual(len(runs), 3)

    def test_a_call_that_the_program_repeats(self):
        def by_hand(c):
            self.fails(dqlite.OperationalError, "not committed", c.write, lambda c: (c.execute(LINE), self.link.cut()))
            c.write(lambda c: c.execute(LINE))

        self.check(by_hand)

    def test_a_transaction_that_the_program_repeats(self):
        def by_hand(c):
            c.execute(LINE)
            self.link.cut()
            self.assertTrue(self.fails(dqlite.OperationalError, "not committed", c.commit).is_temporary)
            c.rollback()
            with c:
                c.execute(LINE)

        self.check(by_hand)

    def test_a_lost_transaction_keeps_the_counts_of_the_commit_before_it(self):
        connection = self.connect_with_table(isolation_level=None)
        connection.executescript("BEGIN; INSERT INTO t (rowid) VALUES (7); COMMIT; BEGIN")
        connection.execute(INSERT, [1])
        self.link.cut()
        self.assertRaises(dqlite.OperationalError, connection.commit)
        connection.rollback()
        self.assertEqual(connection.execute("SELECT last_insert_rowid()").fetchone(), (7,))


class Iterators(NodeTest):
    def write_twice(self, connection, rows):
        """The first run loses its leader just before the commit."""
        def function(c):
            runs.append(c.write(lambda c: c.executemany(INSERT, rows())))
            if len(runs) == 1:
                self.link.cut()

        runs = []
        connection.write(function, repeatable=True)
        self.assertEqual(len(runs), 2)

    def test_an_iterator_of_an_earlier_run_is_refused(self):
        class Wrapper:
            def __iter__(self):
                return wrapped

        wrapped, cursor = iter([[1], [2]]), self.connect().execute("VALUES (1), (2)")
        connection = self.connect_with_table()
        for rows in csv.reader(io.StringIO("1\n2\n")), ([x] for x in (1, 2)), zip([1], strict=True), Wrapper(), cursor:
            with self.subTest(rows):
                error = self.fails(
                    dqlite.ProgrammingError, "not committed", self.write_twice, connection, lambda rows=rows: rows)
                self.assertIn("pass a list", str(error))
                self.assertEqual(self.stored(), [])

    def test_a_failover_between_two_items_does_not_store_only_the_rest(self):
        def generate():
            yield [1]
            self.link.cut()
            yield from ([2], [3])

        connection, rows = self.connect_with_table(), generate()
        with self.assertRaisesRegex(dqlite.ProgrammingError, "pass a list"):
            connection.write(lambda c: c.executemany(INSERT, rows), repeatable=True)
        self.assertEqual(self.stored(), [])

    def test_nested_calls_of_one_run_may_share_an_iterator(self):
        def function(c):
            rows = iter([[1], [2, 2], [3]])
            with self.assertRaises(dqlite.ProgrammingError):
                c.write(lambda c: c.executemany(INSERT, rows))
            c.write(lambda c: c.executemany(INSERT, rows))

        self.connect_with_table().write(function, repeatable=True)
        self.assertEqual(self.stored(), [3])

    def test_other_inputs_start_again(self):
        connection, keys = self.connect_with_table(), {(3,): None}.keys()
        own, foreign = connection.cursor(), self.connect().cursor()
        for rows in (
            lambda: [[1]], lambda: iter([[2]]), lambda: keys, lambda: own.execute("VALUES (4)"),
            lambda: foreign.execute("VALUES (5)"),
        ):
            self.write_twice(connection, rows)
        self.assertEqual(self.stored(), [1, 2, 3, 4, 5])

    def test_one_run_or_a_later_call_can_continue_an_iterator(self):
        def function(c):
            for _ in range(2):
                self.assertRaises(dqlite.IntegrityError, c.executemany, INSERT, rows)

        connection, rows = self.connect_with_table(), iter([[1], [1], [2], [2], [3]])
        connection.write(function, repeatable=True)
        connection.write(lambda c: c.executemany(INSERT, rows), repeatable=True)
        self.assertEqual(self.stored(), [1, 2, 3])

    def test_only_a_running_repeatable_call_keeps_an_iterator(self):
        def function(c):
            c.executemany(INSERT, rows := ([None] for _ in range(1)))
            reference = weakref.ref(rows)
            del rows
            return reference, reference() is not None

        connection = self.connect_with_table()
        for repeatable in False, True:
            reference, was_kept = connection.write(function, repeatable=repeatable)
            self.assertEqual((reference(), was_kept), (None, repeatable))
