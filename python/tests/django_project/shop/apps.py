import os

from django.apps import AppConfig

from simba_lease.django import client


class Shop(AppConfig):
    name = "shop"

    def ready(self):
        # Before any test runner has set up its environment.
        if "LOCK_WHEN_READY" in os.environ:
            with client.lock(os.environ["NAME"], wait=60):
                pass
