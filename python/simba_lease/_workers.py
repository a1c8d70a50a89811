"""Waits for the calls of all elections, schedules and groups of a process's `Client`s, on one thread.

A program may have a schedule for each of ten thousand tenants. With a thread for each, it would exceed the
usual limits of systemd and of containers.
"""

from __future__ import annotations

import _thread
import threading
from collections.abc import Callable
from contextlib import suppress
from typing import NamedTuple

from . import _native
from ._wait import read_woken
from .errors import Closed


class Served(NamedTuple):
    worker: _native.Worker
    start: Callable[[_native.Call], None]
    """Starts the function for one call."""
    ended: threading.Event


class Workers:
    """Any thread may add a worker. An operation returns its result only once, so this needs no lock."""

    def __init__(self) -> None:
        self._notifier = _native.Notifier()
        self._waiting: dict[int, tuple[_native.Operation[_native.Call | None], Served]] = {}
        threading.Thread(target=self._run, name="simba-dispatch", daemon=True).start()

    @property
    def is_empty(self) -> bool:
        return not self._waiting

    def add(self, served: Served) -> None:
        self._poll(self._ask(served))

    def _run(self) -> None:
        # Under gevent this is a greenlet, which a forked child inherits.
        with suppress(Closed):
            while True:
                for operation_id in read_woken(self._notifier):
                    self._poll(operation_id)

    def _ask(self, served: Served) -> int:
        """Returns the ID of the operation that waits for the worker's next call."""
        operation = served.worker.next()
        self._waiting[operation.id] = operation, served
        return operation.id

    def _poll(self, operation_id: int) -> None:
        """Starts all calls that this operation's worker has now."""
        while waiting := self._waiting.get(operation_id):
            operation, served = waiting
            if (ready := operation.poll(self._notifier)) is None:
                return

            if call := ready[0]:
                operation_id = self._ask(served)
                _start(served, call)
            else:
                served.worker.abandon()
                served.ended.set()

            del self._waiting[operation.id]


def _start(served: Served, call: _native.Call) -> None:
    def start() -> None:
        with suppress(Closed):
            served.start(call)

    # `Thread.start` waits until the new thread gets the GIL. Beside busy jobs, those waits would add up
    # here, and delay the later calls.
    try:
        _thread.start_new_thread(start, ())
    except (RuntimeError, MemoryError) as error:
        call.finish(f"cannot start a thread: {error}")
