"""Writes through the models of SQLAlchemy and Django, so that their column types convert the values.

A type may convert in Python or in SQL. Only the ORM's own statement does both.
"""

from __future__ import annotations

import importlib
import sys
from collections.abc import Iterator, Mapping
from typing import Any

from ._database import Database
from ._django import django_db, model_field, table_name
from .errors import FenceError


class SqlAlchemyModel:
    """A mapped class or a `Table`."""

    def __init__(self, model: Any, key: str, token_column: str) -> None:
        self._sql = sys.modules["sqlalchemy"]
        self._model = self._sql.inspect(model)

        # With inheritance, the token is in a parent's table.
        self._token = self._column(token_column)
        self._table = self._token.table

        primary = list(self._table.primary_key)
        has_default_key = key == "id" and key not in self._model.columns and len(primary) == 1
        self._key = primary[0] if has_default_key else self._table.c[self._column(key).key]

        self.table: str = self._table.name
        self.key_column: str = self._key.name
        self.token_column: str = self._token.name

    def _column(self, name: str) -> Any:
        """`name` is that of an attribute, or else of a column."""
        columns = self._model.columns
        found = [columns[name]] if name in columns else [one for one in columns if one.name == name]
        if not found:
            raise ValueError(f"{self._model} has no column {name!r}; it has {', '.join(columns.keys())}")
        return found[0]

    def connect(self, connection: object) -> Database:
        bind = {"clause": self._table} if self._model is self._table else {"mapper": self._model}
        database = Database(connection, bind)
        if database.is_bare or database.is_django:
            raise TypeError(f"{self._model} needs a SQLAlchemy Session or Connection, not {connection!r}")
        return database

    def place(self, database: Database) -> tuple[str | None, str]:
        return database.connection.schema_for_object(self._table), self._table.name

    def column_name(self, name: str) -> str:
        column = self._column(name)
        if getattr(column, "table", None) is not self._table:
            raise FenceError(
                f"{name!r} is not in the table of the token; call admit(), and set the attribute"
            )
        return str(column.name)

    def stored_key(self, database: Database, key: object) -> object:
        dialect = database.connection.dialect
        convert = self._key.type.dialect_impl(dialect).bind_processor(dialect)
        return convert(key) if convert else key

    def insert(self, database: Database, key: object) -> None:
        dialect = importlib.import_module(f"sqlalchemy.dialects.{database.dialect}")
        insert = dialect.insert(self._table).values({self._key: key})

        if database.dialect == "mysql":
            database.connection.execute(insert.on_duplicate_key_update({self._key.key: self._key}))
        else:
            database.connection.execute(insert.on_conflict_do_nothing())

    def update(self, database: Database, key: object, token: int, values: Mapping[str, object]) -> bool:
        row = self._sql.update(self._table).where(self._key == key, self._token == token)
        update = row.values({self._column(name): value for name, value in values.items()})
        return bool(database.connection.execute(update).rowcount)


class DjangoModel:
    def __init__(self, model: Any, key: str, token_column: str) -> None:
        self._model = model
        fields = model._meta.concrete_fields
        self._fields = {field.column: field for field in fields}
        self._fields |= {name: field for field in fields for name in (field.attname, field.name)}

        self._token = self._field(token_column)
        has_default_key = key == "id" and key not in self._fields
        self._key = single_primary_key(self._token.model) if has_default_key else self._field(key)

        self.table = table_name(self._token)
        self.key_column: str = self._key.column
        self.token_column: str = self._token.column

    def _field(self, name: str) -> Any:
        if name not in self._fields:
            raise ValueError(f"{self._model!r} has no field {name!r}; it has {', '.join(self._fields)}")
        return self._fields[name]

    def connect(self, connection: object) -> Database:
        database = Database(connection)
        if not database.is_django:
            raise TypeError(f"{self._model!r} needs Django's connection, not {connection!r}")
        return database

    def place(self, database: Database) -> tuple[str | None, str]:
        return database.split(self.table)

    def column_name(self, name: str) -> str:
        return str(self._field(name).column)

    def stored_key(self, database: Database, key: object) -> object:
        return self._key.get_db_prep_value(key, database.connection)

    def insert(self, database: Database, key: object) -> None:
        rows = self._model._base_manager.using(database.connection.alias)
        rows.get_or_create(**{self._key.attname: key})

    def update(self, database: Database, key: object, token: int, values: Mapping[str, object]) -> bool:
        alias = database.connection.alias
        row = self._model._base_manager.using(alias).filter(**{self._key.name: key, self._token.name: token})

        # With inheritance, Django selects the row first, and then updates each table without the condition.
        with django_db().transaction.atomic(alias):
            if self._model._meta.concrete_model._meta.parents and not row.select_for_update():
                return False
            return bool(row.update(**{self._field(name).name: value for name, value in values.items()}))


def single_primary_key(model: Any) -> Any:
    if model._meta.pk.column is None:
        raise TypeError(
            f"{model!r} has a composite primary key, but a fence finds its row by one column; use "
            "FencedTable(model, key=...) with a unique field, or fence a parent row"
        )
    return model._meta.pk


def model_of(model: object, key: str, token_column: str) -> SqlAlchemyModel | DjangoModel:
    if hasattr(getattr(model, "_meta", None), "concrete_fields"):
        return DjangoModel(model, key, token_column)

    sqlalchemy = sys.modules.get("sqlalchemy")
    if sqlalchemy and hasattr(sqlalchemy.inspect(model, raiseerr=False), "columns"):
        return SqlAlchemyModel(model, key, token_column)

    raise TypeError(
        f"{model!r} is not a table; give its name, a SQLAlchemy model or Table, or a Django model"
    )


def models_that_convert(table: str, column: str, value: object) -> Iterator[str]:
    """Yields the names of the models that would not store this value of the column as it is."""
    field = model_field(table, column) if django_db() else None
    if field and _django_converts(field):
        yield field.model.__name__

    for mapper in all_mappers():
        if getattr(mapper.local_table, "fullname", None) != table:
            continue
        if any(one.name == column and _sqlalchemy_converts(one.type, value) for one in mapper.local_table.c):
            yield mapper.class_.__name__


def all_mappers() -> list[Any]:
    registries: Any = getattr(sys.modules.get("sqlalchemy.orm.mapper"), "_all_registries", tuple)()
    return [mapper for registry in registries for mapper in registry.mappers]


def _django_converts(field: object) -> bool:
    methods = "get_prep_value", "get_db_prep_value", "get_db_prep_save", "get_placeholder"
    return _overrides(field, "django.", methods)


def _sqlalchemy_converts(kind: Any, value: object) -> bool:
    if _overrides(kind, "sqlalchemy.", ("process_bind_param", "bind_processor", "bind_expression")):
        return True
    if isinstance(kind, sys.modules["sqlalchemy"].TypeDecorator):
        return type(kind).__module__.startswith("sqlalchemy.") or _sqlalchemy_converts(kind.impl, value)
    return isinstance(value, getattr(kind, "enum_class", None) or ())


def _overrides(value: object, package: str, methods: tuple[str, ...]) -> bool:
    foreign = [kind for kind in type(value).__mro__ if not kind.__module__.startswith(package)]
    return any(method in vars(kind) for kind in foreign for method in methods)
