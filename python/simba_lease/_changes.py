"""The latest updates that a program has sent itself. What they have changed is not the work of a rival."""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping
from contextvars import ContextVar
from typing import Any, NamedTuple, TypeAlias

_MAX_CHANGES = 256
"""For each connection and each lock. Forgetting one can only cause a refusal."""


class Change(NamedTuple):
    """It is parsed only when an object differs from its row."""

    at: float
    sql: str
    parameters: Any
    was_locked: bool
    source: Any
    """The `Save` of a Django instance, or a reference to the session whose objects have this change."""
    part: Part | None = None
    before: Mapping[str, object] = {}
    """For a save, the columns as its instance had loaded them."""


Changes: TypeAlias = deque[Change]


def new_changes() -> Changes:
    return deque(maxlen=_MAX_CHANGES)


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


current_save: ContextVar[Save | None] = ContextVar("simba_lease.save", default=None)
