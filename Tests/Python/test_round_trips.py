"""The number of requests for which a program has to wait."""

import contextlib

import dqlite
from support import NodeTest, round_trips

INSERT = "INSERT INTO t VALUES (?)"


class RoundTrips(NodeTest):
    @contextlib.contextmanager
    def takes(self, count, connection):
        with round_trips(self.link, connection.execute) as requests:
            yield
        self.assertEqual(len(requests), count, requests)

    def test_a_new_text_takes_one(self):
        connection = self.connect_with_table(autocommit=True)
        for sql, parameters in [
            ("SELECT 1", ()), ("SELECT x FROM t WHERE x IN (?, ?3)", (1, 2, 3)), (INSERT, (1,)),
            ("UPDATE t SET x = :x RETURNING x", {"x": 2}), ("PRAGMA table_info(t)", ()),
        ]:
            with self.subTest(sql), self.takes(1, connection):
                connection.execute(sql, parameters).fetchall()

    def test_a_list_and_its_commit_take_three(self):
        connection = self.connect_with_table()
        with self.takes(3, connection), connection:
            connection.executemany(INSERT, [[number] for number in range(40)])
        with self.takes(3, connection):
            connection.write(lambda c: c.executemany("DELETE FROM t WHERE x = ?", [[number] for number in range(39)]))
        self.assertEqual(self.stored(), [39])

    def test_a_list_after_a_write_takes_one(self):
        connection = self.connect_with_table()
        connection.execute(INSERT, [-1])
        with self.takes(1, connection):
            connection.executemany(INSERT, [[number] for number in range(40)])

    def test_a_list_for_a_temporary_table_takes_no_lock(self):
        holder = self.connect_with_table()
        holder.execute(INSERT, [0])
        create = "CREATE TEMP TABLE own (x)"
        for connection in self.connect(timeout=0, setup=create), self.connect(timeout=0).execute(create).connection:
            for _ in range(2):
                with connection:
                    self.assertEqual(connection.executemany("INSERT INTO own VALUES (?)", [[1], [2], [3]]).rowcount, 3)
            # The transaction has written, but still has to wait for the lock.
            connection.execute("INSERT INTO own VALUES (4)")
            with self.takes(1, connection):
                self.assertRaises(dqlite.OperationalError, connection.executemany, INSERT, [[1], [2], [3]])
