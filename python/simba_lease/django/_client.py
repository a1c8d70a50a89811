"""The client of a project, from `settings.SIMBA` and `settings.DATABASES`."""

from __future__ import annotations

import os
import sys
from functools import cache
from pathlib import Path
from typing import Any

from django.apps import apps
from django.conf import settings
from django.utils.module_loading import import_string

from .._client import Client
from .._process import logger
from ._alerts import on_alert_problem
from ._host_store import refuse_other_store
from ._url import refusal, store_url

_OPTIONS: dict[str, Any] = {name.lower(): value for name, value in getattr(settings, "SIMBA", {}).items()}
_IS_DATABASE_CHOSEN = "database" in _OPTIONS
_DATABASE = _OPTIONS.pop("database", "default")
_STORE = {name: _OPTIONS.pop(name, None) for name in ("url", "url_file", "store_id")}

if isinstance(_ON_ALERT := _OPTIONS.get("on_alert"), str):
    # Its module may import models, which are not ready yet.
    _OPTIONS["on_alert"] = lambda alert: import_string(_ON_ALERT)(alert)


class _ProjectClient(Client):
    def start(self) -> None:
        # A web server runs no system checks.
        if apps.models_ready and (problem := on_alert_problem()):
            logger.error("%s", problem)

        super().start()


def _is_testing() -> bool:
    """Environment variables do not count: a server that a test starts inherits them."""
    program = Path(sys.argv[0] if sys.argv else "")
    is_django = program.name in ("manage.py", "django-admin") or program.match("django/__main__.py")
    if (is_django and sys.argv[1:2] == ["test"]) or "pytest_django" in sys.modules:
        return True
    # Every test runner sets this, but only after it has loaded the apps.
    return hasattr(getattr(sys.modules.get("django.test.utils"), "_TestState", None), "saved_data")


@cache
def _client_of_store(is_testing: bool) -> Client:
    if is_testing:
        # Not the test database: if no test needs one, the settings still name the real database.
        own = Client("memory:", lease=3600, node=_OPTIONS.get("node"), advertise=_OPTIONS.get("advertise"))
        own._test_tokens.set()
        return own

    if _STORE["url"] or _STORE["url_file"]:
        return Client(**_STORE, **_OPTIONS)

    url = store_url(_DATABASE)
    host_url = None if _IS_DATABASE_CHOSEN else os.environ.get("SIMBA_URL")
    store_id = _STORE["store_id"] or (host_url and os.environ.get("SIMBA_STORE_ID")) or None
    try:
        own = Client(url, store_id=store_id, **_OPTIONS)
    except ValueError as error:
        raise refusal(_DATABASE, error) from None

    if host_url:
        refuse_other_store(own, url, host_url)
    return own


# It finds its store at its first use: `collectstatic` needs none, and a test runner may yet start.
client: Client = _ProjectClient("memory:", **_OPTIONS)
"""The project's `Client`, on the store of `settings.SIMBA` or the default database. In tests, in memory."""
client._connect = lambda: _client_of_store(_is_testing())._connect()
