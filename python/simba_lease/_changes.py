"""The latest updates that a program has sent itself. What they have changed is not the work of a rival."""

from __future__ import annotations

import sys
from collections import deque
from collections.abc import Iterable, Mapping
from contextvars import ContextVar
from typing import Any, NamedTuple, TypeAlias

_MAX_CHANGES = 256
"""For each connection and each lock. Forgetting one can only cause a refusal."""

_MAX_BYTES = 4_000_000
"""The same for the values that they keep alive."""


class Acquire(NamedTuple):
    """Stands for a grant, and keeps nothing alive."""

    at: float
    caller: tuple[int, int]
    """The thread, and the `id` of the task."""


class Change(NamedTuple):
    """It is parsed only when an object differs from its row."""

    at: float
    sql: str
    parameters: Any
    locks: frozenset[Acquire]
    """Those under which it was sent."""
    source: Any
    """The `Save` of a Django instance, or a reference to the session whose objects have this change."""
    part: Part | None = None
    before: Mapping[str, object] = {}
    """For a save, the columns as its instance had loaded them."""
    size: int = 0


Changes: TypeAlias = deque[Change]


def new_changes() -> Changes:
    return deque(maxlen=_MAX_CHANGES)


def add_change(changes: Changes, change: Change) -> None:
    changes.append(change)

    if change.size > _MAX_BYTES / _MAX_CHANGES:
        while sum(one.size for one in changes.copy()) > max(_MAX_BYTES, change.size):
            changes.popleft()


def size_of(values: Iterable[object]) -> int:
    """It does not look into containers, because every update pays for it."""
    return sum(map(sys.getsizeof, values))


class Part:
    """The statements of a transaction that no rollback can separate."""

    is_open = True
    is_undone = False

    def end(self, is_committed: bool) -> None:
        self.is_open = False
        self.is_undone = not is_committed


class Save:
    """A call of Django's `save()`."""

    __slots__ = "loaded", "model", "part", "state"

    def __init__(self, instance: Any) -> None:
        self.model = instance.__class__
        self.state = instance._state
        self.loaded = instance._state.simba_loaded
        self.part: Part | None = None
        """That of its update, if that is in a transaction."""

    def size(self) -> int:
        """Of the loaded values, and of the copies of their containers."""
        if not self.loaded:
            return 0
        _, _, values, *rest = self.loaded
        return size_of(values) + (size_of(rest[0].values()) if rest else 0)


current_save: ContextVar[Save | None] = ContextVar("simba_lease.save", default=None)
