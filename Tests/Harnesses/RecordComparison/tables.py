"""Random tables, with sample values for their columns."""

import dataclasses
import random
import uuid
from collections.abc import Callable, Sequence

Value = int | float | str | bytes | None


@dataclasses.dataclass(frozen=True)
class Kind:
    """A type of column. Its few samples are stored values, and often collide."""

    declared: str
    strict: str | None  # The declaration in a STRICT table, if there is one.
    swift: str
    samples: Sequence[Value]
    meaning: Callable[[Value], Value] = lambda value: value  # Returns what Swift must see for a stored value.
    form: str | None = None  # Unless this is None, the column needs a line in queries.conf.


def listed(declared: str, swift: str, form: str | None, stored: Sequence[Value], meant: Sequence[Value]) -> Kind:
    strict = None if form is None else declared
    return Kind(declared, strict, swift, stored, dict(zip(stored, meant, strict=True)).__getitem__, form)


# After the largest integer, SQLite would choose random rowids.
ROWIDS = [1, 2, 3, 4, 5, 0, -1, -(2**63), 2**53 + 1, 2**63 - 100_000]
INTEGERS = [*ROWIDS, 2**63 - 1]
REALS = [0.0, -0.0, 2.0, -7.0, 0.1 + 0.2, 0.3, 1800000000.1234567, 1.7976931348623157e308, 5e-324, float("inf")]
TEXTS = ["", "a", "A", "a ", "b", "it's", "caf\u00e9", "cafe\u0301", "1", "1.0", "x\0y", "\U0001f600"]
BLOBS = [b"", b"\0", b"\0\0", b"a", b"\xff\xfe", bytes(range(40))]
TIMES = [946684800.0, 1800000000.0, 1800000000.25, 1893456000.0]
DATES = ["2000-01-01 00:00:00", "2027-01-15 08:00:00", "2027-01-15 08:00:00.25", "2030-01-01 00:00:00"]
ISO = ["2000-01-01T00:00:00.000Z", "2027-01-15T08:00:00.000Z", "2027-01-15T08:00:00.250Z", "2030-01-01T00:00:00.000Z"]
UUIDS = [uuid.UUID(int=number * 0xABCDEF0123456789ABCDEF012345678) for number in range(1, 6)]
UPPERCASE = [str(each).upper() for each in UUIDS]
DECIMALS = ["0", "59.97", "-0.01", "12345678901234.56"]

ROWID_KINDS = [Kind("INTEGER", "INTEGER", "Int", ROWIDS), Kind("INTEGER", "INTEGER", "Number", ROWIDS, form="")]
TEXT = Kind("TEXT", "TEXT", "String", TEXTS)
# After sorting, SQLite 3.40 returns the whole numbers of a generated REAL column as integers.
REAL = Kind("REAL", "REAL", "Double", REALS, lambda value: float(value or 0))
KINDS = [
    *[TEXT] * 4,
    *[REAL] * 2,
    *[Kind("INT", "INT", "Int", INTEGERS)] * 2,
    Kind("BIGINT", None, "Int", INTEGERS),
    Kind("BOOLEAN", None, "Bool", [0, 1]),
    Kind("DOUBLE", None, "Double", REALS, REAL.meaning),
    Kind("NUMERIC", None, "Double", REALS, lambda value: float(value or 0)),
    Kind("DECIMAL(10, 2)", None, "Double", REALS, lambda value: float(value or 0)),
    Kind("VARCHAR(9)", None, "String", TEXTS),
    Kind("JSON", None, "String", ["[]", "{}", '{"a": 1}', '"b"']),
    Kind("BLOB", "BLOB", "[UInt8]", BLOBS),
    Kind("", "ANY", "DqliteValue", [1, 1.0, "1", b"1", 0.1 + 0.2, -(2**63), "", b""]),
    Kind("DATE", None, "DqliteDay", ["1970-01-01", "2027-01-15", "2028-02-29"]),
    listed("DATETIME", "Date", None, DATES, TIMES),
    listed("TIMESTAMP", "Date", None, DATES, TIMES),
    listed("UUID", "UUID", None, [str(each) for each in UUIDS], UPPERCASE),
    listed("INT", "Date", "unix-milliseconds", [int(time * 1000) for time in TIMES], TIMES),
    listed("REAL", "Date", "unix-real", TIMES, TIMES),
    listed("TEXT", "Date", "iso8601-milliseconds", ISO, TIMES),
    listed("BLOB", "UUID", "blob", [each.bytes for each in UUIDS], UPPERCASE),
    listed("TEXT", "UUID", "uppercase", UPPERCASE, UPPERCASE),
    listed("INT", "Decimal", "cents", [0, 5997, -1, 1234567890123456], DECIMALS),
    listed("TEXT", "Decimal", "", DECIMALS, DECIMALS),
]

# Keywords of both languages, and names that the generated code uses itself.
WORDS = "id table values key record options row batch statement query old new change file line order default in".split()
COLUMN_NAMES = {word: word for word in WORDS} | {
    "self": "self_",
    "rowid": "rowid",
    "oid": "oid",
    "excluded": "excluded",
    "call_options": "callOptions",
    "call_file": "callFile",
    "first name": "firstName",
    'a"b': "aB",
    "why?": "why",
    "x\\y": "xY",
}
# Only the first table has a space, because a child may need a line in queries.conf for its parent's key.
TABLE_NAMES = {"line item": "lineItem"} | {word: word for word in "case table group default key index".split()}


def quoted(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


def literal(value: Value) -> str:
    if isinstance(value, bytes):
        return f"x'{value.hex()}'"
    if isinstance(value, str):
        return "'" + value.replace("'", "''").replace("\0", "") + "'"
    return repr(value).replace("inf", "9e999")


@dataclasses.dataclass(eq=False)
class Column:
    name: str
    kind: Kind
    is_not_null: bool = False
    default: Value = None
    source: "Column | None" = None  # The column that a generated one copies.
    is_ignored: bool = False

    @property
    def sql(self) -> str:
        return quoted(self.name)

    @property
    def label(self) -> str:
        return COLUMN_NAMES[self.name]


def names(columns: Sequence[Column], prefix: str = "") -> str:
    return ", ".join(prefix + column.sql for column in columns)


class Table:
    key: list[Column]

    def __init__(self, chance: random.Random, name: str, noun: str, parent: "Table | None") -> None:
        self.chance = chance
        self.name = name
        self.sql = quoted(name)
        self.noun = noun
        self.type = noun[0].upper() + noun[1:]
        self.is_strict = chance.random() < 0.3 and (not parent or parent.key[0].kind.strict is not None)
        self.has_rowid_key = chance.random() < 0.35
        self.is_without_rowid = not self.has_rowid_key and chance.random() < 0.5
        self.columns: list[Column] = []
        if self.has_rowid_key:
            self.key = [self.add_column(ROWID_KINDS)]
        else:
            self.key = [self.add_column(KINDS) for _ in range(chance.choice([1, 1, 2, 3]))]
        # The column that refers to the first one of the parent's key.
        self.link = self.add_column([parent.key[0].kind]) if parent else None
        if self.link and not self.has_rowid_key and chance.random() < 0.3:
            self.key.append(self.link)
        for _ in range(chance.randrange(5)):
            self.add_column(KINDS).is_ignored = chance.random() < 0.15
        for column in self.columns:
            column.is_not_null = chance.random() < 0.4
            if chance.random() < 0.4 or column.is_ignored:
                column.default = None if self.is_rowid(column) else chance.choice(column.kind.samples)
        if chance.random() < 0.4:
            source = chance.choice([column for column in self.columns if not column.is_ignored])
            # A generated column with such a type becomes a DqliteValue.
            if source.kind.declared not in ("DATE", "DATETIME", "TIMESTAMP", "UUID"):
                self.add_column([source.kind]).source = source
        chance.shuffle(self.columns)
        if chance.random() < 0.5:
            self.columns.sort(key=lambda column: column.kind.declared != "REAL")
        self.visible = [column for column in self.columns if not column.is_ignored]
        self.fields = [column for column in self.visible if not column.source]
        self.others = [column for column in self.fields if column not in self.key]
        # The columns of each unique key on all rows, each with the COLLATE clause of its index.
        self.finders: list[dict[Column, str]] = [dict.fromkeys(self.key, "")]
        self.has_insert_trigger = False
        self.schema = [self.definition(), *self.indexes(), *self.triggers()]

    def can_configure(self, column: str) -> bool:
        """Returns whether `column:` can name a column, because that line takes no quotes."""
        return (self.name + column).replace("_", "").isalnum()

    def add_column(self, kinds: Sequence[Kind]) -> Column:
        kinds = [kind for kind in kinds if kind.strict or not self.is_strict]
        kind = self.chance.choice([kind for kind in kinds if kind.form is None or self.can_configure("")])
        free = [name for name in COLUMN_NAMES if all(name != column.name for column in self.columns)]
        if kind.form is not None:
            free = [name for name in free if self.can_configure(name)]
        self.columns.append(Column(self.chance.choice(free), kind))
        return self.columns[-1]

    def is_rowid(self, column: Column) -> bool:
        return self.has_rowid_key and column in self.key

    def allows_null(self, column: Column) -> bool:
        return not column.is_not_null and column not in self.key

    def can_omit(self, column: Column) -> bool:
        if self.is_without_rowid and self.has_insert_trigger and column in self.key:
            return False
        return self.is_rowid(column) or column.default is not None or self.allows_null(column)

    def maybe(self, probability: float, *texts: str) -> str:
        return self.chance.choice(texts) if self.chance.random() < probability else ""

    def conflict(self) -> str:
        return self.maybe(0.25, " ON CONFLICT REPLACE", " ON CONFLICT IGNORE")

    def collation(self, column: Column) -> str:
        return self.maybe(0.5, " COLLATE NOCASE", " COLLATE RTRIM", " COLLATE BINARY") if column.kind is TEXT else ""

    def new_finder(self, candidates: list[Column]) -> dict[Column, str]:
        """Adds a unique key, unless the table has one with the chosen columns."""
        columns = self.chance.sample(candidates, min(len(candidates), self.chance.choice([1, 2])))
        if any(set(columns) == set(finder) for finder in self.finders):
            return {}
        self.finders.append({column: self.collation(column) for column in columns})
        return self.finders[-1]

    def definition(self) -> str:
        parts = []
        for column in self.columns:
            part = f"{column.sql} {column.kind.strict if self.is_strict else column.kind.declared}"
            part += " NOT NULL" * column.is_not_null + self.collation(column)
            if column.default is not None:
                part += f" DEFAULT {literal(column.default)}"
            if column.source:
                part += f" AS ({column.source.sql}) {self.chance.choice(['STORED', 'VIRTUAL'])}"
            parts.append(part)
        self.finders[0] = {column: self.maybe(0.4, self.collation(column)) for column in self.key}
        key = ", ".join(column.sql + collation for column, collation in self.finders[0].items())
        parts.append(f"PRIMARY KEY ({key}){self.conflict()}")
        if self.chance.random() < 0.4 and (finder := self.new_finder(self.fields)):
            unique = ", ".join(column.sql + collation for column, collation in finder.items())
            parts.append(f"UNIQUE ({unique}){self.conflict()}")
        options = ["STRICT"] * self.is_strict + ["WITHOUT ROWID"] * self.is_without_rowid
        return f"CREATE TABLE {self.sql} (\n    " + ",\n    ".join(parts) + f"\n) {', '.join(options)};"

    def indexes(self) -> list[str]:
        indexes = []
        if self.chance.random() < 0.3 and (finder := self.new_finder(self.visible)):
            unique = ", ".join(column.sql + collation for column, collation in finder.items())
            indexes.append(f"CREATE UNIQUE INDEX {self.noun}_unique ON {self.sql} ({unique});")
        if self.chance.random() < 0.3:
            column, other = self.chance.choices(self.fields, k=2)
            condition = f"{other.sql} > {literal(self.chance.choice(other.kind.samples))}"
            indexes.append(f"CREATE UNIQUE INDEX {self.noun}_partial ON {self.sql} ({column.sql}) WHERE {condition};")
        return indexes

    def triggers(self) -> list[str]:
        def assignment(column: Column) -> str:
            row = " AND ".join(f"{part.sql} = new.{part.sql}" for part in self.key)
            value = literal(self.chance.choice(column.kind.samples))
            return f"UPDATE {self.sql} SET {column.sql} = {value} WHERE {row}"

        def skip(row: str) -> str:
            column = self.chance.choice(self.fields)
            return f"SELECT RAISE(IGNORE) WHERE {row}.{column.sql} = {literal(self.chance.choice(column.kind.samples))}"

        bodies = {}
        if self.others and self.chance.random() < 0.4:
            self.has_insert_trigger = True
            bodies["AFTER INSERT"] = assignment(self.chance.choice(self.others))
        if len(self.others) > 1 and self.chance.random() < 0.5:
            watched, changed = self.chance.sample(self.others, 2)
            bodies[f"AFTER UPDATE OF {watched.sql}"] = assignment(changed)
        if self.chance.random() < 0.15:
            bodies["BEFORE UPDATE"] = skip("new")
        if self.chance.random() < 0.15:
            bodies["BEFORE DELETE"] = skip("old")
        return [
            f"CREATE TRIGGER {self.noun}_{number} {event} ON {self.sql} BEGIN {body}; END;"
            for number, (event, body) in enumerate(bodies.items())
        ]

    def configuration(self) -> list[str]:
        lines = []
        for column in self.columns:
            if column.is_ignored:
                lines.append(f"ignored: {self.sql}.{column.sql}")
            elif column.kind.form is not None:
                setting = "id" if self.is_rowid(column) else "column"
                lines.append(f"{setting}: {self.name}.{column.name} {column.kind.swift} {column.kind.form}")
        return lines
