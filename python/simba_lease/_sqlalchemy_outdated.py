"""Finds the writes of a SQLAlchemy session's objects that are older than a lock."""

from __future__ import annotations

import sys
import time
from collections import defaultdict
from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple
from weakref import WeakKeyDictionary

from ._changes import Change, new_changes
from ._grant import Grant
from ._hold import held_leases, record_change, writing_locks
from ._json_texts import is_plain_json, record_texts, texts
from ._outdated import Overwrite, outdated
from ._values import copy_of, has_changed, value_of

_ROWS_PER_QUERY = 500


class _Write(NamedTuple):
    loaded: object
    new: object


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


class OldObjects:
    """The objects that one session had when a lock began."""

    def __init__(self) -> None:
        self._grants: set[Grant] = set()
        self._checked: dict[Any, frozenset[str]] = {}
        """Their states, with the attributes that were checked."""
        self._unchecked: WeakKeyDictionary[Any, set[str]] = WeakKeyDictionary()
        """The attributes that were changed under the lock or before it. The flush may follow its block."""

    def begin(self, session: Any, grants: Iterable[Grant]) -> None:
        # What a commit has expired will be loaded under the lock.
        states = [state for state in session.identity_map.all_states() if not state.expired]
        self._checked = dict.fromkeys(states, frozenset())
        self._grants.update(grants)
        self.suspect_changes(states)

    def end_transaction(self, continuing: set[Grant]) -> None:
        self._grants = continuing
        self._unchecked.clear()
        if not continuing:
            self._checked.clear()

    def attach(self, state: Any) -> None:
        if self._grants:
            self._checked[state] = frozenset()
            self.suspect_changes([state])

    def suspect_changes(self, states: Iterable[Any]) -> None:
        for state in states:
            if state.modified:
                self.suspect(state, state.committed_state)

    def suspect(self, state: Any, names: Iterable[str]) -> None:
        checked = self._checked.get(state)
        if checked is not None:
            self._unchecked.setdefault(state, set()).update(set(names) - checked)

    def refuse_flush(self, session: Any, changes: Iterable[Change]) -> None:
        """A refusal leaves everything as it is, so the commit repeats it unless the object is reloaded."""
        writes = {
            state: {name: write for name, write in _writes(state, {}).items() if name in names}
            for state, names in self._unchecked.items()
            if state.session is session
        }
        self._refuse(session, writes, changes)

        self._unchecked.clear()
        for state in writes.keys() & self._checked.keys():
            self._checked[state] = self._checked[state].union(writes[state])

    def refuse_fenced_write(
        self, session: Any, row: MappedRow, values: Mapping[str, object], changes: Iterable[Change]
    ) -> None:
        states = [state for state in row.states(session) if state in self._checked]
        self._refuse(session, {state: _writes(state, values) for state in states}, changes)

    def _refuse(
        self, session: Any, writes: Mapping[Any, dict[str, _Write]], changes: Iterable[Change]
    ) -> None:
        groups: dict[tuple[Any, tuple[str, ...]], dict[object, Any]] = defaultdict(dict)
        for state, names in writes.items():
            if names:
                groups[state.mapper, tuple(names)][state.identity] = state

        changes = list(changes) if groups else ()
        for (mapper, attributes), states in groups.items():
            for identity, row in _stored_values(session, mapper, attributes, list(states)):
                state = states.get(identity)

                for name, stored in zip(attributes, row, strict=True) if state else ():
                    write = writes[state][name]
                    if has_changed(write.loaded, stored):
                        self._refuse_overwrite(state, name, write, stored, changes)

    def _refuse_overwrite(
        self, state: Any, name: str, write: _Write, stored: object, changes: Iterable[Change]
    ) -> None:
        column = state.mapper.column_attrs[name].columns[0]
        row = {
            one.columns[0].name: state.committed_state.get(one.key, state.dict[one.key])
            for one in state.mapper.column_attrs
            if one.key in state.dict and hasattr(one.columns[0], "table")
        }
        overwrite = Overwrite(column.table.name, column.name, write.loaded, stored, write.new, row)

        # What the session has applied to its objects explains no difference.
        sent = [*changes, *(change for grant in self._grants for change in grant.changes.copy())]
        own = [
            change for change in sent if not (callable(change.source) and change.source() is state.session)
        ]
        if not overwrite.is_safe(self._grants, own):
            raise outdated(state.mapper.class_.__name__, name, "session.refresh()")


def _writes(state: Any, fenced: Mapping[str, object]) -> dict[str, _Write]:
    """Returns the attributes whose values a flush replaces, or a fenced write with these values."""
    copies = vars(state).get("_simba_copies", {})
    writes = {}

    for one in state.mapper.column_attrs:
        column = one.columns[0]
        history = state.attrs[one.key].history
        assigned = [fenced[name] for name in (one.key, column.name) if name in fenced] or history.added
        loaded = [value_of(copies[one.key])] if one.key in copies else history.deleted or history.unchanged

        if assigned and loaded and hasattr(column, "table") and not _is_computed(column, assigned[0]):
            writes[one.key] = _Write(loaded[0], assigned[0])
    return writes


def is_expression(value: object) -> bool:
    is_clause = isinstance(value, sys.modules["sqlalchemy"].sql.ClauseElement)
    return is_clause or hasattr(value, "__clause_element__")


def _is_computed(column: Any, value: object) -> bool:
    is_timestamp = isinstance(column.type, sys.modules["sqlalchemy"].DateTime)
    is_automatic = is_timestamp and (column.onupdate is not None or column.server_onupdate is not None)
    return is_expression(value) or is_automatic


def _stored_values(
    session: Any, mapper: Any, names: tuple[str, ...], identities: list[Any]
) -> Iterable[tuple[object, tuple[object, ...]]]:
    keys = mapper.primary_key
    query = session.query(*(getattr(mapper.class_, name) for name in names), *keys).autoflush(False)
    # Only a locking read sees past a snapshot.
    for dialect in "mysql", "mariadb":
        query = query.suffix_with("for update", dialect=dialect)

    for start in range(0, len(identities), _ROWS_PER_QUERY):
        batch = identities[start : start + _ROWS_PER_QUERY]
        if len(keys) == 1:
            is_wanted = keys[0].in_([key for (key,) in batch])
        else:
            is_wanted = sys.modules["sqlalchemy"].tuple_(*keys).in_(batch)

        for row in query.filter(is_wanted).all():
            yield row[len(names) :], row[: len(names)]


def record_update(connection: Any, sql: str, parameters: object, context: Any) -> None:
    """A connection keeps them for one transaction. That locks their rows, so no rival can follow."""
    session = connection.__dict__.get("_simba_session")
    is_applied = session is not None and (getattr(session(), "_flushing", False) or _is_synchronized(context))
    if is_applied and not held_leases:
        return

    transaction = connection.__dict__.get("_simba_transaction")
    locks = transaction.locks() if transaction else writing_locks()

    change = Change(time.monotonic(), sql, parameters, locks, session if is_applied else None)
    record_change(change)
    if not is_applied:
        connection._simba_changes = vars(connection).get("_simba_changes") or new_changes()
        connection._simba_changes.append(change)


def _is_synchronized(context: Any) -> bool:
    """Whether the session applies this `update()` to its objects."""
    options = context.execution_options.get("_sa_orm_update_options") if context else None
    return getattr(options, "_synchronize_session", None) in ("evaluate", "fetch")


def copy_containers(mapper: Any, _class: object = None) -> None:
    """Keeps a copy of each JSON value or array, because SQLAlchemy forgets one that is changed in place.

    A copy at the first read of the attribute would miss a change through `vars()`, and one at the first lock
    would miss a change before it.
    """
    sqlalchemy = sys.modules["sqlalchemy"]
    kinds = {one.key: one.columns[0].type for one in mapper.column_attrs}
    names = [
        name
        for name, kind in kinds.items()
        if isinstance(getattr(kind, "impl", kind), sqlalchemy.types.Indexable)
    ]
    plain = {name for name in names if is_plain_json(kinds[name])}

    def copy(state: Any, query: object = None, only: Any = None) -> None:
        values = state.dict
        if only is None:
            copies = state._simba_copies = {}
        else:
            copies = vars(state).setdefault("_simba_copies", {})

        for name in names:
            if name in values and (only is None or name in only):
                # Without a query, as in a merge, the program has had the value and may have changed it.
                decoded = texts.pop(id(values[name]), None) if query is not None and name in plain else None
                copies[name] = decoded[1] if decoded else copy_of(values[name])

    def expire(state: Any, only: Any) -> None:
        copies = vars(state).get("_simba_copies", {})
        for name in names if only is None else only:
            copies.pop(name, None)

    def after_insert(_mapper: object, _connection: object, state: Any) -> None:
        copy(state)

    def after_update(_mapper: object, _connection: object, state: Any) -> None:
        if not state.committed_state.keys().isdisjoint(names):
            copy(state, only=state.committed_state)

    if plain:
        record_texts()
    if names:
        # First, because other listeners may change the value, or wrap it in a type that is slow to copy.
        for event in "load", "refresh":
            sqlalchemy.event.listen(mapper, event, copy, raw=True, insert=True)
        sqlalchemy.event.listen(mapper, "expire", expire, raw=True)
        for listener in after_insert, after_update:
            sqlalchemy.event.listen(mapper, listener.__name__, listener, raw=True, retval=True)
