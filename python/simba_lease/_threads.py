"""Keeps a lease for the threads that a cancelled or failed task has left behind.

Cancelling `await asyncio.to_thread(step)` returns at once, and `step` runs on. If the lease were released
then, the step would run beside the next owner. We recognise our calls by the context that they run in, or
that waits for them, and keep the lease until they return.

A library can hide that context. So after a cancellation, a call that a task may have awaited, and that cannot
be attributed to anybody, keeps the lease too. It does so for one lease duration at most: it may be a loop of
the application that never returns.
"""

from __future__ import annotations

import asyncio
import logging
import threading
import time
from collections.abc import Callable, Hashable, Set
from contextvars import Context, ContextVar

from ._pool_calls import PoolCall, pool_calls
from ._pool_watch import watch_pools

_CANCELLATIONS = asyncio.CancelledError, TimeoutError, BaseExceptionGroup
"""The exceptions that follow a cancellation. A `TaskGroup` raises the last after it has cancelled tasks."""

_followers: ContextVar[tuple[Threads, ...]] = ContextVar("simba_lease.threads", default=())

_outlasting: set[Hashable] = set()
"""The calls of unknown origin that have outlasted one wait. Nobody waits for them again."""


def follows_cancellation(error: BaseException | None) -> bool:
    """Whether the error is a cancellation or a timeout, or was raised while one was handled."""
    # Code that assigns `__context__` can create a cycle.
    seen = set()
    while error is not None and id(error) not in seen:
        if isinstance(error, _CANCELLATIONS):
            return True
        seen.add(id(error))
        error = error.__context__
    return False


class Threads:
    """The pool threads that one piece of async work has started, also in its subtasks."""

    was_cancelled = False
    """Whether Simba has cancelled the work."""
    rivals: Callable[[], Set[int]] = set
    """Returns the threads that wait for the same lock, which shows that they do not work under it."""
    _awaited: Set[Hashable] = frozenset()
    _suspects: Set[Hashable] = frozenset()
    _is_following = False

    def follow(self) -> None:
        """Counts the threads that the current task starts from now on."""
        followers: tuple[Threads, ...] = (self,)
        for other in _followers.get():
            if other._is_following:
                followers += (other,)
        self._is_following = True
        _followers.set(followers)

    def cancel(self, task: asyncio.Task[object]) -> bool:
        """Cancels the task, after a look at the calls that it awaits.

        `run_in_executor` passes no context on, and a cancellation removes the only other trace.
        """
        self.was_cancelled = True
        try:
            self._awaited = {call.identity for call in pool_calls() if self._owns(call.waiters())}
        except Exception:
            # The work must not run on without its lease.
            logging.getLogger("simba_lease").exception("cannot find the threads of a cancelled task")

        return task.cancel()

    def suspect_unknown_calls(self) -> None:
        """Call it after a cancellation."""
        if not self._is_following:
            return

        calls = pool_calls()
        _outlasting.intersection_update({call.identity for call in calls})
        self._suspects = {call.identity for call in calls if _is_unknown(call)}

    def stop_following(self, look: bool) -> bool:
        """If `look` is set, returns whether a thread is still running."""
        was_following, self._is_following = self._is_following, False
        if not (was_following and look):
            return False

        try:
            calls = pool_calls()
        except Exception:
            # `then` looks again, and logs an error that lasts.
            return True

        # As after an error in another branch of `gather`, which cancels nothing.
        self._awaited |= {call.identity for call in calls if not call.contexts and self._owns(call.waiters())}
        return bool(self._running(calls))

    def then(self, finish: Callable[[], object], limit: float, name: str, lease: float) -> None:
        """Calls `finish` on another thread once the threads have returned, or after `limit` seconds."""
        start = time.monotonic()

        def is_over(calls: list[PoolCall]) -> bool:
            running = self._running(calls)
            waited = time.monotonic() - start
            if waited >= min(lease, limit):
                _give_up([call for call in running if not self._is_own(call)], name, waited)
            return not running or waited >= limit

        watch_pools(is_over, finish)

    def _owns(self, contexts: list[Context]) -> bool:
        return any(self in context.get(_followers, ()) for context in contexts)

    def _is_own(self, call: PoolCall) -> bool:
        return call.identity in self._awaited or self._owns(call.contexts)

    def _running(self, calls: list[PoolCall]) -> list[PoolCall]:
        suspects = self._suspects - _outlasting
        running = [call for call in calls if call.identity in suspects or self._is_own(call)]

        rivals = self.rivals() if running else ()
        return [call for call in running if call.thread not in rivals]


def _is_unknown(call: PoolCall) -> bool:
    # The event loop itself may run in a pool.
    if call.contexts or call.thread == threading.get_ident():
        return False

    return call.could_be_awaited() and not call.waiters()


def _give_up(calls: list[PoolCall], name: str, waited: float) -> None:
    for call in calls:
        _outlasting.add(call.identity)
        thread = next((one.name for one in threading.enumerate() if one.ident == call.thread), call.thread)
        logging.getLogger("simba_lease").warning(
            "kept %r for %.0fs after a cancellation, because a call on the thread %r may belong to the "
            "cancelled work; Simba no longer waits for that call, so if it does, fence its writes",
            name,
            waited,
            thread,
        )
