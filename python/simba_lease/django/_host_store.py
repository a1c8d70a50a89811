"""Refuses a project whose database is not the store in `SIMBA_URL`, which the host's commands use.

Following the environment variable instead would give a lock two owners, while processes of an earlier version
still ignore it.
"""

from __future__ import annotations

import os
from urllib.parse import unquote

from django.core.exceptions import ImproperlyConfigured

from .._client import Client
from .._process import logger
from .._wait import wait_briefly
from ..errors import SimbaError


def refuse_other_store(own: Client, own_url: str, host_url: str) -> None:
    if own_url != host_url and (_is_other_place(own_url, host_url) or _has_other_id(own, host_url)):
        raise ImproperlyConfigured(
            'SIMBA_URL names another store than DATABASES["default"], so the locks of this project would not '
            'exclude the CLI\'s; set SIMBA["URL"] to use that store, after stopping all processes that run '
            'without it, or set SIMBA["DATABASE"] = "default" to keep two stores'
        )


def _is_other_place(one: str, other: str) -> bool:
    """Compares no hosts, because a socket, a pooler and several names can lead to one server."""
    kind, database = _place(one)
    other_kind, other_database = _place(other)
    return kind != other_kind or bool(database and other_database and database != other_database)


def _place(url: str) -> tuple[str, str]:
    """Returns the kind of store, and its database or file. `urlsplit` refuses some lists of hosts."""
    scheme, _, rest = url.strip().partition("?")[0].partition(":")
    kind = scheme.partition("+")[0]
    if kind == "sqlite":
        return kind, os.path.realpath(unquote(rest.removeprefix("//")))

    database = rest.removeprefix("//").rpartition("@")[2].partition("/")[2]
    return {"postgresql": "postgres", "mariadb": "mysql"}.get(kind, kind), unquote(database).strip("/")


def _has_other_id(own: Client, host_url: str) -> bool:
    try:
        ids = {_store_id(own), _store_id(Client(host_url, env=True))}
    except (SimbaError, ValueError) as error:
        # An outage must not stop a program that would wait for its end.
        logger.warning('cannot tell whether SIMBA_URL is the store in DATABASES["default"]: %s', error)
        return False

    return len(ids - {None}) == 2


def _store_id(client: Client) -> str | None:
    native = client._connect().native
    try:
        return wait_briefly(native.store_id())
    finally:
        native.close().cancel()
