"""Checks `SIMBA["ON_ALERT"]`. Otherwise a typo would show only when the first alert reaches nobody."""

from __future__ import annotations

from django.conf import settings
from django.core import checks
from django.utils.module_loading import import_string

from .._callbacks import check_function, describe


def on_alert_problem() -> str | None:
    options = {name.lower(): value for name, value in getattr(settings, "SIMBA", {}).items()}
    on_alert = options.get("on_alert")
    if on_alert is None:
        return None

    try:
        check_function(import_string(on_alert) if isinstance(on_alert, str) else on_alert, "it", "the alert")
    except Exception as error:
        return f'cannot send alerts to SIMBA["ON_ALERT"], {on_alert!r}: {describe(error)}'
    return None


def check_on_alert(**_: object) -> list[checks.Error]:
    problem = on_alert_problem()
    hint = "Give the dotted path of a function that takes the alert."
    return [checks.Error(problem, hint, id="simba_lease.E001")] if problem else []
