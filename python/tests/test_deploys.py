"""Three nodes with default settings go through rolling deploys."""

from itertools import pairwise

import pytest
from conftest import TIMEOUT, TIMING, restart_limit, until

import simba_lease as simba

HEAD = """
import asyncio

def record(event, tick):
    with open("runs", "a") as runs:
        print(event, int(tick.planned.timestamp()), os.getpid(), file=runs)
"""

THREADS = """
    client = simba.Client()

    @client.schedule(name, every={period})
    def job(tick):
        record("start", tick)
        tick.term.sleep({seconds})
        record("end", tick)

    client.ready(120)
    print("ready")
    client.run()
"""

ASYNCIO = """
    client = simba.AsyncClient()

    @client.schedule(name, every={period})
    async def job(tick):
        record("start", tick)
        await asyncio.sleep({seconds})
        tick.term.ensure_valid()
        record("end", tick)

    asyncio.run(client.ready(120))
    print("ready")
    asyncio.run(client.run())
"""


@pytest.mark.parametrize("program", [THREADS, ASYNCIO], ids=["threads", "asyncio"])
@pytest.mark.parametrize(
    ("seconds", "period", "deploys"), [(1, 2, 2), pytest.param(10, 12, 10, marks=pytest.mark.thorough)]
)
def test_every_run_starts_once_and_succeeds(script, url, name, tmp_path, program, seconds, period, deploys):
    log = tmp_path / "runs"
    log.touch()

    def recorded(event):
        lines = (line.split() for line in log.read_text().splitlines())
        return [(int(planned), int(pid)) for kind, planned, pid in lines if kind == event]

    def start():
        node = script(program.format(seconds=seconds, period=period), first=HEAD)
        assert node.stdout.readline() == "ready\n"
        return node

    def stop(node):
        node.terminate()
        node.wait(TIMEOUT)

    nodes = [start() for _ in range(3)]
    for _ in range(deploys):
        restart_limit()
        # Each deploy begins with the node that is in a run.
        [(_, busy)] = until(lambda: set(recorded("start")[-1:]) - set(recorded("end")))
        for node in sorted(nodes, key=lambda node: node.pid != busy):
            stop(node)
            nodes.remove(node)
            nodes.append(start())

    for node in nodes:
        stop(node)

    times = [planned for planned, _ in recorded("start")]
    assert recorded("start") == recorded("end") and len(set(times)) == len(times) >= deploys

    # A busy machine can miss a short period.
    tolerated = {"missed"} if period < 10 else set()
    assert tolerated or all(later - earlier == period for earlier, later in pairwise(times))
    with simba.Client(url, **TIMING) as client:
        assert {run.outcome for run in client.history(name)} - tolerated == {"succeeded"}
