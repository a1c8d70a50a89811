"""Sets of schedules that follow a table, `on_alert` and `max_running`."""

import asyncio
import logging
import queue
import subprocess
import threading
import uuid
from zoneinfo import ZoneInfo

import pytest
import sqlalchemy as sa
from conftest import TIMEOUT, TIMING, until

import simba_lease as simba

YEARLY = {"cron": "0 0 1 1 *"}
OFTEN = {"every": 0.1}


@pytest.fixture
def alerts():
    return queue.Queue()


@pytest.fixture
def client(alerts):
    with simba.Client("memory:", node="a", on_alert=alerts.put, **TIMING) as client:
        yield client


def led(client):
    return {job.name: job.schedule for job in client.jobs() if job.leader and job.schedule}


def test_a_failure_and_its_recovery_reach_the_callback(client, alerts):
    is_fixed = threading.Event()

    @client.schedule("backup", **OFTEN)
    def backup(tick):
        if not is_fixed.is_set():
            raise OSError("the disk is full")

    alert = alerts.get(timeout=TIMEOUT)
    assert (alert.kind, alert.job, alert.node, alert.subject) == (
        "failing",
        "backup",
        "a",
        "backup failed on a",
    )
    assert (alert.run.outcome, alert.run.error) == ("failed", "OSError: the disk is full")
    assert alert.run.planned.tzinfo and alert.run.error in str(alert)

    is_fixed.set()
    assert alerts.get(timeout=TIMEOUT).kind == "recovered"


def test_a_job_that_keeps_failing_sends_reminders(client, alerts):
    with pytest.raises(ValueError, match="remind_after=0"):
        client.schedule("backup", remind_after=0, **OFTEN)

    client.schedule("backup", remind_after=1, **OFTEN)(lambda tick: 1 / 0)
    assert [alerts.get(timeout=TIMEOUT).kind for _ in range(2)] == ["failing", "failing"]


def test_a_callback_that_raises_has_not_delivered_its_alert(caplog):
    async def page(alert):
        raise ConnectionError("the pager is down")

    with simba.Client("memory:", node="a", on_alert=page, **TIMING) as client:
        client.schedule("backup", **OFTEN)(lambda tick: 1 / 0)
        until(lambda: "gets it again: ConnectionError: the pager is down" in caplog.text)


def test_a_close_waits_for_the_callback_which_may_close_too():
    entered = threading.Event()
    paged = []

    def page(alert):
        entered.set()
        until(lambda: client.is_shutting_down)
        client.close()
        paged.append(alert.kind)

    with simba.Client("memory:", on_alert=page, lease=600, renew=TIMEOUT) as client:
        client.schedule("backup", **OFTEN)(lambda tick: 1 / 0)
        assert entered.wait(TIMEOUT)
    assert paged == ["failing"]


def test_max_running_makes_the_other_jobs_wait():
    started = []
    may_finish = threading.Event()

    with simba.Client("memory:", max_running=2, **TIMING) as client:

        @client.schedule_each("bills", lambda: dict.fromkeys(range(5), OFTEN))
        def bill(tick):
            started.append(tick.key)
            may_finish.wait(TIMEOUT)

        until(lambda: sum(job.state == "waiting" for job in client.jobs()) == 3)
        assert len(started) == 2

        may_finish.set()
        until(lambda: set(started) == set(range(5)))


def test_an_edit_lets_the_run_finish_with_a_valid_term(client, caplog):
    caplog.set_level(logging.INFO)
    table = {"moved": OFTEN, "gone": OFTEN, "kept": YEARLY}
    ticks = {}
    may_finish = threading.Event()

    @client.schedule_each("bills", lambda: table, refresh=0.05)
    def bill(tick):
        ticks[tick.key] = tick
        may_finish.wait(TIMEOUT)
        tick.term.ensure_valid()

    until(lambda: len(ticks) == 2)
    table = {"moved": YEARLY | {"tz": ZoneInfo("Asia/Tokyo")}, "kept": YEARLY, "new": YEARLY}
    until(lambda: "1 added, 1 changed, 1 removed, 1 unchanged" in caplog.text)
    may_finish.set()

    until(lambda: "bills.gone" not in led(client) and "Tokyo" in led(client)["bills.moved"])

    # A time that has come due during the run is passed on to the new definition, so "moved" may run again.
    def outcomes(key):
        return [run.outcome for run in client.history(f"bills.{key}") if run.started]

    until(lambda: "running" not in outcomes("moved"))
    assert outcomes("gone") == ["succeeded"]
    assert outcomes("moved")[-1] == "succeeded" and set(outcomes("moved")) <= {"succeeded", "running"}

    client.unschedule("bills")
    assert led(client) == {}


def test_a_run_gets_its_key_and_its_own_options(client):
    keys = ["acme", 42, -1, uuid.uuid4()]
    has_lock = {}

    def tenants():
        yield from ((key, {}) for key in keys)
        yield "locked", {"lock": "db", "timeout": 1000}

    @client.schedule_each("bills", tenants, **OFTEN)
    def bill(tick):
        has_lock[tick.key] = tick.lock is not None

    until(lambda: len(has_lock) == 5)
    assert has_lock == dict.fromkeys(keys, False) | {"locked": True}


@pytest.mark.parametrize(
    ("key", "entry", "why"),
    [
        ("acme", {"cron": "0 6 * * *", "tz": "Berlin"}, "not a known time zone"),
        ("acme", {"crn": "0 6 * * *"}, "crn= is not an option"),
        ("acme", {"evry": 60}, "evry= is not an option"),
        ("acme", {"every": "10m"}, "every: '10m' is not a duration"),
        ("acme", {"after": -1}, "after: -1 is not a duration"),
        ("acme", {"cron": 6}, "cron: "),
        ("acme", YEARLY | {"tz": 1}, "tz: "),
        ("acme", {}, "exactly one of"),
        ("acme", YEARLY | {"retries": "many"}, "TypeError: retries: "),
        ("acme", "0 6 * * *", "give a dict"),
        ("acme", None, "give a dict"),
        ("ada@example.com", YEARLY, "ada@example.com"),
        ("\ud800", YEARLY, "ud800"),
        (None, YEARLY, "a NoneType is not a key"),
    ],
)
def test_a_bad_entry_is_reported_and_stops_no_other(client, alerts, key, entry, why):
    table = {"acme": YEARLY}
    client.schedule_each("bills", lambda: table, refresh=0.05)(print)
    before = until(lambda: led(client))

    table = table | {key: entry, "new": YEARLY}
    alert = alerts.get(timeout=TIMEOUT)
    assert (alert.kind, alert.job) == ("set_failing", "bills") and why in alert.details
    until(lambda: led(client) == before | {"bills.new": before["bills.acme"]})


def test_a_loader_may_return_the_rows_of_a_query(client, alerts):
    with sa.create_engine("sqlite://").connect() as db:
        rows = db.execute(sa.select(sa.literal("acme"), sa.literal(YEARLY, sa.JSON))).all()

    client.schedule_each("bills", lambda: rows)(print)
    until(lambda: led(client) or not alerts.empty())
    assert list(led(client)) == ["bills.acme"]


def test_the_advice_for_a_second_set_of_a_name_works(client):
    client.schedule_each("bills", lambda: {"old": YEARLY})(print)
    register = client.schedule_each("bills", lambda: {"new": YEARLY})
    with pytest.raises(ValueError, match="unschedule"):
        register(print)

    client.unschedule("bills")
    register(print)
    until(lambda: list(led(client)) == ["bills.new"])


def half_a_table():
    yield "other", YEARLY
    raise TimeoutError("the connection broke")


@pytest.mark.parametrize(
    ("broken", "why"),
    [
        (half_a_table, "TimeoutError: the connection broke"),
        (lambda: None, "returned None"),
        (lambda: ["ab", "cd"], "holds 'ab'"),
        (lambda: exit(1), "SystemExit"),
        (lambda: asyncio.sleep(TIMEOUT), "has not returned within"),
    ],
)
def test_a_loader_that_fails_changes_nothing(client, alerts, broken, why):
    def good():
        return {"acme": YEARLY}

    loader = good
    timeout = 3 if "within" in why else TIMEOUT
    client.schedule_each("bills", lambda: loader(), refresh=0.05, load_timeout=timeout)(print)
    before = until(lambda: led(client))

    loader = broken
    assert why in alerts.get(timeout=TIMEOUT).details
    assert led(client) == before

    loader = good
    assert alerts.get(timeout=TIMEOUT).kind == "set_recovered"


def test_a_loader_that_blocks_keeps_few_threads_and_delays_no_close(client, alerts):
    calls = []
    is_over = threading.Event()

    def tenants():
        calls.append(threading.current_thread())
        is_over.wait(TIMEOUT)
        return {"late": YEARLY}

    client.schedule_each("bills", tenants, refresh=0.01, load_timeout=0.05)(print)
    assert alerts.get(timeout=TIMEOUT).kind == "set_failing"
    until(lambda: len(calls) == 3)

    assert not is_over.wait(0.5) and len(calls) == 3
    client.close()
    assert all(call.is_alive() for call in calls)
    is_over.set()


def test_an_async_client_calls_all_three_functions_on_its_loop():
    loops = {}

    async def main():
        alerted = asyncio.Event()

        async def page(alert):
            loops["on_alert"] = asyncio.get_running_loop()
            alerted.set()

        async def tenants():
            loops["loader"] = asyncio.get_running_loop()
            return {"acme": OFTEN}

        client = simba.AsyncClient("memory:", on_alert=page, **TIMING)

        @client.schedule_each("bills", tenants)
        async def bill(tick):
            loops[tick.key] = asyncio.get_running_loop()
            raise ValueError("no address")

        async with client:
            await alerted.wait()
        assert loops == dict.fromkeys(["on_alert", "loader", "acme"], asyncio.get_running_loop())

    asyncio.run(main())


def test_the_async_functions_of_a_set_share_one_loop(client):
    loops = {}

    async def tenants():
        loops["loader"] = asyncio.get_running_loop()
        return dict.fromkeys("ab", OFTEN)

    @client.schedule_each("bills", tenants)
    async def bill(tick):
        loops[tick.key] = asyncio.get_running_loop()

    until(lambda: len(loops) == 3)
    assert len(set(loops.values())) == 1


def test_a_forked_child_loads_and_alerts_for_itself(script):
    process = script("""
        import queue
        alerts = queue.Queue()
        client = simba.Client(lease=300, on_alert=lambda alert: alerts.put(alert))
        client.schedule_each("bills", lambda: {os.getpid(): {"every": 0.1}})(lambda tick: 1 / 0)

        client.start()
        assert alerts.get().job == f"bills.{os.getpid()}"
        if child := os.fork():
            sys.exit(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))

        alerts = queue.Queue()
        client.start()
        print(alerts.get().job == f"bills.{os.getpid()}")
    """)
    assert process.communicate(timeout=TIMEOUT)[0] == "True\n" and process.returncode == 0


def test_a_loader_uses_djangos_orm_and_leaves_no_connection(script):
    process = script("""
        import asyncio, django
        from django.conf import settings
        from django.db import connection, connections, models

        database = {"ENGINE": "django.db.backends.sqlite3", "NAME": "db.sqlite3"}
        options = {"DATABASE": "default", "ON_ALERT": "builtins.print", "LEASE": 300}
        settings.configure(DATABASES={"default": database}, SIMBA=options)
        django.setup()

        class Tenant(models.Model):
            class Meta:
                app_label = "shop"

        with connection.schema_editor() as editor:
            editor.create_model(Tenant)
        Tenant.objects.create(id=7)
        used = []

        def tenants():
            used.append(connections["default"])
            yield from ((tenant.id, {"every": 0.1}) for tenant in Tenant.objects.all())

        async def main():
            client = simba.AsyncClient(lease=300)
            keys = asyncio.Queue()

            @client.schedule_each("bills", tenants)
            async def bill(tick):
                keys.put_nowait(tick.key)

            async with client:
                print(await keys.get())

        asyncio.run(main())
        while used[0].connection is not None:
            time.sleep(0.02)

        from simba_lease.django import client
        client.schedule("backup", every=0.1)(lambda tick: 1 / 0)
        client.run()
    """)
    assert process.stdout.readline() == "7\n"
    assert process.stdout.readline().startswith("backup failed on")


@pytest.mark.parametrize("path", ["builtins.print", "builtins.prnt", "os.getpid"])
def test_a_wrong_path_of_djangos_callback_is_reported_at_the_start(script, path):
    code = f"""
        import django
        from django.conf import settings

        settings.configure(SIMBA=dict(URL="memory:", ON_ALERT="{path}", LEASE=300))
        django.setup()

        from simba_lease.django import client
        client.start()
    """
    process = script(code, stderr=subprocess.PIPE)
    _, errors = process.communicate(timeout=TIMEOUT)
    assert process.returncode == 0 and ("ON_ALERT" in errors) == (path != "builtins.print")


@pytest.mark.parametrize(
    ("mistake", "why"),
    [
        (lambda client: client.schedule_each("bills", {"acme": YEARLY}), "without calling it"),
        (lambda client: client.schedule_each("bills", lambda db: {}), "must take no argument"),
        (lambda client: client.schedule_each("bills", dict, retires=3), "retires= is not an option"),
        (lambda client: client.schedule_each("bills", dict, refresh=0), "must be above 0"),
        (lambda client: client.schedule_each("bills/eu", dict), "bills/eu"),
        (lambda client: simba.Client("memory:", on_alert=lambda: None), "must take one argument, the alert"),
        (lambda client: simba.Client("memory:", max_running=0), "max_running=0 is out of range"),
    ],
)
def test_a_mistake_in_the_arguments_raises_at_once(client, mistake, why):
    with pytest.raises((TypeError, ValueError), match=why):
        mistake(client)
