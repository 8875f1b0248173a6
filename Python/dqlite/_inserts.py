"""Joins the INSERTs of objects whose IDs SQLite chooses, which SQLAlchemy sends one by one.

RETURNING has no defined order, so only ascending IDs can tell which row belongs to which object. SQLAlchemy has a
setting for that, but it believes the model. This asks the database instead.
"""

import itertools
import operator
import re
from collections.abc import Iterator, Sequence
from typing import Any

from sqlalchemy import Table, exc

# For fewer rows, the check and a new SQL text cost more than they save.
_MINIMUM_ROWS = 10
_MAXIMUM_ROWS = 2000
_MAXIMUM_BYTES = 1 << 20
_LARGEST_ROWID = 2**63 - 1
# In a joined statement, these would not see the earlier rows.
_SEES_EARLIER_ROWS = re.compile(r"\bSELECT\b|\b(last_insert_rowid|changes|total_changes)\s*\(", re.IGNORECASE)
# Whether each new row of table ?1 gets the next rowid in column ?2, and nothing else happens. A key without an index is
# the rowid. Triggers, views, and virtual tables have no root page. After the largest rowid, SQLite chooses random ones.
# A default with total_changes() would not count the earlier rows of its statement.
_COUNTS_UP = """SELECT CASE WHEN
EXISTS (SELECT 1 FROM pragma_table_info(?1) WHERE pk AND name = ?2 COLLATE NOCASE)
AND NOT EXISTS (SELECT 1 FROM pragma_index_list(?1) WHERE origin = 'pk')
AND NOT EXISTS (SELECT 1 FROM sqlite_temp_schema WHERE tbl_name = ?1 COLLATE NOCASE)
AND NOT EXISTS (SELECT 1 FROM sqlite_schema WHERE tbl_name = ?1 COLLATE NOCASE
    AND (rootpage = 0 OR sql LIKE '%conflict%' OR sql LIKE '%total_changes%'))
THEN (SELECT max({key}) FROM {table}) <= ?3 END"""


def join_inserts(singles: Iterator[Any], cursor: Any, context: Any) -> Iterator[Any]:
    """Yields the statements of an INSERT with many rows. `singles` has those of SQLAlchemy, and collects their rows."""
    first = next(singles)
    is_candidate = first.is_downgraded and len(context.parameters) >= _MINIMUM_ROWS
    insert = _Insert.of(context) if is_candidate else None
    # This takes the write lock. A query before it would begin a snapshot, in which a write cannot wait for the lock.
    yield first
    if (second := next(singles, None)) is None:
        return
    if insert and cursor.connection._can_batch_rows() and insert.counts_up(cursor.lastrowid):
        yield from insert.run_rest(first, cursor)
    else:
        yield second
        yield from singles


def _size_of(value: object) -> int:
    """Returns an upper bound for the bytes of a parameter. An adapter can give other types any size."""
    if value is None or isinstance(value, (int, float)):
        return 16
    if isinstance(value, str):
        return 16 + len(value) * (1 if value.isascii() else 4)
    return 16 + memoryview(value).nbytes if isinstance(value, (bytes, bytearray, memoryview)) else _MAXIMUM_BYTES


class _Insert:
    """A plain INSERT that gives its key no value, and returns it."""

    def __init__(self, context: Any, table: Table, key: Any, position: int, parts: Sequence[str]) -> None:
        self.context = context
        self.names = str(table.name), str(key.name)
        self.table = context.identifier_preparer.format_table(table)
        self.key = context.identifier_preparer.format_column(key)
        self.key_of = operator.itemgetter(position)
        self.head, self.values, self.tail = parts

    @classmethod
    def of(cls, context: Any) -> "_Insert | None":
        compiled, sql = context.compiled, context.statement
        many, table = compiled._insertmanyvalues, compiled.dml_compile_state.dml_table._deannotate()
        if not isinstance(table, Table) or table.schema or (key := table._autoincrement_column) is None:
            return None
        values = f"({many.single_values_expr})"
        head, found, tail = sql.partition(f" VALUES {values} RETURNING ")
        if not found or not head.startswith("INSERT INTO ") or _SEES_EARLIER_ROWS.search(values + tail):
            return None
        if compiled.schema_translate_map or context.dialect.paramstyle != "qmark":
            return None
        if len(context.parameters[0]) != many.num_positional_params_counted:
            return None
        names_of_key = key.name.lower(), "rowid", "oid", "_rowid_"
        if any(column.name.lower() in names_of_key for column, *_ in many.insert_crud_params):
            return None
        for position, column in enumerate(compiled.effective_returning):
            if column._deannotate() is key:
                return cls(context, table, key, position, (head, values, tail))
        return None

    def counts_up(self, first_rowid: int) -> bool:
        """Returns whether the remaining rows will get consecutive IDs. The write lock keeps that true."""
        if [self.key_of(row) for row in self.context._insertmanyvalues_rows] != [first_rowid]:
            return False
        sql = _COUNTS_UP.format(key=self.key, table=self.table)
        parameters = (*self.names, _LARGEST_ROWID - len(self.context.parameters))
        return bool(self.context.root_connection.exec_driver_sql(sql, parameters).scalar())

    def run_rest(self, first: Any, cursor: Any) -> Iterator[Any]:
        """Yields the statements for all rows but the first, and collects their results in the order of the rows."""
        groups = self.group(self.context.parameters[1:])
        for number, group in enumerate(groups, 2):
            values = ", ".join([self.values] * len(group))
            fields = {
                "replaced_statement": f"{self.head} VALUES {values} RETURNING {self.tail}",
                "replaced_parameters": tuple(itertools.chain.from_iterable(group)), "batch": group,
                "current_batch_size": len(group), "batchnum": number, "total_batches": len(groups) + 1,
                "is_downgraded": False,
            }
            # The fields depend on the version of SQLAlchemy.
            yield first._replace(**{name: value for name, value in fields.items() if name in first._fields})
            rows = sorted(cursor.fetchall(), key=self.key_of)
            self.check([self.key_of(row) for row in rows])
            self.context._insertmanyvalues_rows.extend(rows)
        # The cursor knows only the count of the last statement.
        cursor.rowcount = len(self.context._insertmanyvalues_rows)

    def group(self, rows: Sequence[Sequence[object]]) -> list[list[Sequence[object]]]:
        dialect, option = self.context.dialect, "insertmanyvalues_page_size"
        limit = self.context.execution_options.get(option, vars(dialect).get(option, _MAXIMUM_ROWS))
        limit = min(limit, dialect.insertmanyvalues_max_parameters // max(1, len(rows[0])))
        groups: list[list[Sequence[object]]] = []
        space = 0
        for row in rows:
            size = len(self.values) + sum(map(_size_of, row))
            if size > space or len(groups[-1]) >= limit:
                groups.append([])
                space = _MAXIMUM_BYTES
            groups[-1].append(row)
            space -= size
        return groups

    def check(self, ids: list[int]) -> None:
        """Fails if the connection itself has changed the table since counts_up(), for example in a listener."""
        if ids and ids[-1] - ids[0] != len(ids) - 1:
            # The caller may catch the error, and commit.
            self.context.root_connection.exec_driver_sql(
                f"DELETE FROM {self.table} WHERE {self.key} IN ({', '.join(map(str, ids))})")
            raise exc.InvalidRequestError(
                f"the new rows of {self.table} have not got consecutive IDs, so their order is unknown; do not change "
                "the table during its INSERT, or set insertmanyvalues_page_size to 1")
