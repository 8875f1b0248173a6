"""Connections and their transactions."""

import functools
import itertools
import os
import threading
import weakref
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextvars import ContextVar
from types import CoroutineType, GeneratorType, TracebackType
from typing import Final, Literal, Self, TypeVar, overload

from . import _drops, _errors, _library
from ._batch import Batch
from ._cursor import Cursor, RowFactory, Transaction, invalid_text
from ._errors import NotSupportedError, ProgrammingError
from ._statement import CHANGING_VERBS, Parameters, Statement
from ._values import adapt

T = TypeVar("T")
C = TypeVar("C", bound=Cursor)
Path = str | os.PathLike[str]

LEGACY_TRANSACTION_CONTROL: Final = -1
_DEFAULT_TIMEOUT = 5.0
_numbers = itertools.count()
_LONGEST_MS = 2**31 - 1
# SQLite rejects these in a transaction, or lets them last only until its end.
_NEVER_BEGIN = frozenset(["BEGIN", "PRAGMA", "VACUUM"])
# The calls of write(), read(), and optimistic() inside which the current thread or greenlet runs.
_calls = ContextVar[tuple[object, ...]]("calls", default=())


class Connection:
    """A connection to one database of a cluster. It finds the leader when a call first needs it.

    Threads can share a connection, and then share its transaction. Their calls run one at a time, and `write` or `read`
    counts as one call. The child of a fork() gets a session of its own.

    addresses: The nodes, as a sequence or separated by commas.
    timeout: The limit for each call in seconds, including its wait for a leader or for the write lock. With 0, a call
        does not wait for the lock, and has the default limit for everything else.
    setup: SQL that runs at the start of each session, and so again after a failover.
    isolation_level, autocommit, cached_statements: As in sqlite3.
    check_same_thread: Has no effect, because any thread may use a connection.
    tls_certificate, tls_key, tls_ca: The paths of PEM files.
    tls_server_name: The name that the nodes' certificates must have, instead of the hosts of their addresses.
    """

    Warning, Error, InterfaceError = _errors.Warning, _errors.Error, _errors.InterfaceError
    DatabaseError, DataError, OperationalError = _errors.DatabaseError, _errors.DataError, _errors.OperationalError
    IntegrityError, InternalError = _errors.IntegrityError, _errors.InternalError
    ProgrammingError, NotSupportedError = _errors.ProgrammingError, _errors.NotSupportedError

    def __init__(
        self, addresses: str | Sequence[str], database: str, *, timeout: float = _DEFAULT_TIMEOUT, setup: str = "",
        isolation_level: str | None = "", autocommit: bool | Literal[-1] = LEGACY_TRANSACTION_CONTROL,
        cached_statements: int = 128, tls_certificate: Path | None = None, tls_key: Path | None = None,
        tls_ca: Path | None = None, tls_server_name: str | None = None, check_same_thread: bool = True,
    ) -> None:
        if cached_statements < 0:
            raise ValueError(f"cached_statements is {cached_statements}, but must not be negative")
        self.row_factory: RowFactory | None = None
        self._lock = threading.RLock()
        # The idle statements, with the least recently used one first. A cursor takes out the one that it runs.
        self._statements: dict[str, Statement] = {}
        self._cache_size = cached_statements
        self._transaction: Transaction | None = None
        # An object that stands for the current run of a function in write() or read().
        self._run: object = None
        # An object that stands for the outermost call of such a function, in `_calls`.
        self._call: object = None
        # Whether that call may run its function again.
        self._is_repeatable = False
        # How often an outermost function has begun to run.
        self._run_count = 0
        # The iterators that executemany() has read in that call, each with that count. An iterator need not be hashable
        # or allow weak references, so a key has its ID, and the value keeps that ID from being used again.
        self._iterators: dict[tuple[int, int], tuple[int, object]] = {}
        # The number of `with` blocks that have begun and not ended.
        self._block_count = 0
        # The batch of the running function in optimistic().
        self._writes: Batch | None = None
        # Errors whose calls may have left changes in the open transaction, and that no commit can have followed. A
        # strong reference would form a cycle with the traceback, and keep a dropped connection open.
        self._open_errors: list[weakref.ref[_errors.Error]] = []
        self._is_closed = self._is_interrupted = False
        # Whether foreign keys would be on in sqlite3 too.
        self._has_asked_for_keys = _drops.turns_keys_on(setup)
        addresses = addresses if isinstance(addresses, str) else ",".join(addresses)
        self._waits_for_lock = timeout != 0
        # The timeout of the call ends the wait for the write lock.
        setup = f"PRAGMA busy_timeout = {_LONGEST_MS if self._waits_for_lock else 0}; {setup}"
        self._number = next(_numbers)
        make_error = functools.partial(_errors.make_error, self._number)
        self._client = _library.Client(addresses, database, setup, self._waits_for_lock, make_error, adapt)
        self.timeout, self.isolation_level, self.autocommit = timeout, isolation_level, autocommit
        if (tls_certificate, tls_key, tls_ca, tls_server_name) != (None,) * 4:
            if tls_certificate is None or tls_key is None or tls_ca is None:
                raise ProgrammingError("TLS needs tls_certificate, tls_key, and tls_ca")
            # Later connections read the files again, perhaps after a change of the directory.
            certificate, key, ca = (os.fsencode(os.path.abspath(path)) for path in (tls_certificate, tls_key, tls_ca))
            self._client.set_tls(certificate, key, ca, tls_server_name)
        _connections.add(self)

    @property
    def timeout(self) -> float:
        """The limit for each call in seconds."""
        return self._timeout

    @timeout.setter
    def timeout(self, seconds: float) -> None:
        if seconds != 0 and not 1 <= seconds * 1000 <= _LONGEST_MS:
            raise ValueError(f"timeout is {seconds}, but must be 0, or from 0.001 to {_LONGEST_MS // 1000} seconds")
        if (seconds != 0) != self._waits_for_lock:
            raise ValueError("timeout cannot change to 0 or from 0; open another connection")
        with self._lock:
            self._timeout = seconds
            self._client.set_timeout(round(self._call_limit * 1000))

    @property
    def isolation_level(self) -> str | None:
        """The kind of transaction that INSERT, UPDATE, DELETE, and REPLACE begin. With None, they begin none."""
        return self._isolation_level

    @isolation_level.setter
    def isolation_level(self, level: str | None) -> None:
        if level is not None and (level := str.upper(level)) not in ("", "DEFERRED", "IMMEDIATE", "EXCLUSIVE"):
            raise ValueError(f"isolation_level is {level!r}, but must be None, '', DEFERRED, IMMEDIATE, or EXCLUSIVE")
        self._isolation_level = level
        if level is None:
            self.commit()

    @property
    def autocommit(self) -> bool | Literal[-1]:
        """With False, all statements but PRAGMA and VACUUM begin a transaction. With True, only BEGIN does."""
        return self._autocommit

    @autocommit.setter
    def autocommit(self, mode: bool | Literal[-1]) -> None:
        if mode is True:
            self.commit()
        elif mode is not False and mode != LEGACY_TRANSACTION_CONTROL:
            raise ValueError(f"autocommit is {mode!r}, but must be True, False, or LEGACY_TRANSACTION_CONTROL")
        self._autocommit = mode

    @property
    def text_factory(self) -> type[str]:
        """Always `str`. Setting anything else raises NotSupportedError."""
        return str

    @text_factory.setter
    def text_factory(self, factory: object) -> None:
        if factory is not str:
            raise NotSupportedError("text_factory can only be str; for bytes, select the value with CAST(... AS BLOB)")

    @property
    def in_transaction(self) -> bool:
        """True if a transaction is open, or if one is lost and needs `rollback`."""
        with self._lock:
            return self._client.transaction_state() != 0

    @overload
    def cursor(self) -> Cursor: ...
    @overload
    def cursor(self, factory: Callable[[Self], C]) -> C: ...
    def cursor(self, factory: Callable[[Self], Cursor] = Cursor) -> Cursor:
        self._check_open()
        return factory(self)

    def execute(self, sql: str, parameters: Parameters = (), /) -> Cursor:
        return Cursor(self).execute(sql, parameters)

    def executemany(self, sql: str, parameters: Iterable[Parameters], /) -> Cursor:
        """Sends a list or a tuple in a transaction as batches, each of which may take the sum of its rows' timeouts."""
        return Cursor(self).executemany(sql, parameters)

    def executescript(self, script: str, /) -> Cursor:
        return Cursor(self).executescript(script)

    def executebatch(self, batch: Batch, /) -> list[Cursor]:
        """Runs all statements or none, in one round trip, and returns a cursor with the results of each.

        Outside a transaction, the batch commits by itself, and survives a failover. Inside one, it uses a savepoint. In
        a `with` block, a batch that may write begins a transaction if an INSERT would.
        """
        if not isinstance(batch, Batch):
            raise TypeError(f"executebatch() needs a dqlite.Batch, not {type(batch).__name__}")
        with self._lock:
            self._check_open()
            self._check_caller()
            # After a query of the batch, its writes could no longer wait for the lock.
            locks = self._block_count > 0 and not batch._only_reads
            results = self._run_batch(batch._statements, "INSERT" if locks else "", locks)
            return [Cursor(self)._show(result) for result in results]

    def commit(self) -> None:
        """Commits the transaction, if there is one. After an error, it remains, so commit again or roll back."""
        with self._lock:
            self._check_outside_of_function("commit")
            self._open_errors.clear()
            if self._client.transaction_state():
                self._check_drops()
                self._client.commit()

    def rollback(self) -> None:
        """Rolls back the transaction, if there is one. This succeeds even if the leader has failed."""
        with self._lock:
            self._check_outside_of_function("roll back")
            if self._client.transaction_state():
                if self._transaction:
                    self._transaction.abandon_queries()
                self._client.rollback()
                self._note_rollback()

    def __enter__(self) -> Self:
        with self._lock:
            self._check_open()
            self._check_caller()
            if self._run:
                raise ProgrammingError("a function in write() or read() cannot use `with connection`; nest a write()")
        # No call follows, after which a signal handler could raise an exception.
        self._block_count += 1
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, _: TracebackType | None) -> None:
        """Commits, or rolls back after an exception. As in sqlite3, the connection stays open."""
        self._block_count -= 1
        with self._lock:
            try:
                if kind is None:
                    self.commit()
            finally:
                if not self._is_closed:
                    self.rollback()

    def write(self, function: Callable[[Self], T], /, *, repeatable: bool = False) -> T:
        """Takes the write lock, calls `function` with this connection, commits, and returns the function's result.

        This calls the function at most once. If the leader crashes meanwhile, it raises a temporary OperationalError,
        and stores nothing. Any other exception rolls back, and arrives unchanged. Inside another `write`, this uses a
        savepoint, and ignores `repeatable`.

        repeatable: Your promise that the function can start over, because it has no side effects and uses up no
            iterator or file from outside. After a crash, this then calls it again. It never commits twice.
        """
        return self._transact(function, "write", repeatable)[0]

    def read(self, function: Callable[[Self], T], /, *, repeatable: bool = False) -> T:
        """Like `write`, but takes no lock. The function can run only SELECT or VALUES, and sees one snapshot."""
        return self._transact(function, "read", repeatable)[0]

    def optimistic(self, function: Callable[[Self, Batch], T], /, *, repeatable: bool) -> tuple[T, list[Cursor]]:
        """Calls `function(snapshot, writes)` without the write lock. It runs queries, and then adds to the batch.

        In one round trip, the leader then checks that each query still has the same result, and commits the batch.
        Returns the function's result, and a cursor for each write. Inside `write`, the function runs once, in that
        transaction.

        repeatable: As for `write`. If a result has changed, True calls the function again with the lock, and False
            raises a temporary OperationalError.
        """
        def call(_: Self) -> T:
            self._writes = Batch()
            return function(self, self._writes)

        with self._lock:
            value, results = self._transact(call, "optimistic", repeatable)
            return value, [Cursor(self)._show(result) for result in results]

    def reset_session(self) -> None:
        """Rolls back, and replaces the session with one that has only the `setup`, and none of the later PRAGMAs."""
        with self._lock:
            self.rollback()
            self._client.reset_session()

    def interrupt(self) -> None:
        """Stops the running call, if there is one. Any thread may call this."""
        self._is_interrupted = True
        self._client.interrupt()

    def close(self) -> None:
        """Closes the connection, which rolls back its transaction."""
        with self._lock:
            if self._run:
                # SQLAlchemy does this after Ctrl-C. The end of _transact() closes the client.
                self._client.interrupt()
            else:
                self._client.close()
            self._is_closed = True
            self._statements.clear()

    def _transact(
        self, function: Callable[[Self], T], kind: Literal["write", "read", "optimistic"], repeatable: bool
    ) -> "tuple[T, list[_library.BatchResult]]":
        results: list[T] = []
        failures: list[Exception] = []

        def run() -> list[bytes] | None:
            results.clear()
            failures.clear()
            self._run, self._open_errors = object(), []
            if not outer_run:
                self._transaction = None
                self._run_count += 1
            try:
                results.append(_check_result(function(self)))
                if not outer_run:
                    self._check_drops()
            except Exception as failure:
                # A signal handler has raised this, for example to enforce a time limit.
                if self._client.was_signaled():
                    raise
                failures.append(failure)
                return None
            return self._writes._statements if self._writes else []

        with self._lock:
            self._check_open()
            self._check_caller()
            outer_run, outer_errors, outer_writes = self._run, self._open_errors, self._writes
            if not outer_run:
                self._call = object()
                self._is_repeatable = repeatable
            token = _calls.set((*_calls.get(), self._call))
            try:
                try:
                    outputs = self._client.transact(run, kind, repeatable)
                except _errors.Error as error:
                    # The function's exception may be only a consequence, but its traceback shows where that was.
                    if failures and not error.__context__:
                        error.__context__ = failures[0]
                    raise
                except UnicodeDecodeError as cause:
                    raise invalid_text(cause, "unknown" if outer_run else "committed") from None
                if failures:
                    self._note_rollback()
                    raise failures[0]
            finally:
                # This comes before any call, because a signal handler can raise an exception after each call.
                self._run, self._open_errors, self._writes = outer_run, outer_errors, outer_writes
                if not outer_run:
                    self._iterators = {}
                _calls.reset(token)
                # The traceback refers to these frames, and a cycle would keep a dropped connection open.
                failures.clear()
                if self._is_closed:
                    self.close()
        return results[0], outputs

    def _note_rollback(self) -> None:
        while self._open_errors:
            if error := self._open_errors.pop()():
                error.outcome = "not committed"

    def _check_open(self) -> None:
        if self._is_closed:
            raise ProgrammingError("the connection is closed")

    def _check_caller(self) -> None:
        """Keeps other greenlets out of a function's transaction. A lock from before gevent's patch lets them pass.

        Call this with the lock.
        """
        if self._run and self._call not in _calls.get():
            raise ProgrammingError(
                "another greenlet is running write() or read() on this connection; give each greenlet its own, or "
                "open the connection after monkey.patch_all()")

    def _check_outside_of_function(self, action: str) -> None:
        self._check_caller()
        if self._run:
            raise ProgrammingError(f"a function in write() or read() cannot {action}; return, or raise an exception")

    @property
    def _call_limit(self) -> float:
        """The seconds that a call may take."""
        return self._timeout or _DEFAULT_TIMEOUT

    @property
    def _is_in_function(self) -> bool:
        """True while write() or read() runs its function, and so owns the transaction."""
        return self._run is not None

    @property
    def _has_written(self) -> bool:
        """True if a transaction is open or lost, and has run a statement that may write."""
        return self._transaction is not None and self._transaction.has_written and self.in_transaction

    @property
    def _has_only_read(self) -> bool:
        """True if a transaction is open or lost, and has run nothing but queries."""
        if self._is_closed or not self._transaction:
            return False
        return not self._transaction.has_written and self.in_transaction

    def _take_lock(self) -> None:
        """Takes the write lock, in a new transaction if none is open. In write() and read(), this does nothing."""
        with self._lock:
            self._check_open()
            self._check_caller()
            if self._run or self._holds_lock:
                return
            if not self._client.transaction_state():
                self.execute("BEGIN IMMEDIATE")
                return
            # SQL has no statement that only takes the lock. This one is a write, but changes no row and no count.
            self.execute("PRAGMA incremental_vacuum(1)")
            if self._transaction:
                self._transaction.holds_lock = True

    def _suspend_keys_for(self, sql: str) -> bool:
        """Turns foreign keys off if the SQL is a DROP TABLE that needs this. If so, call `_resume_keys` after it."""
        with self._lock:
            return _drops.suspend_keys(self, sql)

    def _resume_keys(self) -> None:
        with self._lock:
            _drops.resume_keys(self)

    # The rest is for cursors, which hold the lock.

    @property
    def _holds_lock(self) -> bool:
        """True if the open transaction is known to hold the write lock."""
        if not self._has_open_transaction():
            return False
        return self._client.has_begun_with_lock() or (self._transaction is not None and self._transaction.holds_lock)

    def _run_batch(self, statements: list[bytes], verb: str, locks: bool = False) -> "list[_library.BatchResult]":
        """Runs a batch, which begins a transaction like a statement with this first word."""
        try:
            self._begin_for(verb, locks=locks)
            return self._client.run_batch(statements)
        except _errors.Error as error:
            self._note(error, may_commit=False)
            raise
        except UnicodeDecodeError as cause:
            raise invalid_text(cause, "unknown" if self.in_transaction else "committed") from None

    def _note_keys(self, sql: str) -> None:
        # In a transaction, the PRAGMA only undoes an earlier one.
        if _drops.turns_keys_on(sql) and not self.in_transaction:
            self._has_asked_for_keys = True

    def _check_drops(self) -> None:
        """Call this before a commit."""
        if self._transaction and self._transaction.dropped_tables and self._has_open_transaction():
            for table in self._transaction.dropped_tables:
                table.check(self)

    def _iterate(self, items: Iterable[T]) -> Iterator[T]:
        """Refuses an iterator that an earlier run of a repeatable function has passed to executemany()."""
        iterator = iter(items)
        if self._run and self._is_repeatable and type(items) not in (list, tuple):
            # A cursor starts over with each statement.
            key = id(iterator), iterator._statement_count if isinstance(iterator, Cursor) else 0
            count, _ = self._iterators.setdefault(key, (self._run_count, iterator))
            if count != self._run_count:
                raise ProgrammingError(
                    "the function has had to start over, but an earlier run has read this iterator; pass a list to "
                    "executemany(), create the iterator and its source in the function, or set repeatable=False")
        return iterator

    def _put_back(self, statement: Statement) -> None:
        statements = self._statements
        statements[statement.sql] = statement
        if len(statements) > self._cache_size:
            del statements[next(iter(statements))]

    def _begin_mode(self, verb: str) -> bool | None:
        """Returns whether the BEGIN for a statement with this first word takes the lock, or None if it needs none."""
        if self._autocommit is False:
            if verb in _NEVER_BEGIN:
                return None
        elif self._autocommit is True or verb not in CHANGING_VERBS or self._isolation_level is None:
            return None
        return self._isolation_level in ("IMMEDIATE", "EXCLUSIVE")

    def _begin_for(self, verb: str, only_reads: bool = False, locks: bool = False) -> Transaction | None:
        """Begins a transaction if a statement with this first word needs one, and returns the open transaction.

        With `locks`, a new transaction takes the write lock at each isolation level.
        """
        if self._open_errors and not self._run:
            self._open_errors.clear()
        if not self._client.transaction_state():
            self._transaction = None
            if (takes_lock := self._begin_mode(verb)) is None:
                return None
            self._client.begin(takes_lock or locks)
        self._transaction = transaction = self._transaction or Transaction()
        transaction.has_written |= not only_reads and verb not in ("SAVEPOINT", "RELEASE", "PRAGMA")
        return transaction

    def _note(self, error: _errors.Error, may_commit: bool) -> None:
        """Takes note of the error of a call. With `may_commit`, its SQL could have ended the transaction."""
        if self._run or (not may_commit and self._has_open_transaction()):
            if error.outcome == "unknown":
                self._open_errors = [*(other for other in self._open_errors if other()), weakref.ref(error)]
        elif isinstance(error, _errors.IntegrityError) and self._owns(error) and self._autocommit is not False:
            # The SQL has asked for this with OR ROLLBACK, so the program may go on, as in sqlite3.
            if self._has_lost_transaction():
                self.rollback()

    def _owns(self, error: _errors.Error) -> bool:
        """Returns whether the library has reported an error for this connection, so that its outcome applies."""
        return error._origin == self._number

    def _has_open_transaction(self) -> bool:
        return not self._is_closed and self._client.transaction_state() == _library.TRANSACTION_OPEN

    def _has_lost_transaction(self) -> bool:
        return self._client.transaction_state() == _library.TRANSACTION_LOST

    def _after_fork(self) -> None:
        if self._lock.acquire(blocking=False):
            self._lock.release()
        else:
            self._client.abandon()
            self._lock, self._run, self._writes = threading.RLock(), None, None


def _check_result(result: T) -> T:
    """Refuses a function whose body would run only after the commit. A generator expression is an ordinary result."""
    if isinstance(result, CoroutineType) or (isinstance(result, GeneratorType) and result.__name__ != "<genexpr>"):
        result.close()
        raise ProgrammingError("a function in write() or read() cannot be asynchronous, or a generator")
    return result


_connections = weakref.WeakSet[Connection]()


def _after_fork() -> None:
    for connection in list(_connections):
        connection._after_fork()


os.register_at_fork(after_in_child=_after_fork)
