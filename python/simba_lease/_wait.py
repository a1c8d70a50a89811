"""Waits for native operations, in a thread or on an event loop.

Both wait on a file descriptor. So a signal interrupts the wait, and gevent can switch to another greenlet.
"""

from __future__ import annotations

import asyncio
import select
from collections.abc import Callable
from typing import TypeVar
from weakref import WeakKeyDictionary

from ._native import Notifier, Operation, Term

T = TypeVar("T")

# Each wait has a notifier to itself: a signal handler may wait in the middle of another wait.
_idle: list[Notifier] = []


def _notifier() -> Notifier:
    try:
        while (notifier := _idle.pop()).is_inherited:
            pass
    except IndexError:
        return Notifier()
    return notifier


def wait(operation: Operation[T]) -> T:
    notifier = _notifier()
    try:
        while (ready := operation.poll(notifier)) is None:
            poll = select.poll()
            poll.register(notifier.fileno(), select.POLLIN)
            poll.poll()
            notifier.take()
        return ready[0]
    finally:
        operation.cancel()
        _idle.append(notifier)


class _Dispatcher:
    """Calls back when operations of one event loop should be polled again."""

    def __init__(self) -> None:
        self.notifier = Notifier()
        self.callbacks: dict[int, Callable[[], object]] = {}

    def dispatch(self) -> None:
        for woken in self.notifier.take():
            if callback := self.callbacks.get(woken):
                callback()


_dispatchers: WeakKeyDictionary[asyncio.AbstractEventLoop, _Dispatcher] = WeakKeyDictionary()


def _dispatcher(loop: asyncio.AbstractEventLoop) -> _Dispatcher:
    dispatcher = _dispatchers.get(loop)
    if dispatcher is None:
        dispatcher = _dispatchers[loop] = _Dispatcher()
        loop.add_reader(dispatcher.notifier.fileno(), dispatcher.dispatch)
    return dispatcher


async def wait_async(operation: Operation[T]) -> T:
    """The operation runs only in this task, so a cancelled wait never leaves a result behind."""
    loop = asyncio.get_running_loop()
    dispatcher = _dispatcher(loop)
    woken: asyncio.Future[None]

    def wake() -> None:
        if not woken.done():
            woken.set_result(None)

    try:
        dispatcher.callbacks[operation.id] = wake
        while (ready := operation.poll(dispatcher.notifier)) is None:
            woken = loop.create_future()
            await woken
        return ready[0]
    finally:
        del dispatcher.callbacks[operation.id]
        operation.cancel()


class CancelOnLoss:
    """Cancels the current task when the term ends. Raises `Lost` if it has ended already."""

    def __init__(self, term: Term) -> None:
        task = asyncio.current_task()
        if task is None:
            raise RuntimeError("a term needs an asyncio task, so that its loss can cancel the work")
        self._task = task
        self._cancelling = task.cancelling()
        self._has_cancelled = False
        self._dispatcher = _dispatcher(task.get_loop())
        self._revoked = term._revoked()
        self._revoked.poll(self._dispatcher.notifier)
        term.ensure_valid()
        self._dispatcher.callbacks[self._revoked.id] = self._check

    def _check(self) -> None:
        if self._revoked.poll(self._dispatcher.notifier) is not None:
            self._has_cancelled = self._task.cancel()

    def stop(self) -> bool:
        """Returns whether the loss, and nothing else, has cancelled the task."""
        del self._dispatcher.callbacks[self._revoked.id]
        self._revoked.cancel()
        return self._has_cancelled and self._task.uncancel() <= self._cancelling
