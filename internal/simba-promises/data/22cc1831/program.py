"""A program written against the Python package of commit 22cc1831. SIMBA_URL names an empty store."""

import asyncio
import time

import django
import pytest
import sqlalchemy
from django.conf import settings
from django.db import connection, models, transaction
from sqlalchemy.orm import Session

import simba_lease as simba

PATIENCE = 50
RARELY = "0 3 29 2 *"


def ledger() -> tuple[sqlalchemy.Engine, simba.FencedTable]:
    engine = sqlalchemy.create_engine("sqlite:///ledger.db")
    with engine.begin() as db:
        db.exec_driver_sql("create table accounts (id text primary key, cents int, fencing_token int)")
        db.exec_driver_sql("insert into accounts values ('ada', 0, 0)")
    table = sqlalchemy.Table("accounts", sqlalchemy.MetaData(), autoload_with=engine)
    return engine, simba.FencedTable(table)


def with_sqlalchemy(
    a: simba.Client, b: simba.Client, engine: sqlalchemy.Engine, accounts: simba.FencedTable
) -> None:
    with Session(engine) as session, session.begin():
        with a.lock("account", key="ada", transaction=session) as term:
            accounts.admit(session, "ada", term)
            accounts.write(session, "ada", term, {"cents": 5})
        assert term.is_valid and b.lock("account", key="ada").locked()

    with b.lock("account", key="ada", wait=PATIENCE) as later, engine.begin() as db:
        accounts.fence(db, "ada", later)
        assert db.exec_driver_sql("select cents from accounts").scalar() == 5

    with engine.begin() as db:
        with a.lock_all("pair", ["ada", "bob"], transaction=db), a.semaphore("api", 1, transaction=db):
            pass
        assert b.lock("pair", key="bob").locked()
        with pytest.raises(simba.Busy), b.semaphore("api", 1, wait=0):
            pass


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
        with a.lock("django", transaction=connection) as term:
            admit(Account, account.pk, term)
        assert b.lock("django").locked()

    with b.lock("django", wait=PATIENCE) as term:
        fence(Account, account.pk, term)
    assert Account.objects.get().token == term.token


def a_job_that_waits_for_its_own_lock(a: simba.Client, b: simba.Client) -> None:
    seen = []

    @a.schedule("report", cron=RARELY, lock="database")
    def report(tick: simba.Tick) -> None:
        with pytest.raises(simba.Deadlock), a.lock("database"):
            pass
        seen.append(tick.planned)

    while not b.jobs():
        time.sleep(0.1)
    b.trigger("report", wait=True, timeout=PATIENCE)
    assert seen


async def tasks(engine: sqlalchemy.Engine) -> None:
    async with simba.AsyncClient(lease=300, renew=1) as client:
        with engine.begin() as db:
            async with client.lock("export", transaction=db) as term:
                pass
            assert term.is_valid


with simba.Client(node="a", lease=300, renew=1) as a, simba.Client(node="b", lease=300, renew=5) as b:
    a.ready(PATIENCE)
    b.ready(PATIENCE)
    engine, accounts = ledger()
    with_sqlalchemy(a, b, engine, accounts)
    with_django(a, b)
    a_job_that_waits_for_its_own_lock(a, b)
asyncio.run(tasks(engine))
print("done")
