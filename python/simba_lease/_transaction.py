"""Follows the transactions of SQLAlchemy and Django, so that they can keep leases.

SQLAlchemy's connection has no event after a commit. Django has none before a commit or after a rollback, and
a savepoint's rollback discards `on_commit` callbacks. So this wraps the methods through which every
transaction ends, on the one connection object that was fenced.
"""

from __future__ import annotations

import asyncio
import math
import sys
import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Any, TypeAlias
from weakref import WeakSet, finalize, ref

from . import _native
from ._database import Database
from ._django import django_db
from ._grant import REFRESH_SHARE, Block, Grant
from ._hold import Hold
from ._wait import wait_async, wait_briefly
from .errors import FenceError, Lost, SimbaError

_Method: TypeAlias = Callable[..., Any]


@dataclass
class _Use:
    """Writes of a transaction that depend on a grant."""

    savepoints: list[str]
    """A rollback to any of these undoes the writes."""
    is_fenced: bool


class _Transaction(ABC):
    """The current transaction of one connection."""

    def __init__(self, connection: Any) -> None:
        # Weak, because the garbage collector rolls back an abandoned connection.
        self._connection: Callable[[], Any] = ref(connection)
        finalize(connection, self._end, False).atexit = False

        self.sessions: WeakSet[Any] = WeakSet()
        self._grants: set[Grant] = set()
        self._uses: dict[Grant, _Use] = {}
        self._next_refresh = 0.0

    @abstractmethod
    def is_used_by(self, block: Block) -> bool | None: ...

    @abstractmethod
    def _savepoints(self) -> list[str]: ...

    def keep(self, grant: Grant, is_fenced: bool) -> None:
        use = self._uses.setdefault(grant, _Use(self._savepoints(), is_fenced))
        use.is_fenced &= is_fenced

        self._grants.add(grant)
        self._next_refresh = min(self._next_refresh, time.monotonic() + grant.idle_timeout * REFRESH_SHARE)
        grant.add_keeper(self)

    def _wrap(self, name: str, around: _Method) -> None:
        connection = self._connection()
        own = vars(connection).get(name)

        def wrapped(*args: object, **kwargs: object) -> object:
            connection = self._connection()
            method = own or partial(getattr(type(connection), name), connection)
            return around(method, *args, **kwargs)

        setattr(connection, name, wrapped)

    def _around_statement(self, execute: _Method, /, *args: object, **kwargs: object) -> object:
        """The timeout also runs during a statement, which may wait for a row of the lease's next owner."""
        self._refresh()
        try:
            return execute(*args, **kwargs)
        finally:
            self._refresh()

    def _around_savepoint_rollback(self, roll_back: _Method, name: str) -> None:
        """The leases stay, for the rest of their blocks' writes. But a loss no longer fails the commit."""
        roll_back(name)
        self._uses = {grant: use for grant, use in self._uses.items() if name not in use.savepoints}

    def _around_end(self, end: _Method, /, *args: object) -> object:
        try:
            return end(*args)
        finally:
            self._end(True)

    def _refresh(self) -> None:
        if not self._grants or time.monotonic() < self._next_refresh:
            return

        shortest = min((grant.idle_timeout for grant in self._grants), default=math.inf)
        self._next_refresh = time.monotonic() + shortest * REFRESH_SHARE

        for grant in self._grants:
            # A forked child has no part in its parent's leases.
            with suppress(SimbaError):
                grant.restart_idle_timeout()

    def _check_commit(self) -> None:
        """Inside its block, a fenced transaction may commit after a loss: leaving the block reports that."""
        self._refresh()
        try:
            for grant, use in self._uses.items():
                if grant.left_by or not use.is_fenced:
                    grant.held.term.ensure_valid()
        except Lost as lost:
            advice = "run it again"
            if lost.reason == "stopped":
                advice = "commit sooner and before you close the client, or raise the lock's idle_timeout"
            message = f"the transaction was rolled back instead of committed: {lost}; {advice}"
            raise Lost(message, lost.name, lost.token, lost.reason) from None

    def _end(self, may_wait: bool) -> None:
        """Reports no loss, because the caller would take a committed transaction for a failed one."""
        self._uses.clear()

        releases = []
        while self._grants:
            with suppress(SimbaError):
                release = self._grants.pop().remove_keeper(self)
                if release:
                    releases.append(release)

        # A cancelled release continues. So all are sent together, and the last one is awaited.
        last = releases.pop() if releases and may_wait else None
        for release in releases:
            release.cancel()

        if last:
            with suppress(SimbaError):
                self._wait(last)

    def _wait(self, release: _native.Operation[object]) -> None:
        if asyncio._get_running_loop():
            release.cancel()
        else:
            wait_briefly(release)


class _DjangoTransaction(_Transaction):
    def __init__(self, connection: Any) -> None:
        super().__init__(connection)

        self._wrap("_commit", self._around_commit)
        self._wrap("_rollback", self._around_end)
        self._wrap("_close", self._around_end)
        self._wrap("_savepoint_rollback", self._around_savepoint_rollback)
        # At the front, because `execute_wrapper` removes the last one.
        connection.execute_wrappers.insert(0, self._around_statement)

    def is_used_by(self, block: Block) -> bool | None:
        # A coroutine under `async_to_sync` queries on another thread.
        return self._connection() in django_db().connections.all(initialized_only=True) or None

    def _savepoints(self) -> list[str]:
        return list(self._connection().savepoint_ids)

    def _around_commit(self, commit: _Method) -> object:
        try:
            self._check_commit()
        except Lost:
            # `atomic` rolls back only after a database error.
            try:
                self._connection().rollback()
            except django_db().Error:
                self._connection().close()
            raise

        return self._around_end(commit)


class _SqlAlchemyTransaction(_Transaction):
    def __init__(self, connection: Any) -> None:
        super().__init__(connection)

        self._wrap("_commit_impl", partial(self._around_commit, "_rollback_impl"))
        self._wrap("_commit_twophase_impl", partial(self._around_commit, "_rollback_twophase_impl"))
        self._wrap("_prepare_twophase_impl", self._around_prepare)
        self._wrap("_rollback_impl", self._around_end)
        self._wrap("_rollback_twophase_impl", self._around_end)
        self._wrap("close", self._around_end)
        self._wrap("_rollback_to_savepoint_impl", self._around_savepoint_rollback)
        self._wrap("_execute_context", self._around_statement)

    def is_used_by(self, block: Block) -> bool | None:
        """A session belongs to no thread. So the sessions in the variables of the block's function decide."""
        connection = self._connection()
        found = [handle for handle in map(_session_or_connection, block.variables()) if handle is not None]
        if not found:
            return None

        return any(one in self.sessions or getattr(one, "bind", one) is connection for one in found)

    def _savepoints(self) -> list[str]:
        names = []
        nested = self._connection().get_nested_transaction()
        while nested:
            names.append(nested._savepoint)
            nested = nested._previous_nested
        return names

    def _around_commit(self, rollback_method: str, commit: _Method, /, *args: object) -> object:
        try:
            self._check_commit()
        except Lost as lost:
            # After a failed commit SQLAlchemy sends no rollback, and the pool's next user would commit.
            try:
                getattr(self._connection(), rollback_method)(*args)
            except Exception as error:
                self._connection().invalidate()
                raise lost from error
            raise

        return self._around_end(commit, *args)

    def _around_prepare(self, prepare: _Method, xid: object) -> None:
        """A prepared transaction has promised to commit, so this is its last check."""
        self._check_commit()
        prepare(xid)
        self._uses.clear()

    def _wait(self, release: _native.Operation[object]) -> None:
        concurrency = sys.modules["sqlalchemy.util.concurrency"]
        if self._connection().dialect.is_async and concurrency.in_greenlet():
            concurrency.await_only(wait_async(release))
        else:
            super()._wait(release)


def _session_or_connection(value: Any) -> object:
    # `isinstance` would evaluate a lazy object.
    names = {kind.__name__ for kind in type(value).__mro__ if str(kind.__module__).startswith("sqlalchemy.")}

    if "AsyncSession" in names:
        return value.sync_session
    if "AsyncConnection" in names:
        return value.sync_connection
    return value if names & {"Session", "Connection"} else None


def _transaction_of(database: Database) -> _Transaction:
    connection = database.connection
    if "_simba_transaction" not in vars(connection):
        kind = _DjangoTransaction if database.is_django else _SqlAlchemyTransaction
        connection._simba_transaction = kind(connection)

    transaction: _Transaction = connection._simba_transaction
    if database.session is not None:
        transaction.sessions.add(database.session)
    return transaction


def _belongs_to_test(database: Database, hold: Hold) -> bool:
    """A transaction around a whole test never commits."""
    if database.is_django:
        return any(block._from_testcase for block in database.connection.atomic_blocks)

    session = database.session
    has_joined = session is not None and session.bind is database.connection
    return hold.locks.is_in_memory and has_joined and session.join_transaction_mode == "create_savepoint"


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


def keep(database: Database, hold: Hold, row: object = None) -> None:
    """Keeps the hold's leases until the open transaction ends. `row` is the row that it has fenced."""
    if database.is_bare:
        hold.bare_transactions = {**hold.bare_transactions, id(database.connection): database.is_fence_open}
        return

    if _belongs_to_test(database, hold):
        hold.is_in_test_transaction = True
        return

    transaction = _transaction_of(database)
    for grant in hold.grants:
        transaction.keep(grant, is_fenced=row is not None)
        grant.fenced_rows[row] = transaction
