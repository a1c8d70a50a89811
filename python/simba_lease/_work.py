"""Calls the functions of elections, schedules and groups when the library asks for it."""

from __future__ import annotations

import asyncio
import inspect
import threading
import traceback
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from datetime import UTC, datetime, timedelta
from typing import Any, TypeAlias

from . import _native
from ._django import closing_connections, closing_connections_async
from ._process import logger
from ._term import Duration, Partition, Term, Tick
from ._wait import CancelOnLoss, wait, wait_async
from .errors import Closed, Lost

Work: TypeAlias = Callable[[Any], object]

_EPOCH = datetime.fromtimestamp(0, UTC)

working_for: ContextVar[object] = ContextVar("simba_lease.working_for", default=None)
"""The client whose work is running. That work must not wait for the client, which waits for it."""

# An event loop keeps only weak references to its tasks.
_tasks: set[asyncio.Task[None]] = set()


def check_work(work: Work) -> None:
    """Refuses what would seem to succeed without doing anything."""
    if inspect.isgeneratorfunction(work) or inspect.isasyncgenfunction(work):
        raise TypeError(f"{work!r} is a generator, and calling it runs nothing; remove its `yield`")
    try:
        signature = inspect.signature(work)
    except ValueError:
        return
    try:
        signature.bind(None)
    except TypeError:
        raise TypeError(f"{work!r} must take one argument: the term, tick or partition") from None


def _argument(call: _native.Call, term: Term) -> Term | Tick | Partition:
    if call.tick:
        planned, missed, manual = call.tick
        return Tick(term, _EPOCH + timedelta(milliseconds=planned), missed, manual)
    return Partition(term, *call.partition) if call.partition else term


@contextmanager
def _reported(client: object, call: _native.Call) -> Iterator[Term]:
    """Reports to the library how the block ended."""
    working_for.set(client)
    term = Term(call.term)
    try:
        yield term
    except BaseException as error:
        text = traceback.format_exception_only(error)[0].strip()
        call.finish(text.encode(errors="backslashreplace").decode())
        if term.is_valid or not isinstance(error, Lost | Closed | asyncio.CancelledError):
            logger.error("the work of %r failed", term.name, exc_info=error)
        if not isinstance(error, Exception):
            raise
    else:
        call.finish(None)


async def _cancelled_on_loss(term: Term, start: Callable[[], object]) -> None:
    term._loop = asyncio.get_running_loop()
    async with closing_connections_async():
        watch = CancelOnLoss(term)
        try:
            if inspect.isawaitable(result := start()):
                await result
        except asyncio.CancelledError:
            term.ensure_valid()
            raise
        finally:
            watch.stop()


def _start_thread(
    client: object, call: _native.Call, work: Work, loop: asyncio.AbstractEventLoop | None
) -> None:
    def run() -> None:
        with _reported(client, call) as term, closing_connections():
            term.ensure_valid()
            result = work(_argument(call, term))
            # From an `async def`, or from a plain function around one.
            if isinstance(result, Awaitable):
                rest = _cancelled_on_loss(term, lambda: result)
                asyncio.run_coroutine_threadsafe(rest, loop).result() if loop else asyncio.run(rest)

    try:
        threading.Thread(target=run, name=f"simba:{call.term.name}", daemon=True).start()
    except RuntimeError as error:
        call.finish(f"cannot start a thread: {error}")


class Worker:
    """A running election or group membership of a `Client`. It continues if you drop this handle."""

    def __init__(self, client: object, native: _native.Worker, work: Work) -> None:
        self._client = client
        self._native = native
        self._ended = threading.Event()
        threading.Thread(target=self._dispatch, args=[work], name="simba-dispatch", daemon=True).start()

    def _dispatch(self, work: Work) -> None:
        try:
            # Under gevent this is a greenlet, which a forked child inherits.
            with suppress(Closed):
                while call := wait(self._native.next()):
                    _start_thread(self._client, call, work, None)
        finally:
            self._native.abandon()
            self._ended.set()

    def wait(self) -> None:
        """Waits until it has stopped: by `stop`, with the client, or when a leader's work has returned."""
        # Raises in a forked child, where nothing would end the wait.
        self._native.next().cancel()
        self._ended.wait()

    def stop(self) -> None:
        """Ends its terms, waits for the work until the deadline at most, and releases the leases."""
        wait_unless_working(self._client, self._native.stop())

    def step_down(self, cooldown: Duration) -> None:
        """Gives up an election's term as `stop` does, and competes again after `cooldown`."""
        wait_unless_working(self._client, self._native.step_down(cooldown))


def wait_unless_working(client: object, operation: _native.Operation[None]) -> None:
    if working_for.get() is not client:
        wait(operation)


def start_task(client: object, native: _native.Worker, work: Work) -> asyncio.Task[None]:
    """Serves a worker on the running event loop. Cancelling the task stops the worker."""
    loop = asyncio.get_running_loop()

    def spawn(task: asyncio.Task[None], at_end: Callable[[], None]) -> asyncio.Task[None]:
        # A task that is cancelled before its first step runs no `finally`.
        task.add_done_callback(lambda _: at_end())
        task.add_done_callback(_tasks.discard)
        _tasks.add(task)
        return task

    def start(call: _native.Call) -> None:
        async def run() -> None:
            with _reported(client, call) as term:
                await _cancelled_on_loss(term, lambda: work(_argument(call, term)))

        if inspect.iscoroutinefunction(work):
            spawn(loop.create_task(run()), lambda: call.finish("its task was cancelled"))
        else:
            _start_thread(client, call, work, loop)

    async def dispatch() -> None:
        try:
            while call := await wait_async(native.next()):
                start(call)
        finally:
            native.abandon()
            await wait_async(native.stop())

    return spawn(loop.create_task(dispatch()), native.abandon)
