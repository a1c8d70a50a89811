"""Reads from a statement which columns it assigns, and in which rows.

It understands the conditions that ORMs write for a key. Any other condition may match every row.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from contextlib import suppress
from enum import Enum
from itertools import count
from typing import Any
from uuid import UUID

UNKNOWN = object()

_FLAGS = re.IGNORECASE | re.DOTALL

_TOKEN = re.compile(
    r"""'(?P<text>(?:[^']|'')*)'
    | (?<![\w.])(?P<number>\d+)(?![\w.])
    | %\((?P<name>\w+)\)s | (?<![:\w]):(?P<colon>\w+) | \$(?P<index>\d+) | (?P<next>%s|\?)
    | %% | ["`] | ::\w+(?:\([\d, ]+\))? | /\*.*?\*/ | --[^\n]*""",
    _FLAGS | re.VERBOSE,
)
_INNERMOST = re.compile(r"\(([^()]*)\)")
_PARTS = re.compile(r"(.*?)\b(?:set|key\s+update)\b(.*?)(?:\bwhere\b(.*))?$", _FLAGS)
_END_OF_VALUE = r"\s*(?=[,;\]]|(?:and|from|returning|order|limit)\b|$)"


class Assignments:
    def __init__(self, sql: str, parameters: Any) -> None:
        self._parameters = parameters
        self._positions = count()
        self._values: list[object] = []

        # Each value becomes `?N`, and parentheses become brackets.
        text = _TOKEN.sub(self._numbered, sql)
        while _INNERMOST.search(text):
            text = _INNERMOST.sub(_without_subquery, text)

        parts = _PARTS.match(text)
        self._head, self._assignments, self._condition = parts.groups("") if parts else ("", "", "")

    def _numbered(self, token: re.Match[str]) -> str:
        if token.lastgroup is None:
            return ""

        value = UNKNOWN
        if token.lastgroup in ("text", "number"):
            value = int(token["number"]) if token["number"] else token["text"].replace("''", "'")
        else:
            key = token["name"] or token["colon"]
            position = int(token["index"]) - 1 if token["index"] else next(self._positions)
            with suppress(LookupError, TypeError):
                value = self._parameters[key or position]

        self._values.append(value)
        return f"?{len(self._values) - 1}"

    def assigns(self, table: str, column: str) -> bool:
        names_table = re.search(rf"\b{re.escape(table)}\b", self._head, _FLAGS)
        return bool(names_table and self._assignment(column))

    def constant(self, column: str) -> object:
        """Returns `UNKNOWN` for a value that the database computes."""
        assignment = self._assignment(column)
        return self._values[int(assignment[1])] if assignment and assignment[1] else UNKNOWN

    def _assignment(self, column: str) -> re.Match[str] | None:
        pattern = rf"(?:^|,)\s*(?:\w+\.)?{re.escape(column)}\s*=\s*(?:\?(\d+){_END_OF_VALUE})?"
        return re.search(pattern, self._assignments, _FLAGS)

    def excludes(self, table: str, row: Mapping[str, object]) -> bool:
        """Whether its condition certainly rejects a row with these columns."""
        if re.search(r"\b(or|not(?!\s+null))\b", self._condition, _FLAGS):
            return False

        for column, own in row.items():
            name = rf"(?:[\w.]*\b{re.escape(table)}\.)?{re.escape(column)}"
            pattern = rf"(?:^|\[|\band\b)\s*{name}\s*(?:=|in)\s*\[?(\?\d+(?:\s*,\s*\?\d+)*){_END_OF_VALUE}"

            for numbers in re.findall(pattern, self._condition, _FLAGS):
                wanted = {_as_key(self._values[int(number)]) for number in re.findall(r"\d+", numbers)}
                if None not in {*wanted, _as_key(own)} and _as_key(own) not in wanted:
                    return True
        return False


def _without_subquery(group: re.Match[str]) -> str:
    return "subquery" if re.match(r"\s*select\b", group[1], _FLAGS) else f"[{group[1]}]"


def _as_key(value: object) -> str | None:
    """Returns `None` for a type that the ORM may have converted."""
    if isinstance(value, bool | Enum) or not isinstance(value, int | str | UUID):
        return None
    return str(int(value) if isinstance(value, int) else value).lower().replace("-", "")
