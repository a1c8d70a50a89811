"""The token column of a model, and the fenced load of a row."""

from __future__ import annotations

from typing import Any, TypeVar

from django.core.exceptions import FieldError
from django.db import connections, models, router, transaction
from django.db.models.sql import UpdateQuery

from .._django import table_name
from .._fence import FencedTable
from .._keeping import watch_table
from .._models import single_primary_key
from .._native import raise_test_tokens
from .._term import Term
from ..errors import FenceError

ModelT = TypeVar("ModelT", bound=models.Model)


class TokenField(models.BigIntegerField):
    """The highest fencing token that a row has accepted.

    No `save()`, `update()`, `bulk_update()` or fixture lowers it, and forms and the admin leave it out. Raw
    SQL can still lower it, unless you add the trigger from the guide to fencing.

    Only `fence`, `admit` and `FencedTable` reject a stale token. Assigning to the field checks nothing.
    """

    def __init__(self, *args: Any, **options: Any) -> None:
        options = {"default": 0, "db_default": 0, "editable": False} | options
        super().__init__(*args, **options)

    def deconstruct(self) -> Any:
        name, path, args, options = super().deconstruct()
        return name, path.replace(__name__, "simba_lease.django"), args, options

    def contribute_to_class(self, cls: Any, name: str, private_only: bool = False) -> None:
        super().contribute_to_class(cls, name, private_only)
        models.signals.post_save.connect(self._stay_above_fixture, sender=cls)
        models.signals.class_prepared.connect(self._watch_table, sender=cls)

    def _watch_table(self, sender: Any, **_: object) -> None:
        watch_table(table_name(self), sender._meta.pk.column)

    def _stay_above_fixture(self, instance: object = None, raw: bool = False, **_: object) -> None:
        token = getattr(instance, self.attname, None) if raw else None
        if isinstance(token, int) and token > 0:
            raise_test_tokens(token)

    def get_db_prep_save(self, value: Any, connection: Any) -> Any:
        # Django writes NULL without asking for a placeholder.
        return super().get_db_prep_save(0 if value is None else value, connection)

    def get_placeholder(self, value: Any, compiler: Any, connection: Any) -> str:
        """Every INSERT and UPDATE asks for this, also those of `update`, `bulk_update` and `loaddata`."""
        if isinstance(compiler.query, UpdateQuery):
            greatest = "max" if connection.vendor == "sqlite" else "greatest"
            return f"{greatest}(coalesce({connection.ops.quote_name(self.column)}, 0), coalesce(%s, 0))"
        if self in getattr(compiler.query, "update_fields", ()):
            raise FieldError(f"bulk_create() could lower the token {self}; remove it from update_fields")
        return "%s"

    def get_placeholder_sql(self, value: Any, compiler: Any, connection: Any) -> tuple[str, Any]:
        """The same, from Django 6.1 on."""
        sql, parameters = compiler.compile(value) if hasattr(value, "as_sql") else ("%s", (value,))
        return self.get_placeholder(value, compiler, connection) % sql, parameters


def admit(model: type[ModelT], pk: object, token: Term | int, *, using: str | None = None) -> ModelT:
    """Records a term's token in a row's `TokenField` and returns the row, or raises `Stale`.

    Call it first in `atomic()`. It protects the reads and writes that follow in that transaction, and keeps
    the token's lock until the transaction ends.
    """
    fields = [field for field in model._meta.concrete_fields if isinstance(field, TokenField)]
    if len(fields) != 1:
        raise TypeError(f"{model!r} has {len(fields)} TokenFields, and needs one; or use FencedTable")
    rows = model._base_manager.using(using or router.db_for_write(model)).filter(pk=pk)
    # With inheritance, the token is in a parent's table.
    meta, connection = fields[0].model._meta, connections[rows.db]
    table = FencedTable(
        table_name(fields[0]), single_primary_key(fields[0].model).column, str(fields[0].column)
    )
    own: Any = model._meta.pk
    while own != meta.pk and own.is_relation:
        own = own.target_field
    # A second parent has a key of its own.
    key = pk if own == meta.pk else rows.values_list(meta.pk.name).get()[0]
    try:
        table.admit(connection, meta.pk.get_db_prep_value(key, connection), token)
    except FenceError:
        # Raises the model's DoesNotExist, if that is the reason.
        rows.get()
        raise

    # A plain read would take a snapshot, before the transaction's next `admit`.
    return (rows.select_for_update() if connection.vendor == "mysql" else rows).get()


def fence(model: type[ModelT], pk: object, token: Term | int, *, using: str | None = None) -> ModelT:
    """Like `admit` in a transaction of its own. Use it to load a row that you save in a later transaction.

    No earlier owner can change the row afterwards. A later one can, so begin that transaction with `admit`.
    """
    using = using or router.db_for_write(model)
    with transaction.atomic(using):
        return admit(model, pk, token, using=using)
