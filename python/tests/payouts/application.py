"""What Python's listing leaves to its reader, and imports as `billing`."""

import os
import socket
from datetime import date


def sellers_due(day: date) -> list[str]:
    return call(f"sellers-due {day}").split()


def pay(seller: str, day: date, key: str) -> None:
    call(f"pay {seller} {day} --key {key}")


def page(alert: object) -> None:
    call(f"page {alert}")


def call(request: str) -> str:
    with socket.create_connection(("127.0.0.1", int(os.environ["BANK_PORT"]))) as bank:
        bank.sendall(f"{request}\0".encode())
        reply = bank.makefile().read()

    if not reply:
        raise ConnectionError("the bank refused")
    return reply
