"""The exceptions. An invalid argument raises `ValueError` or `TypeError` instead."""

from typing import NamedTuple


class Owner(NamedTuple):
    """The process that holds a lease."""

    node: str
    host: str
    pid: int
    token: int | None
    address: str | None
    """What a leader gave as `advertise`. Only `Client.leader` reads it."""


class SimbaError(Exception):
    """The base class of Simba's exceptions. It is raised itself for errors without a more specific class."""


class Busy(SimbaError):
    """Somebody else held the lock, or all slots of the semaphore, until the wait was over."""

    def __init__(
        self, message: str = "", holder: tuple[str, str, int, int | None, str | None] | None = None
    ) -> None:
        super().__init__(message)
        self.holder: Owner | None = Owner(*holder) if holder else None


class Deadlock(SimbaError, RuntimeError):
    """A wait might never have ended, because the holder needs the caller. Roll back before you try again."""


class Lost(SimbaError):
    """The term has ended, or ends too soon for the next step. Another node may own the lease."""

    def __init__(self, message: str = "", name: str = "", token: int = 0, reason: str | None = None) -> None:
        super().__init__(message)
        self.name: str = name
        self.token: int = token
        self.reason: str | None = reason
        """Such as `deadline_passed` or `taken_over`; `None` if the term is valid but too short."""


class StoreDown(SimbaError):
    """The store failed, refused this client, or did not reply in time."""


class Closed(SimbaError):
    """The client is closed."""


class RunFailed(SimbaError):
    """A triggered run failed, or its leader was lost before it ended."""


class Stale(SimbaError):
    """A fenced write was rejected, because the row has accepted a higher token."""

    def __init__(self, message: str = "", token: int = 0, highest: int = 0) -> None:
        super().__init__(message)
        self.token: int = token
        self.highest: int = highest


class FenceError(SimbaError):
    """A fenced write failed for another reason than its token, such as a missing row."""
