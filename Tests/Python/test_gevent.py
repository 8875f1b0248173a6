"""Greenlets that share a connection. The patch of gevent cannot be undone, so they run in a process of their own."""

import os
import subprocess
import sys
import unittest

from support import PATIENCE, NodeTest

# One greenlet pauses in a write, and then fails. Each of the others prints its number if its call succeeds.
PROGRAM = """
import sys

import gevent
from gevent import monkey

import dqlite

if sys.argv[3] == "patch first":
    monkey.patch_all()
connection = dqlite.connect(sys.argv[1], sys.argv[2], timeout=60, isolation_level=None)
if sys.argv[3] == "connect first":
    monkey.patch_all()

def fail(transaction):
    transaction.execute("INSERT INTO t VALUES (0)")
    gevent.sleep(0)
    raise LookupError

def attempt(number, call, argument):
    try:
        call(argument)
        print(number)
    except LookupError:
        pass
    except dqlite.ProgrammingError as error:
        assert "another greenlet" in str(error), error

batch = dqlite.Batch()
batch.add("INSERT INTO t VALUES (3)")

def late_rows():
    gevent.sleep(0)
    yield [6]

calls = [
    (connection.write, fail), (connection.write, lambda c: c.execute("INSERT INTO t VALUES (1)")),
    (connection.execute, "INSERT INTO t VALUES (2)"), (connection.executebatch, batch),
    (connection.executescript, "INSERT INTO t VALUES (4)"),
]
early = gevent.spawn(attempt, 6, lambda rows: connection.executemany("INSERT INTO t VALUES (?)", rows), late_rows())
others = [gevent.spawn(attempt, number, *call) for number, call in enumerate(calls)]
gevent.joinall([early, *others], raise_error=True)
attempt(5, connection.write, lambda c: c.execute("INSERT INTO t VALUES (5)"))
"""


@unittest.skipIf("ASAN_OPTIONS" in os.environ, "greenlets copy the stack, which the address sanitizer reports")
class Greenlets(NodeTest):
    def test_each_successful_call_is_stored(self):
        for order, expected in ("connect first", [5]), ("patch first", [1, 2, 3, 4, 5, 6]):
            with self.subTest(order):
                self.use_new_database()
                self.connect_with_table()
                command = [sys.executable, "-c", PROGRAM, self.link.address, self.database, order]
                output = subprocess.run(command, stdout=subprocess.PIPE, check=True, timeout=PATIENCE).stdout
                self.assertEqual((sorted(map(int, output.split())), self.stored()), (expected, expected))
