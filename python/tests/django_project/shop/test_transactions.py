import warnings
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress

from django.db import connection, connections, transaction
from django.db.models import F, signals
from django.test import TestCase, TransactionTestCase

import simba_lease as simba
from simba_lease.django import admit, client, fence

from .models import Account, Entry, Label, Plain, Savings, Secret


def deposit(pk, **options):
    with client.lock("account", key=pk, wait=60, **options) as term, transaction.atomic():
        account = admit(Account, pk, term.token)
        account.balance += 1
        account.save()
    return term


class Kept(TransactionTestCase):
    def setUp(self):
        self.pk = Account.objects.create().pk
        self.lock = client.lock("account", key=self.pk, wait=60)
        self.enterContext(warnings.catch_warnings(action="error", category=RuntimeWarning))

    def test_a_lock_is_kept_and_reused_until_the_commit(self):
        with transaction.atomic():
            transaction.on_commit(lambda: self.assertFalse(self.lock.locked()))
            self.assertEqual(deposit(self.pk).token, deposit(self.pk).token)
            self.assertTrue(self.lock.locked())
        self.assertEqual(Account.objects.get().balance, 2)

    def test_a_rollback_releases_it(self):
        with suppress(KeyError), transaction.atomic():
            deposit(self.pk)
            raise KeyError
        self.assertFalse(self.lock.locked())

    def test_an_idle_transaction_cannot_commit(self):
        with self.assertRaisesRegex(simba.Lost, "idle_timeout"), transaction.atomic():
            transaction.on_commit(self.fail)
            deposit(self.pk, idle_timeout=0.05).wait(60)

        deposit(self.pk)
        self.assertEqual(Account.objects.get().balance, 1)

    def test_a_loss_does_not_fail_the_commit_after_its_savepoint_has_rolled_back(self):
        with transaction.atomic():
            with suppress(KeyError), transaction.atomic():
                deposit(self.pk, idle_timeout=0.05).wait(60)
                raise KeyError
            deposit(self.pk)
        self.assertEqual(Account.objects.get().balance, 1)

    def test_a_lock_without_a_fence_is_kept_on_request(self):
        with transaction.atomic():
            with self.lock as term:
                term.keep_until_commit(connection)
            self.assertTrue(term.is_valid)
        self.assertFalse(self.lock.locked())

    def test_a_decorator_follows_the_connection_of_the_calling_thread(self):
        lock = client.lock("account", key=self.pk, wait=60, transaction=connections["default"])
        locked = lock(lambda: lock.term)

        def request():
            with closing(connections["default"]), transaction.atomic():
                term = locked()
                self.assertTrue(term.is_valid)
            self.assertFalse(term.is_valid)

        with ThreadPoolExecutor(1) as pool:
            pool.submit(request).result()

    def test_a_fence_rejects_earlier_owners_at_once(self):
        self.assertEqual(fence(Account, self.pk, 7).token, 7)
        self.assertRaises(simba.Stale, fence, Account, self.pk, 6)


class InTests(TestCase):
    def test_the_transaction_of_a_test_keeps_nothing(self):
        with warnings.catch_warnings(action="error"), transaction.atomic():
            self.assertFalse(deposit(Account.objects.create().pk).is_valid)

    def test_tokens_stay_above_those_of_a_fixture(self):
        Account(pk=1, token=2**51).save_base(raw=True)
        self.assertGreater(deposit(1).token, 2**51)


class Signals(TestCase):
    def test_the_application_can_send_them_with_any_arguments(self):
        plain = Plain.objects.create()
        simba.FencedTable(Plain).admit(connection, plain.pk, 7)

        for signal in signals.pre_save, signals.post_save:
            for instance in Label.objects.create(), Account.objects.create(), plain:
                for arguments in (
                    {},
                    {"instance": instance},
                    {"instance": instance, "created": True},
                    {"instance": instance, "using": "default", "update_fields": ["balance"]},
                    {"instance": object(), "using": "default", "raw": True},
                ):
                    replies = signal.send_robust(type(instance), **arguments)
                    self.assertEqual({reply for _, reply in replies}, {None})

    def test_the_key_of_a_fenced_table_can_be_saved_as_an_expression(self):
        simba.FencedTable(Plain, key="balance")
        plain = Plain.objects.create()
        plain.balance = F("balance") + 1
        plain.save()
        self.assertEqual(Plain.objects.get().balance, 1)


class Models(TestCase):
    def test_the_fields_of_a_model_convert_the_values(self):
        secrets = simba.FencedTable(Secret)
        secrets.ensure(connection, "ada")
        secrets.write(connection, "ada", 7, {"text": "plain"})
        self.assertEqual(Secret.objects.get().text, "plain")

        with self.assertWarnsRegex(RuntimeWarning, r"FencedTable\(Secret\)"):
            simba.FencedTable("shop_secret", "owner").write(connection, "ada", 7, {"text": "plain"})

    def test_a_write_reaches_the_tables_of_parent_and_child(self):
        savings = simba.FencedTable(Savings, token_column="token")
        savings.write(connection, Savings.objects.create().pk, 7, {"balance": 1, "rate": 2})
        self.assertEqual(Savings.objects.values_list("balance", "rate", "token").get(), (1, 2, 7))

    def test_a_composite_key_is_refused(self):
        self.assertRaisesRegex(TypeError, "composite primary key", admit, Entry, (1, 2), 7)
