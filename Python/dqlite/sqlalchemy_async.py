"""The dialect for `sqlite+dqlite_async://` in SQLAlchemy's `create_async_engine`, and awaitable transactions.

Each connection is an ordinary one with a thread of its own. See docs/sqlalchemy.md.
"""

from __future__ import annotations

import collections
import functools
import weakref
from collections.abc import Awaitable, Callable, Iterator
from typing import Any, TypeVar, cast, overload

from sqlalchemy import URL, AsyncAdaptedQueuePool, Connection, Pool, exc
from sqlalchemy.dialects.sqlite.base import SQLiteExecutionContext
from sqlalchemy.engine import Engine
from sqlalchemy.ext.asyncio import AsyncConnection, AsyncEngine, AsyncSession, async_sessionmaker
from sqlalchemy.orm import Session
from sqlalchemy.util import await_only, greenlet_spawn

import dqlite

from . import sqlalchemy as blocking
from ._awaitable import AwaitableConnection
from ._worker import HAS_BEGUN, Return, Worker

__all__ = ["Dialect", "read", "write"]

T = TypeVar("T")
S = TypeVar("S", bound=AsyncSession)


class _Connection:
    """Looks like a dqlite.Connection to code in a greenlet of SQLAlchemy, but lets the event loop run during calls."""

    # Reading these never waits.
    _PLAIN = frozenset(["autocommit", "isolation_level", "timeout", "_call_limit", "_owns"])
    _METHODS = frozenset(["commit", "rollback", "reset_session", "_take_lock", "_suspend_keys_for", "_resume_keys"])
    _worker: Worker

    def __init__(self, connection: dqlite.Connection) -> None:
        vars(self)["_worker"] = Worker(connection)
        weakref.finalize(self, self._worker.stop)

    def __getattr__(self, name: str) -> Any:
        if name in self._METHODS:
            return functools.partial(self._call, getattr(self._worker.connection, name))
        if name in self._PLAIN:
            return getattr(self._worker.connection, name)
        raise AttributeError(f"a connection of sqlite+dqlite_async has no attribute {name}")

    def __setattr__(self, name: str, value: object) -> None:
        self._call(setattr, self._worker.connection, name, value)

    def _call(self, function: Callable[..., T], *arguments: object) -> T:
        return cast(T, await_only(self._worker.call(functools.partial(function, *arguments))))

    @property
    def driver_connection(self) -> AwaitableConnection:
        return AwaitableConnection(self._worker)

    def run_async(self, function: Callable[[AwaitableConnection], Awaitable[T]]) -> T:
        return await_only(function(self.driver_connection))

    @property
    def in_transaction(self) -> bool:
        return self._worker.state.in_transaction

    @property
    def _has_written(self) -> bool:
        return self._worker.state.has_written

    @property
    def _has_only_read(self) -> bool:
        return self._worker.state.has_only_read

    @property
    def _is_closed(self) -> bool:
        return self._worker.is_stopped

    @property
    def _is_in_function(self) -> bool:
        return not self._is_closed and self._worker.connection._is_in_function

    def _has_lost_transaction(self) -> bool:
        return self._is_closed or self._call(self._worker.connection._has_lost_transaction)

    def cursor(self, server_side: bool = False) -> _Cursor:
        return _Cursor(self, server_side)

    def execute(self, sql: str, parameters: Any = ()) -> _Cursor:
        return self.cursor().execute(sql, parameters)

    def executescript(self, script: str) -> None:
        self._call(self._worker.connection.executescript, script)

    def write(self, function: Callable[[_Connection], T], *, repeatable: bool) -> T:
        return self._transact(self._worker.connection.write, function, repeatable)

    def read(self, function: Callable[[_Connection], T], *, repeatable: bool) -> T:
        return self._transact(self._worker.connection.read, function, repeatable)

    def close(self) -> None:
        await_only(self._worker.close())

    def terminate(self) -> None:
        self._worker.stop()

    def _transact(self, method: Callable[..., None], function: Callable[[_Connection], T], repeatable: bool) -> T:
        """Runs the function in the caller's task, while the thread is inside the connection's own write() or read()."""
        reply = self._call(functools.partial(method, self._worker.run_function, repeatable=repeatable))
        while reply is HAS_BEGUN:
            ending = Return(None)
            try:
                result = function(self)
            except BaseException as error:
                # After a canceled statement, the thread is already rolling back.
                if self._is_closed:
                    raise
                ending = Return(error)
            reply = await_only(self._worker.call(ending))
        return result


class _Cursor:
    """Receives all rows with their statement, because SQLAlchemy fetches outside its greenlet, unless it streams."""

    arraysize = 1

    def __init__(self, connection: _Connection, streams: bool) -> None:
        self.connection = connection
        self._cursor = dqlite.Cursor(connection._worker.connection)
        self._streams = streams
        self._rows = collections.deque[Any]()

    @property
    def description(self) -> Any:
        return self._cursor.description

    @property
    def rowcount(self) -> int:
        return self._cursor.rowcount

    @property
    def lastrowid(self) -> int | None:
        return self._cursor.lastrowid

    def execute(self, sql: str, parameters: Any = ()) -> _Cursor:
        return self._run(self._cursor.execute, sql, parameters)

    def executemany(self, sql: str, parameters: Any) -> _Cursor:
        return self._run(self._cursor.executemany, sql, parameters)

    def _insert_many(self, sql: str, parameters: Any, page_size: int) -> _Cursor:
        return self._run(functools.partial(self._cursor._insert_many, page_size=page_size), sql, parameters)

    def __enter__(self) -> _Cursor:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __iter__(self) -> Iterator[Any]:
        return iter(self.fetchone, None)

    def fetchone(self) -> Any:
        return next(iter(self.fetchmany(1)), None)

    def fetchmany(self, size: int | None = None) -> list[Any]:
        size = self.arraysize if size is None else size
        if self._streams:
            return self.connection._call(self._cursor.fetchmany, size)
        return [self._rows.popleft() for _ in range(min(size, len(self._rows)))]

    def fetchall(self) -> list[Any]:
        if self._streams:
            return self.connection._call(self._cursor.fetchall)
        rows = list(self._rows)
        self._rows.clear()
        return rows

    def close(self) -> None:
        self._rows.clear()
        self._cursor.close()

    async def _async_soft_close(self) -> None:
        """SQLAlchemy calls this for drivers whose close() has to wait."""

    def _run(self, method: Callable[[str, Any], dqlite.Cursor], sql: str, parameters: Any) -> _Cursor:
        streams = self._streams

        def run() -> list[Any]:
            cursor = method(sql, parameters)
            return [] if streams else cursor.fetchall()

        self._rows.clear()
        self._rows.extend(self.connection._call(run))
        return self


class _ExecutionContext(SQLiteExecutionContext):
    def create_server_side_cursor(self) -> Any:
        return self._dbapi_connection.cursor(server_side=True)


class Dialect(blocking.Dialect):
    """The dialect of `sqlite+dqlite` for asyncio."""

    driver = "dqlite_async"
    execution_ctx_cls = _ExecutionContext
    is_async = True
    has_terminate = True
    supports_server_side_cursors = True
    supports_statement_cache = True

    @classmethod
    def get_pool_class(cls, url: URL) -> type[Pool]:
        return AsyncAdaptedQueuePool

    def connect(self, *arguments: Any, **options: Any) -> Any:
        return _Connection(dqlite.connect(*arguments, **options))

    def get_driver_connection(self, connection: Any) -> Any:
        return connection.driver_connection

    def do_terminate(self, dbapi_connection: Any) -> None:
        dbapi_connection.terminate()


@overload
async def write(
    bind: AsyncEngine, function: Callable[[AsyncSession], Awaitable[T]], /, *, repeatable: bool = False) -> T: ...
@overload
async def write(
    bind: async_sessionmaker[S], function: Callable[[S], Awaitable[T]], /, *, repeatable: bool = False) -> T: ...
async def write(
    bind: AsyncEngine | async_sessionmaker[Any], function: Callable[[Any], Awaitable[T]], /, *, repeatable: bool = False
) -> T:
    """Like `dqlite.sqlalchemy.write`, but awaits `function` with a new AsyncSession, in the caller's task.

    A cancellation rolls back, unless the commit has begun.
    """
    return await greenlet_spawn(_Transaction[T](bind, function, writes=True, repeatable=repeatable).run)


@overload
async def read(
    bind: AsyncEngine, function: Callable[[AsyncSession], Awaitable[T]], /, *, repeatable: bool = False) -> T: ...
@overload
async def read(
    bind: async_sessionmaker[S], function: Callable[[S], Awaitable[T]], /, *, repeatable: bool = False) -> T: ...
async def read(
    bind: AsyncEngine | async_sessionmaker[Any], function: Callable[[Any], Awaitable[T]], /, *, repeatable: bool = False
) -> T:
    """Like `write`, but takes no lock. The function can only query, and sees one snapshot."""
    return await greenlet_spawn(_Transaction[T](bind, function, writes=False, repeatable=repeatable).run)


class _Transaction(blocking._Transaction[T]):
    def use(self, bind: Any) -> Engine:
        self.factory = async_sessionmaker(bind) if isinstance(bind, AsyncEngine) else bind
        engine = self.factory.kw.get("bind") if isinstance(self.factory, async_sessionmaker) else None
        if not isinstance(engine, AsyncEngine) or not isinstance(engine.dialect, Dialect):
            raise exc.ArgumentError(
                "write() and read() need an AsyncEngine for sqlite+dqlite_async, or an async_sessionmaker with one")
        return engine.sync_engine

    def prepare(self, connection: Connection) -> tuple[Session, Callable[[], T]]:
        bind = AsyncConnection(self.factory.kw["bind"], connection)
        session = self.factory(bind=bind, **blocking._SESSION_OPTIONS)
        return session.sync_session, lambda: await_only(self.function(session))
