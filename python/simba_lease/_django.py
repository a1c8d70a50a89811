"""What every client does in a process that uses Django. It never imports Django itself.

Django opens a connection for each thread, and closes it at the end of a request. Work is no request, so
its connections would stay open, and drain Django's pool.
"""

from __future__ import annotations

import sys
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from typing import Any


def django_db() -> Any:
    """Returns the module `django.db` if this process uses it, and otherwise `None`."""
    db = sys.modules.get("django.db")
    # Another thread may be in the middle of the import.
    return db if hasattr(db, "connections") and sys.modules["django.conf"].settings.configured else None


def _close_connections() -> None:
    if db := django_db():
        for connection in db.connections.all(initialized_only=True):
            # An async test case lends its own thread, which is in a transaction.
            if not connection.in_atomic_block:
                with suppress(db.Error):
                    connection.close()


@contextmanager
def closing_connections() -> Iterator[None]:
    """Closes the connections of this thread after the block."""
    try:
        yield
    finally:
        _close_connections()


@asynccontextmanager
async def closing_connections_async() -> AsyncIterator[None]:
    """Gives the block's queries a thread of their own, as for a request, and closes its connections."""
    if not django_db():
        yield
        return
    asgiref = sys.modules["asgiref.sync"]
    async with asgiref.ThreadSensitiveContext():
        try:
            yield
        finally:
            # While the interpreter exits, executors refuse work.
            with suppress(RuntimeError):
                await asgiref.sync_to_async(_close_connections)()
