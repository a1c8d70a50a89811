"""One interface to the database connections that a program may have."""

from __future__ import annotations

import inspect
import re
import sys
from collections.abc import Mapping, Sequence
from contextlib import closing
from itertools import count
from typing import Any, NamedTuple

from ._django import own_connection

_DRIVERS = {
    "sqlite3": "sqlite",
    "psycopg": "postgresql",
    "psycopg2": "postgresql",
    "pg8000": "postgresql",
    "pymysql": "mysql",
    "MySQLdb": "mysql",
}

# Quoted text, or a placeholder with its optional number.
_TOKENS = re.compile(r"""('[^']*'|"[^"]*"|`[^`]*`)|[?$](\d*)""")

# Each selects a row if there is a table of this very name.
_HAS_TABLE = {
    "postgresql": "select 1 where to_regclass(quote_ident($1)) is not null",
    "mysql": "select 1 from information_schema.tables where table_schema = database() and table_name = ?",
}

# A fenced write on PostgreSQL sets this until its transaction ends.
_HAS_FENCED = "select 1 where current_setting('simba.marks', true) <> ''"

# MariaDB before 11.1 has only the first name, and MySQL 8 only the second.
_ISOLATION = "show variables where variable_name in ('tx_isolation', 'transaction_isolation')"

# libpq's status of a connection that is idle in a transaction that can still commit.
_IN_TRANSACTION = 2


class _Result(NamedTuple):
    rows: list[Any]
    changed: int


class Database:
    """A DB-API connection, Django's `connection`, or a SQLAlchemy `Connection` or `Session`."""

    def __init__(self, connection: Any, bind: dict[str, object] | None = None) -> None:
        """`bind` chooses among the engines of a session."""
        if hasattr(connection, "run_sync") or inspect.iscoroutinefunction(getattr(connection, "flush", None)):
            raise TypeError(
                "this call blocks; pass it to run_sync, as in `await session.run_sync(table.write, ...)`"
            )

        self.session: Any = None
        if hasattr(connection, "get_bind"):
            # A `scoped_session` returns the real one.
            self.session = connection() if callable(connection) else connection
            connection = self.session.connection(bind_arguments=bind)

        self.is_django = hasattr(connection, "vendor")
        self.is_bare = not (self.is_django or hasattr(connection, "exec_driver_sql"))
        if self.is_django:
            connection = own_connection(connection)
        self.connection = connection
        self.handle = connection if self.session is None else self.session
        """What the program commits."""

        packages = [kind.__module__.partition(".")[0] for kind in type(connection).__mro__]
        driver = next((package for package in packages if package in _DRIVERS), None)
        if hasattr(connection, "exec_driver_sql"):
            dialect, self.style = connection.dialect.name, connection.dialect.paramstyle
        elif self.is_django:
            dialect, self.style = connection.vendor, "format"
        elif driver and hasattr(connection, "cursor") and not hasattr(connection, "__aenter__"):
            dialect, self.style = _DRIVERS[driver], sys.modules[driver].paramstyle
        else:
            known = ", ".join(_DRIVERS)
            raise TypeError(f"{connection!r} is not a blocking connection of SQLAlchemy, Django, {known}")
        self.dialect: str = "mysql" if dialect == "mariadb" else dialect

    @property
    def is_flushing(self) -> bool:
        return getattr(self.session, "_flushing", False)

    def flush(self) -> None:
        # A handler of a flush may not flush again.
        if self.session is not None and not self.is_flushing:
            self.session.flush()

    def execute(self, sql: str, *values: object) -> _Result:
        sql, ordered = self._translate(sql, values)
        if hasattr(self.connection, "exec_driver_sql"):
            result = self.connection.exec_driver_sql(sql, ordered)
            # Some drivers forget the count when the last row is fetched.
            changed = result.rowcount
            rows = result.fetchall() if result.returns_rows else []
            return _Result(rows, changed)
        with closing(self.connection.cursor()) as cursor:
            cursor.execute(sql, ordered)
            rows = cursor.fetchall() if cursor.description else []
            return _Result(rows, cursor.rowcount)

    def _translate(self, sql: str, values: Sequence[object]) -> tuple[str, tuple[object, ...]]:
        """Rewrites the placeholders in the driver's style, with one value for each."""
        ordered: list[object] = []
        unnumbered = count(1)

        def replace(match: re.Match[str]) -> str:
            if match[1]:
                return match[1].replace("%", "%%") if "format" in self.style else match[1]
            ordered.append(values[int(match[2] or next(unnumbered)) - 1])
            return {"qmark": "?", "numeric_dollar": f"${len(ordered)}"}.get(self.style, "%s")

        return _TOKENS.sub(replace, sql), tuple(ordered)

    def select(self, sql: str, *values: object) -> list[tuple[str | None, ...]]:
        """Returns the rows as text, whatever the connection's row factory."""
        rows = self.execute(sql, *values).rows
        return [tuple(map(_text, row.values() if isinstance(row, Mapping) else row)) for row in rows]

    def split(self, name: str) -> tuple[str | None, str]:
        """Returns the schema and the table. A dot follows a schema, unless it is part of the table's name."""
        schema, dot, table = name.partition(".")
        if dot and self.dialect == "sqlite":
            # A transaction that has read a table cannot wait for the write lock.
            if any(row[1] == schema for row in self.select("pragma database_list")):
                return schema, table
        elif dot and not self.select(_HAS_TABLE[self.dialect], name):
            return schema, table
        return None, name

    def is_in_transaction(self) -> bool:
        """Call it after a write, because some drivers begin a transaction only then."""
        if self.is_django:
            return not self.connection.get_autocommit()

        driver = self._driver()
        reported = _reports_transaction(driver)
        if reported is not None:
            return reported

        return not (driver.get_autocommit() if hasattr(driver, "get_autocommit") else driver.autocommit)

    def _driver(self) -> Any:
        pooled = self.connection if self.is_bare else self.connection.connection
        return getattr(pooled, "driver_connection", pooled)

    def may_have_begun(self) -> bool:
        """Whether a statement has begun a transaction. Not every driver reports the answer."""
        if self.dialect == "mysql":
            # PyMySQL updates its status only after a statement without rows.
            self.execute("do 0")
        return _reports_transaction(self._driver()) is not False

    def is_repeatable_read(self) -> bool:
        """Asks MySQL, once for each connection."""
        if not hasattr(self.connection, "_simba_isolation"):
            self.connection._simba_isolation = self.select(_ISOLATION)[0][1]
        return bool(self.connection._simba_isolation == "REPEATABLE-READ")

    def is_fence_open(self) -> bool:
        """Whether a bare connection is known to be still in the transaction of a fenced write."""
        try:
            if not _reports_transaction(self.connection) or not getattr(self.connection, "open", True):
                return False
            if self.dialect != "postgresql":
                return True

            # There, a read after the commit begins the next transaction.
            return self.connection.info.transaction_status == _IN_TRANSACTION and bool(
                self.select(_HAS_FENCED)
            )
        except self.connection.Error:
            # It is closed.
            return False


def execute_on_driver(connection: Any, sql: str) -> None:
    """Sends a statement in the open transaction of a Django or SQLAlchemy connection, with the ORM's errors.

    It skips the ORM's hooks, including Simba's, which take longer than the statement itself.
    """
    if hasattr(connection, "vendor"):
        connection.validate_no_broken_transaction()
        with connection.wrap_database_errors, closing(connection.connection.cursor()) as cursor:
            cursor.execute(sql)
        return

    pooled = connection.connection
    try:
        with closing(pooled.cursor()) as cursor:
            cursor.execute(sql)
    except BaseException as error:
        # It also invalidates a connection that is broken, or was cancelled in the middle of the statement.
        connection._handle_dbapi_exception(error, None, None, None, None)


def _reports_transaction(driver: Any) -> bool | None:
    if hasattr(driver, "is_in_transaction"):
        return bool(driver.is_in_transaction())
    if hasattr(driver, "in_transaction"):
        return bool(driver.in_transaction)
    if hasattr(getattr(driver, "info", None), "transaction_status"):
        return bool(driver.info.transaction_status)
    if hasattr(driver, "server_status"):
        return bool(driver.server_status & 1)
    return None


def _text(value: object) -> str | None:
    return value.decode() if isinstance(value, bytes) else None if value is None else str(value)
