#!/usr/bin/env python3
"""Measures how a cluster of real processes deals with faults that do not end, and with slow links.

Usage: faults.py DQLITE [SCENARIO...]
"""

import contextlib
import shutil
import signal
import statistics
import subprocess
import sys
import threading
import time
from collections.abc import Callable

from cluster import Cluster, Node, Session, running, spawn, wait_until

SMALL_LOG = ["--maximum-log-size", "128MiB", "--log-segment-size", "16MiB"]
# Starts a node with a countdown of this many calls, and returns whether its work is done.
Work = Callable[[Cluster, Node, int], Callable[[], bool]]


def fill(node: Node, megabytes: int) -> None:
    session = Session(node.port)
    session.run("CREATE TABLE IF NOT EXISTS t (a)")
    for _ in range(megabytes):
        session.run("INSERT INTO t VALUES (zeroblob(1000000))")


def leave_behind(cluster: Cluster, leader: Node) -> Node:
    """Returns a node that has started again, and needs a snapshot of 250 MB over a link with 20 MB/s."""
    late = cluster.others(leader)[0]
    late.local.kill()
    fill(leader, 250)
    late.link.rate = 20e6
    cluster.start(late)
    wait_until(lambda: "Receiving a snapshot" in late.log)
    return late


def is_current(cluster: Cluster, node: Node) -> bool:
    (lag,) = [member.get("lag") for member in cluster.status()["members"] if member["address"] == node.address]
    return lag is not None and lag < 10


def frozen_sender(dqlite: str) -> str:
    with running(dqlite, 4, SMALL_LOG, is_faulty=True) as cluster:
        leader = cluster.leader()
        late = leave_behind(cluster, leader)
        leader.local.send_signal(signal.SIGSTOP)
        late.link.rate = float("inf")
        second = wait_until(lambda: late.log.count("Receiving a snapshot") > 1)
        rest = wait_until(lambda: cluster.leader(cluster.others(leader)))
        return f"the next transfer begins after {second:.1f} s, and writes continue {rest:.1f} s later"


def full_disk(dqlite: str) -> str:
    with running(dqlite, 3, SMALL_LOG, is_faulty=True) as cluster:
        leader = cluster.leader()
        full, other = cluster.others(leader)
        full.folder.with_suffix(".full").touch()
        fill(leader, 40)
        wait_until(lambda: "The log cannot grow" in full.log)
        term = cluster.elections()
        leader.local.kill()
        elected = wait_until(lambda: cluster.elections() > term, limit=30)
        full.folder.with_suffix(".full").unlink()
        rest = wait_until(lambda: cluster.leader([full, other]))
        return f"a leader is elected after {elected:.1f} s, and writes continue {rest:.1f} s after the disk has space"


def follower_cannot_apply(dqlite: str) -> str:
    with running(dqlite, 3, ["--memory-limit", "64MiB"], is_faulty=True) as cluster:
        leader = cluster.leader()
        stuck, other = cluster.others(leader)
        other.link.delay = 0.02
        stuck.folder.with_suffix(".packed").touch()
        Session(leader.port).run("CREATE TABLE t AS SELECT zeroblob(20000000) FROM (VALUES (1), (2), (3), (4))")
        reported = wait_until(lambda: "cannot apply" in str(cluster.status()), limit=30)
        leader.local.send_signal(signal.SIGTERM)
        served = wait_until(lambda: cluster.leader([other]))
        stuck.folder.with_suffix(".packed").unlink()
        rest = wait_until(lambda: "cannot apply" not in str(cluster.status()), limit=30)
        return f"reported after {reported:.1f} s, another leads after {served:.1f} s, and it ends after {rest:.1f} s"


def full_followers(dqlite: str) -> str:
    with running(dqlite, 3, ["--log-segment-size", "4MiB"], is_faulty=True) as cluster:
        leader = cluster.leader()
        fill(leader, 1)
        term = cluster.elections()
        for node in cluster.others(leader):
            node.folder.with_suffix(".full").touch()
        start = time.monotonic()
        with contextlib.suppress(OSError):
            Session(leader.port, "large").run("CREATE TABLE t AS SELECT zeroblob(30000000)")
            raise SystemExit("the transaction was committed on one disk")
        failed = time.monotonic() - start
        Session(leader.port).run("SELECT count(*) FROM t")
        delete = [dqlite, "database", "delete", "--members", cluster.members, "--yes", "test"]
        subprocess.run(delete, check=True, capture_output=True)
        for node in cluster.others(leader):
            node.folder.with_suffix(".full").unlink()
        rest = wait_until(lambda: cluster.status()["healthy"], limit=30)
        elections = cluster.elections() - term
        return f"the write fails after {failed:.1f} s, with {elections} elections; healthy {rest:.1f} s after the end"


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


def hung_disk(dqlite: str) -> str:
    with running(dqlite, 3, SMALL_LOG, is_faulty=True) as cluster:
        leader = cluster.leader()
        leader.folder.with_suffix(".hung").touch()

        def write() -> None:
            with contextlib.suppress(OSError):
                fill(leader, 1000)

        spawn(write)
        start = time.monotonic()
        cluster.leader(cluster.others(leader))
        return f"another node commits writes after {time.monotonic() - start:.1f} s"


def slow_link(dqlite: str) -> str:
    with running(dqlite, is_faulty=True) as cluster:
        leader = cluster.leader()
        term = cluster.elections()
        for node in cluster.nodes:
            node.link.delay, node.link.rate = 0.05, 1e6
        start = time.monotonic()
        Session(leader.port).run("CREATE TABLE t AS SELECT randomblob(30000000)")
        seconds = time.monotonic() - start
        return f"30 MB over 8 Mbit/s take {seconds:.0f} s, with {cluster.elections() - term} elections"


def busy_snapshot(dqlite: str) -> str:
    with running(dqlite, 3, SMALL_LOG, is_faulty=True) as cluster:
        leader = cluster.leader()
        late, done, written = leave_behind(cluster, leader), threading.Event(), [0]

        def write() -> None:
            session = Session(leader.port)
            while not done.is_set():
                due = time.monotonic() + 1 / 14
                session.run("REPLACE INTO t (rowid, a) VALUES (1, randomblob(1000000))")
                written[0] += 1
                done.wait(due - time.monotonic())

        writer = spawn(write)
        seconds = wait_until(lambda: "Installed a snapshot" in late.log and is_current(cluster, late))
        done.set()
        writer.join()
        snapshots = late.log.count("Receiving a snapshot")
        return f"caught up after {seconds:.0f} s and {snapshots} snapshots, while a client wrote {written[0]} MB"


def distant_member(dqlite: str) -> str:
    with running(dqlite, is_faulty=True) as cluster:
        leader = cluster.leader()
        late, session = cluster.others(leader)[0], Session(leader.port)
        fill(leader, 0)
        late.local.kill()
        # Several of these entries fit into one message.
        for _ in range(2000):
            session.run("INSERT INTO t VALUES (randomblob(50000))")
        for node in cluster.nodes:
            node.link.delay = 0.05
        start = time.monotonic()
        cluster.start(late)
        wait_until(lambda: is_current(cluster, late))
        return f"caught up on 100 MB after {time.monotonic() - start:.0f} s, with round trips of 100 ms"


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
    disks = full_disk, follower_cannot_apply, full_followers, repair_without_space, return_without_space, hung_disk
    for scenario in frozen_sender, *disks, slow_link, busy_snapshot, distant_member, round_trips:
        if scenario.__name__ in sys.argv[2:] or len(sys.argv) == 2:
            print(f"{scenario.__name__}: {scenario(sys.argv[1])}", flush=True)
