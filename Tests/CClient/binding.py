"""Tests Examples/Python with the installed library, and compares it with the module sqlite3. run.py starts this.

Usage: binding.py DQLITE
"""

import sqlite3
import sys
import unittest

import dqlite_ctypes as dqlite
from local_nodes import local_nodes

SCHEMA = [
    "PRAGMA foreign_keys = ON", "PRAGMA legacy_alter_table = OFF", "PRAGMA busy_timeout = 2000", "BEGIN",
    "CREATE TABLE author (id INTEGER PRIMARY KEY, name)",
    "CREATE TABLE book (author REFERENCES author ON DELETE CASCADE)",
    "INSERT INTO author VALUES (1, 'a'), (2, 'b') RETURNING id", "INSERT INTO book VALUES (1), (2)",
    "SAVEPOINT s", "DELETE FROM author", "ROLLBACK TO s", "COMMIT",
]
REBUILD = [
    "PRAGMA foreign_keys = OFF", "BEGIN", "CREATE TEMP TABLE saved AS SELECT * FROM author", "DROP TABLE author",
    "CREATE TABLE author (id INTEGER PRIMARY KEY, name NOT NULL)", "INSERT INTO author SELECT * FROM saved",
    "DROP TABLE saved", "PRAGMA foreign_key_check", "COMMIT", "PRAGMA foreign_keys = ON",
    "SELECT * FROM author JOIN book ON author = id ORDER BY id",
]
# The leader stays even on a busy machine.
CALM = ["--election-timeout", "5s", "--commit-timeout", "60s"]
test = unittest.TestCase()


def compare(connection: dqlite.Connection, plain: sqlite3.Connection, statements: list[str]) -> None:
    for sql in statements:
        actual, expected = connection.execute(sql), plain.execute(sql)
        test.assertEqual(actual.fetchall(), expected.fetchall(), sql)
        test.assertEqual(actual.description or [], list(expected.description or []), sql)
        test.assertEqual(connection.in_transaction, plain.in_transaction, sql)


def test_migration(program: str) -> None:
    with local_nodes(program, 3) as (leader, *others):
        leader.start(*CALM)
        for node in others:
            node.start(*CALM, "--join", leader.address)
        connection = dqlite.connect(leader.address, "shop", timeout=120)
        plain = sqlite3.connect(":memory:", isolation_level=None)
        compare(connection, plain, SCHEMA + REBUILD)
        test.assertRaises(dqlite.IntegrityError, connection.execute, "INSERT INTO author VALUES (3, NULL)")

        connection.execute("PRAGMA foreign_keys = OFF")
        leader.kill()
        # Without the setting, this statement would delete the books.
        for _ in range(2):
            with test.assertRaises(dqlite.SessionLost) as caught:
                connection.execute("DROP TABLE author")
            test.assertEqual(caught.exception.outcome, "not committed")
        connection.reset()
        compare(connection, plain, REBUILD)
        test.assertEqual(connection.execute("SELECT count(*) FROM book").fetchone(), (2,))


def test_values_and_idle_transaction(program: str) -> None:
    with local_nodes(program) as (node,):
        node.start("--transaction-idle-limit", "1s")
        connection, other = (dqlite.connect(node.address, "shop", timeout=120) for _ in range(2))
        connection.execute("CREATE TABLE t (x)")
        rows = [(value,) for value in (None, -2**63, 0.5, "", "é\0é", b"", b"\0\xff")]
        cursor = connection.cursor().executemany("INSERT INTO t VALUES (?)", rows)
        test.assertEqual((cursor.rowcount, cursor.lastrowid), (7, 7))
        test.assertRaises(dqlite.ProgrammingError, connection.execute, "SELECT ?", [2**63])

        connection.execute("BEGIN IMMEDIATE")
        # This gets the lock when the node has rolled back the idle transaction.
        other.execute("CREATE TABLE u (x)")
        for _ in range(2):
            test.assertRaises(dqlite.OperationalError, connection.execute, "DELETE FROM t")
        connection.rollback()
        test.assertEqual(connection.execute("SELECT x FROM t").fetchall(), rows)
        connection.close()
        test.assertRaises(dqlite.ProgrammingError, connection.execute, "SELECT 1")


test_migration(sys.argv[1])
test_values_and_idle_transaction(sys.argv[1])
