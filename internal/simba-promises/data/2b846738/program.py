"""A program written against the Python package of commit 2b846738. SIMBA_URL names an empty store."""

import asyncio
import json
import os
import signal
import sqlite3
import time
from datetime import timedelta
from pathlib import Path
from zoneinfo import ZoneInfo

import django
import pytest
from django.conf import settings
from django.core.management import get_commands
from django.db import connection, models, transaction

import simba_lease as simba

PATIENCE = 50


def locks(a: simba.Client, b: simba.Client) -> None:
    lock = a.lock("job")
    term = lock.acquire(wait=PATIENCE)
    assert b.lock("job").locked() and b.lock("job").holder().token == term.token
    assert [owner.node for owner in b.lock("job").holders()] == ["a"]
    assert not term.wait(0)
    lock.release(term)
    assert term.wait(PATIENCE) and not b.lock("job").locked()

    with a.lock("job"), pytest.raises(simba.Deadlock), a.lock("job"):
        pass

    with a.lock_all("account", ["bob", "ada"], wait=PATIENCE) as terms:
        assert terms["ada"].name == "~account=ada"
        assert b.lock("account", key="bob").locked()

    per_account = a.lock("account", key=lambda account: account)

    @per_account
    def charge(account: str) -> str:
        return per_account.term.name

    assert charge("eve") == "~account=eve"


def jobs(a: simba.Client, b: simba.Client) -> None:
    retries = []

    @a.schedule("report", cron="0 3 29 2 *", tz=ZoneInfo("Europe/Berlin"), retries=1, retry_delay=0.1)
    def report(tick: simba.Tick) -> None:
        retries.append(tick.retry)
        if tick.retry == 0:
            raise OSError("disk full")

    @a.schedule("slow", every=timedelta(days=365), timeout=0.2, graceful=False)
    def slow(tick: simba.Tick) -> None:
        tick.term.sleep(600)

    while len(b.jobs()) < 2:
        time.sleep(0.1)
    b.trigger("report", wait=True, timeout=PATIENCE)
    assert retries == [0, 1]
    with pytest.raises(simba.RunFailed):
        b.trigger("slow", wait=True, timeout=PATIENCE)

    b.pause("report", timedelta(hours=2), reason="migration")
    [job] = b.jobs("rep")
    assert (job.name, job.state, job.leader.node) == ("report", "paused", "a")
    assert b.resume("report")

    a.begin_shutdown()
    with a.lock("job", wait=PATIENCE):
        assert a.is_shutting_down
    assert [(run.attempt, run.outcome) for run in b.history("report")] == [(2, "succeeded"), (1, "failed")]
    assert b.history("slow")[0].outcome == "timed_out"

    b.retire("report")
    assert [job.name for job in b.jobs()] == ["slow"]


def settings_and_signals() -> None:
    Path("url").write_text(os.environ["SIMBA_URL"])
    client = simba.Client(
        url_file=Path("url"),
        lease=300,
        drift=0.02,
        margin=0.1,
        retry_jitter=1,
        min_backoff=0.2,
        spread=0.01,
        connect_timeout=PATIENCE,
        drainable=False,
        create=False,
        share_sqlite_file=True,
    )
    client.ready()
    client.close()
    client.start()

    client.shutdown_on_signal()
    client.lead("stop", lambda term: os.kill(os.getpid(), signal.SIGTERM))
    client.run()
    assert client.is_shutting_down


def fencing() -> None:
    db = sqlite3.connect(":memory:")
    db.execute("create table accounts (id text primary key, tags text, fencing_token integer)")
    accounts = simba.FencedTable("main.accounts")
    accounts.ensure(db, "ada")
    accounts.write(db, "ada", 2, {"tags": {"plan": "gold"}})
    assert json.loads(db.execute("select tags from accounts").fetchone()[0]) == {"plan": "gold"}


def with_django() -> None:
    settings.configure(
        DATABASES={
            "default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "app.db"},
            "other": {"ENGINE": "django.db.backends.postgresql", "HOST": "db.example", "NAME": "app"},
        },
        INSTALLED_APPS=["simba_lease.django"],
        SIMBA={"url": os.environ["SIMBA_URL"], "node": "web", "lease": 300},
    )
    django.setup()
    from simba_lease.django import TokenField, admit, client, store_url

    class Account(models.Model):
        token = TokenField()

        class Meta:
            app_label = "ledger"

    with connection.schema_editor() as editor:
        editor.create_model(Account)
    outdated = Account.objects.create()

    with client.lock("job", wait=PATIENCE) as term, transaction.atomic():
        assert client.lock("job").holder().node == "web"
        assert admit(Account, outdated.pk, term.token, using="default").token == term.token
    outdated.save()
    with pytest.raises(simba.Stale), transaction.atomic():
        admit(Account, outdated.pk, term.token - 1)

    assert "db.example" in store_url("other") and "simba_jobs" in get_commands()


def testing() -> None:
    client = simba.Client(connect_timeout=1)
    with simba.testing.Cluster() as cluster, cluster.attach(client):
        with client.lock("job"):
            assert cluster.client().lock("job").locked()
        with cluster.outage(client), pytest.raises(simba.StoreDown), client.lock("job", wait=0):
            pass


async def tasks() -> None:
    terms: asyncio.Queue[simba.Term] = asyncio.Queue()

    async def lead(term: simba.Term) -> None:
        terms.put_nowait(term)
        await term.ended()

    os.environ["SIMBA_NODE"] = "from-environment"
    async with simba.AsyncClient(env=True, lease=300) as client:
        lock = client.lock("job")
        await lock.acquire(wait=PATIENCE)
        assert (await lock.holder()).node == "from-environment"
        await lock.release()
        assert not await lock.locked()

        leading = asyncio.create_task(client.lead("reminders", lead, graceful=True))
        term = await terms.get()
        await client.step_down("reminders", 600)
        assert not term.is_valid
        await client.begin_shutdown()
        await leading


with simba.Client(node="a", lease=300, renew=1) as a, simba.Client(node="b", lease=300, renew=5) as b:
    a.ready(PATIENCE)
    b.ready(PATIENCE)
    locks(a, b)
    jobs(a, b)
fencing()
testing()
asyncio.run(tasks())
settings_and_signals()
with_django()
print("done")
