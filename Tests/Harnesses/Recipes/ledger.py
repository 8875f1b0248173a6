"""The client that judges each recipe."""

import contextlib
import json
import time
from collections.abc import Callable

from manual import Failure, Host, Site, eventually, wait_until


class Ledger:
    """A client with the manual's certificate, and the rows that the cluster has acknowledged to it."""

    def __init__(self, site: Site, members: str, prepare: Callable[[], None] = lambda: None) -> None:
        self.client, self.members, self.prepare, self.count = Host(site, "client", "", {}), members, prepare, 0
        # Whether the next 50 rows may exist, because a write of them has failed.
        self.is_in_doubt = False
        files = {"CERTIFICATE": "shop.crt", "KEY": "shop.key", "CA": "ca.crt"}
        self.client.variables = {f"DQLITE_TLS_{name}": f"tls/{file}" for name, file in files.items()}

    def run(self, command: str, *arguments: str, limit: int = 100) -> str:
        self.prepare()
        return self.client.run("timeout", str(limit), "dqlite", command, "--members", self.members, *arguments)

    def status(self) -> dict:
        return json.loads(self.run("status", "--format", "json"))

    def wait_for_backup(self) -> None:
        wait_until(lambda: self.status()["continuous_backup"].get("lag_seconds") == 0, pause=0.5)

    def _insert(self, limit: int = 100) -> None:
        rows = ", ".join(f"({number})" for number in range(self.count, self.count + 50))
        sql = f"CREATE TABLE IF NOT EXISTS ledger (id INTEGER PRIMARY KEY); INSERT OR IGNORE INTO ledger VALUES {rows}"
        self.is_in_doubt = True
        self.run("sql", "shop", sql, limit=limit)
        self.is_in_doubt = False
        self.count += 50

    def write(self) -> None:
        """Fails unless the cluster has a leader soon."""
        eventually(self._insert, limit=20)

    def try_to_write(self) -> None:
        """Writes if any cluster accepts it, like a client that keeps running during an outage."""
        with contextlib.suppress(Failure):
            self._insert(limit=3)

    def check(self) -> None:
        rows = self.run("sql", "--no-header", "shop", "SELECT id FROM ledger ORDER BY id").split()
        count = self.count + 50 if self.is_in_doubt and len(rows) > self.count else self.count
        assert rows == [str(number) for number in range(count)], f"{len(rows)} of {self.count} rows are left"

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
