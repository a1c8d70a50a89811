"""Compares locks with those of redis-py, in interleaved rounds. The argument is the URL of a Redis."""

import asyncio
import statistics
import sys
import time
import timeit
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, AbstractContextManager

import redis
import redis.asyncio

import simba_lease as simba

ROUNDS = 7
SECONDS = 1.0
TASKS = 64


def one_thread(lock: Callable[[str], AbstractContextManager[object]]) -> float:
    pairs, start = 0, time.monotonic()
    while time.monotonic() - start < SECONDS:
        with lock("bench"):
            pairs += 1
    return pairs / (time.monotonic() - start)


async def many_tasks(lock: Callable[[str], AbstractAsyncContextManager[object]]) -> float:
    async def task(name: str) -> int:
        pairs = 0
        while time.monotonic() - start < SECONDS:
            async with lock(name):
                pairs += 1
        return pairs

    start = time.monotonic()
    pairs = await asyncio.gather(*(task(f"bench.{number}") for number in range(TASKS)))
    return sum(pairs) / (time.monotonic() - start)


def show(what: str, rounds: list[tuple[float, float]]) -> None:
    ratios = sorted(ours / theirs for ours, theirs in rounds)
    ours, theirs = (statistics.median(side) for side in zip(*rounds, strict=True))
    spread = f"{ratios[0]:.2f} to {ratios[-1]:.2f}"
    print(f"{what}: {ours:.0f} against {theirs:.0f}, ratio {statistics.median(ratios):.2f} ({spread})")


def main(url: str) -> None:
    client, server = simba.Client(url), url.partition("?")[0]
    blocking, asynchronous = redis.from_url(server), redis.asyncio.from_url(server)
    client.ready()

    def ours(name: str) -> simba.Lock[simba.Term]:
        return client.lock(name, wait=5)

    limits = {"timeout": 15, "blocking_timeout": 5}
    rounds = [(one_thread(ours), one_thread(lambda n: blocking.lock(n, **limits))) for _ in range(ROUNDS)]
    show("pairs a second, one thread", rounds)
    with asyncio.Runner() as loop:
        rounds = [
            (loop.run(many_tasks(ours)), loop.run(many_tasks(lambda n: asynchronous.lock(n, **limits))))
            for _ in range(ROUNDS)
        ]
    show(f"pairs a second, {TASKS} tasks", rounds)
    with ours("bench") as term:

        def nanoseconds(statement: str) -> float:
            return timeit.timeit(statement, globals={"term": term, "monotonic": time.monotonic}) * 1000

        rounds = [(nanoseconds("term.is_valid"), nanoseconds("monotonic()")) for _ in range(ROUNDS)]
    show("ns of term.is_valid and time.monotonic()", rounds)


main(sys.argv[1])
