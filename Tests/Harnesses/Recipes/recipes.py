#!/usr/bin/python3
"""Follows the recipes of docs/deployment.md with real nodes: recipes.py DQLITE [RECIPE...]

Each recipe gets a new cluster. "restore+move" runs the second one after the first. Without names, all recipes run, and
those for Kubernetes also run after a restore. docs/testing.md describes what is checked, and what is imitated.
"""

import os
import shutil
import sys
import time
import traceback
from pathlib import Path

from cluster import RECIPES, Cluster
from ledger import Ledger
from machines import start_machines
from manual import Site, blocks, eventually, new_site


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


def run(program: Path, name: str) -> None:
    with new_site(program) as site:
        if name in MACHINES:
            return on_machines(site, MACHINES[name])
        Cluster(site).run(name.split("+"))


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
