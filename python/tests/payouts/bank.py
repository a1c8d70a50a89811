"""A bank that counts the payments, and a pager that keeps the alerts. Neither asks Simba anything.

A request is a text that ends with a zero byte. The reply is a line, or nothing if the bank refuses.
"""

import threading
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from datetime import date
from socketserver import StreamRequestHandler, ThreadingTCPServer


def sellers_due(day: date) -> list[str]:
    """One seller differs from day to day, so that a run which selects the wrong day pays the wrong person."""
    return ["ada", "bob", f"guest-{day.day}"]


class Bank(ThreadingTCPServer):
    daemon_threads = True

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Request)
        self.alerts: list[str] = []
        self.calls: Counter[tuple[str, date]] = Counter()
        self.payments: dict[str, tuple[str, date]] = {}
        self.refuses: Callable[[str, date], bool] = lambda seller, day: False

        # So many of the next calls are booked, but get no reply until `release` is set.
        self.calls_to_hold = 0
        self.release = threading.Event()

        self._lock = threading.Lock()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def close(self) -> None:
        self.release.set()
        self.shutdown()
        self.server_close()

    def answer(self, request: str) -> str | None:
        verb, text = request.split(" ", 1)
        if verb == "page":
            self.alerts.append(text)
            return "sent"
        if verb == "sellers-due":
            return " ".join(sellers_due(date.fromisoformat(text)))

        seller, day, _, key = text.split()
        return self._pay(seller, date.fromisoformat(day), key)

    def _pay(self, seller: str, day: date, key: str) -> str | None:
        with self._lock:
            self.calls[seller, day] += 1
            if self.refuses(seller, day):
                return None
            self.payments.setdefault(key, (seller, day))

            if self.calls_to_hold == 0:
                return "paid"
            self.calls_to_hold -= 1

        self.release.wait()
        return "paid"


class Request(StreamRequestHandler):
    server: Bank

    def handle(self) -> None:
        # The caller may be killed at any time.
        with suppress(ConnectionError):
            request = b""
            while (byte := self.rfile.read(1)) != b"\0":
                if not byte:
                    return
                request += byte

            if reply := self.server.answer(request.decode()):
                self.wfile.write(f"{reply}\n".encode())
