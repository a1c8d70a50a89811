"""Fenced writes on the program's own database connection, with the statements that Rust uses."""

from __future__ import annotations

import re
import sys
from collections.abc import Mapping, Sequence
from contextlib import closing
from itertools import count
from typing import Any, NamedTuple

from ._native import Statements
from .errors import FenceError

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


class _Result(NamedTuple):
    rows: list[Any]
    changed: int


class _Database:
    """A DB-API connection, Django's `connection`, or a SQLAlchemy `Connection` or `Session`."""

    def __init__(self, connection: Any) -> None:
        if hasattr(connection, "get_bind"):
            connection = connection.connection()
        self.connection = connection
        packages = [kind.__module__.partition(".")[0] for kind in type(connection).__mro__]
        driver = next((package for package in packages if package in _DRIVERS), None)
        if hasattr(connection, "run_sync"):
            raise TypeError("a fenced write blocks; use `await connection.run_sync(table.write, ...)`")
        if hasattr(connection, "exec_driver_sql"):
            dialect, self.style = connection.dialect.name, connection.dialect.paramstyle
        elif hasattr(connection, "vendor"):
            dialect, self.style = connection.vendor, "format"
        elif driver and hasattr(connection, "cursor") and not hasattr(connection, "__aenter__"):
            dialect, self.style = _DRIVERS[driver], sys.modules[driver].paramstyle
        else:
            known = ", ".join(_DRIVERS)
            raise TypeError(f"{connection!r} is not a blocking connection of SQLAlchemy, Django, {known}")
        self.dialect: str = "mysql" if dialect == "mariadb" else dialect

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

    def is_in_transaction(self) -> bool:
        driver = self.connection
        if hasattr(driver, "vendor"):
            return not driver.get_autocommit()
        if hasattr(driver, "exec_driver_sql"):
            driver = driver.connection.driver_connection
        if hasattr(driver, "is_in_transaction"):
            return bool(driver.is_in_transaction())
        if hasattr(driver, "in_transaction"):
            return bool(driver.in_transaction)
        if hasattr(getattr(driver, "info", None), "transaction_status"):
            return bool(driver.info.transaction_status)
        if hasattr(driver, "server_status"):
            return bool(driver.server_status & 1)
        return not (driver.get_autocommit() if hasattr(driver, "get_autocommit") else driver.autocommit)


def _text(value: object) -> str | None:
    return value.decode() if isinstance(value, bytes) else None if value is None else str(value)


class FencedTable:
    """A table in which each row records the highest token that it has accepted.

    Each method takes a DB-API connection, Django's `connection`, or a SQLAlchemy `Connection` or `Session`,
    on PostgreSQL, MySQL, MariaDB or SQLite. It runs in your transaction, and does not commit.
    """

    def __init__(self, table: str, key: str = "id", token_column: str = "fencing_token") -> None:
        """`key` is a unique column. `token_column` is a `bigint`, in SQLite an `integer`."""
        self._names = table, key, token_column

    def ensure(self, connection: object, key: object) -> None:
        """Creates the row of `key` if it is missing, with the other columns at their defaults."""
        database = _Database(connection)
        statements = Statements(database.dialect, *self._names)
        if database.dialect == "postgresql" and self._look(database, statements, key):
            return
        try:
            database.execute(statements.ensure(), key)
        except Exception as error:
            code = next(iter(getattr(error, "orig", error).args), None)
            if code not in Statements.NEW_ROW_REJECTED or not self._look(database, statements, key):
                raise

    def write(self, connection: object, key: object, token: int, values: Mapping[str, object]) -> None:
        """Sets columns of the row of `key`, or raises `Stale` if the row has accepted a higher token."""
        if type(token) is not int or not 0 < token < 2**63:
            raise ValueError(f"{token!r} is not a fencing token; pass term.token")
        database = _Database(connection)
        statements = Statements(database.dialect, *self._names)
        update = statements.update(list(values))
        if database.dialect == "mysql":
            self._highest(database, statements, key)
            is_accepted = database.execute(update, token, *values.values(), key, token).changed > 0
        else:
            is_accepted = database.execute(update, token, key, *values.values()).changed == 1
        if not is_accepted:
            highest = self._highest(database, statements, key)
            lossy = database.select(statements.sqlite_lossy_column()) if database.dialect == "sqlite" else []
            statements.refuse(highest, token, lossy[0][0] if lossy else None)

    def admit(self, connection: object, key: object, token: int) -> None:
        """Records the token, or raises `Stale`. That protects the other writes of the transaction.

        None of them may write the token column, as an ORM does when it saves a whole object.
        """
        self.write(connection, key, token, {})
        if not _Database(connection).is_in_transaction():
            raise FenceError(
                "admit() protects only writes of the same transaction; begin one, or use write()"
            )

    def _look(self, database: _Database, statements: Statements, key: object) -> list[tuple[str | None, ...]]:
        table, _, token_column = self._names
        values = (table, token_column, key) if database.dialect == "mysql" else (key,)
        return database.select(statements.look(), *values)

    def _highest(self, database: _Database, statements: Statements, key: object) -> int | None:
        return statements.highest(self._look(database, statements, key))
