"""Compares the Python packages of requirements.txt on a cluster with plain SQLite: packages.py ADDRESS..."""

import asyncio
import contextlib
import datetime
import sqlite3
import sys

import dqliteclient
import dqlitedbapi
import sqlalchemy
from sqlalchemy import orm

ADDRESSES = sys.argv[1:]
VALUES = [None, 0, -(2**63), 2**63 - 1, -2.5, "", "é🐘", b"", b"\0\xff", "x" * 100_000]
NUMBERS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 50000) SELECT i FROM n"


def use_dbapi(module, connection):
    cursor = connection.cursor()
    cursor.execute("CREATE TABLE v (id INTEGER PRIMARY KEY, value)")
    cursor.executemany("INSERT INTO v (value) VALUES (?)", [(value,) for value in VALUES])
    cursor.execute("BEGIN")
    cursor.execute("DELETE FROM v")
    seen = [cursor.rowcount]
    connection.rollback()
    try:
        cursor.execute("INSERT INTO v VALUES (1, 1)")
    except module.IntegrityError:
        seen.append("constraint")
    for sql in ["SELECT value, typeof(value) FROM v ORDER BY id", NUMBERS]:
        cursor.execute(sql)
        seen.append(list(map(tuple, cursor.fetchall())))
    connection.close()
    return seen


class Base(orm.DeclarativeBase):
    pass


class Note(Base):
    __tablename__ = "note"
    id: orm.Mapped[int] = orm.mapped_column(primary_key=True)
    body: orm.Mapped[str] = orm.mapped_column(unique=True)
    is_done: orm.Mapped[bool]
    time: orm.Mapped[datetime.datetime | None]


def use_orm(url):
    engine = sqlalchemy.create_engine(url)
    Base.metadata.create_all(engine)
    with orm.Session(engine) as session, session.begin():
        session.add(Note(body="a", is_done=True, time=datetime.datetime(2027, 1, 15, 8, 0, 0, 250)))
        session.add(Note(body="b", is_done=False))
    with contextlib.suppress(sqlalchemy.exc.IntegrityError), orm.Session(engine) as session, session.begin():
        session.add(Note(body="c", is_done=False))
        session.flush()
        session.add(Note(body="a", is_done=False))
    with orm.Session(engine) as session:
        seen = [(note.id, note.body, note.is_done, note.time) for note in session.scalars(sqlalchemy.select(Note))]
    seen.append([column["name"] for column in sqlalchemy.inspect(engine).get_columns("note")])
    engine.dispose()
    return seen


async def use_pool():
    pool = await dqliteclient.create_pool(ADDRESSES, database="counter")
    await pool.execute("CREATE TABLE counter AS SELECT 0 AS value")
    await asyncio.gather(*(pool.execute("UPDATE counter SET value = value + 1") for _ in range(50)))
    value = await pool.fetchval("SELECT value FROM counter")
    await pool.close()
    return value


expected = use_dbapi(sqlite3, sqlite3.connect(":memory:", isolation_level=None))
for index, address in enumerate(ADDRESSES):
    assert use_dbapi(dqlitedbapi, dqlitedbapi.connect(address, database=f"values{index}")) == expected, address
assert use_orm(f"dqlite://{ADDRESSES[-1]}/orm") == use_orm("sqlite://")
assert asyncio.run(use_pool()) == 50
