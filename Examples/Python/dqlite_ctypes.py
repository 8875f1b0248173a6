"""A module in the style of DB-API over the installed libdqlite-client. It never looks into SQL.

    connection = dqlite_ctypes.connect("127.0.0.1:9001,127.0.0.1:9002,127.0.0.1:9003", "shop")
    print(connection.execute("SELECT ? + 1", [41]).fetchone())

Each statement commits alone unless you run BEGIN. If an error ends that transaction, call rollback(). After
SessionLost, call reset(), and run your PRAGMAs again.
"""

import ctypes
import itertools
import weakref
from collections.abc import Iterable, Iterator, Sequence
from ctypes import byref, c_char_p, c_double, c_int64, c_void_p
from typing import Self

apilevel, threadsafety, paramstyle = "2.0", 1, "qmark"
Value = None | int | float | str | bytes
Row = tuple[Value, ...]

# These numbers are from dqlite-client.h, and from SQLite.
_OK, _SESSION_LOST, _ROW, _DONE = 0, 12, 100, 101
_CALL_TIMEOUT_MS, _HEARTBEATS, _SESSION = 0, 7, 10
_INTEGER, _FLOAT, _TEXT, _NULL = 1, 2, 3, 5
_SQLITE_CONSTRAINT = 19

_c = ctypes.CDLL("libdqlite-client.so.1")
for _type, _names in [
    (c_int64, "changes last_insert_rowid column_int64 column_size"), (c_double, "column_double"),
    (c_char_p, "error_message column_name"), (c_void_p, "column_blob"), (None, "close finalize rollback"),
]:
    for _name in _names.split():
        getattr(_c, f"dqlite_client_{_name}").restype = _type


class Error(Exception):
    """Repeat a failed write only if `outcome` is "not committed", and not at once if `is_overload` is true."""

    outcome = "not committed"
    is_overload = False


class ProgrammingError(Error):
    """The connection is closed, or an argument is invalid."""


class IntegrityError(Error):
    """A constraint has failed."""


class OperationalError(Error):
    """SQLite has rejected the statement, or the cluster could not run it."""


class SessionLost(OperationalError):
    """A failover has ended the session, with its transaction, settings, and TEMP tables."""


class Connection:
    def __init__(self, addresses: str, database: str, timeout: float = 5) -> None:
        self._handle = c_void_p()
        self.close = weakref.finalize(self, _c.dqlite_client_close, self._handle)
        self._check(_c.dqlite_client_open(_string(addresses), _string(database), byref(self._handle)))
        for option, value in (_SESSION, 1), (_HEARTBEATS, 1), (_CALL_TIMEOUT_MS, round(timeout * 1000)):
            self._check(_c.dqlite_client_set_option(self._client, option, c_int64(value)))

    @property
    def _client(self) -> c_void_p:
        if not self.close.alive:
            raise ProgrammingError("the connection is closed")
        return self._handle

    def _check(self, status: int) -> int:
        if status in (_OK, _ROW, _DONE):
            return status
        is_constraint = _c.dqlite_client_error_sqlite_code(self._client) & 0xFF == _SQLITE_CONSTRAINT
        kind = SessionLost if status == _SESSION_LOST else IntegrityError if is_constraint else OperationalError
        error = kind(_c.dqlite_client_error_message(self._client).decode(errors="replace"))
        error.outcome = ["not committed", "committed", "unknown"][_c.dqlite_client_error_outcome(self._client) - 1]
        error.is_overload = bool(_c.dqlite_client_error_is_overload(self._client))
        raise error

    @property
    def in_transaction(self) -> bool:
        return bool(_c.dqlite_client_transaction_state(self._client))

    def cursor(self) -> "Cursor":
        return Cursor(self)

    def execute(self, sql: str, parameters: Sequence[Value] = ()) -> "Cursor":
        return self.cursor().execute(sql, parameters)

    def commit(self) -> None:
        if self.in_transaction:
            self._check(_c.dqlite_client_commit(self._client))

    def rollback(self) -> None:
        _c.dqlite_client_rollback(self._client)

    def reset(self) -> None:
        """Begins a new session, without the settings of the old one."""
        self._check(_c.dqlite_client_reset_session(self._client))


connect = Connection


class Cursor:
    """Keeps all rows of its last statement in memory."""

    arraysize = 1

    def __init__(self, connection: Connection) -> None:
        self.connection, self.rowcount, self.lastrowid = connection, -1, 0
        self.description: list[tuple[str | None, ...]] | None = None
        self._rows: Iterator[Row] = iter(())

    def execute(self, sql: str, parameters: Sequence[Value] = ()) -> Self:
        self.close()
        client, check, statement = self.connection._client, self.connection._check, c_void_p()
        try:
            check(_c.dqlite_client_prepare(client, _string(sql), byref(statement)))
            for index, value in enumerate(parameters, 1):
                check(_bind(statement, index, value))
            status = check(_c.dqlite_client_step(statement))
            columns, rows = range(_c.dqlite_client_column_count(statement)), []
            while status == _ROW:
                rows.append(tuple(_column(statement, index) for index in columns))
                status = check(_c.dqlite_client_step(statement))
            names = [_c.dqlite_client_column_name(statement, index).decode() for index in columns]
        finally:
            _c.dqlite_client_finalize(statement)
        self.description, self._rows = [(name, *[None] * 6) for name in names] or None, iter(rows)
        self.rowcount = len(rows) if names else _c.dqlite_client_changes(client)
        self.lastrowid = _c.dqlite_client_last_insert_rowid(client)
        return self

    def executemany(self, sql: str, rows: Iterable[Sequence[Value]]) -> Self:
        self.rowcount = sum(self.execute(sql, row).rowcount for row in rows)
        return self

    def __iter__(self) -> Iterator[Row]:
        return self._rows

    def fetchone(self) -> Row | None:
        return next(self._rows, None)

    def fetchmany(self, size: int | None = None) -> list[Row]:
        return list(itertools.islice(self._rows, self.arraysize if size is None else size))

    def fetchall(self) -> list[Row]:
        return list(self._rows)

    def close(self) -> None:
        self._rows = iter(())


def _string(text: str) -> bytes:
    if "\0" in text:
        raise ProgrammingError("only a parameter can contain NUL")
    return text.encode()


def _bind(statement: c_void_p, index: int, value: Value) -> int:
    if value is None:
        return int(_c.dqlite_client_bind_null(statement, index))
    if isinstance(value, int) and c_int64(value).value == value:
        return int(_c.dqlite_client_bind_int64(statement, index, c_int64(value)))
    if isinstance(value, float):
        return int(_c.dqlite_client_bind_double(statement, index, c_double(value)))
    if isinstance(value, str):
        return int(_c.dqlite_client_bind_text(statement, index, text := value.encode(), c_int64(len(text))))
    if isinstance(value, bytes):
        return int(_c.dqlite_client_bind_blob(statement, index, value, c_int64(len(value))))
    raise ProgrammingError(f"parameter {index} must be None, an integer of 64 bits, a float, a string, or bytes")


def _column(statement: c_void_p, index: int) -> Value:
    kind = _c.dqlite_client_column_type(statement, index)
    if kind == _NULL:
        return None
    if kind == _INTEGER:
        return int(_c.dqlite_client_column_int64(statement, index))
    if kind == _FLOAT:
        return float(_c.dqlite_client_column_double(statement, index))
    size = _c.dqlite_client_column_size(statement, index)
    content = ctypes.string_at(_c.dqlite_client_column_blob(statement, index), size)
    return content.decode() if kind == _TEXT else content
