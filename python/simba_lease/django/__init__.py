"""Simba for Django. Each name imports Django when you first use it.

from simba_lease.django import admit, client

with client.lock("account", key=pk, wait=5) as term, transaction.atomic():
    account = admit(Account, pk, term.token)
    account.balance -= amount
    account.save()
"""

from importlib import import_module
from typing import TYPE_CHECKING

__all__ = ["TokenField", "admit", "client", "fence", "store_url"]

if TYPE_CHECKING:
    from ._client import client
    from ._fields import TokenField, admit, fence
    from ._url import store_url
else:
    _MODULES = {
        "TokenField": "._fields",
        "admit": "._fields",
        "fence": "._fields",
        "client": "._client",
        "store_url": "._url",
    }

    def __getattr__(name):
        if name not in _MODULES:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return getattr(import_module(_MODULES[name], __name__), name)
