"""Ordinary views under `ATOMIC_REQUESTS`, whose session and user are older than their lock."""

from unittest import mock

from django.contrib.auth.decorators import login_required
from django.contrib.auth.models import User
from django.db import connection
from django.http import JsonResponse
from django.test import TestCase, TransactionTestCase, override_settings
from django.urls import path

from simba_lease.django import client

from .models import Account


@login_required
def deposit(request):
    with client.lock("account", key=1, wait=60) as term:
        account = Account.objects.get()
        account.balance += 1
        account.save()

        request.user.first_name += "a"
        request.user.save()
        request.session["deposits"] = request.session.get("deposits", 0) + 1
        request.session.save()
    return JsonResponse({"is_kept": term.is_valid})


@login_required
def export(request):
    with client.lock("export", wait=60) as term:
        Account.objects.count()
    request.user.save()
    return JsonResponse({"is_kept": term.is_valid})


urlpatterns = [path("deposit", deposit), path("export", export)]


class Requests:
    def test_a_logged_in_user_deposits(self):
        self.enterContext(mock.patch.dict(connection.settings_dict, ATOMIC_REQUESTS=True))
        self.enterContext(override_settings(ROOT_URLCONF=__name__))
        Account.objects.create()
        self.client.force_login(User.objects.create())

        for _ in range(2):
            self.assertEqual(self.client.post("/deposit").json(), {"is_kept": self.commits})
            self.assertEqual(self.client.post("/export").json(), {"is_kept": False})

        stored = Account.objects.get().balance, User.objects.get().first_name, self.client.session["deposits"]
        self.assertEqual(stored, (2, "aa", 2))


class InProduction(Requests, TransactionTestCase):
    commits = True


class InTests(Requests, TestCase):
    commits = False
