"""Refuses the `save()` of an instance that is older than the caller's lock, if its row has changed since.

Django forgets what it has loaded, and has no signal for a reload. So this wraps four public methods.
"""

from __future__ import annotations

import functools
import importlib
import time
from collections.abc import Callable, Collection
from typing import Any

from ._django import django_db
from ._hold import writing_holds
from ._outdated import has_changed, outdated


class _Loaded(tuple[float, Any, Any]):
    """The time at which an instance got its values, their names, and those values."""

    __slots__ = ()

    def __reduce__(self) -> tuple[object, ...]:
        """A pickle, as in a cache, does not grow, and can be read without Simba."""
        return tuple, ()


@functools.cache
def watch_instances() -> None:
    models = importlib.import_module("django.db.models")
    model, load = models.Model, models.Model.from_db.__func__

    def from_db(cls: type[Any], /, db: str, field_names: Any, values: Any, **options: object) -> object:
        instance = load(cls, db, field_names, values, **options)
        instance._state.simba_loaded = _Loaded((time.monotonic(), field_names, values))
        return instance

    model.from_db = classmethod(from_db)
    _wrap(model, "save_base", _around_save)
    _wrap(model, "refresh_from_db", _around_refresh)
    _wrap(models.QuerySet, "update", _around_update)


def _wrap(kind: type, name: str, around: Callable[..., object]) -> None:
    method = getattr(kind, name)
    setattr(kind, name, functools.wraps(method)(lambda *args, **kwargs: around(method, *args, **kwargs)))


def _around_save(save: Callable[..., None], instance: Any, /, *args: object, **kwargs: Any) -> None:
    if kwargs.get("using") == instance._state.db and not instance._state.adding:
        _refuse_outdated(instance, kwargs.get("update_fields"))

    save(instance, *args, **kwargs)
    _remember(instance, kwargs.get("update_fields"))


def _around_refresh(
    refresh: Callable[..., None],
    instance: Any,
    /,
    using: object = None,
    fields: Any = None,
    *args: object,
    **kwargs: object,
) -> None:
    fields = None if fields is None else list(fields)
    refresh(instance, using, fields, *args, **kwargs)
    _remember(instance, fields)


def _around_update(update: Callable[..., int], rows: Any, /, **values: object) -> int:
    count = update(rows, **values)
    _own_updates(rows.db)[rows.model._meta.concrete_model] = time.monotonic()
    return count


def _own_updates(alias: str) -> dict[type, float]:
    """When the caller last changed each model without an instance. The newer value may then be its own."""
    updates: dict[type, float] = vars(django_db().connections[alias]).setdefault("_simba_updated_at", {})
    return updates


def _fields(instance: Any, names: Collection[str] | None) -> list[Any]:
    fields = (field for field in instance._meta.concrete_fields if field.attname in vars(instance))
    return [field for field in fields if names is None or field.name in names or field.attname in names]


def _loaded(instance: Any) -> tuple[float, dict[str, object]]:
    loaded_at, names, values = getattr(instance._state, "simba_loaded", ()) or (time.monotonic(), (), ())
    return loaded_at, dict(zip(names, values, strict=False))


def _remember(instance: Any, names: Collection[str] | None) -> None:
    if names is None:
        # Every `save()` pays for this, so it does not search the fields.
        loaded_at, loaded = time.monotonic(), vars(instance).copy()
        del loaded["_state"]
    else:
        loaded_at, loaded = _loaded(instance)
        loaded |= {field.attname: vars(instance)[field.attname] for field in _fields(instance, names)}

    instance._state.simba_loaded = _Loaded((loaded_at, loaded, loaded.values()))


def _refuse_outdated(instance: Any, names: Collection[str] | None) -> None:
    if not (holds := writing_holds()):
        return

    meta, alias = instance._meta, instance._state.db
    loaded_at, loaded = _loaded(instance)
    is_older = any(loaded_at < hold.grants[-1].acquired_at for hold in holds)
    is_same_row = instance.pk is not None and loaded.get(meta.pk.attname) == instance.pk
    if not (is_older and is_same_row) or _own_updates(alias).get(meta.concrete_model, 0) > loaded_at:
        return

    fields = (field for field in _fields(instance, names) if field.attname in loaded)
    written = [field.attname for field in fields if _is_replaced(field, instance, loaded[field.attname])]
    rows = meta.base_manager.using(alias).filter(pk=instance.pk).order_by()

    connection = django_db().connections[alias]
    if connection.vendor == "mysql" and connection.in_atomic_block:
        # Only a locking read sees past a snapshot.
        rows = rows.select_for_update()

    for row in rows.values(*written) if written else ():
        for name, stored in row.items():
            if has_changed(loaded[name], stored):
                raise outdated(meta.object_name, name, "refresh_from_db()")


def _is_replaced(field: Any, instance: Any, loaded: object) -> bool:
    """Whether saving replaces the stored value, and `loaded` cannot have been changed in place."""
    is_computed = field.generated or hasattr(vars(instance)[field.attname], "resolve_expression")
    is_token = hasattr(field, "get_placeholder")
    return not (
        is_computed or is_token or getattr(field, "auto_now", False) or isinstance(loaded, dict | list)
    )
