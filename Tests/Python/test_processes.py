"""Signals, threads, and fork()."""

import contextlib
import itertools
import os
import signal
import subprocess
import sys
import threading
import time
import traceback
from concurrent.futures import ThreadPoolExecutor

import dqlite
from support import ENDLESS, IS_FULL_SIZE, PATIENCE, NodeTest, wait_until

INSERT = "INSERT INTO t VALUES (?)"


def count_up(connection):
    (number,) = connection.execute("SELECT count(*) FROM t").fetchone()
    connection.execute(INSERT, [number])


class Processes(NodeTest):
    def when_sent(self, text, count, action):
        """Calls `action` on another thread as soon as the node has got a text `count` more times."""
        goal = self.sent(text) + count
        thread = threading.Thread(target=lambda: (wait_until(lambda: self.sent(text) >= goal), action()))
        thread.start()
        self.addCleanup(thread.join)

    def fork(self, function):
        """Returns a function that waits for the child, and checks its success."""
        if not (child := os.fork()):
            try:
                function()
                os._exit(0)
            finally:
                traceback.print_exc()
                os._exit(1)
        return lambda: self.assertEqual(os.waitpid(child, 0)[1], 0)

    def test_a_signal_stops_a_call(self):
        def raise_error(*_):
            raise error

        self.addCleanup(signal.signal, signal.SIGINT, signal.signal(signal.SIGINT, raise_error))
        connection = self.connect_with_table(cached_statements=0)
        for error in KeyboardInterrupt(), TimeoutError():
            for call in [
                lambda: connection.execute(ENDLESS),
                lambda: connection.read(lambda c: c.execute(ENDLESS)),
                lambda: connection.write(lambda c: c.execute(INSERT, [1]).execute(ENDLESS)),
            ]:
                self.when_sent(ENDLESS, 1, lambda: os.kill(os.getpid(), signal.SIGINT))
                with self.assertRaises(type(error)) as caught:
                    call()
                self.assertIs(caught.exception, error)
                self.assertEqual((connection.in_transaction, self.stored()), (False, []))
        self.connect().execute(INSERT, [1])
        self.when_sent("BEGIN IMMEDIATE", 1, lambda: os.kill(os.getpid(), signal.SIGINT))
        self.assertRaises(TimeoutError, connection.write, self.fail)
        self.assertEqual(connection.execute("SELECT count(*) FROM t").fetchone(), (0,))

    def test_a_signal_can_arrive_at_any_step_of_a_nested_write(self):
        """Python runs handlers when a function begins and after a call, where it also calls a profiler."""

        def raise_when_due(_frame, event, _argument):
            if event in ("call", "c_return") and next(steps) == due:
                raise error

        connection, other, error = self.connect_with_table(), self.connect(), TimeoutError()
        for due in itertools.count():
            steps, caught = itertools.count(), None
            try:
                sys.setprofile(raise_when_due)
                connection.write(lambda c: c.write(lambda _: None))
            except TimeoutError as failure:
                caught = failure
            finally:
                sys.setprofile(None)
            if next(steps) <= due:
                break
            self.assertIs(caught, error, due)
            connection.rollback()
            other.write(count_up)
        self.assertGreater(due, 10)

    @contextlib.contextmanager
    def signal_during(self, text, handler, then=lambda: None):
        """Sends a signal while the link holds the next request with this text, and lets the request go on at once."""
        def send():
            wait_until(lambda: self.link.held, pause=0.001)
            signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)
            then()
            self.link.release()

        self.addCleanup(signal.signal, signal.SIGUSR1, signal.signal(signal.SIGUSR1, handler))
        self.link.hold(text)
        with ThreadPoolExecutor() as pool:
            pool.submit(send)
            yield

    def test_a_signal_is_handled_after_a_short_call(self):
        def handler(*_):
            waits.append(time.monotonic() - start)
            with contextlib.suppress(dqlite.ProgrammingError):
                connection.commit()
                raise SystemExit

        connection, waits = self.connect_with_table(), []
        # A busy machine can make the call a long one.
        while not waits or waits[-1] >= 0.5:
            connection.execute("DELETE FROM t").execute(INSERT, [1])
            with contextlib.suppress(SystemExit), self.signal_during(b"INSERT", handler):
                start = time.monotonic()
                connection.execute(INSERT, [2])
            connection.rollback()
        self.assertEqual(self.stored(), [1, 2])

    def test_a_failover_does_not_hide_the_exception_of_a_handler(self):
        def handler(*_):
            raise TimeoutError

        connection = self.connect_with_table()
        with self.signal_during(b"INSERT", handler, then=self.link.cut):
            self.assertRaises(TimeoutError, connection.write, count_up)
        self.assertEqual(self.stored(), [])

    def test_the_database_error_of_a_handler_does_not_repeat_a_batch(self):
        connection, other = self.connect(), self.connect()
        connection.execute("CREATE TABLE t (x)")
        rows = [["alone"], ["in a batch"], ["also"]]
        with self.signal_during(b"in a batch", lambda *_: other.execute("SELECT * FROM missing")):
            self.assertRaisesRegex(dqlite.OperationalError, "missing", connection.executemany, INSERT, rows)
        self.assertEqual(connection.execute("SELECT x FROM t GROUP BY x HAVING count(*) > 1").fetchall(), [])

    def test_a_handler_between_begin_and_the_statement_commits_nothing(self):
        def handler(*_):
            with contextlib.suppress(dqlite.ProgrammingError):
                connection.rollback()

        connection = self.connect_with_table()
        with self.signal_during(b"BEGIN", handler):
            connection.execute(INSERT, [1])
        connection.rollback()
        self.assertEqual(self.stored(), [])

    def test_dropping_a_query_runs_no_code_that_would_swallow_a_signal(self):
        cursor, calls = self.connect().execute(ENDLESS.replace("max(i)", "i, zeroblob(1000)")), []
        sys.setprofile(lambda frame, event, _: calls.append(frame.f_code.co_name) if event == "call" else None)
        del cursor
        sys.setprofile(None)
        self.assertEqual(calls, [])

    def test_a_slow_handler_costs_no_transaction(self):
        """The call waits in the same way for a thread that keeps the GIL."""
        def handler(*_):
            sent = sum(map(len, self.link.requests))
            if IS_FULL_SIZE:
                time.sleep(4)
            wait_until(lambda: sum(map(len, self.link.requests)) > sent, PATIENCE)
            connection.interrupt()

        self.addCleanup(signal.signal, signal.SIGUSR1, signal.signal(signal.SIGUSR1, handler))
        connection = self.connect_with_table()
        connection.execute(INSERT, [1])
        self.when_sent(ENDLESS, 1, lambda: os.kill(os.getpid(), signal.SIGUSR1))
        self.assertRaisesRegex(dqlite.OperationalError, "interrupted", connection.execute, ENDLESS)
        connection.commit()
        self.assertEqual(self.stored(), [1])

    def test_the_integrity_error_of_a_handler_does_not_hide_a_rollback(self):
        def handler(*_):
            other.execute("INSERT INTO own VALUES (NULL)")

        connection, other = self.connect_with_table(), self.connect(isolation_level=None)
        other.execute("CREATE TEMP TABLE own (x NOT NULL)")
        self.addCleanup(signal.signal, signal.SIGUSR1, signal.signal(signal.SIGUSR1, handler))
        connection.execute(INSERT, [1])
        self.when_sent(ENDLESS, 1, lambda: os.kill(os.getpid(), signal.SIGUSR1))
        self.assertRaises(dqlite.IntegrityError, connection.execute, f"INSERT INTO t {ENDLESS}")
        self.assertRaises(dqlite.OperationalError, connection.execute, INSERT, [2])

    def test_a_handler_that_returns_lets_the_call_continue(self):
        def release(*_):
            self.assertRaises(dqlite.ProgrammingError, connection.execute, "SELECT 1")
            holder.commit()

        self.addCleanup(signal.signal, signal.SIGUSR1, signal.signal(signal.SIGUSR1, release))
        holder, connection = self.connect_with_table(), self.connect()
        holder.execute(INSERT, [0])
        self.when_sent("BEGIN IMMEDIATE", 1, lambda: os.kill(os.getpid(), signal.SIGUSR1))
        connection.write(count_up)
        self.assertEqual(self.stored(), [0, 1])

    def test_another_thread_interrupts_a_write(self):
        connection = self.connect_with_table()
        self.when_sent(ENDLESS, 1, connection.interrupt)
        with self.assertRaisesRegex(dqlite.OperationalError, "interrupted") as caught:
            connection.write(lambda c: c.execute(INSERT, [1]).execute(ENDLESS))
        self.assertEqual(caught.exception.outcome, "not committed")
        connection.write(count_up)
        self.assertEqual(self.stored(), [0])

    def test_workers_with_threads_inherit_a_connection(self):
        shared = self.connect_with_table()

        def work():
            with ThreadPoolExecutor(4) as pool:
                list(pool.map(lambda c: [c.write(count_up) for _ in range(5)], [shared] * 3 + [self.connect()]))

        children = [self.fork(work) for _ in range(2)]
        work()
        for wait in children:
            wait()
        self.assertEqual(self.stored(), list(range(60)))

    def test_a_transaction_stays_with_the_parent(self):
        def in_child():
            self.assertRaises(dqlite.OperationalError, connection.commit)
            connection.rollback()
            self.assertEqual(connection.execute("SELECT count(*) FROM t").fetchone(), (0,))
            connection.close()

        connection = self.connect_with_table()
        connection.execute(INSERT, [1])
        self.fork(in_child)()
        connection.commit()
        self.assertEqual(self.stored(), [1])

    def test_a_fork_during_the_call_of_another_thread(self):
        def in_child():
            self.assertRaisesRegex(dqlite.ProgrammingError, "open a new one", connection.execute, "SELECT 1")
            connection.close()
            self.assertEqual(self.connect().execute("SELECT count(*) FROM t").fetchone(), (0,))

        connection, barrier = self.connect_with_table(), threading.Barrier(2, timeout=PATIENCE)
        with ThreadPoolExecutor() as pool:
            write = pool.submit(connection.write, lambda c: (count_up(c), barrier.wait(), barrier.wait()))
            barrier.wait()
            self.fork(in_child)()
            barrier.wait()
            write.result()
        self.assertEqual(self.stored(), [0])

    def test_a_program_exits_during_the_call_of_a_daemon_thread(self):
        program = f"""if True:
            import atexit, threading
            atexit.register(lambda: print(first.execute("SELECT 1").fetchall()))
            import dqlite
            first, second = (dqlite.connect({self.link.address!r}, "exit", timeout={PATIENCE}) for _ in range(2))
            threading.Thread(target=second.execute, args=[{ENDLESS!r}], daemon=True).start()
            input()"""
        command, goal = [sys.executable, "-c", program], self.sent(ENDLESS) + 1
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
            wait_until(lambda: self.sent(ENDLESS) >= goal)
            self.assertEqual((process.communicate(b"\n", PATIENCE)[0], process.returncode), (b"[(1,)]\n", 0))
