"""Nodes and connections for the tests of the package. DQLITE names the program, and FULL_SIZE=yes the long tier."""

import contextlib
import itertools
import os
import pathlib
import sys
import threading
import unittest

import dqlite

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "Tests/Harnesses/Support"))
from link import Link  # noqa: E402
from local_nodes import local_nodes, wait_until  # noqa: E402
from round_trips import round_trips  # noqa: E402

__all__ = [
    "ENDLESS", "IS_FULL_SIZE", "PATIENCE", "PROGRAM", "ROOT", "NodeTest", "local_nodes", "round_trips", "wait_until"]

PROGRAM = os.path.abspath(os.environ["DQLITE"])
IS_FULL_SIZE = os.environ.get("FULL_SIZE") == "yes"
# The seconds for anything that is expected to succeed, even on a busy machine.
PATIENCE = 60
ENDLESS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT max(i) FROM n"
_numbers = itertools.count()


class NodeTest(unittest.TestCase):
    """The tests of a class share one node, which they reach through a link. Each has its own database."""

    @classmethod
    def setUpClass(cls):
        (cls.node,) = cls.enterClassContext(local_nodes(PROGRAM))
        cls.link = cls.enterClassContext(Link(cls.node.port))
        cls.node.start("--advertise", cls.link.address)

    def setUp(self):
        self.use_new_database()

    def use_new_database(self):
        self.database = f"test{next(_numbers)}"

    def connect(self, **options):
        connection = dqlite.connect(self.link.address, self.database, **{"timeout": PATIENCE} | options)
        self.addCleanup(connection.close)
        return connection

    def connect_with_table(self, **options):
        connection = self.connect(**options)
        connection.executescript("CREATE TABLE t (x UNIQUE)")
        return connection

    def stored(self):
        """Returns the committed values of t. It takes the write lock, so it also shows that the lock is free."""
        return [x for (x,) in self.connect().write(lambda c: c.execute("SELECT x FROM t ORDER BY x").fetchall())]

    def sent(self, text):
        return sum(requests.count(text.encode()) for requests in self.link.requests)

    @contextlib.contextmanager
    def cut_before(self, number, text=b""):
        """Cuts the link instead of delivering a request, counted from 0. Yields a list that has an item after that."""
        def cut():
            wait_until(lambda: self.link.held or is_over.is_set(), pause=0.001)
            if self.link.held:
                cuts.append(self.link.cut())
            self.link.release()

        cuts, is_over, thread = [], threading.Event(), threading.Thread(target=cut)
        self.link.hold(text, skips=number)
        thread.start()
        try:
            yield cuts
        finally:
            is_over.set()
            thread.join()

    def fails(self, kind, outcome, function, *arguments):
        with self.assertRaises(kind) as caught:
            function(*arguments)
        self.assertEqual(caught.exception.outcome, outcome, caught.exception)
        return caught.exception
