"""The state of a client at one point in time."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Literal

from . import _native


@dataclass(frozen=True)
class ElectionView:
    """One lease that a client holds or competes for."""

    role: Literal["candidate", "leader", "handing_over", "draining", "cooling_down"]
    leads: bool
    """Whether its term was valid."""
    token: int | None


@dataclass(frozen=True)
class Snapshot:
    """The state of a client in this process. Use it for health checks, and a term to guard work."""

    node: str
    status: Literal["opening", "live", "suspended", "closed"]
    """That of the session. It is `suspended` if the last keep-alive failed, and the deadline lies ahead."""
    session_id: str | None
    remaining: float
    """The seconds until the deadline, or 0 without a session."""
    elections: dict[str, ElectionView]
    """By the name of the lease."""


def snapshot_of(client: _native.Client) -> Snapshot:
    fields = client.snapshot()
    fields["elections"] = {name: ElectionView(**view) for name, view in fields["elections"].items()}
    return Snapshot(**fields)
