"""Lists the calls that pool threads are making, by reading their stacks.

asyncio has no API that tells, and replacing the executor would change the application's event loop. This
knows `ThreadPoolExecutor`, which asyncio uses, asgiref's executor, and AnyIO's workers, which FastAPI uses.
It depends on their internals, so a call whose context it cannot find is still listed.
"""

from __future__ import annotations

import asyncio
import concurrent.futures.thread
import gc
import os
import queue
import sys
import threading
from collections.abc import Hashable, Iterator
from contextlib import nullcontext
from contextvars import Context
from types import CellType, FrameType, FunctionType
from typing import Any, NamedTuple

_EXECUTORS = "concurrent.futures.thread", "asgiref.current_thread_executor"

_MAX_OBJECTS = 256
_MAX_CONTAINER = 16
"""These bound the search for a context, because the arguments of a call can be large."""

_reading = threading.RLock()
"""Held while the garbage collector is off, so that no other reader turns it on, and no fork happens."""

if hasattr(os, "register_at_fork"):
    os.register_at_fork(
        before=_reading.acquire, after_in_parent=_reading.release, after_in_child=_reading.release
    )


class PoolCall(NamedTuple):
    identity: Hashable
    """The same for as long as the call lasts. In an executor it is the future."""
    thread: int
    contexts: list[Context]
    """It runs in one of these. Empty if that is unknown."""

    def waiters(self) -> list[Context]:
        """Returns the contexts of the tasks that wait for it. A cancellation removes this trace."""
        return [context for future in self._wrappers() for _, context in future._callbacks or ()]

    def could_be_awaited(self) -> bool:
        """A task can await an executor's call only through an asyncio future. A cancellation leaves that."""
        return not hasattr(self.identity, "_done_callbacks") or bool(self._wrappers())

    def _wrappers(self) -> list[Any]:
        callbacks = getattr(self.identity, "_done_callbacks", ())
        return [value for value in _wrapped(*callbacks) if issubclass(type(value), asyncio.Future)]


def pool_calls() -> list[PoolCall]:
    threads = threading.enumerate()
    if sys.version_info >= (3, 12):
        return list(_read_stacks(threads))

    # Python 3.11 can collect garbage while it creates the object for another thread's frame. If a finalizer
    # lets that thread return meanwhile, the process crashes.
    with _reading:
        was_enabled = gc.isenabled()
        try:
            gc.disable()
            return list(_read_stacks(threads))
        finally:
            if was_enabled:
                gc.enable()


def pool_queues() -> dict[threading.Thread, queue.SimpleQueue[object]]:
    """Returns the threads of all `ThreadPoolExecutor`s, each with the queue that it serves."""
    queues = getattr(concurrent.futures.thread, "_threads_queues", {})

    # A new thread makes its call before `submit` has listed it. `submit` holds this lock until then.
    with getattr(concurrent.futures.thread, "_global_shutdown_lock", nullcontext()):
        return {thread: queues[thread] for thread in threading.enumerate() if thread in queues}


def submitted_calls() -> list[tuple[concurrent.futures.Future[object], Iterator[object]]]:
    """Returns the future and the arguments of their calls, also of those that no stack shows yet.

    It searches the whole heap, so it is only for the exit.
    """
    if not pool_queues():
        return []

    kind = getattr(concurrent.futures.thread, "_WorkItem", None)
    items = [item for item in gc.get_objects() if type(item) is kind and hasattr(item, "future")]
    return [(item.future, _wrapped(*gc.get_referents(item))) for item in items]


def _read_stacks(threads: list[threading.Thread]) -> Iterator[PoolCall]:
    of_anyio = {one.ident for one in threads if "anyio" in f"{type(one).__module__} {one.name}".lower()}

    for thread, top in sys._current_frames().items():
        stack = [top]
        while outer := stack[-1].f_back:
            stack.append(outer)

        if thread in of_anyio:
            yield from _anyio_call(thread, stack)

        for frame in stack:
            if frame.f_code.co_name == "run" and frame.f_globals.get("__name__") in _EXECUTORS:
                yield from _executor_call(thread, frame.f_locals.get("self"))


def _executor_call(thread: int, item: Any) -> Iterator[PoolCall]:
    future = getattr(item, "future", None)
    if future is None or future.done():
        return

    # `isinstance` would evaluate a lazy object, such as Django's `request.user`.
    contexts = [value for value in _wrapped(*gc.get_referents(item)) if type(value) is Context]
    yield PoolCall(future, thread, contexts)


def _anyio_call(thread: int, stack: list[FrameType]) -> Iterator[PoolCall]:
    """It relies on no name of a class, a method or a variable, because those change between versions."""
    variables: list[object] = []

    for frame in reversed(stack):
        if str(frame.f_globals.get("__name__")).startswith("anyio."):
            variables += frame.f_locals.values()
        elif variables:
            is_idle = frame.f_code is queue.Queue.get.__code__
            if not is_idle and not any(map(_has_result, variables)):
                yield PoolCall(frame, thread, [value for value in variables if type(value) is Context])
            return

    # It is in native code. That may be a wait for the next call, and the variables those of the last one.
    yield PoolCall(stack[0], thread, [])


def _has_result(value: Any) -> bool:
    """A task can get the error of its call, and leave its block, before the worker is back at its queue."""
    return type(value) is asyncio.Future and value.done() and not value.cancelled()


def _wrapped(*values: object) -> Iterator[Any]:
    """Yields the values and what they wrap, nearest first. It runs none of their code."""
    found: list[Any] = list(values)
    seen: set[int] = set()

    for value in found:
        if id(value) in seen or len(seen) == _MAX_OBJECTS:
            continue
        seen.add(id(value))
        yield value

        kind = type(value)
        if kind is FunctionType:
            found += [*(value.__closure__ or ()), value.__defaults__, value.__kwdefaults__]
        elif kind is tuple or kind is dict:
            if len(value) <= _MAX_CONTAINER:
                found += gc.get_referents(value)
        elif kind is CellType or (callable(value) and not issubclass(kind, type)):
            found += gc.get_referents(value)
