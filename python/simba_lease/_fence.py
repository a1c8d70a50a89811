"""Fenced writes on the program's own database connection, with the statements that Rust uses."""

from __future__ import annotations

import inspect
import json
import re
import sys
from collections.abc import Mapping, Sequence
from contextlib import closing
from itertools import count
from typing import Any, NamedTuple
from uuid import UUID

from ._django import model_field, watch_token_column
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

# Each selects a row if there is a table of this very name.
_HAS_TABLE = {
    "postgresql": "select 1 where to_regclass(quote_ident($1)) is not null",
    "mysql": "select 1 from information_schema.tables where table_schema = database() and table_name = ?",
}

# The columns for which PostgreSQL's drivers convert a list or a dict themselves.
_CONTAINERS = (
    "select attname from pg_attribute join pg_type on pg_type.oid = atttypid "
    "where attrelid = to_regclass(concat_ws('.', quote_ident($1), quote_ident($2))) "
    "and (typcategory = 'A' or typname = 'hstore')"
)


class _Result(NamedTuple):
    rows: list[Any]
    changed: int


class _Database:
    """A DB-API connection, Django's `connection`, or a SQLAlchemy `Connection` or `Session`."""

    def __init__(self, connection: Any) -> None:
        if hasattr(connection, "run_sync") or inspect.iscoroutinefunction(getattr(connection, "flush", None)):
            raise TypeError("a fenced write blocks; use `await session.run_sync(table.write, ...)`")
        self.session: Any = None
        if hasattr(connection, "get_bind"):
            # A `scoped_session` returns the real one.
            session = connection() if callable(connection) else connection
            # A handler of a flush may not flush again.
            if not session._flushing:
                session.flush()
                self.session = session
            connection = session.connection()
        self.connection = connection
        packages = [kind.__module__.partition(".")[0] for kind in type(connection).__mro__]
        driver = next((package for package in packages if package in _DRIVERS), None)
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


class _Row:
    """The row of one key, on one connection."""

    def __init__(
        self, connection: object, table: str, key_column: str, token_column: str, key: object
    ) -> None:
        self.database = database = _Database(connection)
        self.name, self.key_column, self.token_column = table, key_column, token_column
        self.schema, self.table = self._split(table)
        self.statements = Statements(database.dialect, self.schema, self.table, key_column, token_column)
        self.key = self.adapt(key_column, key)
        if hasattr(database.connection, "vendor"):
            watch_token_column(table, token_column)

    def _split(self, name: str) -> tuple[str | None, str]:
        """A dot follows a schema, unless it is part of the table's own name."""
        schema, dot, table = name.partition(".")
        if dot and self.database.dialect == "sqlite":
            # A transaction that has read a table cannot wait for the write lock.
            if any(row[1] == schema for row in self.database.select("pragma database_list")):
                return schema, table
        elif dot and not self.database.select(_HAS_TABLE[self.database.dialect], name):
            return schema, table
        return None, name

    def adapt(self, column: str, value: object) -> object:
        """Converts what the drivers do not take, as an ORM stores it."""
        if not isinstance(value, UUID | dict | list):
            return value
        database, connection = self.database, self.database.connection
        if hasattr(connection, "vendor") and (field := model_field(self.name, column)):
            return field.get_db_prep_save(value, connection)
        if database.dialect == "sqlite":
            sqlite3 = sys.modules["sqlite3"]
            if (type(value), sqlite3.PrepareProtocol) in sqlite3.adapters:
                return value
            if isinstance(value, UUID) and not isinstance(connection, sqlite3.Connection):
                return value.hex
        if isinstance(value, UUID):
            return value
        if database.dialect == "postgresql" and (column,) in database.select(
            _CONTAINERS, self.schema, self.table
        ):
            return value
        return json.dumps(value)

    def look(self) -> list[tuple[str | None, ...]]:
        names = [name for name in (self.schema, self.table, self.token_column) if name is not None]
        values = [*names, self.key] if self.database.dialect == "mysql" else [self.key]
        return self.database.select(self.statements.look(), *values)

    def highest(self) -> int | None:
        return self.statements.highest(self.look())

    def refresh(self, key: object) -> None:
        """Reloads the row's objects in a SQLAlchemy session. An async session could not read expired ones."""
        session = self.database.session
        for state in session.identity_map.all_states() if session else ():
            loaded = [one for one in state.mapper.column_attrs if one.key in state.dict]
            keys = [state.dict[one.key] for one in loaded if any(map(self._is_key, one.columns))]
            if str(key) in map(str, keys):
                session.refresh(state.obj(), [one.key for one in loaded])

    def _is_key(self, column: Any) -> bool:
        table = getattr(getattr(column, "table", None), "name", None)
        return table == self.table and column.name == self.key_column


class FencedTable:
    """A table in which each row records the highest token that it has accepted.

    Each method takes a DB-API connection, Django's `connection`, or a SQLAlchemy `Connection` or `Session`,
    on PostgreSQL, MySQL, MariaDB or SQLite. It runs in your transaction, and does not commit. It flushes a
    `Session` first, and reloads the row's objects after a write.
    """

    def __init__(self, table: str, key: str = "id", token_column: str = "fencing_token") -> None:
        """`table` may be `schema.table`. `key` is a unique column, and `token_column` a `bigint`."""
        self._names = table, key, token_column

    def ensure(self, connection: object, key: object) -> None:
        """Creates the row of `key` if it is missing, with the other columns at their defaults."""
        row = _Row(connection, *self._names, key)
        if row.database.dialect == "postgresql" and row.look():
            return
        try:
            row.database.execute(row.statements.ensure(), row.key)
        except Exception as error:
            code = next(iter(getattr(error, "orig", error).args), None)
            if code not in Statements.NEW_ROW_REJECTED or not row.look():
                raise

    def write(self, connection: object, key: object, token: int, values: Mapping[str, object]) -> None:
        """Sets columns of the row of `key`, or raises `Stale` if the row has accepted a higher token.

        A `dict` or a `list` is written as JSON, except to an array or `hstore` column.
        """
        if type(token) is not int or not 0 < token < 2**63:
            raise ValueError(f"{token!r} is not a fencing token; pass term.token")
        row = _Row(connection, *self._names, key)
        database, statements = row.database, row.statements
        update = statements.update(list(values))
        adapted = [row.adapt(column, value) for column, value in values.items()]
        if database.dialect == "mysql":
            row.highest()
            is_accepted = database.execute(update, token, *adapted, row.key, token).changed > 0
        else:
            is_accepted = database.execute(update, token, row.key, *adapted).changed == 1
        if not is_accepted:
            highest = row.highest()
            lossy = database.select(statements.sqlite_lossy_column()) if database.dialect == "sqlite" else []
            statements.refuse(highest, token, lossy[0][0] if lossy else None)
        row.refresh(key)

    def admit(self, connection: object, key: object, token: int) -> None:
        """Records the token, or raises `Stale`. That protects the other writes of the transaction.

        None of them may lower the token column. In Django, make it a `simba_lease.django.TokenField`.
        """
        self.write(connection, key, token, {})
        if not _Database(connection).is_in_transaction():
            raise FenceError(
                "admit() protects only writes of the same transaction; begin one, or use write()"
            )
