"""Under `manage.py test` the client has a store in memory, so these take no real lease."""

import threading

from django.test import TestCase

import simba_lease as simba
from simba_lease.django import client

from .jobs import send_statement
from .models import Account, Statement


class Ledger(TestCase):
    def test_a_transfer_moves_the_amount(self) -> None:
        self.assertEqual(self.client.post("/transfer/ada/bob/30").json(), {"ada": -30, "bob": 30})

    def test_a_stale_owner_changes_nothing(self) -> None:
        Account.objects.update(fencing_token=2**62)
        with self.assertLogs("django.request"):
            self.assertEqual(self.client.post("/deposit/ada/1").json(), {"detail": "Stale"})
        self.assertEqual(Account.objects.get(pk="ada").balance, 0)
        self.assertFalse(client.lock("account", key="ada").locked())

    def test_an_unknown_account_is_not_found(self) -> None:
        with self.assertLogs("django.request"):
            self.assertEqual(self.client.post("/deposit/eve/1").status_code, 404)

    def test_a_deposit_waits_for_the_lock_of_another_host(self) -> None:
        self.client.post("/deposit/ada/1")

        with simba.testing.Cluster() as cluster:
            cluster.attach(client)
            lock = cluster.client("another-host").lock("account", key="ada")
            term = lock.acquire()
            threading.Timer(0.1, lock.release).start()

            self.assertEqual(self.client.post("/deposit/ada/1").json(), {"ada": 2})
            self.assertFalse(term.is_valid)

    def test_the_job_sends_a_statement(self) -> None:
        send_statement(simba.testing.tick())
        self.assertIsNotNone(Statement.objects.get().sent)
