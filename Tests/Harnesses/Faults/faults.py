#!/usr/bin/env python3
"""Fills the disk of a real node at each step of a repair, and counts the round trips of a write on slow links.

Usage: faults.py DQLITE [SCENARIO...]
"""

import shutil
import statistics
import subprocess
import sys
import time
from collections.abc import Callable

from cluster import Cluster, Node, Session, running, spawn, wait_until

# Starts a node with a countdown of this many calls, and returns whether its work is done.
Work = Callable[[Cluster, Node, int], Callable[[], bool]]


def fill(node: Node, megabytes: int) -> None:
    session = Session(node.port)
    session.run("CREATE TABLE IF NOT EXISTS t (a)")
    for _ in range(megabytes):
        session.run("INSERT INTO t VALUES (zeroblob(1000000))")


def begin_repair(cluster: Cluster, node: Node, call: int) -> Callable[[], bool]:
    (node.folder / "identity").write_text("damaged")
    node.folder.with_suffix(".countdown").write_bytes(bytes(call))
    cluster.start(node)
    return lambda: "This node is repaired" in node.log


def begin_return(cluster: Cluster, node: Node, call: int) -> Callable[[], bool]:
    shutil.rmtree(node.folder)
    # A first start may fail, so the countdown begins when the node responds, and before the leader reaches it.
    node.link.delay = 0.5
    cluster.start(node)
    wait_until(node.responds)
    node.folder.with_suffix(".countdown").write_bytes(bytes(call))
    node.link.delay = 0
    return lambda: "Serving" in node.log and bool(cluster.status().get("healthy"))


def outlasts(cluster: Cluster, node: Node, begin: Work, call: int) -> bool:
    """Lets one call of some work find the disk full. Returns whether the work has reached it.

    If the node leaves a move or an installation unfinished, it is killed, and the first call of its start fails too.
    """
    node.local.kill()
    node.local.log.write_text("")
    countdown, is_done = node.folder.with_suffix(".countdown"), begin(cluster, node, call)

    def wait(condition: Callable[[], bool]) -> None:
        wait_until(lambda: node.local.process.poll() is not None or condition(), limit=60)
        if node.local.process.poll() is not None:
            raise SystemExit(f"the node has ended, because call {call} found no space: {node.log[-300:]}")

    wait(lambda: "waits for disk space" in node.log or is_done())
    has_failed = not countdown.exists()
    if has_failed and any((node.folder / name).exists() for name in ("installing", "damaged-moving")):
        node.local.kill()
        countdown.write_bytes(b"")
        cluster.start(node)
    wait(is_done)
    countdown.unlink(missing_ok=True)
    return has_failed


def without_space(dqlite: str, begin: Work) -> str:
    with running(dqlite, 3, ["--log-segment-size", "1MiB", "--checkpoint-pages", "100"], is_faulty=True) as cluster:
        leader = cluster.leader()
        fill(leader, 0)
        node, session, calls = cluster.others(leader)[0], Session(leader.port), 0
        # The log keeps only the last 4096 entries.
        for _ in range(6000):
            session.run("REPLACE INTO t (rowid, a) VALUES (1, random())")
        while outlasts(cluster, node, begin, calls):
            calls += 1
        if calls == 0:
            raise SystemExit("no call has found the disk full")
        if "Installed a snapshot" not in node.log:
            raise SystemExit("the node has needed no snapshot")
        subprocess.run([dqlite, "verify", "--members", cluster.members], check=True, capture_output=True)
        return f"it ends with equal copies, whichever of its {calls} calls finds the disk full"


def repair_without_space(dqlite: str) -> str:
    return without_space(dqlite, begin_repair)


def return_without_space(dqlite: str) -> str:
    return without_space(dqlite, begin_return)


def round_trips(dqlite: str) -> str:
    with running(dqlite, is_faulty=True) as cluster:
        leader = cluster.leader()
        fill(leader, 0)
        for node in cluster.nodes:
            node.link.delay = 0.05
        end, times = time.monotonic() + 10, list[float]()

        def write() -> None:
            session = Session(leader.port)
            while (start := time.monotonic()) < end:
                session.run("INSERT INTO t VALUES (1)")
                times.append(time.monotonic() - start)

        for writer in [spawn(write) for _ in range(64)]:
            writer.join()
        return f"the median write of 64 clients takes {statistics.median(times) / 0.1:.2f} round trips of 100 ms"


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    for scenario in repair_without_space, return_without_space, round_trips:
        if scenario.__name__ in sys.argv[2:] or len(sys.argv) == 2:
            print(f"{scenario.__name__}: {scenario(sys.argv[1])}", flush=True)
