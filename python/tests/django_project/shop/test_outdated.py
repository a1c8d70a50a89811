import asyncio
import json
import pickle
import tracemalloc
import uuid
from contextlib import nullcontext, suppress
from datetime import timedelta

from asgiref.sync import async_to_sync
from django.db import connection, transaction
from django.db.models import F, JSONField, signals
from django.test import TransactionTestCase, override_settings
from django.utils.timezone import now

import simba_lease as simba
from simba_lease.django import client, fence

from .models import Account, Label, Order, Payment, Secret, Tracked
from .test_transactions import deposit, elsewhere


class LoadedEarlier(TransactionTestCase):
    def test_an_outdated_instance_is_refused_until_it_is_reloaded(self):
        created = Account.objects.create()
        for account in created, Account.objects.get():
            elsewhere(deposit, account.pk)

            with transaction.atomic(), client.lock("account", key=account.pk, wait=60):
                account.balance += 1
                self.assertRaisesRegex(simba.FenceError, "'balance'.*refresh_from_db", account.save)
                account.refresh_from_db()
                account.balance += 1
                account.save()
        self.assertEqual(Account.objects.get().balance, 4)

    def test_an_instance_that_overwrites_nothing_is_saved(self):
        def claim(order):
            Order.objects.update(state="claimed")
            order.state = "paid"

        def changed_elsewhere(order):
            elsewhere(lambda: Order.objects.update(price=F("price") + 1))
            order.price = F("price") + 1

        for change in (
            lambda order: order.items.append(1),
            lambda order: elsewhere(lambda: Order.objects.get().save()),
            lambda order: elsewhere(fence, Order, order.pk, 7),
            claim,
            changed_elsewhere,
        ):
            Order.objects.all().delete()
            order = Order.objects.create(price=0.1 + 0.2)
            change(order)
            with client.lock("order"):
                order.save()

    def test_other_fields_may_have_changed(self):
        order = Order.objects.create()
        elsewhere(lambda: Order.objects.update(price=5))
        with client.lock("order"):
            order.save(update_fields=["state"])
        with client.lock("api", transaction=False):
            order.save()

    def test_a_pickle_of_an_instance_does_not_need_simba(self):
        Label.objects.create()
        self.assertNotIn(b"simba_lease", pickle.dumps(Label.objects.get()))


class JsonTexts(TransactionTestCase):
    def test_a_field_decodes_as_without_simba(self):
        class Tagging(json.JSONDecoder):
            def decode(self, text):
                return "tagged", super().decode(text)

        for field in JSONField(), JSONField(decoder=Tagging):
            for text in '{"a": [1.5]}', "[]", " [1]", "[1] ", "[1] [2]", "[1", "{", "", '"a"', "null", None:
                expected = JSONField.from_db_value.__wrapped__(field, text, None, connection)
                self.assertEqual(field.from_db_value(text, None, connection), expected)

    def test_an_instance_does_not_take_the_text_of_another_row(self):
        def load_another(**_):
            Order.objects.values("items").get(pk=other.pk)

        pk, other = Order.objects.create(items=[1]).pk, Order.objects.create(items=[2])
        signals.post_init.connect(load_another, Order)
        self.addCleanup(signals.post_init.disconnect, load_another, Order)

        change(Order.objects.get(pk=pk), lambda order: order.items.append(3))

    def test_a_save_replaces_the_loaded_text(self):
        order = Order.objects.get(pk=Order.objects.create().pk)
        order.items.append(1)
        order.save()
        change(order, lambda order: order.items.append(2))

    def test_a_default_that_an_instance_adds_in_place_is_no_rival(self):
        def add_default(instance, **_):
            instance.items.append("default")

        pk = Order.objects.create().pk
        signals.post_init.connect(add_default, Order)
        self.addCleanup(signals.post_init.disconnect, add_default, Order)
        change(Order.objects.get(pk=pk), add_ten)


def setter(name, value):
    return lambda order: setattr(order, name, value(order) if callable(value) else value)


def change(order, step, **options):
    with client.lock("order", wait=60, **options):
        step(order)
        order.save()


def add_ten(order):
    order.price += 10


def raw(sql, *parameters):
    with connection.cursor() as cursor:
        cursor.execute(sql, parameters)


class ReplicaRouter:
    def db_for_write(self, model, **hints):
        return "default"


class Rivals(TransactionTestCase):
    def old_order(self, rival=None):
        Order.objects.all().delete()
        pk = Order.objects.create().pk
        self.other = Order.objects.filter(pk=Order.objects.create().pk)
        self.row = Order.objects.filter(pk=pk)

        order = self.row.get()
        if rival:
            elsewhere(lambda: change(self.row.get(), rival))
        return order

    def refusal(self, is_refused=True):
        advice = "refresh_from_db.*check_outdated=False"
        return self.assertRaisesRegex(simba.FenceError, advice) if is_refused else nullcontext()

    def test_only_a_change_that_loses_the_rivals_is_refused(self):
        for name, step, is_lost in [
            ("number", add_ten, True),
            ("text", setter("state", lambda order: order.state + "!"), True),
            ("json", setter("items", lambda order: [*order.items, 1]), True),
            ("json in place", lambda order: order.items.append(uuid.uuid4().hex), True),
            ("timestamp", setter("paid_until", lambda order: order.paid_until + timedelta(30)), True),
            ("duration", setter("credit", lambda order: order.credit + timedelta(hours=1)), True),
            ("expression", setter("price", F("price") + 10), False),
            ("same status", setter("state", "paid"), False),
            ("current time", setter("paid_until", lambda _: now()), False),
        ]:
            with self.subTest(name):
                change(self.old_order(), step)
                with self.refusal(is_lost):
                    change(self.old_order(step), step)

    def test_the_programs_own_change_is_no_rival(self):
        def second_instance():
            second = self.row.get()
            second.state = "started"
            second.save()

        def rolled_back():
            with suppress(KeyError), transaction.atomic():
                order.state = "started"
                order.save()
                raise KeyError

        changes = {
            "update": lambda: self.row.update(state="started", price=F("price") + 1),
            "all rows": lambda: Order.objects.update(state="started"),
            "raw": lambda: raw("update shop_order set state = 'started' where id = %s", order.pk),
            "bulk": lambda: Order.objects.bulk_update([Order(pk=order.pk, state="started")], ["state"]),
            "second instance": second_instance,
            "rolled back": rolled_back,
        }
        for name, own in changes.items():
            for is_inside, outer in (False, nullcontext), (True, nullcontext), (True, transaction.atomic):
                with self.subTest(name, is_inside=is_inside, outer=outer.__name__):
                    order = self.old_order()
                    if not is_inside:
                        own()

                    with outer(), client.lock("order", wait=60):
                        if is_inside:
                            own()
                        order.state = "done"
                        order.save()

    def test_another_change_of_the_program_does_not_hide_the_rival(self):
        for name, own in {
            "other row": lambda: self.other.update(price=5),
            "other column": lambda: self.row.update(state="started"),
            "no row": lambda: self.row.filter(price__lt=0).update(price=5),
            "second instance": lambda: self.row.get().save(),
        }.items():
            for is_inside in False, True:
                with self.subTest(name, is_inside=is_inside):
                    order = self.old_order(add_ten)
                    if not is_inside:
                        own()

                    with client.lock("order", wait=60), self.refusal():
                        if is_inside:
                            own()
                        add_ten(order)
                        order.save(update_fields=["price"])

    def test_a_related_manager_does_not_hide_the_rival(self):
        first, second = Account.objects.create(), Account.objects.create()
        payment = Payment.objects.create(account=first)
        elsewhere(lambda: Payment.objects.update(account=second))
        first.payment_set.add(Payment.objects.create(account=second))

        with client.lock("payment"), self.refusal():
            payment.save()

    def test_a_change_before_the_rivals_does_not_hide_it(self):
        def rolled_back():
            with suppress(KeyError), transaction.atomic():
                change(order, add_ten)
                raise KeyError

        changes = {
            "constant": lambda: self.row.update(price=5),
            "reloaded": lambda: (
                self.row.update(price=F("price") + 5),
                order.refresh_from_db(fields=["price"]),
            ),
            "saved": lambda: order.save(update_fields=["price"]),
            "rolled back": rolled_back,
        }
        for name, own in changes.items():
            with self.subTest(name):
                order = self.old_order()
                own()
                elsewhere(lambda: change(self.row.get(), add_ten))
                with self.refusal():
                    change(order, add_ten)

    def test_an_earlier_block_of_the_same_thread_is_a_rival(self):
        for earlier in (
            lambda: self.row.update(price=F("price") + 10),
            lambda: change(self.row.get(), add_ten),
        ):
            order = self.old_order()
            with client.lock("other"):
                earlier()
            with self.refusal():
                change(order, add_ten)

    def test_tasks_are_rivals_on_one_connection_and_under_an_outer_lock(self):
        async def request(order, step):
            async with client.lock("order", wait=60):
                step(order)
                await order.asave()

        async def both(outer, orders, step):
            async with outer:
                return await asyncio.gather(*(request(one, step) for one in orders), return_exceptions=True)

        for name, step in [
            ("number", add_ten),
            ("prepended text", setter("state", lambda order: uuid.uuid4().hex[:8] + order.state)),
            ("other status", setter("state", lambda _: uuid.uuid4().hex[:8])),
        ]:
            for has_outer in False, True:
                with self.subTest(name, has_outer=has_outer):
                    orders = self.old_order(), self.row.get()
                    outer = client.lock("import", wait=60) if has_outer else nullcontext()
                    errors = async_to_sync(both)(outer, orders, step)
                    self.assertEqual([isinstance(one, simba.FenceError) for one in errors if one], [True])

    def test_an_outer_blocks_change_is_no_rival_of_an_inner_one(self):
        order = self.old_order()
        with client.lock("import", wait=60):
            self.row.update(price=5)
            change(order, setter("price", 7))

    def test_text_that_is_added_in_an_earlier_block_is_not_lost(self):
        order = self.old_order()
        change(self.row.get(), setter("state", "a,new"))
        with self.refusal():
            change(order, setter("state", lambda order: "b," + order.state))

    def test_a_connection_keeps_only_a_few_large_updates(self):
        Secret.objects.create(owner="ada")
        tracemalloc.start()
        self.addCleanup(tracemalloc.stop)

        for number in range(100):
            secret = Secret.objects.get()
            secret.text = str(number % 10) * 500_000
            secret.save()
        self.assertLess(tracemalloc.get_traced_memory()[0], 15_000_000)

    def test_a_receiver_can_save_its_instance_again(self):
        def receiver(instance, **_):
            if instance.state == "new":
                instance.state = "numbered"
                instance.save()

        order = self.old_order()
        signals.post_save.connect(receiver, Order)
        self.addCleanup(signals.post_save.disconnect, receiver, Order)
        change(order, add_ten)

    @override_settings(DATABASE_ROUTERS=[ReplicaRouter()])
    def test_an_instance_from_a_replica_is_checked_even_if_it_is_loaded_in_the_block(self):
        with client.lock("order"), self.refusal():
            order = self.old_order()
            order._state.db = "replica"
            elsewhere(lambda: self.row.update(price=5))
            order.save()

    def test_a_model_that_has_captured_djangos_methods_is_checked(self):
        tracked = Tracked.objects.create()
        elsewhere(lambda: Tracked.objects.update(balance=5))

        with client.lock("tracked"):
            with self.refusal():
                tracked.save()
            tracked.refresh_from_db()
            tracked.save()

    def test_a_plain_call_and_a_coroutine_are_checked(self):
        async def view(order):
            async with client.lock("order"):
                await order.asave()

        with self.refusal():
            async_to_sync(view)(self.old_order(add_ten))

        order = self.old_order(add_ten)
        with self.refusal(), transaction.atomic():
            client.lock("order").hold_until_commit(connection)
            order.save()
        order.save()

    def test_a_lock_without_the_check_still_lasts_until_the_commit(self):
        for lock in client.lock("order", check_outdated=False), client.semaphore("exports", 2):
            order = self.old_order(add_ten)
            with transaction.atomic():
                with lock as term:
                    order.save()
                self.assertTrue(term.is_valid)
