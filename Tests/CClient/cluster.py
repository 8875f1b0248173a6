"""Runs three nodes on loopback, for the tests and the benchmark of clients."""

import pathlib
import select
import signal
import socket
import subprocess
import tempfile


class Cluster:
    """A context manager. `program` is the path of `dqlite`, and `flags` are for `dqlite node`."""

    def __init__(self, program, *flags, size=3):
        self.command = [program, "node", *flags]
        self.folder = tempfile.TemporaryDirectory()
        self.nodes = {}
        # A socket that is bound but does not listen reserves a port, also while its node is down.
        self.reservations = [socket.socket() for _ in range(size)]
        for reservation in self.reservations:
            reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            reservation.bind(("127.0.0.1", 0))
        self.addresses = [f"127.0.0.1:{reservation.getsockname()[1]}" for reservation in self.reservations]
        self.members = ",".join(self.addresses)
        self.log = pathlib.Path(self.folder.name, "log")

    def __enter__(self):
        try:
            for address in self.addresses:
                self.start(address)
        except BaseException as error:
            self.__exit__(None, error, None)
            raise
        return self

    def __exit__(self, kind, error, traceback):
        for address in list(self.nodes):
            self.kill(address)
        if error:
            print("The last lines of the nodes:", *self.log.read_text().splitlines()[-30:], sep="\n")
        for reservation in self.reservations:
            reservation.close()
        self.folder.cleanup()

    def start(self, address):
        """Starts a node, and waits until it is ready."""
        index = self.addresses.index(address)
        # Unlike --members, --join needs no election, so a cluster with a long election timeout forms quickly too.
        flags = ["--data-dir", f"{self.folder.name}/{index}", *(["--join", self.addresses[0]] if index else [])]
        with self.log.open("a") as log:
            node = self.nodes[address] = subprocess.Popen(
                [*self.command, "--address", address, *flags], stdout=subprocess.PIPE, stderr=log)
        is_ready = select.select([node.stdout], [], [], 120)[0] and node.stdout.readline().startswith(b"READY")
        assert is_ready, f"the node at {address} did not start"

    def freeze(self, address):
        self.nodes[address].send_signal(signal.SIGSTOP)

    def kill(self, address):
        node = self.nodes.pop(address)
        node.kill()
        node.communicate()
