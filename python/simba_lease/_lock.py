"""Locks and semaphores as context managers."""

from __future__ import annotations

import asyncio
import sys
import threading
import warnings
from collections.abc import Callable
from types import TracebackType
from typing import Generic, NamedTuple, TypeVar

from . import _native
from ._hold import Hold
from ._process import Session
from ._term import Permit, Term
from ._wait import CancelOnLoss, wait, wait_async
from .errors import Lost

TermT = TypeVar("TermT", bound=Term, covariant=True)


class _Entry(NamedTuple):
    session: Session
    held: _native.Held
    watch: CancelOnLoss | None


class Lock(Generic[TermT]):
    """A lock or a semaphore, which `with` or `async with` acquires. It is not reentrant.

    Entering raises `Busy` or `StoreDown` when the wait is over. Leaving raises `Lost` if the term ended
    before the block did. In `async with`, a loss first cancels the block. Threads and tasks may share
    the object.
    """

    def __init__(self, session: Callable[[], Session], lock: _native.Lock, term: type[TermT]) -> None:
        self._session = session
        self._lock = lock
        self._term = term
        self._entries: dict[object, list[_Entry]] = {}

    def __enter__(self) -> TermT:
        _warn_in_django_transaction()
        session = self._session()
        held = wait(self._lock.acquire(session.native))
        return self._enter(threading.get_ident(), _Entry(session, held, None))

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        try:
            wait(self._exit(threading.get_ident()).held.release())
        except Lost as lost:
            _raise_or_note(lost, error)

    async def __aenter__(self) -> TermT:
        session = self._session()
        held = await wait_async(self._lock.acquire(session.native))
        try:
            watch = CancelOnLoss(held.term)
        except BaseException:
            held.release().cancel()
            raise
        term = self._enter(asyncio.current_task(), _Entry(session, held, watch))
        term._loop = asyncio.get_running_loop()
        return term

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        _, held, watch = self._exit(asyncio.current_task())
        if watch and watch.stop() and isinstance(error, asyncio.CancelledError):
            error = None
        if isinstance(error, GeneratorExit):
            # A coroutine that is being closed may not wait.
            held.release().cancel()
            return
        try:
            await wait_async(held.release())
        except Lost as lost:
            _raise_or_note(lost, error)

    def _enter(self, holder: object, entry: _Entry) -> TermT:
        term = self._term(entry.held.term)
        if isinstance(term, Permit):
            term.slot = entry.held.slot or 0
        self._entries.setdefault(holder, []).append(entry)
        entry.session.holds.add(Hold(entry.held))
        return term

    def _exit(self, holder: object) -> _Entry:
        if holder not in self._entries:
            # FastAPI leaves a dependency in another thread than it entered it.
            if len(self._entries) != 1:
                raise RuntimeError("cannot tell which `with` this ends; call client.lock() for each one")
            [holder] = self._entries
        entry = self._entries[holder].pop()
        if not self._entries[holder]:
            del self._entries[holder]
        entry.session.holds -= {hold for hold in entry.session.holds.copy() if hold.held is entry.held}
        return entry


def _raise_or_note(lost: Lost, error: BaseException | None) -> None:
    """The block's own exception goes first."""
    if error is None:
        raise lost
    if not isinstance(error, Lost):
        error.add_note(str(lost))


def _warn_in_django_transaction() -> None:
    django = sys.modules.get("django.db")
    if django is None or not sys.modules["django.conf"].settings.configured:
        return
    for connection in django.connections.all(initialized_only=True):
        # Django's own test cases run in a transaction.
        if any(not block._from_testcase for block in connection.atomic_blocks):
            warnings.warn(
                "this lock is released before the enclosing transaction commits, so its next owner may read "
                "old data; acquire it outside of atomic()",
                RuntimeWarning,
                stacklevel=3,
            )
