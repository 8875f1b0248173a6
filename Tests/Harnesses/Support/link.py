"""A forwarded port on loopback that can be slow, distant, or lossy."""

import contextlib
import queue
import socket
import threading
import time
from collections.abc import Callable
from typing import Self


class Link:
    """Forwards connections until the end of a `with` block. Like a tunnel, it accepts requests faster than it
    delivers them, so a client cannot tell from its socket how far they have come."""

    def __init__(self, port: int) -> None:
        self.port = port
        # The seconds that bytes need in each direction, and the bytes per second of each connection.
        self.delay, self.rate = 0.0, float("inf")
        self.drops_responses = False
        # Until `release`, a connection delivers nothing from the request on that contains the text `holds`, after
        # `skips` such requests have passed. Its client also does not learn that it has ended.
        self.holds: bytes | None = None
        self.skips = self.held = 0
        self._released = threading.Event()
        # For each connection, the bytes that the client has sent, and those that it has got.
        self.requests: list[bytearray] = []
        self.responses: list[bytearray] = []
        self.sockets: list[socket.socket] = []
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}"

    def __enter__(self) -> Self:
        self._start(self._accept)
        return self

    def __exit__(self, *_: object) -> None:
        self.sockets.append(self.listener)
        self.release()
        self.cut()
        for end in self.sockets:
            end.close()

    def cut(self) -> None:
        """Ends the current connections. Later ones get their responses."""
        ends, self.drops_responses = list(self.sockets), False
        for end in ends:
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)

    def hold(self, text: bytes, skips: int = 0) -> None:
        """Sets `holds`, also after an earlier `release`."""
        self._released = threading.Event()
        self.skips = skips
        self.held = 0
        self.holds = text

    def release(self) -> None:
        self.holds = None
        self._released.set()

    def _hold(self, request: bytes) -> None:
        if self.holds is None or self.holds not in request:
            return
        self.skips -= 1
        if self.skips < 0:
            self.held += 1
            self._released.wait()

    def _start(self, work: Callable[[], None]) -> None:
        threading.Thread(target=work, daemon=True).start()

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                client, node = self.listener.accept()[0], socket.socket()
                self.sockets += [client, node]
                # The node has to notice that the link is slow.
                node.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 17)
                node.connect_ex(("127.0.0.1", self.port))
                self._forward(client, node, is_response=False)
                self._forward(node, client, is_response=True)

    def _forward(self, source: socket.socket, target: socket.socket, is_response: bool) -> None:
        target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        pieces: queue.Queue[tuple[float, bytes]] = queue.Queue(16 if is_response else 0)
        record = bytearray()
        (self.responses if is_response else self.requests).append(record)

        def read() -> None:
            is_lost = False
            with contextlib.suppress(OSError):
                while piece := source.recv(1 << 14):
                    is_lost |= is_response and self.drops_responses
                    if not is_lost:
                        pieces.put((time.monotonic() + self.delay, piece))
            pieces.put((0, b""))

        def write() -> None:
            with contextlib.suppress(OSError):
                while (item := pieces.get())[1]:
                    time.sleep(max(0, item[0] - time.monotonic()) + len(item[1]) / self.rate)
                    if not is_response:
                        self._hold(item[1])
                    target.sendall(item[1])
                    record.extend(item[1])
                if self.held:
                    self._released.wait()
                target.shutdown(socket.SHUT_RDWR)

        self._start(read)
        self._start(write)
