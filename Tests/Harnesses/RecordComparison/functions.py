"""The generated functions: the Swift that calls each, its random arguments, and the same step in plain SQLite."""

import dataclasses
import random
import sqlite3
from collections.abc import Callable, Sequence

from tables import Column, Table, Value, names

Row = dict[Column, Value]
# The words of a call's arguments, and the step that returns the expected answer.
Call = tuple[list[str], Callable[[], str]]


class MissingRow(Exception):
    pass


@dataclasses.dataclass
class Function:
    swift: str  # The call without its receiver. It reads its arguments from `input`.
    random_call: Callable[[], Call]
    weight: float = 1
    is_in_batch: bool = True
    query: str = ""  # Its text in the query file.


def word(value: Value) -> str:
    if isinstance(value, str):
        return "t" + word(value.encode())[1:]
    if isinstance(value, bytes):
        return "b" + ".".join(map(str, value))
    return "null" if value is None else f"{'i' if isinstance(value, int) else 'r'}{value}"


def words(row: Row) -> list[str]:
    return [word(None if value is None else column.kind.meaning(value)) for column, value in row.items()]


def group(parts: Sequence[str]) -> str:
    return f"({' '.join(parts)})"


def describe(row: Row | None) -> str:
    return group(words(row)) if row else "null"


def argument(column: Column, value: str) -> str:
    return f"{column.label}: {value}"


class Records:
    """The functions of one table."""

    def __init__(self, table: Table, database: sqlite3.Connection, chance: random.Random) -> None:
        self.table = table
        self.database = database
        self.chance = chance
        properties = ", ".join(argument(column, "input.next()") for column in table.visible)
        self.swift = f"func record{table.type}(_ input: Input) -> {table.type}Record {{ .init({properties}) }}"

    def functions(self) -> list[Function]:
        table = self.table
        record = f"record{table.type}(input)"
        changes = "; ".join(f"input.change(&$0.`{column.label}`)" for column in table.visible)
        many = f"""-- name: add{table.type} :execrows
-- param: all [{table.type}Record]
-- values: many
INSERT INTO {table.sql} ({names(table.fields)}) VALUES ({", ".join(":" + column.label for column in table.fields)});"""
        return [
            *(self.inserter(omitted) for omitted in (0, 0.5, 1)),
            *(self.finder(key) for key in table.finders),
            Function(f"update({record}) {{ {changes} }}", self.update, 4, is_in_batch=False),
            Function(f"upsert({record})", self.upsert, 2),
            Function(f"delete({record})", self.delete, query=f"-- record: {table.sql}\n-- accept: null decimal"),
            Function(f"add{table.type}(input.all(record{table.type}))", self.add, 0.5, query=many),
        ]

    def select(self, key: dict[Column, str] | None = None, row: Row | None = None) -> list[Row]:
        """Returns all rows, or those that agree with `row` in a key."""
        sql = f"SELECT {names(self.table.visible)} FROM {self.table.sql}"
        if key and row:
            found = self.database.execute(f"{sql} WHERE {self.condition(key)}", [row[column] for column in key])
        else:
            found = self.database.execute(sql)
        return [dict(zip(self.table.visible, values, strict=True)) for values in found]

    def condition(self, key: dict[Column, str]) -> str:
        return " AND ".join(f"{column.sql}{collation} = ?" for column, collation in key.items())

    def current(self, row: Row) -> Row | None:
        return next(iter(self.select(self.table.finders[0], row)), None)

    def write(self, statement: str, values: Row, row: Row) -> int:
        """Runs an UPDATE or a DELETE for the primary key of `row`, and returns the number of changes."""
        sql = f"{statement} WHERE {self.condition(self.table.finders[0])}"
        return self.database.execute(sql, [*values.values(), *(row[column] for column in self.table.key)]).rowcount

    def assign(self, values: Row, row: Row) -> int:
        assignments = ", ".join(f"{column.sql} = ?" for column in values)
        return self.write(f"UPDATE OR ABORT {self.table.sql} SET {assignments}", values, row)

    def insert(self, row: Row) -> None:
        values = f"({names(list(row))}) VALUES ({', '.join('?' * len(row))})" if row else "DEFAULT VALUES"
        self.database.execute(f"INSERT OR ABORT INTO {self.table.sql} {values}", list(row.values()))

    def sample(self, column: Column) -> Value:
        is_null = self.table.allows_null(column) and not column.source and self.chance.random() < 0.2
        return None if is_null else self.chance.choice(column.kind.samples)

    def record(self, key: Sequence[Column] = ()) -> Row:
        """Returns random values, which mostly agree with a stored row in `key`."""
        row = {column: self.sample(column) for column in self.table.visible}
        if (rows := self.select()) and self.chance.random() < 0.75:
            stored = self.chance.choice(rows)
            row |= {column: stored[column] for column in key if stored[column] is not None}
        return row

    def inserter(self, omitted: float) -> Function:
        table = self.table
        given = [column for column in table.fields if not table.can_omit(column) or self.chance.random() >= omitted]
        # An argument that can be omitted is a literal nil, an optional value, or a plain one.
        shapes = {c: self.chance.choice(["nil", "?", "?", "?", ""]) if table.can_omit(c) else "" for c in given}

        def call() -> Call:
            row: Row = {}
            for column, shape in shapes.items():
                is_nil = shape == "nil" or shape == "?" and self.chance.random() < 0.3
                row[column] = None if is_nil else self.chance.choice(column.kind.samples)

            def step() -> str:
                before = [[old[column] for column in table.key] for old in self.select()]
                self.insert({c: value for c, value in row.items() if value is not None or table.allows_null(c)})
                (new,) = (new for new in self.select() if [new[column] for column in table.key] not in before)
                return describe(new)

            return words({column: value for column, value in row.items() if shapes[column] != "nil"}), step

        arguments = [
            argument(column, "nil" if shape == "nil" else f"input.next({column.kind.swift}{shape}.self)")
            for column, shape in shapes.items()
        ]
        return Function(f"insert{table.type}({', '.join(arguments)})", call)

    def finder(self, key: dict[Column, str]) -> Function:
        def call() -> Call:
            row = self.record(list(key))
            row = {c: self.chance.choice(c.kind.samples) if row[c] is None else row[c] for c in key}
            return words(row), lambda: describe(next(iter(self.select(key, row)), None))

        arguments = ", ".join(argument(column, f"input.next({column.kind.swift}.self)") for column in key)
        return Function(f"`{self.table.noun}`({arguments})", call)

    def update(self) -> Call:
        record = self.record(self.table.key)
        changes = {column: self.sample(column) for column in record if self.chance.random() < 0.3}

        def step() -> str:
            if not (old := self.current(record)):
                raise MissingRow
            values = {c: new for c, new in changes.items() if not c.source and words({c: new}) != words({c: old[c]})}
            if values and not self.assign(values, old):
                raise MissingRow
            return describe(self.current(old | values))

        flags = [f"i1 {words({column: changes[column]})[0]}" if column in changes else "i0" for column in record]
        return words(record) + flags, step

    def upsert(self) -> Call:
        record = self.record(self.chance.choice([self.table.key, []]))

        def step() -> str:
            if not self.current(record):
                self.insert({column: record[column] for column in self.table.fields})
            elif self.table.others:
                self.assign({column: record[column] for column in self.table.others}, record)
            return "()"

        return words(record), step

    def delete(self) -> Call:
        record = self.record(self.table.key)

        def step() -> str:
            if not self.write(f"DELETE FROM {self.table.sql}", {}, record):
                raise MissingRow
            return "()"

        return words(record), step

    def add(self) -> Call:
        records = [self.record() for _ in range(self.chance.randint(1, 3))]
        fields = self.table.fields
        rows = ", ".join([f"({', '.join('?' * len(fields))})"] * len(records))
        sql = f"INSERT INTO {self.table.sql} ({names(fields)}) VALUES {rows}"
        values = [record[column] for record in records for column in fields]
        arguments = [each for record in records for each in words(record)]
        return arguments, lambda: word(self.database.execute(sql, values).rowcount)


def children(name: str, tables: Sequence[Table], database: sqlite3.Connection, chance: random.Random) -> Function:
    """Returns a function that finds the rows of the first table, with those of the others as their children."""
    aliases = {table: f"t{number}" for number, table in enumerate(tables)}
    parent = tables[0]
    source = f"FROM {parent.sql} AS t0"
    for table in tables[1:]:
        assert table.link
        alias = aliases[table]
        source += f" LEFT JOIN {table.sql} AS {alias} ON {alias}.{table.link.sql} = t0.{parent.key[0].sql}"
    terms = [
        f"{aliases[table]}.{chance.choice(table.visible).sql} {chance.choice(['ASC', 'DESC'])}"
        for table in chance.choices(tables, k=chance.randrange(4))
    ]
    # The keys settle all ties.
    for table in chance.sample(tables, len(tables)):
        terms += [f"{aliases[table]}.{column.sql} COLLATE BINARY" for column in table.key]
    source += f"\nORDER BY {', '.join(terms)};"
    selected = chance.sample(tables, len(tables))

    def step() -> str:
        families: dict[str, dict[Table, list[str]]] = {}
        columns = ", ".join(names(table.visible, aliases[table] + ".") for table in tables)
        for values in map(iter, database.execute(f"SELECT {columns} {source}")):
            rows = {table: {column: next(values) for column in table.visible} for table in tables}
            family = families.setdefault(describe(rows[parent]), {table: [] for table in tables})
            for table, row in rows.items():
                if row[table.key[0]] is not None and describe(row) not in family[table]:
                    family[table].append(describe(row))
        return group(
            [group([own if t is parent else group(family[t]) for t in selected]) for own, family in families.items()]
        )

    query = f"""-- name: {name} :many
-- children: {", ".join(f"{aliases[table]} AS all{table.type}" for table in tables[1:])}
-- scan: ok
-- accept: order decimal
SELECT {", ".join(f"sqlc.embed({aliases[table]})" for table in selected)} {source}"""
    return Function(f"{name}()", lambda: ([], step), query=query)
