"""Runs spatial queries through a failover, and compares them with plain SQLite. Use scripts/test-extension."""

import glob
import subprocess
import sys

from local_nodes import local_nodes

# These functions change the database, so they need a transaction that has the write lock.
SCHEMA = """
BEGIN IMMEDIATE;
SELECT InitSpatialMetadata('WGS84');
CREATE TABLE place (id INTEGER PRIMARY KEY, weight REAL CHECK (acos(weight) >= 0));
SELECT AddGeometryColumn('place', 'position', 4326, 'POINT', 'XY');
SELECT CreateSpatialIndex('place', 'position');
COMMIT;
"""
QUERY = """
SELECT group_concat(id || ':' || round(ST_Distance(position, MakePoint(5, 5, 4326)), 3), ' ') AS found FROM (
    SELECT * FROM place WHERE ST_Within(position, BuildCircleMbr(5, 5, 3, 4326)) AND id IN (
        SELECT rowid FROM SpatialIndex WHERE f_table_name = 'place' AND search_frame = BuildCircleMbr(5, 5, 3, 4326))
    ORDER BY id);
"""


def insert(first: int) -> str:
    return f"""
    WITH n (id) AS (SELECT {first} UNION ALL SELECT id + 1 FROM n LIMIT 300)
    INSERT INTO place SELECT id, 0.5, MakePoint(id * 7 % 23, id * 11 % 19, 4326) FROM n;
    """


def main() -> None:
    program, library = sys.argv[1], glob.glob("/usr/lib/*/mod_spatialite.so")[0]

    def plain(sql: str) -> str:
        output = subprocess.check_output(["sqlite3", "-bail", "-cmd", f".load {library}"], input=sql, text=True)
        return output.splitlines()[-1]

    with local_nodes(program, 3) as nodes:
        members = ",".join(node.address for node in nodes)
        for node in nodes:
            node.start("--members", members, "--extension", library, waits=node is nodes[-1])

        def replicated(sql: str) -> str:
            return subprocess.check_output([program, "sql", "--members", members, "map", sql], text=True)

        script = SCHEMA
        replicated(SCHEMA)
        # Each node leads or fails once.
        for number, node in enumerate(nodes):
            node.kill()
            script += insert(300 * number + 1)
            replicated(insert(300 * number + 1))
            expected = plain(script + QUERY)
            assert expected.count(":") > 10 and expected in replicated(QUERY), "the places differ from plain SQLite's"
            node.start()
        for sql in (f"CREATE VIRTUAL TABLE file USING VirtualText('{__file__}', 'UTF-8')", "SELECT Zipfile_NumSHP('')"):
            result = subprocess.run([program, "sql", "--members", members, "map", sql], capture_output=True, text=True)
            assert "node's files" in result.stderr or "unsafe for the SQL of clients" in result.stderr, result.stderr
        assert "ok" in replicated("PRAGMA integrity_check")
    print("SpatiaLite gives the results of plain SQLite through a failover.")


if __name__ == "__main__":
    main()
