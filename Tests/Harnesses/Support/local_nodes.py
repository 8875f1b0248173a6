"""Runs `dqlite node` processes on loopback, of this version or of a release, for the tests and benchmarks in Python."""

import contextlib
import os
import select
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path


def wait_until(condition: Callable[[], object], limit: float = 120, pause: float = 0.05) -> float:
    """Returns the seconds until the condition holds."""
    start = time.monotonic()
    while not condition():
        if time.monotonic() - start > limit:
            raise TimeoutError(f"nothing happened within {limit} seconds")
        time.sleep(pause)
    return time.monotonic() - start


class LocalNode:
    """Keeps its address, its data directory, and its log through restarts."""

    def __init__(self, program: str, folder: Path, log: Path, port: int) -> None:
        self.program, self.folder, self.log, self.port, self.address = program, folder, log, port, f"127.0.0.1:{port}"
        self.process: subprocess.Popen[bytes] | None = None
        self.flags: tuple[str | Path, ...] = ()

    def start(self, *flags: str | Path, waits: bool = True, **environment: str) -> None:
        """Starts the node, by default with the flags of its last start, and waits until it is ready."""
        self.flags = flags or self.flags
        assert not self.process, f"the node at {self.address} is already running"
        command = (self.program, "node", "--address", self.address, "--data-dir", self.folder, *self.flags)
        self.launch(command, waits, environment)

    def launch(self, command: Sequence[str | Path], waits: bool, environment: dict[str, str]) -> None:
        """Starts any program that contains the node and prints READY."""
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log, env=os.environ | environment)
        if waits and (output := self.process.stdout):
            line = output.readline() if select.select([output], [], [], 120)[0] else b""
            if not line.startswith(b"READY"):
                raise RuntimeError(f"the node at {self.address} did not start; see its log above. {line.decode()}")

    def send_signal(self, number: int) -> None:
        assert self.process, f"the node at {self.address} is not running"
        self.process.send_signal(number)
        if number == signal.SIGSTOP:
            # Until one thread has received the signal, the others can still answer a request.
            os.waitid(os.P_PID, self.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)

    def wait(self) -> None:
        if self.process:
            self.process.communicate(timeout=120)
        self.process = None

    def kill(self) -> None:
        if self.process:
            self.process.kill()
        self.wait()

    def stop(self) -> None:
        self.send_signal(signal.SIGTERM)
        self.wait()


@contextlib.contextmanager
def local_nodes(program: str, count: int = 1) -> Iterator[list[LocalNode]]:
    """Yields nodes to start, whose data directories are 1, 2, ... in a temporary folder. Kills them at the end."""
    with contextlib.ExitStack() as stack:
        # By default, SIGTERM would end Python without any cleanup.
        stack.callback(signal.signal, signal.SIGTERM, signal.signal(signal.SIGTERM, signal.default_int_handler))
        data, logs = (Path(stack.enter_context(tempfile.TemporaryDirectory())) for _ in range(2))
        nodes = []
        for name in map(str, range(1, count + 1)):
            # On Linux, a socket that is bound but does not listen reserves a port, also while its node is down.
            reservation = stack.enter_context(socket.socket())
            reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            reservation.bind(("127.0.0.1", 0))
            nodes.append(LocalNode(program, data / name, logs / name, reservation.getsockname()[1]))
            stack.callback(nodes[-1].kill)
            if sys.platform != "linux":
                reservation.close()
        try:
            yield nodes
        except (Exception, SystemExit):
            for node in (node for node in nodes if node.log.exists()):
                print(f"--- {node.address}", *node.log.read_text().splitlines()[-30:], sep="\n", file=sys.stderr)
            raise
