"""Tries each row of the table in "A job that must not be lost" on the listings for the CLI, Rust and Python.

Each fault ends with the bank's own count of the payments. The trials mostly wait, so they run side by side.
"""

import re
import subprocess
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import closing
from datetime import date, timedelta
from pathlib import Path

import pytest
from conftest import TIMEOUT
from payouts.listings import GRACE, HERE, RETRY_DELAY, TIME_LIMIT, section
from payouts.site import SUNDAY, Host, PayoutSite, berlin, until

Fault = Callable[[PayoutSite], None]
Trials = dict[str, Future[None]]

DAYS = [SUNDAY + timedelta(days) for days in range(1, 32)]
MONDAY, TUESDAY, WEDNESDAY, THURSDAY = DAYS[:4]

# A fault with this lease must tolerate a further restart, which a stall of the machine can cause.
EXPIRING_LEASE = 20

TABLE: dict[str, Fault] = {}


def row(what_happens: str) -> Callable[[Fault], Fault]:
    return lambda fault: TABLE.setdefault(what_happens, fault)


def begin_monday(site: PayoutSite) -> Host:
    site.jump_to(MONDAY, "05:59:57")
    return site.start_host()


def hold_monday(site: PayoutSite) -> Host:
    """Returns the leader, which has paid Ada and waits for the bank's reply."""
    site.bank.calls_to_hold = 1
    leader = begin_monday(site)
    until(lambda: site.bank.calls_to_hold == 0)
    return leader


def fail_monday(site: PayoutSite) -> str:
    """Lets each attempt pay Ada and fail at Bob. Returns the alert, and the bank works again."""
    site.bank.refuses = lambda seller, day: seller == "bob"
    begin_monday(site)
    alert = site.alert("payouts failed")
    until(lambda: site.outcomes(MONDAY) == ["failed"] * 4)

    site.bank.refuses = lambda seller, day: False
    return alert


def until_check_alerts(site: PayoutSite, day: date) -> None:
    """Lets that day's run succeed, and waits for a new alert of the check."""
    site.jump_to(day, "12:00")
    site.bank.alerts.clear()
    site.start_host()
    site.until_succeeded(day)
    site.alert("check-payouts failed")

    # That check may have seen the job before it recovered.
    site.type("simba trigger check-payouts --wait", code=1)
    assert "to repair or mark as done" in site.type("simba history check-payouts")


def repair_monday(site: PayoutSite, flags: str = "") -> None:
    site.type(f"simba repair payouts --at {berlin(MONDAY).isoformat()} {flags}")


@row("the run crashes each host that starts it")
def crash_loop(site: PayoutSite) -> None:
    leader = hold_monday(site)
    until(lambda: site.attempts(MONDAY))
    for _ in range(5):
        site.bank.calls_to_hold = 1
        site.crash_and_evict(leader)
        leader = site.start_host()
        until(lambda: site.bank.calls_to_hold == 0)

    site.crash_and_evict(leader)
    site.start_host()
    until(lambda: {"abandoned", "succeeded"} & set(site.outcomes(MONDAY)))
    assert site.bank.calls == {("ada", MONDAY): 6}
    alert = site.alert("payouts was abandoned")

    site.jump_to(TUESDAY, "06:00")
    site.start_host()
    site.until_succeeded(TUESDAY)
    site.follow(alert)
    site.assert_paid_once(MONDAY, TUESDAY)


@row("the run hangs")
def hang(site: PayoutSite) -> None:
    # Python cannot stop the thread, and hands the job over after a lease duration.
    site.lease = EXPIRING_LEASE
    site.shorter[TIME_LIMIT] = 10
    hold_monday(site)
    site.start_host()

    site.until_succeeded(MONDAY)
    site.assert_paid_once(MONDAY)


@row("the store goes down during the run")
def store_outage(site: PayoutSite) -> None:
    site.lease = EXPIRING_LEASE
    hold_monday(site)

    site.set_store(is_up=False)
    site.alert("web-1 cannot reach the store")
    time.sleep(site.lease)
    site.bank.release.set()
    site.set_store(is_up=True)

    site.until_succeeded(MONDAY)
    assert site.bank.calls["ada", MONDAY] > 1
    site.assert_paid_once(MONDAY)


@row("its host crashes")
def crash(site: PayoutSite) -> None:
    site.lease = EXPIRING_LEASE
    leader = hold_monday(site)
    site.start_host()
    leader.kill()

    site.until_succeeded(MONDAY)
    site.assert_paid_once(MONDAY)


@row("the run outlasts the grace period")
def deploy_during_a_long_run(site: PayoutSite) -> None:
    # Python waits for its thread until the deadline.
    site.lease = EXPIRING_LEASE
    site.shorter[GRACE] = 1
    leader = hold_monday(site)
    site.start_host()
    site.stop(leader)

    site.until_succeeded(MONDAY)
    site.assert_paid_once(MONDAY)


@row("every attempt fails")
def lasting_failure(site: PayoutSite) -> None:
    assert "the bank refused" in fail_monday(site)
    assert "the bank refused" in site.type("simba history payouts")

    site.jump_to(MONDAY, "07:10")
    site.bank.alerts.clear()
    site.start_host()
    site.follow(site.alert("payouts failed"))

    site.alert("payouts recovered")
    site.assert_paid_once(MONDAY)


@row("the next day succeeds before the repair")
def forgotten_repair(site: PayoutSite) -> None:
    failure = fail_monday(site)
    until_check_alerts(site, TUESDAY)
    until_check_alerts(site, WEDNESDAY)

    site.follow(failure)
    site.type("simba trigger check-payouts --wait")
    site.alert("check-payouts recovered")
    site.assert_paid_once(MONDAY, TUESDAY, WEDNESDAY)


@row("a pause skips a run")
def pause(site: PayoutSite) -> None:
    site.type("simba pause payouts")
    site.jump_to(MONDAY, "11:59:57")
    site.start_host()
    alert = site.alert("check-payouts failed")

    site.type(f"simba mark-done payouts --at {berlin(MONDAY).isoformat()} --reason=cash")
    site.follow(alert)
    site.alert("check-payouts recovered")
    assert not site.bank.calls


@row("somebody presses **Run now** that day")
def run_now(site: PayoutSite) -> None:
    fail_monday(site)
    site.type("simba trigger payouts --wait")
    site.assert_paid_once(MONDAY)


@row("somebody presses it after midnight")
def run_now_after_midnight(site: PayoutSite) -> None:
    fail_monday(site)

    # In UTC it is still Monday.
    site.jump_to(TUESDAY, "00:30")
    site.start_host()
    site.type("simba trigger payouts --wait")
    assert [day for seller, day in site.bank.payments.values() if seller == "bob"] == [TUESDAY]

    # Monday's check has just caught up and alerted, so Tuesday's is too early for a reminder.
    until_check_alerts(site, WEDNESDAY)
    repair_monday(site, "--even-if-cleared")
    site.type("simba trigger check-payouts --wait")
    site.assert_paid_once(MONDAY, TUESDAY, WEDNESDAY)


@row("all hosts are down for days")
def long_outage(site: PayoutSite) -> None:
    # That is one day more than the recipe catches up on.
    site.jump_to(DAYS[30], "08:00")
    site.start_host()
    site.start_host()
    site.until_succeeded(DAYS[30])
    site.assert_paid_once(*DAYS[1:])

    site.alert("check-payouts failed")
    repair_monday(site)
    site.assert_paid_once(*DAYS)


@row("the bank returns later than the hosts")
def failure_while_catching_up(site: PayoutSite) -> None:
    site.bank.refuses = lambda seller, day: seller == "bob" and site.bank.calls[seller, day] <= 3
    site.jump_to(THURSDAY, "08:00")
    site.start_host()
    site.start_host()

    site.until_succeeded(THURSDAY)
    site.assert_paid_once(MONDAY, TUESDAY, WEDNESDAY, THURSDAY)
    assert not site.alerts("payouts failed")


@row("a deploy between two attempts")
def rolling_deploy_between_attempts(site: PayoutSite) -> None:
    del site.shorter[RETRY_DELAY]
    site.bank.refuses = lambda seller, day: seller == "bob" and site.bank.calls[seller, day] <= 3
    leader = begin_monday(site)
    until(lambda: any(run.error for run in site.attempts(MONDAY)))

    site.start_host()
    site.stop(leader)
    until(lambda: (owner := site.observer.leader("payouts")) and owner.node == "web-2")

    # Each retry is due five minutes after the last attempt, and goes to the host that then leads.
    for hour in "06:10", "06:20", "06:30":
        site.jump_to(MONDAY, hour)
        site.start_host()
        node = f"web-{len(site.hosts) - 1}"
        until(
            lambda node=node: (
                any(run.error and run.node == node for run in site.attempts(MONDAY))
                or "succeeded" in site.outcomes(MONDAY)
            )
        )

    attempts = [(run.attempt, run.node) for run in site.attempts(MONDAY)]
    assert attempts == [(1, "web-1"), (2, "web-3"), (3, "web-4"), (4, "web-5")], attempts
    site.until_succeeded(MONDAY)
    site.assert_paid_once(MONDAY)


@row("a deploy during the run")
def deploy(site: PayoutSite) -> None:
    leader = hold_monday(site)
    until(lambda: site.observer.leader("check-payouts"))

    # An idle job is released as soon as the shutdown begins.
    leader.terminate()
    until(lambda: not site.observer.leader("check-payouts"))
    site.bank.release.set()

    leader.wait(TIMEOUT)
    assert site.outcomes(MONDAY) == ["succeeded"]
    site.assert_paid_once(MONDAY)


@row("the bank fails briefly")
def brief_failure(site: PayoutSite) -> None:
    site.bank.refuses = lambda seller, day: seller == "bob" and site.bank.calls[seller, day] <= 3
    begin_monday(site)
    site.until_succeeded(MONDAY)

    site.type("simba trigger check-payouts --wait")
    assert not site.alerts("payouts failed")

    # A longer failure fails the check, even if it hits a manual run, which is never owed.
    site.bank.refuses = lambda seller, day: True
    site.type("simba trigger payouts --wait", code=1)
    until(lambda: site.observer.jobs("payouts")[0].state == "failing")
    site.type("simba trigger check-payouts --wait", code=1)
    site.assert_paid_once(MONDAY)


@pytest.fixture(scope="module")
def trials(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Trials]:
    """Starts the trials of all selected tests."""
    clock = tmp_path_factory.mktemp("clock") / "clock.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", clock, HERE / "clock.c"], check=True)

    def trial(directory: Path, language: str, fault: Fault) -> None:
        with closing(PayoutSite(language, directory, clock, request.config.getoption("service"))) as site:
            try:
                site.install()
                fault(site)
            except Exception as error:
                error.add_note(site.report())
                raise

    with ThreadPoolExecutor(12) as pool:
        yield {
            test.name: pool.submit(trial, tmp_path_factory.mktemp("site"), **test.callspec.params)
            for test in request.session.items
            if "trials" in test.fixturenames
        }


@pytest.mark.parametrize("language", ["cli", "rust", "python"])
@pytest.mark.parametrize("fault", TABLE.values())
def test_each_seller_is_paid_once(
    trials: Trials, request: pytest.FixtureRequest, fault: Fault, language: str
) -> None:
    trials[request.node.name].result()


def test_each_row_of_the_manual_has_its_fault() -> None:
    _header, *rows = re.findall(r"^\| (.*?) \|", section("guides/job-recipes.md"), re.MULTILINE)
    assert sorted(rows) == sorted(TABLE)
