"""Runs SQLAlchemy's DROP TABLE without foreign keys, as sqlite3 does by default, and checks them at the commit.

Whatever this module does not recognize runs with the keys, so that the node refuses a loss of rows.
"""

from __future__ import annotations

import contextlib
import itertools
import re
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from ._errors import IntegrityError, OperationalError

if TYPE_CHECKING:
    from ._connection import Connection

_GAP = r"(?:\s|--[^\n]*\n|/\*(?:[^*]|\*(?!/))*\*/)*"
_NAME = r"""("(?:[^"]|"")*"|'(?:[^']|'')*'|`(?:[^`]|``)*`|\[[^]]*]|[\w$\x80-\U0010ffff]+)"""
_TABLE = rf"(?:{_NAME} \. )?{_NAME}"
_DROP, _RENAME, _KEYS_ON = (
    re.compile(pattern.replace(" ", _GAP), re.IGNORECASE | re.ASCII) for pattern in (
        rf" DROP TABLE (?:IF\b EXISTS\b )?{_TABLE}", rf" ALTER TABLE {_TABLE} RENAME TO\b {_NAME}",
        r"""\bforeign_keys["'`\]]? [=(] ["'`\[+]?(?:0*[1-9]|on|yes|true)"""))
_FOREIGN_KEY_ERROR = 787
_KEYS = """SELECT child.name, key.id, key."from"
FROM main.sqlite_schema AS child, pragma_foreign_key_list(child.name, 'main') AS key
WHERE child.type = 'table' AND key."table" = ? COLLATE NOCASE ORDER BY 1, 2"""
_ORPHANS = "SELECT count(*) FROM pragma_foreign_key_check(?, 'main') WHERE parent = ? COLLATE NOCASE"


def turns_keys_on(sql: str) -> bool:
    """Returns False if the SQL certainly has no `PRAGMA foreign_keys = ON`."""
    return "foreign_keys" in sql.lower() and _KEYS_ON.search(sql) is not None


def may_commit(script: str) -> bool:
    return re.search(r"\b(COMMIT|END)\b", script, re.IGNORECASE) is not None


class DroppedTable:
    """A table that the open transaction has dropped although rows refer to it."""

    def __init__(self, name: str, orphan_count: int) -> None:
        # A rename changes the name in the keys too, but a rollback to a savepoint can undo that.
        self.names = [name]
        # The rows that had no parent before the DROP.
        self.orphan_count = orphan_count

    def check(self, connection: Connection) -> None:
        """Fails if more rows lack a parent than before the DROP."""
        orphans: list[tuple[int, str]] = []
        for name in self.names:
            for child in _children(connection, name):
                if (count := _count_orphans(connection, child, name)) is None:
                    raise self._error(connection, child)
                orphans.append((count, child))
        if sum(count for count, _ in orphans) > self.orphan_count:
            raise self._error(connection, max(orphans)[1])

    def _error(self, connection: Connection, child: str) -> IntegrityError:
        table = _quote(self.names[0])
        error = IntegrityError(
            f"FOREIGN KEY constraint failed: DROP TABLE {table} would leave rows of {_quote(child)} without a parent; "
            f"restore {table} with its key and its rows before the commit, or delete the rows that refer to it, or "
            "run PRAGMA foreign_keys = OFF before the DROP")
        error.sqlite_errorcode, error.outcome, error._origin = _FOREIGN_KEY_ERROR, "not committed", connection._number
        return error


def suspend_keys(connection: Connection, sql: str) -> bool:
    """Turns the keys off if the SQL drops a table to which rows refer, and returns whether it has done so."""
    if connection._has_asked_for_keys or not (match := _DROP.match(sql)):
        return False
    with _without_new_transaction(connection):
        name = _table_in_main(connection, match)
        if name is None or not _value(connection, "PRAGMA foreign_keys") or not _children(connection, name):
            return False
    if not connection.in_transaction:
        connection.execute("BEGIN IMMEDIATE")
    # The rows of the table itself go with it.
    others = [child for child in _children(connection, name) if _fold(child) != _fold(name)]
    counts = [_count_orphans(connection, child, name) for child in others]
    if None in counts or not (transaction := connection._transaction):
        return False
    try:
        connection.execute("PRAGMA foreign_keys = OFF")
    except IntegrityError:
        # The transaction violates a deferred key.
        return False
    if not any(_fold(name) in table.names for table in transaction.dropped_tables):
        transaction.dropped_tables += (DroppedTable(_fold(name), sum(filter(None, counts))),)
    return True


def resume_keys(connection: Connection) -> None:
    """Undoes `suspend_keys`, unless the end of the transaction has done so."""
    if connection._has_open_transaction():
        connection.execute("PRAGMA foreign_keys = ON")


def follow_rename(tables: tuple[DroppedTable, ...], sql: str) -> None:
    """Call this with each ALTER."""
    if match := _RENAME.match(sql):
        old, new = _fold(_unquote(match[2])), _fold(_unquote(match[3]))
        for table in tables:
            if old in table.names and new not in table.names:
                table.names.append(new)


@contextlib.contextmanager
def _without_new_transaction(connection: Connection) -> Iterator[None]:
    """A query would begin a snapshot, in which the DROP could not wait for the write lock."""
    mode = connection._autocommit
    if not connection.in_transaction:
        connection._autocommit = True
    try:
        yield
    finally:
        connection._autocommit = mode


def _table_in_main(connection: Connection, match: re.Match[str]) -> str | None:
    name = _unquote(match[2])
    if match[1]:
        return name if _fold(_unquote(match[1])) == "main" else None
    is_temporary = _value(connection, "SELECT count(*) FROM sqlite_temp_schema WHERE name = ? COLLATE NOCASE", name)
    return None if is_temporary else name


def _children(connection: Connection, parent: str) -> list[str]:
    """Returns the tables with a row that refers to the parent."""
    children = []
    for (child, _), columns in itertools.groupby(_rows(connection, _KEYS, parent), lambda row: row[:2]):
        condition = " AND ".join(f"{_quote(column)} NOT NULL" for *_, column in columns)
        if child not in children and _rows(connection, f"SELECT 1 FROM main.{_quote(child)} WHERE {condition} LIMIT 1"):
            children.append(child)
    return children


def _count_orphans(connection: Connection, child: str, parent: str) -> int | None:
    """Returns None if a key of the child refers to columns that are not unique."""
    try:
        return int(_value(connection, _ORPHANS, child, parent))
    except OperationalError as error:
        if str(error).startswith("foreign key mismatch"):
            return None
        raise


def _rows(connection: Connection, sql: str, *parameters: str) -> list[Any]:
    cursor = connection.cursor()
    cursor.row_factory = None
    return cursor.execute(sql, parameters).fetchall()


def _value(connection: Connection, sql: str, *parameters: str) -> Any:
    return _rows(connection, sql, *parameters)[0][0]


def _quote(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


def _unquote(name: str) -> str:
    if name[0] == "[":
        return name[1:-1]
    return name[1:-1].replace(name[0] * 2, name[0]) if name[0] in "\"'`" else name


def _fold(name: str) -> str:
    """SQLite ignores the case of ASCII letters only."""
    return name.encode().lower().decode()
