"""What the text of an application's statement reveals. In doubt, it has read, and it has written.

Drivers also accept bytes, and objects such as those of `psycopg.sql`.
"""

from __future__ import annotations

import re

_READ = re.compile(r"\b(select|call)\b", re.IGNORECASE)
_CURRENT_READ = re.compile(r"\bfor update\b|\bfrom information_schema\b", re.IGNORECASE)

_SELECT = re.compile(r"[\s(]*select\b", re.IGNORECASE)
_KEYWORDS = "select|from|join|on|where|and|or|not|in|exists|count|sum|min|max|avg|coalesce|cast"
# SQLAlchemy may cast a parameter to the type of its column, as in `::VARCHAR(20)`.
_SIZED_TYPES = "char|varchar|numeric|decimal|float|bit|time|timestamp"
_BEFORE_PARENTHESIS = f"{_KEYWORDS}|{_SIZED_TYPES}"
# A row lock, a second statement, or a function that may be the application's own.
_EFFECT = re.compile(
    rf"""\b(update|share|into)\b|;\s*\S|\b(?!({_BEFORE_PARENTHESIS})\b)\w+["`]?\s*\(|\.\w+\s*\(""",
    re.IGNORECASE,
)


def takes_snapshot(sql: object) -> bool:
    """At REPEATABLE READ, MySQL takes a transaction's snapshot at its first read that locks nothing."""
    return not isinstance(sql, str) or (bool(_READ.search(sql)) and not _CURRENT_READ.search(sql))


def only_reads(sql: object) -> bool:
    return isinstance(sql, str) and bool(_SELECT.match(sql)) and not _EFFECT.search(sql)
