import uuid

from django.core import serializers
from django.core.exceptions import FieldError
from django.db import connection, transaction
from django.db.models import F
from django.forms import modelform_factory
from django.test import TestCase, TransactionTestCase

import simba_lease as simba
from simba_lease.django import admit, client

from .models import Account, Document, Label, Labelled, Plain, Savings


class Tokens(TestCase):
    def test_no_write_of_the_orm_lowers_the_token(self):
        writes = {
            "save": lambda old, rows: old.save(),
            "update_fields": lambda old, rows: old.save(update_fields=["balance", "token"]),
            "bulk_update": lambda old, rows: rows.bulk_update([old], ["balance", "token"]),
            "update": lambda old, rows: rows.filter(pk=old.pk).update(balance=5, token=F("token") - 1),
            "update_or_create": lambda old, rows: rows.update_or_create(
                {"balance": 5, "token": 1}, pk=old.pk
            ),
            "form": lambda old, rows: modelform_factory(Account, fields="__all__")(
                {"balance": 5, "token": 99}, instance=old
            ).save(),
        }
        # The keys of the two parents differ.
        Label.objects.bulk_create(Label() for _ in range(100))
        for model in Account, Savings, Labelled:
            for name, write in writes.items():
                if (model, name) == (Labelled, "bulk_update"):
                    # Django cannot do that for any field of a second parent.
                    continue
                with self.subTest(model=model.__name__, write=name):
                    old = model.objects.create()
                    self.assertEqual(admit(model, old.pk, 2**62).token, 2**62)
                    old.balance = 5
                    write(old, model.objects)
                    old.refresh_from_db()
                    self.assertEqual((old.balance, old.token), (5, 2**62))
                    self.assertRaises(simba.Stale, admit, model, old.pk, 2**62 - 1)

    def test_neither_does_a_fixture_nor_null(self):
        document = Document.objects.create()
        fixture = serializers.serialize("json", [document])
        admit(Document, document.pk, 7)
        next(serializers.deserialize("json", fixture)).save()
        Document.objects.update(fencing_token=None)
        self.assertEqual(Document.objects.get().fencing_token, 7)

    def test_an_upsert_of_the_token_is_refused(self):
        unique = ["id"] if connection.features.supports_update_conflicts_with_target else None
        with self.assertRaisesRegex(FieldError, "update_fields"):
            Account.objects.bulk_create(
                [Account(pk=1)], update_conflicts=True, update_fields=["token"], unique_fields=unique
            )

    def test_admit_names_its_mistakes(self):
        self.assertRaises(Account.DoesNotExist, admit, Account, 404, 1)
        self.assertRaisesRegex(TypeError, "TokenField", admit, Plain, 1, 1)

    def test_a_uuid_and_a_dict_are_stored_as_django_does(self):
        key, documents = uuid.uuid4(), simba.FencedTable("shop_document")
        documents.ensure(connection, key)
        documents.write(connection, key, 7, {"data": {"a": [1]}})
        self.assertEqual(admit(Document, str(key), 7).data, {"a": [1]})

    def test_a_column_that_save_can_lower_is_refused(self):
        pk = Plain.objects.create().pk
        for table in simba.FencedTable("shop_plain"), simba.FencedTable(Plain):
            self.assertRaisesRegex(simba.FenceError, "TokenField", table.admit, connection, pk, 7)


class Locks(TransactionTestCase):
    def test_admit_needs_a_transaction(self):
        self.assertRaisesRegex(
            simba.FenceError, "transaction", admit, Account, Account.objects.create().pk, 1
        )

    def test_a_lock_without_a_block_is_kept_too(self):
        lock = client.lock("manual")
        with transaction.atomic():
            term = lock.acquire()
            Account.objects.create()
            lock.release()
            self.assertTrue(term.is_valid)
        self.assertFalse(term.is_valid)
