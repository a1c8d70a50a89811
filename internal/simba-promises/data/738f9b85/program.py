"""A program written against the Python package of commit 738f9b85. SIMBA_URL names an empty store."""

import asyncio
import queue
import sqlite3
import uuid
from datetime import UTC, datetime, timedelta

import pytest

import simba_lease as simba

PATIENCE = 50


def locks(a: simba.Client, b: simba.Client) -> None:
    with a.lock("job") as first:
        first.ensure_valid(timedelta(seconds=1))
        assert (first.name, first.is_valid, bool(first), first.end_reason) == ("job", True, True, None)
        with pytest.raises(simba.Busy) as busy, b.lock("job", wait=0):
            pass
        assert busy.value.holder is not None
        node, _host, _pid, token, address = busy.value.holder
        assert (node, token, address) == ("a", first.token, None)
    with b.lock("job", wait=PATIENCE) as second:
        assert second.token > first.token and not first and first.remaining == 0

    # A number, a UUID and bytes are the same key as their text.
    for key, text in [(7, "7"), (uuid.UUID(int=7), str(uuid.UUID(int=7))), (b"\xc3\xa9", "é")]:
        with a.lock("account", key=key) as held, b.lock("account", key="other"):
            assert held.name.startswith("~account=")
            with pytest.raises(simba.Busy), b.lock("account", key=text, wait=0):
                pass

    with a.semaphore("api", 2) as one, b.semaphore("api", 2) as other:
        assert {one.slot, other.slot} == {0, 1}
        with pytest.raises(simba.Busy), b.semaphore("api", 2, wait=0):
            pass
    with pytest.raises(ValueError):
        a.lock("not a name")


def work(a: simba.Client, b: simba.Client) -> None:
    terms: queue.Queue[simba.Term] = queue.Queue()
    ticks: queue.Queue[simba.Tick] = queue.Queue()
    partitions: queue.Queue[simba.Partition] = queue.Queue()

    def lead(term: simba.Term) -> None:
        term.progress()
        terms.put(term)
        term.sleep(600)

    leading = a.lead("reminders", lead, progress_timeout=600)
    term = terms.get(timeout=PATIENCE)
    leader = b.leader("reminders")
    assert leader is not None and (leader.node, leader.token) == ("a", term.token)
    leading.stop()
    leading.wait()
    assert term.end_reason == "stopped" and b.leader("reminders") is None

    a.schedule("tick", every=1, missed="skip")(ticks.put)
    tick = ticks.get(timeout=PATIENCE)
    assert (tick.planned.tzinfo, tick.planned.microsecond, tick.manual) == (UTC, 0, False)

    def bill(partition: simba.Partition) -> None:
        partitions.put(partition)
        partition.term.sleep(600)

    b.join("billing", 1, bill)
    partition = partitions.get(timeout=PATIENCE)
    assert (partition.index, partition.count, partition.holds("ada")) == (0, 1, True)
    assert [simba.partition_of(key, 1000) for key in ("ada", 7)] == [265, 759]
    assert "simba_partitions_owned" in b.metrics()


def fencing() -> None:
    db = sqlite3.connect(":memory:")
    db.execute("create table accounts (id text primary key, balance, fencing_token integer)")
    accounts = simba.FencedTable("accounts")
    accounts.ensure(db, "ada")
    accounts.write(db, "ada", 2, {"balance": 10})
    with pytest.raises(simba.Stale) as stale:
        accounts.admit(db, "ada", 1)
    assert (stale.value.token, stale.value.highest) == (1, 2)
    with pytest.raises(simba.FenceError):
        accounts.write(db, "nobody", 2, {"balance": 10})
    assert db.execute("select * from accounts").fetchall() == [("ada", 10, 2)]


def testing() -> None:
    with simba.testing.Cluster() as cluster:
        with pytest.raises(simba.Lost) as lost, cluster.client().lock("job") as term:
            cluster.expire(term)
        assert (lost.value.name, lost.value.token, lost.value.reason) == ("job", term.token, "taken_over")
    tick = simba.testing.tick(datetime(2026, 1, 1, tzinfo=UTC))
    simba.testing.lose(tick.term)
    assert not tick.term and simba.testing.term().token > tick.token
    assert simba.testing.partition(3, 8).index == 3


async def tasks() -> None:
    tokens = []

    async def lead(term: simba.Term) -> None:
        tokens.append(term.token)

    # Without `lease`, it is 15 s.
    async with simba.AsyncClient(namespace="staging") as client:
        await client.ready(PATIENCE)
        async with client.lock("job", wait=PATIENCE) as term:
            assert term.token == 1 and term.remaining <= 15
        await client.lead("reminders", lead)
    assert tokens == [1]


with simba.Client(node="a", lease=300, renew=5) as a, simba.Client(node="b", lease=300, renew=5) as b:
    a.ready(PATIENCE)
    b.ready(PATIENCE)
    locks(a, b)
    work(a, b)
fencing()
testing()
asyncio.run(tasks())
print("done")
