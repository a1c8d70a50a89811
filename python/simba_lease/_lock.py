"""Locks and semaphores: as context managers, as decorators, and with `acquire` and `release`."""

from __future__ import annotations

import asyncio
import functools
import inspect
import math
import sys
from collections.abc import Callable, Coroutine, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from types import FrameType, TracebackType
from typing import Any, Generic, NoReturn, TypeVar, cast

from . import _native
from ._django import is_in_transaction
from ._hold import Hold, Lease, ended_by, is_awaited
from ._keys import key_of_call
from ._process import Session
from ._term import Duration, Term
from ._threads import Threads
from ._wait import CancelOnLoss, wait, wait_async, wait_briefly, warn, warn_if_loop_runs
from .errors import Busy, Lost, Owner

TermT = TypeVar("TermT", covariant=True)
_Function = TypeVar("_Function", bound=Callable[..., object])

_AS_CREATED: Any = object()

_refused: ContextVar[object] = ContextVar("simba_lease.refused", default=None)
"""The lock that the last `acquire` did not get. A `release` in a `finally` must not free another's."""


class Lock(Generic[TermT]):
    """A lock or a semaphore. It is not reentrant. Threads and tasks may share the object.

    Entering raises `Busy` or `StoreDown` when the wait is over, and `Deadlock` if it could never end.
    Leaving raises `Lost` if the term ended before the block did. In `async with`, a loss first cancels
    the block.
    """

    _key_count = 1
    _computed: tuple[Callable[..., object], Callable[[Any], Lock[TermT]]] | None = None
    """The function that computes the key of a call, and the one that returns the lock of a key."""

    def __init__(
        self,
        session: Callable[[], Session],
        name: str,
        keys: list[bytes],
        slots: int | None,
        wait: Duration | None,
        grant: Callable[[_native.Held], TermT],
    ) -> None:
        self._session = session
        self._native = _native.Lock(name, keys, slots)
        self._leases: list[Lease] = [(name, key) for key in keys] if keys else [(name, slots)]
        self._slots = slots
        self._wait = _limit(wait)
        self._grant = grant
        self._holds: list[Hold] = []

    def __enter__(self) -> TermT:
        return self._acquire(sys._getframe(1), self._wait, True)

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self._release(ended_by(self._holds, sys._getframe(1)), error)

    def __aenter__(self) -> Coroutine[Any, Any, TermT]:
        return self._acquire_async(sys._getframe(1), self._wait, True)

    def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> Coroutine[Any, Any, None]:
        # At once, so that a second call finds another hold.
        self._holds.remove(hold := ended_by(self._holds, sys._getframe(1)))
        return self._release_async(hold, error)

    def __call__(self, function: _Function) -> _Function:
        """Decorates a `def` or an `async def`, so that each call holds the lock. See `term` for its token."""
        inner = inspect.unwrap(function)
        if inspect.isgeneratorfunction(inner) or inspect.isasyncgenfunction(inner):
            raise TypeError(f"{function!r} is a generator, which runs after the call; use `with` inside it")
        key = self._computed and key_of_call(self._computed[0], function)

        def lock(args: tuple[object, ...], kwargs: dict[str, object]) -> Lock[TermT]:
            if not (key and self._computed):
                return self
            lock = self._computed[1](key(*args, **kwargs))
            lock._holds = self._holds
            return lock

        def locked(*args: object, **kwargs: object) -> object:
            with lock(args, kwargs):
                return _finished(function, function(*args, **kwargs))

        async def locked_async(*args: object, **kwargs: object) -> object:
            async with lock(args, kwargs):
                return _finished(function, await cast(Any, function)(*args, **kwargs))

        wrapper = locked_async if inspect.iscoroutinefunction(function) else locked
        return cast(_Function, functools.wraps(function)(wrapper))

    @property
    def term(self) -> TermT:
        """The term that the calling thread or task has through this object, as in a decorated function."""
        for hold in self._holds[::-1]:
            if hold.is_own():
                return cast(TermT, hold.value)
        raise RuntimeError("this thread or task does not hold the lock, so it has no term")

    def acquire(self, *, wait: Duration | None = _AS_CREATED) -> TermT:
        """Like entering a block, for a lock that outlives one. It is renewed until you call `release`."""
        frame = sys._getframe(1)
        with self._attempt(wait) as limit:
            # The `await` would fail only after the acquire, and leave the lock held for ever.
            if is_awaited(frame.f_code, frame.f_lasti):
                raise TypeError("cannot await acquire() of a Client; use `async with`, or an AsyncClient")
            term = self._acquire(frame, limit, False)
        if isinstance(term, Term):
            term._release = lambda error: self._release(self._acquired(term, sys._getframe()), error)
        return term

    def release(self, term: object = None) -> None:
        """Ends an `acquire`, on any thread. Raises `Lost` if the term ended before.

        `term` is what `acquire` returned. The default is the caller's own, or else the oldest.
        """
        self._release(self._acquired(term, sys._getframe(1)), None)
        warn_if_loop_runs()
        _warn_in_django_transaction()

    def holders(self) -> list[Owner]:
        """Asks the store who holds the lock, its keys or its slots. The answer may be outdated at once."""
        return self._owners(wait(self._native.holders(self._session().native)))

    def holder(self) -> Owner | None:
        """Returns the first of `holders`, or `None`."""
        return next(iter(self.holders()), None)

    def locked(self) -> bool:
        """Asks the store whether the lock, one of its keys, or every slot is held."""
        return len(self.holders()) >= (self._slots or 1)

    def __reduce__(self) -> NoReturn:
        raise TypeError("a lock cannot be pickled; pass its key, and call client.lock() in the other process")

    def _owners(self, found: list[tuple[str, str, int, int | None, str | None]]) -> list[Owner]:
        owners = [Owner(*fields) for fields in found]
        if self._slots or self._key_count > 1:
            return owners
        # The two spellings of one key.
        return sorted(owners, key=lambda owner: owner.token or 0)[-1:]

    @contextmanager
    def _attempt(self, wait: Duration | None) -> Iterator[float | None]:
        _refused.set(self)
        yield self._wait if wait is _AS_CREATED else _limit(wait)
        _refused.set(None)

    def _acquired(self, term: object, frame: FrameType) -> Hold:
        holds = [hold for hold in self._holds[:] if not hold.is_block and term in (None, hold.value)]
        if own := [hold for hold in holds if hold.frame is frame] or list(filter(Hold.is_own, holds)):
            return own[-1]
        if not holds or (term is None and _refused.get() is self):
            raise RuntimeError("there is nothing to release: call acquire() on the same object first")
        return holds[0]

    def _start(self, hold: Hold, limit: float | None, is_blocking: bool) -> _native.Operation[_native.Held]:
        """The hold counts from here on: a signal handler may close the client between any two lines."""
        hold.peers.add(hold)
        suspect = hold.check_wait(self._slots or 1, is_blocking) if limit is None else None
        if is_blocking:
            warn_if_loop_runs()
            if hold.is_block:
                _warn_in_django_transaction()
        return self._native.acquire(hold.client, limit, suspect)

    def _acquire(self, frame: FrameType, limit: float | None, is_block: bool) -> TermT:
        session = self._session()
        if limit == 0 and session.has_connect_timeout:
            wait_briefly(session.native.ready(None))
        hold = Hold(session.native, session.holds, self._leases, frame, is_block)
        try:
            return self._begin(hold, wait_briefly(self._start(hold, limit, True)))
        except BaseException as error:
            _abandon(hold, error)
            raise

    async def _acquire_async(self, frame: FrameType, limit: float | None, is_block: bool) -> TermT:
        session = self._session()
        if limit == 0 and session.has_connect_timeout:
            await wait_async(session.native.ready(None))
        hold = Hold(session.native, session.holds, self._leases, frame, is_block)
        try:
            held = await wait_async(self._start(hold, limit, False))
            if is_block:
                hold.held = held
                hold.watch = CancelOnLoss(held.term, hold.task, hold.block)
            value = self._begin(hold, held)
        except BaseException as error:
            _abandon(hold, error)
            raise
        for term in hold.value.values() if type(value) is dict else (hold.value,):
            term._loop = hold.task and hold.task.get_loop()
        return value

    def _begin(self, hold: Hold, held: _native.Held) -> TermT:
        hold.begin(held)
        value = hold.value = self._grant(held)
        self._holds.append(hold)
        return value

    def _release(self, hold: Hold, error: BaseException | None) -> None:
        self._holds.remove(hold)
        try:
            wait_briefly(hold.end())
        except Lost as lost:
            _raise_or_note(lost, error)
        finally:
            hold.peers.discard(hold)

    async def _release_async(self, hold: Hold, error: BaseException | None) -> None:
        if watch := hold.watch:
            was_cancelled = error is not None and isinstance(error, (asyncio.CancelledError, TimeoutError))
            if watch.stop() and isinstance(error, asyncio.CancelledError):
                error = None
            if watch.threads.stop_following(was_cancelled):
                return _release_after_threads(hold, watch.threads, error)
        try:
            if error is not None and isinstance(error, GeneratorExit):
                # A coroutine that is being closed may not wait.
                hold.end().cancel()
            else:
                await wait_async(hold.end())
        except Lost as lost:
            _raise_or_note(lost, error)
        finally:
            hold.peers.discard(hold)


class AsyncLock(Lock[TermT]):
    """The lock of an `AsyncClient`, whose methods you await. A thread may still use it in `with`."""

    async def acquire(self, *, wait: Duration | None = _AS_CREATED) -> TermT:  # type: ignore[override]
        """Like `Lock.acquire`. A loss cancels nothing, so check the term before each step."""
        with self._attempt(wait) as limit:
            return await self._acquire_async(sys._getframe(1), limit, False)

    async def release(self, term: object = None) -> None:  # type: ignore[override]
        self._holds.remove(hold := self._acquired(term, sys._getframe(1)))
        await self._release_async(hold, None)

    async def holders(self) -> list[Owner]:  # type: ignore[override]
        return self._owners(await wait_async(self._native.holders(self._session().native)))

    async def holder(self) -> Owner | None:  # type: ignore[override]
        return next(iter(await self.holders()), None)

    async def locked(self) -> bool:  # type: ignore[override]
        return len(await self.holders()) >= (self._slots or 1)


def _limit(wait: Duration | None) -> float | None:
    """`True` means to wait, not one second. `math.inf` is no limit either."""
    if wait is None or wait is True:
        return None
    seconds = wait if isinstance(wait, (int, float)) and wait >= 0 else _native.Lock.seconds(wait)
    return seconds if seconds < 1e9 else None


def _abandon(hold: Hold, error: BaseException) -> None:
    hold.drop()
    if isinstance(error, Busy) and hold.is_nested():
        error.args = (f"{error}; this thread or task has acquired it already, and a lock is not reentrant",)


def _release_after_threads(hold: Hold, threads: Threads, error: BaseException | None) -> None:
    """A cancellation has ended the block, but not the step that it awaited on a thread."""
    assert hold.held
    hold.disown()
    try:
        hold.held.term.ensure_valid()
    except Lost as lost:
        _raise_or_note(lost, error)
    finally:
        threads.then(hold.drop, math.inf)


def _finished(function: object, result: object) -> object:
    """Refuses a result that would do its work after the release."""
    if inspect.iscoroutine(result):
        result.close()
    elif not (inspect.isgenerator(result) or inspect.isasyncgen(result)):
        return result
    raise TypeError(f"{function!r} returned {result!r}, which would run without the lock; lock inside that")


def _raise_or_note(lost: Lost, error: BaseException | None) -> None:
    """The block's own exception goes first."""
    if error is None:
        raise lost
    if not isinstance(error, Lost):
        error.add_note(str(lost))


def _warn_in_django_transaction() -> None:
    if is_in_transaction():
        warn(
            "this lock is released before the enclosing transaction commits, so its next owner may read old "
            "data; acquire and release it outside of atomic()"
        )
