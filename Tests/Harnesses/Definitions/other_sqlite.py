"""Changes the version of SQLite under indexes whose keys depend on it, also with the last release. See test-rollout."""

import subprocess
import sys
from pathlib import Path

from local_nodes import LocalNode, local_nodes, wait_until

NEWER_SQLITE = [str(Path(__file__).resolve().parents[3] / "scripts/with-sqlite"), "newest"]
SCHEMA = """
    CREATE TABLE item (id INTEGER PRIMARY KEY, net REAL, document TEXT, gross AS (round(net * 1.19, 2)));
    CREATE INDEX expression ON item (round(net * 1.19, 2));
    CREATE INDEX generated ON item (gross);
    CREATE INDEX partial ON item (id) WHERE round(net * 1.19, 2) > net * 1.19;
    CREATE INDEX json ON item (json_extract(document, '$.price'));
    CREATE INDEX unchanged ON item (lower(document));
    CREATE TABLE measure (m REAL);
    CREATE UNIQUE INDEX rounded ON measure (round(m, 2));
"""
FILL = """
    WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 5000)
    INSERT INTO item (net, document)
    SELECT i / 10.0, '{"price":' || i || '.' || (i * 7919 * 104729 * 1299709) || '}' FROM n
"""
SEARCH = """
    SELECT count(*) FROM item AS a NOT INDEXED
    WHERE NOT EXISTS (SELECT 1 FROM item AS b INDEXED BY {0} WHERE {1} = +{2} AND +b.id = a.id)
"""
PARTIAL = "SELECT sum(id) FROM item {0} WHERE round(net * 1.19, 2) > net * 1.19"
# Each query returns 0 if its index agrees with the table.
MISSES = {
    "expression": SEARCH.format("expression", "round(b.net * 1.19, 2)", "round(a.net * 1.19, 2)"),
    "generated": SEARCH.format("generated", "b.gross", "a.gross"),
    "json": SEARCH.format("json", "json_extract(b.document, '$.price')", "json_extract(a.document, '$.price')"),
    "partial": f"SELECT ({PARTIAL.format('INDEXED BY partial')}) - ({PARTIAL.format('NOT INDEXED')})",
}


class Cluster:
    def __init__(self, program: Path, nodes: list[LocalNode]) -> None:
        self.program, self.nodes = program, nodes
        self.members = ",".join(node.address for node in nodes)

    def start(self, node: LocalNode, program: Path, is_newer: bool, waits: bool = True) -> None:
        if node.process:
            node.stop()
        flags: list[str | Path] = ["--address", node.address, "--data-dir", node.folder, "--members", self.members]
        node.launch([*(NEWER_SQLITE if is_newer else []), program, "node", *flags], waits, {})

    def dqlite(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        command: list[str | Path] = [self.program, *arguments, "--members", self.members]
        return subprocess.run(command, capture_output=True, text=True, check=False)

    def sql(self, sql: str) -> str:
        result = self.dqlite("sql", "--format", "csv", "shop", sql)
        assert result.returncode == 0, f"{sql}: {result.stderr}"
        return result.stdout.strip().rpartition("\n")[2]

    def lead(self, node: LocalNode) -> None:
        wait_until(lambda: self.dqlite("transfer", node.address).returncode == 0)

    def stale_indexes(self) -> list[str]:
        return [name for name, query in MISSES.items() if self.sql(query) != "0"]

    def check_indexes(self, situation: str) -> None:
        stale = self.stale_indexes()
        assert not stale, f"{situation}, these indexes give wrong results: {stale}"


def rebuilt(node: LocalNode) -> list[str]:
    return [line for line in node.log.read_text().splitlines() if "Rebuilt an index" in line]


def run(cluster: Cluster, program: Path, released: Path) -> None:
    first, second, third = cluster.nodes
    for node in cluster.nodes:
        cluster.start(node, released, is_newer=False, waits=False)
    wait_until(lambda: cluster.dqlite("status").returncode == 0)
    cluster.sql(SCHEMA + FILL + "; INSERT INTO measure VALUES (1.005), (1.0)")

    cluster.start(first, program, is_newer=True)
    cluster.lead(first)
    cluster.check_indexes("after an upgrade")
    assert rebuilt(first), "the two versions of SQLite compute the same keys, so this test shows nothing"
    assert not any("unchanged" in line for line in rebuilt(first)), rebuilt(first)
    refusal = cluster.dqlite("sql", "shop", "INSERT INTO measure VALUES (1.005)").stderr
    assert 'the index "rounded" is UNIQUE' in refusal, refusal
    cluster.sql(
        "BEGIN; DROP INDEX rounded; DELETE FROM measure WHERE m = 1.0; "
        "CREATE UNIQUE INDEX rounded ON measure (round(m, 2)); COMMIT"
    )
    assert "UNIQUE constraint failed" in cluster.dqlite("sql", "shop", "INSERT INTO measure VALUES (1.005)").stderr

    # The first node has recorded its own version, and keeps running while the old release writes with another one.
    cluster.lead(second)
    cluster.sql(FILL)
    cluster.lead(first)
    cluster.check_indexes("after the last release has written")

    cluster.start(second, program, is_newer=False)
    for node in (second, first):
        cluster.lead(node)
        cluster.check_indexes("after a failover between two versions")
        cluster.sql("UPDATE item SET net = net + 0.5 WHERE id % 5 = 0")

    # The first node itself is rolled back, and its last checkpoint has the record.
    cluster.start(first, released, is_newer=False)
    cluster.lead(first)
    cluster.sql(FILL)
    cluster.start(first, program, is_newer=True)
    cluster.lead(first)
    cluster.check_indexes("after a rollback")

    cluster.start(third, program, is_newer=True)
    cluster.lead(third)
    cluster.check_indexes("after a failover within one version")
    assert not rebuilt(third) and cluster.sql("PRAGMA integrity_check") == "ok"
    print("No index has given a wrong result after a change of SQLite, a failover, or a rollback.")


def main() -> None:
    program, released = (Path(argument).resolve() for argument in sys.argv[1:])
    with local_nodes("", 3) as nodes:
        run(Cluster(program, nodes), program, released)


if __name__ == "__main__":
    main()
