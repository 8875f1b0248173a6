"""Batches and optimistic transactions."""

import contextlib
import itertools
import os
import random
import sqlite3
from concurrent.futures import ThreadPoolExecutor

import dqlite
from support import IS_FULL_SIZE, NodeTest

INSERT = "INSERT INTO t VALUES (?)"
COUNT = "SELECT count(*) FROM t"


def optimistic(connection, function):
    return connection.optimistic(function, repeatable=True)


def batch_of(*statements):
    batch = dqlite.Batch()
    for statement in statements:
        batch.add(*statement)
    return batch


class Batches(NodeTest):
    def test_the_results_are_those_of_sqlite3(self):
        statements = [
            ("CREATE TABLE u (x, y)", ()), ("INSERT INTO u VALUES (?, ?), (?2, NULL)", [0.5, bytearray(b"a")]),
            ("UPDATE u SET x = :x WHERE y IS NULL RETURNING x AS new", {"x": "é"}), ("SELECT * FROM u", ()),
            ("SELECT y FROM u WHERE 0", ()),
        ]
        with contextlib.closing(sqlite3.connect(":memory:")) as plain:
            expected = [
                (cursor.fetchall(), cursor.description, max(cursor.rowcount, 0), cursor.lastrowid)
                for cursor in itertools.starmap(plain.execute, statements)]
        cursors = self.connect().executebatch(batch_of(*statements))
        self.assertEqual([(k.fetchall(), k.description, k.rowcount, k.lastrowid) for k in cursors], expected)

    def test_a_batch_has_all_its_effects_or_none(self):
        connection, row = self.connect_with_table(), [1]
        batch = batch_of((INSERT, row))
        row[0] = 2
        self.assertEqual(batch.add("DELETE FROM t WHERE x = ?", row, required_changes=1), 1)
        error = self.fails(dqlite.UnexpectedChangesError, "not committed", connection.executebatch, batch)
        self.assertEqual((error.failed_statement, self.stored()), (1, []))
        connection.execute(INSERT, [3])
        self.fails(dqlite.UnexpectedChangesError, "not committed", connection.executebatch, batch)
        connection.execute(INSERT, [2])
        connection.executebatch(batch)
        connection.commit()
        self.assertEqual((self.stored(), connection.executebatch(dqlite.Batch())), ([1, 3], []))

    def test_without_autocommit_a_batch_waits_for_the_commit(self):
        self.connect_with_table()
        connection = self.connect(autocommit=False)
        (cursor,) = connection.executebatch(batch_of((f"{INSERT} RETURNING x", [1])))
        connection.rollback()
        self.assertRaises(dqlite.OperationalError, cursor.fetchone)
        self.assertEqual(self.stored(), [])

    def test_a_batch_belongs_to_its_with_block(self):
        for options, is_raised in itertools.product([{}, {"isolation_level": None}], [False, True]):
            self.use_new_database()
            connection = self.connect_with_table(**options)
            plain = self.enterContext(contextlib.closing(sqlite3.connect(":memory:", **options)))
            plain.execute("CREATE TABLE t (x)")
            with contextlib.suppress(LookupError), connection, plain:
                connection.executebatch(batch_of((COUNT,)))
                self.assertFalse(connection.in_transaction)
                connection.executebatch(batch_of((COUNT,), (INSERT, [1])))
                plain.execute(INSERT, [1])
                if is_raised:
                    raise LookupError
            expected = [x for (x,) in plain.execute("SELECT x FROM t")]
            self.assertEqual(self.stored(), expected)
            connection.executebatch(batch_of((INSERT, [2])))
            self.assertEqual(self.stored(), [*expected, 2])

    def test_bad_statements(self):
        for arguments in ["SELECT 1; SELECT 2"], [""], [INSERT], [INSERT, [object()]], ["SELECT :a", {"b": 1}]:
            self.assertRaises(dqlite.ProgrammingError, dqlite.Batch().add, *arguments)
        self.assertRaises(ValueError, dqlite.Batch().add, "SELECT 1", required_changes=-1)
        connection = self.connect_with_table()
        self.assertRaises(TypeError, connection.executebatch, ["SELECT 1"])
        self.fails(dqlite.DataError, "not committed", connection.executebatch, batch_of(*[("SELECT 1",)] * 10_001))
        self.fails(dqlite.OperationalError, "not committed", connection.executebatch, batch_of(("COMMIT",)))
        invalid = batch_of((f"{INSERT} RETURNING CAST(x'ff' AS TEXT)", [1]))
        self.fails(dqlite.OperationalError, "committed", connection.executebatch, invalid)


class Optimistic(NodeTest):
    def setUp(self):
        super().setUp()
        self.other, self.runs = self.connect_with_table(timeout=0, isolation_level=None), []

    def begin_run(self):
        """Notes whether the run has the write lock."""
        try:
            self.runs.append(self.other.write(lambda _: "free"))
        except dqlite.OperationalError:
            self.runs.append("locked")

    def count_up(self, snapshot, writes, meanwhile=lambda: None):
        self.begin_run()
        (count,) = snapshot.execute(COUNT).fetchone()
        if len(self.runs) == 1:
            meanwhile()
        return writes.add(f"{INSERT} RETURNING x", [count])

    def test_only_a_changed_result_needs_the_lock(self):
        connection = self.connect()
        for sql, runs, count in ("CREATE TABLE u (x)", ["free"], 0), ("INSERT INTO t SELECT 9", ["free", "locked"], 2):
            self.runs = []
            index, results = optimistic(connection, 
                lambda *both, sql=sql: self.count_up(*both, lambda: self.other.execute(sql)))
            self.assertEqual((self.runs, results[index].fetchall()), (runs, [(count,)]))
        self.assertEqual(self.stored(), [0, 2, 9])

    def test_an_exception_or_a_result_needs_confirmed_reads(self):
        def function(snapshot, writes, raises):
            self.begin_run()
            (count,) = snapshot.execute(COUNT).fetchone()
            if self.runs == ["free"]:
                self.other.execute(INSERT, [count])
            if raises:
                writes.add(INSERT, [9])
                raise LookupError(count)
            return count

        self.assertEqual(optimistic(self.connect(), lambda *both: function(*both, False)), (1, []))
        for earlier_runs, runs in ([], ["free", "locked"]), ([None], [None, "free"]):
            self.runs = earlier_runs
            with self.assertRaisesRegex(LookupError, "^2$"):
                optimistic(self.connect(), lambda *both: function(*both, True))
            self.assertEqual((self.runs, self.stored()), (runs, [0, 1]))

    def test_a_query_that_the_snapshot_cannot_answer_runs_with_the_lock(self):
        def function(snapshot, writes, sql):
            self.begin_run()
            with contextlib.suppress(dqlite.OperationalError):
                return snapshot.execute(sql).fetchone()[0]

        connection = self.connect(setup="PRAGMA case_sensitive_like = ON; CREATE TEMP TABLE mine AS SELECT 7")
        connection.executescript("INSERT INTO t VALUES (1); CREATE TEMP TABLE t AS SELECT 8")
        for sql, value in [
            ("SELECT * FROM mine", 7), ("SELECT * FROM t", 8), ("SELECT 'a' LIKE 'A'", 0), ("SELECT * FROM gone", None),
            ("SELECT last_insert_rowid()", 1), ("SELECT abs(-9223372036854775807 - 1)", None),
            ("WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT i, zeroblob(999) FROM n", 1),
        ]:
            self.runs = []
            self.assertEqual(optimistic(connection, lambda *both, sql=sql: function(*both, sql)), (value, []), sql)
            self.assertEqual(self.runs, ["free", "locked"], sql)

    def test_reads_and_writes_beyond_one_batch_need_the_lock(self):
        def function(snapshot, writes):
            self.count_up(snapshot, writes)
            for number in range(1, 10_000):
                writes.add("SELECT ?", [number])

        self.assertEqual(len(optimistic(self.connect(), function)[1]), 10_000)
        self.assertEqual((self.runs, self.stored()), (["free", "locked"], [0]))

    def test_misuse_commits_nothing(self):
        connection = self.connect()
        for function in [
            lambda c, writes: [writes.add(INSERT, [1]), c.execute(COUNT)], lambda c, _: c.execute(INSERT, [1]),
            lambda c, _: c.write(self.fail), lambda c, _: optimistic(c, self.fail), lambda c, _: c.commit(),
            lambda c, writes: [writes.add(INSERT, [1]), c.executebatch(writes)],
        ]:
            self.fails(dqlite.ProgrammingError, "not committed", optimistic, connection, function)
        error = self.fails(
            dqlite.IntegrityError, "not committed", optimistic, connection,
            lambda c, writes: [c.execute(COUNT), writes.add(INSERT, [1]), writes.add(INSERT, [1])])
        connection.execute(INSERT, [1])
        self.assertRaises(dqlite.ProgrammingError, optimistic, connection, self.fail)
        connection.rollback()
        self.assertEqual((error.failed_statement, self.stored()), (1, []))

    def test_inside_a_write_it_sees_that_transaction(self):
        def function(c):
            c.execute(INSERT, [0])
            return optimistic(c, self.count_up)[1][0].fetchall(), c.execute(COUNT).fetchone()

        self.assertEqual((self.connect().write(function), self.runs), (([(1,)], (2,)), ["locked"]))


SCHEMA = """CREATE TABLE account (id INTEGER PRIMARY KEY, cents); CREATE TABLE log (id INTEGER PRIMARY KEY, seed);
    INSERT INTO account VALUES (1, 50), (2, 50), (3, 50)"""
QUERIES = ["SELECT cents FROM account WHERE id = ?", "SELECT max(cents) FROM account WHERE id <> ?"]


class Refusal(Exception):
    pass


def decide(seed, query, add):
    """Writes values that depend on what it has read, and returns those."""
    generator = random.Random(seed)
    seen = [query(generator.choice(QUERIES), [generator.randint(1, 3)]).fetchone()[0] for _ in range(2)]
    if sum(seen) % 7 == 0:
        raise Refusal(seen)
    add("INSERT INTO log (seed) VALUES (?)", [seed])
    add("UPDATE account SET cents = ? WHERE id = ?", [(seen[0] * 3 + seen[1] + seed) % 1000, generator.randint(1, 3)])
    return seen


class SerialReplay(NodeTest):
    def setUp(self):
        super().setUp()
        self.connect().executescript(SCHEMA)
        self.seeds = itertools.count(int(os.environ.get("FIRST_SEED", 0)))
        self.commits, self.refusals = {}, {}

    def transact(self, connection, meanwhile=lambda: None):
        def function(snapshot, writes):
            seen = decide(seed, snapshot.execute, writes.add)
            meanwhile()
            return seen

        seed = next(self.seeds)
        try:
            seen, results = optimistic(connection, function)
            self.commits[results[0].lastrowid] = seed, seen
        except Refusal as refusal:
            self.refusals[seed] = refusal.args[0]

    def replay(self):
        plain = self.enterContext(contextlib.closing(sqlite3.connect(":memory:")))
        plain.executescript(SCHEMA)
        for _, (seed, seen) in [*sorted(self.commits.items()), (None, (None, None))]:
            # Each refusal must fit one of the committed states.
            for other in list(self.refusals):
                try:
                    decide(other, plain.execute, lambda *_: None)
                except Refusal as refusal:
                    if refusal.args[0] == self.refusals[other]:
                        del self.refusals[other]
            if seen:
                self.assertEqual(decide(seed, plain.execute, plain.execute), seen)
        state = "SELECT * FROM account UNION ALL SELECT * FROM log"
        self.assertEqual(self.connect().execute(state).fetchall(), plain.execute(state).fetchall())
        self.assertEqual(self.refusals, {})

    def test_several_clients_with_hot_rows_and_failovers(self):
        def work(connection):
            for number in range(500 if IS_FULL_SIZE else 25):
                self.transact(connection)
                if number % 10 == 3 and connection is connections[0]:
                    self.link.cut()

        connections = [self.connect() for _ in range(4)]
        with ThreadPoolExecutor(len(connections)) as pool:
            list(pool.map(work, connections))
        self.assertGreater(len(self.commits), 20)
        self.replay()

    def test_a_failover_before_each_request(self):
        connection, rival = self.connect(), self.connect()
        for has_conflict in False, True:
            number = misses = 0
            # A refusal or a lucky read needs fewer requests.
            while misses < 3:
                rivals = iter([rival] * has_conflict)
                with self.cut_before(number) as cuts:
                    self.transact(connection, lambda rivals=rivals: [self.transact(other) for other in rivals])
                number, misses = (number + 1, 0) if cuts else (number, misses + 1)
            self.assertGreater(number, 6 if has_conflict else 2)
        self.replay()
