"""What an attempt has started ends with it."""

import asyncio
import threading

import pytest
from conftest import TIMEOUT, TIMING, until

import simba_lease as simba

YEARLY = "0 0 1 1 *"


def test_the_term_of_a_failed_attempt_ends_before_its_retry():
    client = simba.AsyncClient("memory:", **TIMING)
    ticks, branches, seen_by_retry = [], [], []

    async def flaky():
        await asyncio.sleep(0.05)
        raise ConnectionError("try again")

    @client.schedule("invoices", cron=YEARLY, retries=1, retry_delay=0.01, lock="books")
    async def invoices(tick):
        ticks.append(tick)
        if tick.retry == 0:
            branches.append(asyncio.create_task(tick.term.ended()))
            branches.append(asyncio.create_task(asyncio.to_thread(tick.term.wait)))
            await asyncio.gather(*branches, flaky())
        seen_by_retry.extend((one.term.is_valid, one.lock.is_valid) for one in ticks)

    async def main():
        async with client:
            await client.trigger("invoices", wait=True, timeout=TIMEOUT)
            assert seen_by_retry == [(False, False), (True, True)]
            assert ticks[0].token == ticks[1].token
            assert await asyncio.gather(*branches) == ["failed", True]

            with pytest.raises(simba.Lost, match="has failed"):
                ticks[0].term.ensure_valid()
            assert ticks[1].term.is_valid
            assert [run.outcome for run in await client.history("invoices")] == ["succeeded", "failed"]

    asyncio.run(main())


@pytest.mark.parametrize("end", ["succeeds", "fails", "returns after its term"])
def test_on_the_shared_loop_only_a_run_that_succeeds_leaves_its_tasks(end):
    tasks, may_end = [], threading.Event()

    with simba.Client("memory:", grace=0, **TIMING) as client:

        @client.schedule("report", cron=YEARLY, shared_loop=True)
        async def report(tick):
            tasks.append(asyncio.create_task(asyncio.Event().wait()))
            await asyncio.to_thread(may_end.wait, TIMEOUT)
            if end == "fails":
                raise ConnectionError
            if end == "returns after its term":
                client.begin_shutdown()
                await tick.term.ended()

        client.trigger("report", timeout=TIMEOUT)
        may_end.set()
        until(lambda: [run for run in client.history("report") if run.outcome != "running"])

    assert tasks[0].cancelled() == (end != "succeeds")
    tasks[0].get_loop().call_soon_threadsafe(tasks[0].cancel)
