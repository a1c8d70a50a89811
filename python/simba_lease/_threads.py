"""Keeps a lease for the threads that a cancelled task has left behind.

Cancelling `await asyncio.to_thread(step)` returns at once, and `step` runs on. If the lease were released
then, the step would run beside the next owner. We recognise our calls by the context that they run in, or
that waits for them, and keep the lease until they return.

A library can hide that context. So a call that cannot be attributed to anybody keeps the lease too, but for
one lease duration at most: it may be a loop of the application that never returns.
"""

from __future__ import annotations

import asyncio
import logging
import threading
import time
from collections.abc import Callable, Hashable, Set
from contextvars import Context, ContextVar

from ._pool_calls import PoolCall, pool_calls

CANCELLATIONS = asyncio.CancelledError, TimeoutError, BaseExceptionGroup
"""The exceptions that follow a cancellation. A `TaskGroup` raises the last after it has cancelled tasks."""

_followers: ContextVar[tuple[Threads, ...]] = ContextVar("simba_lease.threads", default=())

_outlasting: set[Hashable] = set()
"""The calls of unknown origin that have outlasted one wait. Nobody waits for them again."""


class Threads:
    """The pool threads that one piece of async work has started, also in its subtasks."""

    was_cancelled = False
    """Whether Simba has cancelled the work."""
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

    def suspect_unknown_calls(self, only_awaited: bool, rivals: Callable[[], Set[int]] = set) -> None:
        """Call it after a cancellation. `only_awaited` leaves out calls that no task has ever awaited.

        `rivals` returns the threads that wait for the same lock, which shows that they do not work under it.
        """
        self._rivals = rivals
        if not self._is_following:
            return

        calls = pool_calls()
        _outlasting.intersection_update({call.identity for call in calls})

        if only_awaited:
            calls = [call for call in calls if not call.was_never_awaited()]
        self._suspects = {call.identity for call in calls if self._is_unknown(call)}

    def stop_following(self, look: bool) -> bool:
        """If `look` is set, returns whether a thread is still running."""
        was_following, self._is_following = self._is_following, False
        return was_following and look and bool(self._running())

    def then(self, finish: Callable[[], object], limit: float, name: str, lease: float) -> None:
        """Calls `finish` on another thread once the threads have returned, or after `limit` seconds."""
        start = time.monotonic()

        def finish_later() -> None:
            while running := self._running():
                waited = time.monotonic() - start
                if waited >= min(lease, limit):
                    _give_up([call for call in running if not self._is_own(call)], name, waited)
                if waited >= limit:
                    break
                time.sleep(0.02)

            finish()

        threading.Thread(target=finish_later, name="simba-handover", daemon=True).start()

    def _owns(self, contexts: list[Context]) -> bool:
        return any(self in context.get(_followers, ()) for context in contexts)

    def _is_own(self, call: PoolCall) -> bool:
        return call.identity in self._awaited or self._owns(call.contexts)

    def _is_unknown(self, call: PoolCall) -> bool:
        # The event loop itself may run in a pool.
        if call.contexts or call.thread == threading.get_ident():
            return False

        waiters = call.waiters()
        return not waiters or self._owns(waiters)

    def _running(self) -> list[PoolCall]:
        suspects = self._suspects - _outlasting
        rivals = self._rivals() if suspects else ()

        def is_suspect(call: PoolCall) -> bool:
            return call.identity in suspects and call.thread not in rivals

        return [call for call in pool_calls() if self._is_own(call) or is_suspect(call)]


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
