"""Cursors whose connection changes between two rows, cursors after a failed fetch, and the names of rows."""

import pickle
import sqlite3
import threading
from collections.abc import Callable
from typing import Any

import dqlite
from support import NodeTest

FEW = "VALUES (1), (2), (3)"
# The last row is in a later part than the first.
LONG = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 900) SELECT zeroblob(1000), {} FROM n"
FETCHES: list[Callable[[dqlite.Cursor], object]] = [
    dqlite.Cursor.fetchall, dqlite.Cursor.fetchone, dqlite.Cursor.fetchmany, list]


class Cursors(NodeTest):
    def test_each_row_notices_a_change_of_the_connection(self) -> None:
        changes: list[tuple[Callable[[dqlite.Cursor], None], str]] = [
            (lambda cursor: cursor.close(), "cursor is closed"),
            (lambda cursor: cursor.connection.close(), "connection is closed"),
            (lambda cursor: cursor.connection.rollback(), "rolled back"),
        ]
        self.connect_with_table()
        for change, message in changes:
            connection = self.connect()
            connection.execute("INSERT INTO t VALUES (1)")
            cursor = connection.execute(FEW)
            self.assertEqual(next(cursor), (1,))
            thread = threading.Thread(target=change, args=[cursor])
            thread.start()
            thread.join()
            self.assertRaisesRegex(dqlite.Error, message, next, cursor)
            connection.close()

    def test_each_row_notices_the_start_and_the_end_of_a_function(self) -> None:
        def start(connection: dqlite.Connection) -> dqlite.Cursor:
            cursor = connection.execute(FEW)
            next(cursor)
            return cursor

        connection = self.connect()
        self.assertRaisesRegex(dqlite.ProgrammingError, "cannot carry", next, connection.read(start))
        cursor = start(connection)
        with self.assertRaisesRegex(dqlite.ProgrammingError, "cannot carry"):
            connection.read(lambda _: next(cursor), repeatable=True)
        self.assertEqual(list(cursor), [(2,), (3,)])

    def test_a_failed_fetch_does_not_end_the_result(self) -> None:
        def refuse(cursor: dqlite.Cursor, row: tuple[Any, ...]) -> None:
            raise dqlite.DataError("refused")

        connection = self.connect()
        for value, factory, fetch in [
            *((value, None, fetch) for fetch in (dqlite.Cursor.fetchall, list)
              for value in ("iif(i = 900, json(i || '{'), 0)", "iif(i = 900, CAST(x'ff' AS TEXT), 0)")),
            ("0", refuse, dqlite.Cursor.fetchall),
        ]:
            with self.subTest(value):
                cursor = connection.execute(LONG.format(value))
                cursor.row_factory = factory
                self.assertRaises(dqlite.DatabaseError, fetch, cursor)
                for again in FETCHES:
                    self.assertRaisesRegex(dqlite.OperationalError, "an earlier fetch has failed", again, cursor)
                cursor.row_factory = None
                self.assertEqual(len(cursor.execute(LONG.format(0)).fetchall()), 900)
                self.assertEqual(cursor.fetchall(), [])

    def test_rows_keep_the_names_of_their_own_result(self) -> None:
        def look(connection: Any, factory: Any) -> list[object]:
            connection.row_factory = factory
            cursor = connection.cursor()
            queries = "SELECT 1 AS Ab, 2 AS aB, 3 AS ab, 4 AS c", "SELECT 5 AS C, 6 AS ab"
            rows = [cursor.execute(sql).fetchone() for sql in queries]
            rows[0].keys().clear()
            self.assertRaises(IndexError, rows[0].__getitem__, "d")
            if factory is dqlite.Row:
                self.assertEqual(pickle.loads(pickle.dumps(rows)), rows)
            return [(dict(row), row["AB"], row["aB"], row["c"], row[-1], row[1:]) for row in rows]

        reference = sqlite3.connect(":memory:")
        self.addCleanup(reference.close)
        expected = look(reference, sqlite3.Row)
        self.assertEqual(look(self.connect(), dqlite.Row), expected)
        self.assertEqual(look(reference, dqlite.Row), expected)
