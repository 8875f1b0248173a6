#!/usr/bin/env python3
"""Scrapes real nodes through faults, and lets promtool check which alerts fire. Use scripts/test-metrics.

    alerts.py DQLITE PROMTOOL RULES [SCENARIO...]
"""

import contextlib
import http.client
import json
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from cluster import Cluster, Node, Session, running, spawn
from local_nodes import local_nodes, wait_until

HTTP = ["--http", "127.0.0.1:0"]
# The last scrape stands for this many further seconds, so that the test need not wait for the `for` of a rule.
LASTING = 1900


def scrape(node: Node) -> dict[str, str]:
    """Returns the values by their series, with the labels that Prometheus adds, or none if the node is down."""
    with contextlib.suppress(OSError, IndexError, http.client.HTTPException):
        port = re.findall(r"server.address=127.0.0.1:(\d+).*Serving HTTP", node.log)[-1]
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", int(port), timeout=5)) as connection:
            connection.request("GET", "/metrics")
            samples = re.findall(r"(?m)^(\w+)(?:\{(.*)\})? (\S+)$", connection.getresponse().read().decode())
        target = f'job="dqlite",instance="{node.address}"'
        return {f"{name}{{{target},{labels}}}": value for name, labels, value in samples}
    return {}


@contextlib.contextmanager
def expecting(cluster: Cluster, *alerts: str) -> Iterator[None]:
    """Scrapes the nodes each second. Exactly these alerts must fire, meanwhile or if the final state lasts."""
    scrapes: list[dict[str, str]] = []
    is_done = False

    def scrape_all() -> None:
        scrapes.append({series: value for node in cluster.nodes for series, value in scrape(node).items()})

    def record() -> None:
        while not is_done:
            scrape_all()
            time.sleep(1)

    recorder = spawn(record)
    try:
        yield
    finally:
        is_done = True
        recorder.join()
    scrape_all()
    assert scrapes[-1], "no node has metrics"
    assert passes_strictly(cluster) == (not alerts), f"the status contradicts {alerts}: {cluster.status()}"
    used, last = set(re.findall(r"dqlite_\w+", rules.read_text())), scrapes[-1]
    inputs = [
        {
            "series": series,
            "values": " ".join(each.get(series, "stale") for each in scrapes)
            + (f" {last[series]}+0x{LASTING}" if series in last else ""),
        }
        for series in sorted({series for each in scrapes for series in each if series.partition("{")[0] in used})
    ]
    # The free space is that of this machine.
    fired = 'last_over_time(ALERTS{alertstate="firing", alertname!="DqliteDiskIsAlmostFull"}[1h])'
    check = {
        "expr": f"group by (alertname) ({fired})",
        "eval_time": f"{len(scrapes) + LASTING}s",
        "exp_samples": [{"labels": f'{{alertname="{name}"}}', "value": 1} for name in alerts],
    }
    test = {"interval": "1s", "input_series": inputs, "promql_expr_test": [check]}
    with tempfile.NamedTemporaryFile("w", suffix=".yaml") as file:
        json.dump({"rule_files": [str(rules)], "evaluation_interval": "1s", "tests": [test]}, file)
        file.flush()
        subprocess.run([promtool, "test", "rules", file.name], check=True)


def passes_strictly(cluster: Cluster) -> bool:
    command = [dqlite, "status", "--strict", "--members", cluster.members]
    return subprocess.run(command, capture_output=True, check=False).returncode == 0


def wait_for_log(cluster: Cluster, text: str) -> None:
    wait_until(lambda: any(text in node.log for node in cluster.nodes), limit=60)


def rollout() -> None:
    """Nodes start one after another, and then restart while they miss writes."""
    with local_nodes(dqlite, 3) as nodes:
        cluster = Cluster(dqlite, nodes, HTTP, is_faulty=False)
        with expecting(cluster):
            for node in cluster.nodes:
                cluster.start(node)
                wait_until(node.responds)
            for node in cluster.nodes:
                wait_until(lambda: passes_strictly(cluster), pause=0.5)
                node.local.stop()
                cluster.leader(cluster.others(node))
                cluster.start(node)
            wait_until(lambda: passes_strictly(cluster), pause=0.5)


def slow_link() -> None:
    """A follower needs 15 seconds to receive one entry."""
    with running(dqlite, 3, HTTP, is_faulty=True) as cluster, expecting(cluster):
        leader = cluster.leader()
        cluster.others(leader)[0].link.rate = 100_000
        Session(leader.port).run("CREATE TABLE t AS SELECT randomblob(1500000)")

        def has_arrived() -> bool:
            members = cluster.status()["members"]
            assert not any("has stored no" in member.get("problem", "") for member in members), members
            return all(member.get("lag") == 0 for member in members)

        assert wait_until(has_arrived, pause=1) > 10
        assert "stores no entries" not in leader.log


def stalled_voter() -> None:
    """The disk of a follower hangs, and it misses a single write."""
    with running(dqlite, 3, HTTP, is_faulty=True) as cluster, expecting(cluster, "DqliteMemberIsStalled"):
        leader = cluster.leader()
        cluster.others(leader)[0].folder.with_suffix(".hung").touch()
        Session(leader.port).run("CREATE TABLE t (n)")
        wait_for_log(cluster, "A member responds, but stores no entries")
        assert not cluster.status()["healthy"]


def missing_member() -> None:
    """A node is recovered, and the others never start."""
    with running(dqlite, 3, HTTP) as cluster, expecting(cluster, "DqliteMemberIsMissing"):
        for node in cluster.nodes:
            node.local.stop()
        subprocess.run([dqlite, "recover", "--data-dir", cluster.nodes[0].folder], check=True, capture_output=True)
        cluster.start(cluster.nodes[0])
        wait_for_log(cluster, "Fewer nodes than configured have the data")


def second_cluster() -> None:
    """A node loses its data and its list, and creates a cluster at its address."""
    with running(dqlite, 3, HTTP) as cluster, expecting(cluster, "DqliteHasSecondCluster"):
        leader = cluster.leader()
        node = cluster.others(leader)[0]
        node.local.stop()
        shutil.rmtree(node.folder)
        # Prometheus does not scrape this one, so only the members can tell.
        node.local.start("--log-level", "notice")
        wait_for_log(cluster, "Rejected another node")
        wait_until(lambda: any("foreign" in series and value == "1" for series, value in scrape(leader).items()), 20)


def other_backup_setting() -> None:
    """Only the leader has a continuous backup."""
    alerts = "DqliteMemberNeedsAttention", "DqliteSettingsDiffer"
    with tempfile.TemporaryDirectory() as backup, running(dqlite, 3, [*HTTP, "--replacement-delay", "5s"]) as cluster:
        node = cluster.nodes[0]
        node.local.stop()
        node.local.start("--members", cluster.members, *HTTP, "--replacement-delay", "5s", "--backup-to", backup)
        transfer = [dqlite, "transfer", "--members", cluster.members, node.address]
        wait_until(lambda: subprocess.run(transfer, capture_output=True, check=False).returncode == 0, pause=0.5)
        with expecting(cluster, *alerts):
            wait_until(lambda: "A member needs attention" in node.log, limit=60)


def empty_beside_backup() -> None:
    """A cluster loses all its data, forms again without its backup location, and then gets that."""
    with tempfile.TemporaryDirectory() as backup, running(dqlite, 1, [*HTTP, "--backup-to", backup]) as cluster:
        with expecting(cluster, "DqliteNodeWarns"):
            node = cluster.leader()
            node.local.stop()
            shutil.rmtree(node.folder)
            node.local.start("--members", cluster.members)
            node.local.stop()
            cluster.start(node)
            wait_for_log(cluster, "This cluster began empty")


SCENARIOS: list[Callable[[], None]]
SCENARIOS = [
    rollout, slow_link, stalled_voter, missing_member, second_cluster, other_backup_setting, empty_beside_backup,
]

if __name__ == "__main__":
    dqlite, promtool, rules = sys.argv[1], sys.argv[2], Path(sys.argv[3]).resolve()
    by_name = {scenario.__name__: scenario for scenario in SCENARIOS}
    for name in sys.argv[4:] or by_name:
        print(f"{name}: {by_name[name].__doc__}", flush=True)
        by_name[name]()
