"""Limits the waits of a transaction that keeps a lock, so that a deadlock has one victim.

Neither the store nor the database sees such a deadlock whole. Releasing a stuck lock would fail both sides,
because its rows stay locked. So a wait fails instead, and its rollback lets the other side commit.

Both sides usually begin to wait at the same moment, so their limits must differ. Of two transactions that
want each other's lock, one wants a lock that sorts before its own, and that one gives up first. A wait for a
row comes next, and any other wait last.
"""

from __future__ import annotations

import math
import time
from collections.abc import Iterator
from typing import Any

from ._database import execute_on_driver
from ._grant import Grant, Lease, describe
from ._hold import Hold
from ._sql import never_waits, rolls_back
from .errors import Deadlock

# The limits, in lease durations.
_FOR_LOWER_LOCK = 1
_FOR_ROW = 1.25
_FOR_ANY_LOCK = 2

_SPREAD = 0.15
"""The share by which limits differ with the lock, for rings in which the order leaves several sides equal."""

# The program's own limit stays. MySQL and SQLite have one by default.
_SET_ROW_LIMIT = "select set_config('lock_timeout', '{}', true) where current_setting('lock_timeout') = '0'"

_POSTGRES_TIMEOUT = "55P03"
_MYSQL_TIMEOUT = 1205


class LockWait:
    """A wait for a lock, for which the program has set no limit."""

    def __init__(self, hold: Hold, missing: list[Lease], slots: int) -> None:
        self._hold = hold
        self._missing = missing
        self._slots = slots
        self._began_at = time.monotonic()
        self._next_check = hold.locks.lease

    def check(self) -> float:
        """Raises `Deadlock`, or returns the seconds until the next check. The waiter itself must call it."""
        waited = time.monotonic() - self._began_at
        if waited < self._next_check:
            return self._next_check - waited

        limit, reason = min(self._limits(), default=(math.inf, ""))
        limit *= 1 + _SPREAD * (hash(self._missing[0]) % 1000) / 1000
        if waited >= limit:
            raise Deadlock(f"gave up waiting for {describe(self._missing)} after {waited:.0f}s: {reason}")

        self._next_check = min(limit, waited + self._hold.locks.lease)
        return self._next_check - waited

    def _limits(self) -> Iterator[tuple[float, str]]:
        hold = self._hold
        first_wanted = min(map(_order, self._missing))

        for grant in set(hold.locks.kept_grants()):
            # A transaction of the same thread or task cannot commit either, even if it is not the block's.
            if grant.left_by == hold.flow() or grant.is_kept_for(hold):
                is_lower = first_wanted <= max(map(_order, grant.leases))
                yield (
                    grant.wait_unit * (_FOR_LOWER_LOCK if is_lower else _FOR_ANY_LOCK),
                    f"{_keeps(grant)}; take the keys together with lock_all, or set wait= to wait longer",
                )

        # As when the waiters occupy all threads of a pool, and the owner needs one for its commit.
        for lease in self._missing:
            kept = hold.locks.kept_grants_of(lease)
            if sum(grant.is_idle() and not grant.has_timeout for grant in kept) >= self._slots:
                yield (
                    hold.locks.lease * _FOR_ANY_LOCK,
                    "it is kept for an idle transaction of this process, which may be waiting for this "
                    "caller; commit that transaction sooner, or set wait= to wait longer",
                )


class RowWaits:
    """The waits for rows of one transaction, from the moment that it keeps a lock."""

    _is_limited = False
    _began_at = math.inf

    def __init__(self, kept: Grant, is_postgres: bool) -> None:
        self._kept = kept
        self._is_postgres = is_postgres

    def begin(self, connection: object, sql: object) -> None:
        """Call it before each statement. A commit counts, because it checks deferred constraints."""
        if rolls_back(sql):
            # That may undo the setting.
            self._is_limited = False
        elif self._is_postgres and not self._is_limited and not never_waits(sql):
            self._set_limit(connection)

        self._began_at = time.monotonic()

    def _set_limit(self, connection: object) -> None:
        milliseconds = min(math.ceil(self._kept.wait_unit * _FOR_ROW * 1000), 2**31 - 1)
        execute_on_driver(connection, _SET_ROW_LIMIT.format(milliseconds))
        self._is_limited = True

    def raise_if_deadlock(self, error: Exception) -> None:
        """An earlier error is the program's own concern, as that of `nowait` or of a shorter limit."""
        waited = time.monotonic() - self._began_at
        if waited >= self._kept.wait_unit and _is_row_timeout(getattr(error, "orig", error.__cause__)):
            raise Deadlock(
                f"gave up waiting for a row after {waited:.0f}s: {_keeps(self._kept)}; take the lock before "
                "the rows in every transaction, or raise the database's lock timeout to wait longer"
            ) from error


def _keeps(grant: Grant) -> str:
    return (
        f"this transaction keeps the lock {describe(grant.leases)}, for which the holder may be waiting; "
        "roll back, and run it again"
    )


def _order(lease: Lease) -> tuple[str, bytes]:
    name, key = lease
    return name, key if isinstance(key, bytes) else b""


def _is_row_timeout(cause: Any) -> bool:
    """`cause` is the driver's exception."""
    state = getattr(cause, "sqlstate", None) or getattr(cause, "pgcode", None)
    return state == _POSTGRES_TIMEOUT or getattr(cause, "args", ())[:1] == (_MYSQL_TIMEOUT,)
