"""Sends the items of executemany() as batches, with the same results and errors as one by one."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Iterable, Iterator
from typing import TYPE_CHECKING

from . import _library
from ._errors import Error
from ._statement import Parameters, Statement, values_for
from ._values import adapt

if TYPE_CHECKING:
    from ._connection import Connection

# The bytes of a batch, which FEATURE_TRANSPARENT_BATCHES allows, and those that a statement needs beside its own.
_MAXIMUM_SIZE, _OVERHEAD = 1 << 20, 4
# The seconds that a batch should take. Signal handlers can then wait for its end, as for that of a single statement.
_DURATION = 0.1
_SQLITE_INTERRUPT = 9

_Values = tuple[object, ...]
_Item = tuple[_Values, bytes]


class ManyRuns:
    """The runs of one statement. Each method yields the number of changed rows whenever some runs have succeeded."""

    def __init__(self, connection: Connection, statement: Statement, run_alone: Callable[[_Values], int]) -> None:
        self.connection = connection
        self.statement = statement
        self.run_alone = run_alone
        # The number of rows for the next batch, and the seconds of the shortest request so far.
        self.count = 2
        self.shortest = math.inf

    def run(self, rows: Iterable[Parameters]) -> Iterator[int]:
        """Reads ahead in `rows`, so pass only a list or a tuple."""
        names, sql = self.statement.names, self.statement.sql
        part: list[_Item] = []
        size, can_batch = 0, False
        for row in rows:
            if not can_batch:
                # The first run waits for the write lock, for which it must not get the time of a whole batch.
                start = time.monotonic()
                yield self.run_alone(values_for(names, row))
                self.note_pace(1, start)
                can_batch = self.connection._client.can_batch_rows()
                continue
            try:
                values = values_for(names, row)
                packed = _library.pack(sql, values, _library.ANY_CHANGES, adapt)
            except Exception:
                yield from self.send(part)
                raise
            if len(part) >= self.count or size + len(packed) + _OVERHEAD > _MAXIMUM_SIZE:
                start = time.monotonic()
                yield from self.send(part)
                self.note_pace(len(part), start)
                part, size = [], 0
            part.append((values, packed))
            size += len(packed) + _OVERHEAD
        yield from self.send(part)

    def note_pace(self, count: int, start: float) -> None:
        if count and (seconds := time.monotonic() - start) > 0:
            self.shortest = min(self.shortest, seconds)
            # On a distant link, even one row takes longer than a batch should.
            duration = max(_DURATION, 2 * self.shortest)
            self.count = max(2, min(int(count * duration / seconds), _library.MAXIMUM_BATCH))

    def send(self, items: list[_Item]) -> Iterator[int]:
        """A batch that fails is undone. Its items then run again in smaller parts, until the failing one is alone."""
        connection, waiting = self.connection, [items]
        while waiting:
            part, result = waiting.pop(), None
            if len(part) > 1 and not connection._is_interrupted:
                result = connection._client.run_rows([packed for _, packed in part])
            if result is None:
                for values, _ in part:
                    yield self.run_alone(values)
            elif isinstance(result, Error):
                index, result.failed_statement = result.failed_statement, None
                is_undone = result.outcome == "not committed" and connection._has_open_transaction()
                if not is_undone or result.sqlite_errorcode == _SQLITE_INTERRUPT:
                    connection._note(result, may_commit=False)
                    try:
                        raise result
                    finally:
                        # The traceback refers to this frame, and a cycle would keep a dropped connection open.
                        del result
                index = len(part) // 2 if index is None else index
                waiting += part[index + 1:], part[index:index + 1], part[:index]
            else:
                yield result
