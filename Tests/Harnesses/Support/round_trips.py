"""Counts the round trips of a client from the bytes on its link."""

import contextlib
import itertools
from collections.abc import Callable, Iterator
from typing import Any

from local_nodes import wait_until

# The fields of Request whose bodies a client sends on a timer, or without waiting for the response: cancel, grant,
# close_session, leader, finalize, and cluster.
_BACKGROUND = {10, 11, 12, 20, 27, 36}
_PREFACE = b"dqlitep1"
_numbers = itertools.count()


def _varint(data: bytes, position: int) -> tuple[int, int]:
    """Returns the number, and the position after it."""
    end = next(index for index in itertools.count(position) if data[index] < 0x80) + 1
    return sum((byte & 0x7F) << 7 * index for index, byte in enumerate(data[position:end])), end


def _requests(data: bytes) -> Iterator[bytes]:
    position = len(_PREFACE)
    while position < len(data):
        size, start = _varint(data, position)
        yield data[start:(position := start + size)]


def _fields(request: bytes) -> Iterator[int]:
    position = 0
    while position < len(request):
        tag, position = _varint(request, position)
        number, position = _varint(request, position)
        position += number if tag & 7 == 2 else 0
        yield tag >> 3


@contextlib.contextmanager
def round_trips(link: Any, execute: Callable[[str], object]) -> Iterator[list[bytes]]:
    """Yields a list that gets the requests for which a connection has waited in the block. `execute` runs SQL on it."""
    def mark() -> bytes:
        text = f"'mark {next(_numbers)}'"
        execute(f"SELECT {text}")
        # The link records a request only after it has delivered it.
        wait_until(lambda: any(text.encode() in sent for sent in link.requests), pause=0.001)
        return text.encode()

    awaited: list[bytes] = []
    first = mark()
    yield awaited
    last = mark()
    (sent,) = (bytes(sent) for sent in link.requests if first in sent and last in sent)
    later = itertools.dropwhile(lambda request: first not in request, _requests(sent))
    inside = itertools.takewhile(lambda request: last not in request, later)
    awaited += (request for request in inside if first not in request and _BACKGROUND.isdisjoint(_fields(request)))
