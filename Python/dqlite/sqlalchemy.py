"""The dialect for `sqlite+dqlite://` in SQLAlchemy 2, and transactions of the ORM that survive a failover."""

from __future__ import annotations

import time
import weakref
from collections.abc import Callable
from typing import Any, TypeVar, cast

from sqlalchemy import URL, Connection, Engine, exc
from sqlalchemy.dialects.sqlite.base import SQLiteDialect
from sqlalchemy.engine.interfaces import ConnectArgsType, IsolationLevel
from sqlalchemy.orm import Session, sessionmaker
from sqlalchemy.pool import PoolProxiedConnection

import dqlite

__all__ = ["Dialect", "read", "write"]

T = TypeVar("T")
S = TypeVar("S", bound=Session)

_OPTIONS: dict[str, Callable[[str], object]] = {
    "timeout": float, "setup": str, "cached_statements": int, "tls_certificate": str, "tls_key": str, "tls_ca": str,
    "tls_server_name": str,
}


def _unwrap(connection: PoolProxiedConnection | dqlite.Connection) -> dqlite.Connection:
    return cast(dqlite.Connection, getattr(connection, "dbapi_connection", connection))


class Dialect(SQLiteDialect):
    """SQLite's dialect with real transactions: each begins with BEGIN DEFERRED, which takes no lock."""

    driver = "dqlite"
    supports_statement_cache = True
    returns_native_bytes = True

    @classmethod
    def import_dbapi(cls) -> Any:
        return dqlite

    def create_connect_args(self, url: URL) -> ConnectArgsType:
        query = dict(url.normalized_query)
        addresses = list(query.pop("addresses", ()))
        if url.host:
            addresses.insert(0, f"[{url.host}]:{url.port}" if ":" in url.host else f"{url.host}:{url.port}")
        if not addresses or not url.database or url.username or url.password or (url.host and not url.port):
            raise exc.ArgumentError(
                f"the URL is {url}, but must be like sqlite+dqlite:///DATABASE?addresses=HOST:PORT,HOST:PORT")
        if wrong := [name for name, values in query.items() if name not in _OPTIONS or len(values) > 1]:
            raise exc.ArgumentError(
                f"the URL has the unknown or repeated option {wrong[0]}; it takes addresses, {', '.join(_OPTIONS)}")
        return [addresses, url.database], {name: _OPTIONS[name](value) for name, (value,) in query.items()}

    def _get_server_version_info(self, connection: Connection) -> tuple[int, ...]:
        return tuple(map(int, connection.exec_driver_sql("SELECT sqlite_version()").scalar_one().split(".")))

    def get_isolation_level_values(self, dbapi_connection: Any) -> list[IsolationLevel]:
        return ["SERIALIZABLE", "AUTOCOMMIT"]

    def get_isolation_level(self, dbapi_connection: Any) -> IsolationLevel:
        return "SERIALIZABLE"

    def set_isolation_level(self, dbapi_connection: Any, level: IsolationLevel) -> None:
        _unwrap(dbapi_connection).isolation_level = None if level == "AUTOCOMMIT" else ""

    def detect_autocommit_setting(self, dbapi_conn: Any) -> bool:
        connection = _unwrap(dbapi_conn)
        return connection.isolation_level is None or connection.autocommit is True

    # Between transactions, a connection has the default mode of sqlite3, which event listeners and pings expect.

    def do_begin(self, dbapi_connection: PoolProxiedConnection) -> None:
        if not self.detect_autocommit_setting(dbapi_connection):
            _unwrap(dbapi_connection).autocommit = False

    def do_commit(self, dbapi_connection: PoolProxiedConnection) -> None:
        try:
            dbapi_connection.commit()
        finally:
            # SQLite keeps the transaction after a failed COMMIT, but SQLAlchemy takes it for ended.
            self.do_rollback(dbapi_connection)

    def do_rollback(self, dbapi_connection: PoolProxiedConnection) -> None:
        connection = _unwrap(dbapi_connection)
        connection.rollback()
        if connection.autocommit is False:
            connection.autocommit = dqlite.LEGACY_TRANSACTION_CONTROL

    def do_rollback_to_savepoint(self, connection: Connection, name: str) -> None:
        # A lost transaction cannot commit. Another error would only hide the one that has ended it.
        if not _unwrap(connection.connection)._has_lost_transaction():
            super().do_rollback_to_savepoint(connection, name)

    def is_disconnect(self, e: Exception, connection: Any, cursor: Any) -> bool:
        if connection is None or (raw := _unwrap(connection))._run:
            return False
        return isinstance(e, dqlite.SessionLostError) or raw._is_closed


def write(bind: Engine | sessionmaker[S], function: Callable[[S], T], /) -> T:
    """Calls `function` with a new Session in `Connection.write`, commits, and returns the function's result.

    If the leader fails before the commit, this calls the function again with another Session, so keep it free of side
    effects, and create its objects inside. Returned objects are detached, and keep the attributes that were loaded.
    """
    return _transact(bind, function, writes=True)


def read(bind: Engine | sessionmaker[S], function: Callable[[S], T], /) -> T:
    """Like `write`, but takes no lock. The function can only query, and sees one snapshot."""
    return _transact(bind, function, writes=False)


def _transact(bind: Engine | sessionmaker[S], function: Callable[[S], T], writes: bool) -> T:
    factory = cast("sessionmaker[S]", sessionmaker(bind)) if isinstance(bind, Engine) else bind
    engine = factory.kw.get("bind") if isinstance(factory, sessionmaker) else None
    if not isinstance(engine, Engine) or not isinstance(engine.dialect, Dialect) or factory.kw.get("binds"):
        raise exc.ArgumentError("write() and read() need one Engine for sqlite+dqlite, or a sessionmaker with just that")
    start = time.monotonic()

    def run(_: dqlite.Connection) -> T:
        # With a savepoint, Session.rollback() has its usual effect, and Session.commit() waits for the real commit.
        mode = "create_savepoint" if writes else "rollback_only"
        try:
            with factory(bind=connection, join_transaction_mode=mode, expire_on_commit=False) as session:
                result = function(session)
                session.commit()
                return result
        except dqlite.Error as error:
            own_errors.add(error)
            raise
        finally:
            # SQLAlchemy keeps a savepoint whose release has failed.
            while savepoint := connection.get_nested_transaction():
                savepoint.rollback()

    own_errors = weakref.WeakSet[dqlite.Error]()
    while True:
        with engine.connect() as connection:
            connection.begin()
            raw = _unwrap(connection.connection)
            # A listener may have run BEGIN.
            raw.rollback()
            try:
                return raw.write(run) if writes else raw.read(run)
            except dqlite.Error as error:
                if error in own_errors:
                    raise
                # A session with settings cannot renew itself, but listeners set up a new connection in the same way.
                if is_lost := isinstance(error, dqlite.SessionLostError):
                    connection.invalidate(error)
                if not is_lost or error.outcome != "not committed" or time.monotonic() - start > raw.timeout:
                    raise exc.DBAPIError.instance(
                        None, None, error, dqlite.Error, connection_invalidated=is_lost, dialect=engine.dialect
                    ) from error
