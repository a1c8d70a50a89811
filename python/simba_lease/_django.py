"""What the package does in a process that uses Django, even without `simba_lease.django`.

* Django opens a connection for each thread, and closes it at the end of a request. Work is no request, so
  its connections would stay open, and drain Django's pool.
* `save()` writes back every column that it has loaded, also a token that has risen since.
"""

from __future__ import annotations

import importlib
import sys
import warnings
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from typing import Any, cast


def django_db() -> Any:
    """Returns the module `django.db` if this process uses it, and otherwise `None`."""
    db = sys.modules.get("django.db")
    # Another thread may be in the middle of the import.
    return db if hasattr(db, "connections") and sys.modules["django.conf"].settings.configured else None


def is_in_transaction() -> bool:
    if not (db := django_db()):
        return False
    connections = db.connections.all(initialized_only=True)
    blocks = [block for connection in connections for block in getattr(connection, "atomic_blocks", ())]
    # Django's own test cases run in a transaction.
    return any(not getattr(block, "_from_testcase", False) for block in blocks)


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
    """Returns the field of an installed model that is stored in this column, or `None`."""
    apps = importlib.import_module("django.apps").apps
    models = apps.get_models() if apps.models_ready else ()
    fields = (field for model in models for field in model._meta.local_concrete_fields)
    return next((field for field in fields if _place(field) == (table, column)), None)


def table_name(field: Any) -> str:
    # Django has no schemas, so people write them into the name: '"billing"."account"'.
    return str(field.model._meta.db_table).replace('"', "").replace("`", "")


def _place(field: Any) -> tuple[str, str]:
    return table_name(field), field.column


_token_columns: set[tuple[str, str]] = set()


def watch_token_column(table: str, column: str) -> None:
    """From now on, `save()` in this process does not write an old token back to the column."""
    if (table, column) not in _token_columns:
        importlib.import_module("django.db.models.signals").pre_save.connect(_keep_token)
        _token_columns.add((table, column))


def saved_fields(instance: object, using: str | None) -> Any:
    """Applications also send `pre_save` and `post_save` themselves, with any arguments. That is no save."""
    is_save = using is not None and isinstance(instance, sys.modules["django.db.models"].Model)
    return cast(Any, instance)._meta.concrete_fields if is_save else ()


def _keep_token(
    instance: Any = None, using: str | None = None, update_fields: frozenset[str] | None = None, **_: object
) -> None:
    for field in saved_fields(instance, using):
        is_plain = _place(field) in _token_columns and not hasattr(field, "get_placeholder")
        if not is_plain or instance.pk is None or (update_fields and field.name not in update_fields):
            continue
        loaded = getattr(instance, field.attname) or 0
        rows = type(instance)._base_manager.using(using).filter(pk=instance.pk)
        if higher := rows.filter(**{f"{field.name}__gt": loaded}).values_list(field.name).first():
            setattr(instance, field.attname, higher[0])
            warnings.warn(
                f"save() would have lowered {field} from {higher[0]} to {loaded}, so that a stale owner is "
                "accepted; other processes still can; make it a simba_lease.django.TokenField",
                RuntimeWarning,
                stacklevel=5,
            )
