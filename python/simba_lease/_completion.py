"""Defers an action until the caller's locks' blocks have ended, and their writes are committed."""

from __future__ import annotations

from collections.abc import Callable


class Completion:
    """One of the steps that the action waits for. A step that fails is never finished."""

    def __init__(self, action: Callable[[], object], steps: set[Completion] | None = None) -> None:
        self._action = action
        self._steps = set() if steps is None else steps
        self._steps.add(self)

    def further_step(self) -> Completion:
        return Completion(self._action, self._steps)

    def finish(self) -> None:
        self._steps.discard(self)
        if not self._steps:
            self._action()
