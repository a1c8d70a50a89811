"""Compares the values of a column, which a program may have assigned and a database may have rounded."""

from __future__ import annotations

import gc
import json
import marshal
import math
import time
from datetime import UTC, date, datetime, timedelta
from datetime import time as time_of_day
from decimal import Decimal
from enum import Enum
from typing import Any
from uuid import UUID

_SCALARS = frozenset({str, int, float, bool, type(None)})


def has_changed(loaded: Any, stored: Any) -> bool:
    """Whether it is certain."""
    if loaded is None or stored is None:
        return (loaded is None) != (stored is None)

    if isinstance(loaded, int | float | Decimal) and isinstance(stored, int | float | Decimal):
        return _has_number_changed(loaded, stored)

    if isinstance(loaded, dict) and isinstance(stored, dict):
        # JSON turns keys into strings.
        old, new = ({str(key): value for key, value in one.items()} for one in (loaded, stored))
        return old.keys() != new.keys() or any(has_changed(old[key], new[key]) for key in old)

    if isinstance(loaded, list | tuple) and isinstance(stored, list | tuple):
        return len(loaded) != len(stored) or any(map(has_changed, loaded, stored))

    if isinstance(stored, datetime | time_of_day | timedelta) or isinstance(loaded, datetime):
        return _has_time_changed(loaded, stored)

    is_exact = isinstance(stored, str | bytes | date | UUID | Enum)
    return is_exact and isinstance(loaded, type(stored)) and loaded != stored


def _has_number_changed(loaded: float | Decimal, stored: float | Decimal) -> bool:
    if not (math.isfinite(loaded) and math.isfinite(stored)):
        return False
    if isinstance(stored, float):
        return not math.isclose(loaded, stored)

    last_digit = Decimal(10) ** int(Decimal(stored).as_tuple().exponent)
    return abs(Decimal(str(loaded) if isinstance(loaded, float) else loaded) - stored) >= last_digit


def _has_time_changed(loaded: Any, stored: Any) -> bool:
    if isinstance(loaded, time_of_day) and isinstance(stored, time_of_day):
        loaded, stored = (datetime.combine(date.min, one) for one in (loaded, stored))

    if not any(isinstance(loaded, kind) and isinstance(stored, kind) for kind in (datetime, timedelta)):
        return False
    if isinstance(stored, datetime) and (loaded.tzinfo is None) != (stored.tzinfo is None):
        return False

    # A column may have whole seconds or milliseconds.
    fraction = stored.microsecond if isinstance(stored, datetime) else stored.microseconds
    precision = next(unit for unit in (1_000_000, 1000, 1) if fraction % unit == 0)
    return bool(abs(loaded - stored) >= timedelta(microseconds=precision))


def may_build_on(loaded: object, new: object) -> bool:
    """False for a value that programs assign rather than compute, such as a status."""
    if new is None or isinstance(new, bool | Enum | UUID):
        return new == loaded
    if isinstance(new, str):
        return isinstance(loaded, str) and new.startswith(loaded)
    return True


def may_extend(loaded: object, new: object) -> bool:
    """Whether a text may be the loaded one with an addition anywhere. Some statuses also look like that."""
    return isinstance(new, str) and (loaded is None or (isinstance(loaded, str) and loaded in new))


def is_time_between(value: object, start: float, end: float) -> bool:
    """Whether it is a timestamp of this period of the monotonic clock. A naive one may be local or UTC."""
    if not isinstance(value, datetime):
        return False

    now = datetime.now(UTC)
    clocks = [now] if value.tzinfo else [now.replace(tzinfo=None), datetime.now()]
    return any(start <= time.monotonic() - (clock - value).total_seconds() <= end for clock in clocks)


def copy_of(value: Any) -> object:
    """Returns a copy that survives changes in place, in the form that is quickest to make."""
    kind = type(value)
    # The garbage collector tracks every dictionary that has a container in it.
    if (kind is dict and not gc.is_tracked(value)) or (
        kind is list and _SCALARS.issuperset(map(type, value))
    ):
        return value.copy()

    try:
        return marshal.dumps(value)
    except ValueError:
        return _copy(value)


def value_of(copy: object) -> object:
    """`copy` comes from `copy_of`, or is the JSON text that a value was decoded from."""
    if type(copy) is str:
        return json.loads(copy)
    return marshal.loads(copy) if type(copy) is bytes else copy


def _copy(value: object) -> object:
    if isinstance(value, dict):
        return {key: _copy(item) for key, item in value.items()}
    return list(map(_copy, value)) if isinstance(value, list) else value
