"""Reads the stacks on one thread, for all blocks and work of a process that wait for pool calls.

A reader holds the GIL. With one for each block, a burst of timeouts would stall the event loop.
"""

from __future__ import annotations

import logging
import os
import queue
import threading
import time
from collections.abc import Callable
from typing import TypeAlias

from ._pool_calls import PoolCall, pool_calls

_Condition: TypeAlias = Callable[[list[PoolCall]], bool]
_Wait: TypeAlias = tuple[_Condition, Callable[[], object]]

_MIN_PAUSE = 0.02
_MAX_PAUSE = 1
_CPU_SHARE = 0.03
"""Between those limits, the reader pauses for so long that it takes this share of a core."""

_readers: dict[int, queue.SimpleQueue[_Wait]] = {}
"""By process ID, because a forked child inherits no thread."""


def watch_pools(is_over: _Condition, finish: Callable[[], object]) -> None:
    """Calls `finish`, which must not block, once the calls in progress meet the condition."""
    waits = _readers.get(os.getpid())
    if waits is None:
        # A race leaves a spare reader. A lock could deadlock, because a finalizer may end a block.
        waits = queue.SimpleQueue()
        threading.Thread(target=_read, args=[waits], name="simba-handover", daemon=True).start()
        _readers[os.getpid()] = waits

    waits.put((is_over, finish))


def _read(added: queue.SimpleQueue[_Wait]) -> None:
    waits: set[_Wait] = set()

    while True:
        while not waits or not added.empty():
            waits.add(added.get())

        start = time.thread_time()
        try:
            _finish_waits(waits)
        except Exception:
            logging.getLogger("simba_lease").exception("cannot release a lease that waits for its threads")
            time.sleep(_MAX_PAUSE)

        pause = (time.thread_time() - start) / _CPU_SHARE
        time.sleep(min(max(pause, _MIN_PAUSE), _MAX_PAUSE))


def _finish_waits(waits: set[_Wait]) -> None:
    calls = pool_calls()
    for is_over, finish in waits.copy():
        if is_over(calls):
            waits.remove((is_over, finish))
            finish()
