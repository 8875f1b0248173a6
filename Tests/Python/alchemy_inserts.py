"""Tests of INSERTs whose IDs SQLite chooses, with the node and the link of alchemy_dialect."""

import asyncio
import itertools
import sqlite3
import threading
import unittest
from collections.abc import Callable
from typing import Any

import alchemy_dialect
from local_nodes import wait_until
from round_trips import round_trips
from sqlalchemy import Engine, column, create_engine, event, exc, func, insert, select
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column

import dqlite
from dqlite.sqlalchemy import write

LARGEST = 2**63 - 1
PLAIN = "CREATE TABLE item (id INTEGER PRIMARY KEY, name UNIQUE);"
RANDOM = "NOT NULL DEFAULT (random())"
# The first row gets 1 as its key and as its rowid. Later keys descend.
FALLING = "DEFAULT (1 - last_insert_rowid())"
# In each of these, the order of the IDs need not be that of the rows.
UNORDERED = [
    f"{PLAIN} INSERT INTO item VALUES ({LARGEST}, 'largest')",
    f"{PLAIN} INSERT INTO item VALUES ({LARGEST - 10}, 'almost the largest')",
    f"CREATE TABLE item (id BIGINT PRIMARY KEY {RANDOM}, name)",
    f"CREATE TABLE item (id BIGINT PRIMARY KEY {FALLING}, name)",
    f"CREATE TABLE item (id INTEGER PRIMARY KEY DESC {FALLING}, name)",
    f"CREATE TABLE item (id INTEGER PRIMARY KEY {RANDOM}, name) WITHOUT ROWID",
    f"CREATE TABLE item (id INTEGER {FALLING}, name, PRIMARY KEY (id, name))",
    f"CREATE TABLE item (id INTEGER {FALLING}, name)",
    f"CREATE TABLE item (other INTEGER PRIMARY KEY, id {FALLING}, name)",
    f"{PLAIN} CREATE TEMP TABLE item (id INTEGER PRIMARY KEY, name); INSERT INTO item VALUES ({LARGEST}, 'largest')",
    *(f"""{PLAIN} CREATE {kind} TRIGGER jump AFTER INSERT ON ITEM WHEN new.name = '5'
          BEGIN INSERT INTO item VALUES ({LARGEST}, 'largest'); END""" for kind in ("", "TEMP")),
]
numbers = itertools.count()


class Base(DeclarativeBase):
    pass


class Item(Base):
    __tablename__ = "item"
    id: Mapped[int] = mapped_column(primary_key=True)
    name: Mapped[str]


def new_items(count: int) -> list[Item]:
    return [Item(name=str(number)) for number in range(count)]


class Inserts(unittest.TestCase):
    def start(self, schema: str = PLAIN, **options: Any) -> Engine:
        """Returns an engine for a new database. Its only connection has run the schema."""
        self.link, self.database = alchemy_dialect.link, f"inserts{next(numbers)}"
        engine = create_engine(f"sqlite+dqlite://{self.link.address}/{self.database}?timeout=60", **options)
        self.addCleanup(engine.dispose)
        with engine.connect() as connection:
            connection.connection.executescript(schema)
        self.record(engine)
        return engine

    def record(self, engine: Engine) -> None:
        self.statements: list[str] = []
        event.listen(engine, "before_cursor_execute", lambda *arguments: self.statements.append(arguments[2]))

    def flush(self, session: Session, items: list[Item]) -> int:
        """Checks that each object gets the ID of its row, and returns the number of statements."""
        session.connection()
        self.statements.clear()
        session.add_all(items)
        session.flush()
        count = len(self.statements)
        stored = dict(session.execute(select(Item.name, Item.id)).all())
        self.assertEqual([item.id for item in items], [stored[item.name] for item in items])
        return count

    def test_many_objects_get_their_ids_from_one_call(self) -> None:
        for schema in PLAIN, "CREATE TABLE Item (ID integer PRIMARY KEY AUTOINCREMENT, name)", *UNORDERED:
            with self.subTest(schema), Session(self.start(schema)) as session:
                self.assertEqual(self.flush(session, new_items(20)), 1)
        self.assertEqual(write(self.start(), lambda session: self.flush(session, new_items(1500))), 1)

    def count_round_trips(self, engine: Engine, work: Callable[[Session], object]) -> int:
        """Returns those of a Session with its commit, on the only connection of the pool."""
        with engine.connect() as connection:
            raw = connection.connection.dbapi_connection
        with round_trips(self.link, raw.execute) as requests, Session(engine) as session:
            work(session)
            session.commit()
        return len(requests)

    def test_a_ping_a_flush_and_the_commit_take_four_round_trips(self) -> None:
        for level, count in itertools.product(["SERIALIZABLE", "READ COMMITTED"], [1, 5, 9, 50]):
            engine = self.start(isolation_level=level, pool_pre_ping=True)
            with_ids = [Item(id=-number, name=f"-{number}") for number in range(count)]
            for items in new_items(count), with_ids:
                self.assertEqual(self.count_round_trips(engine, lambda session, own=items: session.add_all(own)), 4)

    def test_a_request_with_new_statements_takes_seven_round_trips(self) -> None:
        def request(session: Session) -> None:
            session.get_one(Item, 1)
            session.scalars(select(Item).where(Item.id.in_([1, 2, 3]))).all()
            session.add(Item(name=str(session.scalar(select(func.count(Item.id))))))

        engine = self.start(f"{PLAIN} INSERT INTO item VALUES (1, 'a')", pool_pre_ping=True)
        self.assertEqual(self.count_round_trips(engine, request), 7)

    def test_the_rowcount_has_all_rows(self) -> None:
        with self.start().begin() as connection:
            statement = insert(Item).returning(Item.id, sort_by_parameter_order=True)
            result = connection.execute(statement, [{"name": str(number)} for number in range(40)])
            self.assertEqual((result.rowcount, len(result.all())), (40, 40))

    def test_the_dialect_for_asyncio_does_the_same(self) -> None:
        async def run(schema: str, count: int) -> int:
            engine = create_async_engine(self.start(schema).url.set(drivername="sqlite+dqlite_async"))
            self.record(engine.sync_engine)
            try:
                async with AsyncSession(engine) as session:
                    return await session.run_sync(self.flush, new_items(count))
            finally:
                await engine.dispose()

        for schema, count in (PLAIN, 1500), (UNORDERED[1], 20):
            self.assertEqual(asyncio.run(run(schema, count)), 1)

    def test_explicit_ids_can_be_mixed_in(self) -> None:
        items = new_items(60)
        items[20].id, items[40].id = 1000, LARGEST
        with Session(self.start()) as session:
            self.flush(session, items)

    def test_results_are_those_of_sqlite3(self) -> None:
        table = Item.__table__
        plain = insert(table).returning(table.c.name, table.c.id, sort_by_parameter_order=True)
        rows = [{"name": str(number % 17)} for number in range(30)]
        loose = PLAIN.replace("UNIQUE", "")
        view = """CREATE TABLE base (id INTEGER PRIMARY KEY, name); CREATE VIEW item AS SELECT * FROM base;
            CREATE TRIGGER own INSTEAD OF INSERT ON item BEGIN INSERT INTO base (name) VALUES (new.name); END"""
        for schema, statement, parameters in [
            (loose, plain, rows), (view, plain, rows),
            (PLAIN.replace("UNIQUE", "UNIQUE ON CONFLICT IGNORE"), plain, rows),
            (PLAIN.replace("UNIQUE", "UNIQUE ON CONFLICT REPLACE"), plain, rows),
            (PLAIN, plain.prefix_with("OR IGNORE"), rows), (PLAIN, plain.prefix_with("OR REPLACE"), rows),
            (loose, plain, [{"id": 100 - number if number % 2 else None, "name": "a"} for number in range(30)]),
            (loose, plain.values(name=select(func.count(table.c.id)).scalar_subquery()), [{}] * 30),
            (loose, plain.values(name=func.last_insert_rowid()), [{}] * 30),
            (loose, plain.values(name=func.total_changes()), [{}] * 30),
            (loose.replace("name", "name, other DEFAULT (total_changes())"), plain.returning(column("other")), rows),
            (loose, plain.returning(table.c.name + "?"), rows),
            (loose, insert(table).returning(table.c.name, sort_by_parameter_order=True), rows),
        ]:
            reference = sqlite3.connect(":memory:")
            self.addCleanup(reference.close)
            reference.executescript(schema)
            results = []
            for engine in self.start(schema), create_engine("sqlite://", creator=lambda own=reference: own):
                with engine.begin() as connection:
                    returned = connection.execute(statement, parameters).all()
                    results.append((returned, connection.execute(select(table)).all()))
            self.assertEqual(*results, f"{schema} {statement}")

    def test_large_values_and_a_page_size_split_the_rows(self) -> None:
        large = [Item(name=f"{number}{'x' * 300_000}") for number in range(10)]
        for options, items, pages in ({}, large, 4), ({"insertmanyvalues_page_size": 10}, new_items(41), 5):
            engine = self.start(**options)
            self.assertEqual(self.count_round_trips(engine, lambda session, own=items: session.add_all(own)), pages + 2)

    def test_returned_rows_can_exceed_the_limit_of_a_batch(self) -> None:
        with self.start().begin() as connection:
            statement = insert(Item).returning(Item.id, func.zeroblob(3_000_000))
            result = connection.execute(statement, [{"name": str(number)} for number in range(6)])
            self.assertEqual([(id, len(blob)) for id, blob in result], [(id, 3_000_000) for id in range(1, 7)])

    def test_a_page_has_all_its_rows_or_none(self) -> None:
        statement, rows = insert(Item).returning(Item.id), [{"name": str(number % 17)} for number in range(30)]
        for level in "SERIALIZABLE", "READ COMMITTED", "AUTOCOMMIT":
            for size, kept, outcome in (1000, 0, "not committed"), (10, 10, "unknown"):
                with self.start(isolation_level=level, insertmanyvalues_page_size=size).connect() as connection:
                    with self.assertRaises(exc.IntegrityError) as caught:
                        connection.execute(statement, rows)
                    self.assertEqual(connection.scalar(select(func.count(Item.id))), kept)
                    is_committed = kept and level == "AUTOCOMMIT"
                    self.assertEqual(caught.exception.orig.outcome, "committed" if is_committed else outcome)

    def test_a_flush_waits_for_the_write_lock(self) -> None:
        def commit() -> None:
            wait_until(lambda: any(b"the first" in request for request in self.link.requests))
            other.commit()

        with Session(self.start()) as session:
            other = dqlite.connect(self.link.address, self.database, timeout=60)
            self.addCleanup(other.close)
            other.execute("INSERT INTO item (name) VALUES ('other')")
            thread = threading.Thread(target=commit)
            thread.start()
            self.flush(session, [Item(name="the first"), *new_items(20)])
            thread.join()

    def test_the_session_still_survives_a_failover(self) -> None:
        engine = self.start()
        with engine.connect() as connection, Session(connection) as session:
            self.flush(session, new_items(20))
            session.commit()
            self.link.cut()
            self.assertEqual(connection.scalar(select(func.count(Item.id))), 20)
