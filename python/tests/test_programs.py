"""Generates small programs that book deposits under locks, disturbs them, and checks four invariants.

1. A deposit whose commit returned is never lost, unless Simba has warned of the set-up.
2. A deposit that was rejected, or whose commit raised, is never stored.
3. An owner without a rival or a loss never fails. If it has fenced, that holds however long it is idle.
4. Nobody waits for their own lock.

The leases are in memory, where a loss costs no time. A rival acts between two steps of the owner, so a
program is deterministic. This file configures Django, and so needs a process of its own.
"""

import asyncio
import os
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, nullcontext, suppress
from dataclasses import dataclass

import django
import django.conf
import django.db
import pytest
import sqlalchemy as sa
from asgiref.sync import async_to_sync, sync_to_async
from conftest import PATIENCE
from hypothesis import HealthCheck, given, seed, settings
from hypothesis import strategies as st
from sqlalchemy import orm
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from test_fencing import DRIVERS

import simba_lease as simba
from simba_lease._native import MemoryStore
from simba_lease._process import Session

SEED = int(os.environ.get("SIMBA_PROGRAM_SEED", 1))
PROGRAMS = int(os.environ.get("SIMBA_PROGRAMS", 100))

KEYS = "a", "b"
RIVALS_AMOUNT = 100
"""The owner deposits 1, so a balance tells whose deposits it has."""
TABLE = "generated_account"
accounts = simba.FencedTable(TABLE)


@dataclass
class Block:
    key: str
    protection: str
    names_transaction: bool
    passes_term: bool
    savepoint: str | None
    runs_elsewhere: bool
    """On another thread, or in another task."""
    takes_second_lock: bool
    events: dict[str, str]
    """What happens at each step."""


EVENTS = st.dictionaries(
    st.sampled_from(
        ["before the lock", "before the read", "before the write", "after the write", "after the block"]
    ),
    st.sampled_from(["rival", "takeover", "idle", "idle and takeover"]),
    max_size=2,
)
BLOCKS = st.builds(
    Block,
    key=st.sampled_from(KEYS),
    protection=st.sampled_from(["lease", "admit", "write", "late admit"]),
    savepoint=st.sampled_from([None, None, "released", "rolled back"]),
    events=EVENTS,
)
BEGINNINGS = st.sampled_from(["framework", "framework, which reads", "each block"])


class Account(orm.declarative_base()):
    __tablename__ = TABLE
    id = sa.Column(sa.String(8), primary_key=True)
    balance = sa.Column(sa.Integer)
    fencing_token = sa.Column(sa.BigInteger)


def elsewhere(function, *arguments):
    with ThreadPoolExecutor(1) as pool:
        return pool.submit(function, *arguments).result()


class WithSession:
    """A service object. `db` is what its blocking code uses, and `named` what a lock names."""

    is_orm = True

    def __init__(self, engine):
        self.db = self.named = orm.Session(engine)

    def transaction(self):
        return self.db.begin()

    def around_blocks(self):
        return self.transaction()

    def savepoint(self):
        return self.db.begin_nested()

    def call(self, function):
        return function()

    def locked(self, lock, body, runs_elsewhere):
        if runs_elsewhere:
            return elsewhere(self.locked, lock, body, False)
        with lock as term:
            return body(self.db, term)

    def load(self, key):
        return self.db.get(Account, key)

    def add_one(self, account):
        account.balance += 1

    def close(self):
        self.db.close()


class WithTwoDatabases(WithSession):
    def __init__(self, engine):
        default = sa.create_engine(
            "sqlite://", connect_args={"check_same_thread": False}, poolclass=sa.NullPool
        )
        self.db = self.named = orm.Session(default, binds={Account: engine})
        self.accounts = simba.FencedTable(Account)


class WithConnection(WithSession):
    is_orm = False

    def __init__(self, engine):
        self.db = self.named = engine.connect()

    def load(self, key):
        return self.db.execute(sa.select(Account).filter_by(id=key)).one()

    def add_one(self, account):
        self.db.execute(sa.update(Account).filter_by(id=account.id).values(balance=account.balance + 1))


class WithAsyncSession(WithSession):
    def __init__(self, engine):
        url = engine.url.set(drivername=engine.url.drivername.replace("pymysql", "aiomysql"))
        self.runner = asyncio.Runner()
        self.named = AsyncSession(create_async_engine(url, poolclass=sa.NullPool))
        self.db = self.named.sync_session

    @contextmanager
    def around_blocks(self):
        self.db.begin()
        yield
        self.runner.run(self.named.commit())

    def call(self, function):
        return self.runner.run(self.named.run_sync(lambda _: function()))

    def locked(self, lock, body, runs_elsewhere):
        async def in_task():
            async with lock as term:
                return await self.named.run_sync(body, term)

        return self.runner.run(in_task())

    def close(self):
        self.runner.run(self.named.close())
        self.runner.close()


class WithDjango(WithSession):
    model = None

    def __init__(self, engine):
        self.db = self.named = django.db.connection

    def transaction(self):
        return django.db.transaction.atomic()

    savepoint = transaction

    def locked(self, lock, body, runs_elsewhere):
        async def in_task():
            async with lock as term:
                return await sync_to_async(body)(self.db, term)

        return async_to_sync(in_task)() if runs_elsewhere else super().locked(lock, body, False)

    def load(self, key):
        return self.model.objects.get(pk=key)

    def add_one(self, account):
        account.balance += 1
        account.save(update_fields=["balance"])

    def close(self):
        assert not self.db.in_atomic_block


@pytest.fixture(scope="module")
def engine():
    scheme, rest = os.environ["STORE_URL"].split(":", 1)
    engine = sa.create_engine(f"{DRIVERS[scheme]}:{rest}")
    Account.metadata.create_all(engine)
    configure_django(engine.url)

    yield engine
    django.db.connection.close()
    Account.metadata.drop_all(engine)


def configure_django(url):
    import pymysql
    from django.db import models

    pymysql.install_as_MySQLdb()
    database = {"ENGINE": f"django.db.backends.{url.get_backend_name()}", "NAME": url.database}
    database |= {"HOST": url.host, "PORT": url.port, "USER": url.username, "PASSWORD": url.password}
    django.conf.settings.configure(DATABASES={"default": database})
    django.setup()

    class Model(models.Model):
        id = models.CharField(primary_key=True, max_length=8)
        balance = models.IntegerField()

        class Meta:
            app_label = "generated"
            db_table = TABLE

    WithDjango.model = Model


class RolledBack(Exception):
    pass


class Run:
    def __init__(self, engine, framework):
        self.engine = engine
        self.framework = framework(engine)
        self.accounts = getattr(self.framework, "accounts", accounts)
        self.store = MemoryStore()
        self.owner = self.connect()
        self.rival = self.connect()

        self.confirmed = dict.fromkeys(KEYS, 0)
        self.uncommitted = []
        self.terms = []
        self.fenced = set()
        self.may_fail = False
        self.may_be_free = False

        with engine.begin() as db:
            db.execute(sa.delete(Account))
            db.execute(sa.insert(Account), [{"id": key, "balance": 0} for key in KEYS])

    def connect(self):
        """No renewal tells this client of a loss."""
        client = simba.Client("memory:", lease=3600)
        client._connect = lambda: Session(self.store.connect(client._settings, False), client._settings)
        client.ready(PATIENCE)
        return client

    def program(self, beginning, blocks):
        if beginning == "each block":
            for block in blocks:
                self.block(block, self.committing(self.framework.transaction))
            return

        with self.committing(self.framework.around_blocks):
            if beginning == "framework, which reads":
                self.loaded = self.framework.call(lambda: self.framework.load("a"))
            for block in blocks:
                self.block(block, nullcontext())

    @contextmanager
    def committing(self, transaction):
        with transaction():
            yield

        while self.uncommitted:
            self.confirmed[self.uncommitted.pop()] += 1
        self.fenced.clear()

    def block(self, block, transaction):
        def body(db, term):
            self.terms.append(term)
            savepoint = self.framework.savepoint if block.savepoint else nullcontext

            with transaction, suppress(RolledBack), savepoint():
                with self.second_lock(block):
                    is_accepted = self.deposit(block, db, term)
                self.step(block, "after the write")

                if block.savepoint == "rolled back":
                    raise RolledBack
                if is_accepted:
                    self.uncommitted.append(block.key)
                if "admit" in block.protection:
                    self.fenced.add(block.key)

        self.step(block, "before the lock")
        named = {"transaction": self.framework.named} if block.names_transaction else {}
        lock = self.owner.lock(block.key, wait=0, raise_on_loss=False, **named)
        self.framework.locked(lock, body, block.runs_elsewhere)
        self.step(block, "after the block")

    @contextmanager
    def second_lock(self, block):
        """Its token is often equal to that of the account."""
        if not block.takes_second_lock:
            yield
            return

        lock = self.owner.lock(f"api-{block.key}")
        with lock as term:
            with pytest.raises(simba.Deadlock), lock:
                pass
            yield
        assert not term.is_valid, "an unrelated lock is kept"

    def deposit(self, block, db, term):
        token = term if block.passes_term else term.token
        admits_late = block.protection == "late admit" and self.framework.is_orm

        try:
            if block.protection == "lease" and not block.names_transaction:
                term.keep_until_commit(db)
            if "admit" in block.protection and not admits_late:
                self.accounts.admit(db, block.key, token)

            self.step(block, "before the read")
            account = self.framework.load(block.key)
            self.step(block, "before the write")

            if block.protection == "write":
                self.accounts.write(db, block.key, token, {"balance": account.balance + 1})
            else:
                self.framework.add_one(account)
            if admits_late:
                self.accounts.admit(db, block.key, token)
        except simba.Stale:
            # The handler replies "try again", and the framework commits.
            assert self.may_fail
            return False
        return True

    def step(self, block, name):
        event = block.events.get(name, "")
        if "idle" in event:
            elsewhere(self.pass_idle_timeouts)

        if "takeover" in event:
            for term in self.terms:
                self.store.force_release(term)
            self.may_fail = self.may_be_free = True

        if "takeover" in event or event == "rival":
            for key in KEYS:
                elsewhere(self.rival_deposit, key)

    def pass_idle_timeouts(self):
        for grant in self.owner._session().locks.kept_grants():
            if not grant._blocks:
                grant.idle_timeout = 0.001
                grant.restart_idle_timeout()
                assert simba.Term(grant.held.term).wait(PATIENCE)

                self.may_fail |= grant.held.term.name not in self.fenced
                self.may_be_free = True

    def rival_deposit(self, key):
        """It gives up where it would wait for the owner's lock or row."""
        with suppress(simba.Busy, sa.exc.OperationalError), self.rival.lock(key, wait=0) as term:
            assert self.may_be_free or key not in self.uncommitted, "the lock is free before the commit"

            with self.engine.begin() as db:
                balance = db.scalar(sa.select(Account.balance).filter_by(id=key).with_for_update(nowait=True))
                accounts.write(db, key, term.token, {"balance": balance + RIVALS_AMOUNT})
            self.confirmed[key] += RIVALS_AMOUNT

    def balances(self):
        with self.engine.begin() as db:
            return dict(db.execute(sa.select(Account.id, Account.balance)).all())


# The second lock is a blocking one, and is released before the commit.
@pytest.mark.filterwarnings("ignore:this call blocks", "ignore:this lock is released before")
@pytest.mark.parametrize(
    "framework", [WithSession, WithTwoDatabases, WithConnection, WithAsyncSession, WithDjango]
)
@seed(SEED)
@settings(max_examples=PROGRAMS, deadline=None, database=None, suppress_health_check=list(HealthCheck))
@given(beginning=BEGINNINGS, blocks=st.lists(BLOCKS, min_size=1, max_size=3))
def test_a_program_keeps_the_invariants(engine, caplog, framework, beginning, blocks):
    caplog.clear()
    run = Run(engine, framework)

    with run.owner, run.rival:
        try:
            run.program(beginning, blocks)
        except simba.Busy:
            pytest.fail(f"the owner waits for its own lock, with seed {SEED}")
        except (simba.Lost, simba.Stale):
            assert run.may_fail, f"a healthy owner fails, with seed {SEED}"
        finally:
            run.framework.close()

        assert not run.owner._session().locks.kept, f"a lock outlasts its transaction, with seed {SEED}"

    has_warned = "REPEATABLE READ" in caplog.text or "loaded before its lock" in caplog.text
    assert not (has_warned and beginning == "each block"), f"a sound program gets a warning, with seed {SEED}"

    for key, balance in run.balances().items():
        stored = balance % RIVALS_AMOUNT
        assert stored <= run.confirmed[key] % RIVALS_AMOUNT, f"a rejected deposit is stored, with seed {SEED}"
        assert balance == run.confirmed[key] or has_warned, f"a confirmed deposit is lost, with seed {SEED}"
