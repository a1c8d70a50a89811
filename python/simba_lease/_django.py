"""What the package does in a process that uses Django, even without `simba_lease.django`.

Django opens a connection for each thread, and closes it at the end of a request. Work is no request, so its
connections would stay open, and drain Django's pool.
"""

from __future__ import annotations

import importlib
import sys
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from functools import cache
from typing import Any, cast

from .errors import FenceError


def django_db() -> Any:
    """Returns the module `django.db` if this process uses it, and otherwise `None`."""
    db = sys.modules.get("django.db")
    # Another thread may be in the middle of the import.
    return db if hasattr(db, "connections") and sys.modules["django.conf"].settings.configured else None


def own_connection(connection: Any) -> Any:
    """`django.db.connection` stands for another connection in each thread."""
    return connection if hasattr(type(connection), "vendor") else django_db().connections[connection.alias]


def usable_connection(connection: Any) -> Any:
    """A decorator names the connection of the thread that imported it, which no other thread may use."""
    connection = own_connection(connection)
    try:
        connection.validate_thread_sharing()
    except django_db().DatabaseError:
        if connection.alias in django_db().connections:
            return django_db().connections[connection.alias]
    return connection


def _close_connections(only_broken: bool = False) -> None:
    if db := django_db():
        for connection in db.connections.all(initialized_only=True):
            # An async test case lends its own thread, which is in a transaction.
            if not connection.in_atomic_block and (not only_broken or _is_broken(connection)):
                with suppress(db.Error):
                    connection.close()


def _is_broken(connection: Any) -> bool:
    return connection.connection is not None and connection.errors_occurred and not connection.is_usable()


@contextmanager
def closing_connections(only_broken: bool = False) -> Iterator[None]:
    """Closes the connections of this thread after the block."""
    try:
        yield
    finally:
        _close_connections(only_broken)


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


def model_field(table: str, column: str) -> Any:
    """Returns the field of a model that is stored in this column, or `None`."""
    apps = importlib.import_module("django.apps").apps
    models = [model for app in list(apps.all_models.values()) for model in app.values()]
    fields = (field for model in models for field in model._meta.local_concrete_fields)
    return next((field for field in fields if _place(field) == (table, column)), None)


def table_name(field: Any) -> str:
    # Django has no schemas, so people write them into the name: '"billing"."account"'.
    return str(field.model._meta.db_table).replace('"', "").replace("`", "")


def _place(field: Any) -> tuple[str, str]:
    return table_name(field), field.column


@cache
def check_token_column(table: str, column: str) -> None:
    """`save()` writes back every column that it has loaded, also a token that has risen since."""
    field = model_field(table, column)
    if field and not hasattr(field, "get_placeholder"):
        raise FenceError(
            f"{field} cannot fence its row, because any save() may write an old token back; make it a "
            "simba_lease.django.TokenField"
        )


def saved_fields(instance: object, using: str | None) -> Any:
    """Applications also send `post_save` themselves, with any arguments. That is no save."""
    is_save = using is not None and isinstance(instance, sys.modules["django.db.models"].Model)
    return cast(Any, instance)._meta.concrete_fields if is_save else ()
