"""Finds the `save()` of an instance that is older than the caller's lock.

Django forgets what it has loaded, and has no signal for a reload. So this wraps four public methods.
"""

from __future__ import annotations

import functools
import importlib
from collections.abc import Callable, Collection, Iterator, Mapping
from typing import Any

from ._changes import Change, Save, current_save
from ._django import django_db, table_name
from ._django_loaded import (
    Loaded,
    fields_named,
    record_json_texts,
    record_loads,
    remember,
    undo_on_rollback,
    undo_rolled_back,
)
from ._grant import Grant
from ._hold import held_leases, writing_holds
from ._outdated import Overwrite, outdated
from ._transaction import checking_transactions
from ._values import has_changed, is_time_between


@functools.cache
def watch_instances() -> None:
    base = importlib.import_module("django.db.models.base")
    record_loads(base)
    record_json_texts()

    # A package such as django-model-utils may have put the original methods into a model already.
    for kind in set(_with_subclasses(base.Model)):
        for name, wrap in ("save_base", _saving), ("refresh_from_db", _refreshing):
            if name in vars(kind):
                method = getattr(kind, name)
                setattr(kind, name, functools.wraps(method)(wrap(method)))


def _with_subclasses(kind: Any) -> Iterator[type]:
    yield kind
    for subclass in kind.__subclasses__():
        yield from _with_subclasses(subclass)


def _saving(method: Callable[..., object]) -> Callable[..., object]:
    def save_base(instance: Any, /, *args: object, **kwargs: Any) -> object:
        state = instance._state
        if state.simba_undos:
            undo_rolled_back(state)

        loaded = state.simba_loaded
        names = kwargs.get("update_fields")
        if (held_leases or checking_transactions) and loaded and not state.adding:
            _refuse_outdated(instance, Loaded(*loaded), kwargs.get("using") or state.db, names)

        # One save passes here twice if a model has its own `save_base`.
        outer = current_save.get()
        save = outer if outer and outer.state is state else Save(instance)
        token = current_save.set(save)
        try:
            result = method(instance, *args, **kwargs)
        finally:
            current_save.reset(token)

        if save.part:
            undo_on_rollback(state, save.part, loaded)
        remember(instance, names, is_saved=True)
        return result

    return save_base


def _refreshing(method: Callable[..., object]) -> Callable[..., object]:
    def refresh_from_db(instance: Any, /, *args: Any, **kwargs: Any) -> object:
        if kwargs.get("fields") is not None:
            kwargs["fields"] = list(kwargs["fields"])

        # An earlier rollback must not undo this reload.
        undo_rolled_back(instance._state)
        result = method(instance, *args, **kwargs)
        remember(instance, args[1] if len(args) > 1 else kwargs.get("fields"), is_saved=False)
        return result

    return refresh_from_db


def _refuse_outdated(instance: Any, loaded: Loaded, alias: str, names: Collection[str] | None) -> None:
    grants = {grant for hold in writing_holds() if hold.checks_outdated for grant in hold.grants}
    for transaction in checking_transactions.copy():
        if transaction._handle() is django_db().connections[alias]:
            grants |= transaction.checking

    # A replica may lag behind the lock's last owner.
    is_from_replica = alias != instance._state.db
    is_old = any(is_from_replica or loaded.at < grant.acquired_at for grant in grants)
    if not is_old or (is_from_replica and not _is_replica(instance, alias)):
        return

    values = loaded.by_name()
    row = loaded.by_column(type(instance))
    if not _is_same_row(instance, row):
        return

    connection = django_db().connections[alias]
    fields = [
        field for field in fields_named(instance, names) if _is_replaced(field, instance, loaded, values)
    ]

    for field, stored in _stored_values(instance, connection, fields):
        name = field.attname
        if not has_changed(values[name], stored) or _is_own_conversion(field, loaded, values[name], stored):
            continue

        table = table_name(field).rpartition(".")[2]
        overwrite = Overwrite(table, field.column, values[name], stored, instance.__dict__[name], row)
        changes = _own_changes(instance, connection, grants, since=loaded.renewed_at.get(name, loaded.at))
        if not overwrite.is_safe(grants, changes):
            raise outdated(instance._meta.object_name, name, "refresh_from_db()")


def _is_same_row(instance: Any, row: Mapping[str, object]) -> bool:
    keys = getattr(instance._meta, "pk_fields", [instance._meta.pk])
    return instance.pk is not None and all(
        row.get(key.column) == getattr(instance, key.attname) for key in keys
    )


def _stored_values(instance: Any, connection: Any, fields: list[Any]) -> Iterator[tuple[Any, object]]:
    rows = instance._meta.base_manager.using(connection.alias).filter(pk=instance.pk).order_by()
    if connection.vendor == "mysql" and connection.in_atomic_block:
        # Only a locking read sees past a snapshot.
        rows = rows.select_for_update()

    for row in rows.values_list(*(field.attname for field in fields)) if fields else ():
        yield from zip(fields, row, strict=True)


def _is_replica(instance: Any, alias: str) -> bool:
    """Otherwise the save copies the instance to another database."""
    db = django_db()
    names = {db.connections.settings.get(one, {}).get("NAME") for one in (alias, instance._state.db)}
    return len(names) == 1 or bool(alias == db.router.db_for_write(type(instance), instance=instance))


def _is_replaced(field: Any, instance: Any, loaded: Loaded, values: Mapping[str, object]) -> bool:
    """Whether saving replaces the stored value, and the loaded one is known."""
    name = field.attname
    if name not in values or name not in instance.__dict__:
        return False
    if isinstance(values[name], dict | list) and name not in loaded.copies:
        return False

    kind = field.get_internal_type()
    is_computed = any(hasattr(one, "resolve_expression") for one in (values[name], instance.__dict__[name]))
    is_token = kind == "BigIntegerField" and hasattr(field, "get_placeholder")
    # Other packages have fields like those with `auto_now`.
    sets_itself = kind == "DateTimeField" and not type(field).pre_save.__module__.startswith("django.")
    return not (
        field.generated or is_computed or is_token or sets_itself or getattr(field, "auto_now", False)
    )


def _is_own_conversion(field: Any, loaded: Loaded, old: object, stored: object) -> bool:
    """A save may store another value than the instance has: the field's form of it, or a trigger's time."""
    if not (loaded.is_saved or field.attname in loaded.renewed_at):
        return False
    if old is not None and loaded.is_saved and is_time_between(stored, loaded.at - 1, loaded.at):
        return True
    return isinstance(old, str) and bool(field.get_prep_value(old) == field.get_prep_value(stored))


def _own_changes(instance: Any, connection: Any, grants: set[Grant], since: float) -> Iterator[Change]:
    transaction = vars(connection).get("_simba_transaction")
    sent = [*(transaction.changes if transaction else ())]
    sent += [change for grant in grants for change in grant.changes.copy()]

    for change in sent:
        if change.at < since or (change.part and change.part.is_undone):
            continue

        save = change.source
        before = Loaded(*save.loaded).by_column(save.model) if isinstance(save, Save) and save.loaded else {}
        yield change._replace(before=before) if _is_same_row(instance, before) else change
