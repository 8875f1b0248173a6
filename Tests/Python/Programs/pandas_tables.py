"""pandas: `to_sql` replaces a table by dropping it, and assumes that foreign keys are off. No book may be deleted."""

import contextlib
import itertools
import sqlite3
import warnings

import dqlite
import pandas
from sqlalchemy import NullPool, create_engine
from sqlalchemy.exc import DBAPIError
from storages import PATIENCE, Cluster

SCHEMA = """
    CREATE TABLE author (id INTEGER PRIMARY KEY, name TEXT);
    CREATE TABLE book (id INTEGER PRIMARY KEY, author_id INTEGER REFERENCES author (id) ON DELETE CASCADE);
    INSERT INTO author VALUES (1, 'first'), (2, 'second');
    INSERT INTO book VALUES (1, 1), (2, 1), (3, 2);"""


def with_connection(storage, database, setup):
    if isinstance(storage, Cluster):
        return dqlite.connect(storage.addresses, database, timeout=PATIENCE, setup=setup)
    return sqlite3.connect(f"{storage.folder}/{database}")


def with_engine(storage, database, setup):
    options = {"setup": setup} if isinstance(storage, Cluster) else {}
    return create_engine(storage.url(database), connect_args=options, poolclass=NullPool).connect()


def replace(connection):
    with contextlib.closing(connection), warnings.catch_warnings():
        warnings.filterwarnings("ignore", "pandas only supports SQLAlchemy")
        frame = pandas.DataFrame({"id": [1, 2], "name": ["new", "newer"]})
        frame.to_sql("author", connection, if_exists="replace", index=False)


def migrate(storage):
    rows = {}
    for connect, setup in itertools.product([with_connection, with_engine], ["PRAGMA foreign_keys = OFF", ""]):
        database = f"{connect.__name__}-{'off' if setup else 'on'}"
        storage.pipe(database, SCHEMA)
        if setup:
            replace(connect(storage, database, setup))
        elif isinstance(storage, Cluster):
            # The nodes must refuse this, and so keep the data that sqlite3 has without it.
            try:
                replace(connect(storage, database, setup))
            except (DBAPIError, dqlite.Error, pandas.errors.DatabaseError) as error:
                assert "foreign_keys" in f"{error} {error.__cause__}", error
        rows |= storage.rows(database, books="SELECT * FROM book", authors="SELECT * FROM author")
    return rows
