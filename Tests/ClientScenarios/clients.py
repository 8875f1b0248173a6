"""Sends the same calls to one program for each client library.

A program gets the addresses and the name of its database as arguments, and keeps the library's default limits. It reads
lines, and starts each call without waiting for earlier ones:

    execute MILLISECONDS SQL        runs a statement; the value is the number of changed rows
    query MILLISECONDS SQL          runs a query with one TEXT value
    transaction MILLISECONDS SQL    runs such a query in a transaction that holds the write lock and sends heartbeats
    cancel                          cancels all calls

For each call, it prints `ok - VALUE`, or `RESULT OUTCOME MESSAGE`. The results are timeout, busy, overload, canceled,
no-leader, and error. The outcomes are not-committed, committed, and unknown.
"""

import contextlib
import queue
import re
import subprocess
import threading
from collections.abc import Iterator

# The seconds for anything that is expected to succeed, even on a busy machine.
PATIENCE = 60


class Clients:
    def __init__(self, processes: dict[str, subprocess.Popen[str]]) -> None:
        self.processes = processes
        self.answers: dict[str, queue.Queue[str]] = {name: queue.Queue() for name in processes}
        for name in processes:
            threading.Thread(target=self._read, args=[name], daemon=True).start()

    def _read(self, name: str) -> None:
        with contextlib.suppress(ValueError):
            for line in self.processes[name].stdout or []:
                self.answers[name].put(line.rstrip())
        self.answers[name].put("the program has ended")

    def send(self, line: str) -> None:
        for process in self.processes.values():
            print(line, file=process.stdin, flush=True)

    def start(self, verb: str, sql: str, timeout: float = PATIENCE) -> None:
        self.send(f"{verb} {round(timeout * 1000)} {sql}")

    def expect(self, pattern: str) -> None:
        """Checks the next answer of each client against a regular expression."""
        answers = {name: answers.get(timeout=2 * PATIENCE) for name, answers in self.answers.items()}
        wrong = {name: answer[:400] for name, answer in answers.items() if not re.fullmatch(pattern, answer, re.I)}
        assert not wrong, f"expected {pattern!r}, but got {wrong}"

    def call(self, verb: str, sql: str, pattern: str, timeout: float = PATIENCE) -> None:
        self.start(verb, sql, timeout)
        self.expect(pattern)


@contextlib.contextmanager
def running_clients(programs: dict[str, list[str]], addresses: str) -> Iterator[Clients]:
    """Runs the programs until the end of the block. Each uses the database with its own name."""
    with contextlib.ExitStack() as stack:
        processes = {}
        for name, command in programs.items():
            processes[name] = stack.enter_context(
                subprocess.Popen([*command, addresses, name], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
            stack.callback(processes[name].kill)
        yield Clients(processes)
        for name, process in processes.items():
            assert process.stdin
            process.stdin.close()
            assert process.wait(PATIENCE) == 0, f"the program for {name} has failed"
