import threading
import warnings
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from unittest import mock, skipUnless

from asgiref.sync import async_to_sync
from django.db import OperationalError, connection, connections, transaction
from django.db.models import F, signals
from django.test import TestCase, TransactionTestCase

import simba_lease as simba
from simba_lease.django import admit, client, fence

from .models import Account, Entry, Label, Order, Payment, Savings, Secret


def deposit(pk, **options):
    with client.lock("account", key=pk, wait=60, **options) as term, transaction.atomic():
        account = admit(Account, pk, term.token)
        account.balance += 1
        account.save()
    return term


def elsewhere(function, *arguments):
    def request():
        with closing(connections["default"]):
            return function(*arguments)

    with ThreadPoolExecutor(1) as pool:
        return pool.submit(request).result()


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

    def test_only_a_block_that_writes_is_kept(self):
        rows = Account.objects.all()
        for step, options, is_kept in [
            (lambda: rows.update(balance=1), {}, True),
            (lambda: rows.update(balance=1), {"transaction": False}, False),
            (transaction.atomic(rows.count), {}, False),
            (rows.count, {"transaction": connection}, True),
        ]:
            with transaction.atomic():
                Account.objects.create()
                with client.lock("account", **options) as term:
                    step()
                self.assertEqual(term.is_valid, is_kept)
            self.assertFalse(term.is_valid)

    def test_a_coroutine_keeps_its_lock_on_a_new_connection(self):
        async def view():
            async with self.lock as term:
                await Account.objects.aupdate(balance=1)
            return term

        self.assertEqual(elsewhere(transaction.atomic(lambda: async_to_sync(view)().is_valid)), True)
        self.assertFalse(self.lock.locked())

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

    def test_a_plain_call_holds_the_lock_until_the_commit(self):
        self.assertRaisesRegex(simba.FenceError, "atomic", self.lock.hold_until_commit, connection)

        for hold in self.lock.hold_until_commit, async_to_sync(self.lock.hold_until_commit_async):
            with transaction.atomic():
                self.assertEqual(hold(connection).token, hold(connection).token)
                self.assertTrue(self.lock.locked())
            self.assertFalse(self.lock.locked())

    @skipUnless(connection.vendor == "postgresql", "the others check a foreign key immediately")
    def test_a_commit_that_waits_for_the_row_of_a_waiter_gives_up(self):
        self.enterContext(mock.patch.object(client._session().locks, "lease", 0.2))
        both = threading.Barrier(2)
        hooks = []

        def row_first():
            with transaction.atomic():
                Account.objects.select_for_update().get()
                both.wait(60)
                deposit(self.pk)

        with ThreadPoolExecutor(1) as pool:
            with self.assertRaises(simba.Deadlock), transaction.atomic():
                transaction.on_commit(lambda: hooks.append("rolled back"))
                with self.lock:
                    Payment.objects.create(account_id=self.pk)
                rival = pool.submit(elsewhere, row_first)
                both.wait(60)
            rival.result()

        deposit(self.pk)
        self.assertEqual((Account.objects.get().balance, Payment.objects.count(), hooks), (2, 0, []))

    def test_the_limit_for_rows_is_not_among_the_queries(self) -> None:
        with transaction.atomic():
            deposit(self.pk)
            self.assertNumQueries(1, Account.objects.count)

    @skipUnless(connection.vendor == "postgresql", "Simba sets no limit")
    def test_a_connection_that_breaks_before_the_limit_for_rows_raises_djangos_error(self) -> None:
        def terminate(backend: int) -> None:
            connection.cursor().execute("select pg_terminate_backend(%s, 60000)", [backend])

        with self.assertRaises(OperationalError), transaction.atomic():
            term = deposit(self.pk)
            elsewhere(terminate, connection.connection.info.backend_pid)

        self.assertFalse(term.is_valid)
        self.assertEqual(Account.objects.get().balance, 0)

    def test_a_fence_rejects_earlier_owners_at_once(self):
        self.assertEqual(fence(Account, self.pk, 7).token, 7)
        self.assertRaises(simba.Stale, fence, Account, self.pk, 6)


class InTests(TestCase):
    def test_a_block_that_writes_keeps_nothing(self):
        with transaction.atomic(), client.lock("account") as term:
            Account.objects.create()
        self.assertFalse(term.is_valid)

    def test_the_transaction_of_a_test_keeps_nothing(self):
        with warnings.catch_warnings(action="error"), transaction.atomic():
            self.assertFalse(deposit(Account.objects.create().pk).is_valid)

    def test_tokens_stay_above_those_of_a_fixture(self):
        Account(pk=1, token=2**51).save_base(raw=True)
        self.assertGreater(deposit(1).token, 2**51)


class Signals(TestCase):
    def test_the_application_can_send_them_with_any_arguments(self):
        order = Order.objects.create()
        simba.FencedTable(Order).admit(connection, order.pk, 7)

        for signal in signals.pre_save, signals.post_save:
            for instance in Label.objects.create(), Account.objects.create(), order:
                for arguments in (
                    {},
                    {"instance": instance},
                    {"instance": instance, "created": True},
                    {"instance": instance, "using": "default", "update_fields": ["balance"]},
                    {"instance": object(), "using": "default", "raw": True},
                ):
                    replies = signal.send_robust(type(instance), **arguments)
                    self.assertEqual([reply for _, reply in replies if reply is not None], [])

    def test_the_key_of_a_fenced_table_can_be_saved_as_an_expression(self):
        simba.FencedTable(Order, key="price")
        order = Order.objects.create()
        order.price = F("price") + 1
        order.save()
        self.assertEqual(Order.objects.get().price, 1)


class Models(TestCase):
    def test_the_fields_of_a_model_convert_the_values(self):
        secrets = simba.FencedTable(Secret)
        secrets.ensure(connection, "ada")
        secrets.write(connection, "ada", 7, {"text": "plain"})
        self.assertEqual(Secret.objects.get().text, "plain")

        with self.assertRaisesRegex(simba.FenceError, r"FencedTable\(Secret\)"):
            simba.FencedTable("shop_secret", "owner").write(connection, "ada", 7, {"text": "plain"})

    def test_a_write_reaches_the_tables_of_parent_and_child(self):
        savings = simba.FencedTable(Savings, token_column="token")
        savings.write(connection, Savings.objects.create().pk, 7, {"balance": 1, "rate": 2})
        self.assertEqual(Savings.objects.values_list("balance", "rate", "token").get(), (1, 2, 7))

    def test_a_composite_key_is_refused(self):
        self.assertRaisesRegex(TypeError, "composite primary key", admit, Entry, (1, 2), 7)
