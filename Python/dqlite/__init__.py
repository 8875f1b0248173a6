"""A DB-API 2.0 module for clusters of swift-dqlite nodes. It behaves like the module sqlite3.

    connection = dqlite.connect("127.0.0.1:9001,127.0.0.1:9002,127.0.0.1:9003", "shop")
    connection.write(lambda c: c.execute("UPDATE item SET stock = stock - 1 WHERE id = ?", [7]).rowcount)

See docs/python.md.
"""

from sqlite3 import register_adapter

from ._batch import Batch
from ._connection import LEGACY_TRANSACTION_CONTROL, Connection
from ._cursor import Cursor, Row
from ._errors import (
    DatabaseError,
    DataError,
    Error,
    IntegrityError,
    InterfaceError,
    InternalError,
    NotSupportedError,
    OperationalError,
    Outcome,
    ProgrammingError,
    SessionLostError,
    UnexpectedChangesError,
    Warning,
)
from ._library import version as __version__
from ._values import (
    BINARY,
    DATETIME,
    NUMBER,
    ROWID,
    STRING,
    Binary,
    Date,
    DateFromTicks,
    Time,
    TimeFromTicks,
    Timestamp,
    TimestampFromTicks,
)

__all__ = [
    "BINARY", "DATETIME", "LEGACY_TRANSACTION_CONTROL", "NUMBER", "ROWID", "STRING", "Batch", "Binary", "Connection",
    "Cursor", "DataError", "DatabaseError", "Date", "DateFromTicks", "Error", "IntegrityError", "InterfaceError",
    "InternalError", "NotSupportedError", "OperationalError", "Outcome", "ProgrammingError", "Row", "SessionLostError",
    "Time", "TimeFromTicks", "Timestamp", "TimestampFromTicks", "UnexpectedChangesError", "Warning", "__version__",
    "apilevel", "connect", "paramstyle", "register_adapter", "sqlite_version", "sqlite_version_info", "threadsafety",
]

apilevel = "2.0"
paramstyle = "qmark"
threadsafety = 2
# The oldest version that a node accepts. `SELECT sqlite_version()` returns the leader's.
sqlite_version_info = (3, 40, 0)
sqlite_version = ".".join(map(str, sqlite_version_info))
connect = Connection
