"""The time limit of a scheduled run."""

from __future__ import annotations

import asyncio
import time
from contextlib import suppress
from datetime import timedelta

from ._term import Duration, Term
from .errors import Lost

TIMED_OUT = "timed_out"


def _seconds(duration: Duration) -> float:
    return duration.total_seconds() if isinstance(duration, timedelta) else duration


class LimitedTerm(Term):
    """The term as one run sees it: it ends at the run's time limit. The schedule keeps the lease."""

    _limit: float
    _end: float

    def _start(self, limit: float) -> None:
        self._limit, self._end = limit, time.monotonic() + limit

    def _left(self) -> float:
        return max(0.0, self._end - time.monotonic())

    def _timed_out(self) -> Lost:
        message = f'the run of "{self.name}" needs more than its time limit of {self._limit:g}s'
        return Lost(message, self.name, self.token, TIMED_OUT)

    @property
    def is_valid(self) -> bool:
        return super().is_valid and self._left() > 0

    @property
    def remaining(self) -> float:
        return min(super().remaining, self._left())

    @property
    def end_reason(self) -> str | None:
        return super().end_reason or (None if self._left() else TIMED_OUT)

    def ensure_valid(self, duration: Duration = 0) -> None:
        super().ensure_valid(duration)
        if self._left() <= _seconds(duration):
            raise self._timed_out()

    def sleep(self, duration: Duration) -> None:
        left = self._left()
        super().sleep(min(_seconds(duration), left))
        if left <= _seconds(duration):
            raise self._timed_out()

    async def ended(self) -> str | None:
        with suppress(TimeoutError):
            return await asyncio.wait_for(super().ended(), self._left())
        return TIMED_OUT
