"""Schedules that change while the client runs, and the event loops of their jobs."""

import asyncio
import queue
import sys
import threading
import time

import pytest
from conftest import TIMEOUT, TIMING, until

import simba_lease as simba

YEARLY = "0 0 1 1 *"


@pytest.fixture
def client():
    with simba.Client("memory:", grace=0, **TIMING) as client:
        yield client


@pytest.mark.parametrize("shared_loop", [False, True])
def test_a_job_keeps_its_event_loop_and_ends_with_its_own_threads(client, shared_loop):
    loops = []
    tasks = []
    steps = []

    async def job(tick):
        loops.append(asyncio.get_running_loop())
        tasks.append(asyncio.create_task(asyncio.Queue().get()))
        loops[-1].run_in_executor(None, lambda: steps.append(time.sleep(0.2)))

    for name in "ab":
        client.schedule(name, cron=YEARLY, shared_loop=shared_loop)(job)
    for name in "aab":
        client.trigger(name, wait=True, timeout=TIMEOUT)
        assert tasks[-1].cancelled() != shared_loop and len(steps) == len(tasks)

    assert loops[0] is loops[1] and (loops[1] is loops[2]) == shared_loop
    for task in tasks if shared_loop else ():
        task.get_loop().call_soon_threadsafe(task.cancel)


def test_a_run_cancels_no_task_of_another_job_on_its_loop(client):
    tasks = queue.Queue()

    @client.schedule("long", every=0.05, shared_loop=True, graceful=False)
    async def long(tick):
        tasks.put(asyncio.create_task(asyncio.Event().wait()))
        await asyncio.Event().wait()

    task = tasks.get(timeout=TIMEOUT)
    client.schedule("short", cron=YEARLY, shared_loop=True)(lambda _: asyncio.sleep(0))
    client.trigger("short", wait=True, timeout=TIMEOUT)
    assert not task.done()


def test_a_job_replaces_itself_after_its_run_and_is_removed(client):
    events = []

    @client.schedule("job", every=0.05)
    def old(tick):
        client.schedule("job", every=0.02, replace=True)(lambda _: events.append("overtaken"))
        client.schedule("job", every=0.02, replace=True)(lambda _: events.append("new"))
        time.sleep(0.1)
        events.append("old")

    until(lambda: len(events) >= 3)
    client.unschedule("job")
    assert events[:3] == ["old", "new", "new"] and client.leader("job") is None

    with pytest.raises(ValueError, match="none of that name"):
        client.unschedule("job")
    client.schedule("job", every=0.02)(lambda _: events.append("again"))
    until(lambda: "again" in events)


@pytest.mark.parametrize("is_async", [False, True])
def test_a_replacement_lets_the_attempt_finish_and_keeps_the_lease(client, is_async):
    ticks = queue.Queue()
    may_return = threading.Event()
    schedule = client.schedule("job", every=0.5, at_least_once=True, graceful=False, replace=True)

    def blocking(tick):
        ticks.put(tick)
        may_return.wait(TIMEOUT)

    async def awaiting(tick):
        await asyncio.to_thread(blocking, tick)

    schedule(awaiting if is_async else blocking)
    first = ticks.get(timeout=TIMEOUT)
    later = queue.Queue()
    schedule(later.put)
    assert not first.term.wait(0.7) and later.empty()

    may_return.set()
    second = later.get(timeout=TIMEOUT)
    assert second.token == first.token and second.planned > first.planned
    until(
        lambda: (first.planned, "succeeded") in [(run.planned, run.outcome) for run in client.history("job")]
    )


@pytest.mark.parametrize("is_async", [False, True])
def test_a_job_cannot_wait_for_its_own_lock(client, is_async):
    def blocking(tick):
        with client.lock("stock"):
            pass

    async def awaiting(tick):
        async with client.lock("stock"):
            pass

    client.schedule("job", cron=YEARLY, lock="stock")(awaiting if is_async else blocking)
    with pytest.raises(simba.RunFailed):
        client.trigger("job", wait=True, timeout=TIMEOUT)
    until(lambda: any("Deadlock" in str(run.error) for run in client.history("job")))


def test_a_subtask_that_waits_for_the_lock_of_its_job_is_logged(client, caplog):
    async def step():
        async with client.lock("stock"):
            pass

    @client.schedule("job", after=0.01, lock="stock", graceful=False)
    async def job(tick):
        await asyncio.gather(step())

    until(lambda: "is held by the job 'job'" in caplog.text)


def test_a_thread_changes_the_schedules_of_an_async_client():
    client = simba.AsyncClient("memory:", **TIMING)

    def change():
        threads = queue.Queue()

        @client.schedule("job", every=0.02, replace=True)
        async def job(tick):
            threads.put(threading.current_thread())

        assert threads.get(timeout=TIMEOUT) is threading.main_thread()

    async def main():
        async with client:
            await asyncio.to_thread(change)
            await asyncio.to_thread(change)
            await asyncio.to_thread(client.unschedule, "job")
            await asyncio.to_thread(change)

            await client.unschedule("job")
            assert await client.leader("job") is None

    asyncio.run(main())


def test_a_failed_call_leaves_nothing_registered(client):
    election = client.lead("job", lambda term: term.wait())
    with pytest.raises(simba.SimbaError):
        client.schedule("job", cron=YEARLY)(print)
    election.stop()

    client.schedule("job", cron=YEARLY)(print)
    with pytest.raises(TypeError):
        client.schedule("job", cron=YEARLY, replace=True)(lambda: None)
    client.trigger("job", wait=True, timeout=TIMEOUT)


@pytest.mark.filterwarnings("ignore::pytest.PytestUnhandledThreadExceptionWarning")
def test_the_exit_code_of_a_job_is_its_outcome(client):
    codes = [1, 0]
    client.schedule("job", cron=YEARLY)(lambda _: sys.exit(codes.pop()))

    client.trigger("job", wait=True, timeout=TIMEOUT)
    with pytest.raises(simba.RunFailed):
        client.trigger("job", wait=True, timeout=TIMEOUT)


async def awaits(tick):
    await asyncio.Event().wait()


@pytest.mark.parametrize("work", [awaits, lambda tick: tick.term.sleep(3600), lambda tick: tick.term.wait()])
@pytest.mark.parametrize("reason", ["cancelled", "lock_lost"])
def test_a_run_stops_when_it_is_cancelled_or_loses_its_lock(work, reason):
    ticks = queue.Queue()

    def job(tick):
        ticks.put(tick)
        return work(tick)

    with simba.testing.Cluster() as cluster:
        client = cluster.client()
        client.start()
        client.schedule("job", after=0.01, lock="stock", graceful=False)(job)
        first = ticks.get(timeout=TIMEOUT)
        assert client.lock("stock").holder().token == first.lock.token

        if reason == "cancelled":
            until(lambda: client.cancel("job", timeout=TIMEOUT))
        else:
            cluster.expire(first.lock)

        # The next run begins only when this one has returned. Without its lock, the node also steps down.
        has_kept_lease = ticks.get(timeout=TIMEOUT).token == first.token
        assert not first.term.is_valid and has_kept_lease == (reason == "cancelled")


def test_idle_schedules_need_no_threads():
    ran = queue.Queue()
    names = [f"tenant-{number}" for number in range(100)]

    with simba.Client("memory:", grace=0) as client:
        before = set(threading.enumerate())
        for name in names:
            client.schedule(name, cron=YEARLY)(print)
        assert len(set(threading.enumerate()) - before) <= 1

        # A call that blocks keeps no other from starting.
        everybody = threading.Barrier(len(names))

        def job(tick):
            everybody.wait(TIMEOUT)
            ran.put(tick.term.name)
            tick.term.sleep(3600)

        for name in names:
            client.schedule(name, every=1, replace=True)(job)
        assert {ran.get(timeout=TIMEOUT) for _ in names} == set(names)


def test_a_run_without_a_thread_fails_and_the_next_one_starts(client, monkeypatch):
    def refuse(*_):
        raise RuntimeError("can't start new thread")

    client.schedule("job", cron=YEARLY)(lambda tick: None)
    with monkeypatch.context() as patch, pytest.raises(simba.RunFailed):
        patch.setattr("_thread.start_new_thread", refuse)
        client.trigger("job", wait=True, timeout=TIMEOUT)

    client.trigger("job", wait=True, timeout=TIMEOUT)
    until(lambda: "cannot start a thread" in str(client.history("job")))
