"""Pays sellers every morning, and alerts until every owed run has been repaired or marked as done."""

from zoneinfo import ZoneInfo

from billing import page, pay, sellers_due

import simba_lease as simba

ZONE = ZoneInfo("Europe/Berlin")
client = simba.Client(grace=60, on_alert=page)


@client.schedule(
    "payouts",
    cron="0 6 * * *",
    tz=ZONE,
    at_least_once=True,
    max_restarts=5,
    missed="last=30",
    retries=3,
    retry_delay=300,
    timeout=1800,
    remind_after=3600,
)
def pay_out(tick: simba.Tick) -> None:
    day = tick.planned.astimezone(ZONE).date()

    for seller in sellers_due(day):
        tick.term.ensure_valid(2)
        pay(seller, day, key=f"{seller}:{day}")  # the bank ignores a second payment with the same key


@client.schedule(
    "check-payouts",
    cron="0 12 * * *",
    tz=ZONE,
    latest_only=True,
    retries=1,
    retry_delay=300,
    remind_after=86400,
)
def check_payouts(tick: simba.Tick) -> None:
    owed = client.owed("payouts")  # raises if the job or its history is missing
    [job] = [job for job in client.jobs("payouts") if job.name == "payouts"]

    if job.owed or owed.cleared:
        raise RuntimeError("payouts has runs to repair or mark as done; see `simba history payouts --owed`")
    if job.state in ("failing", "overdue", "no_leader"):
        raise RuntimeError(f"payouts is {job.state}; see `simba history payouts`")


client.run()
