"""Reads the options of schedules, and the entries that the loader of a set returns."""

from __future__ import annotations

import inspect
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from datetime import UTC, tzinfo
from numbers import Real
from typing import Any, TypeAlias

from . import _native
from ._callbacks import Callback, check_function, describe
from ._keys import set_key
from ._process import this_process
from ._term import Duration

_Entry: TypeAlias = Mapping[str, Any]
_Entries: TypeAlias = Mapping[Any, _Entry] | Iterable[tuple[Any, _Entry]]
Loader: TypeAlias = Callable[[], _Entries | Awaitable[_Entries]]

_TIMES = ("cron", "every", "after")

_MAX_STUCK_LOADS = 3
"""A thread cannot be stopped, and probably keeps a connection."""


def checked_schedule(name: str, options: dict[str, Any]) -> _native.Schedule:
    """`options` are keywords of `Client.schedule`."""
    if options.get("max_restarts") is not None and not options.get("at_least_once"):
        raise ValueError("max_restarts= limits the restarts of at_least_once=True; set that, too")
    if isinstance(retries := options.get("retries"), Real) and retries < 0:
        raise ValueError(f"retries={retries} is negative; use 0 for no retries")
    if isinstance(priority := options.get("priority"), Real) and priority < 0:
        raise ValueError(f"priority={priority} is negative; use 0 for the lowest")

    others = dict(options)
    cron, every, after = (others.pop(key, None) for key in _TIMES)
    tz = others.pop("tz", None)
    zone = _zone_name(tz) if isinstance(tz, tzinfo) else tz
    return _native.Schedule(name, cron, zone, every, after, **others)


def _zone_name(zone: tzinfo) -> str:
    # pytz has `zone`.
    name = "UTC" if zone == UTC else getattr(zone, "key", None) or getattr(zone, "zone", None)
    if not name:
        raise ValueError(f"the time zone {zone!r} has no name; give one such as ZoneInfo('Europe/Berlin')")
    return name


def _has_times(options: _Entry) -> bool:
    return any(options.get(key) is not None for key in _TIMES)


class ScheduleSet:
    """The definition of a set. It starts like a native schedule, and survives a fork."""

    timeout = None
    """Each call brings the time limit of its key."""

    def __init__(
        self,
        client: object,
        name: str,
        loader: Loader,
        refresh: Duration,
        load_timeout: Duration,
        options: dict[str, Any],
    ) -> None:
        check_function(loader, "the loader")
        if inspect.isasyncgenfunction(loader):
            raise TypeError(f"the loader {loader!r} is an async generator; return a dict instead")

        self._native = _native.ScheduleSet(name, refresh, load_timeout)
        self._client = client
        self._name = name
        self._loader = loader
        self._options = options

        # A mistake in the shared options would make every entry bad.
        self._schedule({} if _has_times(options) else {"cron": "@daily"})

    def start(self, native: _native.Client) -> _native.Worker:
        worker, requests = self._native.start(native)

        session = this_process().sessions[self._client]
        what = f"the loader of {self._name!r}"
        callback = Callback(
            self._client, session, what, lambda _: self._loader(), self._rows, _MAX_STUCK_LOADS
        )
        try:
            callback.serve(requests)
        except BaseException:
            worker.abandon()
            raise
        return worker

    def replace(self, native: _native.Client, worker: _native.Worker) -> bool:
        return False

    def _rows(self, result: Any) -> list[_native._Row]:
        expected = 'a dict such as {"acme": {"cron": "0 6 * * *"}}, or its items'
        if isinstance(result, Mapping):
            result = result.items()
        if isinstance(result, str | bytes) or not isinstance(result, Iterable):
            raise TypeError(f"the loader returned {result!r:.50}; return {expected}")

        rows = []
        for pair in result:
            if isinstance(pair, str | bytes) or not isinstance(pair, Sequence) or len(pair) != 2:
                raise TypeError(f"the loader's result holds {pair!r:.50}; return {expected}")
            rows.append(self._row(*pair))
        return rows

    def _row(self, key: object, entry: object) -> _native._Row:
        try:
            text, key_type = set_key(key)
        except TypeError as error:
            return ascii(key), 0, str(error)

        try:
            return text, key_type, self._schedule(entry)
        except Exception as error:
            return text, key_type, describe(error)

    def _schedule(self, entry: object) -> _native.Schedule:
        if not isinstance(entry, Mapping):
            raise TypeError(f'the entry is {entry!r:.50}; give a dict such as {{"cron": "0 6 * * *"}}')

        shared = self._options
        if _has_times(entry):
            replaced = _TIMES if entry.get("cron") is not None else (*_TIMES, "tz")
            shared = {key: value for key, value in shared.items() if key not in replaced}

        # The library names the job, and checks that name.
        return checked_schedule(
            "KEY", shared | {key: value for key, value in entry.items() if value is not None}
        )
