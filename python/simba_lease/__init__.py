"""Leader election, distributed locks and run-once schedules on the database that you already have.

import simba_lease as simba

client = simba.Client("postgres://app@db/app")
with client.lock("import", wait=5) as term:
    term.ensure_valid(2)
    write(token=term.token)
"""

from . import testing
from ._client import AsyncClient, Client
from ._fence import FencedTable
from ._jobs import Alert, Job, OwedList, OwedTime, Run
from ._keys import Key
from ._lock import AsyncLock, Lock
from ._native import VERSION as __version__
from ._settings import StoreUrl
from ._snapshot import ElectionView, Snapshot
from ._term import Duration, Partition, Permit, Term, Tick, partition_of
from ._work import Worker
from .errors import Busy, Closed, Deadlock, FenceError, Lost, Owner, RunFailed, SimbaError, Stale, StoreDown

__all__ = [
    "Alert",
    "AsyncClient",
    "AsyncLock",
    "Busy",
    "Client",
    "Closed",
    "Deadlock",
    "Duration",
    "ElectionView",
    "FenceError",
    "FencedTable",
    "Job",
    "Key",
    "Lock",
    "Lost",
    "OwedList",
    "OwedTime",
    "Owner",
    "Partition",
    "Permit",
    "Run",
    "RunFailed",
    "SimbaError",
    "Snapshot",
    "Stale",
    "StoreDown",
    "StoreUrl",
    "Term",
    "Tick",
    "Worker",
    "__version__",
    "partition_of",
    "testing",
]
