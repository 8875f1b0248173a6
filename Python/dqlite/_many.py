"""Sends the runs of one statement as batches."""

from __future__ import annotations

import itertools
import time
from collections.abc import Callable, Iterable, Iterator
from typing import TYPE_CHECKING

from . import _library
from ._errors import DataError, Error
from ._statement import Parameters, Statement, values_for
from ._values import adapt

if TYPE_CHECKING:
    from ._connection import Connection
    from ._library import BatchResult

# The bytes of a batch, which FEATURE_TRANSPARENT_BATCHES allows, and those that a statement needs beside its own.
_MAXIMUM_SIZE, _OVERHEAD = 1 << 20, 4
# The seconds that a batch should take. Signal handlers can then wait for its end, as for that of a single statement.
_DURATION = 0.1
_SQLITE_INTERRUPT = 9

_Values = tuple[object, ...]
_Item = tuple[_Values, bytes]


def _parts(statement: Statement, rows: Iterable[Parameters], count: Callable[[], int]) -> Iterator[list[_Item]]:
    """Groups rows for batches of up to `count()` runs. The rows before an invalid one come before its exception."""
    part: list[_Item] = []
    size, limit = 0, count()
    for row in rows:
        try:
            values = values_for(statement.names, row)
            packed = _library.pack(statement.sql, values, _library.ANY_CHANGES, adapt)
        except Exception:
            if part:
                yield part
            raise
        if part and (len(part) >= limit or size + len(packed) + _OVERHEAD > _MAXIMUM_SIZE):
            yield part
            part, size, limit = [], 0, count()
        part.append((values, packed))
        size += len(packed) + _OVERHEAD
    if part:
        yield part


def run_in_pages(
    connection: Connection, statement: Statement, rows: Iterable[Parameters], page_size: int,
    run_alone: Callable[[_Values], BatchResult],
) -> Iterator[BatchResult]:
    """Yields the result of each run. Like one INSERT, a page has the time of one call, and all its effects or none."""
    def count() -> int:
        return min(page_size, _library.MAXIMUM_BATCH) if connection._client.can_batch_rows() else 1

    for page in _parts(statement, rows, count):
        try:
            is_batch = len(page) > 1 and not connection._is_interrupted
            results = connection._run_batch([packed for _, packed in page], statement.verb) if is_batch else None
        except DataError as error:
            # Unlike those of a single statement in a transaction, the rows of a batch have a limit.
            if not connection._owns(error) or error.outcome != "not committed" or connection._has_lost_transaction():
                raise
            results = None
        yield from results or (run_alone(values) for values, _ in page)


class ManyRuns:
    """The runs of executemany(), with the same results and errors as one by one.

    Each method yields the number of changed rows whenever some runs have succeeded.
    """

    def __init__(self, connection: Connection, statement: Statement, run_alone: Callable[[_Values], int]) -> None:
        self.connection = connection
        self.statement = statement
        self.run_alone = run_alone

    def run(self, rows: Iterator[Parameters]) -> Iterator[int]:
        """Reads ahead in `rows`, so pass only the iterator of a list or a tuple."""
        statement = self.statement
        if not self.connection._holds_lock:
            # This run waits for the write lock, for which it must not get the time of a whole batch.
            for row in itertools.islice(rows, 1):
                yield self.run_alone(values_for(statement.names, row))
        for part in _parts(statement, rows, lambda: statement.pace):
            start = time.monotonic()
            yield from self.send(part)
            self.note_pace(len(part), time.monotonic() - start)

    def note_pace(self, count: int, seconds: float) -> None:
        # On a distant link, even one row takes longer than a batch should.
        duration = max(_DURATION, 2 * self.connection._client.round_trip())
        pace = int(count * duration / seconds) if seconds > 0 else 0
        # A short list says little, because most of its time is the round trip.
        if seconds <= duration:
            pace = max(pace, self.statement.pace)
        self.statement.pace = max(2, min(pace, _library.MAXIMUM_BATCH))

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
