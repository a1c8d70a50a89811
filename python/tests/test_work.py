import asyncio
import json
import queue
import threading

import pytest
from conftest import TIMEOUT, TIMING, until

import simba_lease as simba


def report_to(terms, node):
    def work(term):
        terms.put((node, term))
        term.sleep(3600)

    return work


def test_a_leader_has_an_address_and_hands_over_when_stopped(connect, command, name):
    a, b = connect("a", advertise="http://a:80"), connect("b")
    terms = queue.Queue()
    first = a.lead(name, report_to(terms, "a"))
    _, term = terms.get(timeout=TIMEOUT)
    b.lead(name, report_to(terms, "b"))
    leader = until(lambda: (leader := b.leader(name)).address and leader)
    assert (leader.node, leader.token, leader.address) == ("a", term.token, "http://a:80")
    assert command("who", name, "--field", "address") == "http://a:80"
    first.stop()
    first.wait()
    node, later = terms.get(timeout=TIMEOUT)
    assert node == "b" and later.token > term.token and not term.is_valid


def test_failed_work_steps_down_and_logs_its_traceback(connect, name, caplog):
    terms = queue.Queue()

    def work(term):
        terms.put(term)
        if terms.qsize() == 1:
            raise OSError("disk full")

    connect("a").lead(name, work).wait()
    failed, second = terms.get(), terms.get()
    assert failed.end_reason == "stepped_down" and second.token > failed.token
    assert any(record.exc_info and record.exc_info[0] is OSError for record in caplog.records)


def test_a_lost_leader_stands_by_again(connect, revoke, name):
    terms = queue.Queue()
    connect("a").lead(name, report_to(terms, "a"))
    _, lost = terms.get(timeout=TIMEOUT)
    revoke(lost)
    assert terms.get(timeout=TIMEOUT)[1].token > lost.token and lost.end_reason == "taken_over"


def test_a_leader_without_progress_steps_down(connect, name):
    terms = queue.Queue()
    connect("a").lead(name, report_to(terms, "a"), progress_timeout=3)
    _, term = terms.get(timeout=TIMEOUT)
    assert until(lambda: term.end_reason) == "stepped_down"


def test_work_may_close_its_own_client(connect, name):
    client = connect("a", lease=3600)
    client.lead(name, lambda _: client.close()).wait()


def test_a_schedule_runs_each_time_once_and_records_errors(connect, command, name):
    runs = []

    def job(tick):
        runs.append(tick.planned)
        raise KeyError("no such batch")

    clients = [connect("a"), connect("b")]
    for client in clients:
        assert client.schedule(name, every=0.25)(job) is job
        client.start()
        client.start()
    until(lambda: len(runs) >= 3)
    for client in clients:
        client.close()
    assert len(set(runs)) == len(runs) and all(run.microsecond % 250_000 == 0 for run in runs)
    assert "KeyError: 'no such batch'" in json.dumps(json.loads(command("history", name, "--json")))


def test_a_blocking_client_awaits_an_async_job(connect, name):
    client, ran = connect("a"), threading.Event()
    client.start()

    @client.schedule(name, every=0.1)
    async def job(tick):
        await asyncio.sleep(0)
        ran.set()

    assert ran.wait(TIMEOUT)


def test_members_share_the_partitions(connect, name):
    owned = []

    def work(node):
        def own(partition):
            owned.append((node, partition))
            partition.term.sleep(3600)

        return own

    def owners():
        return sorted((partition.index, node) for node, partition in owned if partition.term.is_valid)

    a = connect("a").join(name, 4, work("a"))
    connect("b").join(name, 4, work("b"))
    until(lambda: sorted(node for _, node in owners()) == ["a", "a", "b", "b"])
    a.stop()
    a.wait()
    until(lambda: owners() == [(index, "b") for index in range(4)])


def test_async_leadership_is_cancelled_by_a_loss_and_by_its_caller(url, revoke, name):
    async def main():
        terms, cleaned = asyncio.Queue(), []

        async def work(term):
            try:
                terms.put_nowait(term)
                await asyncio.Event().wait()
            finally:
                await asyncio.sleep(0.05)
                cleaned.append(term.token)

        async with simba.AsyncClient(url, **TIMING) as client:
            leading = asyncio.create_task(client.lead(name, work))
            first = await terms.get()
            await asyncio.to_thread(revoke, first)
            second = await terms.get()
            assert cleaned == [first.token]
            leading.cancel()
            with pytest.raises(asyncio.CancelledError):
                await leading
            assert cleaned == [first.token, second.token]
            assert await client.leader(name) is None

    asyncio.run(main())


def test_an_async_client_runs_async_and_blocking_jobs(url, name):
    client, threads = simba.AsyncClient(url, **TIMING), {}

    @client.schedule(f"{name}.task", every=0.1)
    async def task(tick):
        threads["task"] = threading.current_thread()

    @client.schedule(f"{name}.thread", after=0.1)
    def thread(tick):
        threads["thread"] = threading.current_thread()

    async def main():
        async with client:
            await asyncio.to_thread(until, lambda: len(threads) == 2)

    asyncio.run(main())
    assert threads["task"] is threading.main_thread() is not threads["thread"]
