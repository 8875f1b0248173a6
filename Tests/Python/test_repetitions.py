"""A repetition starts from the state before the call. Plain sqlite3, which repeats nothing, has the right values."""

import contextlib
import sqlite3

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
