"""Makes the same calls with dqlite and with sqlite3, and compares everything that a program can see."""

import array
import collections.abc
import contextlib
import datetime
import enum
import os
import pickle
import random
import sqlite3
from unittest import mock

import dqlite
from support import IS_FULL_SIZE, NodeTest

SCHEMA = """
    CREATE TABLE author (id INTEGER PRIMARY KEY, name UNIQUE, age CHECK (age >= 0));
    CREATE TABLE book (author REFERENCES author DEFERRABLE INITIALLY DEFERRED, title NOT NULL);
    CREATE TABLE tag (name PRIMARY KEY) WITHOUT ROWID;
"""
CHANGES = [
    "INSERT INTO author (name, age) VALUES (?, ?)", "insert or ignore into author (name, age) VALUES (?, ?)",
    "/* first */ REPLACE INTO author (name, age) VALUES (?, ?)", "INSERT OR ROLLBACK INTO author (name) VALUES (?)",
    "INSERT OR FAIL INTO author (name) VALUES (?), (?)", "INSERT INTO author (id) VALUES (?)",
    "INSERT INTO author (name) VALUES (?) ON CONFLICT DO UPDATE SET age = 1", "INSERT INTO book VALUES (?, ?)",
    "INSERT INTO tag VALUES (?)", "UPDATE author SET age = age - 1 WHERE id > ?", "DELETE FROM author WHERE id = ?",
    "DELETE FROM book", "-- all\nDELETE FROM tag;", "INSERT INTO spare VALUES (?)",
]
OTHERS = [
    "INSERT INTO author (name) VALUES (?) RETURNING id, name AS alias", "DELETE FROM tag WHERE name = ? RETURNING *",
    "WITH v(x) AS (VALUES (?)) INSERT INTO author (name) SELECT x FROM v", "SELECT * FROM author ORDER BY id",
    "SELECT * FROM book WHERE author = ?", "SELECT ?, typeof(?)", "VALUES (1), (2), (3)", "SELECT * FROM spare",
    "SELECT last_insert_rowid(), changes(), total_changes()", "CREATE TABLE spare (x)", "DROP TABLE spare",
    "BEGIN", "BEGIN IMMEDIATE", "COMMIT", "END", "ROLLBACK", "SAVEPOINT s", "RELEASE s", "ROLLBACK TO s",
    "PRAGMA user_version", "PRAGMA user_version = 3", "PRAGMA table_info(tag)", "mistake",
    "SELECT 1; SELECT 2", "SELECT abs(-9223372036854775807 - 1)",
]
SCRIPTS = [
    "DELETE FROM tag; INSERT INTO tag VALUES (1)", "INSERT INTO tag VALUES (2); mistake", "",
    "BEGIN; INSERT INTO tag VALUES (3); COMMIT", "BEGIN; INSERT INTO tag VALUES (4)", "SELECT 1; DELETE FROM book",
]
VALUES = [None, -1, 0, 1, 2, 3, 4, 0.5, "a", "é", b"\0", True]
TABLES = "SELECT * FROM author UNION ALL SELECT *, 0 FROM book UNION ALL SELECT *, 0, 0 FROM tag"


def observe(connection, cursor, code):
    try:
        result = eval(code, NAMES | {"c": connection, "k": cursor})
        if isinstance(result, dqlite.Cursor | sqlite3.Cursor):
            rows = result.fetchall()
            has_rowid = result.rowcount >= 0 and "executemany" not in code
            result = rows, result.description, result.rowcount, has_rowid and result.lastrowid
    except Exception as error:
        result = type(error).__name__, [getattr(error, f"sqlite_error{part}", None) for part in ("code", "name")]
    # repr() tells 1 from 1.0.
    return repr(result), connection.in_transaction


def with_block(connection, sql, values):
    with connection:
        return connection.execute(sql, values).fetchall()


NAMES = {"with_block": with_block, "array": array, "datetime": datetime}


def random_call(generator):
    """Returns Python code, in which c is the connection and k is its cursor."""
    def values(sql):
        return [generator.choice(VALUES) for _ in range(sql.count("?") + (generator.random() < 0.03))]

    change, sql = generator.choice(CHANGES), generator.choice(CHANGES + OTHERS)
    return generator.choices([
        f"k.execute({sql!r}, {values(sql)})",
        f"c.execute({sql!r}, {tuple(values(sql))}).fetchmany(9999)",
        f"k.executemany({change!r}, {[values(change) for _ in range(generator.randrange(4))]})",
        f"k.executescript({generator.choice(SCRIPTS)!r}) is k",
        f"with_block(c, {change!r}, {values(change)})",
        "c.commit()",
        "c.rollback()",
        f"setattr(c, 'isolation_level', {generator.choice([None, '', 'DEFERRED', 'immediate'])!r})",
    ], [24, 4, 5, 2, 2, 2, 2, 1])[0]


class LikeSQLite3(NodeTest):
    def compare(self, calls, **options):
        ours, plain = self.connect(**options), sqlite3.connect(":memory:", **options)
        self.addCleanup(plain.close)
        plain.execute("PRAGMA foreign_keys = ON")
        pairs = [(connection, connection.executescript(SCHEMA)) for connection in (ours, plain)]
        calls = [*calls, f"k.execute({TABLES!r})", "c.rollback()", f"k.execute({TABLES!r})"]
        for index, code in enumerate(calls):
            actual, expected = (observe(*pair, code) for pair in pairs)
            self.assertEqual(actual, expected, "after these calls:\n" + "\n".join(calls[:index + 1][-12:]))

    def test_random_calls(self):
        first = int(os.environ.get("FIRST_SEED", 0))
        for seed in range(first, first + (100 if IS_FULL_SIZE else 4)):
            with self.subTest(seed=seed):
                self.use_new_database()
                generator = random.Random(seed)
                self.compare([random_call(generator) for _ in range(120)], isolation_level=[None, ""][seed % 2])
                self.doCleanups()

    def test_parameters(self):
        self.compare(f"k.execute({arguments})" for arguments in [
            "'SELECT ?, ?, ?, ?, ?', [-2**63, 2**63 - 1, float('inf'), float('nan'), -0.0]",
            r"'SELECT ?, ?, ?, ?', ['', 'é\0é', b'', b'\0\xff']",
            "'SELECT ?, ?, ?', [bytearray(b'a'), memoryview(b'bc'), array.array('h', [1])]",
            "'SELECT ?, ?', [datetime.date(2020, 1, 2), datetime.datetime(2020, 1, 2, 3, 4, 5, 6)]",
            "'SELECT ?', [2**63]", r"'SELECT ?', ['\ud800']", "'SELECT ?', [object()]", "'SELECT ?', [[1]]",
            "'SELECT :b, @a, $c, :b', {'a': 1, 'b': 2, 'c': 3, 'd': 4}",
            "'SELECT :a', {'b': 1}", "'SELECT ?', {'a': 1}",
            "'SELECT ?2, ?1', 'ab'", "'SELECT ?', {1}", "'SELECT ?', 1", "'SELECT ?', ()", "'SELECT 1', [1]",
            "'SELECT ?', range(1)", "b'SELECT 1'", "None", r"'SELECT 1\0'", r"' \0SELECT 1'",
            "\"SELECT CAST(x'ff' AS TEXT)\"",
        ])

    def test_the_client_counts_parameters(self):
        self.compare(f"k.execute({sql!r}, range({count}))" for count in range(7) for sql in [
            "SELECT ?5, ?2, ?", "SELECT :a, ?1, @a, :a, $b::c(?), ?", "SELECT '?', \"?\" /* ? */ -- ?\n, ? AS [?]",
            "SELECT ?0", "SELECT ?99999999999999999999999", "SELECT :", "SELECT %s", "SELECT ?003, ?",
        ])

    def test_invalid_sql_begins_no_transaction(self):
        calls = [
            f"k.{call}" for sql in ["INSERT INTO missing VALUES (?)", "INSERT INTO tag VALUES (json(?))"] for call in [
                f"execute({sql!r}, ['{{'])", f"execute({sql!r}, [])", f"executemany({sql!r}, [])",
                f"executemany({sql!r}, [['{{'], ['{{']])", f"executemany({sql!r}, iter([['{{']]))",
            ]]
        for level in "", "IMMEDIATE":
            self.use_new_database()
            each_alone = [step for call in calls for step in (call, "c.rollback()")]
            self.compare([*each_alone, "k.execute('INSERT INTO tag VALUES (1)')", *calls],
                         isolation_level=level, cached_statements=0)

    def test_adapters(self):
        class Point:
            pass

        class Origin(Point):
            pass

        class Conforming:
            def __conform__(self, protocol):
                return "conforms" if protocol is sqlite3.PrepareProtocol else None

        class NotATime(datetime.datetime):
            __eq__ = lambda *_: False  # noqa: E731

        size = enum.IntEnum("Size", "SMALL")
        sqlite3.register_adapter(Point, lambda _: "0;0")
        sqlite3.register_adapter(size, lambda value: value.name)
        dqlite.register_adapter(complex, lambda value: 1 / value.real)
        NAMES.update(Point=Point, Origin=Origin, Size=size, NotATime=NotATime, Conforming=Conforming)
        self.compare([
            "k.execute('SELECT ?, ?, ?', [Point(), Size.SMALL, 1])", "k.execute('SELECT :p', {'p': Point()})",
            "k.execute('SELECT ?', [Origin()])", "k.execute('SELECT ?', [NotATime(1, 1, 1)])",
            "k.executemany('INSERT INTO tag VALUES (?)', [[Point()], [2 + 0j]])",
            "k.execute('SELECT ?', [Conforming()])",
        ], check_same_thread=False)
        self.assertRaises(ZeroDivisionError, self.connect().execute, "SELECT ?", [0j])

    def test_adapters_of_sqlite3_replace_the_usual_form(self):
        now = datetime.datetime(2027, 3, 1, tzinfo=datetime.UTC)
        rows = [[now.timestamp() + offset, None] for offset in (-60, 60, 120)]
        seen = []
        with mock.patch.dict(sqlite3.adapters):
            sqlite3.register_adapter(datetime.datetime, lambda time: int(time.timestamp()))
            sqlite3.register_adapter(bytes, bytes.hex)
            for connection in self.connect(), self.enterContext(contextlib.closing(sqlite3.connect(":memory:"))):
                connection.execute("CREATE TABLE session (expires, key)")
                connection.executemany("INSERT INTO session VALUES (?, ?)", rows + [[now, b"a"]] * 5)
                connection.execute("DELETE FROM session WHERE expires < ?", [now])
                seen.append(connection.execute("SELECT * FROM session").fetchall())
                connection.commit()
            batch = dqlite.Batch()
            batch.add("SELECT ?, ?", [now, b"a"])
            self.assertEqual(self.connect().executebatch(batch)[0].fetchone(), seen[1][-1])
        self.assertEqual(*seen)

    def test_dates_and_times_without_an_adapter_become_iso_text(self):
        values = [datetime.datetime(2027, 3, 1, 1, 2, 3), datetime.date(2027, 3, 1), datetime.time(1, 2, 3)]
        with mock.patch.dict(sqlite3.adapters, clear=True):
            row = self.connect().execute("SELECT ?, ?, ?", values).fetchone()
        self.assertEqual(row, ("2027-03-01 01:02:03", "2027-03-01", "01:02:03"))

    def test_a_loop_that_reads_and_writes(self):
        # The values need more than 64 MiB while they wait.
        wide = f"WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 8000) SELECT i{', 0' * 99} FROM n"
        self.compare([
            f"k.execute({wide!r}).fetchone()[0]", "c.execute('INSERT INTO tag VALUES (1)')", "c.commit()",
            "sum(row[0] for row in k)",
        ])

    def test_none_keeps_its_references(self):
        # Python 3.11 ends the process if this object loses its last reference.
        nulls = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 100000) SELECT NULL FROM n"
        self.compare([f"sum(row == (None,) for row in k.execute({nulls!r}))"])

    def test_sql_without_a_statement(self):
        # After an error of SQLite, some versions of sqlite3 raise that again for such SQL. So it is not a random call.
        self.compare(["k.execute('')", "k.execute(' ; -- nothing')", "k.execute('', {'a': 1})", "k.execute('', [1])"])

    def test_cursors(self):
        numbers = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 3000) "
        numbers += "SELECT i, zeroblob(200) FROM n"
        self.compare([
            "k.fetchone()", "k.fetchall()", f"k.execute({numbers!r}).fetchone()", "k.fetchmany()", "k.fetchmany(3)",
            f"len(c.execute({numbers!r}).fetchall())", "c.execute('INSERT INTO tag VALUES (1)')", "c.commit()",
            "setattr(k, 'arraysize', 2)", "k.fetchmany()", "sum(row[0] for row in k)", "k.fetchone()",
            f"k.execute({numbers!r}).fetchone()", f"k.execute({numbers!r}).fetchone()",
            "k.executemany('SELECT ?', [[1]])", "k.executemany('INSERT INTO tag VALUES (?)', 1)",
            "k.executemany('INSERT INTO tag VALUES (?)', ([1 / n] for n in (4, 2, 0)))",
            "k.executemany('INSERT INTO tag VALUES (?)', c.execute('VALUES (7), (8)'))",
            "k.executemany('INSERT INTO tag VALUES (?)', (row for row in k.execute('VALUES (9), (10)')))",
            "type(c.cursor(type('Own', (type(k),), {}))).__name__",
            "setattr(c, 'isolation_level', 'other')", "setattr(c, 'isolation_level', 1)",
            "setattr(k, 'row_factory', lambda k, row: list(row))", "k.execute('SELECT 1')",
            "k.close()", "k.fetchone()", "k.execute('SELECT 1')",
        ])

    def test_rebuild_of_a_table(self):
        self.compare(f"k.execute({sql!r})" for sql in [
            "INSERT INTO author VALUES (1, 'a', 1)", "INSERT INTO book VALUES (1, 'b')", "COMMIT",
            "PRAGMA foreign_keys = OFF", "BEGIN", "CREATE TEMP TABLE saved AS SELECT * FROM author",
            "DROP TABLE author", "CREATE TABLE author (id INTEGER PRIMARY KEY, name NOT NULL, age)",
            "INSERT INTO author SELECT * FROM saved", "PRAGMA foreign_key_check", "COMMIT", "PRAGMA foreign_keys",
        ])

    def test_rows_and_closed_connections(self):
        seen = []
        for module, connection in (dqlite, self.connect()), (sqlite3, sqlite3.connect(":memory:")):
            connection.row_factory = module.Row
            row, other = (connection.execute("SELECT 1 AS one, 'b' AS Two").fetchone() for _ in range(2))
            seen.append([dict(row), row["TWO"], row[-1], row[:1], len(row), [*row], row == other, len({row, other})])
            self.assertIsInstance(row, collections.abc.Sequence)
            self.assertRaises(IndexError, row.__getitem__, "three")
            cursor = connection.execute("VALUES (1), (2)")
            connection.close()
            connection.close()
            for call in connection.cursor, connection.commit, connection.rollback, cursor.fetchone:
                self.assertRaises(module.ProgrammingError, call)
        self.assertEqual(*seen)

    def test_exceptions_have_the_same_bases(self):
        for name in [name for name in dir(sqlite3) if name.endswith("Error")] + ["Warning"]:
            ours, plain = getattr(dqlite, name), getattr(sqlite3, name)
            self.assertEqual([base.__name__ for base in ours.__mro__ if base.__module__ != "sqlite3"],
                             [base.__name__ for base in plain.__mro__])
            self.assertTrue(issubclass(ours, plain), name)
        error = self.fails(dqlite.OperationalError, "committed", self.connect().executescript, "CREATE TABLE t (x); oh")
        self.assertEqual(pickle.loads(pickle.dumps(error)).outcome, "committed")
