"""Whether the transaction of a bare MySQL connection may have a snapshot.

Only a plain read shows that a snapshot is outdated, but that read takes a snapshot itself. In a transaction
that has only written, it would hide the commits that precede the next lock. So from a connection's first
fence on, Simba follows its statements.
"""

from __future__ import annotations

from typing import Any
from weakref import ref

from ._database import Database
from ._sql import takes_no_snapshot

_SELECTS_SO_FAR = "show session status like 'Com_select'"


def may_have_snapshot(database: Database) -> bool:
    connection = database.connection
    if not database.is_repeatable_read():
        return False

    if not hasattr(connection, "_simba_may_have_read"):
        connection._simba_may_have_read = database.select(_SELECTS_SO_FAR)[0][1] != "0"
        for name in "query", "commit", "rollback":
            _follow(connection, name)

    if connection._simba_may_have_read:
        connection._simba_may_have_read = database.may_have_begun() and database.is_in_transaction()
    return bool(connection._simba_may_have_read)


def _follow(connection: Any, name: str) -> None:
    """Replaces a method of this one object. PyMySQL and mysqlclient send every statement through `query`."""
    own = vars(connection).get(name)
    # Weak, so that a dropped connection still closes immediately.
    handle: Any = ref(connection)

    def followed(*args: Any, **kwargs: object) -> object:
        connection = handle()
        if name == "query" and not connection._simba_may_have_read:
            connection._simba_may_have_read = not (args and takes_no_snapshot(args[0]))

        method = own or getattr(type(connection), name).__get__(connection)
        result = method(*args, **kwargs)

        if name != "query":
            connection._simba_may_have_read = False
        return result

    setattr(connection, name, followed)
