"""Finds the objects of a SQLAlchemy session whose write would replace a value that they have not seen."""

from __future__ import annotations

import sys
from collections import defaultdict
from collections.abc import Container, Iterable, Mapping
from typing import Any, NamedTuple

from ._hold import Locks

_ROWS_PER_QUERY = 500


class MappedRow(NamedTuple):
    table: str
    key_column: str
    key: str

    def states(self, session: Any) -> list[Any]:
        """Returns those of the session's objects that have loaded this row."""
        return [state for state in session.identity_map.all_states() if self._is_loaded_in(state)]

    def _is_loaded_in(self, state: Any) -> bool:
        loaded = (one for one in state.mapper.column_attrs if one.key in state.dict)
        keys = (state.dict[one.key] for one in loaded if any(map(self._is_key, one.columns)))
        return self.key in map(str, keys)

    def _is_key(self, column: Any) -> bool:
        table = getattr(getattr(column, "table", None), "name", None)
        return table == self.table and column.name == self.key_column


def changed_states(session: Any) -> list[Any]:
    return [sys.modules["sqlalchemy"].inspect(changed) for changed in session.dirty]


def loaded_values(state: Any, written: Container[str] = ()) -> dict[str, object]:
    """Returns what an object has loaded for the attributes that it changes, or that are `written`."""
    loaded = {}
    for one in state.mapper.column_attrs:
        history = state.attrs[one.key].history
        is_written = one.key in written or one.columns[0].name in written
        if values := history.deleted or (is_written and history.unchanged):
            loaded[one.key] = values[0]
    return loaded


def outdated_classes(session: Any, loaded: Mapping[Any, dict[str, object]]) -> set[type]:
    """Compares the loaded values of each state with the stored ones."""
    groups: dict[tuple[Any, tuple[str, ...]], dict[object, list[object]]] = defaultdict(dict)
    for state, values in loaded.items():
        if values:
            groups[state.mapper, tuple(values)][state.identity] = list(values.values())

    outdated = set()
    for (mapper, names), objects in groups.items():
        for identity, stored in _stored_values(session, mapper, names, list(objects)):
            # The comparison of two arrays is another array.
            if any((old != new) is True for old, new in zip(objects.get(identity, ()), stored, strict=False)):
                outdated.add(mapper.class_)
    return outdated


def _stored_values(
    session: Any, mapper: Any, names: tuple[str, ...], identities: list[Any]
) -> Iterable[tuple[object, tuple[object, ...]]]:
    keys = mapper.primary_key
    query = session.query(*(getattr(mapper.class_, name) for name in names), *keys).autoflush(False)

    for start in range(0, len(identities), _ROWS_PER_QUERY):
        batch = identities[start : start + _ROWS_PER_QUERY]
        if len(keys) == 1:
            is_wanted = keys[0].in_([key for (key,) in batch])
        else:
            is_wanted = sys.modules["sqlalchemy"].tuple_(*keys).in_(batch)

        for row in query.filter(is_wanted).all():
            yield row[len(names) :], row[: len(names)]


def warn_of_outdated(locks: Locks, classes: Iterable[type]) -> None:
    for outdated in classes:
        locks.warn_once(
            f"an object of {outdated.__name__} was loaded before its lock, and a newer value is overwritten; "
            "load it inside the lock's block, or call session.refresh() there"
        )
