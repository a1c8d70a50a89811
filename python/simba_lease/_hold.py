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
import threading
from contextlib import _AsyncGeneratorContextManager, _GeneratorContextManager
from functools import lru_cache
from types import CodeType, FrameType
from typing import Any, TypeAlias

from . import _native
from ._wait import CancelOnLoss, warn
from .errors import Deadlock

Lease: TypeAlias = tuple[str, bytes | int | None]
"""A name, with a key or with the number of a semaphore's slots."""

_held: dict[Lease, list[Hold]] = {}

_GENERATOR = inspect.CO_GENERATOR | inspect.CO_ASYNC_GENERATOR
_DECORATORS = _GeneratorContextManager.__enter__.__code__, _AsyncGeneratorContextManager.__aenter__.__code__


class Hold:
    """One use of a lock or a semaphore, from the start of the wait to the end of the release."""

    def __init__(
        self, client: _native.Client, peers: set[Hold], leases: list[Lease], frame: FrameType, is_block: bool
    ) -> None:
        self.held: _native.Held | None = None
        self.watch: CancelOnLoss | None = None
        self.value: Any = None
        """What the caller got."""
        self.client = client
        self.peers = peers
        """The holds of the same client."""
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

    def begin(self, held: _native.Held) -> None:
        self.held = held
        for lease in self.leases:
            _held.setdefault(lease, []).append(self)

    def end(self) -> _native.Operation[object]:
        assert self.held
        for lease in self.leases:
            holds = _held.get(lease, [])
            if self in holds:
                holds.remove(self)
            if not holds:
                _held.pop(lease, None)
        return self.held.release()

    def drop(self) -> None:
        """Ends it without waiting for the store."""
        if self.held:
            self.end().cancel()
        self.peers.discard(self)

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
            if len(holds := _held.get(lease, [])[:]) < slots:
                continue
            key = f" with the key {lease[1].decode(errors='replace')!r}" if type(lease[1]) is bytes else ""
            what = f"every slot of {lease[0]!r}" if slots > 1 else f"{lease[0]!r}{key}"
            # Another client may use another store.
            own = [hold for hold in holds if hold.peers is self.peers]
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
            if last.held:
                suspect = last.held, f"{text}; set wait= to limit the wait"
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
