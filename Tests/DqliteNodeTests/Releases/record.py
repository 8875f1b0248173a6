#!/usr/bin/env python3
"""Records the data directories, a continuous backup, and the flags of a release, for the tests in this folder.

Usage: record.py PROGRAM RELEASE

PROGRAM is the program `dqlite`, built from the release. The files go to Fixtures/RELEASE. Each archive contains a data
directory for each node, named after its ID, and statements.sql with the statements that the cluster has acknowledged.
The archive of the continuous backup has its objects instead, and moments.json with the statements before each moment.
Add the release's environment variables to variables.txt in that folder. Never record an existing release again.
"""

import json
import random
import re
import shutil
import signal
import socket
import sqlite3
import struct
import subprocess
import sys
import tarfile
import tempfile
from contextlib import closing
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "Harnesses/Support"))
from local_nodes import local_nodes, wait_until

OPEN, EXEC_SQL, ADD = 3, 8, 12
FAILURE = 0


def text(value):
    data = value.encode() + b"\0"
    return data + bytes(-len(data) % 8)


def word(value):
    return struct.pack("<Q", value)


class Connection:
    """A client in the dqlite encoding."""

    def __init__(self, port):
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=60)
        self.socket.sendall(word(1))

    def send(self, kind, body):
        self.socket.sendall(struct.pack("<IBBH", len(body) // 8, kind, 0, 0) + body)

    def call(self, kind, body):
        self.send(kind, body)
        with self.socket.makefile("rb") as stream:
            words, kind, _, _ = struct.unpack("<IBBH", stream.read(8))
            body = stream.read(8 * words)
        if kind == FAILURE:
            raise RuntimeError(body[8:].rstrip(b"\0").decode())
        return body


class Cluster:
    """Nodes in a temporary folder. Node 1 is the leader, and node 6 never runs. Each case ends all its nodes."""

    def __init__(self, program, nodes):
        self.program, self.folder, self.nodes = program, nodes[0].folder.parent, dict(enumerate(nodes, 1))
        self.statements, self.flags, self.random = [], [], random.Random(1)

    def start(self, node, role="voter", waits=True):
        flags = ["--id", str(node), "--log-segment-size", "1MiB", "--log-level", "error", *self.flags]
        if node != 1:
            flags += ["--join", self.nodes[1].address, "--role", role]
        self.nodes[node].start(*flags, waits=waits)

    def end(self, *nodes, kills):
        for node in nodes:
            self.nodes[node].send_signal(signal.SIGKILL if kills else signal.SIGTERM)
        for node in nodes:
            self.nodes[node].wait()

    def connect(self):
        connection = Connection(self.nodes[1].port)
        connection.call(OPEN, text("test") + word(0) + text(""))
        return connection

    def execute(self, *statements):
        connection = self.connect()
        for statement in statements:
            connection.call(EXEC_SQL, word(0) + text(statement))
            self.statements.append(statement + ";\n")

    def create(self):
        self.start(1)
        self.execute(
            "CREATE TABLE items (id INTEGER PRIMARY KEY, name TEXT, price REAL, picture BLOB)",
            "CREATE INDEX items_by_name ON items (name)",
            "CREATE TABLE scratch (value)",
        )
        self.write()

    def write(self):
        for _ in range(6):
            number = self.random.randrange(1 << 40)
            picture = self.random.choice(["NULL", f"x'{self.random.randbytes(9).hex()}'", "zeroblob(5000)"])
            self.execute(f"INSERT INTO items VALUES (NULL, 'größe ''{number}''', {number % 999}.25, {picture})")
        self.execute(
            "UPDATE items SET price = price + 1 WHERE id % 3 = 0",
            "DELETE FROM items WHERE id = (SELECT max(id) - 2 FROM items)",
        )

    def log_contains(self, node, value):
        return any(value.encode() in path.read_bytes() for path in (self.folder / str(node)).glob("log/segment-*"))


def single_stopped(cluster):
    cluster.create()
    cluster.end(1, kills=False)


def single_killed(cluster):
    """All rows are only in the log."""
    cluster.create()
    cluster.end(1, kills=True)


def cluster_stopped(cluster):
    cluster.create()
    cluster.start(2)
    cluster.start(3)
    cluster.write()
    cluster.end(3, 2, 1, kills=False)


def cluster_killed(cluster):
    """Node 3 lags. Node 1 and the standby, 4, end with a transaction and a configuration that are not committed."""
    cluster.create()
    for node, role in [(2, "voter"), (3, "voter"), (4, "standby"), (5, "spare")]:
        cluster.start(node, role)
    cluster.write()
    cluster.end(3, kills=True)
    cluster.write()
    writer, administrator, address = cluster.connect(), cluster.connect(), cluster.nodes[6].address
    cluster.end(2, kills=True)
    writer.send(EXEC_SQL, word(0) + text("INSERT INTO scratch VALUES ('un' || 'committed')"))
    administrator.send(ADD, word(9) + text(address))
    wait_until(lambda: all(cluster.log_contains(n, v) for n in (1, 4) for v in ("uncommitted", address)), 60, 0.02)
    cluster.end(1, 4, 5, kills=True)


def snapshot(cluster):
    """Node 1 has truncated its log, node 2 has installed a snapshot, and node 3 was killed while installing one."""
    cluster.create()
    first = cluster.folder / "1/log/segment-0000000000000001"
    for letter in "abc":
        cluster.execute("DELETE FROM scratch", f"INSERT INTO scratch VALUES (printf('%.*c', 400000, '{letter}'))")
    cluster.execute("DELETE FROM scratch")
    # An idle node writes a checkpoint after 30 seconds, and then truncates its log.
    wait_until(lambda: not first.exists(), limit=60)
    cluster.start(2)
    cluster.write()
    installing = cluster.folder / "3/installing"
    while not installing.exists():
        shutil.rmtree(installing.parent, ignore_errors=True)
        cluster.start(3, "standby", waits=False)
        wait_until(lambda: installing.exists() or (installing.parent / "databases/test").exists(), 60, pause=0)
        cluster.end(3, kills=True)
    cluster.write()
    cluster.end(1, 2, kills=True)


class Backup:
    """The continuous backup of a cluster, and the same databases in plain SQLite."""

    def __init__(self, cluster):
        self.cluster, self.folder = cluster, cluster.folder / "backup"
        self.plain, self.moments = {}, []

    def restart(self):
        """Kills all nodes, and starts them with the backup."""
        self.cluster.end(1, 2, 3, kills=True)
        self.cluster.flags = ["--backup-to", self.folder, "--backup-to-interval", "300ms"]
        for node in 1, 2, 3:
            self.cluster.start(node, waits=False)

    def run(self, *arguments):
        members = ",".join(self.cluster.nodes[node].address for node in (1, 2, 3))
        subprocess.run([self.cluster.program, *arguments, "--members", members], check=True, stdout=subprocess.DEVNULL)

    def store(self, statements, deleted=(), restarts=False):
        """Deletes databases and changes others, and waits for a moment that has these changes."""
        for name in deleted:
            self.run("database", "delete", name)
            self.plain.pop(name).close()
        for name, sql in statements.items():
            self.run("sql", name, sql)
            self.plain.setdefault(name, sqlite3.connect(":memory:")).executescript(sql)
        if restarts:
            self.restart()
        count = len(self.moments)
        wait_until(lambda: self.note_moment(statements, deleted) > count, limit=60, pause=0.3)

    def note_moment(self, statements, deleted):
        """Notes the newest moment if it has all changes, and returns the number of noted moments."""
        with tempfile.TemporaryDirectory() as folder:
            restore = [self.cluster.program, "restore", "--from", self.folder]
            result = subprocess.run([*restore, "--all", folder + "/all"], capture_output=True, text=True)
            match = re.match(rf"Restored {len(self.plain)} databases? as of (\S+)\.\n", result.stdout)
            for name, plain in self.plain.items() if match else []:
                subprocess.run([*restore, "--time", match[1], name, folder + "/one"], check=True, capture_output=True)
                with closing(sqlite3.connect(folder + "/one")) as restored:
                    if list(restored.iterdump()) != list(plain.iterdump()):
                        return len(self.moments)
        if match:
            self.moments.append({"time": match[1], "deleted": list(deleted), "statements": statements})
        return len(self.moments)


def continuous_backup(cluster):
    """Several leaders store databases that grow, shrink, and return after a deletion. The large one has a base."""
    table = "CREATE TABLE items (id INTEGER PRIMARY KEY, name TEXT, picture BLOB);"

    def rows(count, size):
        return (
            f"WITH RECURSIVE n (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM n LIMIT {count}) INSERT INTO items "
            f"SELECT NULL, 'größe ' || (n * {cluster.random.randrange(1 << 30)}), zeroblob({size} + n) FROM n;"
        )

    backup = Backup(cluster)
    for node in 1, 2, 3:
        cluster.start(node)
    index = "CREATE INDEX items_by_name ON items (name);"
    backup.store({"test": table + index + rows(40, 300), "large": table + rows(18, 1 << 20)}, restarts=True)
    backup.store({"test": "UPDATE items SET name = name || '!' WHERE id % 3 = 0;", "Café": table})
    cluster.end(1, kills=False)
    backup.store({"Café": rows(5, 9000), "large": rows(9, 1 << 20)})
    cluster.start(1)
    backup.store({"test": rows(3, 5000), "large": "DELETE FROM items WHERE id > 2; VACUUM;"}, deleted=["Café"])
    backup.store({"test": "DELETE FROM items WHERE id % 2 = 0;", "Café": table + rows(2, 10)}, restarts=True)
    cluster.end(1, 2, 3, kills=True)
    for node in 1, 2, 3:
        shutil.rmtree(cluster.folder / str(node))
    (cluster.folder / "moments.json").write_text(json.dumps(backup.moments, indent=1))


def anonymous(member):
    member.uid = member.gid = member.mtime = 0
    member.uname = member.gname = ""
    return member


def record(case, program, target):
    with local_nodes(program, 6) as nodes:
        cluster = Cluster(program, nodes)
        case(cluster)
        if cluster.statements:
            (cluster.folder / "statements.sql").write_text("".join(cluster.statements), encoding="utf-8")
        with tarfile.open(target / (case.__name__.replace("_", "-") + ".tar.gz"), "w:gz") as archive:
            for path in sorted(cluster.folder.iterdir()):
                archive.add(path, path.name, filter=anonymous)


def flags(command, path):
    """Yields a line for each subcommand and each of its flags, with "VALUE" if the flag takes one."""
    for argument in command.get("arguments", []):
        for name in argument.get("names", []):
            if name["kind"] == "long" and name["name"] != "help":
                yield " ".join([*path, "--" + name["name"]] + ["VALUE"] * (argument["kind"] == "option"))
    for subcommand in command.get("subcommands", []):
        if subcommand["commandName"] != "help":
            yield " ".join([*path, subcommand["commandName"]])
            yield from flags(subcommand, [*path, subcommand["commandName"]])


def main():
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    program, target = sys.argv[1], Path(__file__).parent / "Fixtures" / sys.argv[2]
    target.mkdir()
    interface = json.loads(subprocess.check_output([program, "--experimental-dump-help"]))
    (target / "flags.txt").write_text("".join(line + "\n" for line in flags(interface["command"], [])))
    (target / "variables.txt").touch()
    for case in [single_stopped, single_killed, cluster_stopped, cluster_killed, snapshot, continuous_backup]:
        record(case, program, target)


if __name__ == "__main__":
    main()
