"""What a Django instance has last seen of its row. Django forgets that, so Simba keeps it in `_state`."""

from __future__ import annotations

import importlib
import json
from collections.abc import Collection, Mapping
from functools import lru_cache, wraps
from time import monotonic
from typing import Any, NamedTuple, TypeAlias

from ._changes import Part
from ._values import copy_of, value_of

Record: TypeAlias = tuple[Any, ...]
"""The fields of a `Loaded`, which takes too long to make for every row. Empty for an unknown instance."""

_CONTAINERS = "JSONField", "ArrayField", "HStoreField"

_decoded: dict[str, tuple[object, str]] = {}
"""The latest value of each name of a `JSONField`, with its text. Django makes the instance next."""


class _Unpickled(tuple[Any, ...]):
    __slots__ = ()

    def __reduce__(self) -> tuple[object, ...]:
        """A pickle, as in a cache, does not grow, and can be read without Simba."""
        return tuple, ()


class Loaded(NamedTuple):
    at: float
    names: Any
    values: Any
    copies: dict[str, object] = {}  # noqa: RUF012
    """Of the values that can be changed in place."""
    is_saved: bool = False
    renewed_at: dict[str, float] = {}  # noqa: RUF012
    """The fields that it has since saved or reloaded by name."""

    def by_name(self) -> dict[str, object]:
        values = dict(zip(self.names, self.values, strict=False))
        return values | {name: value_of(copy) for name, copy in self.copies.items()}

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


def record_loads(base: Any) -> None:
    """`base` is the module of `Model`."""
    load = base.Model.from_db.__func__

    def from_db(cls: type[Any], /, db: str, field_names: Any, values: Any, **options: object) -> object:
        # Passing on no options takes longer than this test.
        if options:
            instance = load(cls, db, field_names, values, **options)
        else:
            instance = load(cls, db, field_names, values)

        if containers := _containers[cls]:
            copies = _copies_of(instance.__dict__, containers, is_saved=False)
            instance._state.simba_loaded = _Unpickled((monotonic(), field_names, values, copies))
        else:
            instance._state.simba_loaded = _Unpickled((monotonic(), field_names, values))
        return instance

    base.ModelState.simba_loaded = base.ModelState.simba_undos = ()
    base.Model.from_db = classmethod(from_db)


def record_json_texts() -> None:
    """The text that a value came from is a copy that costs nothing to make."""
    module = importlib.import_module("django.db.models.fields.json")
    kind, convert = module.JSONField, module.JSONField.from_db_value
    # `json.loads` without its search for surrounding whitespace. That saves what the record costs.
    decode = json.JSONDecoder().raw_decode

    @wraps(convert)
    def from_db_value(field: Any, value: Any, expression: object, connection: object) -> object:
        if type(field) is kind and field.decoder is None and type(value) is str and value[:1] in "{[":
            try:
                decoded, end = decode(value)
            except json.JSONDecodeError:
                end = None

            if end == len(value):
                _decoded[field.name] = decoded, value
                return decoded

        return convert(field, value, expression, connection)

    # Another package may have replaced Django's decoding.
    if getattr(convert, "__globals__", None) is vars(module) and module.json is json:
        kind.from_db_value = from_db_value


def _copies_of(values: Mapping[str, object], names: list[str], is_saved: bool) -> dict[str, object]:
    copies = {}
    for name in names:
        if is_saved:
            # The value may have changed since.
            _decoded.pop(name, None)

        if name in values:
            # The text may be that of another thread or model.
            latest = _decoded.get(name)
            copies[name] = latest[1] if latest and latest[0] is values[name] else copy_of(values[name])
    return copies


def undo_rolled_back(state: Any) -> None:
    """Forgets the saves that were rolled back."""
    undos = state.simba_undos
    state.simba_loaded = next((old for part, old in undos if part.is_undone), state.simba_loaded)
    state.simba_undos = _Unpickled([(part, old) for part, old in undos if part.is_open])


def undo_on_rollback(state: Any, part: Part, old: Record) -> None:
    """It follows the first and the latest save of a transaction."""
    undos = state.simba_undos
    if not (undos and undos[-1][0] is part):
        state.simba_undos = _Unpickled((*undos[:1], (part, old)))


def remember(instance: Any, names: Collection[str] | None, is_saved: bool) -> None:
    """The instance has saved or reloaded these fields, or all."""
    state = instance._state
    now = monotonic()
    containers = _containers[instance.__class__]

    if names is None:
        # Every `save()` pays for this, so it does not search the fields.
        values = instance.__dict__.copy()
        del values["_state"]
        copies = _copies_of(values, containers, is_saved) if containers else {}
        state.simba_loaded = _Unpickled((now, values, values.values(), copies, is_saved))
        return

    old = Loaded(*state.simba_loaded or (now, (), ()))
    present = instance.__dict__
    renewed = {
        name: present[name] for name in _attnames(instance.__class__, frozenset(names)) if name in present
    }
    values = dict(zip(old.names, old.values, strict=False)) | renewed
    renewed_at = old.renewed_at | dict.fromkeys(renewed, now)
    copies = old.copies | _copies_of(renewed, containers, is_saved) if containers else old.copies

    state.simba_loaded = _Unpickled((old.at, values, values.values(), copies, old.is_saved, renewed_at))


@lru_cache(maxsize=1024)
def _attnames(model: Any, names: frozenset[str]) -> list[str]:
    return [field.attname for field in fields_named(model, names)]


def fields_named(model: Any, names: Collection[str] | None) -> list[Any]:
    fields = model._meta.concrete_fields
    return [field for field in fields if names is None or field.name in names or field.attname in names]
