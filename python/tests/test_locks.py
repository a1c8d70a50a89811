import asyncio
import os
import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from itertools import count

import pytest
from conftest import TIMEOUT, TIMING, until

import simba_lease as simba


def test_busy_names_the_holder_and_the_lock_is_free_after_the_block(connect, name):
    a, b = connect("a"), connect("b")
    with a.lock(name) as first:
        with pytest.raises(simba.Busy, match="held by a") as busy, b.lock(name, wait=0):
            pass
        holder = busy.value.holder
        assert (holder.node, holder.pid, holder.token) == ("a", os.getpid(), first.token)
        with pytest.raises(simba.Busy, match="not reentrant"), a.lock(name, wait=0.05):
            pass
    assert not first.is_valid and first.end_reason == "stopped"
    with b.lock(name, wait=0) as second:
        assert second.token > first.token
    assert "simba_" in a.metrics()


def test_the_command_shares_locks_and_keys(connect, command, name):
    client = connect("python")
    with client.lock(name), client.lock(name, key="ada@example.com"), client.lock(name, key=42):
        command("run", name, "--", "true", code=75)
        command("run", name, "--key", "ada@example.com", "--", "true", code=75)
        command("run", name, "--key", "42", "--", "true", code=75)
        command("run", name, "--key", "bob@example.com", "--", "true")
    command("run", name, "--key", "42", "--", "true")


def test_threads_share_one_lock_object(connect, name):
    locks = [connect("a").lock(name), connect("b").lock(name)]
    inside, tokens = [], []

    def work(turn):
        with locks[turn % 2] as term:
            inside.append(turn)
            time.sleep(0.001)
            assert inside == [turn]
            tokens.append(term.token)
            inside.clear()

    with ThreadPoolExecutor(6) as pool:
        list(pool.map(work, range(24)))
    assert tokens == sorted(set(tokens)) and len(tokens) == 24


def test_another_thread_may_leave_the_block(connect, name):
    client, stack = connect("a"), ExitStack()
    term = stack.enter_context(client.lock(name))
    with ThreadPoolExecutor(1) as pool:
        pool.submit(stack.close).result()
    assert term.end_reason == "stopped"


def test_a_semaphore_admits_its_slots_and_refuses_another_count(connect, name):
    a, b = connect("a"), connect("b")
    api = a.semaphore(name, 2)
    with api as one, api as two:
        assert {one.slot, two.slot} == {0, 1}
        with pytest.raises(simba.Busy), b.semaphore(name, 2, wait=0):
            pass
        with pytest.raises(simba.SimbaError, match="3"), b.semaphore(name, 3):
            pass
    with b.semaphore(name, 2, wait=0) as permit:
        assert permit.is_valid


def test_a_waiter_outlasts_a_raise_and_warns_once(connect, command, name, caplog):
    a, b = connect("a"), connect("b")

    def wait():
        with b.semaphore(name, 1, wait=TIMEOUT) as permit:
            return permit.slot

    with ThreadPoolExecutor() as pool:
        with a.semaphore(name, 1):
            waiter = pool.submit(wait)
            until(lambda: re.search(r'acquire_duration_seconds_count{outcome="refused"} [1-9]', b.metrics()))
            command("resize", name, "--slots", "2")
        assert waiter.result() == 0
    assert until(lambda: caplog.text.count("was raised from 1 to 2 slots")) == 1
    with pytest.raises(simba.SimbaError, match="resize"):
        wait()


def test_a_loss_ends_a_sleep_and_the_block_raises(connect, revoke, name):
    with pytest.raises(simba.Lost) as lost, connect("a").lock(name) as term:
        threading.Thread(target=revoke, args=[term]).start()
        with pytest.raises(simba.Lost):
            term.sleep(3600)
        with pytest.raises(simba.Lost):
            term.ensure_valid()
    assert (lost.value.name, lost.value.token, lost.value.reason) == (name, term.token, "taken_over")


def test_a_close_inside_the_block_neither_waits_for_it_nor_frees_its_lock(connect, name):
    client = connect("a", lease=3600)
    with pytest.raises(simba.Lost), client.lock(name):
        client.close()
        with pytest.raises(simba.Busy), connect("b").lock(name, wait=0):
            pass
    with connect("c").lock(name, wait=TIMEOUT):
        pass


def test_a_loss_cancels_an_async_block_and_no_other(url, revoke, name):
    async def main():
        async with simba.AsyncClient(url, **TIMING) as client, client.lock(name, key=1) as outer:
            with pytest.raises(simba.Lost):
                async with client.lock(name) as inner:
                    await asyncio.to_thread(revoke, inner)
                    await asyncio.Event().wait()
            await asyncio.sleep(0.01)
            assert outer.is_valid and asyncio.current_task().cancelling() == 0

    asyncio.run(main())


def test_cancellation_at_any_await_leaks_no_lock(url, connect, name):
    other = connect("other")

    async def cancelled_at(client, point):
        """Cancels the task at its await with this number, and returns whether it got that far."""

        async def use():
            async with client.lock(name):
                await asyncio.sleep(0)

        class Stepped:
            def __await__(self):
                inner = use().__await__()
                with suppress(StopIteration):
                    for _ in range(point):
                        yield inner.send(None)
                    inner.send(None)
                    # Long enough for the store to grant what nobody will take.
                    time.sleep(0.02)
                    waiting = inner.throw(asyncio.CancelledError())
                    while True:
                        yield waiting
                        waiting = inner.send(None)

        try:
            await Stepped()
        except asyncio.CancelledError as error:
            kept.append(error)
            return True
        return False

    # Their tracebacks keep every object alive that the wait had.
    kept = []

    async def main():
        async with simba.AsyncClient(url, **TIMING) as client:
            await client.ready(TIMEOUT)
            for point in count():
                if not await cancelled_at(client, point):
                    break
                async with other.lock(name, wait=TIMEOUT):
                    pass

    asyncio.run(main())
    assert kept


def test_each_task_has_a_term_of_its_own(url, name):
    async def main():
        async with simba.AsyncClient(url, **TIMING) as client:
            lock, terms = client.lock(name), []

            async def work():
                async with lock as term:
                    assert not any(terms)
                    terms.append(term)
                    await asyncio.sleep(0)

            await asyncio.gather(*(work() for _ in range(20)))
            assert len({term.token for term in terms}) == 20

    asyncio.run(main())


def test_a_takeover_is_reported_at_the_release(connect, revoke, name):
    with pytest.raises(simba.Lost), connect("a", lease=3600, renew=1200).lock(name) as term:
        revoke(term)
