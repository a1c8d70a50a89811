"""The methods of a client that return locks and semaphores."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Mapping
from typing import Any, ClassVar, Generic, NoReturn, TypeAlias, TypeVar, cast

from . import _native
from ._keys import Key, spellings
from ._lock import AsyncLock, Lock
from ._process import Session
from ._term import Duration, Permit, Term

_NO_KEY: Any = object()

_One = TypeVar("_One")
_All = TypeVar("_All")
_Slots = TypeVar("_Slots")


class _Locking(ABC, Generic[_One, _All, _Slots]):
    _lock_type: ClassVar[type[Lock[Any]]]

    @abstractmethod
    def _session(self) -> Session: ...

    def lock(
        self, name: str, *, key: Key | Callable[..., Key] = _NO_KEY, wait: Duration | None = None
    ) -> _One:
        """Returns a lock for `with`, `async with` or `acquire`, or to decorate a function.

        Args:
            key: Gives each key, such as an account number, a lock of its own that leaves nothing in the
                store. For a decorator, it may be a function of the decorated function's arguments.
            wait: Limits the wait: 0 tries once, and `None` waits for ever.
        """
        if callable(key):
            return cast(
                _One, self._computed(name, wait, key, lambda key: self.lock(name, key=key, wait=wait))
            )
        # `key=None` is an error: it would silently take another lock than the keys do.
        keys = [] if key is _NO_KEY else spellings(key)
        grant = _term if len(keys) < 2 else lambda held: Term(held.term_of(keys))
        return cast(_One, self._lock_type(self._session, name, keys, None, wait, grant))

    def lock_all(
        self, name: str, keys: Iterable[Key] | Callable[..., Iterable[Key]], *, wait: Duration | None = None
    ) -> _All:
        """Like `lock`, for all these keys or none. It gives the term of each key; one loss ends them all.

        Every caller acquires the keys in the same order, so opposite transfers cannot deadlock.
        """
        if not isinstance(keys, Iterable) and callable(keys):
            return cast(
                _All, self._computed(name, wait, keys, lambda keys: self.lock_all(name, keys, wait=wait))
            )
        if isinstance(keys, str | bytes):
            raise TypeError(f"{keys!r} is one key; give a list of keys")
        spelled: dict[Key, list[bytes]] = {}
        for key in keys:
            spelled.setdefault(key, []).extend(spellings(key))
        if not spelled:
            raise ValueError(f"lock_all({name!r}) got no keys, and would protect nothing; give at least one")

        def terms(held: _native.Held) -> dict[Key, Term]:
            return {key: Term(held.term_of(own)) for key, own in spelled.items()}

        every = sorted({spelling for own in spelled.values() for spelling in own})
        lock = self._lock_type(self._session, name, every, None, wait, terms)
        lock._key_count = len(spelled)
        return cast(_All, lock)

    def semaphore(self, name: str, slots: int, *, wait: Duration | None = None) -> _Slots:
        """Returns a lock that admits `slots` holders at a time. All nodes must give the same number."""
        return cast(_Slots, self._lock_type(self._session, name, [], slots, wait, _permit))

    def _computed(
        self, name: str, wait: Duration | None, key: Callable[..., object], lock_for: Callable[[Any], Any]
    ) -> Lock[Any]:
        def refuse() -> NoReturn:
            raise TypeError(f"the key of {name!r} is a function, so this lock can only decorate a function")

        lock = self._lock_type(refuse, name, [], None, wait, lambda _: refuse())
        lock._computed = key, lock_for
        return lock

    def __reduce__(self) -> NoReturn:
        raise TypeError("a client cannot be pickled; create it in a module that the other process imports")


def _term(held: _native.Held) -> Term:
    return Term(held.term)


def _permit(held: _native.Held) -> Permit:
    permit = Permit(held.term)
    permit.slot = held.slot or 0
    return permit


_Terms: TypeAlias = Mapping[Key, Term]


class Locking(_Locking[Lock[Term], Lock[_Terms], Lock[Permit]]):
    _lock_type = Lock


class AsyncLocking(_Locking[AsyncLock[Term], AsyncLock[_Terms], AsyncLock[Permit]]):
    _lock_type = AsyncLock
