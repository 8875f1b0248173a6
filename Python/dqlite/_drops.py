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
_KEYS = """SELECT child.name, key.id, key."from", key."to"
FROM main.sqlite_schema AS child, pragma_foreign_key_list(child.name, 'main') AS key
WHERE child.type = 'table' AND key."table" = ? COLLATE NOCASE ORDER BY 1, 2, key.seq"""
_COLUMNS = "SELECT name FROM pragma_table_info(?, 'main') ORDER BY pk = 0, pk"
_ORPHANS = "SELECT count(*) FROM pragma_foreign_key_check(?, 'main') WHERE parent = ? COLLATE NOCASE"


def turns_keys_on(sql: str) -> bool:
    """Returns False if the SQL certainly has no `PRAGMA foreign_keys = ON`."""
    return "foreign_keys" in sql.lower() and _KEYS_ON.search(sql) is not None


def may_commit(script: str) -> bool:
    return re.search(r"\b(COMMIT|END)\b", script, re.IGNORECASE) is not None


class DroppedTable:
    """A table that the open transaction has dropped although rows refer to it."""

    def __init__(self, name: str, missing: set[tuple[str, ...]]) -> None:
        # A rename changes the name in the keys too, but a rollback to a savepoint can undo that.
        self.names = [name]
        # The keys to which rows referred in vain before the DROP.
        self.missing = missing

    def check(self, connection: Connection) -> None:
        """Fails if a row lacks a parent that was not missing before the DROP."""
        for name in self.names:
            for child in _children(connection, name):
                missing = _missing_keys(connection, child, name)
                if missing is None or not missing <= self.missing:
                    raise self._error(connection, child)

    def _error(self, connection: Connection, child: str) -> IntegrityError:
        table = _quote(self.names[0])
        error = IntegrityError(
            f"FOREIGN KEY constraint failed: DROP TABLE {table} would leave rows of {_quote(child)} without a parent; "
            f"restore {table} with its key and its rows before the commit; or, before the DROP, delete the rows that "
            "refer to it, or run PRAGMA foreign_keys = OFF")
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
    missing = [_missing_keys(connection, child, name) for child in others]
    if None in missing or not (transaction := connection._transaction):
        return False
    try:
        connection.execute("PRAGMA foreign_keys = OFF")
    except IntegrityError:
        # The transaction violates a deferred key.
        return False
    if not any(_fold(name) in table.names for table in transaction.dropped_tables):
        transaction.dropped_tables += (DroppedTable(_fold(name), {key for keys in missing for key in keys or ()}),)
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
        condition = " AND ".join(f"{_quote(column)} NOT NULL" for *_, column, _ in columns)
        if child not in children and _rows(connection, f"SELECT 1 FROM main.{_quote(child)} WHERE {condition} LIMIT 1"):
            children.append(child)
    return children


def _missing_keys(connection: Connection, child: str, parent: str) -> set[tuple[str, ...]] | None:
    """Returns the keys to which the child refers in vain, or None if it refers to columns that are not unique."""
    missing: set[tuple[str, ...]] = set()
    try:
        if not _value(connection, _ORPHANS, child, parent):
            return missing
    except OperationalError as error:
        if error._is_key_mismatch:
            return None
        raise
    # The primary key comes first. A parent that does not exist has no columns.
    columns = [name for name, in _rows(connection, _COLUMNS, parent)]
    for (table, _), key in itertools.groupby(_rows(connection, _KEYS, parent), lambda row: row[:2]):
        if table != child:
            continue
        pairs = [(f"child.{_quote(source)}", target) for *_, source, target in key]
        condition = " AND ".join(f"{source} NOT NULL" for source, _ in pairs)
        if columns:
            # With the plus sign, the parent's affinity decides, as it does for a foreign key.
            match = " AND ".join(
                f"parent.{_quote(target or columns[index])} = +{source}"
                for index, (source, target) in enumerate(pairs))
            condition += f" AND NOT EXISTS (SELECT 1 FROM main.{_quote(parent)} AS parent WHERE {match})"
        # A rebuild can turn 7 into '7', for which hex() has the same result.
        values = ", ".join(f"hex({source})" for source, _ in pairs)
        query = f"SELECT DISTINCT {values} FROM main.{_quote(child)} AS child WHERE {condition}"
        missing.update(_rows(connection, query))
    return missing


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
