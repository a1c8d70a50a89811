"""Keys of locks and partitions, as bytes. Keys that are equal in Python must be one key."""

from __future__ import annotations

import inspect
from enum import Enum
from typing import TypeAlias
from uuid import UUID

Key: TypeAlias = str | bytes | int | UUID
"""The key of a lock or a partition: a `str`, `bytes`, an `int` or a `UUID`. Text is encoded as UTF-8.

A number or a UUID is the same key as its text, because an ID may come from a URL or from a row: `7` and `"7"`
are one lock. So are keys that are equal in Python, such as `"eu"` and `Region.EU` of a `(str, Enum)`.

Other types, and subclasses that define `__eq__`, raise `TypeError`. Convert them to a string.
"""


def key_bytes(key: Key) -> bytes:
    """Returns the bytes of the key's value, which for a subclass may differ from `str(key)`."""
    if type(key) in (str, int, UUID):
        return str(key).encode()
    if not isinstance(key, str | bytes | int | UUID):
        advice = "give its .value" if isinstance(key, Enum) else "give a str, bytes, an int or a UUID"
        raise TypeError(f"{key!r} is not a key; {advice}")
    equals = type(key).__eq__
    if inspect.isfunction(equals) and equals is not UUID.__eq__:
        raise TypeError(
            f"{key!r} is not a key: {type(key).__name__} defines __eq__, so equal keys might get different "
            "locks; give a plain str, bytes, int or UUID"
        )
    if isinstance(key, bytes):
        return key
    if isinstance(key, str):
        return str.encode(key)
    return (int.__repr__(key) if isinstance(key, int) else UUID.__str__(key)).encode()


SET_KEY_TYPES = (str, int, UUID)


def set_key(key: object) -> tuple[str, int]:
    """Returns the text of a key in a set of schedules, and the index of the type that restores it."""
    if isinstance(key, str):
        return key.encode(errors="backslashreplace").decode(), 0
    if isinstance(key, int) and not isinstance(key, bool):
        return str(int(key)), 1
    if isinstance(key, UUID):
        return str(key), 2
    raise TypeError(f"a {type(key).__name__} is not a key of a set; give a str, an int or a UUID")
