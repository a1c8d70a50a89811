"""A program written against the Python package of commit c2cbd256. SIMBA_URL names an empty store."""

import asyncio
import sqlite3
import time
from datetime import UTC, datetime

import django
import pytest
import sqlalchemy
from django.conf import settings
from django.db import connection, models, transaction

import simba_lease as simba
from simba_lease.alembic import include_name

PATIENCE = 50
RARELY = "0 3 29 2 *"
PAST = datetime(2020, 2, 29, 3, tzinfo=UTC)


def locks(a: simba.Client) -> None:
    with pytest.raises(simba.Lost), a.lock("limited", hold_at_most=0.2) as term:
        assert term.wait(PATIENCE)

    with a.semaphore("api", 2, hold_at_most=0.2, raise_on_loss=False) as permit:
        assert permit.wait(PATIENCE)


def jobs(a: simba.Client, b: simba.Client) -> None:
    seen = []

    @a.schedule("report", cron=RARELY, balance=True, priority=2, preempt_delay=1)
    async def slow(tick: simba.Tick) -> None:
        await asyncio.sleep(600)

    while not b.jobs():
        time.sleep(0.1)
    b.trigger("report", timeout=PATIENCE)
    while not any(run.node and run.started for run in b.history("report")):
        time.sleep(0.1)
    assert b.cancel("report", timeout=PATIENCE)
    assert not b.cancel("report")

    [run] = b.history("report")
    assert run.outcome == "cancelled" and run.note

    @a.schedule("report", cron=RARELY, replace=True, shared_loop=True, lock="database", slots=1)
    async def report(tick: simba.Tick) -> None:
        seen.append((tick.planned, tick.lock.is_valid))

    while not b.lock("report").locked():
        time.sleep(0.1)
    b.trigger("report", at=PAST, wait=True, timeout=PATIENCE)
    assert seen == [(PAST, True)]

    a.unschedule("report")
    with b.lock("report", wait=PATIENCE):
        assert b.jobs()[0].waiting is None


def fence_before_a_read() -> None:
    db = sqlite3.connect(":memory:")
    db.execute("create table accounts (id text primary key, fencing_token integer)")
    accounts = simba.FencedTable("accounts")
    accounts.ensure(db, "ada")

    accounts.fence(db, "ada", 2)
    with pytest.raises(simba.Stale):
        accounts.fence(db, "ada", 1)


def with_sqlalchemy(a: simba.Client, b: simba.Client) -> None:
    engine = sqlalchemy.create_engine("sqlite:///ledger.db")
    with engine.begin() as db:
        db.exec_driver_sql("create table accounts (id text primary key, cents int, fencing_token int)")
        db.exec_driver_sql("insert into accounts values ('ada', 0, 0)")
    accounts = simba.FencedTable(sqlalchemy.Table("accounts", sqlalchemy.MetaData(), autoload_with=engine))

    with engine.begin() as db:
        with a.lock("account", key="ada", idle_timeout=PATIENCE) as term:
            accounts.write(db, "ada", term.token, {"cents": 5})
        assert b.lock("account", key="ada").locked()

    with b.lock("account", key="ada", wait=PATIENCE), engine.begin() as db:
        assert db.exec_driver_sql("select cents from accounts").scalar() == 5

    with engine.begin() as db:
        with a.lock("unfenced") as term:
            term.keep_until_commit(db)
        assert b.lock("unfenced").locked()

    assert include_name("accounts", "table", {}) and not include_name("simba_lease", "table", {})


def with_django(a: simba.Client, b: simba.Client) -> None:
    settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "app.db"}})
    django.setup()
    from simba_lease.django import TokenField, admit, fence

    class Account(models.Model):
        token = TokenField()

        class Meta:
            app_label = "ledger"

    with connection.schema_editor() as editor:
        editor.create_model(Account)
    account = Account.objects.create()

    with transaction.atomic():
        with a.lock("django") as term:
            admit(Account, account.pk, term.token)
        assert b.lock("django").locked()

    with b.lock("django", wait=PATIENCE) as term:
        fence(Account, account.pk, term.token)
    assert Account.objects.get().token == term.token


def testing() -> None:
    simba.testing.raise_tokens(5_000_000_000)
    assert simba.testing.term().token > 5_000_000_000


async def tasks() -> None:
    async with simba.AsyncClient(lease=300, renew=1) as client:

        @client.schedule("export", cron=RARELY)
        async def export(tick: simba.Tick) -> None:
            await asyncio.sleep(600)

        while not await client.jobs("export"):
            await asyncio.sleep(0.1)
        await client.trigger("export", timeout=PATIENCE)
        while not any(run.node and run.started for run in await client.history("export")):
            await asyncio.sleep(0.1)
        assert await client.cancel("export", timeout=PATIENCE)
        await client.unschedule("export")


with simba.Client(node="a", lease=300, renew=1) as a, simba.Client(node="b", lease=300, renew=5) as b:
    a.ready(PATIENCE)
    b.ready(PATIENCE)
    locks(a)
    jobs(a, b)
    with_sqlalchemy(a, b)
    with_django(a, b)
fence_before_a_read()
testing()
asyncio.run(tasks())
print("done")
