"""Steering schedules, and the time limit of a run."""

import asyncio
import threading
import time
from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import pytest
from conftest import TIMEOUT, TIMING, until

import simba_lease as simba

YEARLY = "0 0 1 1 *"


def test_another_client_triggers_pauses_and_retires_a_job(connect, name):
    owner, operator, ticks = connect("owner"), connect("operator"), []

    @owner.schedule(name, cron=YEARLY, tz=ZoneInfo("Asia/Tokyo"))
    def job(tick):
        ticks.append(tick)
        if len(ticks) == 2:
            raise OSError("disk full")

    owner.start()
    until(lambda: [job for job in operator.jobs(name) if job.next_run])
    operator.trigger(name, wait=True, timeout=TIMEOUT)
    with pytest.raises(simba.RunFailed):
        operator.trigger(name, wait=True, timeout=TIMEOUT)
    until(lambda: [run.outcome for run in operator.history(name)] == ["failed", "succeeded"])
    failed = operator.history(name)[0]
    assert (failed.error, failed.node, failed.manual) == ("OSError: disk full", "owner", True)
    assert failed.planned == ticks[1].planned and isinstance(failed.duration, timedelta)
    [listed] = operator.jobs(name)
    assert (listed.name, listed.state, listed.leader.node, listed.last_run) == (
        name,
        "failing",
        "owner",
        failed,
    )
    assert listed.next_run > datetime.now(UTC) and f"{listed.next_run:%m-%d %H}" == "12-31 15"

    operator.pause(name, timedelta(hours=1), reason="migration")
    assert operator.jobs(name)[0].state == "paused"
    assert operator.resume(name) and not operator.resume(name)
    with pytest.raises(simba.SimbaError, match="still leads"):
        operator.retire(name)
    owner.close()
    with pytest.raises(simba.Busy):
        operator.trigger(name, timeout=0.2)
    operator.retire(name)
    assert operator.jobs(name) == []
    for call in operator.trigger, operator.history, operator.pause:
        with pytest.raises(simba.SimbaError, match="not a schedule"):
            call(name)


def test_an_async_client_steers_jobs():
    client = simba.AsyncClient("memory:", **TIMING)
    client.schedule("job", cron=YEARLY, tz=UTC)(print)

    async def main():
        async with client:
            await client.trigger("job", wait=True, timeout=TIMEOUT)
            past = datetime(2020, 1, 1, tzinfo=UTC)
            await client.trigger("job", at=past, wait=True, timeout=TIMEOUT)
            assert not await client.repair("job", past)
            assert not await client.mark_done("job", past, reason="done")
            assert await client.owed("job") == simba.OwedList([], [], None)
            await client.pause("job")
            assert [job.state for job in await client.jobs()] == ["paused"]
            assert await client.resume("job") and (await client.history("job"))[0].manual
            await client.begin_shutdown()
            await client.retire("job")
            assert await client.jobs() == []

    asyncio.run(main())


async def awaits(tick):
    await asyncio.Event().wait()


def polls(tick):
    while tick.term.is_valid:
        time.sleep(0.01)
    assert tick.term.remaining == 0


@pytest.mark.parametrize(
    "job", [awaits, polls, lambda tick: tick.term.sleep(3600), lambda tick: tick.term.ensure_valid(1)]
)
def test_a_run_times_out_and_the_schedule_goes_on(job):
    with simba.Client("memory:", **TIMING) as client:
        client.schedule("job", after=0.01, timeout=0.1, at_least_once=True)(job)
        until(client.jobs)
        runs = until(lambda: (runs := client.history("job")[1:])[1:] and runs)
    assert {(run.outcome, run.token) for run in runs} == {("timed_out", runs[0].token)}
    assert "time limit of 0.1s" in runs[0].error


def test_a_run_that_ignores_its_limit_makes_way_for_another_node(caplog):
    hung, free, took_over = threading.Event(), threading.Event(), threading.Event()
    with simba.testing.Cluster() as cluster:
        a, b = cluster.client("a", lease=1), cluster.client("b")
        a.schedule("job", every=0.1, timeout=0.1)(lambda _: (hung.set(), free.wait()))
        b.schedule("job", every=0.1)(lambda _: took_over.set())
        a.start()
        assert hung.wait(TIMEOUT)
        b.start()
        assert took_over.wait(TIMEOUT)
        until(lambda: "ignores its time limit" in caplog.text)
        free.set()


def test_a_run_that_raises_is_retried(connect, name):
    client, ticks = connect("owner"), []

    @client.schedule(name, cron=YEARLY, retries=5, retry_delay=0.01)
    def job(tick):
        ticks.append(tick)
        if tick.retry < 2:
            raise OSError("busy")

    client.start()
    until(lambda: [job for job in client.jobs(name) if job.next_run])
    client.trigger(name, wait=True, timeout=TIMEOUT)
    assert [(tick.planned, tick.token) for tick in ticks] == [(ticks[0].planned, ticks[0].token)] * 3
    attempts = [(3, "succeeded"), (2, "failed"), (1, "failed")]
    until(lambda: [(run.attempt, run.outcome) for run in client.history(name)] == attempts)


def test_the_first_trigger_waits_until_a_new_store_exists(tmp_path):
    for attempt in range(20):
        client = simba.Client(f"sqlite:{tmp_path / str(attempt)}.db", **TIMING)
        with client, pytest.raises(simba.SimbaError, match="nightly") as unknown:
            client.trigger("nightly")
        assert not isinstance(unknown.value, simba.StoreDown)
