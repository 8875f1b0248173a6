"""Runs copies of the service for the tests `failover` and `browse.py`."""
import http.client
import os
import socket
import subprocess
import sys
import time
from typing import NamedTuple

PROGRAM = sys.argv[1] if len(sys.argv) > 1 else ".build/service/debug/Service"


class Reply(NamedTuple):
    status: int
    body: bytes
    cookie: str


class Copy:
    """One copy of the service, with its own port and data."""

    process: subprocess.Popen[bytes]

    def __init__(self, directory: str, index: int, http_port: int, members: list[str]) -> None:
        self.port = http_port
        self.environment = dict(
            os.environ, PORT=str(http_port), DQLITE_MEMBERS=",".join(members), DQLITE_ADDRESS=members[index],
            DQLITE_DATA=f"{directory}/{index}")
        self.log = f"{directory}/{index}.log"
        self.killed: list[subprocess.Popen[bytes]] = []

    def start(self) -> None:
        with open(self.log, "a") as log:
            self.process = subprocess.Popen([PROGRAM], env=self.environment, stdout=log, stderr=log)

    def expect_rejection(self, setting: str, value: str) -> None:
        """Checks that a bad setting ends the program with a message that names it, and not with a crash."""
        environment = self.environment | {setting: value}
        result = subprocess.run([PROGRAM], env=environment, capture_output=True, text=True, timeout=60)
        if result.returncode != 1 or setting not in result.stderr.rpartition("error: ")[2]:
            sys.exit(f"{setting}={value} ended with status {result.returncode}:\n{result.stderr}")

    def kill(self) -> None:
        if hasattr(self, "process"):
            self.killed.append(self.process)
            self.process.kill()
            self.process.wait()

    def request(self, method: str, path: str, body: str | None = None, cookie: str = "") -> Reply:
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=10)
        try:
            connection.request(method, path, body, {"Content-Type": "application/json", "Cookie": cookie})
            response = connection.getresponse()
            return Reply(response.status, response.read(), response.getheader("Set-Cookie", "").split(";")[0])
        finally:
            connection.close()

    def is_leader(self) -> bool:
        return self.request("GET", "/leading").body == b"true"

    def wait(self) -> None:
        while True:
            try:
                if self.request("GET", "/bookmarks").status == 200:
                    return
            except OSError:
                pass
            if self.process.poll() is not None:
                sys.exit(f"a copy has stopped; see {self.log}")
            time.sleep(0.05)


def free_ports(count: int) -> list[int]:
    sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
    ports = [s.getsockname()[1] for s in sockets]
    for s in sockets:
        s.close()
    return ports


def three_copies(directory: str) -> list[Copy]:
    """Returns the copies of a new cluster, which are not running yet."""
    ports = free_ports(6)
    members = [f"127.0.0.1:{port}" for port in ports[:3]]
    return [Copy(directory, index, ports[3 + index], members) for index in range(3)]
