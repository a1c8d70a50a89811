"""A program written against the Python package of commit ce969460. SIMBA_URL names an empty store."""

import asyncio
import threading
import time
from datetime import datetime

import simba_lease as simba

PATIENCE = 50


def fail_twice(client: simba.Client, name: str, *, latest_only: bool) -> list[datetime]:
    """Starts a job, and waits for its first success. Returns the growing list of its runs."""
    runs: list[datetime] = []

    @client.schedule(name, every=1, missed="last=100", latest_only=latest_only)
    def job(tick: simba.Tick) -> None:
        runs.append(tick.planned)
        if len(runs) <= 2:
            raise OSError("disk full")

    while not runs or all(run.outcome != "succeeded" for run in client.history(name)):
        time.sleep(0.1)
    return runs


def only_the_latest_run_counts() -> None:
    with simba.Client(lease=300, renew=1) as client:
        fail_twice(client, "backup", latest_only=True)
        assert client.owed("backup").to_repair == []


def a_cleared_run_is_not_repaired() -> None:
    with simba.Client(lease=300, renew=1) as client:
        runs = fail_twice(client, "pay", latest_only=False)
        first, second = (run.planned for run in client.owed("pay").to_repair)
        assert client.repair("pay", first, timeout=PATIENCE, unless_cleared=True)

        client.trigger("pay", timeout=PATIENCE)
        while not client.owed("pay").cleared:
            time.sleep(0.1)

        assert asyncio.run(is_refused(second))
        assert (runs.count(first), runs.count(second)) == (2, 1)


async def is_refused(cleared: datetime) -> bool:
    async with simba.AsyncClient(lease=300) as client:
        try:
            await client.repair("pay", cleared, unless_cleared=True)
        except simba.SimbaError:
            return True
        return False


def a_test_client_has_a_grace_period() -> None:
    started = threading.Event()
    was_stopped: list[bool] = []

    with simba.testing.Cluster() as cluster, cluster.client(grace=PATIENCE) as client:

        @client.schedule("export", every=1)
        def export(tick: simba.Tick) -> None:
            started.set()
            time.sleep(1)
            was_stopped.append(client.is_shutting_down)

        assert started.wait(PATIENCE)

    assert set(was_stopped) == {False}


only_the_latest_run_counts()
a_cleared_run_is_not_repaired()
a_test_client_has_a_grace_period()
print("done")
