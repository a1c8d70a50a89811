"""The state of one process: its sessions, its log, and their end at exit.

A forked child finds nothing under its own process ID, and starts afresh. That needs no fork hook, which
some servers do not call, and no lock that the fork could have copied while it was held.
"""

from __future__ import annotations

import asyncio
import atexit
import logging
import os
import threading
from collections.abc import Callable
from contextlib import suppress
from weakref import WeakKeyDictionary

from . import _native
from ._hold import Hold
from ._wait import wait
from .errors import Closed

logger = logging.getLogger("simba_lease")


class Session:
    """What a client has in one process."""

    def __init__(self, native: _native.Client) -> None:
        self.native = native
        self.holds: set[Hold] = set()
        """The locks and permits in use, from the start of the wait to the end of the release."""
        self.elections: dict[str, _native.Worker] = {}
        """The running calls of `AsyncClient.lead`."""
        self.schedules: set[str] | None = None
        """The schedules that have started, or `None` before `start`."""

    def thread_holds_lock(self) -> bool:
        """A close waits until the locks are released. So their holder must not wait for the close."""
        return any(hold.thread == threading.get_ident() for hold in self.holds.copy())

    def task_holds_lock(self) -> bool:
        return any(hold.task is asyncio.current_task() for hold in self.holds.copy())

    def release_own_locks(self) -> None:
        """Only for the exit of the interpreter, when the code of this thread will not continue."""
        for hold in self.holds.copy():
            if hold.held and hold.thread == threading.get_ident():
                hold.held.release().cancel()


class _Process:
    def __init__(self) -> None:
        # Reentrant, because a signal handler may use a client.
        self.lock = threading.RLock()
        self.sessions: WeakKeyDictionary[object, Session] = WeakKeyDictionary()
        self.log: _native.Log | None = None

    def session(self, client: object, connect: Callable[[], _native.Client]) -> Session:
        with self.lock:
            if client not in self.sessions:
                _native.Log.set_debug(logger.isEnabledFor(logging.DEBUG))
                if self.log is None:
                    self.log = _native.Log()
                    threading.Thread(
                        target=_write_log, args=[self.log], name="simba-log", daemon=True
                    ).start()
                self.sessions[client] = Session(connect())
            return self.sessions[client]


_processes: dict[int, _Process] = {}


def this_process() -> _Process:
    pid = os.getpid()
    return _processes.get(pid) or _processes.setdefault(pid, _Process())


def _write_log(log: _native.Log) -> None:
    # Under gevent this is a greenlet, which a forked child inherits.
    with suppress(Closed):
        while record := wait(log.next()):
            logger.log(record[0], "%s", record[1])
            log.set_debug(logger.isEnabledFor(logging.DEBUG))


@atexit.register
def _close_all() -> None:
    process = this_process()
    closing = [(session, session.native.close()) for session in list(process.sessions.values())]
    for session, closed in closing:
        session.release_own_locks()
        wait(closed)
    while process.log and (record := process.log.take()):
        logger.log(record[0], "%s", record[1])
