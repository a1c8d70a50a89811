"""A program written against the Python package of commit 655664d8. SIMBA_URL names an empty store."""

import asyncio
import queue

import simba_lease as simba
from simba_lease import testing

PATIENCE = 50


def a_set_of_jobs() -> None:
    tenants = {7: {"every": 1}}
    runs: queue.Queue[object] = queue.Queue()

    with simba.Client(lease=300, renew=1, max_running=1, metric_set="alerts") as client:

        @client.schedule_each("invoice", tenants.copy, refresh=1, load_timeout=PATIENCE, overdue_after=600)
        def invoice(tick: simba.Tick) -> None:
            runs.put(tick.key)

        assert runs.get(timeout=PATIENCE) == 7
        assert 'simba_leader{name="invoice.7"} 1' in client.metrics()
        assert "simba_run_last_success_timestamp_seconds" not in client.metrics()

        tenants[8] = {"every": 1}
        while runs.get(timeout=PATIENCE) != 8:
            pass
        client.unschedule("invoice")

    assert testing.tick(key="ada").key == "ada"


def the_alert_of_a_job() -> None:
    alerts: queue.Queue[simba.Alert] = queue.Queue()

    with simba.Client(node="a", lease=300, renew=1, on_alert=alerts.put) as client:

        @client.schedule("report", every=1, overdue_after=600)
        def report(tick: simba.Tick) -> None:
            raise OSError("disk full")

        alert = alerts.get(timeout=PATIENCE)
        assert (alert.kind, alert.job, alert.node, alert.affected) == ("failing", "report", "a", [])
        assert alert.run and alert.run.outcome == "failed"
        assert alert.subject in str(alert) and "disk full" in alert.details


async def a_set_with_a_bad_entry() -> None:
    alerts: asyncio.Queue[simba.Alert] = asyncio.Queue()
    runs: asyncio.Queue[object] = asyncio.Queue()

    async def tenants() -> list[tuple[str, dict[str, object]]]:
        return [("ada", {"every": 1}), ("bob", {"cron": "never"})]

    async with simba.AsyncClient(lease=300, renew=1, on_alert=alerts.put) as client:

        @client.schedule_each("export", tenants, graceful=False)
        async def export(tick: simba.Tick) -> None:
            await runs.put(tick.key)

        assert await asyncio.wait_for(runs.get(), PATIENCE) == "ada"
        alert = await asyncio.wait_for(alerts.get(), PATIENCE)
        assert (alert.kind, alert.job) == ("set_failing", "export")


a_set_of_jobs()
the_alert_of_a_job()
asyncio.run(a_set_with_a_bad_entry())
print("done")
