"""The `driver_connection` of the dialect for asyncio, whose calls a task awaits directly."""

from __future__ import annotations

import collections
from collections.abc import AsyncIterator, Callable, Iterable
from typing import Any, TypeVar, cast

from ._batch import Batch
from ._connection import Connection
from ._cursor import Cursor
from ._statement import Parameters
from ._worker import Worker

T = TypeVar("T")


class AwaitableCursor:
    """A result whose rows have all arrived."""

    def __init__(self, cursor: Cursor) -> None:
        """Call this on the connection's thread."""
        self._rows = collections.deque(cursor.fetchall())
        self.description = cursor.description
        self.rowcount = cursor.rowcount
        self.lastrowid = cursor.lastrowid

    async def fetchone(self) -> Any:
        return self._rows.popleft() if self._rows else None

    async def fetchall(self) -> list[Any]:
        rows = list(self._rows)
        self._rows.clear()
        return rows

    async def __aiter__(self) -> AsyncIterator[Any]:
        while self._rows:
            yield self._rows.popleft()

    async def close(self) -> None:
        self._rows.clear()


class AwaitableConnection:
    """Each method runs that of dqlite.Connection on the connection's thread. A cancellation closes the connection."""

    def __init__(self, worker: Worker) -> None:
        self._worker = worker

    @property
    def in_transaction(self) -> bool:
        return self._worker.state.in_transaction

    async def execute(self, sql: str, parameters: Parameters = (), /) -> AwaitableCursor:
        return await self._call(lambda connection: AwaitableCursor(connection.execute(sql, parameters)))

    async def executemany(self, sql: str, parameters: Iterable[Parameters], /) -> AwaitableCursor:
        return await self._call(lambda connection: AwaitableCursor(connection.executemany(sql, parameters)))

    async def executescript(self, script: str, /) -> AwaitableCursor:
        return await self._call(lambda connection: AwaitableCursor(connection.executescript(script)))

    async def executebatch(self, batch: Batch, /) -> list[AwaitableCursor]:
        return await self._call(lambda connection: list(map(AwaitableCursor, connection.executebatch(batch))))

    async def optimistic(
        self, function: Callable[[Connection, Batch], T], /, *, repeatable: bool
    ) -> tuple[T, list[AwaitableCursor]]:
        """The function is not asynchronous. It runs on the connection's thread, and gets the blocking connection."""
        def run(connection: Connection) -> tuple[T, list[AwaitableCursor]]:
            value, cursors = connection.optimistic(function, repeatable=repeatable)
            return value, list(map(AwaitableCursor, cursors))

        return await self._call(run)

    async def commit(self) -> None:
        await self._call(Connection.commit)

    async def rollback(self) -> None:
        await self._call(Connection.rollback)

    async def _call(self, function: Callable[[Connection], T]) -> T:
        connection = self._worker.connection
        return cast(T, await self._worker.call(lambda: function(connection)))
