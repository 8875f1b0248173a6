"""Tests a client library against real nodes. `scripts/test-clients c` runs these scenarios for Swift and for C,
and `scripts/test-python` for Python.

Usage: scenarios.py DQLITE NAME=COMMAND... [SCENARIO...]

To add a scenario, write one function below. To add a client, write a program as clients.py describes.
"""

import contextlib
import pathlib
import shlex
import signal
import subprocess
import sys
import time
from collections.abc import Callable

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "Harnesses/Support"))
from clients import PATIENCE, Clients, running_clients
from link import Link
from local_nodes import local_nodes, wait_until

INSERT = "INSERT INTO t VALUES ('a')"
COUNT = "SELECT count(*) || '' FROM t"
ENDLESS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT max(i) || '' FROM n"
# The name of the setting in any language.
CALL_TIMEOUT = ".*call_?timeout.*"


class Stage:
    """A node that is reached through a link, and two nodes that can join it."""

    def __init__(self, dqlite: str, programs: dict[str, list[str]], stack: contextlib.ExitStack) -> None:
        self.dqlite, self.programs, self.stack = dqlite, programs, stack
        self.first, *self.others = stack.enter_context(local_nodes(dqlite, 3))
        self.link = stack.enter_context(Link(self.first.port))

    def start(self, advertise: str = "", size: int = 1) -> Clients:
        """Starts the cluster, and returns clients that know only the link, and have created the table t."""
        self.first.start("--advertise", advertise or self.link.address)
        if size > 1:
            self.grow()
        clients = self.connect(self.link.address)
        clients.call("execute", "CREATE TABLE t (x)", "ok - 0")
        return clients

    def connect(self, address: str) -> Clients:
        return self.stack.enter_context(running_clients(self.programs, address))

    def grow(self) -> None:
        for node in self.others:
            node.start("--join", self.first.address)

    def sql(self, database: str, sql: str) -> str:
        """Returns the last value that a statement prints. It bypasses the link."""
        command = [self.dqlite, "sql", "--members", self.first.address, database, sql]
        return subprocess.check_output(command, text=True, timeout=PATIENCE).split()[-1]

    def sent(self, text: str) -> int:
        """Returns how often the link has delivered a text to the node."""
        return sum(requests.count(text.encode()) for requests in self.link.requests)

    def wait_for_rows(self, count: int) -> None:
        wait_until(lambda: all(self.sql(name, COUNT) == str(count) for name in self.programs), PATIENCE)


SCENARIOS: dict[str, Callable[[Stage], None]] = {}


def scenario(function: Callable[[Stage], None]) -> None:
    SCENARIOS[function.__name__] = function


@scenario
def failover(stage: Stage) -> None:
    clients = stage.start(size=3)
    clients.call("execute", INSERT, "ok - 1")
    stage.first.kill()
    clients.call("execute", INSERT, "ok - 1")
    clients.call("query", COUNT, "ok - 2")


@scenario
def frozen_leader(stage: Stage) -> None:
    clients = stage.start(size=3)
    clients.call("execute", INSERT, "ok - 1")
    stage.first.send_signal(signal.SIGSTOP)
    clients.call("execute", INSERT, "ok - 1")
    clients.call("query", COUNT, "ok - 2")


@scenario
def no_leader(stage: Stage) -> None:
    stage.connect(stage.link.address).call("execute", INSERT, f"no-leader not-committed {CALL_TIMEOUT}", timeout=0.5)


@scenario
def new_members(stage: Stage) -> None:
    clients = stage.start()
    connections = list(stage.link.responses)
    stage.grow()

    def read_and_check() -> bool:
        informed = sum(stage.others[-1].address.encode() in responses for responses in connections)
        clients.call("query", COUNT, "ok - 0")
        return informed >= len(stage.programs)

    wait_until(read_and_check, PATIENCE, pause=0.5)
    stage.first.kill()
    clients.call("execute", INSERT, "ok - 1")


@scenario
def forwarded_port(stage: Stage) -> None:
    clients = stage.start(advertise=stage.others[0].address)
    clients.call("transaction", INSERT + " RETURNING x", "ok - a")


@scenario
def distant_link(stage: Stage) -> None:
    stage.link.delay = 0.3
    stage.start().call("transaction", INSERT + " RETURNING x", "ok - a")


@scenario
def slow_upload(stage: Stage) -> None:
    clients = stage.start()
    stage.link.rate = 200_000
    clients.call("execute", f"INSERT INTO t VALUES ('{'a' * 900_000}')", "ok - 1")
    clients.call("query", "SELECT sum(length(x)) || '' FROM t", "ok - 900000")


@scenario
def slow_download(stage: Stage) -> None:
    clients = stage.start()
    stage.link.rate = 2_500_000
    # The row is too large for the buffers of the node's socket.
    clients.call("transaction", "SELECT printf('%.*c', 14000000, 'a')", "ok - a{14000000}")


@scenario
def lost_response(stage: Stage) -> None:
    clients = stage.start()
    stage.link.drops_responses = True
    clients.start("execute", INSERT)
    stage.wait_for_rows(1)
    stage.link.cut()
    clients.expect("ok - 1")
    clients.call("query", COUNT, "ok - 1")


@scenario
def lost_transaction(stage: Stage) -> None:
    clients = stage.start(size=3)
    stage.link.holds = b"INSERT"
    clients.start("transaction", INSERT + " RETURNING x")
    wait_until(lambda: stage.link.held >= len(stage.programs))
    stage.first.kill()
    stage.link.release()
    clients.expect("ok - a")
    clients.call("query", COUNT, "ok - 1")


@scenario
def lost_commit(stage: Stage) -> None:
    clients = stage.start()
    stage.link.holds = b"COMMIT"
    clients.start("transaction", INSERT + " RETURNING x")
    wait_until(lambda: stage.link.held >= len(stage.programs))
    stage.link.drops_responses = True
    stage.link.release()
    stage.wait_for_rows(1)
    stage.link.cut()
    clients.expect("ok - a")
    clients.call("query", COUNT, "ok - 1")


@scenario
def response_that_stays_lost(stage: Stage) -> None:
    clients = stage.start()
    stage.link.drops_responses = True
    clients.call("execute", INSERT, "(timeout|error) unknown .*(call|liveness)_?timeout.*", timeout=1)


@scenario
def cancellation(stage: Stage) -> None:
    clients = stage.start()
    clients.start("execute", f"INSERT INTO t {ENDLESS}")
    wait_until(lambda: stage.sent(ENDLESS) >= len(stage.programs))
    clients.send("cancel")
    # A client may return before the node has confirmed the cancellation.
    clients.expect("canceled (not-committed|unknown) .*")
    clients.call("execute", INSERT, "ok - 1")
    clients.call("query", COUNT, "ok - 1")


@scenario
def timeout(stage: Stage) -> None:
    clients = stage.start()
    clients.call("query", ENDLESS, f"timeout not-committed {CALL_TIMEOUT}", timeout=0.2)
    clients.call("execute", INSERT, "ok - 1")


@scenario
def overload(stage: Stage) -> None:
    clients = stage.start()
    # Each transaction holds the lock for at least one round trip, so at most 16 fit into a second. About 32 arrive.
    stage.link.delay = 0.03
    calls = 0

    def offer_and_check() -> bool:
        nonlocal calls
        clients.start("transaction", INSERT + " RETURNING x", timeout=3)
        calls += 1
        histories = ["\n".join(answers.queue.copy()) for answers in clients.answers.values()]
        return all(history.partition("overload not-committed")[2].count("ok - a") >= 10 for history in histories)

    wait_until(offer_and_check, PATIENCE, pause=0.03)
    for name, answers in clients.answers.items():
        outcomes = [answers.get(timeout=PATIENCE).split()[1] for _ in range(calls)]
        assert outcomes.count("-") <= int(stage.sql(name, COUNT)) <= calls - outcomes.count("not-committed"), name


def main(dqlite: str, *arguments: str) -> None:
    programs = {name: shlex.split(command) for name, _, command in (a.partition("=") for a in arguments) if command}
    assert programs, __doc__
    for name in [argument for argument in arguments if "=" not in argument] or SCENARIOS:
        start = time.monotonic()
        with contextlib.ExitStack() as stack:
            SCENARIOS[name](Stage(dqlite, programs, stack))
        print(f"{name}: {', '.join(programs)}, {time.monotonic() - start:.1f} s", file=sys.stderr)


if __name__ == "__main__":
    main(*sys.argv[1:])
