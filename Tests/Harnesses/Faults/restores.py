#!/usr/bin/env python3
"""Restores directories of real nodes, and rolls them back to a release (rules 40 and 47). Use scripts/test-upgrade.

    restores.py DQLITE RELEASED_DQLITE [SCENARIO...]
"""

import shutil
import signal
import subprocess
import sys
from collections.abc import Callable

from cluster import Cluster, Node, Session, running
from local_nodes import wait_until

SMALL_LOG = ["--log-segment-size", "16MiB", "--maximum-log-size", "128MiB"]


def run(cluster: Cluster, command: str, *arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [dqlite, command, "--members", cluster.members, *arguments], capture_output=True, text=True, check=False
    )


def sql(cluster: Cluster, text: str) -> list[str]:
    result = run(cluster, "sql", "--no-header", "test", text)
    assert result.returncode == 0, result.stderr
    return result.stdout.split()


def insert(cluster: Cluster, number: int) -> None:
    sql(cluster, f"CREATE TABLE IF NOT EXISTS t (n); INSERT INTO t VALUES ({number})")


def outgrow_log(cluster: Cluster) -> None:
    """Writes more than the logs keep, so that the absent node needs a Raft snapshot."""
    session = Session(cluster.leader().port, "churn")
    session.run("CREATE TABLE t (v)")
    for _ in range(22):
        session.run("REPLACE INTO t (rowid, v) VALUES (1, randomblob(8000000))")


def wait_until_whole(cluster: Cluster) -> None:
    wait_until(lambda: [member.get("lag") for member in cluster.status().get("members", [])] == [0] * 3, limit=60)


def replace_program(cluster: Cluster, node: Node, program: str) -> None:
    node.local.stop()
    node.local.program = program
    cluster.start(node)
    wait_until(node.responds)


def lose_write(cluster: Cluster, leave: Callable[[Node], None]) -> Node:
    """Starts a restored node beside one that has left before row 2. Returns the third node, which is down."""
    insert(cluster, 1)
    wait_until_whole(cluster)
    leader = cluster.leader()
    restored, lagging = cluster.others(leader)
    wait_until_whole(cluster)
    restored.local.send_signal(signal.SIGSTOP)
    copy = shutil.copytree(restored.folder, f"{restored.folder}.copy")
    restored.local.send_signal(signal.SIGCONT)
    leave(lagging)
    insert(cluster, 2)
    restored.local.kill()
    leader.local.stop()
    shutil.rmtree(restored.folder)
    shutil.move(copy, restored.folder)
    cluster.start(restored)
    cluster.start(lagging)
    return leader


def restore() -> None:
    """The cluster waits for the node that has all rows."""
    with running(dqlite) as cluster:
        absent = lose_write(cluster, lambda node: node.local.stop())

        def has_decided() -> bool:
            if cluster.status().get("leader"):
                raise AssertionError(f"the cluster serves the rows {sql(cluster, 'SELECT n FROM t')}")
            return "dqlite resume" in run(cluster, "status").stdout

        wait_until(has_decided, limit=30)
        print(run(cluster, "status").stdout)
        cluster.start(absent)
        assert sql(cluster, "SELECT n FROM t") == ["1", "2"]


def residual() -> None:
    """A node crashes in the moment of the copy. The node with the lost row refuses the leader's Raft snapshot."""
    with running(dqlite, flags=SMALL_LOG) as cluster:
        absent = lose_write(cluster, lambda node: node.local.kill())
        wait_until(lambda: cluster.status().get("leader") or run(cluster, "resume").returncode == 0, limit=30)
        outgrow_log(cluster)
        # Otherwise, the leader would still have the removed entries in memory.
        for node in cluster.others(absent):
            replace_program(cluster, node, dqlite)
        insert(cluster, 3)
        cluster.start(absent)
        wait_until(lambda: "keep this node's data" in absent.log or "Installed a snapshot" in absent.log, limit=30)
        assert any("Sending a snapshot" in node.log for node in cluster.nodes)
        assert "Installed a snapshot" not in absent.log, "the node has discarded a committed row"


def rollback() -> None:
    """The release removes whole terms from the logs between two upgrades. A member must still accept a snapshot."""
    with running(released, flags=SMALL_LOG) as cluster:
        count = 0

        def roll_out(program: str, nodes: list[Node]) -> None:
            nonlocal count
            for node in nodes:
                replace_program(cluster, node, program)
                count += 1
                insert(cluster, count)

        for program in dqlite, released:
            for node in cluster.nodes:
                roll_out(program, [node])
                wait_until_whole(cluster)
        lagging, *others = cluster.nodes
        assert run(cluster, "transfer").returncode == 0
        roll_out(dqlite, [lagging])
        wait_until_whole(cluster)
        lagging.local.stop()
        for _ in range(2):
            cluster.leader(others)
            assert run(cluster, "transfer").returncode == 0
        outgrow_log(cluster)
        roll_out(dqlite, others)
        cluster.start(lagging)
        wait_until_whole(cluster)
        assert "Installed a snapshot" in lagging.log
        assert sql(cluster, "SELECT n FROM t") == [str(number + 1) for number in range(count)]
        for node in cluster.nodes:
            assert "restored from an old copy" not in node.log and "dqlite resume" not in node.log


if __name__ == "__main__":
    dqlite, released, *names = sys.argv[1:]
    for scenario in restore, residual, rollback:
        if scenario.__name__ in names or not names:
            scenario()
            print(f"{scenario.__name__}: passed", flush=True)
