"""Statements that run together in one round trip."""

import functools

from . import _library
from ._errors import ProgrammingError
from ._statement import Parameters, first_word, scan_one, values_for
from ._values import adapt


@functools.lru_cache(128)
def _scan(sql: str) -> tuple[bool, tuple[str | None, ...]]:
    """Returns whether a statement only reads, and the names of its parameters."""
    only_reads = scan_one(sql)
    if not first_word(sql):
        raise ProgrammingError("the SQL has no statement")
    return only_reads, _library.find_parameters(sql)


class Batch:
    """Up to 10,000 statements for `Connection.executebatch`, which runs all of them or none."""

    __slots__ = ("_only_reads", "_statements")

    def __init__(self) -> None:
        self._statements: list[bytes] = []
        self._only_reads = True

    def add(self, sql: str, parameters: Parameters = (), /, required_changes: int | None = None) -> int:
        """Adds one statement with a copy of its parameters, and returns the index of its result.

        With `required_changes`, the batch raises UnexpectedChangesError unless the statement itself inserts, updates,
        or deletes exactly so many rows.
        """
        if required_changes is not None and required_changes < 0:
            raise ValueError(f"required_changes is {required_changes}, but must not be negative")
        only_reads, names = _scan(sql)
        values = values_for(names, parameters)
        self._only_reads &= only_reads
        changes = _library.ANY_CHANGES if required_changes is None else required_changes
        self._statements.append(_library.pack(sql, values, changes, adapt))
        return len(self._statements) - 1

    def __len__(self) -> int:
        return len(self._statements)
