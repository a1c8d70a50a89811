"""What the work gets: a term, a scheduled run or a partition."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import TypeAlias
from uuid import UUID

from . import _native
from ._wait import wait

Duration: TypeAlias = float | timedelta
"""A number of seconds, or a `timedelta`."""

Key: TypeAlias = str | bytes | int | UUID
"""Text is encoded as UTF-8. A number or a UUID is the same key as its text."""


def key_bytes(key: Key) -> bytes:
    if isinstance(key, bytes):
        return key
    if isinstance(key, str | int | UUID):
        return str(key).encode()
    raise TypeError(f"{key!r} is not a key; give a str, bytes, an int or a UUID")


def partition_of(key: Key, partitions: int) -> int:
    """Returns the partition that a key belongs to. Rust and the command compute the same one."""
    return _native.partition_of(key_bytes(key), partitions)


class Term(_native.Term):
    """One period in which this process owns a lease.

    A valid term says when to start a step. The process may pause after the check, so pass `token`
    with every write, and let the resource reject a lower one.
    """

    _loop: asyncio.AbstractEventLoop | None = None
    """The event loop of the task that a loss cancels."""

    def sleep(self, duration: Duration) -> None:
        """Blocks the thread for this time, and raises `Lost` as soon as the term ends."""
        if self._loop is not None and self._loop is asyncio._get_running_loop():
            raise RuntimeError("term.sleep() would block the event loop; await asyncio.sleep() instead")
        wait(self._sleep(duration))

    def __bool__(self) -> bool:
        """So that `while term:` cannot outlast the term."""
        return self.is_valid

    def __repr__(self) -> str:
        state = "valid" if self.is_valid else "ended"
        return f"<{type(self).__name__} {self.name!r} token={self.token} {state}>"


class Permit(Term):
    """The term of one slot of a semaphore. Tokens compare only within a slot."""

    slot: int
    """Counts from 0."""


@dataclass(frozen=True)
class Tick:
    """One run of a schedule."""

    term: Term
    planned: datetime
    """The scheduled time, in UTC. It is the same on every node, so it identifies the run."""
    missed: int = 0
    """How many scheduled times were skipped before this one."""
    manual: bool = False
    """Whether `simba trigger` started the run."""

    @property
    def token(self) -> int:
        return self.term.token


@dataclass(frozen=True)
class Partition:
    """One partition of a group, for as long as this process owns it."""

    term: Term
    index: int
    """Counts from 0."""
    count: int

    @property
    def token(self) -> int:
        return self.term.token

    def holds(self, key: Key) -> bool:
        """Whether a key belongs to this partition."""
        return partition_of(key, self.count) == self.index
