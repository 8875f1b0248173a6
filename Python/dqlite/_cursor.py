"""Cursors and their rows."""

from __future__ import annotations

import contextlib
import functools
import itertools
import operator
import sqlite3
import time
import weakref
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Self

from ._drops import DroppedTable, follow_rename, may_commit
from ._errors import Error, OperationalError, Outcome, ProgrammingError
from ._many import ManyRuns, run_in_pages
from ._statement import CHANGING_VERBS, Parameters, Statement, first_word, values_for

if TYPE_CHECKING:
    from ._connection import Connection
    from ._library import BatchResult

RowFactory = Callable[["Cursor", tuple[Any, ...]], object]
_WATCHED_VERBS = frozenset(["ALTER", "COMMIT", "END", "PRAGMA"])


def _widen(error: Error, outcome: Outcome) -> Error:
    """Lets the outcome of an error cover what its call has done before the failing step."""
    error.outcome, error.is_temporary, error.is_overload = outcome, False, False
    return error


def _may_be_about_sql(error: Error) -> bool:
    return (error.sqlite_errorcode or 0) & 0xFF in (sqlite3.SQLITE_ERROR, sqlite3.SQLITE_AUTH, sqlite3.SQLITE_TOOBIG)


def invalid_text(cause: UnicodeDecodeError, outcome: Outcome) -> Error:
    return _widen(OperationalError(f"a TEXT value is not UTF-8 ({cause}); select it with CAST(... AS BLOB)"), outcome)


class Transaction:
    """The state of a transaction that its cursors need."""

    has_written = holds_lock = is_rolled_back = False
    dropped_tables: tuple[DroppedTable, ...] = ()
    _remainders: weakref.WeakSet[Statement] | None = None

    def add(self, remainder: Statement) -> None:
        if self._remainders is None:
            self._remainders = weakref.WeakSet()
        self._remainders.add(remainder)

    def remove(self, remainder: Statement) -> None:
        if self._remainders is not None:
            self._remainders.discard(remainder)

    def abandon_queries(self) -> None:
        """Call this before a rollback, which would otherwise receive rows that no cursor returns."""
        self.is_rolled_back = True
        for remainder in list(self._remainders or ()):
            remainder.handle.reset()


class Cursor:
    """Runs statements, and reads their rows. A query of any length needs constant memory."""

    arraysize: int = 1
    description: tuple[tuple[str, None, None, None, None, None, None], ...] | None = None
    lastrowid: int | None = None
    rowcount: int = -1

    _is_in_executemany = False
    # Tells the results of this cursor apart.
    _statement_count = 0
    # The rows that have arrived, with the next one last.
    _rows: list[tuple[Any, ...]]
    # A query whose rows do not fit into one fetch. Dropping it cancels it. That runs no Python code, because Python
    # would discard the exception of a signal handler there.
    _remainder: Statement | None = None
    # The context in which the query has started.
    _run: object = None
    _transaction: Transaction | None = None
    _follows_write = _has_given_row = False
    # Whether a failed fetch has lost rows, so that the end of the others is not the end of the result.
    _has_lost_rows = False
    _columns: _Columns | None = None

    def __init__(self, connection: Connection, /) -> None:
        self.connection = connection
        self.row_factory = connection.row_factory
        self._rows = []
        # Each row reads this, which is slower for an attribute of the class.
        self._is_closed = False

    def execute(self, sql: str, parameters: Parameters = (), /) -> Self:
        """Runs one statement, with a sequence of values for `?`, or a mapping for names such as `:id`."""
        connection = self.connection
        with connection._lock:
            if not (statement := self._prepare(sql)):
                if not isinstance(parameters, Mapping) and len(parameters):
                    raise ProgrammingError("the SQL has no statement, and so no parameters")
                return self
            may_begin = not statement.has_compiled and not connection._client.transaction_state()
            try:
                if statement.verb in _WATCHED_VERBS:
                    self._watch_keys(statement)
                self._rows, has_more, changes, self.lastrowid = self._start(statement, parameters)
                self.description = statement.handle.description()
                if has_more:
                    self._remainder = statement
                    if self._transaction:
                        self._transaction.add(self._remainder)
            except Error as error:
                self._prefer_error_of_sql(statement, error, may_begin)
                raise
            finally:
                if not self._remainder:
                    connection._put_back(statement)
            self._rows.reverse()
            if statement.verb in CHANGING_VERBS:
                self.rowcount = changes
        return self

    def executemany(self, sql: str, parameters: Iterable[Parameters], /) -> Self:
        """Runs an INSERT, UPDATE, DELETE, or REPLACE for each item. After an error, earlier items keep their effect."""
        return self._execute_many(sql, functools.partial(self._run_each, parameters))

    def executescript(self, script: str, /) -> Self:
        """Runs statements without parameters. As in sqlite3, this first commits, unless `autocommit` is set."""
        connection = self.connection
        with connection._lock:
            self._clear()
            has_statements = bool(first_word(script))
            commits = not isinstance(connection.autocommit, bool) and not connection._run and connection.in_transaction
            if commits:
                with self._before(script):
                    connection.commit()
            try:
                if connection._transaction and connection._transaction.dropped_tables and may_commit(script):
                    connection._check_drops()
                connection._note_keys(script)
                with self._before(script):
                    connection._begin_for("")
                if has_statements:
                    connection._client.run_script(script)
            except Error as error:
                if commits:
                    _widen(error, "committed")
                connection._note(error, may_commit=True)
                raise
            finally:
                # The script may have begun a transaction, and written in it.
                if connection._has_open_transaction():
                    connection._begin_for("")
                # It may also have ended the one that had the lock.
                if connection._transaction:
                    connection._transaction.holds_lock = False
        return self

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Any:
        connection, transaction = self.connection, self._transaction
        # _has_rows() takes the lock, which costs more than the row. It has nothing to do unless one of these holds.
        if (
            not self._rows or self._is_closed or connection._is_closed or self._run is not connection._run
            or (transaction is not None and transaction.is_rolled_back)
        ) and not self._has_rows():
            raise StopIteration
        self._has_given_row = True
        return self.row_factory(self, self._rows.pop()) if self.row_factory else self._rows.pop()

    def fetchone(self) -> Any:
        return next(self, None)

    def fetchmany(self, size: int | None = None) -> list[Any]:
        return list(itertools.islice(self, self.arraysize if size is None else size))

    def fetchall(self) -> list[Any]:
        """Returns the remaining rows. If those are all, a query outside a transaction survives a failover."""
        rows: list[Any] = []
        try:
            self._take_all(rows)
            return [self.row_factory(self, row) for row in rows] if self.row_factory else rows
        except BaseException:
            if rows:
                self._lose_rows()
            raise

    def close(self) -> None:
        self._is_closed, self._rows, self._remainder = True, [], None

    def setinputsizes(self, sizes: object, /) -> None:
        """Does nothing, as DB-API allows."""

    def setoutputsize(self, size: object, column: object = None, /) -> None:
        """Does nothing, as DB-API allows."""

    def _check_open(self) -> None:
        if self._is_closed or self.connection._is_closed:
            raise ProgrammingError(f"the {'cursor' if self._is_closed else 'connection'} is closed")
        if self._is_in_executemany:
            raise ProgrammingError("the parameters of executemany() cannot use its own cursor; give them another one")

    def _clear(self) -> None:
        self._check_open()
        self.connection._check_caller()
        self._statement_count += 1
        self._rows, self._remainder, self.description, self.rowcount = [], None, None, -1
        self._has_given_row = self._has_lost_rows = self.connection._is_interrupted = False

    def _prepare(self, sql: str) -> Statement | None:
        """Returns None if nothing is left to do."""
        self._clear()
        connection = self.connection
        if statement := connection._statements.pop(sql, None):
            return statement
        return Statement(connection._client, sql) if first_word(sql) else None

    def _prefer_error_of_sql(self, statement: Statement, error: Error, may_have_begun: bool) -> None:
        """sqlite3 compiles SQL before it begins a transaction, or counts values. Only an error needs that order."""
        connection = self.connection
        if connection._owns(error):
            is_unclear = may_have_begun and _may_be_about_sql(error) and connection._has_open_transaction()
        else:
            is_unclear = isinstance(error, ProgrammingError) and error._origin is None
        if is_unclear:
            self._compile(statement, may_have_begun)

    def _compile(self, statement: Statement, may_have_begun: bool) -> None:
        """Raises the error of invalid SQL, and then ends the transaction that was begun for it."""
        if statement.has_compiled:
            return
        connection = self.connection
        connection._check_caller()
        try:
            statement.handle.compile()
        except Error as error:
            if may_have_begun and connection._owns(error):
                connection.rollback()
            raise error from None
        statement.has_compiled = True

    @contextlib.contextmanager
    def _before(self, sql: str) -> Iterator[None]:
        """Surrounds a step that must succeed before the SQL is sent."""
        try:
            yield
        except Error as error:
            if self.connection._owns(error):
                self.connection._client.note_unsent(sql)
            raise

    def _watch_keys(self, statement: Statement) -> None:
        connection = self.connection
        if statement.verb == "PRAGMA":
            connection._note_keys(statement.sql)
        elif statement.verb != "ALTER":
            connection._check_drops()
        elif connection._transaction:
            follow_rename(connection._transaction.dropped_tables, statement.sql)

    def _insert_many(self, sql: str, parameters: Sequence[Parameters], page_size: int) -> Self:
        """Like `executemany`, but keeps the rows of RETURNING in the order of the items, and runs pages of them."""
        rows: list[tuple[Any, ...]] = []

        def run(statement: Statement) -> Iterator[int]:
            def run_alone(values: Parameters) -> BatchResult:
                returned, _, changes, rowid = self._start(statement, values, True)
                return returned, statement.handle.description(), changes, rowid

            for result in run_in_pages(self.connection, statement, parameters, page_size, run_alone):
                returned, self.description, changes, self.lastrowid = result
                rows.extend(returned)
                yield changes

        with self.connection._lock:
            self._execute_many(sql, run)
            return self._show((rows, self.description, self.rowcount, self.lastrowid or 0))

    def _execute_many(self, sql: str, run: Callable[[Statement], Iterator[int]]) -> Self:
        """`run` yields the number of changed rows whenever some items have succeeded."""
        connection = self.connection
        with connection._lock:
            statement = self._prepare(sql)
            if not statement or statement.only_reads or statement.verb not in (*CHANGING_VERBS, "WITH"):
                raise ProgrammingError("executemany() can run only INSERT, UPDATE, DELETE, or REPLACE")
            total, has_run, has_committed = 0, False, False
            may_begin = not connection._client.transaction_state()
            try:
                self._is_in_executemany = True
                for changes in run(statement):
                    total += changes
                    has_run = statement.has_compiled = True
                    has_committed = has_committed or not connection._client.transaction_state()
            except Error as error:
                if has_committed:
                    _widen(error, "committed")
                elif has_run and connection._has_open_transaction():
                    _widen(error, "unknown")
                    connection._note(error, may_commit=False)
                self._prefer_error_of_sql(statement, error, may_begin)
                raise
            else:
                # There may have been no item.
                self._compile(statement, may_begin)
            finally:
                self._is_in_executemany = False
                connection._put_back(statement)
            if statement.verb in CHANGING_VERBS:
                self.rowcount = total
        return self

    def _run_each(self, parameters: Iterable[Parameters], statement: Statement) -> Iterator[int]:
        connection = self.connection
        items = connection._iterate(parameters)
        # An iterator would lose the items that were read ahead of an error.
        if type(parameters) not in (list, tuple):
            connection._begin_for(statement.verb)
            return (self._start(statement, item)[2] for item in items)
        # If BEGIN waits for the lock, the first row need not do that alone. A TEMP table needs no lock.
        locks = operator.length_hint(items) > 1 and not connection._client.may_have_temporary()
        connection._begin_for(statement.verb, locks=locks)
        return ManyRuns(connection, statement, lambda row: self._start(statement, row, True)[2]).run(items)

    def _show(self, result: BatchResult) -> Self:
        """Makes this the cursor of a statement in a batch."""
        self._rows, self.description, self.rowcount, self.lastrowid = result
        self._rows.reverse()
        self._run = self.connection._run
        self._transaction = self.connection._transaction if self.connection.in_transaction else None
        self._follows_write = True
        return self

    def _start(
        self, statement: Statement, parameters: Any, is_adapted: bool = False
    ) -> tuple[list[tuple[Any, ...]], bool, int, int]:
        """Runs a statement. Only a query that writes nothing can have more rows afterward."""
        connection = self.connection
        # Another greenlet can begin a write() while executemany() waits for its next item.
        connection._check_caller()
        self._run = connection._run
        try:
            self._transaction = transaction = connection._begin_for(statement.verb, statement.only_reads)
            self._follows_write = transaction is not None and transaction.has_written
            values = parameters if is_adapted else values_for(statement.names, parameters)
            if connection._writes:
                raise ProgrammingError(
                    "a function in optimistic() cannot read its own writes; run all queries before the first add()")
            # The library ignores an interrupt between two of its calls.
            if connection._is_interrupted:
                raise OperationalError("interrupted")
            try:
                takes_lock = connection._begin_mode(statement.verb)
                rows, has_more, changes, rowid = statement.handle.start(values, takes_lock)
                while has_more and not statement.only_reads:
                    further, has_more, changes, rowid = statement.handle.fetch()
                    rows += further
            except UnicodeDecodeError as cause:
                # This lets a write finish.
                statement.handle.reset()
                outcome: Outcome = "unknown" if transaction else "committed"
                raise invalid_text(cause, "not committed" if statement.only_reads else outcome) from None
            statement.has_compiled = True
            if transaction and not transaction.holds_lock and statement.verb in CHANGING_VERBS:
                transaction.holds_lock = not connection._client.may_have_temporary()
            return rows, has_more, changes, rowid
        except BaseException as error:
            with contextlib.suppress(Error):
                statement.handle.reset()
            if isinstance(error, Error):
                connection._note(error, may_commit=statement.verb not in CHANGING_VERBS)
            raise

    def _take_all(self, rows: list[tuple[Any, ...]]) -> None:
        """Moves the remaining rows into an empty list."""
        deadline = None
        while self._has_rows():
            rows += reversed(self._rows)
            self._rows = []
            if not self._remainder or self._has_given_row or self._transaction:
                continue
            with self.connection._lock:
                # After another statement, the query would no longer return the rows as of its start.
                if not (query := self._remainder).handle.is_arriving():
                    continue
                try:
                    self._fetch(query)
                except OperationalError as error:
                    deadline = deadline or time.monotonic() + self.connection._call_limit
                    if not (error.is_temporary and self.connection._owns(error) and time.monotonic() < deadline):
                        raise
                    rows.clear()
                    self._fetch(query)
                    # A library may have read the description, and would take the values for those of other columns.
                    if query.handle.description() != self.description:
                        self._lose_rows()
                        raise

    def _lose_rows(self) -> None:
        self._rows, self._remainder, self._has_lost_rows = [], None, True

    def _has_rows(self) -> bool:
        self._check_open()
        if not self._rows and not self._remainder:
            if self._has_lost_rows:
                raise OperationalError("an earlier fetch has failed, so the cursor lacks the rest of its rows")
            return False
        with self.connection._lock:
            if self._run is not self.connection._run and (self._run or self.connection._is_repeatable):
                # Otherwise, a run would get the rows of a failed one, or miss the rows that this has taken.
                raise ProgrammingError(
                    "a cursor cannot carry rows out of a function in write() or read(), or into a repeatable one; call "
                    "fetchall() first")
            if self._transaction and self._transaction.is_rolled_back and (self._follows_write or not self._rows):
                raise OperationalError("the transaction of this query was rolled back; fetch its rows before that")
            if not self._rows and self._remainder:
                self._fetch(self._remainder)
        return bool(self._rows)

    def _fetch(self, query: Statement) -> None:
        """Receives the next rows. Call this with the lock."""
        # After an error, the statement would start again.
        self._lose_rows()
        try:
            self._rows, has_more, _, _ = query.handle.fetch()
        except UnicodeDecodeError as cause:
            raise invalid_text(cause, "not committed") from None
        self._rows.reverse()
        if has_more:
            self._remainder = query
        else:
            if self._transaction:
                self._transaction.remove(query)
            self.connection._put_back(query)
        self._has_lost_rows = False


class _Columns:
    """The names of a result, which all its rows share."""

    def __init__(self, description: tuple[tuple[Any, ...], ...]) -> None:
        self.description = description
        self.names: list[str] = [column[0] for column in description]
        # Has each name as it is, and in lowercase. If several differ only in case, the first column counts.
        self.indexes: dict[str, int] = {}
        for index, name in enumerate(self.names):
            self.indexes[name] = self.indexes.setdefault(name.lower(), index)


@Sequence.register
class Row:
    """A row factory like sqlite3.Row: a column can be selected by its index, or by its name in any case."""

    __slots__ = "_columns", "_values"

    def __init__(self, cursor: Cursor, values: tuple[Any, ...], /) -> None:
        description = cursor.description or ()
        columns: _Columns | None = getattr(cursor, "_columns", None)
        if columns is None or columns.description is not description:
            columns = _Columns(description)
            if isinstance(cursor, Cursor):
                cursor._columns = columns
        self._columns = columns
        self._values = values

    def keys(self) -> list[str]:
        return self._columns.names.copy()

    def __getitem__(self, key: int | slice | str) -> Any:
        if not isinstance(key, str):
            return self._values[key]
        try:
            return self._values[self._columns.indexes[key]]
        except KeyError:
            if (index := self._columns.indexes.get(key.lower())) is None:
                raise IndexError(f"the row has no column {key}") from None
            return self._values[index]

    def __iter__(self) -> Iterator[Any]:
        return iter(self._values)

    def __len__(self) -> int:
        return len(self._values)

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, Row):
            return False
        return (self._columns.description, self._values) == (other._columns.description, other._values)

    def __hash__(self) -> int:
        return hash((self._columns.description, self._values))

    def __repr__(self) -> str:
        return f"Row({', '.join(f'{name}={value!r}' for name, value in zip(self.keys(), self, strict=True))})"
