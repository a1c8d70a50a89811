"""The state of one process: its sessions, its log, and their end at exit.

A forked child finds nothing under its own process ID, and starts afresh. That needs no fork hook, which
some servers do not call, and no lock that the fork could have copied while it was held.
"""

from __future__ import annotations

import asyncio
import atexit
import concurrent.futures.thread
import logging
import os
import signal
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from contextvars import Context
from dataclasses import dataclass, field
from functools import cache
from typing import Any, TypeAlias
from weakref import WeakKeyDictionary, WeakSet

from . import _native
from ._grant import Lease
from ._hold import Locks, work_token
from ._loops import OwnLoops, SharedLoop
from ._pool_calls import pool_calls, pool_queues, submitted_calls
from ._term import Partition, Term, Tick
from ._wait import wait
from ._workers import Workers
from .errors import Closed

Work: TypeAlias = Callable[[Any], object]

logger = logging.getLogger("simba_lease")

_DEFAULT_GRACE = 15
"""The library's, in seconds."""

_EXIT_SECONDS = 5
"""How long other threads may delay the exit after a SIGTERM that the program does not know of."""


@dataclass(eq=False)
class Runner:
    """A started election, schedule or group, with its function."""

    client: object
    session: Session
    native: _native.Worker
    work: Work
    graceful: bool
    """Whether a handover lets async work finish."""
    loops: OwnLoops | SharedLoop = field(default_factory=OwnLoops)
    """Where a `Client` runs async work."""
    timeout: float | None = None
    lock: Lease | None = None
    replaced: dict[_native.Schedule, Runner] = field(default_factory=dict)
    """Earlier definitions. A run that was claimed under their options must call their function."""

    def __post_init__(self) -> None:
        self.session.runners.add(self)


@dataclass
class Started:
    """A schedule in one process."""

    worker: _native.Worker
    runner: Runner
    own_loops: OwnLoops
    loop: asyncio.AbstractEventLoop | None
    """That of an `AsyncClient`, on which `task` serves it."""
    task: asyncio.Task[None] | None = None
    is_stopping: bool = False
    """Whether it was removed, or stops to make way for another definition."""

    def is_served(self) -> bool:
        return self.loop is None or (self.loop.is_running() and not (self.task and self.task.done()))


class Session:
    """What a client has in one process."""

    def __init__(self, native: _native.Client, settings: _native.Settings) -> None:
        self.native = native
        self.has_connect_timeout = False
        """Without one, a single attempt at a lock waits a lease duration for the store."""
        self.locks = Locks(native, settings)
        self.elections: dict[str, _native.Worker] = {}
        """The running calls of `AsyncClient.lead`."""
        self.runners: WeakSet[Runner] = WeakSet()
        self.is_started = False
        self.loop: asyncio.AbstractEventLoop | None = None
        """Where an `AsyncClient` was started."""
        self.schedules: dict[str, Started] = {}
        self.runs: dict[_native.Call, _native.Worker] = {}
        """The scheduled runs in progress."""
        self.is_stopping = self.is_signalled = False
        self._grace = settings.grace
        self.grace_ends = 0.0
        """After a signal, on the monotonic clock."""
        self.was_left = False
        """Whether the end of `with client:` or of `run` has closed it."""

    @property
    def grace(self) -> float:
        """For so long, a repeated SIGTERM does not terminate the program."""
        if self._grace is None:
            return _DEFAULT_GRACE if self.schedules else 0
        return self._grace

    def begin_shutdown(self) -> _native.Operation[None]:
        self.is_stopping = True
        return self.native.begin_shutdown()

    def close(self) -> _native.Operation[None]:
        """Starts the close. Work in progress may finish first, with its locks."""
        self.is_stopping = True
        return self.native.close()

    def thread_holds_lock(self) -> bool:
        """A close waits until the locks are released. So their holder must not wait for the close."""
        return any(holder.thread == threading.get_ident() for holder in self.locks.holders())

    def task_holds_lock(self) -> bool:
        return any(holder.task is asyncio.current_task() for holder in self.locks.holders())

    def release_own_locks(self) -> None:
        """Only for the exit of the interpreter, when the code of this thread will not continue."""
        thread = threading.get_ident()
        held = [grant for hold in self.locks.holds.copy() if hold.thread == thread for grant in hold.grants]
        kept = [
            grant for grant in self.locks.kept_grants() if grant.left_by and grant.left_by.thread == thread
        ]

        for grant in held + kept:
            grant.held.release().cancel()


class _Process:
    def __init__(self) -> None:
        # Reentrant, because a signal handler may use a client.
        self.lock = threading.RLock()
        self.sessions: WeakKeyDictionary[object, Session] = WeakKeyDictionary()
        self.log: _native.Log | None = None
        self.shared_loop = SharedLoop()
        self.must_exit = False
        self._workers: Workers | None = None

    def workers(self) -> Workers:
        """The first call starts their thread, which a program that only locks does not need."""
        with self.lock:
            if self._workers is None:
                self._workers = Workers()
            return self._workers

    def session(self, client: object, connect: Callable[[], Session], has_connect_timeout: bool) -> Session:
        if session := self.sessions.get(client):
            return session
        with self.lock:
            if client not in self.sessions:
                _native.Log.set_debug(logger.isEnabledFor(logging.DEBUG))
                if self.log is None:
                    self.log = _native.Log()
                    threading.Thread(
                        target=_write_log, args=[self.log], name="simba-log", daemon=True
                    ).start()

                session = connect()
                session.has_connect_timeout = has_connect_timeout
                self.sessions[client] = session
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


def _flush_log() -> None:
    log = this_process().log
    while log and (record := log.take()):
        logger.log(record[0], "%s", record[1])


def terminate() -> None:
    """Raises the SIGTERM that `run` has held back."""
    _flush_log()
    signal.raise_signal(signal.SIGTERM)


def terminate_at_exit() -> None:
    """Like `terminate`, but only if threads or child processes outlive the main thread."""
    this_process().must_exit = True


def _terminate_after_jobs() -> None:
    """The signal has not reached the clients that the program started without `run`."""
    for closed in [session.close() for session in list(this_process().sessions.values())]:
        wait(closed)
    terminate()


def _finish_runs() -> None:
    """Lets the runs in progress finish while thread pools still accept work, which ends before `atexit`.

    The main thread has ended, but the program continues while it has a plain thread. Unless it has crashed,
    it also continues for a call in a pool.
    """
    if this_process().must_exit:
        timer = threading.Timer(_EXIT_SECONDS, _terminate_after_jobs)
        timer.daemon = True
        with suppress(RuntimeError):
            timer.start()

    has_pools = bool(pool_calls() or pool_queues())
    if has_pools or _working_sessions():
        with suppress(RuntimeError):
            threading.Thread(target=_watch_pools, name="simba-exit", daemon=True).start()

    if _has_plain_thread():
        return
    if _sessions_with_jobs() and not _has_crashed():
        _wait_for_pool_calls()
        if _has_plain_thread():
            return

    if _has_crashed() and has_pools and _working_sessions():
        _stop_after_crash()
    elif sessions := _sessions_with_jobs():
        _shut_down(sessions)
        _warn_of_child_processes()
        if pool_calls():
            _warn("the jobs have stopped because the main thread has ended, but a thread pool is still busy")


def _watch_pools() -> None:
    """Acts when only pools keep the work running. Python has no hook for the end of the last plain thread."""
    while True:
        time.sleep(1)
        if _has_plain_thread() or not _working_sessions():
            continue

        if _has_crashed():
            _stop_after_crash()
        elif pool_calls():
            _warn("the exit waits for a call in a thread pool, and the jobs and leaders continue meanwhile")
            return


def _has_crashed() -> bool:
    """pytest and Tkinter also store the errors that they catch, but those have not left the first frame."""
    traceback = getattr(sys, "last_traceback", None)
    return traceback is not None and traceback.tb_frame.f_back is None


def _stop_after_crash() -> None:
    _warn("stopping the jobs and leaders, because the main thread has ended with an uncaught exception")
    _shut_down(_working_sessions() + _sessions_with_jobs())


def _shut_down(sessions: list[Session]) -> None:
    for stop in [session.begin_shutdown() for session in sessions]:
        wait(stop)


def _warn_of_child_processes() -> None:
    multiprocessing = sys.modules.get("multiprocessing")
    if multiprocessing and any(not child.daemon for child in multiprocessing.active_children()):
        _warn("the jobs and leaders have stopped with the main thread, but a child process is still running")


@cache
def _warn(text: str) -> None:
    """Logs each text once."""
    logger.warning("%s; to choose when they stop, use `with client:` or `client.run()`", text)


def _working_sessions() -> list[Session]:
    sessions = list(this_process().sessions.values())
    return [session for session in sessions if session.runners and not session.is_stopping]


def _has_plain_thread() -> bool:
    ending = {threading.main_thread(), *pool_queues()}
    return any(not thread.daemon and thread not in ending for thread in threading.enumerate())


def _sessions_with_jobs() -> list[Session]:
    sessions = list(this_process().sessions.values())
    return [session for session in sessions if session.schedules and not session.native.is_closed]


def _wait_for_pool_calls() -> None:
    """Waits for the calls that Python would wait for next, except those that may wait for the shutdown.

    Later calls do not count. Python would have refused them, and a job may submit them for ever.
    """
    futures = {future for future, values in submitted_calls() if not any(map(_belongs_to_work, values))}

    while futures and _sessions_with_jobs():
        concurrent.futures.wait(futures, timeout=1)
        is_idle = all(queue.empty() for queue in pool_queues().values()) and not pool_calls()
        finished = {future for future in futures if future.done()}
        # A forked child inherits calls that no thread will make.
        if is_idle and not finished:
            return
        futures -= finished


def _belongs_to_work(value: Any) -> bool:
    """Whether it is the argument, the term or the context of a job, a leader or a partition."""
    kind = type(value)
    if kind is Context:
        return work_token in value
    return kind in (Tick, Partition) or (issubclass(kind, Term) and value._is_of_work)


# The hook of the pools. It calls the last function first, and refuses new ones during the exit.
with suppress(AttributeError, RuntimeError):
    threading._register_atexit(_finish_runs)  # type: ignore[attr-defined]


@atexit.register
def _close_all() -> None:
    process = this_process()
    had_work = bool(_working_sessions())
    closing = [(session, session.close()) for session in list(process.sessions.values())]
    for session, closed in closing:
        session.release_own_locks()
        wait(closed)

    if had_work:
        _warn_of_child_processes()
    _flush_log()
