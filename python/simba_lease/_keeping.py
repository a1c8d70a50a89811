"""Finds the transaction that keeps a lock: the one that the lock names, or the one that uses its token."""

from __future__ import annotations

import sys
from typing import Any

from ._database import Database
from ._django import django_db, usable_connection
from ._django_transaction import DjangoTransaction, watch_saves
from ._hold import Hold, TermId
from ._outdated import changed_states, loaded_values, outdated_classes
from ._sqlalchemy_transaction import ConnectionTransaction, SessionTransaction, handle_of, watch_sqlalchemy
from ._transaction import Protection, Transaction, Unsupported, key_columns
from ._wait import warn
from .errors import FenceError


def transaction_of(named: Any) -> Transaction:
    """Follows the transactions of a session or a connection. It does no I/O, and begins none."""
    if hasattr(named, "vendor"):
        return DjangoTransaction.of(usable_connection(named))

    # A `scoped_session` returns the real one.
    handle = handle_of(named() if hasattr(named, "session_factory") else named)
    if handle is None:
        raise TypeError(
            f"Simba cannot see when {named!r} commits; pass Django's connection, or a SQLAlchemy session or "
            "connection, or commit inside the lock's block"
        )
    return SessionTransaction.of(handle) if hasattr(handle, "get_bind") else ConnectionTransaction.of(handle)


async def transaction_of_async(named: Any) -> Transaction:
    if not hasattr(named, "vendor"):
        return transaction_of(named)

    # A coroutine queries on the connection of another thread.
    transaction: Transaction = await sys.modules["asgiref.sync"].sync_to_async(transaction_of)(named)
    return transaction


def watch_table(table: str, key_column: str) -> None:
    """From now on, transactions record which rows of the table an ORM has saved."""
    name = table.rpartition(".")[2]
    key_columns[name] = key_columns.get(name, frozenset()) | {key_column}

    watch_sqlalchemy()
    if django_db():
        watch_saves()


def follow(database: Database) -> Transaction | None:
    """Returns the connection's transaction, if Simba can see it. Call it before a fenced write."""
    if database.is_bare:
        return None

    try:
        transaction_of(database.handle)
        return transaction_of(database.connection)
    except Unsupported as error:
        warn(str(error))
        return None


def may_have_snapshot(database: Database, transaction: Transaction | None) -> bool:
    """Whether the transaction's reads would miss a commit that its next fence waits for.

    That needs MySQL: PostgreSQL refuses to fence a row that is newer than the snapshot.
    """
    if database.dialect != "mysql":
        return False
    if transaction is None:
        return database.is_bare and database.is_repeatable_read() and database.may_have_begun()
    if not transaction.is_repeatable_read():
        return False

    has_read = transaction.has_read()
    return database.may_have_begun() if has_read is None else has_read


def outdated_changes(connection: Any, holds: list[Hold]) -> set[type]:
    """The first fenced write of an unnamed session flushes it, before its transaction watches the flushes."""
    session = connection() if hasattr(connection, "session_factory") else connection
    if not (holds and hasattr(session, "get_bind") and handle_of(session) is session):
        return set()

    if all(_is_watched(getattr(session, "_simba_transaction", None), hold) for hold in holds):
        return set()
    return outdated_classes(session, {state: loaded_values(state) for state in changed_states(session)})


def _is_watched(transaction: Transaction | None, hold: Hold) -> bool:
    return transaction is not None and transaction in (hold.transaction, *hold.grants[-1].keepers)


def check_reuse(database: Database, holds: list[Hold], row: object) -> None:
    """Refuses a fenced write if its block has reused the lease of what proves to be another transaction."""
    own: Any = getattr(database.connection, "_simba_transaction", None)

    for grant in (grant for hold in holds for grant in hold.grants if grant.left_by):
        earlier = grant.fenced_rows.get(row, own)
        if earlier is not own and database.session not in earlier.sessions:
            raise FenceError(
                f"cannot fence this row with {grant.held.term.name!r}: the lock was kept for another "
                "transaction of this thread or task, whose write this one may not have seen; commit that "
                "transaction before you take the lock again, or use the same session"
            )


def keep(
    database: Database, hold: Hold, terms: frozenset[TermId], protection: Protection, row: object = None
) -> None:
    """Keeps the hold's leases until the open transaction ends. `row` is the row that it has fenced."""
    if database.is_bare:
        hold.bare_transactions = {**hold.bare_transactions, id(database.connection): database.is_fence_open}
        return

    whole = transaction_of(database.handle)
    if whole.belongs_to_test(hold):
        hold.is_in_test_transaction = True
        return

    if not _is_watched(whole, hold):
        whole.watch_reads(hold)

    if protection is Protection.LEASE:
        return whole.keep(hold, terms, protection)

    # The row is in one of a session's databases, whose savepoints decide whether it stays locked.
    part = transaction_of(database.connection)
    part.keep(hold, terms, protection)
    whole.keep_grants(hold.grants)

    for grant in hold.grants:
        grant.fenced_rows[row] = part
