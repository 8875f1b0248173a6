"""A thread that makes the calls of one connection for an event loop."""

import asyncio
import contextlib
import os
import queue
import threading
from collections.abc import Callable
from typing import Any, Final, NamedTuple

from ._connection import Connection
from ._errors import ProgrammingError

# The result of a call of write() or read() whose transaction now waits for the statements of its function.
HAS_BEGUN: Final = object()
# The seconds between the interrupts of a call that has to stop. A connection ignores one that comes too early.
_INTERRUPT_INTERVAL = 0.05

# A future gets a result and an exception, because it cannot have every exception as its own.
_Reply = asyncio.Future[tuple[Any, BaseException | None]]


class Return(NamedTuple):
    """Ends the function of a transaction. Its reply is that of the transaction."""

    error: BaseException | None


class State(NamedTuple):
    """The properties of a connection that need its lock, which the thread keeps during write() and read()."""

    in_transaction: bool = False
    has_written: bool = False
    has_only_read: bool = False
    is_in_function: bool = False


class _Stop(BaseException):
    """Ends the thread. On its way, it rolls back the transaction of a running function."""


def _closed() -> ProgrammingError:
    return ProgrammingError("the connection is closed")


def _deliver(reply: _Reply, result: object, error: BaseException | None) -> None:
    if not reply.cancelled():
        reply.set_result((result, error))


class Worker:
    """Runs one call at a time. Each waiting task has one call in the queue."""

    def __init__(self, connection: Connection) -> None:
        self.connection = connection
        # Only calls change the state, so that after the last one is current.
        self.state = State()
        self._is_stopping = False
        self._start()

    def _start(self) -> None:
        self._process = os.getpid()
        self._calls = queue.SimpleQueue[tuple[Callable[[], object] | Return, _Reply | None]]()
        self._reply: _Reply | None = None
        self._thread = threading.Thread(target=self._run, name="dqlite", daemon=True)
        self._thread.start()

    @property
    def is_stopped(self) -> bool:
        """True after `stop`, and in the child of a fork() during a call, which cannot go on without its thread."""
        is_busy = self._reply is not None or self.state.is_in_function
        return self._is_stopping or (is_busy and self._process != os.getpid())

    async def call(self, function: Callable[[], object] | Return) -> Any:
        """Returns the function's result. A cancellation stops the worker, because no caller knows its state then."""
        if self.is_stopped:
            raise _closed()
        reply = self._put(function)
        try:
            result, error = await reply
        except BaseException:
            self.stop()
            self._keep_interrupting(reply.get_loop())
            raise
        if error is not None:
            raise error
        return result

    def run_function(self, _: Connection) -> None:
        """The function for write() and read(). It replies with HAS_BEGUN, and then makes calls until a Return."""
        self._send(HAS_BEGUN, None)
        self._serve()

    def stop(self) -> None:
        """Lets the thread close the connection, which rolls back. This does not wait, so any thread may call it."""
        if not self.is_stopped:
            self._is_stopping = True
            self.connection.interrupt()
            self._calls.put((Return(None), None))

    async def close(self) -> None:
        """Like `stop`, but waits until the connection is closed."""
        if not self.is_stopped:
            self._is_stopping = True
            await self._put(Return(None))

    def _put(self, function: Callable[[], object] | Return) -> _Reply:
        # The child of a fork() lacks the thread.
        if self._process != os.getpid():
            self._start()
        reply: _Reply = asyncio.get_running_loop().create_future()
        self._calls.put((function, reply))
        return reply

    def _keep_interrupting(self, loop: asyncio.AbstractEventLoop) -> None:
        if self._thread.is_alive() and not loop.is_closed():
            self.connection.interrupt()
            loop.call_later(_INTERRUPT_INTERVAL, self._keep_interrupting, loop)

    # The rest runs on the thread.

    def _run(self) -> None:
        with contextlib.suppress(_Stop), contextlib.closing(self.connection):
            self._serve()
        self._send(None, _closed())
        while not self._calls.empty():
            _, self._reply = self._calls.get()
            self._send(None, _closed())

    def _serve(self) -> None:
        while True:
            function, self._reply = self._calls.get()
            if self._is_stopping:
                raise _Stop
            if isinstance(function, Return):
                if function.error is not None:
                    raise function.error
                return
            try:
                self._send(function(), None)
            except BaseException as error:
                # A lost transaction can replace the exception of its function.
                if self._is_stopping:
                    raise _Stop from None
                self._send(None, error)
            # An idle thread must not keep its owner alive.
            del function

    def _send(self, result: object, error: BaseException | None) -> None:
        connection = self.connection
        if connection._is_closed:
            self.state = State()
        else:
            self.state = State(
                connection.in_transaction, connection._has_written, connection._has_only_read,
                connection._is_in_function)
        reply, self._reply = self._reply, None
        if reply is not None:
            # The loop may be closed.
            with contextlib.suppress(RuntimeError):
                reply.get_loop().call_soon_threadsafe(_deliver, reply, result, error)
