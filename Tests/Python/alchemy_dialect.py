"""Tests of the dialect with one node. Cutting the link to it ends all sessions, as a failover does."""

import asyncio
import contextlib
import itertools
import signal
import socket
import tempfile
import threading
import unittest

from local_nodes import wait_until
from sqlalchemy import ForeignKey, MetaData, Table, create_engine, event, exc, inspect, make_url, select, text
from sqlalchemy.ext.asyncio import create_async_engine
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column, relationship, sessionmaker

import dqlite
from dqlite.sqlalchemy import Dialect, read, write

link = None
numbers = itertools.count()
LARGE = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 3000) SELECT i, zeroblob(1000) FROM n"


class Base(DeclarativeBase):
    pass


class Note(Base):
    __tablename__ = "note"
    id: Mapped[int] = mapped_column(primary_key=True)
    body: Mapped[str] = mapped_column(unique=True)
    parent_id: Mapped[int | None] = mapped_column(ForeignKey("note.id", deferrable=True, initially="DEFERRED"))
    parent: Mapped["Note | None"] = relationship(remote_side=id)


def add(connection, body):
    connection.execute(text("INSERT INTO note (body) VALUES (:body)"), {"body": body})


def commits():
    return sum(request.count(b"COMMIT") for request in link.requests)


def set_pragma(raw, _):
    raw.execute("PRAGMA foreign_keys = OFF")


def set_lasting_state(raw, record):
    """Keeps the session from renewing itself."""
    set_pragma(raw, record)
    raw.execute("CREATE TEMP TABLE IF NOT EXISTS own (x)")


def pragma(connection):
    return connection.scalar(text("PRAGMA foreign_keys"))


class URLs(unittest.TestCase):
    def arguments(self, url):
        return Dialect().create_connect_args(make_url(f"sqlite+dqlite://{url}"))

    def test_a_url_has_addresses_and_options(self):
        self.assertEqual(self.arguments("[::1]:1/shop?addresses=a:2,b:3&addresses=c:4&timeout=0.5&setup=PRAGMA+x%3D1"),
                         (["[::1]:1,a:2,b:3,c:4", "shop"], {"timeout": 0.5, "setup": "PRAGMA x=1"}))

    def test_an_option_can_name_the_database(self):
        for url in "a:1?database=shop", "a:1//a/folder/state.sqlite?database=shop":
            self.assertEqual(self.arguments(url), (["a:1", "shop"], {}))

    def test_a_wrong_url_is_refused(self):
        for url, message in [
            ("/shop", "must be like"), ("a:1", "must be like"), ("a/shop", "must be like"), ("u:p@a:1/shop", "must be"),
            ("a:1/shop?tls=1", "unknown option tls"), ("a:1/shop?timeout=soon", "is soon, but must be one float"),
            ("a:1/shop?setup=a&setup=b", "is a and b"), ("a:1?database=a&database=b", "must be like"),
        ]:
            with self.subTest(url), self.assertRaisesRegex(exc.ArgumentError, message):
                self.arguments(url)

    def test_write_refuses_another_dialect(self):
        for bind in create_engine("sqlite://"), sessionmaker(), Session():
            with self.assertRaisesRegex(exc.ArgumentError, "need an Engine"):
                write(bind, self.fail)


class WithNode(unittest.TestCase):
    def setUp(self):
        self.url = f"sqlite+dqlite://{link.address}/notes?timeout=60"
        self.engine, self.other = self.create(), dqlite.connect(link.address, "notes", timeout=60, autocommit=True)
        self.addCleanup(self.other.close)
        if next(numbers) == 0:
            Base.metadata.create_all(self.create())
        self.other.execute("DELETE FROM note")

    def create(self, listener=None, **options):
        engine = create_engine(self.url, **options)
        self.addCleanup(engine.dispose)
        if listener:
            event.listen(engine, "connect", listener)
        return engine

    def expect(self, *bodies):
        self.assertEqual([body for (body,) in self.other.execute("SELECT body FROM note ORDER BY body")], list(bodies))


class Transactions(WithNode):
    def test_a_read_keeps_its_snapshot_and_takes_no_lock(self):
        def query(session):
            before = session.scalars(select(Note.body)).all()
            self.other.execute("INSERT INTO note (body) VALUES (?)", [str(len(before))])
            self.assertEqual(session.scalars(select(Note.body)).all(), before)

        with Session(self.engine) as session:
            query(session)
        read(self.engine, query)
        self.expect("0", "1")

    def test_each_kind_of_first_write_survives_an_unrelated_commit(self):
        for write_first in [
            lambda session: add(session, "a"),
            lambda session: session.add_all([Note(body="a"), Note(body="b")]),
            lambda session: session.add_all([Note(id=8, body="a"), Note(id=9, body="b")]),
            lambda session: session.get(Note, 7, with_for_update=True) or add(session, "a"),
        ]:
            with Session(self.engine) as session:
                self.assertIsNone(session.get(Note, 7))
                self.other.execute("INSERT INTO note VALUES (1, 'other', NULL)")
                write_first(session)
                session.commit()
            self.assertEqual(self.other.execute("DELETE FROM note WHERE body IN ('a', 'other')").rowcount, 2)
            self.other.execute("DELETE FROM note")

    def test_savepoints_and_ddl_roll_back(self):
        with self.engine.connect() as connection:
            with connection.begin_nested():
                connection.execute(text("CREATE TABLE draft (x)"))
                add(connection, "a")
            connection.rollback()
            self.assertFalse(inspect(connection).has_table("draft"))
            add(connection, "b")
            with self.assertRaises(exc.IntegrityError), connection.begin_nested():
                add(connection, "c")
                add(connection, "b")
            connection.commit()
        self.expect("b")

    def test_autocommit_ends_with_its_checkout(self):
        with self.engine.connect().execution_options(isolation_level="AUTOCOMMIT") as connection:
            add(connection, "a")
        with self.engine.connect() as connection:
            add(connection, "b")
        self.expect("a")

    def test_a_failed_commit_releases_the_lock(self):
        with self.engine.connect() as connection:
            connection.execute(text("INSERT INTO note VALUES (1, 'a', 7)"))
            with self.assertRaises(exc.IntegrityError) as caught:
                connection.commit()
            self.assertEqual(caught.exception.orig.outcome, "not committed")
            connection.rollback()
            add(connection, "b")
            connection.commit()
        self.expect("b")

    def test_the_timeout_ends_the_wait_for_the_lock(self):
        with self.engine.connect() as connection:
            connection.connection.dbapi_connection.timeout = 0.1
        self.other.execute("BEGIN IMMEDIATE")
        with self.assertRaises(exc.OperationalError) as caught:
            write(self.engine, self.fail)
        self.assertEqual(caught.exception.orig.outcome, "not committed")

    def test_the_usual_listeners_for_sqlite3_work(self):
        engine = self.create(lambda raw, _: setattr(raw, "isolation_level", None))
        event.listen(engine, "begin", lambda connection: connection.exec_driver_sql("BEGIN"))
        with engine.connect() as connection:
            add(connection, "a")
        write(engine, lambda session: add(session, "b"))
        self.expect("b")

    def test_write_does_not_undo_what_a_listener_has_written(self):
        for level, function in itertools.product(["SERIALIZABLE", "READ COMMITTED"], [write, read]):
            engine = self.create(isolation_level=level)
            event.listen(engine, "begin", lambda connection: add(connection, "audit"))
            self.assertRaisesRegex(exc.InvalidRequestError, "after_begin", function, engine, lambda session: None)
            self.expect()
        sessions = sessionmaker(self.engine)
        event.listen(sessions, "after_begin", lambda session, transaction, connection: add(connection, "audit"))
        write(sessions, lambda session: add(session, "a"))
        self.expect("a", "audit")


class ReadCommitted(WithNode):
    def setUp(self):
        super().setUp()
        self.serializable = self.engine
        self.url += "&isolation_level=READ+COMMITTED&check_same_thread=false"
        self.engine, self.impatient = self.create(), dqlite.connect(link.address, "notes", timeout=0)
        self.addCleanup(self.impatient.close)

    def is_locked(self):
        try:
            return self.impatient.write(lambda _: False)
        except dqlite.OperationalError as error:
            self.assertEqual(error.sqlite_errorname, "SQLITE_BUSY")
            return True

    def test_a_session_sees_what_it_sees_on_sqlite3(self):
        def run(engine):
            with Session(engine) as session, Session(engine) as other:
                session.add(note := Note(body="a"))
                session.commit()
                seen = [note.body]
                other.get(Note, note.id).body = "b"
                other.commit()
                session.refresh(note)
                seen.append(note.body)
                link.cut()
                seen.append(session.scalar(select(Note.body)))
                # Kombu does this.
                session.execute(text("BEGIN IMMEDIATE TRANSACTION"))
                note.body += "c"
                session.commit()
                return seen + [other.scalar(select(Note.body))]

        with tempfile.TemporaryDirectory() as folder:
            Base.metadata.create_all(plain := create_engine(f"sqlite:///{folder}/notes"))
            self.assertEqual(run(self.engine), run(plain))
            plain.dispose()

    def test_only_these_statements_take_the_lock(self):
        locked = select(Note.id).with_for_update()
        self.other.execute("INSERT INTO note VALUES (1, 'a', NULL)")
        for locks, call in 2 * [
            (False, lambda s: s.get(Note, 1)),
            (False, lambda s: s.execute(text("WITH v AS (SELECT 1) SELECT * FROM v"))),
            (False, lambda s: inspect(s.connection()).get_columns("note")),
            (True, lambda s: s.get(Note, 1, with_for_update=True)),
            (True, lambda s: s.query(Note).with_for_update().all()),
            (True, lambda s: s.execute(select(locked.subquery()))),
            (True, lambda s: s.begin_nested() and s.get(Note, 1)),
            (True, lambda s: s.execute(text("CREATE TABLE draft (x)"))),
            (True, lambda s: s.execute(text("CREATE TABLE IF NOT EXISTS note (x)"))),
            (True, lambda s: s.execute(text("WITH v AS (SELECT 1) DELETE FROM note"))),
            (True, lambda s: s.execute(text("WITH v AS (SELECT :x) DELETE FROM note"), [{"x": 1}, {"x": 2}])),
            (True, lambda s: add(s, "b")),
        ]:
            with Session(self.engine) as session:
                call(session)
                self.assertEqual(self.is_locked(), locks, call)
        self.expect("a")

    def test_with_for_update_takes_the_lock_at_each_level(self):
        self.other.execute("INSERT INTO note VALUES (1, 'a', NULL)")
        for level, has_read in itertools.product(["SERIALIZABLE", "READ COMMITTED", "READ UNCOMMITTED"], [False, True]):
            with self.subTest(level=level, has_read=has_read), Session(self.create(isolation_level=level)) as session:
                counts = "SELECT changes(), total_changes(), last_insert_rowid()"
                before = session.execute(text(counts)).one() if has_read else (0, 0, 0)
                self.assertFalse(self.is_locked())
                for _ in range(2):
                    session.get(Note, 1, with_for_update=True)
                    self.assertTrue(self.is_locked())
                self.assertEqual(session.execute(text(counts)).one(), before)
                session.commit()
                self.assertFalse(self.is_locked())

    def test_with_for_update_returns_no_outdated_row(self):
        self.other.execute("INSERT INTO note VALUES (1, 'a', NULL)")
        with Session(self.serializable) as session:
            session.get(Note, 1)
            self.other.execute("UPDATE note SET body = 'b'")
            self.assertRaisesRegex(exc.OperationalError, "locked", session.get, Note, 1, with_for_update=True)

    def test_a_write_that_gets_no_lock_begins_nothing(self):
        self.other.execute("BEGIN IMMEDIATE")
        with self.create(connect_args={"timeout": 0}).connect() as connection:
            self.assertRaises(exc.OperationalError, add, connection, "a")
            self.other.execute("ROLLBACK")
            connection.execute(select(Note).with_for_update())
            self.assertTrue(self.is_locked())

    def test_the_level_leaves_autocommit_of_the_driver_and_maintenance_alone(self):
        with self.create(connect_args={"isolation_level": None}).connect() as connection:
            add(connection, "a")
        self.expect("a")
        with self.engine.connect() as connection:
            for sql in "ANALYZE", "REINDEX", "VACUUM":
                connection.execute(text(sql))

    def test_write_and_read_stay_serializable(self):
        def query(session):
            before = session.scalars(select(Note.body).with_for_update()).all()
            self.other.execute("INSERT INTO note (body) VALUES ('a')")
            return before, session.scalars(select(Note.body)).all()

        self.assertEqual(read(self.engine, query), ([], []))
        self.assertTrue(write(self.engine, lambda session: session.get(Note, 1) and self.is_locked()))

    def test_each_way_to_set_the_level(self):
        def level_after(engine, other):
            engine.connect().execution_options(isolation_level=other).close()
            with engine.connect() as connection:
                add(connection, str(next(numbers)))
                return connection.get_isolation_level(), self.is_locked()

        self.assertEqual(level_after(self.engine, "AUTOCOMMIT"), ("READ COMMITTED", True))
        self.assertEqual(level_after(self.serializable, "READ COMMITTED"), ("SERIALIZABLE", True))
        self.assertEqual(level_after(self.create(isolation_level="SERIALIZABLE"), "AUTOCOMMIT"), ("SERIALIZABLE", True))
        with self.create(isolation_level="AUTOCOMMIT").connect() as connection:
            self.assertEqual(connection.default_isolation_level, "READ COMMITTED")
        self.url = self.url.replace("READ+COMMITTED", "autocommit")
        self.assertFalse(level_after(self.create(), "SERIALIZABLE")[1])
        self.url = self.url.replace("autocommit", "SNAPSHOT")
        self.assertRaisesRegex(exc.ArgumentError, "must be one of", self.create)

    def test_errors_of_a_snapshot_name_the_level(self):
        def conflict():
            self.other.execute("REPLACE INTO note VALUES (1, 'a', NULL)")

        for event_, call in (conflict, lambda s: add(s, "b")), (link.cut, Session.commit):
            with Session(self.serializable) as session:
                session.get(Note, 1)
                event_()
                self.assertRaisesRegex(exc.OperationalError, r"isolation_level=READ\+COMMITTED", call, session)
        with Session(self.serializable) as session, self.assertRaises(exc.OperationalError) as caught:
            add(session, "b")
            link.cut()
            session.commit()
        self.assertNotIn("isolation_level", str(caught.exception))


class Drops(WithNode):
    def fill(self, action, key="1"):
        self.addCleanup(self.other.executescript, 'DROP TABLE IF EXISTS "a child"; DROP TABLE IF EXISTS "Par""ent"')
        self.other.executescript(f"""
            CREATE TABLE "Par""ent" (id INTEGER PRIMARY KEY, up REFERENCES "Par""ent" ON DELETE CASCADE);
            CREATE TABLE "a child" ("the key" REFERENCES [par"ent] ON DELETE {action});
            INSERT INTO "Par""ent" VALUES (1, 1);
            INSERT INTO "a child" VALUES ({key})""")

    def children(self):
        return self.other.execute('SELECT * FROM "a child"').fetchall()

    def test_a_drop_changes_no_other_table(self):
        def as_in_a_migration(connection):
            connection.execute(select(Note))
            connection.exec_driver_sql('/**/ drop table if exists main . -- x\n[PAR"ENT];')

        def without_parameters(connection):
            connection.execution_options(no_parameters=True).exec_driver_sql("DROP TABLE'Par\"ent'")

        drop = Table('Par"ent', MetaData()).drop
        for action, function in ("CASCADE", drop), ("SET NULL", as_in_a_migration), ("SET DEFAULT", without_parameters):
            with self.subTest(action):
                self.other.executescript('DROP TABLE IF EXISTS "a child"; DROP TABLE IF EXISTS "Par""ent"')
                self.fill(action)
                with self.assertRaisesRegex(exc.IntegrityError, "a child"), self.engine.begin() as connection:
                    function(connection)
                self.assertRaises(exc.IntegrityError, write, self.engine, lambda session: drop(session.connection()))
                self.assertEqual(self.children(), [(1,)])

    def rebuild(self, connection, condition="1"):
        for sql in [
            'CREATE TABLE n (id INTEGER PRIMARY KEY, up REFERENCES "Par""ent" ON DELETE CASCADE)',
            f'INSERT INTO n SELECT * FROM "Par""ent" WHERE {condition}', 'DROP TABLE "Par""ent"',
            'ALTER TABLE n RENAME TO "Par""ent"',
        ]:
            connection.exec_driver_sql(sql)

    def test_a_rebuild_keeps_the_children_and_the_keys(self):
        def migrate(connection):
            self.rebuild(connection)
            self.assertEqual(pragma(connection), 1)

        async def with_asyncio():
            engine = create_async_engine(self.engine.url.set(drivername="sqlite+dqlite_async"))
            async with engine.begin() as connection:
                await connection.run_sync(migrate)
            await engine.dispose()

        for action in "CASCADE", "SET NULL", "NO ACTION", "RESTRICT":
            self.other.executescript('DROP TABLE IF EXISTS "a child"; DROP TABLE IF EXISTS "Par""ent"')
            self.fill(action)
            for level in "SERIALIZABLE", "READ COMMITTED":
                with self.create(isolation_level=level).begin() as connection:
                    migrate(connection)
            write(self.engine, lambda session: migrate(session.connection()))
            asyncio.run(with_asyncio())
            self.assertEqual(self.children(), [(1,)])

    def test_no_commit_leaves_rows_without_a_parent(self):
        self.fill("CASCADE")
        for name, commit in {
            "SQLAlchemy": lambda connection: connection.commit(),
            "SQL": lambda connection: connection.exec_driver_sql("END"),
            "driver": lambda connection: connection.connection.commit(),
            "script": lambda connection: connection.connection.executescript("SELECT 1; COMMIT"),
        }.items():
            with self.subTest(name), self.engine.connect() as connection:
                self.rebuild(connection, "0")
                connection.exec_driver_sql('ALTER TABLE "Par""ent" RENAME TO other')
                with self.assertRaisesRegex((exc.IntegrityError, dqlite.IntegrityError), "without a parent"):
                    commit(connection)
        self.assertEqual(self.other.execute('SELECT id FROM "Par""ent"').fetchall(), [(1,)])

    def test_rows_that_had_no_parent_do_not_prevent_a_rebuild(self):
        self.fill("CASCADE")
        with self.create(set_pragma).begin() as connection:
            connection.exec_driver_sql('INSERT INTO "a child" VALUES (7)')
        with self.engine.begin() as connection:
            self.rebuild(connection)
        with self.assertRaisesRegex(exc.IntegrityError, "without a parent"), self.engine.begin() as connection:
            self.rebuild(connection, "0")
        self.assertEqual(self.children(), [(1,), (7,)])

    def test_deleting_a_row_that_had_no_parent_hides_no_other(self):
        for key, layout in ("(a, b)", ""), ("", "WITHOUT ROWID"):
            self.other.executescript(f"""
                DROP TABLE IF EXISTS c; DROP TABLE IF EXISTS p; CREATE TABLE p (b TEXT, a INT, PRIMARY KEY (a, b));
                CREATE TABLE c (x TEXT PRIMARY KEY, y, FOREIGN KEY (x, y) REFERENCES p {key}) {layout};
                INSERT INTO p VALUES (5, 1), (6, 2); INSERT INTO c VALUES (1, 5), (2, 6)""")
            with self.create(set_pragma).begin() as connection:
                connection.exec_driver_sql("INSERT INTO c VALUES (7, 7), (8, 8)")

            def migrate(condition, orphan):
                with self.engine.begin() as connection:
                    for sql in [
                        "CREATE TABLE n (b TEXT, a INT, PRIMARY KEY (a, b))",
                        f"INSERT INTO n SELECT * FROM p WHERE {condition}", "DROP TABLE p", "ALTER TABLE n RENAME TO p",
                        f"DELETE FROM c WHERE y = {orphan}",
                    ]:
                        connection.exec_driver_sql(sql)

            migrate("1", orphan=7)
            self.assertRaisesRegex(exc.IntegrityError, "without a parent", migrate, "a = 1", orphan=8)
            self.assertEqual(self.other.execute("SELECT y FROM c ORDER BY y").fetchall(), [(5,), (6,), (8,)])

    def test_a_drop_that_fails_or_is_undone_leaves_the_keys_on(self):
        self.fill("CASCADE")
        with self.engine.begin() as connection:
            self.assertRaises(exc.OperationalError, connection.exec_driver_sql, 'DROP TABLE "Par""ent" now')
            with connection.begin_nested() as savepoint:
                connection.exec_driver_sql('DROP TABLE "Par""ent"')
                savepoint.rollback()
            self.assertEqual(pragma(connection), 1)
        self.assertEqual(self.children(), [(1,)])

    def test_the_keys_stay_on_if_the_program_has_asked_for_them(self):
        self.fill("CASCADE")
        for engine in [
            self.create(connect_args={"setup": "PRAGMA foreign_keys = ON"}),
            self.create(lambda raw, _: raw.cursor().execute("pragma FOREIGN_KEYS=1")),
            self.create(lambda raw, _: raw.executescript("PRAGMA foreign_keys('true')")),
        ]:
            with self.assertRaisesRegex(exc.IntegrityError, "delete or change"), engine.begin() as connection:
                self.rebuild(connection)
        with self.assertRaisesRegex(exc.IntegrityError, "delete or change"):
            Table('Par"ent', MetaData()).drop(self.create(isolation_level="AUTOCOMMIT"))
        self.assertEqual(self.children(), [(1,)])

    def test_a_drop_without_foreign_keys(self):
        self.fill("CASCADE")
        Table('Par"ent', MetaData()).drop(self.create(set_pragma))
        self.assertEqual(self.children(), [(1,)])

    def test_foreign_keys_can_be_off_for_one_transaction(self):
        self.fill("CASCADE")
        with self.engine.begin() as connection:
            connection.execute(select(Note))
            connection.exec_driver_sql("PRAGMA foreign_keys = OFF")
            Table('Par"ent', MetaData()).drop(connection)
        self.assertEqual((self.children(), write(self.engine, pragma)), ([(1,)], 1))

    def test_a_drop_to_which_no_other_row_refers(self):
        self.fill("CASCADE", key="NULL")
        Table('Par"ent', MetaData()).drop(self.engine)
        self.assertEqual((self.children(), inspect(self.engine).has_table('Par"ent')), ([(None,)], False))


class Failovers(WithNode):
    def test_a_pooled_connection_goes_on_with_its_setup(self):
        engine = self.create(connect_args={"setup": "PRAGMA foreign_keys = OFF"})
        with engine.begin() as connection:
            add(connection, "a")
            raw = connection.connection.dbapi_connection
        link.cut()
        with engine.begin() as connection:
            add(connection, "b")
            self.assertEqual((pragma(connection), connection.connection.dbapi_connection), (0, raw))
        self.expect("a", "b")

    def test_a_lost_transaction_fails_until_its_rollback(self):
        with self.engine.connect() as connection:
            add(connection, "a")
            with self.assertRaises(exc.OperationalError) as caught, connection.begin_nested():
                link.cut()
                connection.execute(select(Note))
            self.assertEqual((caught.exception.orig.outcome, caught.exception.connection_invalidated),
                             ("not committed", False))
            self.assertRaises(exc.OperationalError, add, connection, "b")
            self.assertRaises(exc.OperationalError, connection.commit)
            connection.rollback()
            add(connection, "c")
            connection.commit()
        self.expect("c")

    def test_a_pooled_connection_goes_on_with_the_pragma_of_a_listener(self):
        with self.create(set_pragma).connect() as connection:
            link.cut()
            self.assertEqual(pragma(connection), 0)

    def test_the_temporary_table_of_a_listener_is_never_lost(self):
        engine = self.create(set_lasting_state)
        with engine.connect() as first, engine.connect() as second:
            self.assertEqual((pragma(first), pragma(second)), (0, 0))
        link.cut()
        with self.assertRaises(exc.OperationalError) as caught, engine.connect() as connection:
            pragma(connection)
        self.assertTrue(caught.exception.connection_invalidated)
        with engine.connect() as first, engine.connect() as second:
            self.assertEqual((pragma(first), pragma(second)), (0, 0))

    def test_a_ping_replaces_a_connection_with_a_temporary_table(self):
        engine = self.create(set_lasting_state, pool_pre_ping=True)
        for _ in range(2):
            with engine.connect() as connection:
                self.assertEqual(pragma(connection), 0)
            link.cut()

    def test_a_closed_connection_is_replaced(self):
        with self.engine.connect() as connection:
            connection.connection.dbapi_connection.close()
            with self.assertRaises(exc.ProgrammingError) as caught:
                add(connection, "a")
            self.assertTrue(caught.exception.connection_invalidated)

    def test_write_commits_once_wherever_the_session_ends(self):
        for listener, step in itertools.product([None, set_pragma, set_lasting_state], range(6)):
            with self.subTest(listener=listener, step=step):
                self.cut_before(step, self.create(listener), foreign_keys=0 if listener else 1)

    def cut_before(self, step, engine, foreign_keys):
        steps, sessions, committed, factory = itertools.count(), [], [], sessionmaker(engine)
        event.listen(factory, "after_commit", lambda session: committed.append(session) or self.expect("a", "b"))

        def may_cut(*_):
            if next(steps) == step:
                link.cut()

        def function(session):
            sessions.append(session)
            may_cut()
            session.add(note := Note(body="a"))
            session.commit()
            may_cut()
            with session.begin_nested():
                session.add(Note(body="b", parent=note))
                may_cut()
            self.assertEqual(pragma(session), foreign_keys)
            may_cut()
            event.listen(session, "after_transaction_end", may_cut, once=True)
            return note

        self.other.execute("DELETE FROM note")
        engine.connect().close()
        may_cut()
        self.assertEqual(write(factory, function, repeatable=True).body, "a")
        self.expect("a", "b")
        self.assertEqual((len(set(sessions)), committed), (2 if step else 1, sessions[-1:]))

    def test_write_learns_the_outcome_of_a_lost_commit(self):
        def function(session):
            session.add(Note(body="a"))
            session.commit()
            link.drops_responses = True

        for listener in None, set_lasting_state:
            self.other.execute("DELETE FROM note")
            thread = threading.Thread(
                target=lambda n: (wait_until(lambda: commits() > n), link.cut()), args=[commits()])
            thread.start()
            write(self.create(listener), function)
            thread.join()
            self.expect("a")

    def test_the_lost_session_of_a_signal_handler_does_not_repeat_a_write(self):
        def signal_commit():
            wait_until(lambda: link.held, pause=0.001)
            signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)
            link.release()

        def function(session):
            add(session, str(next(runs)))
            if not thread.ident:
                link.hold(b"COMMIT")
                thread.start()

        runs, thread = itertools.count(), threading.Thread(target=signal_commit)
        lost = dqlite.connect(link.address, "notes", timeout=60)
        self.addCleanup(lost.close)
        self.addCleanup(signal.signal, signal.SIGUSR1, signal.signal(signal.SIGUSR1, lambda *_: set_pragma(lost, _)))
        set_lasting_state(lost, None)
        link.cut()
        self.assertRaises(exc.OperationalError, write, self.engine, function, repeatable=True)
        thread.join()
        self.expect("0")

    def test_write_does_not_repeat_a_commit_with_an_unknown_outcome(self):
        def function(session):
            runs.append(None)
            raw = session.connection().connection.dbapi_connection
            session.add(Note(body="a"))
            session.commit()
            raw.timeout, link.drops_responses = 0.5, True
            thread.start()

        def end_the_session():
            wait_until(lambda: commits() > before)
            # Unlike cut(), this keeps the client from learning the outcome.
            for end in list(link.sockets):
                with contextlib.suppress(OSError):
                    end.shutdown(socket.SHUT_RDWR)

        engine, runs, before = self.create(set_lasting_state), [], commits()
        event.listen(engine, "invalidate", lambda *_: link.cut())
        thread = threading.Thread(target=end_the_session)
        self.addCleanup(link.cut)
        with self.assertRaises(exc.OperationalError) as caught:
            write(engine, function, repeatable=True)
        thread.join()
        self.assertEqual((caught.exception.orig.outcome, len(runs)), ("unknown", 1))

    def test_write_survives_the_end_of_a_session_in_a_listener(self):
        calls = []

        def listener(raw, record):
            set_lasting_state(raw, record)
            calls.append(None)
            if len(calls) == 1:
                link.cut()
            raw.execute("PRAGMA recursive_triggers = ON")

        self.assertEqual((write(self.create(listener), pragma), len(calls)), (0, 2))

    def test_a_function_cannot_hide_a_failover(self):
        runs = []

        def function(session):
            runs.append(None)
            add(session, "a")
            if len(runs) == 1:
                link.cut()
            try:
                add(session, "b")
            except exc.OperationalError:
                session.rollback()

        self.assertRaises(exc.OperationalError, write, self.engine, function)
        self.expect()
        runs.clear()
        write(self.engine, function, repeatable=True)
        self.expect("a", "b")

    def test_a_function_runs_once(self):
        def function(session):
            runs.append(None)
            for item in items:
                if item == position:
                    link.cut()
                session.execute(text(sql), {"item": item})
            if position == 100:
                link.cut()

        calls = [(write, "INSERT INTO note (body) VALUES (:item)"), (read, "SELECT :item")]
        for (call, sql), listener, position in itertools.product(calls, [None, set_lasting_state], [0, 41, 100]):
            with self.subTest(sql=sql, listener=listener, position=position):
                engine, runs, items = self.create(listener), [], iter(range(100))
                # A loss before the start of the function causes no error.
                engine.connect().close()
                link.cut()
                if (call, position) == (read, 100):
                    call(engine, function)
                else:
                    with self.assertRaises(exc.OperationalError) as caught:
                        call(engine, function)
                    self.assertEqual(caught.exception.orig.outcome, "not committed")
                self.assertEqual(len(runs), 1)
                self.expect()

    def test_all_rows_survive_a_failover(self):
        with self.create(isolation_level="READ COMMITTED").connect() as connection:
            result = connection.execute(text(LARGE))
            link.cut()
            self.assertEqual(result.scalars().all(), list(range(1, 3001)))


class Functions(WithNode):
    def test_commit_and_rollback_act_on_a_savepoint(self):
        def function(session):
            session.add(Note(body="undone"))
            session.flush()
            session.rollback()
            session.add(Note(body="a"))
            session.commit()
            self.expect()
            session.add_all([Note(body="also undone"), Note(body="a")])
            self.assertRaises(exc.IntegrityError, session.commit)
            session.rollback()
            with self.assertRaises(exc.IntegrityError), session.begin_nested():
                session.add(Note(body="a"))
            session.add(Note(body="b"))

        write(self.engine, function)
        self.expect("a", "b")

    def test_the_commit_needs_no_release(self):
        statements = []
        event.listen(self.engine, "before_cursor_execute", lambda *call: statements.append(call[2].split()[0]))
        write(self.engine, lambda session: session.add(Note(body="a")))
        self.assertEqual(statements, ["SAVEPOINT", "INSERT"])
        with self.engine.connect() as connection, connection.begin_nested():
            pass
        self.assertEqual(statements[2:], ["SAVEPOINT", "RELEASE"])
        self.expect("a")

    def test_an_exception_undoes_a_commit_and_arrives_unchanged(self):
        def function(session):
            event.listen(session, "after_commit", self.fail)
            add(session, "a")
            session.commit()
            add(session, "b")
            raise error

        for error in ValueError(), KeyboardInterrupt(), dqlite.SessionLostError():
            with self.assertRaises(type(error)) as caught:
                write(self.engine, function)
            self.assertIs(caught.exception, error)
        self.expect()

    def test_ctrl_c_survives_a_failover_and_an_invalidation(self):
        def interrupt(*_):
            link.cut()
            raise KeyboardInterrupt

        def in_statement(session):
            add(session, "a")
            event.listen(session.connection(), "after_cursor_execute", interrupt)
            add(session, "b")

        for function in lambda session: add(session, "a") or interrupt(), in_statement:
            self.assertRaises(KeyboardInterrupt, write, self.engine, function)
        write(self.engine, lambda session: add(session, "c"))
        self.expect("c")

    def test_errors_keep_their_class_and_outcome(self):
        for function in [
            lambda session: session.add(Note(body="a", parent_id=7)),
            lambda session: session.add_all([Note(body="a"), Note(body="a")]),
            lambda session: session.execute(text("INSERT OR ROLLBACK INTO note (body) VALUES ('a'), ('a')")),
            lambda session: session.execute(text("INSERT OR FAIL INTO note (body) VALUES ('a'), ('a')")),
        ]:
            with self.assertRaises(exc.IntegrityError) as caught:
                write(self.engine, function)
            self.assertEqual(caught.exception.orig.outcome, "not committed")
        self.expect()

    def test_objects_from_outside_are_refused(self):
        stored = write(self.engine, lambda session: session.merge(Note(body="a")))
        stored.body, new = "b", Note(body="c")
        for function in [
            lambda session: session.add(new), lambda session: session.add(stored),
            lambda session: session.delete(stored), lambda session: session.add(Note(body="d", parent=stored)),
        ]:
            with self.assertRaisesRegex(exc.InvalidRequestError, "comes from outside"):
                write(self.engine, function)
        write(self.engine, lambda session: [session.merge(stored), session.merge(new)])
        self.expect("b", "c")

    def test_a_loaded_object_can_leave_and_return(self):
        def function(session):
            session.expunge(note := session.scalars(select(Note)).one())
            note.body = "b"
            session.add(note)

        self.other.execute("INSERT INTO note (body) VALUES ('a')")
        write(self.engine, function)
        self.expect("b")

    def test_a_session_ends_with_its_function(self):
        with self.assertRaisesRegex(exc.InvalidRequestError, "permanently closed"):
            add(write(self.engine, lambda session: session), "a")

    def test_a_function_cannot_leave_its_transaction(self):
        def ignores_the_refusal(session):
            add(session, "a")
            self.assertRaises(exc.ProgrammingError, session.connection().rollback)
            session.close()

        with self.assertRaisesRegex(exc.ProgrammingError, "cannot commit"):
            write(self.engine, lambda session: add(session, "a") or session.connection().commit())
        with self.assertRaisesRegex(exc.InvalidRequestError, "tried to end"):
            write(self.engine, ignores_the_refusal)
        with self.assertRaisesRegex(exc.InvalidRequestError, "second connection"):
            write(sessionmaker(self.engine, binds={Note: self.create()}), lambda session: session.add(Note(body="a")))
        self.expect()

    def test_read_can_only_query(self):
        def function(session):
            for end in session.commit, session.rollback:
                with session.begin_nested():
                    self.assertEqual(session.scalar(select(7)), 7)
                end()
            session.add(Note(body="a"))

        with self.assertRaisesRegex(exc.ProgrammingError, "read-only"):
            read(self.engine, function)
        write(self.engine, lambda session: add(session, "b"))
        self.expect("b")
