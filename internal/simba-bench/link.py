"""A relay with a delay, like `src/link.rs`, that also counts round trips."""

import socket
import time
from collections.abc import Callable
from contextlib import suppress
from queue import SimpleQueue
from threading import Thread
from typing import Self


class Link:
    """`trips` is the longest chain of requests that were each sent after the reply to the one before."""

    def __init__(self, server_port: int, round_trip: float) -> None:
        self.server_port, self.delay = server_port, round_trip / 2
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        # How long that chain is at the client and at the server.
        self.chain = {"client": 0, "server": 0}

    @property
    def trips(self) -> int:
        return self.chain["client"] // 2

    def __enter__(self) -> Self:
        in_background(self.accept)
        return self

    def __exit__(self, *_: object) -> None:
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def accept(self) -> None:
        while True:
            client, _ = self.listener.accept()
            server = socket.create_connection(("127.0.0.1", self.server_port))
            self.carry(client, server, "client", "server")
            self.carry(server, client, "server", "client")

    def carry(self, source: socket.socket, target: socket.socket, sender: str, receiver: str) -> None:
        target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        pieces: SimpleQueue[tuple[float, int, bytes]] = SimpleQueue()

        def read() -> None:
            with suppress(OSError):
                while data := source.recv(1 << 20):
                    pieces.put((time.monotonic() + self.delay, self.chain[sender] + 1, data))
            pieces.put((0, 0, b""))

        def write() -> None:
            for due, length, data in iter(pieces.get, (0, 0, b"")):
                time.sleep(max(0, due - time.monotonic()))
                self.chain[receiver] = max(self.chain[receiver], length)
                target.sendall(data)
            target.shutdown(socket.SHUT_WR)

        in_background(read)
        in_background(write)


def in_background(work: Callable[[], None]) -> None:
    def until_a_socket_closes() -> None:
        with suppress(OSError):
            work()

    Thread(target=until_a_socket_closes, daemon=True).start()
