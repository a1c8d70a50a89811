"""The schedules of a client. Any thread may add, replace and remove them while the client runs."""

from __future__ import annotations

import asyncio
import dataclasses
import os
import sys
import threading
import time
from contextlib import suppress
from contextvars import Context
from typing import NamedTuple

from . import _native
from ._decorated import scheduled
from ._grant import Lease
from ._loops import OwnLoops
from ._process import Runner, Session, Started, Work, logger, this_process
from ._sets import ScheduleSet
from ._wait import wait, wait_briefly, warn
from ._work import Worker, start_task

_RESTART_INTERVAL = 1
"""Seconds between the attempts to start a replacement while a hung run has its name. It is rarely needed."""


class Definition(NamedTuple):
    schedule: _native.Schedule | ScheduleSet
    job: Work
    graceful: bool
    shared_loop: bool
    lock: Lease | None

    def apply(self, runner: Runner, own_loops: OwnLoops) -> None:
        runner.work = self.job
        runner.graceful = self.graceful
        runner.loops = this_process().shared_loop if self.shared_loop else own_loops
        runner.timeout = self.schedule.timeout
        runner.lock = self.lock

    def keep_for_claimed_runs(self, runner: Runner, successor: Definition) -> None:
        assert isinstance(self.schedule, _native.Schedule)
        replaced = runner.replaced | {self.schedule: dataclasses.replace(runner, replaced={})}

        # A decorator that is applied again brings the same schedule.
        runner.replaced = {
            schedule: earlier
            for schedule, earlier in replaced.items()
            if schedule.is_in_use and schedule is not successor.schedule
        }


class Schedules:
    """A client's definitions, which survive a fork, together with what runs of them in this process."""

    def __init__(self, client: object, definitions: dict[str, Definition], is_async: bool) -> None:
        self._client = client
        self._definitions = definitions
        self._is_async = is_async

    def add(self, name: str, definition: Definition, replace: bool) -> None:
        with this_process().lock:
            if name in self._definitions and not replace:
                is_set = isinstance(definition.schedule, ScheduleSet)
                way = "call unschedule() first" if is_set else "replace=True"
                raise ValueError(f"the schedule {name!r} is registered already; use another name, or {way}")

            session = this_process().sessions.get(self._client)
            if session and session.is_started and not session.is_stopping:
                if asyncio._get_running_loop() and not self._is_served(session):
                    self.start(session)

                if name in session.schedules:
                    self._replace(session, name, definition)
                elif self._is_served(session):
                    self._start(session, name, definition, OwnLoops())

            self._definitions[name] = definition

        # Not every callable has weak references.
        with suppress(TypeError):
            scheduled[id(definition.job)] = definition.job

    def remove(self, name: str) -> _native.Operation[None] | None:
        """Returns the stop, if the schedule runs in this process."""
        with this_process().lock:
            if name not in self._definitions:
                raise ValueError(f"cannot remove the schedule {name!r}: this client has none of that name")

            session = this_process().sessions.get(self._client)
            stopped = self._stop(session, name) if session and name in session.schedules else None

            del self._definitions[name]
            return stopped

    def start(self, session: Session) -> None:
        """Starts each schedule that does not run. The caller holds the lock of the process."""
        if not self._is_served(session):
            # Raises without an event loop, before a schedule can claim a run.
            session.loop = asyncio.get_running_loop() if self._definitions else asyncio._get_running_loop()
        session.is_started = True

        for name, definition in self._definitions.copy().items():
            started = session.schedules.get(name)
            if started and (started.is_stopping or started.is_served()):
                continue

            if started:
                # Its event loop has stopped. If a run is stuck there, it keeps the name, and the start fails.
                started.worker.abandon()
                if started.worker not in session.runs.copy().values():
                    wait_briefly(started.worker.stop())

            self._start(session, name, definition, OwnLoops())

    def _is_served(self, session: Session) -> bool:
        return not self._is_async or (session.loop is not None and session.loop.is_running())

    def _start(self, session: Session, name: str, definition: Definition, own_loops: OwnLoops) -> None:
        _warn_in_uwsgi_master()

        native = definition.schedule.start(session.native)
        runner = Runner(self._client, session, native, definition.job, definition.graceful, own_loops)
        definition.apply(runner, own_loops)
        started = Started(native, runner, own_loops, session.loop)

        def serve() -> None:
            started.task = start_task(runner)

        try:
            if session.loop is None:
                Worker(runner)
            elif session.loop is asyncio._get_running_loop():
                serve()
            else:
                session.loop.call_soon_threadsafe(serve, context=Context())
        except BaseException:
            native.abandon()
            raise

        session.schedules[name] = started

    def _replace(self, session: Session, name: str, definition: Definition) -> None:
        started = session.schedules[name]
        is_running = started.is_served() and not started.is_stopping
        is_replaced = is_running and definition.schedule.replace(session.native, started.worker)

        if is_replaced:
            self._definitions[name].keep_for_claimed_runs(started.runner, definition)
            definition.apply(started.runner, started.own_loops)
        else:
            self._stop(session, name)

    def _stop(self, session: Session, name: str) -> _native.Operation[None]:
        """The name is in use until the run returns, and that run may be the caller. So a thread waits."""
        started = session.schedules[name]
        if not started.is_stopping:
            arguments = session, name, started
            threading.Thread(
                target=self._start_after, args=arguments, name="simba-replace", daemon=True
            ).start()
            started.is_stopping = True

        return started.worker.stop()

    def _start_after(self, session: Session, name: str, stopping: Started) -> None:
        """Starts the definition that the name has once it is free, if any."""
        wait(stopping.worker.stop())

        is_reported = False
        while True:
            try:
                with this_process().lock:
                    if name in self._definitions and self._is_served(session) and not session.is_stopping:
                        self._start(session, name, self._definitions[name], stopping.own_loops)
                    else:
                        del session.schedules[name]
                return
            except Exception as error:
                if not is_reported:
                    logger.error("cannot start the new schedule %r yet, and keep trying: %s", name, error)
                is_reported = True

            time.sleep(_RESTART_INTERVAL)


def _warn_in_uwsgi_master() -> None:
    master_pid = getattr(sys.modules.get("uwsgi"), "masterpid", None)
    if master_pid and master_pid() == os.getpid():
        warn(
            "this starts the jobs in uWSGI's master, which exits without releasing their leases; set "
            "uwsgi.post_fork_hook = client.start instead"
        )
