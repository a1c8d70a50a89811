"""The clients for threads and for asyncio."""

from __future__ import annotations

import asyncio
import os
from abc import ABC, abstractmethod
from collections.abc import Callable
from typing import Self, TypeVar

from . import _native
from ._locking import AsyncLocking, Locking
from ._process import Session, this_process
from ._term import Duration, Partition, Term, Tick
from ._wait import wait, wait_async
from ._work import Work, Worker, check_work, start_task, wait_unless_working, working_for
from .errors import Owner

Job = TypeVar("Job", bound=Callable[[Tick], object])


class BaseClient(ABC):
    def __init__(
        self,
        url: str | None = None,
        *,
        lease: Duration = 15,
        renew: Duration | None = None,
        node: str | None = None,
        namespace: str | None = None,
        advertise: str | None = None,
        share_sqlite_file: bool = False,
    ) -> None:
        """Checks the settings. Each process connects on its first use, with a session of its own.

        Args:
            url: The store. The default is the environment variable `SIMBA_URL`.
            lease: How long the leases of a crashed process stay held.
            renew: The time between two keep-alives. The default is a third of `lease`.
            node: The name that operators see. The default is the host name.
            namespace: Separates these leases from others in the same store.
            advertise: The address that `leader` returns while this client leads.
            share_sqlite_file: Accepts a SQLite file that holds other tables. Set it only if this process
                never opens the file itself, because that corrupts it.
        """
        url = url or os.environ.get("SIMBA_URL")
        if not url:
            raise ValueError("no store is given; pass its URL, or set the environment variable SIMBA_URL")
        self._settings = _native.Settings(url, lease, renew, node, namespace, advertise, share_sqlite_file)
        self._connect: Callable[[], _native.Client] = self._settings.connect
        self._schedules: dict[str, tuple[_native.Schedule, Work]] = {}

    def _session(self) -> Session:
        return this_process().session(self, self._connect)

    def schedule(
        self,
        name: str,
        *,
        cron: str | None = None,
        tz: str | None = None,
        every: Duration | None = None,
        after: Duration | None = None,
        missed: str = "once",
        at_least_once: bool = False,
        max_restarts: int | None = None,
        jitter: Duration = 0,
        progress_timeout: Duration | None = None,
    ) -> Callable[[Job], Job]:
        """Registers the decorated function, which runs on one node at each scheduled time after `start`.

        Args:
            cron: A cron expression, in the time zone `tz`. The default is UTC.
            every: A fixed period, counted from 1970.
            after: A delay between the end of one run and the start of the next.
            missed: Which missed times to run: `once`, `skip`, `last=N` or `younger=DURATION`.
            at_least_once: Repeats a run whose term ended before it returned, `max_restarts` times at most.
            jitter: Delays each run by a random time below this.
            progress_timeout: Gives up the lease unless a run calls `tick.term.progress()` this often.
        """
        if max_restarts is not None and not at_least_once:
            raise ValueError("max_restarts= limits the restarts of at_least_once=True; set that, too")
        schedule = _native.Schedule(
            name, cron, tz, every, after, missed, at_least_once, max_restarts, jitter, progress_timeout
        )

        def register(job: Job) -> Job:
            check_work(job)
            if name in self._schedules:
                raise ValueError(f"the schedule {name!r} is registered already; use another name")
            self._schedules[name] = schedule, job
            session = this_process().sessions.get(self)
            if session and session.schedules is not None:
                self.start()
            return job

        return register

    def start(self) -> None:
        """Starts the schedules in this process, and from now on each new one. You may call it again."""
        session = self._session()
        with this_process().lock:
            session.schedules = session.schedules or set()
            for name, (schedule, job) in self._schedules.items():
                if name not in session.schedules:
                    self._start_schedule(schedule, session, job)
                    session.schedules.add(name)

    @abstractmethod
    def _start_schedule(self, schedule: _native.Schedule, session: Session, job: Work) -> None: ...

    def metrics(self) -> str:
        """Returns the metrics of this process in the Prometheus text format."""
        return self._session().native.metrics()


class Client(BaseClient, Locking):
    """A client for threads. Create one, share it, and keep using it after a fork.

    `with client:` starts the schedules and closes the client. A normal exit closes it too.
    """

    def _start_schedule(self, schedule: _native.Schedule, session: Session, job: Work) -> None:
        Worker(self, schedule.start(session.native), job)

    def lead(
        self, name: str, work: Callable[[Term], object], *, progress_timeout: Duration | None = None
    ) -> Worker:
        """Starts an election, and calls `work` on a thread in each term of this process.

        If the work returns, the election stops. If it raises, this node steps down and competes again
        later. If the term ends first, the work runs again in the next term.
        """
        check_work(work)
        return Worker(self, _native.Worker.election(self._session().native, name, progress_timeout), work)

    def join(
        self,
        name: str,
        partitions: int,
        work: Callable[[Partition], object],
        *,
        grace: Duration = 0,
        progress_timeout: Duration | None = None,
    ) -> Worker:
        """Joins a group, and calls `work` on a thread for each partition that this process owns.

        The partitions of an absent member wait for its return for `grace`.
        """
        check_work(work)
        native = _native.Worker.group(self._session().native, name, partitions, grace, progress_timeout)
        return Worker(self, native, work)

    def leader(self, name: str) -> Owner | None:
        """Asks the store who leads an election now."""
        owner = wait(self._session().native.leader(name))
        return Owner(*owner) if owner else None

    def ready(self, timeout: Duration = 10) -> None:
        """Waits for a session with the store, and raises `StoreDown` if there is none in time."""
        wait(self._session().native.ready(timeout))

    def run(self) -> None:
        """Starts the schedules, and blocks until the client is closed or the process is interrupted."""
        with self:
            wait(self._session().native.closed())

    def close(self) -> None:
        """Ends all terms of this process, waits for their work until the deadline, and frees the leases."""
        if session := this_process().sessions.get(self):
            closed = session.native.close()
            if not session.thread_holds_lock():
                wait_unless_working(self, closed)

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class AsyncClient(BaseClient, AsyncLocking):
    """A client for asyncio. It runs an `async def` as a task, which a loss cancels, and a `def` on a thread.

    `async with client:` starts the schedules and closes the client.
    """

    def _start_schedule(self, schedule: _native.Schedule, session: Session, job: Work) -> None:
        # Raises without an event loop, before the schedule can claim a run.
        asyncio.get_running_loop()
        start_task(self, schedule.start(session.native), job)

    async def lead(
        self, name: str, work: Callable[[Term], object], *, progress_timeout: Duration | None = None
    ) -> None:
        """Like `Client.lead`, until the work returns, the client closes, or you cancel this call."""
        check_work(work)
        session = self._session()
        native = session.elections[name] = _native.Worker.election(session.native, name, progress_timeout)
        try:
            await start_task(self, native, work)
        finally:
            if session.elections.get(name) is native:
                del session.elections[name]

    async def step_down(self, name: str, cooldown: Duration) -> None:
        """Gives up the term of a running `lead` once its work has stopped, and competes after `cooldown`."""
        election = self._session().elections.get(name)
        if election is None:
            raise ValueError(f"cannot step down from {name!r}: this client runs no lead() of that name")
        released = election.step_down(cooldown)
        if working_for.get() is not self:
            await wait_async(released)

    async def join(
        self,
        name: str,
        partitions: int,
        work: Callable[[Partition], object],
        *,
        grace: Duration = 0,
        progress_timeout: Duration | None = None,
    ) -> None:
        """Like `Client.join`, until the client closes or you cancel this call."""
        check_work(work)
        native = _native.Worker.group(self._session().native, name, partitions, grace, progress_timeout)
        await start_task(self, native, work)

    async def leader(self, name: str) -> Owner | None:
        """Asks the store who leads an election now."""
        owner = await wait_async(self._session().native.leader(name))
        return Owner(*owner) if owner else None

    async def ready(self, timeout: Duration = 10) -> None:
        """Waits for a session with the store, and raises `StoreDown` if there is none in time."""
        await wait_async(self._session().native.ready(timeout))

    async def run(self) -> None:
        """Starts the schedules, and waits until the client is closed or you cancel this call."""
        async with self:
            await wait_async(self._session().native.closed())

    async def close(self) -> None:
        """Ends all terms of this process, waits for their work until the deadline, and frees the leases."""
        if session := this_process().sessions.get(self):
            closed = session.native.close()
            if working_for.get() is not self and not session.task_holds_lock():
                await wait_async(closed)

    async def __aenter__(self) -> Self:
        self.start()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()
