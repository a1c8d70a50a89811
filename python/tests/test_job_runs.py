"""A run that waits for a lock, is cancelled, or is for a past time."""

import asyncio
import contextlib
from datetime import UTC, datetime, timedelta

import pytest
from conftest import TIMEOUT, until

import simba_lease as simba

YEARLY = "0 0 1 1 *"


def test_a_job_waits_for_its_lock(connect, name):
    owner = connect("owner")
    operator = connect("operator")
    ticks = []
    owner.schedule(name, every=0.2, lock=f"{name}-db")(ticks.append)

    with operator.lock(f"{name}-db"):
        owner.start()
        until(lambda: [job for job in operator.jobs(name) if f"{name}-db" in (job.waiting or "")])
        assert not ticks
    until(lambda: ticks)


def test_a_lock_that_cannot_work_is_refused(connect, name):
    owner = connect("owner")
    for options, words in [
        ({"lock": name}, "named like a job"),
        ({"slots": 2}, "without"),
        ({"lock": "db", "slots": 0}, "0 slots"),
        ({"lock": "a b"}, "lock: "),
    ]:
        with pytest.raises(ValueError, match=words):
            owner.schedule(name, every=1, **options)


@pytest.mark.parametrize("is_async", [False, True])
def test_a_run_for_a_past_time_is_cancelled(connect, name, is_async):
    owner = connect("owner")
    operator = connect("operator")
    past = datetime(2020, 1, 1, tzinfo=UTC)
    planned = []

    def thread(tick):
        planned.append(tick.planned)
        tick.term.sleep(600)

    async def task(tick):
        planned.append(tick.planned)
        await asyncio.sleep(600)

    owner.schedule(name, cron=YEARLY, retries=3, retry_delay=0)(task if is_async else thread)
    owner.start()
    owner.trigger(name, at=past, timeout=TIMEOUT)
    until(lambda: [run for run in operator.history(name) if run.outcome == "running"])

    assert operator.cancel(name, timeout=TIMEOUT)
    assert not operator.cancel(name)
    [run] = operator.history(name)
    assert (run.outcome, run.note) == ("cancelled", "cancelled by operator")
    assert operator.jobs(name)[0].state == "ok"
    assert planned == [past]

    for wrong in [past.replace(tzinfo=None), datetime.now(UTC) + timedelta(days=1)]:
        with pytest.raises(ValueError):
            operator.trigger(name, at=wrong)


def test_with_latest_only_a_success_clears_the_failed_runs(connect, name):
    owner = connect("owner")
    broken = [True]

    @owner.schedule(name, every=0.5, latest_only=True)
    def poll(tick):
        if broken:
            raise RuntimeError("the feed is down")

    owner.start()
    until(lambda: any(job.owed for job in owner.jobs(name)))
    broken.clear()
    until(lambda: [job.owed for job in owner.jobs(name)] == [0])


def test_owed_times_are_listed_repaired_once_and_marked(connect, name, caplog):
    owner = connect("owner")
    operator = connect("operator")
    broken = [True]
    paid = []

    @owner.schedule(name, every=0.5)
    def pay(tick):
        if broken:
            raise RuntimeError("the bank is closed")
        paid.append(tick.planned)

    def failed():
        return [time.planned for time in operator.owed(name).times if time.is_final and time.had_started]

    owner.start()
    until(lambda: any(job.owed for job in operator.jobs(name)) and len(failed()) >= 2)
    operator.pause(name)
    first, second, *_ = failed()

    with pytest.raises(simba.RunFailed):
        operator.repair(name, first, timeout=TIMEOUT)
    with pytest.raises(simba.SimbaError, match="not a scheduled time"):
        operator.repair(name, first + timedelta(milliseconds=1))

    broken.clear()
    assert operator.repair(name, first, timeout=TIMEOUT)
    assert not operator.repair(name, first)
    assert not operator.mark_done(name, first, reason="paid by phone")
    assert "has already run on owner" in caplog.text

    assert operator.mark_done(name, second, reason="paid by phone")
    assert not operator.repair(name, second)
    assert paid == [first]
    assert not {first, second} & set(failed())


def test_a_bulk_repair_leaves_out_an_uncertain_run_after_it_has_left_the_history(connect, name):
    owner = connect("owner")
    runs = []

    @owner.schedule(name, every=0.1)
    def pay(tick):
        runs.append(tick.planned)
        if len(runs) == 1:
            with contextlib.suppress(simba.SimbaError):
                tick.term.ensure_valid(3600)

    owner.start()
    until(lambda: len(runs) > 25)

    owed = owner.owed(name)
    assert [time.planned for time in owed.times if time.is_uncertain] == runs[:1]
    assert runs[0] not in [time.planned for time in owed.to_repair]
    assert [run.planned for run in owner.history(name) if run.is_uncertain] == runs[:1]


def test_a_bulk_repair_leaves_out_paused_and_cleared_runs(connect, name, caplog):
    owner = connect("owner")
    paid = []

    @owner.schedule(name, every=0.5)
    def pay(tick):
        if not tick.manual:
            raise RuntimeError("the bank is closed")
        paid.append(tick.planned)

    owner.start()
    until(lambda: any(job.owed >= 2 for job in owner.jobs(name)))
    owner.pause(name, reason="wrong amounts")
    until(lambda: any(time.outcome == "paused" for time in owner.owed(name).times))

    chosen = owner.owed(name).to_repair
    assert {time.outcome for time in chosen} <= {"failed", "missed"}
    first, second, *_ = (time.planned for time in chosen)
    assert owner.repair(name, first, timeout=TIMEOUT, unless_cleared=True)
    assert "wrong amounts" in caplog.text

    owner.trigger(name, wait=True, timeout=TIMEOUT)
    with pytest.raises(simba.SimbaError, match="may have done its work"):
        owner.repair(name, second, timeout=TIMEOUT, unless_cleared=True)
    assert second not in paid
    assert owner.repair(name, second, timeout=TIMEOUT)
