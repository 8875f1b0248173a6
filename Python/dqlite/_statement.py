"""Statements, and their parameters."""

from collections.abc import Mapping
from itertools import repeat
from sqlite3 import PrepareProtocol, adapt
from typing import Any, Protocol

from . import _library
from ._errors import ProgrammingError

# As in sqlite3, these begin a transaction, and have a rowcount. A statement that begins with WITH does neither.
CHANGING_VERBS = frozenset(["INSERT", "UPDATE", "DELETE", "REPLACE"])
_FIRST_PACE = 100
_PROTOCOLS = repeat(PrepareProtocol)


class _Indexable(Protocol):
    def __len__(self) -> int: ...
    def __getitem__(self, index: int, /) -> object: ...


Parameters = _Indexable | Mapping[str, object]


def first_word(sql: str) -> str:
    """Returns the first word in uppercase, or "" if there is no statement."""
    return _library.first_token(sql).upper()


def only_reads(sql: str) -> bool:
    """Returns whether the SQL is one SELECT or VALUES, with or without common tables."""
    return "\0" not in sql and _library.scan(sql)[0]


def scan_one(sql: str) -> bool:
    """Refuses SQL with several statements, and returns whether it only reads."""
    if "\0" in sql:
        raise ProgrammingError("the SQL contains NUL; only a parameter can")
    is_query, rest = _library.scan(sql)
    if first_word(rest):
        raise ProgrammingError("the SQL has several statements; use executescript()")
    return is_query


class Statement:
    """One statement. Creating it sends no request."""

    __slots__ = "__weakref__", "handle", "has_compiled", "names", "only_reads", "pace", "sql", "verb"

    def __init__(self, client: _library.Client, sql: str) -> None:
        self.only_reads = scan_one(sql)
        self.sql, self.verb = sql, first_word(sql)
        self.names = _library.find_parameters(sql)
        self.handle = client.new_statement(sql, len(self.names))
        # Whether a node has accepted the SQL.
        self.has_compiled = False
        # The number of rows for the next batch of executemany().
        self.pace = _FIRST_PACE


def values_for(names: tuple[str | None, ...], parameters: Any) -> tuple[object, ...]:
    """Returns a value for each parameter of a statement, whose parameters have these names.

    It applies the adapters of sqlite3, and `__conform__`.
    """
    if type(parameters) is not tuple:
        if type(parameters) is not list and isinstance(parameters, Mapping):
            parameters = [_look_up(name, parameters) for name in names]
        elif not hasattr(parameters, "__getitem__"):
            raise ProgrammingError(f"parameters must be a sequence or a mapping, not {type(parameters).__name__}")
        parameters = tuple(parameters)
    if len(parameters) != len(names):
        raise ProgrammingError(f"the statement has {len(names)} parameters, but got {len(parameters)} values")
    return tuple(map(adapt, parameters, _PROTOCOLS, parameters))


def _look_up(name: str | None, parameters: Mapping[str, object]) -> object:
    if name is None:
        raise ProgrammingError("a mapping needs parameters with names, such as :id")
    try:
        return parameters[name[1:]]
    except LookupError:
        raise ProgrammingError(f"the parameter {name} has no value") from None
