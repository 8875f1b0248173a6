"""The types of DB-API, and parameters that SQLite has no type for."""

import datetime
from typing import Any

from ._errors import ProgrammingError

Binary, Date, Time, Timestamp = memoryview, datetime.date, datetime.time, datetime.datetime
# As in sqlite3, a description has no types, because each value of a column can have another one.
STRING, BINARY, NUMBER, DATETIME, ROWID = str, bytes, float, datetime.datetime, int


def DateFromTicks(ticks: float) -> datetime.date:
    return TimestampFromTicks(ticks).date()


def TimeFromTicks(ticks: float) -> datetime.time:
    return TimestampFromTicks(ticks).time()


def TimestampFromTicks(ticks: float) -> datetime.datetime:
    return datetime.datetime.fromtimestamp(ticks)


def adapt(index: int, value: Any) -> str | bytes:
    """Converts a parameter that no adapter has turned into None, a number, a string, or bytes."""
    # The NaT of pandas is a datetime that differs from itself, and has no ISO 8601 form.
    if isinstance(value, datetime.date | datetime.time) and value == value:
        return value.isoformat(" ") if isinstance(value, datetime.datetime) else value.isoformat()
    try:
        return memoryview(value).tobytes()
    except TypeError:
        raise ProgrammingError(f"parameter {index} has the unsupported type {type(value).__name__}") from None
