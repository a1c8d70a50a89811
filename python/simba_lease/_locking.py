"""The methods of a client that return locks and semaphores."""

from __future__ import annotations

from abc import ABC, abstractmethod
from typing import Any

from . import _native
from ._lock import Lock
from ._process import Session
from ._term import Duration, Key, Permit, Term, key_bytes

_NO_KEY: Any = object()


class Locking(ABC):
    @abstractmethod
    def _session(self) -> Session: ...

    def lock(self, name: str, *, key: Key = _NO_KEY, wait: Duration | None = None) -> Lock[Term]:
        """Returns a lock for `with` or `async with`.

        With a `key`, such as an account number, each key has a lock of its own that leaves nothing in the
        store. `wait` limits the wait: 0 tries once, and `None` waits for ever.
        """
        # `key=None` is an error: it would silently take another lock than the keys do.
        encoded = None if key is _NO_KEY else key_bytes(key)
        return Lock(self._session, _native.Lock(name, encoded, None, wait), Term)

    def semaphore(self, name: str, slots: int, *, wait: Duration | None = None) -> Lock[Permit]:
        """Returns a lock that admits `slots` holders at a time. All nodes must give the same number."""
        return Lock(self._session, _native.Lock(name, None, slots, wait), Permit)


class AsyncLocking(Locking):
    pass
