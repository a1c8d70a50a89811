"""Waits for the tasks that an async job has left running, before Simba cancels them with its run.

Waiting for every task would fail each job that leaves a pool or a client open, because their tasks never end.
So a task is the job's work only if the application has created it, or runs in it.
"""

from __future__ import annotations

import asyncio
import os
from contextlib import suppress
from types import FrameType
from typing import Any, NamedTuple, TypeAlias

_Task: TypeAlias = asyncio.Task[Any]

_Module: TypeAlias = dict[str, Any]
"""Its globals."""

_LOOK_INTERVAL = 0.05
"""Seconds between two looks at the tasks. Nothing reports that one has run out of work."""

_STANDARD_LIBRARY = os.path.dirname(os.__file__) + os.sep


class Origin(NamedTuple):
    module: _Module
    parent: _Task | None

    @classmethod
    def of(cls, frame: FrameType, loop: asyncio.AbstractEventLoop) -> Origin:
        """`frame` is the caller of the loop's task factory."""
        while frame.f_back and _package(frame.f_globals) == "asyncio":
            frame = frame.f_back
        return cls(frame.f_globals, asyncio.current_task(loop))


class JobTasks:
    """Create it in the job's own task, when the job has returned."""

    def __init__(self, job: object, origins: dict[_Task, Origin]) -> None:
        """`origins` must also get the tasks that are created from now on."""
        self._package = str(getattr(getattr(job, "func", job), "__module__", None)).partition(".")[0]
        self._origins = origins
        self._main = asyncio.current_task()
        self._seen_working: set[_Task] = set()

    async def wait(self, limit: float) -> int:
        """Returns how many tasks have not finished in time, or raises the exception of a failed one."""
        loop = asyncio.get_running_loop()
        deadline = loop.time() + limit

        # The job has returned in time, so a request to stop only shortens the wait.
        with suppress(asyncio.CancelledError):
            # A new task shows its code only after its first step.
            await asyncio.sleep(0)
            while (working := self._working()) and loop.time() < deadline:
                await asyncio.wait(working, timeout=_LOOK_INTERVAL)

        if error := next(filter(None, map(self._failure, [*self._origins, *self._seen_working])), None):
            raise error
        return len(self._working())

    def _working(self) -> set[_Task]:
        working = set(filter(self._is_working, asyncio.all_tasks() - {self._main}))
        self._seen_working |= working
        return working

    def _is_working(self, task: _Task) -> bool:
        frames = _frames(task)
        callers = [frame for frame in frames if _package(frame.f_globals) != "asyncio"]

        # A library may wait in a queue for a reply or a connection, but then it is the innermost caller.
        is_consumer = not callers or self._is_application(callers[-1].f_globals)
        if is_consumer and _waits_in_empty_queue(task, frames):
            return False

        return self._is_of_application(task) or any(self._is_application(one.f_globals) for one in callers)

    def _failure(self, task: _Task) -> BaseException | None:
        """A task that another one has started and awaited is that one's concern."""
        is_own = task in self._seen_working or self._is_of_application(task)
        if not (is_own and task.done()) or task.cancelled():
            return None

        is_unhandled = getattr(task, "_log_traceback", True)
        is_of_job = task in self._origins and self._origins[task].parent is self._main
        return task.exception() if is_unhandled or is_of_job else None

    def _is_of_application(self, task: _Task) -> bool:
        return task in self._origins and self._is_application(self._origins[task].module)

    def _is_application(self, module: _Module) -> bool:
        """The job's own package may be installed like a library."""
        path = str(module.get("__file__"))
        is_installed = "site-packages" in path or "dist-packages" in path
        is_library = is_installed or path.startswith(_STANDARD_LIBRARY) or _package(module) == __package__
        return not is_library or _package(module) == self._package


def _package(module: _Module) -> str:
    return str(module.get("__name__")).partition(".")[0]


def _frames(task: _Task) -> list[FrameType]:
    """Returns those of the coroutines in which it is suspended, outermost first."""
    frames = []
    coroutine: Any = task.get_coro()
    while frame := getattr(coroutine, "cr_frame", None):
        frames.append(frame)
        coroutine = coroutine.cr_await
    return frames


def _waits_in_empty_queue(task: _Task, frames: list[FrameType]) -> bool:
    """An item finishes the future before the task continues."""
    future = getattr(task, "_fut_waiter", None)
    is_in_get = bool(frames) and frames[-1].f_code is asyncio.Queue.get.__code__
    return is_in_get and future is not None and not future.done()
