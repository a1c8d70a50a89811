"""What a Django instance has last seen of its row. Django forgets that, so Simba keeps it in `_state`."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from time import monotonic
from typing import Any, NamedTuple, TypeAlias

from ._changes import Part
from ._values import frozen, thawed

Record: TypeAlias = tuple[Any, ...]
"""The fields of a `Loaded`, which takes too long to make for every row. Empty for an unknown instance."""

_CONTAINERS = "JSONField", "ArrayField", "HStoreField"
_NO_COPIES: Mapping[str, object] = {}


class _Unpickled(tuple[Any, ...]):
    __slots__ = ()

    def __reduce__(self) -> tuple[object, ...]:
        """A pickle, as in a cache, does not grow, and can be read without Simba."""
        return tuple, ()


class Loaded(NamedTuple):
    at: float
    names: Any
    values: Any
    copies: Mapping[str, object]
    """Of the values that can be changed in place."""
    is_saved: bool = False
    renewed_at: Mapping[str, float] = {}
    """The fields that it has since saved or reloaded by name."""

    def by_name(self) -> dict[str, object]:
        values = dict(zip(self.names, self.values, strict=False))
        return values | {name: thawed(copy) for name, copy in self.copies.items()}

    def by_column(self, model: Any) -> dict[str, object]:
        values = self.by_name()
        fields = model._meta.concrete_fields
        return {field.column: values[field.attname] for field in fields if field.attname in values}


class _ContainerNames(dict[Any, list[str]]):
    def __missing__(self, model: Any) -> list[str]:
        fields = model._meta.concrete_fields
        self[model] = [field.attname for field in fields if field.get_internal_type() in _CONTAINERS]
        return self[model]


_containers = _ContainerNames()


def loading(load: Callable[..., Any]) -> Callable[..., object]:
    def from_db(cls: type[Any], /, db: str, field_names: Any, values: Any, **options: object) -> object:
        # Passing on no options takes longer than this test.
        if options:
            instance = load(cls, db, field_names, values, **options)
        else:
            instance = load(cls, db, field_names, values)

        copies = _copies(instance) if _containers[cls] else _NO_COPIES
        instance._state.simba_loaded = _Unpickled((monotonic(), field_names, values, copies))
        return instance

    return from_db


def record_of(state: Any) -> Record:
    """It first forgets the saves that were rolled back."""
    if undos := getattr(state, "simba_undos", ()):
        state.simba_loaded = next((old for part, old in undos if part.is_undone), state.simba_loaded)
        state.simba_undos = _Unpickled([(part, old) for part, old in undos if part.is_open])
    return getattr(state, "simba_loaded", ())


def undo_on_rollback(state: Any, part: Part, old: Record) -> None:
    """It follows the first and the latest save of a transaction."""
    undos = getattr(state, "simba_undos", ())
    if not (undos and undos[-1][0] is part):
        state.simba_undos = _Unpickled((*undos[:1], (part, old)))


def remember(instance: Any, names: Collection[str] | None, is_saved: bool) -> None:
    """The instance has saved or reloaded these fields, or all."""
    state = instance._state
    now = monotonic()
    copies = _copies(instance) if _containers[type(instance)] else _NO_COPIES

    if names is None:
        # Every `save()` pays for this, so it does not search the fields.
        values = instance.__dict__.copy()
        del values["_state"]
        state.simba_loaded = _Unpickled((now, values, values.values(), copies, is_saved))
        return

    old = Loaded(*getattr(state, "simba_loaded", ()) or (now, (), (), _NO_COPIES))
    renewed = {field.attname: instance.__dict__[field.attname] for field in fields_of(instance, names)}
    values = dict(zip(old.names, old.values, strict=False)) | renewed
    copies = {**old.copies, **{name: copies[name] for name in copies.keys() & renewed}}
    renewed_at = {**old.renewed_at, **dict.fromkeys(renewed, now)}

    state.simba_loaded = _Unpickled((old.at, values, values.values(), copies, old.is_saved, renewed_at))


def fields_of(instance: Any, names: Collection[str] | None) -> list[Any]:
    """Leaves out those that are deferred."""
    present = instance.__dict__
    return [
        field
        for field in instance._meta.concrete_fields
        if field.attname in present and (names is None or field.name in names or field.attname in names)
    ]


def _copies(instance: Any) -> dict[str, object]:
    values = instance.__dict__
    return {name: frozen(values[name]) for name in _containers[type(instance)] if name in values}
