"""However a program stops, its grace period does not keep `at_least_once` from repeating a run."""

import os
import signal

import pytest
from conftest import TIMEOUT, TIMING, missed_period, until

import simba_lease as simba

JOBS = """
import asyncio, signal, subprocess, threading, time

client = simba.{kind}(lease=300, grace=600)
options = dict(every={period}, at_least_once=True)
signal.signal(signal.SIGINT, signal.default_int_handler)

command = "sh", "-c", "echo begun; until [ -e fail ]; do sleep 0.05; done; false"

def fails(tick):
    subprocess.run(command, check=True)

async def fails_async(tick):
    global work
    work = asyncio.current_task()
    child = await asyncio.create_subprocess_exec(*command)
    raise RuntimeError(await child.wait())

client.schedule("thread", **options)(fails)
client.schedule("task", **options)(fails_async)
client.schedule_each("set", lambda: dict(a=options))(fails)
client.schedule("at-most-once", every={period})(fails)
client.schedule("retry", retries=1, retry_delay=1200, **options)(lambda tick: 1 / 0)
"""
REPEATED = "thread", "task", "set.a", "retry"

ON_SIGNAL = "client.shutdown_on_signal(); client.run()"
ASYNC_ON_SIGNAL = "client.shutdown_on_signal(); asyncio.run(client.run())"
UNSCHEDULE = """
async def main():
    client.start()
    await asyncio.to_thread(input)
    await asyncio.gather(*map(client.unschedule, ["thread", "task", "set", "at-most-once", "retry"]))
asyncio.run(main())
"""
END_OF_LOOP = """
async def main():
    client.start()
    await asyncio.to_thread(input)
asyncio.run(main())
"""
# `asyncio.run` cancels its tasks in any order. Here the work ends long before the others take a step.
SLOW_END_OF_LOOP = """
async def main():
    client.start()
    await asyncio.to_thread(input)
    others = asyncio.all_tasks() - {work, asyncio.current_task()}
    work.cancel()
    asyncio.get_running_loop().call_soon(time.sleep, 1)
    for task in others:
        task.cancel()
    await asyncio.wait(others)
asyncio.run(main())
"""


def enter(process):
    print(file=process.stdin, flush=True)


def to_process(number):
    return lambda process: process.send_signal(number)


def to_group(number):
    return lambda process: os.killpg(process.pid, number)


STOPS = {
    "close": ("with client: input()", enter),
    "begin_shutdown": ("client.start(); input(); client.begin_shutdown()", enter),
    "unschedule": (UNSCHEDULE, enter),
    "the end of the main thread": ("client.start(); input()", enter),
    "the end of the last thread": (
        "client.start(); input(); threading.Thread(target=threading.main_thread().join).start()",
        enter,
    ),
    "the end of the event loop": (END_OF_LOOP, enter),
    "a slow end of the event loop": (SLOW_END_OF_LOOP, enter),
    "KeyboardInterrupt": ("client.run()", to_process(signal.SIGINT)),
    "KeyboardInterrupt, also in the children": ("client.run()", to_group(signal.SIGINT)),
    "SIGTERM without a handler": ("client.run()", to_process(signal.SIGTERM)),
    "SIGTERM": (ON_SIGNAL, to_process(signal.SIGTERM)),
    "SIGTERM, also to the children": (ON_SIGNAL, to_group(signal.SIGTERM)),
    "SIGTERM in asyncio, also to the children": (ASYNC_ON_SIGNAL, to_group(signal.SIGTERM)),
    "Ctrl-C, also to the children": (ON_SIGNAL, to_group(signal.SIGINT)),
}


@pytest.mark.parametrize("way", STOPS)
def test_a_run_that_fails_during_a_stop_or_awaits_its_retry_is_repeated(script, tmp_path, way):
    code, stop = STOPS[way]
    url = f"sqlite:{tmp_path / 'stops.db'}"
    kind = "AsyncClient" if "asyncio" in code else "Client"
    period = missed_period(url, "at-most-once", *REPEATED)
    old = script(JOBS.format(kind=kind, period=period) + code, env={"SIMBA_URL": url})
    assert [old.stdout.readline() for _ in range(4)] == ["begun\n"] * 4

    with simba.Client(url, **TIMING) as new:
        until(lambda: new.jobs("retry") and any(run.error for run in new.history("retry")))
        stop(old)
        # The grace period is longer than this wait.
        until(lambda: new.leader("retry") is None)
        (tmp_path / "fail").touch()
        old.wait(TIMEOUT)

        last = {job: new.history(job)[0] for job in REPEATED}
        assert [last[job].outcome for job in ("thread", "task", "set.a")] == ["interrupted"] * 3
        if code not in (END_OF_LOOP, SLOW_END_OF_LOOP):
            assert new.history("at-most-once")[0].outcome == "failed"

        ticks = []
        for job in REPEATED:
            # A retry that was handed over waits no longer than the new leader's delay.
            new.schedule(job, every=period, at_least_once=True, retries=1, retry_delay=0)(ticks.append)
        until(lambda: len(ticks) == len(REPEATED))
        assert all(tick.planned == last[tick.term.name].planned for tick in ticks)
