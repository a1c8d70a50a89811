"""Keeps the text of each JSON value from its decoding until SQLAlchemy has made the row's object.

That text is a copy that costs nothing to make. A value without one is copied, so forgetting is always safe.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Callable
from functools import cache, wraps
from typing import Any

_MAX_BYTES = 4_000_000
"""Limits what stays in memory until the next statement, because a query may not make any objects."""

_BYTES_PER_ENTRY = 200

texts: dict[int, tuple[object, str]] = {}
"""By the `id` of the value. The entry holds the value, so that no other can get that `id`."""

_size = 0


def _recording(decode: Callable[[Any], object]) -> Callable[[Any], object]:
    """`decode` is equivalent to `json.loads` for a document. It gets whatever is unusual or invalid."""
    # `json.loads` without its search for an encoding and for whitespace. That pays for the record.
    scan = vars(json.JSONDecoder())["scan_once"]

    def loads(data: Any) -> object:
        global _size
        try:
            text = data.decode() if type(data) is bytes else data
            value, end = scan(text, 0)
        except (StopIteration, TypeError, ValueError):
            end = None

        if end is None or end != len(text):
            return decode(data)

        _size = end + _BYTES_PER_ENTRY + (_size if texts else 0)
        if _size <= _MAX_BYTES:
            texts[id(value)] = value, text
        return value

    return loads


def record_texts() -> None:
    """It leaves a decoder of the program's own in place."""
    if getattr(json.loads, "__globals__", None) is not vars(json):
        return

    _record_in_sqlalchemy()

    module = sys.modules.get("psycopg.types.json")
    if module and getattr(getattr(module, "JsonLoader", None), "_loads", None) is json.loads:
        module.set_json_loads(_recording(json.loads))


@cache
def _record_in_sqlalchemy() -> None:
    """SQLAlchemy decodes JSON itself for SQLite and MySQL."""
    kind = sys.modules["sqlalchemy"].JSON
    create = kind.result_processor

    @wraps(create)
    def result_processor(self: object, dialect: Any, coltype: object) -> object:
        process = create(self, dialect, coltype)
        is_default = getattr(dialect, "_json_deserializer", True) is None
        is_known = dialect.name in ("sqlite", "mysql", "mariadb")
        return _recording(process) if process and is_default and is_known else process

    if create.__module__.startswith("sqlalchemy."):
        kind.result_processor = result_processor


def is_plain_json(kind: Any) -> bool:
    """Whether an object gets the value as it was decoded. A type of the program's own may change it."""
    kinds = kind, *getattr(kind, "_variant_mapping", {}).values()
    return all(
        isinstance(one, sys.modules["sqlalchemy"].JSON) and type(one).__module__.startswith("sqlalchemy.")
        for one in kinds
    )
