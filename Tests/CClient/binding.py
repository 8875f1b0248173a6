"""Tests Examples/Python with the installed library, and compares it with the module sqlite3. run.py starts this.

Usage: binding.py DQLITE
"""

import os
import signal
import sqlite3
import subprocess
import sys
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

import dqlite_ctypes as dqlite
from link import Link
from local_nodes import local_nodes, wait_until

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
TIMEOUT = 40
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


def sent(link: Link, sql: str) -> int:
    return sum(requests.count(sql.encode()) for requests in link.requests)


def test_parameters(connection: dqlite.Connection, link: Link) -> None:
    plain = sqlite3.connect(":memory:")
    for sql, values in [("SELECT :name", {"name": "x"}), ("SELECT :b, @a, $c, :b", {"a": 1, "b": 2, "c": 3, "d": 4})]:
        test.assertEqual(connection.execute(sql, values).fetchall(), plain.execute(sql, values).fetchall())
    for sql, wrong in [("SELECT :name", {"a": 1}), ("SELECT :name", []), ("SELECT ?", {"a": 1}), ("SELECT ?", {1})]:
        test.assertRaises(sqlite3.ProgrammingError, plain.execute, sql, wrong)
        test.assertRaises(dqlite.ProgrammingError, connection.execute, sql, wrong)
    test.assertEqual(connection.execute("SELECT ?, ?", {"a": 1, "b": 2}.values()).fetchall(), [(1, 2)])
    # Like a finalizer, this uses the connection in the middle of a call.
    nested = (connection.execute("SELECT ? + 1", [number]).fetchall()[0][0] for number in [1])
    test.assertEqual(connection.execute("SELECT ? + 1", nested).fetchall(), [(3,)])


def test_round_trips(connection: dqlite.Connection, link: Link) -> None:
    connection.cursor().executemany("INSERT INTO t VALUES (?)", [[number] for number in range(10)])
    # These do not fit into the cache.
    for number in [*range(140), 0]:
        test.assertEqual(connection.execute(f"SELECT {number}").fetchall(), [(number,)])
    test.assertEqual(sent(link, "INSERT INTO t VALUES (?)"), 1 + 10)


def test_busy_timeout(connection: dqlite.Connection, link: Link) -> None:
    for _ in range(2):
        compare(connection, sqlite3.connect(":memory:", timeout=TIMEOUT), ["PRAGMA busy_timeout"])
        connection.reset()


def test_interrupts(connection: dqlite.Connection, link: Link) -> None:
    def stop(sql: str, error: type[BaseException]) -> None:
        wait_until(lambda: sent(link, sql) == 2)
        os.kill(os.getpid(), signal.SIGINT) if error is KeyboardInterrupt else connection.interrupt()

    signal.signal(signal.SIGINT, signal.default_int_handler)
    holder = dqlite.connect(link.address, "shop", timeout=TIMEOUT)
    holder.execute("BEGIN IMMEDIATE")
    connection.execute(f"PRAGMA busy_timeout = {TIMEOUT * 1000}")
    for sql, error in ("BEGIN EXCLUSIVE", KeyboardInterrupt), ("DROP TABLE t", dqlite.OperationalError):
        with ThreadPoolExecutor() as pool:
            start = time.monotonic()
            pool.submit(stop, sql, error)
            test.assertRaises(error, connection.execute, sql)
            test.assertLess(time.monotonic() - start, TIMEOUT / 2)
        test.assertFalse(connection.in_transaction)
    # A dropped connection releases its lock, also after an error.
    test.assertRaises(dqlite.OperationalError, holder.execute, "mistake")
    del holder
    connection.execute("DELETE FROM t")


def test_exit(connection: dqlite.Connection, link: Link) -> None:
    """A connection outlasts the exit handlers, because daemon threads do. The first handler runs last."""
    program = f"""if True:
        import atexit
        atexit.register(lambda: print(connection.execute("SELECT 1").fetchall()))
        import dqlite_ctypes
        connection = dqlite_ctypes.connect("{link.address}", "shop", timeout={TIMEOUT})"""
    test.assertEqual(subprocess.check_output([sys.executable, "-B", "-c", program], text=True), "[(1,)]\n")


def test_calls(program: str) -> None:
    with local_nodes(program) as (node,), Link(node.port) as link:
        node.start("--advertise", link.address)
        connection = dqlite.connect(link.address, "shop", timeout=TIMEOUT)
        connection.execute("CREATE TABLE t (x)")
        for check in test_parameters, test_round_trips, test_busy_timeout, test_interrupts, test_exit:
            check(connection, link)


test_calls(sys.argv[1])
test_migration(sys.argv[1])
test_values_and_idle_transaction(sys.argv[1])
