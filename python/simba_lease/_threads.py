"""Finds the threads that a cancelled task has left behind.

Cancelling `await asyncio.to_thread(step)` returns at once, and `step` runs on. If the lease were released
then, the step would run beside the next owner. asyncio has no API that tells, and replacing the executor
would change the application's event loop. So this reads the stacks of the pool threads, and recognises
ours by the context that they run in, or that waits for them.

It knows `ThreadPoolExecutor`, which asyncio and asgiref use, and AnyIO's workers, which FastAPI uses.
"""

from __future__ import annotations

import asyncio
import queue
import sys
import threading
import time
import traceback
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import suppress
from contextvars import Context, ContextVar
from itertools import pairwise
from types import BuiltinMethodType, FunctionType
from typing import Any

_followers: ContextVar[tuple[Threads, ...]] = ContextVar("simba_lease.threads", default=())


class Threads:
    """The pool threads that one piece of async work has started, also in its subtasks."""

    _awaited: tuple[Future[Any], ...] = ()
    _is_following = False

    def follow(self) -> None:
        """Counts the threads that the current task starts from now on."""
        followers: tuple[Threads, ...] = (self,)
        for other in _followers.get():
            if other._is_following:
                followers += (other,)
        self._is_following = True
        _followers.set(followers)

    def before_cancel(self) -> None:
        """`run_in_executor` passes no context on, and a cancellation removes the only other trace."""
        self._awaited = tuple(future for future, _ in _steps() if future and self._owns(_waiters(future)))

    def stop_following(self, look: bool) -> bool:
        """If `look` is set, returns whether a thread is still running."""
        was_following, self._is_following = self._is_following, False
        return was_following and look and self._are_running()

    def then(self, finish: Callable[[], object], limit: float) -> None:
        """Calls `finish` on another thread once the threads have returned, or after `limit` seconds."""
        end = time.monotonic() + limit

        def finish_later() -> None:
            while self._are_running() and time.monotonic() < end:
                time.sleep(0.02)
            finish()

        threading.Thread(target=finish_later, name="simba-handover", daemon=True).start()

    def _owns(self, contexts: list[object]) -> bool:
        # `isinstance` would evaluate a lazy object, such as Django's `request.user`.
        return any(type(one) is Context and self in one.get(_followers, ()) for one in contexts)

    def _are_running(self) -> bool:
        is_awaited = not all(future.done() for future in self._awaited)
        return is_awaited or any(self._owns(contexts) for _, contexts in _steps())


def _steps() -> Iterator[tuple[Future[Any] | None, list[object]]]:
    """Yields the future of each call that a pool thread is making, and what may be its context."""
    for top in sys._current_frames().values():
        for (inner, _), (frame, _) in pairwise(traceback.walk_stack(top)):
            function = frame.f_globals.get("__name__"), frame.f_code.co_qualname
            if function == ("concurrent.futures.thread", "_WorkItem.run"):
                item = frame.f_locals.get("self")
                # Python 3.14 has `task`.
                call = getattr(item, "fn", None) or getattr(item, "task", [None])[0]
                parts = [getattr(call, "func", call), *getattr(call, "args", ())]
                yield getattr(item, "future", None), [value for part in parts for value in _captured(part)]
            elif function[0] == "anyio._backends._asyncio" and function[1].startswith("WorkerThread."):
                # The version of AnyIO decides which method has the context.
                is_idle = inner.f_code is queue.Queue.get.__code__
                yield None, [] if is_idle else [frame.f_locals.get("context")]


def _waiters(future: Future[Any]) -> list[object]:
    """Returns the contexts of the tasks that wait for a future of an executor."""
    callbacks = getattr(future, "_done_callbacks", ())
    wrappers = [value for callback in callbacks for value in _captured(callback) if asyncio.isfuture(value)]
    return [context for wrapper in wrappers for _, context in wrapper._callbacks or ()]


def _captured(function: object) -> Iterator[object]:
    """Yields the object of a method such as `Context.run`, or the variables of a closure."""
    if type(function) is BuiltinMethodType:
        yield function.__self__
    for cell in (type(function) is FunctionType and function.__closure__) or ():
        # A variable may have no value yet.
        with suppress(ValueError):
            yield cell.cell_contents
