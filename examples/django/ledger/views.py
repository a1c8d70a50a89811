import time

from django.db import transaction
from django.http import HttpRequest, HttpResponse, JsonResponse
from django.urls import path
from django.utils.deprecation import MiddlewareMixin
from django.views.decorators.http import require_POST

import simba_lease as simba
from simba_lease.django import admit, client, fence

from .models import Account, Statement


class TryAgain(MiddlewareMixin):
    def process_exception(self, request: HttpRequest, error: Exception) -> HttpResponse | None:
        if isinstance(error, Account.DoesNotExist):
            return JsonResponse({"detail": "there is no such account"}, status=404)
        if not isinstance(error, simba.SimbaError):
            return None
        status = 409 if isinstance(error, simba.Busy) else 503
        return JsonResponse({"detail": type(error).__name__}, status=status)


def ask_the_bank(*accounts: Account) -> None:
    """Stands for a slow call, during which no transaction should stay open. That is why there is a lock."""
    time.sleep(0.02)


@require_POST
def deposit(request: HttpRequest, name: str, amount: int) -> HttpResponse:
    # The fence decides whether the deposit counts. A loss after the commit must not make it look failed.
    with client.lock("account", key=name, wait=30, raise_on_loss=False) as term:
        # Commits the token and reads the row, which no earlier owner can change from now on.
        account = fence(Account, name, term)
        ask_the_bank(account)
        account.balance += amount

        with transaction.atomic():
            # If this process was paused and a later owner has fenced the row, this raises Stale.
            admit(Account, name, term)
            account.save()

    return JsonResponse({name: account.balance})


@require_POST
def transfer(request: HttpRequest, source: str, target: str, amount: int) -> HttpResponse:
    if source == target:
        return JsonResponse({"detail": "a transfer needs two accounts"}, status=400)

    with client.lock_all("account", [source, target], wait=30, raise_on_loss=False) as terms:
        accounts = {name: fence(Account, name, terms[name]) for name in sorted([source, target])}
        ask_the_bank(*accounts.values())
        accounts[source].balance -= amount
        accounts[target].balance += amount

        with transaction.atomic():
            for name, account in accounts.items():
                admit(Account, name, terms[name])
                account.save()

    return JsonResponse({name: account.balance for name, account in accounts.items()})


def overview(request: HttpRequest) -> HttpResponse:
    balances = {account.name: account.balance for account in Account.objects.all()}
    statements = Statement.objects.order_by("-id").values("planned", "started", "sent")[:100]
    return JsonResponse({"balances": balances, "statements": list(statements)})


urlpatterns = [
    path("", overview),
    path("deposit/<name>/<int:amount>", deposit),
    path("transfer/<source>/<target>/<int:amount>", transfer),
]
