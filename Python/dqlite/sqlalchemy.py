"""The dialect for `sqlite+dqlite://` in SQLAlchemy 2, and transactions of the ORM in a function.

See docs/sqlalchemy.md.
"""

from __future__ import annotations

import contextlib
import time
import weakref
from collections.abc import Callable, Iterator
from contextvars import ContextVar
from typing import Any, Generic, TypeVar, cast, overload

from sqlalchemy import URL, Connection, Engine, event, exc
from sqlalchemy.dialects.sqlite.base import SQLiteCompiler, SQLiteDialect
from sqlalchemy.engine.interfaces import ConnectArgsType, IsolationLevel
from sqlalchemy.orm import InstanceState, Mapper, Session, sessionmaker
from sqlalchemy.pool import PoolProxiedConnection

import dqlite

from ._statement import first_word, only_reads

__all__ = ["Dialect", "read", "write"]

T = TypeVar("T")
S = TypeVar("S", bound=Session)

_OPTIONS: dict[str, Callable[[str], object]] = {
    "timeout": float, "setup": str, "cached_statements": int, "tls_certificate": str, "tls_key": str, "tls_ca": str,
    "tls_server_name": str, "isolation_level": str, "check_same_thread": str,
}
_LEVELS: list[IsolationLevel] = ["READ UNCOMMITTED", "READ COMMITTED", "SERIALIZABLE", "AUTOCOMMIT"]
# At READ COMMITTED, these begin a transaction with the write lock. The connection itself begins one for an INSERT,
# UPDATE, DELETE, or REPLACE, which waits for the lock in any case, and so holds it for one round trip less.
_LOCKING_VERBS = frozenset(["ALTER", "CREATE", "DROP", "SAVEPOINT"])
# An execution option for a transaction that cannot commit a change, and so needs no savepoints.
_COMMITS_NOTHING = "dqlite_commits_nothing"
# An execution option for the end of a write(), whose COMMIT releases all savepoints.
_COMMITS_NEXT = "dqlite_commits_next"
_SESSION_OPTIONS = {"join_transaction_mode": "create_savepoint", "expire_on_commit": False, "close_resets_only": False}
# As in SQLite without a shared cache, READ UNCOMMITTED can be set and read back, but has no effect.
_levels = weakref.WeakKeyDictionary[dqlite.Connection, IsolationLevel]()


def _unwrap(connection: PoolProxiedConnection | dqlite.Connection) -> dqlite.Connection:
    return cast(dqlite.Connection, getattr(connection, "dbapi_connection", connection))


def _is_autocommit(connection: dqlite.Connection) -> bool:
    return connection.isolation_level is None or connection.autocommit is True


def _needs_savepoints(connection: Connection) -> bool:
    return not connection.get_execution_options().get(_COMMITS_NOTHING)


def _lock_if_needed(connection: dqlite.Connection, sql: str, context: Any) -> None:
    """Takes the write lock for with_for_update(), and begins the transaction of READ COMMITTED."""
    if _is_autocommit(connection):
        return
    locks = getattr(getattr(context, "compiled", None), "is_for_update", False)
    if not locks and _levels.get(connection) == "READ COMMITTED" and not connection.in_transaction:
        verb = first_word(sql)
        locks = verb in _LOCKING_VERBS or (verb == "WITH" and not only_reads(sql))
    if locks:
        _call(connection, connection._take_lock)


def _call(connection: dqlite.Connection, method: Callable[..., object], *arguments: object) -> None:
    """Makes a call, and does what the isolation level needs after a temporary error."""
    had_transaction = connection.in_transaction
    has_snapshot = connection.autocommit is False and not connection._is_in_function and connection._has_only_read
    try:
        method(*arguments)
    except dqlite.OperationalError as error:
        if error.is_temporary and has_snapshot:
            error.args = (f"{error}; this serializable transaction began with its first query, so use write(), or add "
                          "isolation_level=READ+COMMITTED to the options of the URL",)
        elif error.outcome == "not committed" and not had_transaction and _levels.get(connection) == "READ COMMITTED":
            # A write that has not got the lock leaves an empty transaction, in which queries would share a snapshot.
            connection.rollback()
        raise


def _drop(cursor: Any, sql: str, parameters: Any) -> None:
    """Alembic rebuilds a table by dropping it, and relies on the default of sqlite3, in which foreign keys are off."""
    has_suspended = cursor.connection._suspend_keys_for(sql)
    try:
        cursor.execute(sql, parameters)
    finally:
        if has_suspended and not cursor.connection._is_closed:
            cursor.connection._resume_keys()


def _level_in(url: URL) -> IsolationLevel | None:
    for name in url.normalized_query.get("isolation_level", ()):
        if (level := name.replace("_", " ").replace("+", " ").upper()) not in _LEVELS:
            raise exc.ArgumentError(f"isolation_level in the URL is {name}, but must be one of {', '.join(_LEVELS)}")
        return cast(IsolationLevel, level)
    return None


class _Compiler(SQLiteCompiler):
    """Notes with_for_update(), also in a subquery. SQLite has no SQL for it."""

    is_for_update = False

    def for_update_clause(self, select: object, **kw: object) -> str:
        self.is_for_update = True
        return ""


class Dialect(SQLiteDialect):
    """SQLite's dialect with real transactions.

    A serializable one begins with its first statement. At READ COMMITTED, it begins when it needs the write lock.
    """

    driver = "dqlite"
    statement_compiler = _Compiler
    supports_statement_cache = True
    returns_native_bytes = True
    # The RETURNING of an INSERT with many rows has no defined order, but a batch returns the rows of each statement.
    use_insertmanyvalues = False
    insert_executemany_returning = insert_executemany_returning_sort_by_parameter_order = True
    _url_level: IsolationLevel | None = None

    @classmethod
    def import_dbapi(cls) -> Any:
        return dqlite

    def create_connect_args(self, url: URL) -> ConnectArgsType:
        query = dict(url.normalized_query)
        addresses = list(query.pop("addresses", ()))
        has_half_address = bool(url.host) != bool(url.port)
        if url.host:
            addresses.insert(0, f"[{url.host}]:{url.port}" if ":" in url.host else f"{url.host}:{url.port}")
        # Some programs take the path of each SQLite URL for that of a file, and change it.
        databases = query.pop("database", [url.database])
        if not addresses or len(databases) != 1 or not databases[0] or url.username or url.password or has_half_address:
            raise exc.ArgumentError(
                f"the URL is {url}, but must be like {url.drivername}:///DATABASE?addresses=HOST:PORT,HOST:PORT")
        options = {}
        for name, values in query.items():
            if name not in _OPTIONS:
                raise exc.ArgumentError(
                    f"the URL has the unknown option {name}; it takes addresses, database, {', '.join(_OPTIONS)}")
            try:
                (options[name],) = map(_OPTIONS[name], values)
            except ValueError:
                raise exc.ArgumentError(
                    f"{name} in the URL is {' and '.join(values)}, but must be one {_OPTIONS[name].__name__}") from None
        options.pop("isolation_level", None)
        options.pop("check_same_thread", None)
        return [",".join(addresses), databases[0]], options

    def on_connect_url(self, url: URL) -> Callable[[Any], object] | None:
        self._url_level = level = _level_in(url)
        if level is None:
            return None

        # This keeps the isolation_level of connect_args. SQLAlchemy sets that of create_engine() afterward.
        def set_level(connection: dqlite.Connection) -> None:
            _levels[connection] = level
            if level == "AUTOCOMMIT":
                connection.isolation_level = None

        return set_level

    def _get_server_version_info(self, connection: Connection) -> tuple[int, ...]:
        return tuple(map(int, connection.exec_driver_sql("SELECT sqlite_version()").scalar_one().split(".")))

    def get_isolation_level_values(self, dbapi_connection: Any) -> list[IsolationLevel]:
        return list(_LEVELS)

    def get_isolation_level(self, dbapi_connection: Any) -> IsolationLevel:
        levels = _levels.get(_unwrap(dbapi_connection)), self._url_level
        return next((level for level in levels if level and level != "AUTOCOMMIT"), "SERIALIZABLE")

    def get_default_isolation_level(self, dbapi_conn: Any) -> IsolationLevel:
        # A connection returns to this level with each return to the pool.
        is_from_url = _levels.get(_unwrap(dbapi_conn)) == self._url_level == "AUTOCOMMIT"
        return "AUTOCOMMIT" if is_from_url else self.get_isolation_level(dbapi_conn)

    def set_isolation_level(self, dbapi_connection: Any, level: IsolationLevel) -> None:
        connection = _unwrap(dbapi_connection)
        connection.isolation_level = None if level == "AUTOCOMMIT" else ""
        _levels[connection] = level

    def detect_autocommit_setting(self, dbapi_conn: Any) -> bool:
        return _is_autocommit(_unwrap(dbapi_conn))

    def do_execute(self, cursor: Any, statement: str, parameters: Any, context: Any = None) -> None:
        connection = cursor.connection
        _lock_if_needed(connection, statement, context)
        if first_word(statement) == "DROP" and not _is_autocommit(connection):
            _call(connection, _drop, cursor, statement, parameters)
        else:
            _call(connection, cursor.execute, statement, parameters)

    def do_executemany(self, cursor: Any, statement: str, parameters: Any, context: Any = None) -> None:
        _lock_if_needed(cursor.connection, statement, context)
        if context is not None and context.isinsert and context.compiled.effective_returning:
            page_size = context.execution_options.get("insertmanyvalues_page_size", self.insertmanyvalues_page_size)
            _call(cursor.connection, cursor._insert_many, statement, parameters, page_size)
        else:
            _call(cursor.connection, cursor.executemany, statement, parameters)

    def do_execute_no_params(self, cursor: Any, statement: str, context: Any = None) -> None:
        self.do_execute(cursor, statement, (), context)

    # Between transactions, a connection has the default mode of sqlite3, which event listeners and pings expect.

    def do_begin(self, dbapi_connection: PoolProxiedConnection) -> None:
        connection = _unwrap(dbapi_connection)
        if not _is_autocommit(connection) and _levels.get(connection) != "READ COMMITTED":
            connection.autocommit = False

    def do_commit(self, dbapi_connection: PoolProxiedConnection) -> None:
        connection = _unwrap(dbapi_connection)
        try:
            _call(connection, connection.commit)
        finally:
            # SQLite keeps the transaction after a failed COMMIT, but SQLAlchemy takes it for ended.
            if not connection._is_in_function and not connection._is_closed:
                self.do_rollback(dbapi_connection)

    def do_rollback(self, dbapi_connection: PoolProxiedConnection) -> None:
        super().do_rollback(dbapi_connection)  # type: ignore[no-untyped-call]
        if (connection := _unwrap(dbapi_connection)).autocommit is False:
            connection.autocommit = dqlite.LEGACY_TRANSACTION_CONTROL

    def do_savepoint(self, connection: Connection, name: str) -> None:
        if _needs_savepoints(connection):
            super().do_savepoint(connection, name)  # type: ignore[no-untyped-call]

    def do_release_savepoint(self, connection: Connection, name: str) -> None:
        if _needs_savepoints(connection) and not connection.get_execution_options().get(_COMMITS_NEXT):
            super().do_release_savepoint(connection, name)  # type: ignore[no-untyped-call]

    def do_rollback_to_savepoint(self, connection: Connection, name: str) -> None:
        # A lost transaction cannot commit. Another error would only hide the one that has ended it.
        if _needs_savepoints(connection) and not _unwrap(connection.connection)._has_lost_transaction():
            super().do_rollback_to_savepoint(connection, name)  # type: ignore[no-untyped-call]

    def is_disconnect(self, e: Exception, connection: Any, cursor: Any) -> bool:
        # After other errors, a connection finds the leader again by itself.
        is_lost = isinstance(e, dqlite.SessionLostError)
        if connection is None:
            return is_lost
        raw = _unwrap(connection)
        # A running write() or read() still needs its connection.
        return not raw._is_in_function and (is_lost or raw._is_closed)


@overload
def write(bind: Engine, function: Callable[[Session], T], /, *, repeatable: bool = False) -> T: ...
@overload
def write(bind: sessionmaker[S], function: Callable[[S], T], /, *, repeatable: bool = False) -> T: ...
def write(bind: Engine | sessionmaker[Any], function: Callable[[Any], T], /, *, repeatable: bool = False) -> T:
    """Takes the write lock, calls `function` with a new Session, commits, and returns the function's result.

    This calls the function at most once, unless it is `repeatable`; see `dqlite.Connection.write`. Create its objects
    inside. Returned objects are detached, and keep the attributes that were loaded. The Session's commit() and
    rollback() act on a savepoint, and `after_commit` listeners wait for the real commit.
    """
    return _Transaction[T](bind, function, writes=True, repeatable=repeatable).run()


@overload
def read(bind: Engine, function: Callable[[Session], T], /, *, repeatable: bool = False) -> T: ...
@overload
def read(bind: sessionmaker[S], function: Callable[[S], T], /, *, repeatable: bool = False) -> T: ...
def read(bind: Engine | sessionmaker[Any], function: Callable[[Any], T], /, *, repeatable: bool = False) -> T:
    """Like `write`, but takes no lock. The function can only query, and sees one snapshot."""
    return _Transaction[T](bind, function, writes=False, repeatable=repeatable).run()


# The objects that the running attempt has created.
_created = ContextVar[weakref.WeakSet[InstanceState[Any]]]("created")


@event.listens_for(Mapper, "init", raw=True)
def _note_creation(state: InstanceState[Any], args: object, kwargs: object) -> None:
    if (objects := _created.get(None)) is not None:
        objects.add(state)


class _HeldListeners:
    """Stands in for the `after_commit` listeners of a Session. It accepts further ones, but calls none."""

    def __init__(self, session: Session) -> None:
        dispatch: Any = session.dispatch
        self.session, self.listeners = session, dispatch.after_commit.for_modify(dispatch)
        dispatch.after_commit = self

    def release(self) -> None:
        self.listeners(self.session)

    def __call__(self, session: Session) -> None:
        pass

    def __getattr__(self, name: str) -> Any:
        return getattr(self.listeners, name)


@contextlib.contextmanager
def _attempt(session: Session, connection: Connection) -> Iterator[None]:
    """Guards the Session of one call of a function, and closes it. It shares no object with another call."""
    own_objects = weakref.WeakSet[InstanceState[Any]]()

    @event.listens_for(session, "persistent_to_detached", raw=True)
    @event.listens_for(session, "persistent_to_transient", raw=True)
    def note_removal(_: Session, state: InstanceState[Any]) -> None:
        own_objects.add(state)

    @event.listens_for(session, "before_attach", raw=True)
    def check_object(_: Session, state: InstanceState[Any]) -> None:
        # After a lost transaction, such an object would look stored, and the next call would not write it.
        # Session.merge() attaches an empty object, and fills it afterward.
        if state not in own_objects and (state.expired or not state.dict.keys().isdisjoint(state.manager)):
            raise exc.InvalidRequestError(
                f"this {state.class_.__name__} comes from outside the function of write() or read(), and would "
                "look stored after a lost transaction; create or load it inside, or use Session.merge()")

    @event.listens_for(session, "after_begin")
    def check_connection(_: Session, transaction: object, used: Connection) -> None:
        if used is not connection:
            raise exc.InvalidRequestError(
                "the Session of write() or read() cannot use a second connection; remove its other binds")

    token = _created.set(own_objects)
    try:
        yield
    finally:
        _created.reset(token)
        # No SQL runs from here on, so no other error can replace the function's.
        connection.execution_options(**{_COMMITS_NOTHING: True})
        session.close()
        # SQLAlchemy keeps a savepoint whose release has failed.
        while savepoint := connection.get_nested_transaction():
            savepoint.close()


class _Transaction(Generic[T]):
    """One call of write() or read()."""

    def __init__(self, bind: Any, function: Callable[[Any], Any], writes: bool, repeatable: bool) -> None:
        self.factory: Any
        self.engine = self.use(bind)
        self.function = function
        self.writes = writes
        self.repeatable = repeatable
        self.has_started = False
        self.after_commit: Callable[[], None] = lambda: None
        self.may_repeat = True
        # This holds until a connection tells its own.
        self.timeout = 5.0

    def use(self, bind: Any) -> Engine:
        """Sets the factory of sessions, and returns its engine."""
        self.factory = sessionmaker(bind) if isinstance(bind, Engine) else bind
        engine = self.factory.kw.get("bind") if isinstance(self.factory, sessionmaker) else None
        if not isinstance(engine, Engine) or not isinstance(engine.dialect, Dialect):
            raise exc.ArgumentError(
                "write() and read() need an Engine for sqlite+dqlite, or a sessionmaker with one; for asyncio, import "
                "them from dqlite.sqlalchemy_async")
        return engine

    def prepare(self, connection: Connection) -> tuple[Session, Callable[[], T]]:
        """Returns a new Session, and the call of the function with it."""
        session = self.factory(bind=connection, **_SESSION_OPTIONS)
        return session, lambda: self.function(session)

    def run(self) -> T:
        start = time.monotonic()
        while True:
            try:
                with self.engine.connect() as connection:
                    raw = _unwrap(connection.connection)
                    try:
                        result = self.run_on(connection, raw)
                    finally:
                        # A cancellation closes it. The error of another rollback must not replace that exception.
                        if raw._is_closed:
                            connection.invalidate()
                break
            except exc.DBAPIError as error:
                # A session with TEMP objects cannot renew itself, but listeners set up a new one in the same way.
                is_lost = isinstance(error.orig, dqlite.SessionLostError)
                may_repeat = self.may_repeat and (self.repeatable or not self.has_started)
                if not (is_lost and may_repeat and time.monotonic() - start < self.timeout):
                    raise
        self.after_commit()
        return result

    def run_on(self, connection: Connection, raw: dqlite.Connection) -> T:
        self.timeout = raw._call_limit
        root = connection.get_transaction() or connection.begin()
        if raw._has_written:
            raise exc.InvalidRequestError(
                "a listener has written before the transaction of write() or read(), which would undo that; write in "
                "the Session's after_begin event instead of begin")
        # A listener may have run BEGIN.
        raw.rollback()
        # Weak, because the traceback of an error refers to this frame.
        own_errors = weakref.WeakSet[dqlite.Error]()

        def call(_: dqlite.Connection) -> T:
            connection.execution_options(**{_COMMITS_NOTHING: not self.writes, _COMMITS_NEXT: False})
            self.has_started = True
            try:
                session, function = self.prepare(connection)
                with _attempt(session, connection):
                    self.after_commit = _HeldListeners(session).release
                    result = function()
                    if session.in_transaction():
                        connection.execution_options(**{_COMMITS_NEXT: True})
                        session.commit()
            except dqlite.Error as error:
                own_errors.add(error)
                raise
            if not root.is_active:
                raise exc.InvalidRequestError(
                    "the function has tried to end the transaction of its Connection; use that of the Session")
            return result

        self.may_repeat = False
        try:
            return (raw.write if self.writes else raw.read)(call, repeatable=self.repeatable)
        except dqlite.Error as error:
            if error in own_errors:
                raise
            self.may_repeat = raw._owns(error) and error.outcome == "not committed"
            # As for a statement, this wraps the error, calls listeners, and replaces the pool after a lost session.
            connection._handle_dbapi_exception(error, None, None, None, None)
