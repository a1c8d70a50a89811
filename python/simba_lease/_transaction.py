"""How a transaction keeps a lock, and when it may commit.

A transaction that has called `fence` or `admit` holds the row's lock. The next owner fences before it reads,
and so waits for the commit even if the lease is free. Any other transaction has only the lease.

The subclasses learn from Django and SQLAlchemy what happens to their transactions.
"""

from __future__ import annotations

import asyncio
import math
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable
from contextlib import suppress
from enum import Enum, auto
from functools import partial
from typing import Any, NamedTuple, TypeAlias, TypeVar
from weakref import WeakSet, finalize, ref

from . import _native
from ._grant import REFRESH_SHARE, Block, Flow, Grant
from ._hold import Hold, TermId
from ._sql import only_reads
from ._wait import wait_briefly
from .errors import FenceError, Lost, SimbaError, Stale

T = TypeVar("T")

Method: TypeAlias = Callable[..., Any]

RowId: TypeAlias = tuple[str, str]
"""A table without its schema, and a key as text."""

key_columns: dict[str, frozenset[str]] = {}
"""Those of each fenced table. The ORMs' changes to their rows are recorded."""


class Protection(Enum):
    LEASE = auto()
    WRITE = auto()
    """The row rejects a stale write, but the read before it had only the lease."""
    FENCE = auto()


class _Use(NamedTuple):
    """Writes that depend on a grant."""

    grant: Grant
    terms: frozenset[TermId]
    protection: Protection


class _RowWrite(NamedTuple):
    row: RowId
    is_fenced: bool


class Unsupported(FenceError):
    """A library lacks a private name that Simba needs."""


def require(library: str, owner: object, *names: str) -> None:
    for name in names:
        if not hasattr(owner, name):
            raise Unsupported(
                f"Simba cannot follow the transactions of this version of {library}, which has no {name}; "
                "commit inside the lock's block, and roll back after Stale, or install a supported version"
            )


class Transaction(ABC):
    """The current transaction of one connection or session."""

    def __init__(self, handle: Any) -> None:
        # Weak, because the garbage collector rolls back an abandoned connection.
        self._handle: Callable[[], Any] = ref(handle)
        finalize(handle, self._end, False).atexit = False
        handle._simba_transaction = self

        self.sessions: WeakSet[Any] = WeakSet()
        self._named_by: set[Hold] = set()
        """The blocks in progress that name this connection or session. They may span several transactions."""
        self._ended_in: set[Hold] = set()
        """Those of them in which a transaction has ended."""
        self._grants: set[Grant] = set()
        self._log: dict[_Use | _RowWrite, Stale | None] = {}
        """In order, so that a savepoint is a length. The value is the error that has rejected a write."""
        self._savepoints: dict[object, int] = {}
        self._is_checked = False
        self._may_have_written = False
        self._next_refresh = 0.0

    @abstractmethod
    def is_open(self) -> bool:
        """Whether a transaction has begun. It does no I/O."""

    @abstractmethod
    def is_used_by(self, block: Block, left_by: Flow | None) -> bool | None: ...

    def needs_commit(self) -> bool:
        """Whether the next write is part of a transaction."""
        return self.is_open()

    def belongs_to_test(self, hold: Hold) -> bool:
        """A transaction around a whole test never commits."""
        return False

    def is_repeatable_read(self) -> bool:
        return False

    def has_read(self) -> bool | None:
        """Whether a statement has taken a snapshot, or `None` if Simba has not seen them all."""
        return None

    def _has_only_read(self) -> bool:
        """Without a visible read, something else has begun it, such as a cursor of the driver."""
        group = self._group()
        return any(one.has_read() for one in group) and not any(one._may_have_written for one in group)

    def _only_seems_open(self, hold: Hold) -> bool:
        return False

    def _began_before(self, grant: Grant) -> bool:
        return False

    def _group(self) -> set[Transaction]:
        """Returns the transactions that one call commits, as those of a session's databases."""
        return {self}

    def enter(self, hold: Hold) -> None:
        """A block begins that names this transaction."""
        if self.belongs_to_test(hold):
            hold.is_in_test_transaction = True
            return

        self._named_by.add(hold)
        self.watch_reads(hold)

        if self.is_open():
            self.keep(hold, hold.term_ids, Protection.LEASE)

    def leave(self, hold: Hold) -> None:
        if hold not in self._named_by:
            return

        # After a commit inside the block, a mere read begins a transaction that nobody may ever end.
        is_finished = hold in self._ended_in and (self._has_only_read() or self._only_seems_open(hold))
        if self.is_open() and not is_finished:
            self.keep(hold, hold.term_ids, Protection.LEASE)

        self._named_by.discard(hold)
        self._ended_in.discard(hold)

    def watch_reads(self, hold: Hold) -> None:
        """Warns if the transaction may read data from before the lock."""
        if any(one._began_before(hold.grants[-1]) and one.is_repeatable_read() for one in self._group()):
            hold.locks.warn_once(
                f"a transaction began before it got the lock {hold.leases[0][0]!r}, and at REPEATABLE READ "
                "it may read older data and overwrite the last owner's writes; set isolation_level to READ "
                "COMMITTED, or begin the transaction inside the lock's block"
            )

    def keep(self, hold: Hold, terms: frozenset[TermId], protection: Protection) -> None:
        self.keep_grants(hold.grants)
        for grant in hold.grants:
            self._log[_Use(grant, terms, protection)] = None

    def keep_grants(self, grants: Iterable[Grant]) -> None:
        for grant in grants:
            self._grants.add(grant)
            grant.add_keeper(self)

            due = time.monotonic() + grant.idle_timeout * REFRESH_SHARE
            self._next_refresh = min(self._next_refresh, due)

    def give_up(self, grant: Grant) -> None:
        """For a grant that something else still needs, so that no release is due."""
        self._grants.discard(grant)
        grant.remove_keeper(self)

    def record_fence_after_block(self, term: TermId) -> None:
        for use in self._uses() if any(one._grants for one in self._group()) else ():
            if term in use.terms and use.grant.held.term.is_valid:
                self._log[_Use(use.grant, frozenset([term]), Protection.FENCE)] = None

    def record_write(self, row: RowId, is_fenced: bool) -> None:
        if self.is_open():
            self._log.setdefault(_RowWrite(row, is_fenced))

    def reject(self, row: RowId, stale: Stale) -> None:
        """If an ORM has changed the row before its token was checked, that change must not commit."""
        change = _RowWrite(row, is_fenced=False)
        if change in self._log and _RowWrite(row, is_fenced=True) not in self._log:
            advice = "the row was changed before that check, so call admit() first, or roll back after Stale"
            self._log[change] = Stale(_refusal(stale, advice), stale.token, stale.highest)

    def _wrap(self, name: str, around: Method) -> None:
        """Replaces a method of this one object."""
        own = vars(self._handle()).get(name)

        def wrapped(*args: object, **kwargs: object) -> object:
            handle = self._handle()
            method = own or partial(getattr(type(handle), name), handle)
            return around(method, *args, **kwargs)

        setattr(self._handle(), name, wrapped)

    def _around_end(self, end: Method, /, *args: object, **kwargs: object) -> object:
        try:
            return end(*args, **kwargs)
        finally:
            self._end(True)

    def _begin_savepoint(self, savepoint: object) -> None:
        self._savepoints[savepoint] = len(self._log)

    def _roll_back_to(self, savepoint: object) -> None:
        """The leases stay, for the rest of their blocks' writes. An unknown savepoint precedes the log."""
        while len(self._log) > self._savepoints.get(savepoint, 0):
            self._log.popitem()

    def _before_statement(self, sql: object) -> None:
        self._refresh()
        if not self._may_have_written and self.is_open():
            self._may_have_written = not only_reads(sql)

    def _refresh(self, *_: object) -> None:
        """The timeout also runs during a statement, which may wait for a row of the lease's next owner."""
        for one in self._group():
            if not one._grants or time.monotonic() < one._next_refresh:
                continue

            shortest = min((grant.idle_timeout for grant in one._grants.copy()), default=math.inf)
            one._next_refresh = time.monotonic() + shortest * REFRESH_SHARE

            for grant in one._grants.copy():
                # A forked child has no part in its parent's leases.
                with suppress(SimbaError):
                    grant.restart_idle_timeout()

    def _uses(self) -> list[_Use]:
        uses = []
        for one in self._group():
            uses += [use for use in one._log.copy() if isinstance(use, _Use) and use.grant in one._grants]
            for hold in one._named_by.copy():
                uses += [_Use(grant, hold.term_ids, Protection.LEASE) for grant in hold.grants]
        return uses

    def _check_commit(self) -> None:
        """Decides once for the group, because its first commit cannot be undone."""
        if self._is_checked:
            return

        group = self._group()
        for stale in (stale for one in group for stale in one._log.values() if stale):
            raise Stale(str(stale), stale.token, stale.highest)

        self._refresh()
        self._check_leases(self._uses())

        for one in group:
            one._is_checked = True

    def _check_leases(self, uses: list[_Use]) -> None:
        # A row stays locked from its first fence on, also under the later terms of that lock.
        fences = {term for use in uses if use.protection is Protection.FENCE for term in use.terms}
        first_fence = dict(sorted(fences, reverse=True))

        def is_fenced(use: _Use) -> bool:
            return all(first_fence.get(name, math.inf) <= token for name, token in use.terms)

        # Inside its block, a fenced write may commit after a loss: leaving the block reports that.
        needed = [use for use in uses if use.grant.left_by or use.protection is Protection.LEASE]
        unfenced = {use.grant for use in needed if not is_fenced(use)}

        try:
            for grant in unfenced:
                grant.held.term.ensure_valid()
                has_answered = self._wait(grant.confirm())
                self._refresh()
                if not has_answered:
                    break

            for grant in {use.grant for use in needed}:
                if grant in unfenced or not grant.is_freed_by_default():
                    grant.held.term.ensure_valid()
        except Lost as lost:
            advice = grant.advice_after_stop() if lost.reason == "stopped" else "run it again"
            raise Lost(_refusal(lost, advice), lost.name, lost.token, lost.reason) from None

    def _reset(self) -> list[_native.Operation[object]]:
        """Returns the releases of the leases that nobody needs any more."""
        self._log.clear()
        self._savepoints.clear()
        self._is_checked = False
        self._may_have_written = False
        self._ended_in = self._named_by.copy()

        releases = []
        while self._grants:
            with suppress(SimbaError):
                release = self._grants.pop().remove_keeper(self)
                if release:
                    releases.append(release)
        return releases

    def _end(self, may_wait: bool) -> None:
        """Reports no loss, because the caller would take a committed transaction for a failed one."""
        releases = self._reset()

        # A cancelled release continues. So all are sent together, and the last one is awaited.
        last = releases.pop() if releases and may_wait and not self._would_block_loop() else None
        for release in releases:
            release.cancel()

        if last:
            with suppress(SimbaError):
                self._wait(last)

    def _would_block_loop(self) -> bool:
        return asyncio._get_running_loop() is not None

    def _wait(self, operation: _native.Operation[T]) -> T | None:
        return wait_briefly(operation)


def _refusal(cause: SimbaError, advice: str) -> str:
    return f"the transaction was rolled back instead of committed: {cause}; {advice}"
