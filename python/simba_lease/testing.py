"""For tests of your own code: terms that you can end, without a server."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Self, TypeVar

from . import _native
from ._client import AsyncClient, BaseClient, Client
from ._process import this_process
from ._term import Partition, Term, Tick
from ._wait import wait

__all__ = ["Cluster", "lose", "partition", "term", "tick"]

_ClientT = TypeVar("_ClientT", bound=BaseClient)


class Cluster:
    """Clients that share one store in this process, on the real clock. `with` closes them."""

    def __init__(self) -> None:
        self._store = _native.MemoryStore()
        self._clients: list[BaseClient] = []

    def client(self, node: str | None = None, *, advertise: str | None = None) -> Client:
        return self._add(Client, node, advertise)

    def async_client(self, node: str | None = None, *, advertise: str | None = None) -> AsyncClient:
        return self._add(AsyncClient, node, advertise)

    def _add(self, kind: type[_ClientT], node: str | None, advertise: str | None) -> _ClientT:
        # A breakpoint loses no term, and a client soon notices `expire`.
        client = kind("memory:", lease=3600, renew=0.02, node=node, advertise=advertise)
        settings, store = client._settings, self._store
        client._connect = lambda: store.connect(settings)
        self._clients.append(client)
        return client

    def expire(self, term: Term) -> None:
        """Takes the lease away from a term, and returns when the term is invalid."""
        if self._store.force_release(term):
            wait(term._revoked())
        elif term.is_valid:
            raise ValueError(f"{term!r} is not a term of this cluster")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for client in self._clients:
            if session := this_process().sessions.get(client):
                # Work that ignores its term would keep a wait for the close up for an hour.
                session.native.close().cancel()
                del this_process().sessions[client]


def term() -> Term:
    """Returns a term that is valid until `lose`. Each has a higher token than the one before."""
    return Term(_native.new_term())


def lose(term: Term) -> None:
    """Ends a term of `term`, `tick` or `partition`."""
    _native.lose(term)


def tick(planned: datetime | None = None) -> Tick:
    """Returns the argument of a scheduled run, by default for now."""
    return Tick(term(), planned or datetime.now(UTC))


def partition(index: int, count: int) -> Partition:
    """Returns the argument of a partition's work."""
    return Partition(term(), index, count)
