"""The two places in which a program can keep its databases."""

import contextlib
import sqlite3
import subprocess
from unittest import mock

from sqlalchemy import NullPool, create_engine

import dqlite

WORKERS = 4
# The seconds for anything that is expected to succeed, even on a busy machine.
PATIENCE = 60
_connect = sqlite3.connect


class Storage:
    @contextlib.contextmanager
    def instead_of_files(self, database):
        """For programs that call sqlite3.connect themselves."""
        with mock.patch("sqlite3.connect", lambda _, **options: self.connect(database, **options)):
            yield

    def rows(self, database, **queries):
        """Returns the schema, and the sorted rows of each query."""
        # SQLAlchemy creates the constraints of some tables in a random order, so this leaves out the text.
        queries["schema"] = """
            SELECT s.type, s.name, c.name, c.type, c."notnull", c.dflt_value, c.pk
            FROM sqlite_schema AS s LEFT JOIN pragma_table_info(s.name) AS c"""
        with create_engine(self.url(database), poolclass=NullPool).connect() as connection:
            return {
                f"{database}, {name}": sorted(map(tuple, connection.exec_driver_sql(query)), key=repr)
                for name, query in queries.items()}


class Files(Storage):
    def __init__(self, folder):
        self.folder = folder

    def __str__(self):
        return "sqlite3"

    def url(self, database):
        return f"sqlite:///{self.folder}/{database}?timeout={PATIENCE}"

    def async_url(self, database):
        return self.url(database).replace("sqlite:", "sqlite+aiosqlite:")

    def connect(self, database, **options):
        return _connect(f"{self.folder}/{database}", **options | {"timeout": PATIENCE})

    def pipe(self, database, script):
        subprocess.run(["sqlite3", "-bail", f"{self.folder}/{database}"], input=script, text=True, check=True,
                       stdout=subprocess.DEVNULL)


class Cluster(Storage):
    def __init__(self, nodes, is_serializable):
        self.level = "" if is_serializable else "&isolation_level=READ+COMMITTED"
        self.program, self.addresses = nodes[0].program, ",".join(node.address for node in nodes)

    def __str__(self):
        return "the nodes"

    def url(self, database):
        return f"sqlite+dqlite:///{database}?addresses={self.addresses}&timeout={PATIENCE}{self.level}"

    def async_url(self, database):
        return self.url(database).replace("+dqlite:", "+dqlite_async:")

    def connect(self, database, **options):
        return dqlite.connect(self.addresses, database, **options | {"timeout": PATIENCE})

    def pipe(self, database, script):
        subprocess.run([self.program, "sql", "--members", self.addresses, database], input=script, text=True,
                       check=True, stdout=subprocess.DEVNULL)
