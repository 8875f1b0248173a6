"""The exceptions of DB-API. They derive from those of sqlite3, which libraries catch around a caller's connection."""

import re
import sqlite3
from typing import Literal

from . import _library

Outcome = Literal["not committed", "committed", "unknown"]


class Warning(sqlite3.Warning):
    """DB-API requires this class. Nothing raises it."""


class Error(sqlite3.Error):
    """The base of all errors of this module."""

    outcome: Outcome = "not committed"
    """The outcome of the whole call, and in a transaction of all of that. Repeat it only if it is "not committed".

    In a transaction that is still open, "unknown" means that the call may have left changes, which a commit would
    include. If a rollback comes next, as in `write` or a `with` block, it changes this to "not committed".
    """
    is_temporary: bool = False
    """True if nothing was committed, and the statement or transaction may succeed if you run it again."""
    is_overload: bool = False
    """True if more writes arrive than the leader can run. Pass the refusal on, and do not repeat the write at once."""
    failed_statement: int | None = None
    """The index of the statement because of which a batch has failed, or None if there is no single one."""
    sqlite_errorcode: int | None = None  # type: ignore[assignment]
    """The extended result code of SQLite or of the node, or None if the error did not come from a node."""
    # The number of the connection whose call has failed. A signal handler can raise the error of another one.
    _origin: int | None = None
    # Whether a foreign key refers to columns that are missing or not unique.
    _is_key_mismatch: bool = False

    @property
    def sqlite_errorname(self) -> str | None:  # type: ignore[override]
        """The name of `sqlite_errorcode`, such as SQLITE_CONSTRAINT_UNIQUE, or "unknown" for a code of the node."""
        if (code := self.sqlite_errorcode) is None:
            return None
        if not 0 < code & 0xFF < len(_SQLITE_NAMES):
            return "unknown"
        primary = f"SQLITE_{_SQLITE_NAMES[code & 0xFF]}"
        if code <= 0xFF:
            return primary
        names = (name for name, value in vars(sqlite3).items() if name.startswith(primary) and value == code)
        return next(names, "unknown")


class InterfaceError(Error, sqlite3.InterfaceError):
    """SQLite has reported a misuse."""


class DatabaseError(Error, sqlite3.DatabaseError):
    """The base of the errors below. It also stands for a damaged database, or a missing permission."""


class DataError(DatabaseError, sqlite3.DataError):
    """A value or a statement is too large."""


class OperationalError(DatabaseError, sqlite3.OperationalError):
    """SQLite has rejected the statement, or the cluster could not run it."""


class SessionLostError(OperationalError):
    """A failover has ended a session that cannot renew itself. Call `Connection.reset_session`."""


class IntegrityError(DatabaseError, sqlite3.IntegrityError):
    """A constraint has failed."""


class UnexpectedChangesError(IntegrityError):
    """A statement of a batch has changed another number of rows than it requires."""


class InternalError(DatabaseError, sqlite3.InternalError):
    """SQLite has reported an internal error."""


class ProgrammingError(DatabaseError, sqlite3.ProgrammingError):
    """An argument is invalid, or the call is not allowed in this state."""


class NotSupportedError(DatabaseError, sqlite3.NotSupportedError):
    """This module lacks a feature of sqlite3."""


_CLASSES: dict[int, type[Error]] = {
    _library.MISUSE: ProgrammingError, _library.TOO_BIG: DataError, _library.SESSION_LOST: SessionLostError,
}
_OUTCOMES: dict[int, Outcome] = {
    _library.NOT_COMMITTED: "not committed", _library.COMMITTED: "committed", _library.OUTCOME_UNKNOWN: "unknown",
}
_SQLITE_NAMES = """OK ERROR INTERNAL PERM ABORT BUSY LOCKED NOMEM READONLY INTERRUPT IOERR CORRUPT NOTFOUND FULL
    CANTOPEN PROTOCOL EMPTY SCHEMA TOOBIG CONSTRAINT MISMATCH MISUSE NOLFS AUTH FORMAT RANGE NOTADB""".split()
# The primary result codes of SQLite for which sqlite3 does not raise OperationalError.
_SQLITE_CLASSES: dict[int, type[Error]] = {
    2: InternalError, 11: DatabaseError, 12: InternalError, 18: DataError, 19: IntegrityError, 20: IntegrityError,
    21: InterfaceError, 23: DatabaseError, 25: InterfaceError, 26: DatabaseError,
}
_LOCKED = "database is locked"
# The library's messages give advice in the terms of C.
_TERMS = {
    "return DQLITE_CLIENT_OK to commit, or another value to roll back": "return to commit, or raise to roll back",
    "; use dqlite_client_prepare(), and bind it": "; use execute()",
    "use make install-c TLS=openssl": "install the package without DQLITE_TLS=no",
    "DQLITE_CLIENT_CALL_TIMEOUT_MS": "the call timeout, Connection.timeout",
    "DQLITE_CLIENT_LIVENESS_TIMEOUT_MS": "the liveness timeout",
    "; that limit grows from DQLITE_CLIENT_PROBE_TIMEOUT_MS": "",
    "a callback cannot": "a function in write() or read() cannot",
    "the callback is not repeatable": "the function runs only once without repeatable=True",
    "the callback has changed a setting": "the function cannot start over because it has changed a setting",
    "make it repeatable": "pass repeatable=True",
    "dqlite_client_": "",
}


def make_error(
    origin: int, code: int, message: bytes, sqlite_code: int = 0, outcome: int = _library.NOT_COMMITTED,
    is_temporary: int = 0, is_overload: int = 0, position: int = 0, is_key_mismatch: int = 0,
) -> Error:
    """Returns the exception for an error of the C library."""
    kind = _SQLITE_CLASSES.get(sqlite_code & 0xFF) if code == _library.ERROR else _CLASSES.get(code)
    if sqlite_code == _library.UNEXPECTED_CHANGES:
        kind = UnexpectedChangesError
    elif sqlite_code == _library.CHANGED_READ:
        kind = OperationalError
    text = re.sub("|".join(map(re.escape, _TERMS)), lambda term: _TERMS[term[0]], message.decode(errors="replace"))
    # Libraries compare this message to decide whether they try again, which they should not do in an overload.
    is_locked = code == _library.ERROR and sqlite_code & 0xFF == sqlite3.SQLITE_BUSY and not is_overload
    error = (kind or OperationalError)(_LOCKED if is_locked else text)
    if is_locked and text != _LOCKED:
        error.add_note(text.removeprefix(f"{_LOCKED}: "))
    error._origin = origin
    error._is_key_mismatch = bool(is_key_mismatch)
    error.outcome, error.sqlite_errorcode = _OUTCOMES[outcome], sqlite_code or None
    error.is_temporary, error.is_overload = bool(is_temporary), bool(is_overload)
    if position:
        error.failed_statement = position - 1
    return error
