"""An async job of a `Client` that returns before its tasks. The store must be PostgreSQL."""

import asyncio
from contextlib import suppress

import pytest
from conftest import TIMEOUT, TIMING
from psycopg_pool import AsyncConnectionPool

import simba_lease as simba

kept = []


def start(coroutine):
    kept.append(asyncio.create_task(coroutine))
    return kept[-1]


def runs_of(job, limit=None, **options):
    """Without a `limit`, a wait for a task that never ends outlasts the test."""
    with simba.Client("memory:", **TIMING) as client:
        if limit:
            client._session().locks.lease = limit
        client.schedule("job", cron="@yearly", **options)(job)

        with suppress(simba.RunFailed):
            client.trigger("job", wait=True, timeout=TIMEOUT)
        return client.history("job")


@pytest.mark.parametrize("way", ["task", "gather", "nested", "thread", "queue", "without the factory"])
def test_a_run_succeeds_only_after_its_tasks(way):
    sent = []
    mails = asyncio.Queue()

    async def send():
        await asyncio.sleep(0.1)
        sent.append(way)

    async def delegate():
        await asyncio.sleep(0.1)
        start(send())

    async def consume():
        while await mails.get():
            await send()

    async def job(tick):
        if way == "queue":
            start(consume())
            await asyncio.sleep(0)

        {
            "task": lambda: start(send()),
            "gather": lambda: kept.append(asyncio.gather(send())),
            "nested": lambda: start(delegate()),
            "thread": lambda: start(asyncio.to_thread(asyncio.run, send())),
            "queue": lambda: mails.put_nowait("ada"),
            "without the factory": lambda: kept.append(asyncio.Task(send())),
        }[way]()

    assert [run.outcome for run in runs_of(job)] == ["succeeded"] and sent == [way]


@pytest.mark.parametrize("limit", ["lease", "timeout"])
def test_a_run_whose_task_is_cancelled_is_uncertain_and_not_retried(limit):
    async def send_mail():
        await asyncio.Event().wait()

    async def job(tick):
        start(send_mail())

    options = {"limit": 0.05} if limit == "lease" else {"timeout": 2}
    [run] = runs_of(job, retries=1, retry_delay=0.01, **options)

    assert (run.outcome, run.is_uncertain) == ("failed", True) and "1 of its subtasks" in run.error
    assert kept[-1].cancelled()


@pytest.mark.parametrize("way", ["task", "gather", "nested", "handled"])
def test_a_task_that_raises_fails_the_run_after_the_others_have_finished(way):
    async def fail():
        await asyncio.sleep(0.05)
        raise ConnectionError("no mail server")

    async def delegate():
        task = start(fail())
        if way == "handled":
            with suppress(ConnectionError):
                await task

    async def job(tick):
        if way == "gather":
            kept.append(asyncio.gather(fail()))
        else:
            start(fail() if way == "task" else delegate())
        others.append(start(asyncio.sleep(0.2, "sent")))

    others = []
    [run] = runs_of(job)

    assert others[0].result() == "sent"
    assert run.outcome == "succeeded" if way == "handled" else "no mail server" in run.error


def test_an_idle_pool_and_a_cancelled_task_neither_delay_nor_fail_a_run(url):
    async def job(tick):
        pool = AsyncConnectionPool(url, min_size=1, open=False)
        kept.append(pool)
        await pool.open()
        async with pool.connection() as db:
            await db.execute("select 1")

        heartbeat = start(asyncio.sleep(10 * TIMEOUT))
        await asyncio.sleep(0)
        heartbeat.cancel()

    assert [run.outcome for run in runs_of(job)] == ["succeeded"]


def test_the_consumer_of_an_empty_queue_is_cancelled_with_one_warning(caplog):
    async def consume():
        await asyncio.Queue().get()

    async def job(tick):
        start(consume())

    assert [run.outcome for _ in range(2) for run in runs_of(job)] == ["succeeded"] * 2

    [warning] = [text for text in caplog.messages if "cancels that task" in text]
    assert "'job'" in warning and "consume()" in warning and "shared_loop" in warning
