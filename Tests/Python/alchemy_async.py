"""Tests of the dialect for asyncio, with the node and the link of alchemy_dialect."""

import asyncio
import contextlib
import contextvars
import gc
import itertools
import os
import random
import threading
import traceback
import unittest
import warnings

import alchemy_dialect
from alchemy_dialect import LARGE, Base, Note, set_lasting_state, set_pragma
from sqlalchemy import NullPool, create_engine, event, exc, func, select, text
from sqlalchemy.ext.asyncio import AsyncSession, async_sessionmaker, create_async_engine

import dqlite
from dqlite.sqlalchemy_async import read, write

ENDLESS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT max(i) FROM n"
numbers = itertools.count()


async def add(session, body):
    await session.execute(text("INSERT INTO note (body) VALUES (:body)"), {"body": body})


async def until(condition):
    async with asyncio.timeout(60):
        while not condition():
            await asyncio.sleep(0.002)


def threads():
    return sum(thread.name == "dqlite" for thread in threading.enumerate())


class Asyncio(unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self):
        asyncio.get_running_loop().set_debug(False)
        self.link, self.database = alchemy_dialect.link, f"async{next(numbers)}"
        self.other = dqlite.connect(self.link.address, self.database, timeout=60, autocommit=True)
        self.addCleanup(self.other.close)
        # This runs last, and shows that each thread ends.
        self.addAsyncCleanup(until, lambda: not threads())
        self.engine = self.create()
        async with self.engine.begin() as connection:
            await connection.run_sync(Base.metadata.create_all)

    def create(self, listener=None, **options):
        engine = create_async_engine(f"sqlite+dqlite_async://{self.link.address}/{self.database}?timeout=60", **options)
        self.addAsyncCleanup(engine.dispose)
        if listener:
            event.listen(engine.sync_engine, "connect", listener)
        return engine

    def stored(self):
        """Takes the write lock, so it also shows that the lock is free."""
        return self.other.write(lambda c: [body for (body,) in c.execute("SELECT body FROM note ORDER BY body")])

    async def test_ordinary_transactions_work_at_each_level(self):
        for level in "SERIALIZABLE", "READ COMMITTED", "AUTOCOMMIT":
            self.other.execute("DELETE FROM note")
            async with AsyncSession(self.create(isolation_level=level, pool_pre_ping=True)) as session:
                session.add_all([Note(body="a"), Note(body="b")])
                await session.commit()
                await session.execute(text("INSERT INTO note (body) VALUES (:b)"), [{"b": "c"}, {"b": "d"}])
                with self.assertRaises(exc.IntegrityError) as caught:
                    await add(session, "a")
                self.assertEqual(caught.exception.orig.outcome, "not committed")
                await session.rollback()
                self.assertEqual(await session.scalar(select(func.max(Note.body))), self.stored()[-1])
            self.assertEqual(self.stored(), list("abcd" if level == "AUTOCOMMIT" else "ab"))

    async def test_the_default_level_loses_no_update(self):
        self.other.execute("INSERT INTO note VALUES (1, 'a', NULL)")
        async with AsyncSession(self.engine) as session:
            (await session.get_one(Note, 1)).body += "b"
            self.other.execute("UPDATE note SET body = 'c'")
            with self.assertRaisesRegex(exc.OperationalError, "database is locked"):
                await session.commit()

    async def test_tasks_wait_for_the_lock_without_blocking_the_loop(self):
        async def count_up(session):
            count = await session.scalar(select(func.count(Note.id)))
            await asyncio.sleep(0)
            session.add(Note(body=f"{count:02}"))
            return count

        counts = await asyncio.gather(*(write(self.engine, count_up) for _ in range(30)))
        self.assertEqual((sorted(counts), self.stored()), (list(range(30)), [f"{count:02}" for count in range(30)]))

    async def test_a_function_runs_in_the_task_of_its_caller(self):
        async def function(session):
            self.assertEqual((asyncio.current_task(), variable.get()), (task, 7))
            event.listen(session.sync_session, "after_commit", lambda _: seen.append(self.stored()))
            session.add(note := Note(body="a"))
            await session.commit()
            with self.assertRaises(exc.IntegrityError):
                async with session.begin_nested():
                    await add(session, "b")
                    await add(await session.connection(), "a")
            return note

        task, variable, seen = asyncio.current_task(), contextvars.ContextVar("variable"), []
        variable.set(7)
        self.assertEqual(((await write(async_sessionmaker(self.engine), function)).body, seen), ("a", [["a"]]))
        self.assertEqual(await read(self.engine, lambda session: session.scalar(select(Note.body))), "a")

    async def test_an_exception_rolls_back_and_arrives_unchanged(self):
        async def function(session):
            await add(session, "a")
            raise error

        for error in ValueError(), StopAsyncIteration(), dqlite.SessionLostError(), asyncio.CancelledError():
            with self.assertRaises(type(error)) as caught:
                await write(self.engine, function, repeatable=True)
            self.assertIs(caught.exception, error)
        with self.assertRaisesRegex(exc.ProgrammingError, "read-only"):
            await read(self.engine, function)
        with self.assertRaises(TypeError):
            await write(self.engine, lambda session: session.add(Note(body="not asynchronous")))
        with self.assertRaisesRegex(exc.ArgumentError, "need an AsyncEngine"):
            await write(create_engine("sqlite://"), function)
        self.assertEqual(self.stored(), [])

    async def test_only_a_repeatable_function_runs_again(self):
        async def function(session):
            runs.append(await session.scalar(text("PRAGMA foreign_keys")))
            for body in "abc":
                if body == "b" and len(runs) == 1:
                    self.link.cut()
                await add(session, body)

        for listener in set_pragma, set_lasting_state:
            engine, runs = self.create(listener), []
            with self.assertRaises(exc.OperationalError) as caught:
                await write(engine, function)
            self.assertEqual((caught.exception.orig.outcome, runs, self.stored()), ("not committed", [0], []))
            runs.clear()
            await write(engine, function, repeatable=True)
            self.assertEqual((runs, self.stored()), ([0, 0], list("abc")))
            self.other.execute("DELETE FROM note")

    async def test_concurrent_queries_can_each_ask_for_the_lock(self):
        for level in "SERIALIZABLE", "READ COMMITTED":
            async with self.create(isolation_level=level).connect() as connection:
                query = select(func.count(Note.id)).with_for_update()
                self.assertEqual(await asyncio.gather(*(connection.scalar(query) for _ in range(4))), [0] * 4)

    async def test_the_driver_connection_is_awaitable(self):
        def listener(raw, _):
            raw.run_async(lambda driver: driver.execute("PRAGMA foreign_keys = OFF"))
            with raw.cursor() as cursor:
                self.assertEqual(cursor.execute("PRAGMA foreign_keys").fetchall(), [(0,)])

        def append(snapshot, writes):
            (last,) = snapshot.execute("SELECT max(body) FROM note").fetchone()
            writes.add(f"{insert} RETURNING body", [last + "!"])
            return last

        insert, batch = "INSERT INTO note (body) VALUES (?)", dqlite.Batch()
        batch.add(f"{insert} RETURNING id", ["d"])
        async with self.create(listener).connect() as connection:
            driver = (await connection.get_raw_connection()).driver_connection
            await driver.executescript("INSERT INTO note (body) VALUES ('a')")
            for end in driver.rollback, driver.commit:
                self.assertEqual((await driver.executemany(insert, ["b", "c"])).rowcount, 2)
                self.assertTrue(driver.in_transaction)
                await end()
            self.assertEqual([await cursor.fetchone() for cursor in await driver.executebatch(batch)], [(4,)])
            last, (cursor,) = await driver.optimistic(append, repeatable=True)
            self.assertEqual((last, await cursor.fetchall()), ("d", [("d!",)]))
            self.assertEqual([row async for row in await driver.execute("SELECT count(*) FROM note")], [(5,)])
        self.assertEqual(self.stored(), ["a", "b", "c", "d", "d!"])

    async def test_a_pooled_connection_works_in_the_child_of_a_fork(self):
        async def insert(body):
            async with self.engine.begin() as connection:
                await add(connection, body)

        def fork():
            with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
                if child := os.fork():
                    return os.waitpid(child, 0)[1]
            try:
                asyncio.run(insert("child"))
                os._exit(0)
            except BaseException:
                traceback.print_exc()
                os._exit(1)

        # On another thread, the child inherits no running event loop.
        self.assertEqual(await asyncio.to_thread(fork), 0)
        await insert("parent")
        self.assertEqual(self.stored(), ["child", "parent"])

    async def test_a_stream_fetches_only_what_it_needs(self):
        async with self.engine.connect() as connection:
            async with connection.stream(text(LARGE.replace("3000", "-1"))) as endless:
                self.assertEqual([(await anext(endless))[0] for _ in range(1000)], list(range(1, 1001)))
            self.assertEqual(await (await connection.stream_scalars(text(LARGE))).all(), list(range(1, 3001)))

    async def test_a_cancellation_stops_a_statement_a_wait_or_a_function(self):
        async def in_statement(session):
            await add(session, "a")
            has_begun.set()
            await session.execute(text(ENDLESS))

        async def in_function(session):
            await add(session, "a")
            has_begun.set()
            await asyncio.Event().wait()

        async def ordinarily(engine, function):
            async with engine.begin() as connection:
                await function(connection)

        for call, function in itertools.product([write, ordinarily], [in_statement, in_function]):
            has_begun = asyncio.Event()
            holder = asyncio.create_task(call(self.engine, function))
            await has_begun.wait()
            waiter = asyncio.create_task(call(self.engine, lambda session: add(session, "b")))
            await until(lambda: self.engine.pool.checkedout() == 2)
            for task in waiter, holder:
                task.cancel()
                with self.assertRaises(asyncio.CancelledError):
                    await task
            self.assertEqual((self.stored(), self.engine.pool.checkedout()), ([], 0))

    async def test_a_function_cannot_hide_a_canceled_statement(self):
        async def function(session):
            await add(session, "a")
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(session.execute(text(ENDLESS)), 0.05)

        with self.assertRaises(exc.SQLAlchemyError):
            await write(self.engine, function)
        self.assertEqual(self.stored(), [])

    async def test_cancellations_at_random_times_leave_no_half_transaction(self):
        async def pair(session, number):
            await add(session, f"{number} a")
            await add(session, f"{number} b")

        async def ordinarily(number):
            async with self.engine.begin() as connection:
                await pair(connection, number)

        generator, committed, loop = random.Random(1), set(), asyncio.get_running_loop()
        count, start = 60, loop.time()
        await write(self.engine, lambda session: pair(session, -1))
        duration = loop.time() - start
        for number in range(count):
            call = ordinarily(number) if number % 2 else write(self.engine, lambda s, n=number: pair(s, n))
            task = asyncio.create_task(call)
            await asyncio.wait([task], timeout=generator.random() * 2 * duration)
            # As with anyio, each further wait of the task is canceled too.
            while task.cancel() and number % 3 == 0:
                await asyncio.sleep(0)
            with contextlib.suppress(asyncio.CancelledError):
                await task
                committed.add(str(number))
        stored = self.stored()
        pairs = {body.split()[0] for body in stored}
        self.assertEqual((len(stored), committed - pairs), (2 * len(pairs), set()))
        self.assertLess(len(committed), count)

    async def test_a_dropped_connection_ends_its_thread_and_its_transaction(self):
        await self.engine.dispose()
        await add(await self.create(poolclass=NullPool).connect(), "a")
        with self.assertWarns(exc.SAWarning), self.assertLogs("sqlalchemy.pool"):
            gc.collect()
        self.assertEqual(self.stored(), [])
