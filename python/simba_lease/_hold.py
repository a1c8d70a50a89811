"""One use of a lock or a semaphore."""

from __future__ import annotations

import asyncio
import threading

from . import _native


class Hold:
    def __init__(self, held: _native.Held | None) -> None:
        loop = asyncio._get_running_loop()
        self.held = held
        self.thread = threading.get_ident()
        self.task = loop and asyncio.current_task(loop)
