"""Who in this process holds which lock, so that a wait for oneself is noticed.

A lock renews itself, so such a wait would block every host for ever. The same thread proves nothing:
frameworks enter a lock on a pool's thread, and use that thread for other requests meanwhile. Only a `with`
statement that cannot continue during the wait is proof. An acquire records its caller's frame, and the stack
is examined only if the lock is held in this process.
"""

from __future__ import annotations

import asyncio
import dis
import inspect
import re
import sys
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import _AsyncGeneratorContextManager, _GeneratorContextManager, suppress
from contextvars import ContextVar
from functools import cached_property, lru_cache
from types import CodeType, FrameType
from typing import Any
from weakref import ref

from . import _native
from ._grant import Flow, Grant, Kept, Lease
from ._wait import CancelOnLoss, warn
from .errors import Deadlock, SimbaError

_held: dict[Lease, list[Hold]] = {}

_entered: ContextVar[Sequence[ref[Hold]]] = ContextVar("simba_lease.holds", default=())
"""The newest holds of this context, which its subtasks and the threads of `to_thread` inherit."""
_MOST_ENTERED = 16
"""Keeps an acquire cheap for a caller that holds thousands of locks."""

_context: ContextVar[object] = ContextVar("simba_lease.context", default=None)

work_token: ContextVar[int | None] = ContextVar("simba_lease.work_token", default=None)
"""The token of the leader, job or partition whose function is running."""

_GENERATOR = inspect.CO_GENERATOR | inspect.CO_ASYNC_GENERATOR
_DECORATORS = _GeneratorContextManager.__enter__.__code__, _AsyncGeneratorContextManager.__aenter__.__code__


class Locks:
    """The locks and permits of one client in one process."""

    def __init__(self, client: _native.Client, settings: _native.Settings) -> None:
        self.client = client
        self.lease = settings.lease
        self.is_in_memory = settings.is_memory
        self.holds: set[Hold] = set()
        self.kept: Kept = {}
        self.were_used = False
        self.collector = threading.Lock()
        """Held by the thread that looks for abandoned generators."""

    def kept_grants(self) -> list[Grant]:
        return [grant for grants in self.kept.copy().values() for grant in grants]

    def holders(self) -> list[Hold | Flow]:
        return [*self.holds.copy(), *(grant.left_by for grant in self.kept_grants() if grant.left_by)]


class Hold:
    """One use of a lock or a semaphore, from the start of the wait to the end of the release."""

    watch: CancelOnLoss | None = None
    value: Any = None
    """What the caller got."""
    is_active = False
    statement: object = None
    """A weak reference that reports the end of its `with` statement."""
    in_generator_since: float | None = None
    bare_transactions: Mapping[int, Callable[[], bool]] = {}
    """For each bare connection that was fenced with its token, whether that transaction is still open."""
    is_in_test_transaction = False

    def __init__(
        self, locks: Locks, siblings: list[Hold], leases: list[Lease], frame: FrameType, is_block: bool
    ) -> None:
        self.grants: list[Grant] = []
        """Several, if it reuses some of its keys."""
        self.locks = locks
        self.siblings = siblings
        """The holds of the same `Lock` object."""
        self.leases = leases
        self.is_block = is_block
        """False for `acquire`."""
        self.frame = frame
        self.offset = frame.f_lasti
        self.thread, self.task = caller()
        # In a `@contextmanager`, the block that counts is the one around its `yield`.
        while frame.f_code.co_flags & _GENERATOR and (by := frame.f_back) and by.f_code in _DECORATORS:
            frame = by.f_back or by
        self.block = frame
        self.block_offset = frame.f_lasti

    def reuse_kept(self) -> list[Lease]:
        """Takes the leases that are kept for the caller's transaction, and returns the others."""
        if not self.locks.kept:
            return self.leases

        missing = []
        for lease in self.leases:
            for grant in self.locks.kept.get(lease, [])[:]:
                is_lent = grant.lend(lease, self)
                if is_lent:
                    self.grants = list(dict.fromkeys([*self.grants, grant]))
                    break
            else:
                missing.append(lease)
        return missing

    def term_of(self, spellings: list[bytes]) -> _native.Term:
        if len(self.grants) == 1:
            return self.grants[0].held.term_of(spellings)

        owning = [grant for grant in self.grants if any(key in spellings for _, key in grant.leases)]
        return max((grant.held.term_of(spellings) for grant in owning), key=lambda term: term.token)

    def terms(self) -> list[Any]:
        return list(self.value.values()) if type(self.value) is dict else [self.value]

    @cached_property
    def tokens(self) -> set[int]:
        return {term.token for term in self.terms()}

    def begin(self, value: object) -> None:
        self.value = value
        self.is_active = True
        self.locks.were_used = True

        self.siblings.append(self)
        for lease in self.leases:
            _held.setdefault(lease, []).append(self)

        entered = [ref(self)]
        for earlier in _entered.get()[:_MOST_ENTERED]:
            if (hold := earlier()) and hold.is_active:
                entered.append(earlier)
        _entered.set(entered)

        if self.block.f_code.co_flags & _GENERATOR:
            self.in_generator_since = time.monotonic()

    def end(self) -> list[_native.Operation[object]]:
        """Returns the releases of the leases that no transaction keeps. It may be called again."""
        self.is_active = False
        if self in self.siblings:
            self.siblings.remove(self)

        for lease in self.leases:
            holds = _held.get(lease, [])
            if self in holds:
                holds.remove(self)
            if not holds:
                _held.pop(lease, None)

        releases = []
        for grant in self.grants:
            release = grant.leave(self)
            if release:
                releases.append(release)
        return releases

    def forget(self) -> None:
        """Follows `end`, once the releases are over or continue by themselves."""
        self.locks.holds.discard(self)
        self.statement = None

    def drop(self) -> None:
        """Ends it without waiting for the store."""
        # A forked child cannot release it.
        with suppress(SimbaError):
            for release in self.end():
                release.cancel()

        self.forget()

    def drop_after_statement(self, _: object) -> None:
        # The garbage collector calls this from elsewhere, before it closes a generator that is in the block.
        if sys._getframe().f_back is self.frame and self.is_with():
            self.drop()

    def flow(self) -> Flow:
        if _context.get() is None:
            _context.set(object())
        return Flow(_context.get(), *caller())

    def variables(self) -> list[object]:
        """Returns the variables of the function that takes the lock, or a decorated function's arguments."""
        variables = self.frame.f_locals
        if self.frame.f_globals.get("__package__") == __package__:
            return [*variables.get("args", ()), *variables.get("kwargs", {}).values()]
        return [*variables.values(), *self.block.f_locals.values()]

    def disown(self) -> None:
        """It outlasts its block, so the block's thread and task may wait for it."""
        self.thread, self.task, self.offset = 0, None, -1

    def is_with(self) -> bool:
        """Whether a `with` statement entered it. Only that statement will leave it."""
        return _enters_with(self.frame.f_code, self.offset)

    def is_own(self) -> bool:
        return (self.thread, self.task) == caller()

    def is_nested(self) -> bool:
        """Whether its thread or task has one of its leases already."""
        return any(hold.is_own() for lease in self.leases for hold in _held.get(lease, [])[:])

    def check_wait(self, slots: int, is_blocking: bool) -> tuple[_native.Held, str] | None:
        """Raises if a wait without a limit cannot end. Returns a holder to report if the wait lasts."""
        suspect = None
        for lease in self.leases:
            kept = [grant for grant in self.locks.kept.get(lease, ()) if grant not in self.grants]
            if len(kept) >= slots > 0:
                text = f"{lease[0]!r} is kept for an open transaction of this process; commit that sooner"
                suspect = kept[0].held, text

            if len(holds := _held.get(lease, [])[:]) < slots:
                continue
            key = f" with the key {lease[1].decode(errors='replace')!r}" if type(lease[1]) is bytes else ""
            what = f"every slot of {lease[0]!r}" if slots > 1 else f"{lease[0]!r}{key}"
            # Another client may use another store.
            own = [hold for hold in holds if hold.locks is self.locks]
            last = (own or holds)[-1]
            code, line = last.block.f_code, last.block.f_lineno
            held = f"{what} is held by {code.co_qualname}() at {code.co_filename}:{line}"
            if sum(hold._needs(self, is_blocking) for hold in own) >= slots:
                blocks_loop = is_blocking and last.task is not self.task
                advice = "use `async with` on an event loop" if blocks_loop else "pass its term down instead"
                raise Deadlock(
                    f"this wait would never end: {held}, which cannot continue meanwhile, and a lock is not "
                    f"reentrant; {advice}"
                )
            text = f"possible deadlock: {held}; if that waits for this caller, no host gets the lock again"
            if sum(hold.is_own() for hold in own) >= slots:
                warn(f"{text}; this thread or task acquired it, so release it first, or set wait=")
            suspect = last.grants[-1].held, f"{text}; set wait= to limit the wait"
        return suspect

    def _needs(self, waiter: Hold, is_blocking: bool) -> bool:
        """Whether it is certain that this hold lasts until the waiter's wait is over."""
        if not (self.is_with() and _enters_with(self.block.f_code, self.block_offset)):
            return False
        if self.task is not waiter.task:
            if not is_blocking:
                return False
            is_coroutine = self.block.f_code.co_flags & inspect.CO_COROUTINE
            if is_coroutine and self.task and waiter.task and self.task.get_loop() is waiter.task.get_loop():
                return True
        frame: FrameType | None = waiter.frame
        while frame and frame is not self.block:
            frame = frame.f_back
        return frame is not None


def caller() -> tuple[int, asyncio.Task[Any] | None]:
    """Under gevent, the thread is a greenlet."""
    loop = asyncio._get_running_loop()
    return threading.get_ident(), asyncio.current_task(loop) if loop else None


def inherited_holds() -> list[Hold]:
    """Returns the holds of the caller's context, newest first."""
    return [hold for entered in _entered.get() if (hold := entered()) and hold.is_active]


def active_holds() -> set[Hold]:
    return {hold for holds in _held.copy().values() for hold in holds[:]}


def holds_with(token: int) -> list[Hold]:
    """Finds the locks that a token may come from. Each name counts its own, so the caller's go first."""
    own = [hold for hold in inherited_holds() if token in hold.tokens]
    if own or token == work_token.get():
        return own

    # As from a dependency of FastAPI, which runs in another context than its handler.
    return [hold for hold in active_holds() if token in hold.tokens]


def ended_by(holds: list[Hold], frame: FrameType) -> Hold:
    """Finds the hold that a call of `__exit__` from this frame ends. Threads and tasks may share a lock."""
    holds = holds[::-1]
    for hold in holds:
        if hold.frame is frame and hold.is_block:
            return hold
    holds = [hold for hold in holds if hold.is_block and not hold.is_with()]
    if not holds:
        raise RuntimeError("cannot leave this lock, because it was not entered")
    # An `ExitStack` or a wrapper enters and leaves in two of its methods.
    owner = frame.f_locals.get("self", frame)
    holds = [hold for hold in holds if hold.frame.f_locals.get("self") is owner] or holds
    # If nothing tells them apart, at least the number of permits stays right.
    return next((hold for hold in holds if hold.is_own()), holds[-1])


@lru_cache(maxsize=1024)
def is_awaited(code: CodeType, offset: int) -> bool:
    """Whether the result of the call at this instruction is awaited at once."""
    rest = (step.opname for step in dis.get_instructions(code) if step.offset > offset)
    return next(rest, None) == "GET_AWAITABLE"


@lru_cache(maxsize=1024)
def _enters_with(code: CodeType, offset: int) -> bool:
    """Whether an instruction starts a `with` block. It may also be a plain call of `__enter__`."""
    last = " ".join([step.opname for step in dis.get_instructions(code) if step.offset <= offset][-5:])
    return bool(re.search(r"(BEFORE_\w*WITH|LOAD_SPECIAL CALL)( GET_AWAITABLE LOAD_\w+ SEND)?$", last))
