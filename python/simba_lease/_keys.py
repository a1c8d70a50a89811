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

Other types, and subclasses that define `__eq__`, raise `TypeError`. Convert them to a string. A partition
also refuses a key whose text differs from its value, so pass `Region.EU.value` there.
"""


def spellings(key: Key) -> list[bytes]:
    """Returns the bytes of the key's value, and those of `str(key)` if they differ.

    Earlier versions lock only `str(key)`, such as `Region.EU` for "eu". A lock takes both to exclude them.
    """
    if type(key) in (str, int, UUID):
        return [str(key).encode()]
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
        return [key]
    if isinstance(key, str):
        value = str.encode(key)
    else:
        value = (int.__repr__(key) if isinstance(key, int) else UUID.__str__(key)).encode()
    return list(dict.fromkeys([value, str(key).encode()]))


def partition_key(key: Key) -> bytes:
    """A key cannot be in two partitions, so one with two spellings is refused."""
    value, *others = spellings(key)
    if others:
        raise TypeError(
            f"{key!r} has no single partition: its value is {value.decode()!r}, but its text is "
            f"{str(key)!r}; give the .value of an enum, or a plain str, int or UUID"
        )
    return value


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
