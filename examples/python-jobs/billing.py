"""Stands for your own code in `payouts.py`. It only prints."""

from datetime import date

import simba_lease as simba


def sellers_due(day: date) -> list[str]:
    return ["ada", "bob"]


def pay(seller: str, day: date, key: str) -> None:
    print(f"paying {seller} for {day} with the idempotency key {key}")


def page(alert: simba.Alert) -> None:
    print(alert)
