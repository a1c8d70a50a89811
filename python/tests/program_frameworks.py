"""How a generated program uses its database: through SQLAlchemy in four ways, or through Django."""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import django
import django.conf
import django.db
import sqlalchemy as sa
from asgiref.sync import async_to_sync, sync_to_async
from conftest import TIMEOUT
from django.db import models
from sqlalchemy import orm
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine

import simba_lease as simba

Base = orm.declarative_base()


class Account(Base):
    __tablename__ = "generated_account"
    id = sa.Column(sa.String(8), primary_key=True)
    balance = sa.Column(sa.Integer, default=0)
    visits = sa.Column(sa.Integer, default=0)
    fencing_token = sa.Column(sa.BigInteger)


class Entry(Base):
    __tablename__ = "generated_entry"
    id = sa.Column(sa.Integer, primary_key=True)


class Interrupted(Exception):
    """What a cancellation is to blocking code."""


def elsewhere(function, *arguments):
    with ThreadPoolExecutor(1) as pool:
        return pool.submit(function, *arguments).result()


@contextmanager
def listening_once(target, event, listener):
    """Simba may refuse a request before its listener has run. That must not run in the next request."""

    def receiver(*_):
        listener()

    sa.event.listen(target, event, receiver, once=True)
    try:
        yield
    finally:
        sa.event.remove(target, event, receiver)


def hold(lock, is_decorator, db, body):
    if is_decorator:
        return lock(lambda db: body(lock.term))(db)

    with lock as term:
        return body(term)


async def hold_async(lock, is_decorator, db, body):
    async def decorated(db):
        return await body(lock.term)

    if is_decorator:
        return await lock(decorated)(db)

    async with lock as term:
        return await body(term)


class WithSession:
    """A service object. `db` is what its blocking code uses, and `named` what a lock names."""

    accounts = simba.FencedTable(Account.__tablename__)
    is_orm = True
    is_async = False
    begins_by_itself = True
    """Whether a statement after a commit begins the next transaction."""

    def __init__(self, engine, isolation):
        self.db = self.named = orm.Session(engine)

    def call(self, function):
        return function()

    @contextmanager
    def transaction(self):
        yield
        self.db.commit()

    @contextmanager
    def around_blocks(self):
        if not self.db.in_transaction():
            self.call(self.db.begin)
        yield
        self.call(self.db.commit)

    def savepoint(self):
        return self.db.begin_nested()

    def roll_back(self):
        self.call(self.db.rollback)

    def locked(self, lock, block, body):
        if block.runs_elsewhere:
            return elsewhere(hold, lock, block.is_decorated, self.db, body)
        return hold(lock, block.is_decorated, self.db, body)

    def lock_until_commit(self, lock):
        return lock.hold_until_commit(self.named)

    def interrupt(self):
        raise Interrupted

    def execute(self, sql):
        self.db.execute(sa.text(sql), bind_arguments={"mapper": Account})

    def scalar(self, sql):
        return self.db.scalar(sa.text(sql), bind_arguments={"mapper": Account})

    def load(self, key):
        return self.db.get(Account, key)

    def add_one(self, account, column):
        setattr(account, column, getattr(account, column) + 1)

    def add_one_in_sql(self, account):
        # The expression would replace a change that is still pending.
        self.flush()
        account.balance = Account.balance + 1
        self.flush()

    def flush(self):
        self.db.flush()

    def insert(self):
        self.db.add(Entry())

    def insert_with_listener(self, listener):
        with listening_once(self.db, "before_flush", listener):
            self.insert()
            self.flush()

    def close(self):
        self.db.close()


class WithTwoDatabases(WithSession):
    accounts = simba.FencedTable(Account)

    def __init__(self, engine, isolation):
        default = sa.create_engine(
            "sqlite://", connect_args={"check_same_thread": False}, poolclass=sa.NullPool
        )
        self.db = self.named = orm.Session(default, binds={Base: engine})


class WithConnection(WithSession):
    is_orm = False

    def __init__(self, engine, isolation):
        self.db = self.named = engine.connect()

    def execute(self, sql):
        self.db.execute(sa.text(sql))

    def scalar(self, sql):
        return self.db.scalar(sa.text(sql))

    def load(self, key):
        return self.db.execute(sa.select(Account).filter_by(id=key)).one()

    def add_one(self, account, column):
        values = {column: getattr(account, column) + 1}
        self.db.execute(sa.update(Account).filter_by(id=account.id).values(values))

    def add_one_in_sql(self, account):
        self.db.execute(sa.update(Account).filter_by(id=account.id).values(balance=Account.balance + 1))

    def flush(self):
        pass

    def insert(self):
        self.db.execute(sa.insert(Entry))

    def insert_with_listener(self, listener):
        with listening_once(self.db, "before_cursor_execute", listener):
            self.insert()


class WithAsyncSession(WithSession):
    is_async = True

    def __init__(self, engine, isolation):
        url = engine.url.set(drivername=engine.url.drivername.replace("pymysql", "aiomysql"))
        self.runner = asyncio.Runner()
        self.named = AsyncSession(create_async_engine(url, poolclass=sa.NullPool, isolation_level=isolation))
        self.db = self.named.sync_session

    def call(self, function):
        return self.runner.run(self.named.run_sync(lambda _: function()))

    def locked(self, lock, block, body):
        async def in_greenlet(term):
            return await self.named.run_sync(lambda _: body(term))

        return self.runner.run(hold_async(lock, block.is_decorated, self.named, in_greenlet))

    def lock_until_commit(self, lock):
        return self.runner.run(lock.hold_until_commit_async(self.named))

    def interrupt(self):
        asyncio.current_task().cancel()
        self.expect_cancellation()

    def expect_cancellation(self):
        wait = getattr(sa.util, "await_", None) or sa.util.await_only
        wait(asyncio.sleep(TIMEOUT))
        raise AssertionError("the block is not cancelled")

    def close(self):
        self.runner.run(self.named.close())
        self.runner.close()


class WithDjango(WithSession):
    begins_by_itself = False
    account = entry = None
    """The models."""

    def __init__(self, engine, isolation):
        self.alias = "default" if isolation == "READ COMMITTED" else "repeatable"
        self.db = django.db.connection if self.alias == "default" else django.db.connections[self.alias]
        self.named = self.db

    def transaction(self):
        return django.db.transaction.atomic(self.alias)

    around_blocks = savepoint = transaction

    def roll_back(self):
        assert not self.db.in_atomic_block

    def locked(self, lock, block, body):
        if not block.runs_elsewhere:
            return hold(lock, block.is_decorated, self.db, body)
        return async_to_sync(hold_async)(lock, block.is_decorated, self.db, sync_to_async(body))

    def execute(self, sql):
        with self.db.cursor() as cursor:
            cursor.execute(sql)

    def scalar(self, sql):
        with self.db.cursor() as cursor:
            cursor.execute(sql)
            return cursor.fetchone()[0]

    def load(self, key):
        return self.account.objects.using(self.alias).get(pk=key)

    def add_one(self, account, column):
        super().add_one(account, column)
        account.save(update_fields=[column])

    def add_one_in_sql(self, account):
        account.balance = models.F("balance") + 1
        account.save(update_fields=["balance"])

    def flush(self):
        pass

    def insert(self):
        self.entry.objects.using(self.alias).create()

    def insert_with_listener(self, listener):
        """Sends the signals itself, because `bulk_create` sends none."""

        def receiver(**_):
            listener()

        [entry] = self.entry.objects.using(self.alias).bulk_create([self.entry()])
        models.signals.pre_save.send(self.entry, instance=entry)

        models.signals.post_save.connect(receiver, self.entry)
        try:
            models.signals.post_save.send(self.entry, instance=entry, created=True)
        finally:
            models.signals.post_save.disconnect(receiver, self.entry)

    close = roll_back


def configure_django(url):
    import psycopg
    import pymysql

    pymysql.install_as_MySQLdb()
    backend = url.get_backend_name()
    database = {"ENGINE": f"django.db.backends.{backend}", "NAME": url.database}
    database |= {"HOST": url.host, "PORT": url.port, "USER": url.username, "PASSWORD": url.password}
    level = "repeatable read" if backend == "mysql" else psycopg.IsolationLevel.REPEATABLE_READ
    repeatable = database | {"OPTIONS": {"isolation_level": level}}

    django.conf.settings.configure(DATABASES={"default": database, "repeatable": repeatable})
    django.setup()

    class DjangoAccount(models.Model):
        id = models.CharField(primary_key=True, max_length=8)
        balance = models.IntegerField()
        visits = models.IntegerField()

        class Meta:
            app_label = "generated"
            db_table = Account.__tablename__

    class DjangoEntry(models.Model):
        id = models.AutoField(primary_key=True)

        class Meta:
            app_label = "generated"
            db_table = Entry.__tablename__

    WithDjango.account = DjangoAccount
    WithDjango.entry = DjangoEntry
