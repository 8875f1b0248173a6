#!/usr/bin/python3
"""Follows the recipes of docs/deployment.md with real nodes: recipes.py DQLITE [RECIPE...]

Each recipe gets a new cluster. "restore+move" runs the second one after the first. Without names, all recipes run, and
those for Kubernetes also run after a restore. docs/testing.md describes what is checked, and what is imitated.
"""

import contextlib
import json
import os
import re
import shutil
import signal
import sys
import time
import traceback
from collections.abc import Callable
from pathlib import Path

from machines import start_machines
from manual import Failure, Host, Site, blocks, eventually, new_site, wait_until
from stateful_set import Kubernetes


class Ledger:
    """A client with the manual's certificate, and the rows that the cluster has acknowledged to it."""

    def __init__(self, site: Site, members: str, prepare: Callable[[], None] = lambda: None) -> None:
        self.client, self.members, self.prepare, self.count = Host(site, "client", "", {}), members, prepare, 0
        files = {"CERTIFICATE": "shop.crt", "KEY": "shop.key", "CA": "ca.crt"}
        self.client.variables = {f"DQLITE_TLS_{name}": f"tls/{file}" for name, file in files.items()}

    def run(self, command: str, *arguments: str) -> str:
        self.prepare()
        return self.client.run("dqlite", command, "--members", self.members, *arguments)

    def status(self) -> dict:
        return json.loads(self.run("status", "--format", "json"))

    def wait_for_backup(self) -> None:
        wait_until(lambda: self.status()["continuous_backup"].get("lag_seconds") == 0, pause=0.5)

    def write(self) -> None:
        """Fails unless the cluster has a leader soon."""
        rows = ", ".join(f"({number})" for number in range(self.count, self.count + 50))
        sql = f"CREATE TABLE IF NOT EXISTS ledger (id INTEGER PRIMARY KEY); INSERT OR IGNORE INTO ledger VALUES {rows}"
        eventually(lambda: self.run("sql", "shop", sql), limit=20)
        self.count += 50

    def check(self) -> None:
        rows = self.run("sql", "--no-header", "shop", "SELECT id FROM ledger ORDER BY id").split()
        assert rows == [str(number) for number in range(self.count)], f"{len(rows)} of {self.count} rows are left"

    def staggered_stop(
        self, names: dict[str, str], kill: Callable[[list[str]], None], start: Callable[[list[str]], None]
    ) -> None:
        """Stops a follower, writes, kills the others, and starts that follower first. `names` has the hosts by IP."""
        address = next(member["address"] for member in self.status()["members"] if not member["leader"])
        follower = names[address.partition(":")[0]]
        others = [name for name in names.values() if name != follower]
        kill([follower])
        self.write()
        kill(others)
        start([follower])
        # This is time for an election, which the follower must not win together with an outdated directory.
        end = time.monotonic() + 4
        with contextlib.suppress(Failure):
            eventually(self.check, limit=end - time.monotonic())
        start(others)
        eventually(self.check)


class Cluster:
    """The cluster of the Kubernetes manifest. Each public method but `finish` is a recipe."""

    def __init__(self, site: Site) -> None:
        self.site, self.kubernetes = site, Kubernetes(site)
        self.follow = self.kubernetes.follow
        self.ledger = Ledger(site, "dqlite:9001", self.kubernetes.publish)
        self.kubernetes.meanwhile = self.ledger.write
        # The pods whose volumes a move has left behind.
        self.moved: list[str] = []
        self.kubernetes.start()
        self.ledger.write()
        self._check_status()

    def _check_status(self) -> None:
        eventually(lambda: self.follow(self.kubernetes.status))
        members = self.ledger.status()["members"]
        expected = sorted((pod.local(f"{pod.address}:9001"), "voter") for pod in self.kubernetes.pods.values())
        assert sorted((member["address"], member["role"]) for member in members) == expected, members
        for pod in self.kubernetes.pods.values():
            alarms = re.findall(r"^dqlite_node_has_(?:problem|security_warning)\S* (\S+)", pod.get("/metrics"), re.M)
            assert list(map(float, alarms)) == [0, 0], f"the metrics of {pod.name} raise an alarm"
        self.ledger.check()

    def _edit(self, pattern: str, replacement: str) -> None:
        manifest = self.site.folder / "Examples/Deployment/kubernetes.yaml"
        text, count = re.subn(pattern, replacement, manifest.read_text())
        assert count, f"the manifest lacks {pattern}"
        manifest.write_text(text)

    def _set_size(self, size: int) -> None:
        self._edit(r'(replicas: |DQLITE_MEMBER_COUNT, value: ")\d+', rf"\g<1>{size}")

    def _kill(self, names: list[str]) -> None:
        self.kubernetes.pending.update(names)
        self.kubernetes.stop(*names, number=signal.SIGKILL)

    def _start(self, names: list[str]) -> None:
        self.kubernetes.pending.difference_update(names)
        self.kubernetes.schedule()

    def _replace_volume(self, name: str) -> None:
        self.follow(blocks("Replace a volume")[0].replace("dqlite-2", name))
        self._check_status()
        self.ledger.write()

    def _without_nodes(self, script: str) -> None:
        stop, start = blocks("Stop the nodes")
        self.follow(stop + script + start)
        self._check_status()
        self.follow(blocks("Restore the cluster")[-1])

    def start(self) -> None:
        """Every cluster begins with this recipe."""

    def rollout(self) -> None:
        self._edit(r"image: \S+", r"\g<0>.1")
        self._kill(["dqlite-0"])
        before = dict(self.kubernetes.pods)
        with contextlib.suppress(Failure):
            self.follow(blocks("Roll out a change")[0])
        assert self.kubernetes.pods == before, "the rollout has stopped a second pod"
        self._start(["dqlite-0"])
        before = dict(self.kubernetes.pods)
        self.follow(blocks("Roll out a change")[0])
        assert all(self.kubernetes.pods[name] is not pod for name, pod in before.items())

    def resize(self) -> None:
        self._set_size(5)
        self.follow(blocks("Roll out a change")[0])
        self.finish()
        self._replace_volume("dqlite-0")
        remove, apply = blocks("Add or remove pods")
        self.follow(remove)
        self._set_size(3)
        self.follow(apply)

    def lost_volume(self) -> None:
        for name in self.kubernetes.names:
            self._replace_volume(name)

    def restore(self) -> None:
        self.ledger.wait_for_backup()
        old = self.ledger.status()["cluster"]
        self._without_nodes("".join(blocks("Restore the cluster")[:-1]).replace("CLUSTER", old))
        assert self.ledger.status()["cluster"] != old
        self.ledger.write()

    def move(self) -> None:
        self.kubernetes.stop("dqlite-0")
        shutil.copytree(self.site.folder / "claims/data-dqlite-0", self.site.folder / "left/data-dqlite-0")
        self.kubernetes.schedule()
        self.moved.append("dqlite-0")

    def lost_majority(self) -> None:
        wait_until(lambda: all(member.get("lag") == 0 for member in self.ledger.status()["members"]), pause=0.5)
        lost = ["dqlite-1", "dqlite-2"]
        self._kill(lost)
        for name in lost:
            shutil.rmtree(self.site.folder / f"claims/data-{name}")
        self._start(lost)
        wait_until(lambda: all((self.site.folder / f"claims/data-{name}/data/identity").exists() for name in lost))
        self._without_nodes(blocks("Recover from a lost majority")[0])
        self._replace_volume("dqlite-0")

    def finish(self) -> None:
        self._check_status()
        left: list[Host] = []

        def start(names: list[str]) -> None:
            self._start(names)
            while self.moved:
                left.append(self.kubernetes.new_pod(self.moved.pop(), claims="left"))

        names = {pod.address: name for name, pod in self.kubernetes.pods.items()}
        self.ledger.staggered_stop(names, self._kill, start)
        for pod in left:
            wait_until(lambda: not pod.is_running, limit=60)  # noqa: B023
            assert "is retired" in pod.node.log.read_text()
        self._check_status()


def on_machines(site: Site, heading: str) -> None:
    machines = {machine.name: machine for machine in start_machines(site, heading)}
    commands = {name: machine.node.process.args for name, machine in machines.items()}
    ledger = Ledger(site, ",".join(f"{name}:9001" for name in machines))

    def check_status() -> None:
        for machine in machines.values():
            eventually(lambda: machine.follow(blocks(heading)[-1]))  # noqa: B023

    def kill(names: list[str]) -> None:
        for name in names:
            machines[name].node.kill()

    def start(names: list[str]) -> None:
        for name in names:
            machines[name].node.launch(commands[name], False, machines[name].environment())

    def empty_disk(name: str) -> None:
        kill([name])
        shutil.rmtree(machines[name].mounts["/var/lib/dqlite"])

    def finish() -> None:
        check_status()
        ledger.write()
        assert [member["role"] for member in ledger.status()["members"]] == ["voter"] * 3
        ledger.staggered_stop({machine.address: name for name, machine in machines.items()}, kill, start)
        check_status()

    finish()
    if heading == "systemd":
        ledger.wait_for_backup()
        for name in machines:
            empty_disk(name)
        first = next(iter(machines.values()))
        restore = blocks("A whole cluster", "backups")[0].replace("s3://bucket/prefix", "s3://my-bucket/dqlite")
        first.follow(first.local(restore))
        start(list(machines))
        check_status()
        # The import has given this member an ID that does not depend on its address.
        empty_disk(first.name)
        start([first.name])
        finish()
    locations = [path.name for path in site.bucket.iterdir()]
    assert locations == ["dqlite"], f"the backup is in {locations}"


MACHINES = {"systemd": "systemd", "docker": "Docker"}
RECIPES = ["start", "rollout", "resize", "lost-volume", "restore", "move", "lost-majority"]


def run(program: Path, name: str) -> None:
    with new_site(program) as site:
        if name in MACHINES:
            return on_machines(site, MACHINES[name])
        cluster = Cluster(site)
        for recipe in name.split("+"):
            getattr(cluster, recipe.replace("-", "_"))()
        cluster.finish()


def main() -> None:
    names = sys.argv[2:] or [*RECIPES, *(f"restore+{recipe}" for recipe in RECIPES[1:]), *MACHINES]
    if len(sys.argv) < 2 or not all(name in MACHINES or set(name.split("+")) <= set(RECIPES) for name in names):
        sys.exit(f"{__doc__}\nThe recipes are: {' '.join([*RECIPES, *MACHINES])}")
    # The nodes would take these for their settings.
    for variable in [name for name in os.environ if name.startswith(("DQLITE_", "AWS_"))]:
        del os.environ[variable]
    failed = []
    for name in names:
        start = time.monotonic()
        try:
            run(Path(sys.argv[1]).resolve(strict=True), name)
        except Exception:
            traceback.print_exc()
            failed.append(name)
        print(f"{name}: {'FAILED' if name in failed else 'passed'} in {time.monotonic() - start:.0f} s", flush=True)
    if failed:
        sys.exit(f"To repeat the failed recipes: {sys.argv[0]} {sys.argv[1]} {' '.join(failed)}")


if __name__ == "__main__":
    main()
