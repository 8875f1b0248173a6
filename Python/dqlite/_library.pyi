# The extension module. dqlite-client.h describes the functions behind it.
from collections.abc import Callable
from typing import Any, Literal, TypeAlias

from ._errors import Error

version: str
MAXIMUM_BATCH: int
CHANGED_READ: int
# The constants of the header, without their prefix.
ERROR: int
MISUSE: int
TOO_BIG: int
SESSION_LOST: int
NOT_COMMITTED: int
COMMITTED: int
OUTCOME_UNKNOWN: int
TRANSACTION_OPEN: int
TRANSACTION_LOST: int
ANY_CHANGES: int
UNEXPECTED_CHANGES: int

# Some rows, whether more may follow, the number of changed rows, and the last rowid.
_Part: TypeAlias = tuple[list[tuple[Any, ...]], bool, int, int]
_Description: TypeAlias = tuple[tuple[str, None, None, None, None, None, None], ...] | None
# The rows of a statement in a batch, their description, the number of changed rows, and the last rowid.
BatchResult: TypeAlias = tuple[list[tuple[Any, ...]], _Description, int, int]

def first_token(sql: str, /) -> str:
    """Returns "" if there is no statement."""

def find_parameters(sql: str, /) -> tuple[str | None, ...]:
    """Returns the name of each parameter, without asking a node."""

def pack(sql: str, values: tuple[object, ...], changes: int, adapt: Callable[[int, object], str | bytes], /) -> bytes:
    """Returns a statement for a batch. It must change so many rows, or ANY_CHANGES."""

def scan(sql: str, /) -> tuple[bool, str]:
    """Returns whether the SQL is one query that only reads, and the text after its first statement."""

class Statement:
    def compile(self) -> None:
        """Lets the leader check the SQL."""
    def start(self, values: tuple[object, ...], takes_lock: bool | None, /) -> _Part:
        """Unless `takes_lock` is None, this first begins a transaction if none is open."""
    def fetch(self) -> _Part:
        """After an error, this starts the statement again with the same values."""
    def is_arriving(self) -> bool:
        """Returns whether the node is still sending the rows, which means that no other statement has run since."""
    def description(self) -> _Description: ...
    def reset(self) -> None: ...

class Client:
    def __new__(
        cls, addresses: str, database: str, setup: str, waits_for_lock: bool, make_error: Callable[..., Exception],
        adapt: Callable[[int, object], str | bytes], /,
    ) -> Client: ...
    def set_timeout(self, milliseconds: int, /) -> None: ...
    def set_tls(self, certificate: bytes, key: bytes, ca: bytes, server_name: str | None, /) -> None: ...
    def new_statement(self, sql: str, parameter_count: int, /) -> Statement:
        """Sends no request."""
    def run_script(self, sql: str, /) -> None: ...
    def note_unsent(self, sql: str, /) -> None:
        """Call this if a step before the SQL has failed. A session that misses a cleanup must not be renewed."""
    def run_batch(self, statements: list[bytes], /) -> list[BatchResult]: ...
    def can_batch_rows(self) -> bool:
        """Returns whether the client is connected to a leader with FEATURE_TRANSPARENT_BATCHES."""
    def run_rows(self, statements: list[bytes], /) -> int | Error | None:
        """Runs a batch in which each statement has the time of a call, and returns the sum of their changes.

        Returns None, and runs nothing, unless a transaction is open and can_batch_rows(). Returns the batch's own
        error, because one that is raised may come from a signal handler. A failure that is "not committed" restores the
        counts.
        """
    def begin(self, takes_lock: bool, /) -> None: ...
    def commit(self) -> None: ...
    def rollback(self) -> None: ...
    def reset_session(self) -> None: ...
    def transact(
        self, callback: Callable[[], list[bytes] | None], kind: Literal["write", "read", "optimistic"],
        repeatable: bool, /,
    ) -> list[BatchResult]:
        """The callback returns None to roll back, or else the writes, which only an optimistic transaction has.

        If it raises, it does not run again, and this raises the same.
        """
    def was_signaled(self) -> bool:
        """Returns whether a signal handler has stopped a call of the current transact()."""
    def transaction_state(self) -> int: ...
    def has_begun_with_lock(self) -> bool: ...
    def may_have_temporary(self) -> bool:
        """Returns False if the session is open and has no TEMP object, so that each write takes the write lock."""
    def round_trip(self) -> float:
        """Returns the seconds of the shortest round trip to the leader, or 0 without a connection."""
    def interrupt(self) -> None: ...
    def close(self) -> None: ...
    def abandon(self) -> None:
        """Gives up a client whose memory is in an unknown state."""
