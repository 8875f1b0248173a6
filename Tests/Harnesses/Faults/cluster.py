"""A cluster of `dqlite node` processes on this machine, with slow links and faulty disks if desired."""

import contextlib
import json
import pathlib
import queue
import re
import socket
import struct
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Any

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "Support"))
from local_nodes import LocalNode, local_nodes, wait_until


def spawn(body: Callable[..., object], *arguments: object) -> threading.Thread:
    thread = threading.Thread(target=body, args=arguments, daemon=True)
    thread.start()
    return thread


class Link:
    """Forwards connections to a port, with a delay in seconds and a rate in bytes per second."""

    def __init__(self, port: int) -> None:
        self.port, self.delay, self.rate = port, 0.0, float("inf")
        # The bytes that the link has carried, in both directions.
        self.size = 0
        self.listener = socket.create_server(("127.0.0.1", 0))
        spawn(self.accept)

    def accept(self) -> None:
        while True:
            near = self.listener.accept()[0]
            try:
                far = socket.create_connection(("127.0.0.1", self.port))
            except OSError:
                near.close()
                continue
            for source, target in (near, far), (far, near):
                target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                pieces: queue.Queue[tuple[float, bytes]] = queue.Queue(256)
                spawn(self.receive, source, pieces)
                spawn(self.send, target, pieces)

    def receive(self, source: socket.socket, pieces: "queue.Queue[tuple[float, bytes]]") -> None:
        with contextlib.suppress(OSError):
            while piece := source.recv(1 << 16):
                self.size += len(piece)
                pieces.put((time.monotonic() + self.delay, piece))
        pieces.put((0, b""))

    def send(self, target: socket.socket, pieces: "queue.Queue[tuple[float, bytes]]") -> None:
        with contextlib.suppress(OSError):
            due, piece = pieces.get()
            arrival = due
            while piece:
                # On a busy machine, each sleep ends late. That must not add up to a lower rate.
                arrival = max(arrival, due) + len(piece) / self.rate
                if (pause := arrival - time.monotonic()) > 0:
                    time.sleep(pause)
                target.sendall(piece)
                due, piece = pieces.get()
            target.shutdown(socket.SHUT_RDWR)


class Session:
    """A session in dqlite's encoding, which runs statements without results."""

    def __init__(self, port: int, database: str = "test", timeout: float = 3600) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), timeout)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input = self.socket.makefile("rb")
        self.socket.sendall(struct.pack("<Q", 1))
        self.request(3, self.text(database) + bytes(8) + self.text("volatile"))

    @staticmethod
    def text(text: str) -> bytes:
        return text.encode() + bytes(8 - len(text.encode()) % 8)

    def request(self, kind: int, body: bytes) -> None:
        self.socket.sendall(struct.pack("<IB3x", len(body) // 8, kind) + body)
        words, kind = struct.unpack("<IB3x", self.input.read(8) or bytes(8))
        response = self.input.read(8 * words)
        if kind == 0:
            raise OSError(response[8:].rstrip(b"\0").decode() or "the connection was closed")

    def run(self, sql: str) -> None:
        self.request(8, bytes(8) + self.text(sql))


class Node:
    def __init__(self, local: LocalNode, has_link: bool) -> None:
        self.local, self.folder, self.port, self.link = local, local.folder, local.port, Link(local.port)
        self.address = f"127.0.0.1:{self.link.listener.getsockname()[1] if has_link else self.port}"

    @property
    def log(self) -> str:
        return self.local.log.read_text()

    def responds(self) -> bool:
        """Returns whether the node answers the question for the leader."""
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.port), 5) as connection:
            connection.sendall(struct.pack("<QIB3xQ", 1, 1, 0, 0))
            return bool(connection.recv(1))
        return False

    def memory(self) -> int:
        """Returns the peak of the resident memory since the last call, in bytes."""
        process = pathlib.Path(f"/proc/{self.local.process.pid}")
        peak = int((process / "status").read_text().partition("VmHWM:")[2].split()[0]) * 1024
        (process / "clear_refs").write_text("5")
        return peak


class Cluster:
    def __init__(self, dqlite: str, nodes: list[LocalNode], flags: Sequence[str], is_faulty: bool) -> None:
        self.dqlite, self.folder, self.flags, self.is_faulty = dqlite, nodes[0].folder.parent, flags, is_faulty
        self.nodes = [Node(node, is_faulty) for node in nodes]
        self.members = ",".join(node.address for node in self.nodes)

    def start(self, node: Node) -> None:
        flags = ["--advertise", node.address, "--members", self.members, "--log-level", "info", *self.flags]
        disk = {"LD_PRELOAD": str(self.folder / "disk.so"), "FAULTY_DISK": str(node.folder)} if self.is_faulty else {}
        node.local.start(*flags, waits=False, **disk)

    def status(self) -> Any:
        command = [self.dqlite, "status", "--members", self.members, "--format", "json"]
        return json.loads(subprocess.run(command, capture_output=True, check=False).stdout or "{}")

    def elections(self) -> int:
        """Returns the number of terms with a leader."""
        return len({term for node in self.nodes for term in re.findall(r"dqlite.term=(\d+).*a new leader", node.log)})

    def leader(self, among: Sequence[Node] = ()) -> Node:
        """Waits for a node that commits a write."""
        found: list[Node] = []

        def search() -> list[Node]:
            for node in among or self.nodes:
                with contextlib.suppress(OSError):
                    Session(node.port, "probe", timeout=1).run("PRAGMA user_version = 1")
                    found.append(node)
            return found

        wait_until(search)
        return found[0]

    def others(self, *nodes: Node) -> list[Node]:
        return [node for node in self.nodes if node not in nodes]


@contextlib.contextmanager
def running(dqlite: str, count: int = 3, flags: Sequence[str] = (), is_faulty: bool = False) -> Iterator[Cluster]:
    with local_nodes(dqlite, count) as nodes:
        cluster = Cluster(dqlite, nodes, flags, is_faulty)
        if is_faulty:
            source = pathlib.Path(__file__).with_name("faulty_disk.c")
            subprocess.run(["clang", "-shared", "-fPIC", "-o", cluster.folder / "disk.so", source], check=True)
        for node in cluster.nodes:
            cluster.start(node)
        wait_until(lambda: cluster.status().get("healthy") and len(cluster.status()["members"]) == count)
        wait_until(cluster.elections, limit=5)
        yield cluster
