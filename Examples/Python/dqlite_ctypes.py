"""A module in the style of DB-API over the installed libdqlite-client. It never looks into SQL.

    connection = dqlite_ctypes.connect("127.0.0.1:9001,127.0.0.1:9002,127.0.0.1:9003", "shop")
    print(connection.execute("SELECT ? + 1", [41]).fetchone())

Each statement commits alone unless you run BEGIN. If an error ends that transaction, call rollback(). After
SessionLost, call reset(), and run your PRAGMAs again. A write that Ctrl-C has stopped may still be committed.
"""

import ctypes
import itertools
import threading
import weakref
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import Future, wait
from ctypes import byref, c_char_p, c_double, c_int64, c_void_p
from typing import Self

apilevel, threadsafety, paramstyle = "2.0", 1, "qmark"
Value = None | int | float | str | bytes
Row = tuple[Value, ...]
Parameters = Iterable[Value] | Mapping[str, Value]
_CACHED_STATEMENTS = 128

# These numbers are from dqlite-client.h, and from SQLite.
_OK, _SESSION_LOST, _ROW, _DONE = 0, 12, 100, 101
_CALL_TIMEOUT_MS, _HEARTBEATS, _SESSION = 0, 7, 10
_INTEGER, _FLOAT, _TEXT, _NULL = 1, 2, 3, 5
_SQLITE_CONSTRAINT = 19

_c = ctypes.CDLL("libdqlite-client.so.1")
for _type, _names in [
    (c_int64, "changes last_insert_rowid column_int64 column_size"), (c_double, "column_double"),
    (c_char_p, "error_message column_name parameter_name"), (c_void_p, "column_blob"),
    (None, "close finalize rollback interrupt clear_bindings"),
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
        """`timeout` limits each call, including its wait for the write lock, in seconds."""
        self._handle, self._timeout_ms, self._is_set_up = c_void_p(), round(timeout * 1000), False
        self._statements: dict[str, c_void_p] = {}
        # close() waits for both a running call and interrupt(), which must not wait for each other. A finalizer
        # can use the connection in the middle of a call, on the same thread.
        self._call_lock, self._interrupt_lock = threading.RLock(), threading.RLock()
        self._free = weakref.finalize(self, _free, self._handle, self._statements)
        # Daemon threads still use their connections while the process exits.
        self._free.atexit = False  # type: ignore[misc]  # The stubs omit this property.
        self._check(_c.dqlite_client_open(_string(addresses), _string(database), byref(self._handle)))
        for option, value in (_SESSION, 1), (_HEARTBEATS, 1), (_CALL_TIMEOUT_MS, self._timeout_ms):
            self._check(_c.dqlite_client_set_option(self._client, option, c_int64(value)))

    @property
    def _client(self) -> c_void_p:
        if not self._free.alive:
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

    def _run(self, call: Callable[[], object]) -> None:
        """Runs a blocking call. Python handles Ctrl-C only on the main thread, and not while that is in the library."""
        thread, result = threading.current_thread(), Future[object]()
        if thread is not threading.main_thread() or not thread.is_alive():
            with self._call_lock:
                call()
            return

        def work() -> None:
            if result.set_running_or_notify_cancel():
                try:
                    self._run(call)
                    result.set_result(None)
                except BaseException as error:
                    result.set_exception(error)

        had_transaction = self.in_transaction
        try:
            threading.Thread(target=work, daemon=True).start()
            result.exception()
        except BaseException:
            # An interrupt between two functions of the library has no effect, so repeat it.
            while not (result.cancel() or result.done()):
                self.interrupt()
                wait([result], timeout=0.1)
            if self._free.alive and self.in_transaction and not had_transaction:
                self.rollback()
            raise
        try:
            result.result()
        finally:
            # The traceback refers to this frame, so a cycle would keep a dropped connection open, with its lock.
            result = Future()

    def _prepare(self, sql: str) -> c_void_p:
        """Takes a statement out of the cache. Only its first use needs a round trip for this."""
        if not self._is_set_up:
            self._check(_c.dqlite_client_exec(self._client, b"PRAGMA busy_timeout = %d" % self._timeout_ms))
            self._is_set_up = True
        statement = self._statements.pop(sql, c_void_p())
        if not statement:
            self._check(_c.dqlite_client_prepare(self._client, _string(sql), byref(statement)))
        return statement

    def _put_back(self, sql: str, statement: c_void_p) -> None:
        _c.dqlite_client_reset(statement)
        _c.dqlite_client_clear_bindings(statement)
        if self._statements.setdefault(sql, statement) is not statement:
            _c.dqlite_client_finalize(statement)
        if len(self._statements) > _CACHED_STATEMENTS:
            _c.dqlite_client_finalize(self._statements.pop(next(iter(self._statements))))

    @property
    def in_transaction(self) -> bool:
        return bool(_c.dqlite_client_transaction_state(self._client))

    def cursor(self) -> "Cursor":
        return Cursor(self)

    def execute(self, sql: str, parameters: Parameters = ()) -> "Cursor":
        return self.cursor().execute(sql, parameters)

    def commit(self) -> None:
        if self.in_transaction:
            self._run(lambda: self._check(_c.dqlite_client_commit(self._client)))

    def rollback(self) -> None:
        self._run(lambda: _c.dqlite_client_rollback(self._client))

    def reset(self) -> None:
        """Begins a new session, without the settings of the old one."""
        self._is_set_up = False
        self._run(lambda: self._check(_c.dqlite_client_reset_session(self._client)))

    def interrupt(self) -> None:
        """Stops the running call, if there is one. Any thread may call this."""
        with self._interrupt_lock:
            if self._free.alive:
                _c.dqlite_client_interrupt(self._handle)

    def close(self) -> None:
        with self._call_lock, self._interrupt_lock:
            self._free()


connect = Connection


class Cursor:
    """Keeps all rows of its last statement in memory."""

    arraysize = 1

    def __init__(self, connection: Connection) -> None:
        self.connection, self.rowcount, self.lastrowid = connection, -1, 0
        self.description: list[tuple[str | None, ...]] | None = None
        self._rows: Iterator[Row] = iter(())

    def execute(self, sql: str, parameters: Parameters = ()) -> Self:
        self.close()
        self.connection._run(lambda: self._execute(sql, parameters))
        return self

    def _execute(self, sql: str, parameters: Parameters) -> None:
        client, check, statement = self.connection._client, self.connection._check, self.connection._prepare(sql)
        try:
            for index, value in enumerate(_values(statement, parameters), 1):
                check(_bind(statement, index, value))
            status = check(_c.dqlite_client_step(statement))
            columns, rows = range(_c.dqlite_client_column_count(statement)), []
            while status == _ROW:
                rows.append(tuple(_column(statement, index) for index in columns))
                status = check(_c.dqlite_client_step(statement))
            names = [_c.dqlite_client_column_name(statement, index).decode() for index in columns]
        finally:
            self.connection._put_back(sql, statement)
        self.description, self._rows = [(name, *[None] * 6) for name in names] or None, iter(rows)
        self.rowcount = len(rows) if names else _c.dqlite_client_changes(client)
        self.lastrowid = _c.dqlite_client_last_insert_rowid(client)

    def executemany(self, sql: str, rows: Iterable[Parameters]) -> Self:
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


def _free(client: c_void_p, statements: dict[str, c_void_p]) -> None:
    for statement in statements.values():
        _c.dqlite_client_finalize(statement)
    _c.dqlite_client_close(client)


def _values(statement: c_void_p, parameters: Parameters) -> Sequence[Value]:
    count = _c.dqlite_client_parameter_count(statement)
    if isinstance(parameters, Mapping):
        names = [_c.dqlite_client_parameter_name(statement, index + 1) for index in range(count)]
        if None in names:
            raise ProgrammingError("a mapping needs parameters with names, such as :id")
        try:
            return [parameters[name[1:].decode()] for name in names]
        except KeyError as error:
            raise ProgrammingError(f"the parameter {error} has no value") from None
    if isinstance(parameters, set | frozenset) or len(values := list(parameters)) != count:
        raise ProgrammingError(f"the statement needs a mapping, or a sequence of {count} values")
    return values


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
