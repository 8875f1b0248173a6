"""Outcomes, write() and read(), and sessions. A cut link has the effects of a failover."""

import contextlib
import functools
import re
import sqlite3
import tempfile
import threading

import dqlite
from support import ENDLESS, ROOT, NodeTest, wait_until

INSERT = "INSERT INTO t VALUES (?)"
LIKE = "SELECT 'a' LIKE 'A'"
MANY = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT i, zeroblob(1000) FROM n"


class Outcomes(NodeTest):
    def test_executemany_without_a_transaction(self):
        connection = self.connect_with_table(isolation_level=None)
        self.fails(dqlite.IntegrityError, "committed", connection.executemany, INSERT, [[1], [2], [1]])
        self.fails(dqlite.ProgrammingError, "committed", connection.executemany, INSERT, [[3], [object()]])
        self.fails(dqlite.IntegrityError, "not committed", connection.executemany, INSERT, [[1], [4]])
        self.assertEqual(self.stored(), [1, 2, 3])

    def test_executemany_in_a_transaction(self):
        connection = self.connect_with_table()
        # A commit would include the first row, so the program must not just repeat the call.
        error = self.fails(dqlite.IntegrityError, "unknown", connection.executemany, INSERT, [[1], [1]])
        connection.commit()
        connection.execute(INSERT, [2])
        connection.rollback()
        self.assertEqual(error.outcome, "unknown")

        def in_block():
            with connection:
                connection.executemany(INSERT, [[3], [3]])

        self.fails(dqlite.IntegrityError, "not committed", in_block)
        self.fails(dqlite.IntegrityError, "not committed", connection.write, lambda c: c.executemany(INSERT, [[3]] * 2))
        self.assertEqual(self.stored(), [1])

    def test_executemany_with_a_common_table_expression(self):
        def run(c):
            cursor = c.executemany("WITH v(x) AS (SELECT ?) INSERT INTO t SELECT x FROM v", [[1], [2]])
            self.assertRaises(c.ProgrammingError, c.executemany, "WITH v(x) AS (SELECT ?) SELECT x FROM v", [[1]])
            return cursor.rowcount, c.in_transaction, c.execute("SELECT x FROM t").fetchall()

        with contextlib.closing(sqlite3.connect(":memory:")) as plain:
            plain.execute("CREATE TABLE t (x UNIQUE)")
            self.assertEqual(run(self.connect_with_table()), run(plain))
        self.fails(dqlite.IntegrityError, "committed", self.connect().executemany, f"WITH v AS (SELECT 1) {INSERT}",
                   [[3], [3]])

    def test_executemany_through_a_failover(self):
        def rows():
            yield from ([1], [2])
            self.link.cut()
            yield [3]

        connection = self.connect_with_table()
        error = self.fails(dqlite.OperationalError, "not committed", connection.executemany, INSERT, rows())
        self.assertTrue(error.is_temporary)
        self.fails(dqlite.OperationalError, "not committed", connection.commit)
        connection.rollback()
        self.assertEqual(self.stored(), [])
        connection.isolation_level = None
        self.assertEqual(connection.executemany(INSERT, rows()).rowcount, 3)
        self.assertEqual(self.stored(), [1, 2, 3])

    def test_executescript_counts_its_commit(self):
        connection = self.connect_with_table()
        self.fails(dqlite.OperationalError, "not committed", connection.executescript, "mistake")
        connection.execute(INSERT, [1])
        self.fails(dqlite.OperationalError, "committed", connection.executescript, "mistake")
        self.assertEqual(self.stored(), [1])

    def test_invalid_text_after_a_commit(self):
        connection = self.connect_with_table(isolation_level=None)
        sql = f"{INSERT} RETURNING CAST(x'ff' AS TEXT)"
        self.fails(dqlite.OperationalError, "committed", connection.execute, sql, [1])
        self.assertEqual(self.stored(), [1])

    def test_timeouts(self):
        holder, connection = self.connect_with_table(), self.connect()
        holder.execute(INSERT, [1])
        connection.execute("SELECT 1")
        connection.timeout = 0.3
        self.fails(dqlite.OperationalError, "not committed", connection.write, self.fail)
        self.fails(dqlite.OperationalError, "not committed", connection.execute, ENDLESS)
        self.assertFalse(connection.in_transaction)

    def test_the_message_of_a_lock_is_that_of_sqlite3(self):
        def messages(connect):
            with contextlib.closing(connect()) as holder, contextlib.closing(connect(timeout=0.3)) as waiter:
                waiter.execute("SELECT 1")
                holder.execute("BEGIN IMMEDIATE")
                for pragma in "SELECT 1", "PRAGMA busy_timeout = 1":
                    waiter.execute(pragma)
                    with self.assertRaises(sqlite3.OperationalError) as caught:
                        waiter.execute("BEGIN IMMEDIATE")
                    errors.append(caught.exception)
                    yield caught.exception.args

        folder, errors = self.enterContext(tempfile.TemporaryDirectory()), []
        plain = functools.partial(sqlite3.connect, f"{folder}/a")
        self.assertEqual(list(messages(self.connect)), list(messages(plain)))
        self.assertIn("Connection.timeout", errors[0].__notes__[0])

    def test_text_factory_is_not_ignored(self):
        connection = self.connect()
        connection.text_factory = str
        self.assertRaises(dqlite.NotSupportedError, setattr, connection, "text_factory", bytes)
        self.assertIs(connection.text_factory, str)

    def test_a_timeout_of_zero_does_not_wait_for_the_lock(self):
        holder, connection = self.connect_with_table(), self.connect(timeout=0)
        holder.execute(INSERT, [1])
        for call in lambda: connection.write(self.fail), lambda: connection.execute(INSERT, [2]):
            error = self.fails(dqlite.OperationalError, "not committed", call)
            self.assertEqual(error.sqlite_errorname, "SQLITE_BUSY")
            self.assertNotIn("timeout", str(error))
        holder.commit()
        with connection:
            connection.execute(INSERT, [2])
        self.assertEqual(self.stored(), [1, 2])
        self.assertRaises(ValueError, setattr, connection, "timeout", 1)
        self.assertRaises(ValueError, setattr, holder, "timeout", 0)

    def test_the_library_still_uses_the_terms_that_the_package_translates(self):
        sources = "".join(path.read_text() for path in (ROOT / "Sources/CDqliteClient").glob("*.[ch]"))
        texts = "\n".join(re.findall(r'"(?:[^"\\\n]|\\.)*"', re.sub(r'"\s+"', "", sources)))
        self.assertEqual([term for term in dqlite._errors._TERMS if term not in texts], [])

    def test_bad_arguments(self):
        for arguments in ("", "shop"), ([], "shop"), ("127.0.0.1", "shop"), (self.link.address, ""):
            self.fails(dqlite.ProgrammingError, "not committed", dqlite.connect, *arguments)
        for options in {"timeout": -1}, {"timeout": float("nan")}, {"autocommit": 2}, {"cached_statements": -1}:
            self.assertRaises(ValueError, self.connect, **options)
        self.assertRaises(dqlite.ProgrammingError, self.connect, tls_ca="ca.crt")
        self.assertRaisesRegex(dqlite.OperationalError, "in the setup", self.connect(setup="oh").execute, "SELECT 1")
        self.fails(dqlite.DataError, "not committed", self.connect().execute, "SELECT ?", [bytes(65 << 20)])


class Functions(NodeTest):
    def test_an_exception_rolls_back_and_arrives_unchanged(self):
        connection = self.connect_with_table()
        for error in ValueError(), StopIteration(), KeyboardInterrupt(), SystemExit(), sqlite3.Error(), dqlite.Error():
            runs = []

            def function(c, error=error, runs=runs):
                runs.append(c.execute(INSERT, [1]))
                raise error

            with self.assertRaises(BaseException) as caught:  # noqa: B017
                connection.write(function)
            self.assertIs(caught.exception, error)
            self.assertEqual((len(runs), connection.in_transaction, self.stored()), (1, False, []))

    def test_a_failover_repeats_the_function_whatever_it_makes_of_the_error(self):
        connection = self.connect_with_table()
        for number, ending in enumerate(["passes it on", "ignores it", "raises its own", "raises without a statement"]):
            runs = []

            def function(c, number=number, ending=ending, runs=runs):
                runs.append(c.execute(INSERT, [number]).rowcount)
                if len(runs) == 1:
                    self.link.cut()
                    with contextlib.suppress(*[dqlite.Error] * (ending != "passes it on")):
                        if ending != "raises without a statement":
                            c.execute("SELECT 1")
                    if ending != "ignores it":
                        raise ValueError
                return len(runs)

            self.assertEqual(connection.write(function, repeatable=True), 2, ending)
        self.assertEqual(self.stored(), [0, 1, 2, 3])

    def test_ctrl_c_after_a_failover_is_not_lost(self):
        def function(c):
            self.link.cut()
            with contextlib.suppress(dqlite.Error):
                c.execute("SELECT 1")
            raise KeyboardInterrupt

        self.assertRaises(KeyboardInterrupt, self.connect().write, function, repeatable=True)

    def test_a_write_after_a_rollback_reads_its_rows(self):
        connection = self.connect_with_table()
        connection.execute(INSERT, [1])
        connection.rollback()
        self.assertEqual(connection.write(lambda c: c.execute(f"{INSERT} RETURNING x", [2]).fetchall()), [(2,)])

    def test_a_nested_write_is_a_savepoint(self):
        def outer(c):
            c.execute(INSERT, [1])
            self.assertRaises(dqlite.IntegrityError, c.write, lambda c: c.executemany(INSERT, [[2], [1]]))
            c.write(lambda c: c.execute(INSERT, [3]))
            return c.read(lambda c: c.execute("SELECT sum(x) FROM t").fetchone())

        self.assertEqual(self.connect_with_table().write(outer), (4,))
        self.assertEqual(self.stored(), [1, 3])

    def test_a_read_has_one_snapshot_and_no_lock(self):
        def function(c):
            before = c.execute("SELECT count(*) FROM t").fetchone()
            self.connect().write(lambda c: c.execute(INSERT, [1]))
            self.assertRaises(dqlite.ProgrammingError, c.execute, INSERT, [2])
            return before, c.execute("SELECT count(*) FROM t").fetchone()

        self.assertEqual(self.connect_with_table().read(function), ((0,), (0,)))
        self.assertEqual(self.stored(), [1])

    def test_misuse_commits_nothing(self):
        async def coroutine(c):
            c.execute(INSERT, [2])

        def generator(c):
            yield c.execute(INSERT, [2])

        connection = self.connect_with_table()
        outside = connection.execute("VALUES (1)")
        for misuse in [
            dqlite.Connection.commit, dqlite.Connection.rollback, dqlite.Connection.reset_session, coroutine, generator,
            lambda c: c.execute("COMMIT"), lambda c: c.executescript("SELECT 1; END"), lambda c: outside.fetchone(),
            dqlite.Connection.__enter__,
        ]:
            with self.subTest(misuse), self.assertRaises(dqlite.ProgrammingError):
                connection.write(lambda c, misuse=misuse: c.execute(INSERT, [1]) and misuse(c), repeatable=True)
        self.assertRaises(dqlite.ProgrammingError, connection.read(lambda c: c.execute(MANY)).fetchone)
        connection.execute(INSERT, [1])
        self.assertRaises(dqlite.ProgrammingError, connection.write, self.fail)
        connection.rollback()
        self.assertRaises(dqlite.Error, connection.write, lambda c: c.execute(INSERT, [1]) and c.close())
        self.assertEqual(self.stored(), [])


class Sessions(NodeTest):
    def test_the_setup_survives_a_failover(self):
        connection = self.connect_with_table(setup="PRAGMA recursive_triggers = ON", isolation_level=None)
        connection.execute(INSERT, [1])
        self.link.cut()
        row = connection.execute("SELECT *, last_insert_rowid() FROM pragma_recursive_triggers").fetchone()
        self.assertEqual(row, (1, 1))

    def test_each_setting_of_sqlite_survives_a_failover(self):
        def settings(c):
            return {name: c.execute(f"PRAGMA {name}").fetchall() for name in names}, c.execute(LIKE).fetchall()

        names = """foreign_keys recursive_triggers ignore_check_constraints reverse_unordered_selects automatic_index
            legacy_alter_table cell_size_check secure_delete trusted_schema cache_size busy_timeout
            query_only""".split()
        forms = {
            "statements": lambda c, all_sql: [c.execute(sql) for sql in all_sql],
            "script": lambda c, all_sql: c.executescript(";".join(["CREATE TABLE IF NOT EXISTS t (x)"] + all_sql)),
        }
        for form, run in forms.items():
            connection, plain = self.connect(), self.enterContext(contextlib.closing(sqlite3.connect(":memory:")))
            for value in 0, 1, 0:
                for c in connection, plain:
                    run(c, [f"PRAGMA {name} = {value}" for name in ["case_sensitive_like", *names]])
                self.link.cut()
                self.assertEqual(settings(connection), settings(plain), form)

    def test_the_first_write_to_a_full_text_index_waits_after_a_failover(self):
        def insert_while_locked(number):
            holder.execute(INSERT, [-number])
            sent = self.sent("'waiter'")
            commit = threading.Thread(
                target=lambda: (wait_until(lambda: self.sent("'waiter'") > sent), holder.commit()))
            commit.start()
            try:
                connection.execute(sql, [number])
            finally:
                commit.join()

        connection, sql = self.connect_with_table(), f"{INSERT} /* 'waiter' */"
        holder = self.enterContext(contextlib.closing(dqlite.connect(self.node.address, self.database, timeout=60)))
        connection.executescript("""CREATE VIRTUAL TABLE words USING fts5(x); PRAGMA recursive_triggers = ON;
            CREATE TRIGGER copy AFTER INSERT ON t BEGIN INSERT INTO words VALUES (new.x); END""")
        connection.executemany(sql, [])
        connection.rollback()
        for number in range(1, 7):
            self.link.cut()
            if number % 2:
                connection.execute("BEGIN")
            insert_while_locked(number)
            connection.commit()
        # A transaction that has returned rows must not move to another snapshot.
        connection.execute("BEGIN").execute("SELECT count(*) FROM t").fetchall()
        self.assertRaisesRegex(dqlite.OperationalError, "database is locked", insert_while_locked, 7)
        connection.rollback()
        self.assertEqual(self.stored(), [x for x in range(-7, 7) if x])

    def test_a_setting_outlasts_its_lost_transaction(self):
        def function(c):
            runs.append(c.execute(LIKE).fetchone())
            c.execute("PRAGMA case_sensitive_like = ON")
            self.link.cut()

        connection, runs = self.connect(), []
        # A second run would begin with the setting of the first.
        with self.assertRaisesRegex(dqlite.OperationalError, "has changed a setting"):
            connection.write(function, repeatable=True)
        self.assertEqual((runs, connection.execute(LIKE).fetchone()), ([(1,)], (0,)))

    def test_a_check_does_not_stay_off_if_a_failover_fails_the_cleanup(self):
        def unchecked(c):
            c.execute("PRAGMA ignore_check_constraints = ON")
            try:
                c.execute(INSERT, [1])
                self.link.cut()
                c.execute(INSERT, [2])
            finally:
                cleanup("pragma main.IGNORE_CHECK_CONSTRAINTS('off')")

        def ordinarily(function):
            with connection:
                function(connection)

        connection = self.connect()
        connection.execute("CREATE TABLE t (x CHECK (x > 0))")
        for call, cleanup, is_cached in [
            (ordinarily, connection.execute, False), (connection.write, connection.executescript, False),
            (connection.write, connection.execute, True), (ordinarily, connection.executescript, False),
        ]:
            if is_cached:
                cleanup("pragma main.IGNORE_CHECK_CONSTRAINTS('off')")
            self.fails(dqlite.OperationalError, "not committed", call, unchecked)
            self.fails(dqlite.SessionLostError, "not committed", connection.execute, INSERT, [-1])
            connection.reset_session()
        self.assertEqual(self.stored(), [])

    def test_foreign_keys_do_not_stay_off_if_a_failover_ends_a_script(self):
        connection = self.connect_with_table()
        self.link.hold(b"'held'")
        interrupt = threading.Thread(
            target=lambda: (wait_until(lambda: self.link.held), connection.interrupt(), self.link.cut()))
        interrupt.start()
        script = "PRAGMA foreign_keys = OFF; SELECT 'held'; PRAGMA foreign_keys = ON"
        self.assertRaises(dqlite.OperationalError, connection.executescript, script)
        interrupt.join()
        self.link.release()
        self.assertRaises(dqlite.SessionLostError, connection.execute, "PRAGMA foreign_keys")

    def test_a_migration_keeps_its_session_if_the_response_to_its_commit_is_lost(self):
        def drop_the_response():
            wait_until(lambda: self.link.held, pause=0.001)
            self.link.drops_responses = True
            self.link.release()
            wait_until(lambda: witness.execute("SELECT count(*) FROM t").fetchone() == (1,))
            self.link.cut()

        connection, witness = self.connect_with_table(), dqlite.connect(self.node.address, self.database)
        self.addCleanup(witness.close)
        self.link.hold(b"INSERT")
        (thread := threading.Thread(target=drop_the_response)).start()
        connection.executescript(
            "PRAGMA foreign_keys = OFF; BEGIN; INSERT INTO t VALUES (1); COMMIT; PRAGMA foreign_keys = ON;")
        thread.join()
        self.assertEqual((connection.execute("PRAGMA foreign_keys").fetchone(), self.stored()), ((1,), [1]))
        self.fails(dqlite.OperationalError, "committed", connection.executescript, "DELETE FROM t; PRAGMA a b")

    def test_other_pragmas_that_fail_in_a_failover_cost_no_session(self):
        connection = self.connect_with_table()
        connection.executescript(
            "PRAGMA cache_size = 100; PRAGMA case_sensitive_like = OFF; PRAGMA case_sensitive_like = ON")
        connection.execute(INSERT, [1])
        self.link.cut()
        for pragma in "cache_size = 200", "case_sensitive_like=on", "case_sensitive_like", "recursive_triggers = ON":
            self.fails(dqlite.OperationalError, "not committed", connection.execute, f"PRAGMA {pragma}")
        connection.rollback()
        self.assertEqual(connection.execute(LIKE).fetchone(), (0,))

    def test_data_version_shows_a_commit_around_a_failover(self):
        connection, other = self.connect_with_table(), self.connect(isolation_level=None)
        for number in range(3):
            before = connection.execute("PRAGMA data_version").fetchone()
            self.assertEqual(connection.execute("PRAGMA data_version").fetchone(), before)
            self.link.cut()
            other.execute(INSERT, [number])
            self.assertNotEqual(connection.execute("PRAGMA data_version").fetchone(), before)

    def test_what_is_undone_costs_no_session(self) -> None:
        connection = self.connect_with_table()
        for script in [
            "CREATE TEMP TABLE w (a); DROP TABLE w", "BEGIN; CREATE TEMP TABLE w (a); ROLLBACK",
            "BEGIN; PRAGMA legacy_alter_table = ON; CREATE TABLE u (x); PRAGMA legacy_alter_table = OFF; COMMIT",
        ]:
            connection.executescript(script)
            self.link.cut()
            self.assertEqual(connection.execute("SELECT count(*) FROM t").fetchone(), (0,))

    def test_a_temporary_table_does_not_vanish_silently(self):
        connection = self.connect_with_table()
        connection.executescript("PRAGMA foreign_keys = OFF; CREATE TEMP TABLE t (x)")
        self.link.cut()
        for _ in range(2):
            error = self.fails(dqlite.SessionLostError, "not committed", connection.execute, "DROP TABLE t")
            self.assertIn("call reset_session()", str(error))
        connection.reset_session()
        self.assertEqual(connection.execute("PRAGMA foreign_keys").fetchone(), (1,))

    def test_a_query_never_starts_again_or_shows_undone_rows(self):
        connection = self.connect_with_table()
        connection.execute(INSERT, [1])
        undone = connection.execute("SELECT * FROM t")
        connection.rollback()
        self.assertRaises(dqlite.OperationalError, undone.fetchone)
        for end in connection.rollback, self.link.cut:
            connection.execute("BEGIN")
            cursor, numbers = connection.execute(MANY), []
            end()
            with self.assertRaises(dqlite.OperationalError):
                for number, _ in cursor:
                    numbers.append(number)
            self.assertEqual(numbers, list(range(1, len(numbers) + 1)))
        self.assertRaisesRegex(dqlite.OperationalError, "an earlier fetch has failed", cursor.fetchone)

    def test_dropped_objects_release_what_they_hold(self):
        self.connect_with_table()
        connection = dqlite.connect(self.link.address, self.database, timeout=60)
        self.assertEqual(connection.execute(MANY).fetchone()[0], 1)
        connection.execute(INSERT, [1])
        self.assertRaises(dqlite.IntegrityError, connection.execute, INSERT, [1])
        del connection
        self.assertEqual(self.stored(), [])

    def test_the_cache_keeps_the_statements_that_were_used_last(self):
        connection = self.connect(cached_statements=2)
        for sql in "SELECT 1", "SELECT 2", "SELECT 1", "SELECT 3":
            connection.execute(sql)
        self.assertEqual(list(connection._statements), ["SELECT 1", "SELECT 3"])

    def test_autocommit(self):
        connection = self.connect_with_table(autocommit=True)
        connection.execute(INSERT, [1])
        self.assertFalse(connection.in_transaction)
        connection.autocommit = False
        connection.execute("DROP TABLE t")
        connection.rollback()
        connection.execute(INSERT, [2])
        connection.autocommit = True
        self.assertEqual(self.stored(), [1, 2])
