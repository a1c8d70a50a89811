"""Keeps Alembic's autogenerate from dropping Simba's tables. This module does not import Alembic."""

from __future__ import annotations

__all__ = ["include_name"]

# A prefix would also hide the tables of an application that is called simba.
_TABLES = {
    "simba_fire",
    "simba_freed",
    "simba_key_count",
    "simba_lease",
    "simba_meta",
    "simba_queue",
    "simba_record",
    "simba_session",
}


def include_name(name: str | None, type_: str, parent_names: object) -> bool:
    """Returns False for Simba's tables, in any schema.

    In `env.py`, pass it as `context.configure(include_name=include_name)`, or call it from your own filter.
    """
    return not (type_ == "table" and name in _TABLES)
