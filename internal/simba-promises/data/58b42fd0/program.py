"""A program written against the Python package of commit 58b42fd0. SIMBA_URL names an empty store."""

import asyncio
import threading
import time
from datetime import datetime

import simba_lease as simba

PATIENCE = 50


def failed_runs_are_repaired_once_or_marked() -> None:
    runs: list[datetime] = []

    with simba.Client(node="a", lease=300, renew=1) as client:

        @client.schedule("pay", every=1, remind_after=600)
        def pay(tick: simba.Tick) -> None:
            runs.append(tick.planned)
            if len(runs) <= 2:
                raise OSError("disk full")

        while len(runs) < 3 or sum(run.outcome == "failed" for run in client.owed("pay").times) < 2:
            time.sleep(0.1)

        owed: simba.OwedList = client.owed("pay")
        first, second = (run for run in owed.times if run.outcome == "failed")
        assert first.is_final and first.had_started
        assert (owed.cleared, owed.cut_until) == ([], None)

        assert client.repair("pay", first.planned, timeout=PATIENCE)
        assert not client.repair("pay", first.planned, wait=False)
        assert client.mark_done("pay", second.planned, reason="paid")
        asyncio.run(nothing_is_left(second.planned))
        assert (runs.count(first.planned), runs.count(second.planned)) == (2, 1)

        snapshot: simba.Snapshot = client.snapshot()
        assert snapshot.node == "a" and snapshot.session_id and snapshot.remaining > 0
        assert snapshot.elections["pay"].role == "leader" and snapshot.elections["pay"].leads


async def nothing_is_left(marked: datetime) -> None:
    async with simba.AsyncClient(lease=300) as client:
        assert all(run.outcome != "failed" for run in (await client.owed("pay")).times)
        assert not await client.repair("pay", marked)
        assert not await client.mark_done("pay", marked, reason="paid")


def a_run_finishes_within_the_grace_period() -> None:
    started = threading.Event()
    was_stopped = []

    with simba.Client(lease=300, renew=1, grace=PATIENCE) as client:

        @client.schedule("export", every=1)
        def export(tick: simba.Tick) -> None:
            started.set()
            time.sleep(1)
            was_stopped.append(client.is_shutting_down)

        assert started.wait(PATIENCE)

    assert set(was_stopped) == {False}


failed_runs_are_repaired_once_or_marked()
a_run_finishes_within_the_grace_period()
print("done")
