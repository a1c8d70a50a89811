"""A slow transaction keeps its lock, and a deadlock has one victim."""

import asyncio
import gc
import re
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext

import pytest
import sqlalchemy as sa
from conftest import TIMEOUT, until
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.orm import Session
from test_fencing import engine  # noqa: F401
from test_transactions import Bank, bank, db, elsewhere, fresh_reads  # noqa: F401

import simba_lease as simba

# ruff: noqa: F811


def shorten(client, lease):
    """Stands for the lease duration, without a session that a busy machine could lose."""
    client._session().locks.lease = lease


def needs_rows(bank):
    if bank.engine.name == "sqlite":
        pytest.skip("one transaction locks the whole database")


def async_engine(engine):
    driver = {"pymysql": "aiomysql", "pysqlite": "aiosqlite"}.get(engine.driver, engine.driver)
    return create_async_engine(engine.url.set(drivername=f"{engine.name}+{driver}"), poolclass=sa.NullPool)


def outcomes(*requests):
    """Runs them concurrently, and returns the exception of each."""
    with ThreadPoolExecutor(len(requests)) as pool:
        return [future.exception(TIMEOUT) for future in [pool.submit(request) for request in requests]]


def test_a_slow_transaction_keeps_its_lock_with_one_warning(bank, db, caplog):
    shorten(bank.client, 0.05)
    for key in "ab":
        with bank.lock(key) as term:
            bank.increment(db, key)

    until(lambda: "keeps it until it commits" in caplog.text)
    assert not term.wait(1) and bank.lock().locked()

    db.commit()
    assert bank.balance() == 1 and not bank.lock().locked()
    assert caplog.text.count("keeps it until it commits") == 1


def test_a_slow_statement_is_no_deadlock(bank, db):
    needs_rows(bank)
    shorten(bank.client, 0.05)
    bank.deposit(db)

    db.execute(sa.select(sa.func.sleep(0.3) if bank.engine.name == "mysql" else sa.func.pg_sleep(0.3)))
    db.commit()
    assert bank.balance() == 1


def test_a_dropped_session_frees_its_lock_in_an_idle_program(bank):
    shorten(bank.client, 0.05)
    thresholds = gc.get_threshold()
    gc.set_threshold(0)

    try:
        session = Session(bank.engine)
        session.info["cycle"] = session
        term = bank.deposit(session)
        del session
        assert term.wait(TIMEOUT)
    finally:
        gc.set_threshold(*thresholds)


@pytest.mark.parametrize("error", [ValueError, asyncio.CancelledError])
def test_a_session_that_a_failed_task_has_dropped_frees_its_lock(bank, error):
    terms = []

    async def request():
        session = Session(bank.engine)
        async with bank.lock() as term:
            bank.increment(session)
        terms.append(term)
        raise error

    async def main():
        await asyncio.gather(request(), return_exceptions=True)

    asyncio.run(main())
    gc.collect()
    assert terms[0].wait(TIMEOUT)


@pytest.mark.parametrize("way", ["block", "call", "async"])
def test_of_two_transactions_that_lock_in_opposite_orders_one_commits(bank, fresh_reads, way):
    needs_rows(bank)
    both = threading.Barrier(2)

    def request(client, keys):
        with Session(fresh_reads) as session, session.begin():
            for key in keys:
                lock = client.lock("account", key=key)
                if way == "call":
                    lock.hold_until_commit(session)

                with lock if way == "block" else nullcontext():
                    bank.increment(session, key)
                if key == keys[0]:
                    both.wait(TIMEOUT)

    async def request_async(client, keys):
        async with AsyncSession(async_engine(bank.engine)) as session, session.begin():
            for key in keys:
                async with client.lock("account", key=key):
                    await session.run_sync(bank.increment, key)
                if key == keys[0]:
                    both.wait(TIMEOUT)

    def on_a_host(keys):
        client = bank.cluster.client()
        shorten(client, 4)
        return lambda: asyncio.run(request_async(client, keys)) if way == "async" else request(client, keys)

    first, second = outcomes(on_a_host("ab"), on_a_host("ba"))
    assert first is None and isinstance(second, simba.Deadlock) and "lock_all" in str(second)
    assert re.search(
        "for 'account' with the key 'a' .* keeps the lock 'account' with the key 'b'", str(second)
    )
    assert [bank.balance(key) for key in "ab"] == [1, 1]


@pytest.mark.parametrize("way", ["statement", "after a savepoint", "async"])
def test_of_a_kept_lock_and_a_row_that_wait_for_each_other_one_commits(bank, fresh_reads, way):
    needs_rows(bank)
    shorten(bank.client, 0.2)
    both = threading.Barrier(2)

    def wait_for_row(session):
        if bank.engine.name == "mysql":
            session.execute(sa.text("set innodb_lock_wait_timeout = 1"))

        if way == "after a savepoint":
            savepoint = session.begin_nested()
            bank.increment(session, "c")
            savepoint.rollback()

        both.wait(TIMEOUT)
        bank.increment(session, "b")

    def lock_first(session):
        bank.deposit(session)
        wait_for_row(session)

    def row_first(session):
        bank.increment(session, "b")
        both.wait(TIMEOUT)
        with bank.cluster.client().lock("account", key="a"):
            bank.increment(session, "a")

    def request(steps):
        with Session(fresh_reads) as session, session.begin():
            steps(session)

    async def request_async():
        async with AsyncSession(async_engine(bank.engine)) as session, session.begin():
            async with bank.lock():
                await session.run_sync(bank.increment, "a")
            await session.run_sync(wait_for_row)

    keeper = (lambda: asyncio.run(request_async())) if way == "async" else lambda: request(lock_first)
    first, second = outcomes(keeper, lambda: request(row_first))

    assert isinstance(first, simba.Deadlock) and isinstance(first.__cause__, sa.exc.DBAPIError)
    assert second is None and [bank.balance(key) for key in "ab"] == [1, 1]


def test_the_programs_own_limit_for_rows_stays(bank, db):
    if bank.engine.name != "postgresql":
        pytest.skip("Simba sets no limit")

    def limit():
        return db.scalar(sa.select(sa.func.current_setting("lock_timeout")))

    bank.deposit(db)
    assert limit() != "0"
    db.commit()
    assert limit() == "0"

    db.execute(sa.text("set local lock_timeout = '7ms'"))
    bank.deposit(db)
    with bank.engine.begin() as other, pytest.raises(sa.exc.OperationalError, match="lock timeout"):
        bank.increment(other, "b")
        bank.increment(db, "b")


def test_the_limit_for_rows_skips_the_hooks_of_sqlalchemy(bank: Bank, fresh_reads: sa.Engine) -> None:
    statements: list[str] = []
    sa.event.listen(fresh_reads, "before_cursor_execute", lambda *event: statements.append(event[2]))

    with fresh_reads.begin() as db:
        bank.deposit(db)
        assert statements
        statements.clear()
    assert not statements


@pytest.mark.parametrize("step", ["statement", "commit"])
def test_a_connection_that_breaks_before_the_limit_for_rows_is_invalidated(
    bank: Bank, db: Session | sa.Connection, step: str
) -> None:
    if bank.engine.name != "postgresql":
        pytest.skip("Simba sets no limit")

    backend = db.scalar(sa.select(sa.func.pg_backend_pid()))
    term = bank.deposit(db)
    with bank.engine.connect() as other:
        assert other.scalar(sa.text(f"select pg_terminate_backend({backend}, {TIMEOUT * 1000})"))

    with pytest.raises(sa.exc.OperationalError) as raised:
        db.commit() if step == "commit" else bank.increment(db)
    assert raised.value.connection_invalidated

    db.rollback()
    assert not term.is_valid and bank.balance() == 0


def test_the_limit_for_rows_is_no_write_of_a_block_that_reads(bank, db):
    bank.deposit(db)
    with bank.lock("b") as term:
        db.scalar(sa.select(bank.table.c.balance))
    assert not term.is_valid


@pytest.mark.parametrize("keeps", ["nothing", "a lock, with wait="])
def test_other_waits_have_no_limit(bank, db, keeps):
    shorten(bank.client, 0.05)
    if keeps != "nothing":
        bank.deposit(db, "b")

    rival = bank.cluster.client().lock("account", key="a")
    rival.acquire()
    threading.Timer(0.5, rival.release).start()

    bank.deposit(db, wait=None if keeps == "nothing" else TIMEOUT)
    db.commit()
    assert bank.balance() == 1


def test_waiters_that_occupy_the_threads_which_a_commit_needs_give_up(bank, db):
    def wait():
        with bank.lock(wait=None):
            pass

    shorten(bank.client, 0.05)
    bank.deposit(db)

    # More than have a private notifier.
    with ThreadPoolExecutor(12) as pool:
        waiters = [pool.submit(wait) for _ in range(12)]
        pool.submit(db.commit).result(TIMEOUT)

    errors = [waiter.exception() for waiter in waiters if waiter.exception()]
    assert errors and all(isinstance(error, simba.Deadlock) for error in errors)
    assert bank.balance() == 1


@pytest.mark.parametrize("end", ["commit", "rollback", "close"])
@pytest.mark.parametrize("has_statement", [False, True])
def test_a_plain_call_holds_the_lock_until_the_transaction_ends(bank, db, end, has_statement):
    term = bank.lock().hold_until_commit(db)
    assert bank.lock().hold_until_commit(db).token == term.token
    if has_statement:
        bank.increment(db)
    assert term.is_valid and bank.lock().locked()

    elsewhere(getattr(db, end))
    assert not bank.lock().locked() and bank.balance() == (has_statement and end == "commit")


@pytest.mark.parametrize("is_async_client", [False, True])
def test_a_coroutine_holds_all_keys_until_its_commit(bank, is_async_client):
    async def request():
        client = bank.cluster.async_client() if is_async_client else bank.client
        async with AsyncSession(async_engine(bank.engine)) as session:
            terms = await client.lock_all("account", ["a", "b"]).hold_until_commit_async(session)
            await session.run_sync(bank.increment)
            assert terms["a"].is_valid and terms["b"].is_valid

            await session.commit()
            assert not terms["a"].is_valid

    asyncio.run(request())
    assert bank.balance() == 1


def test_a_loss_fails_the_commit_even_if_the_call_was_in_a_savepoint(bank, db):
    bank.increment(db, "b")
    savepoint = db.begin_nested()
    term = bank.lock().hold_until_commit(db)
    savepoint.rollback()

    bank.increment(db)
    bank.cluster.expire(term)
    with pytest.raises(simba.Lost, match="rolled back"):
        db.commit()


def test_a_plain_call_needs_a_transaction(bank):
    with bank.engine.connect().execution_options(isolation_level="AUTOCOMMIT") as db:
        for transaction, error in (db, simba.FenceError), (None, TypeError), (db.connection, TypeError):
            with pytest.raises(error):
                bank.lock().hold_until_commit(transaction)
    assert not bank.lock().locked()


@pytest.mark.parametrize("reads_first", [False, True])
def test_a_plain_call_refuses_a_snapshot_from_before_it(bank, reads_first):
    needs_rows(bank)
    refusal = pytest.raises(simba.FenceError, match="READ COMMITTED") if reads_first else nullcontext()

    with Session(bank.engine.execution_options(isolation_level="REPEATABLE READ")) as db, refusal:
        if reads_first:
            db.scalar(sa.select(bank.table.c.balance))
        bank.lock().hold_until_commit(db)

        db.scalar(sa.select(bank.table.c.balance))
        db.execute(bank.table.insert().values(id="d"))
        db.commit()
