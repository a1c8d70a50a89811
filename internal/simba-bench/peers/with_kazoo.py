"""Short locks with kazoo: `with_kazoo.py HOST:PORT pairs THREADS` prints the pairs a second."""

import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from kazoo.client import KazooClient

SPAN: float = 0.3


def main(address: str, threads: int) -> None:
    client: KazooClient = KazooClient(address)
    client.start()
    begun: list[float] = []
    ready: threading.Barrier = threading.Barrier(threads, lambda: begun.append(time.monotonic()))

    def pairs(number: int) -> int:
        lock = client.Lock(f"/plain-{number}")
        # The first time creates the parent node.
        with lock:
            pass
        ready.wait()
        count: int = 0
        while time.monotonic() - begun[0] < SPAN:
            with lock:
                count += 1
        return count

    with ThreadPoolExecutor(threads) as pool:
        print(sum(pool.map(pairs, range(threads))) / (time.monotonic() - begun[0]))
    client.stop()


main(sys.argv[1], int(sys.argv[3]))
