import uuid
from datetime import UTC, datetime, timedelta

from django.db import models

from simba_lease.django import TokenField


class Account(models.Model):
    balance = models.IntegerField(default=0)
    token = TokenField(db_column="highest token")


class Savings(Account):
    rate = models.IntegerField(default=0)


class Label(models.Model):
    label_id = models.AutoField(primary_key=True)


class Labelled(Label, Account):
    pass


class Document(models.Model):
    id = models.UUIDField(primary_key=True, default=uuid.uuid4)
    data = models.JSONField(null=True)
    fencing_token = TokenField(null=True)


class Plain(models.Model):
    balance = models.IntegerField(default=0)
    fencing_token = models.BigIntegerField(default=0)


class Order(models.Model):
    state = models.CharField(default="new", max_length=20)
    price = models.DecimalField(default=0, max_digits=10, decimal_places=2)
    items = models.JSONField(default=list)
    paid_until = models.DateTimeField(default=datetime(2020, 1, 1, tzinfo=UTC))
    credit = models.DurationField(default=timedelta(0))
    changed = models.DateTimeField(auto_now=True)
    fencing_token = TokenField()


class ReversedField(models.TextField):
    def get_prep_value(self, value):
        return value[::-1]

    def from_db_value(self, value, *_):
        return value[::-1]


class Secret(models.Model):
    owner = models.CharField(primary_key=True, max_length=20)
    text = ReversedField(default="none")
    fencing_token = TokenField()


class Entry(models.Model):
    pk = models.CompositePrimaryKey("book", "line")
    book = models.IntegerField()
    line = models.IntegerField()
    fencing_token = TokenField()


class Tracked(models.Model):
    """As with the `FieldTracker` of django-model-utils, it has Django's methods before Simba wraps them."""

    balance = models.IntegerField(default=0)

    save_base = models.Model.save_base
    refresh_from_db = models.Model.refresh_from_db


class Payment(models.Model):
    account = models.ForeignKey(Account, models.CASCADE)
