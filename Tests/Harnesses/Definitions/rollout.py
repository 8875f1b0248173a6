"""Deploys the releases of `torture release-copy`, and compares each copy with plain SQLite. See test-rollout."""

import sqlite3
import subprocess
import sys
import time
from pathlib import Path

from local_nodes import LocalNode, local_nodes, wait_until

NEWER_SQLITE = [str(Path(__file__).resolve().parents[3] / "scripts/with-sqlite"), "newest"]
QUERIES = [
    "SELECT name FROM tag ORDER BY name",
    "SELECT name FROM tag WHERE owner = 1 ORDER BY name",
    "SELECT name FROM tag WHERE concat(name, owner) > '1|' ORDER BY concat(name, owner)",
    "SELECT name FROM tag ORDER BY name COLLATE backward",
]


def compare(left: str, right: str) -> int:
    return (left > right) - (left < right)


def plain_sqlite(path: str | Path) -> sqlite3.Connection:
    """Opens a database with the definitions of the last release."""
    database = sqlite3.connect(path)
    database.create_function("concat", 2, lambda name, owner: f"{owner}|{name}", deterministic=True)
    database.create_collation("caseless", lambda left, right: compare(left.lower()[::-1], right.lower()[::-1]))
    database.create_collation("backward", lambda left, right: compare(right, left))
    return database


class Service:
    def __init__(self, programs: Path, nodes: list[LocalNode]) -> None:
        self.programs, self.nodes = programs, nodes
        self.members = ",".join(node.address for node in nodes)
        self.file = nodes[0].folder.with_name("events")
        self.file.touch()

    def start(self, node: LocalNode, release: int, waits: bool = True) -> None:
        command: list[str | Path] = [*NEWER_SQLITE] if release > 1 else []
        command += [self.programs / "torture", "release-copy", "--release", str(release), "--events", self.file]
        settings = {"DQLITE_ADDRESS": node.address, "DQLITE_MEMBERS": self.members, "DQLITE_DATA": str(node.folder)}
        node.launch(command, waits, settings)

    def stop(self, node: LocalNode) -> None:
        self.check_running()
        process = node.process
        node.stop()
        assert process and process.returncode == 0, f"the copy at {node.address} has ended with an error"

    def check_running(self) -> None:
        ended = [node.address for node in self.nodes if node.process and node.process.poll() is not None]
        assert not ended, f"the copies at {ended} have exited"

    def events(self, kind: str) -> list[str]:
        self.check_running()
        lines = self.file.read_text().split("\n")[:-1]
        return [line.removeprefix(kind + " ") for line in lines if line.startswith(kind + " ")]

    def await_events(self, kind: str, count: int) -> None:
        target = len(self.events(kind)) + count
        wait_until(lambda: len(self.events(kind)) >= target)

    def await_observers(self) -> None:
        """Waits until the live query of each copy has seen all acknowledged writes."""
        count = len(self.events("acknowledged"))
        processes = [str(node.process.pid) for node in self.nodes if node.process]
        wait_until(lambda: all(self.newest_count(process) >= count for process in processes))

    def newest_count(self, process: str) -> int:
        return max((int(event.split()[1]) for event in self.events("seen") if event.split()[0] == process), default=-1)

    def dqlite(self, *arguments: str | Path) -> str:
        return subprocess.check_output([self.programs / "dqlite", *arguments], text=True)


def deploy(service: Service) -> None:
    for node in service.nodes:
        service.start(node, 1, waits=False)
    service.await_events("sent", 100)
    for release in (2, 3):
        for node in service.nodes:
            service.stop(node)
            service.start(node, release)
            # Release 2 has no migration with a REINDEX, so its leaders refuse the writes.
            if release == 3:
                service.await_events("sent", 30)
        if release == 2:
            # The operator takes longer than the timeout of a call.
            service.await_events("refused", 30)
            time.sleep(35)
            service.dqlite("sql", "--members", service.members, "test", "REINDEX")
        service.await_events("sent", 100)
        service.await_observers()


def check_copies(service: Service) -> None:
    acknowledged = set(service.events("acknowledged"))
    wait_until(lambda: acknowledged <= set(service.events("sent")))
    service.await_observers()
    for node in service.nodes:
        service.stop(node)
    possible = set(service.events("acknowledged") + service.events("unknown"))
    for node in service.nodes:
        service.dqlite("salvage", "--data-dir", node.folder, f"{node.folder}-saved")
        copy, model = plain_sqlite(f"{node.folder}-saved/test.db"), plain_sqlite(":memory:")
        names = {name for (name,) in copy.execute("SELECT name FROM tag")}
        assert acknowledged <= names <= possible, f"{node.address} has other rows than the clients have written"
        assert copy.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
        assert len(copy.execute("PRAGMA index_list(tag)").fetchall()) == 4
        model.execute("CREATE TABLE tag (name TEXT COLLATE caseless, owner INTEGER)")
        model.executemany("INSERT INTO tag VALUES (?, ?)", [(name, int(name.split("-")[2]) % 3) for name in names])
        for query in QUERIES:
            assert copy.execute(query).fetchall() == model.execute(query).fetchall(), query
    print(f"No copy has exited. Each equals plain SQLite, with {len(acknowledged)} acknowledged rows.")


def main() -> None:
    programs = Path(sys.argv[1]).resolve()
    version = [programs / "dqlite", "--version"]
    assert subprocess.check_output(version) != subprocess.check_output([*NEWER_SQLITE, *version]), "SQLite is the same"
    with local_nodes("", 3) as nodes:
        service = Service(programs, nodes)
        deploy(service)
        check_copies(service)


if __name__ == "__main__":
    main()
