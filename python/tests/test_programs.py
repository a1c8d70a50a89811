"""Generates small programs that book deposits under locks, disturbs them, and checks five invariants.

1. A deposit whose commit returned is never lost. One that has read too early may be refused instead, and
   an old object only if a rival has changed its row since.
2. A deposit that was rejected, or whose commit raised, is never stored.
3. An owner without a rival or a loss never fails. Without an `idle_timeout`, however slow it is.
4. Nobody waits for their own lock, also not through a rival that waits for their row.
5. Simba's hooks never make the application's own signals and listeners fail.

A "rival" acts between two steps of the owner. A "waiter" runs on its own thread, and waits for the lock and
the row, so a failure with a waiter may need several runs of its seed. Only leases in memory are taken over.
This file configures Django, and so needs a process of its own.
"""

import asyncio
import os
import random
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, nullcontext
from dataclasses import replace
from itertools import cycle
from typing import NamedTuple

import django.db
import pytest
import sqlalchemy as sa
from asgiref.sync import async_to_sync
from conftest import TIMEOUT, TIMING, restart_limit, until
from hypothesis import HealthCheck, given, seed, settings
from hypothesis import strategies as st
from program_frameworks import (
    Base,
    WithAsyncSession,
    WithConnection,
    WithDjango,
    WithSession,
    WithTwoDatabases,
    configure_django,
    elsewhere,
)
from program_run import KEYS, Block, Program, Request, Run
from test_fencing import DRIVERS
from test_shutdown import Step

import simba_lease as simba
from simba_lease._native import MemoryStore
from simba_lease._process import Session

SEED = os.environ.get("SIMBA_PROGRAM_SEED")
PROGRAMS = int(os.environ.get("SIMBA_PROGRAMS", 30))
PROGRAMS_PER_SEED = 10
"""After that many, Hypothesis mostly repeats the blocks of earlier programs."""

LEVELS = "READ COMMITTED", "REPEATABLE READ"
STEPS = "before the lock", "before the read", "before the write", "after the write", "after the block"
EVENTS = (
    "rival",
    "waiter",
    "idle",
    "takeover, rival",
    "waiter, takeover",
    "idle, takeover, rival",
    "idle, waiter, takeover",
    "cancellation",
)
SHAPES = (
    "framework",
    "framework, which reads",
    "commits inside",
    "commits inside, then reads",
    "commits inside, then deposits",
)

RARELY = st.sampled_from([False, False, True])

BLOCKS = st.builds(
    Block,
    key=st.sampled_from(KEYS),
    protection=st.sampled_from(["nothing", "lease", "admit", "write", "late admit", "admit in a listener"]),
    wait=st.sampled_from([None, 0, TIMEOUT]),
    savepoint=st.sampled_from([None, None, "released", "rolled back"]),
    is_plain_call=RARELY,
    has_idle_timeout=RARELY,
    adds_in_sql=RARELY,
    own_statement=st.sampled_from([None, "another column", "another row"]),
    events=st.dictionaries(st.sampled_from(STEPS), st.sampled_from(EVENTS), max_size=3),
)
REQUESTS = st.builds(
    Request,
    # Half of the transactions are the framework's, which can have several blocks.
    shape=st.sampled_from(SHAPES[:2]) | st.sampled_from(SHAPES[2:]),
    blocks=st.lists(BLOCKS, min_size=1, max_size=3),
    loses_connection=st.sampled_from([False] * 9 + [True]),
)
GENERATED = st.builds(
    Program,
    isolation=st.sampled_from(LEVELS),
    store=st.sampled_from(["memory", "memory", "memory, with renewals", "database"]),
    lock=st.sampled_from(["name", "key", "semaphore"]),
    requests=st.lists(REQUESTS, min_size=1, max_size=3),
)


def with_old_objects(program, rivals):
    """Few of the others reach the write of an object that is older than a rival's deposit."""
    rivals = cycle(rivals)
    requests = []

    for request in program.requests:
        blocks = [
            replace(block, protection="nothing", events={"before the lock": next(rivals)})
            for block in request.blocks
        ]
        requests.append(Request("framework, which reads", blocks, loses_connection=False))

    return replace(program, isolation=LEVELS[0], keeps_instances=True, requests=requests)


OLD_OBJECTS = st.builds(
    with_old_objects, GENERATED, st.lists(st.sampled_from(["", "rival", "idle"]), min_size=1, max_size=4)
)


class Store(NamedTuple):
    owner: simba.Client
    rival: simba.Client
    memory: MemoryStore | None


@contextmanager
def store_of(kind):
    if kind == "database":
        memory = None
        owner, rival = (simba.Client(os.environ["STORE_URL"], retry_jitter=0.02, **TIMING) for _ in range(2))
    else:
        memory = MemoryStore()
        # Without renewals, nothing tells the owner of a loss.
        owner = in_memory(memory, renew=0.02 if kind == "memory, with renewals" else None)
        rival = in_memory(memory, renew=None)

    with owner, rival:
        owner.ready(TIMEOUT)
        rival.ready(TIMEOUT)
        yield Store(owner, rival, memory)


def in_memory(memory, renew):
    client = simba.Client("memory:", lease=3600, renew=renew, retry_jitter=0.02, min_backoff=0.01)
    client._connect = lambda: Session(memory.connect(client._settings, False), client._settings)
    return client


@pytest.fixture(scope="module")
def engines():
    """One for each isolation level."""
    scheme, rest = os.environ["STORE_URL"].split(":", 1)
    url = sa.make_url(f"{DRIVERS[scheme]}:{rest}")
    engines = {level: sa.create_engine(url, isolation_level=level, pool_size=10) for level in LEVELS}
    Base.metadata.create_all(engines[LEVELS[0]])
    configure_django(url)

    yield engines
    django.db.connections.close_all()
    Base.metadata.drop_all(engines[LEVELS[0]])


# The second lock is a blocking one.
@pytest.mark.filterwarnings("ignore:this call blocks")
@pytest.mark.parametrize(
    "framework", [WithSession, WithTwoDatabases, WithConnection, WithAsyncSession, WithDjango]
)
@pytest.mark.parametrize("is_fresh", [False, pytest.param(True, marks=pytest.mark.thorough)])
def test_a_program_keeps_the_invariants(engines, framework, is_fresh):
    number = int(SEED or (random.randrange(2**32) if is_fresh else 1))
    programs = 10 * PROGRAMS if is_fresh else PROGRAMS
    print(f"SIMBA_PROGRAM_SEED={number}")
    counts = Counter()

    def check(program):
        restart_limit()
        with store_of(program.store) as store:
            Run(program, framework, engines[program.isolation], store, counts).run()

    limits = settings(
        max_examples=PROGRAMS_PER_SEED,
        deadline=None,
        database=None,
        suppress_health_check=[HealthCheck.too_slow],
    )
    for generated, count in (GENERATED, programs), (OLD_OBJECTS, programs // 2):
        for first in range(0, count, PROGRAMS_PER_SEED):
            seeded = seed(f"{number} {first} {framework.__name__} {engines[LEVELS[0]].name}")
            seeded(limits(given(program=generated)(check)))()

    print(dict(counts))
    assert counts["rival's deposits"], "the rival never deposits"
    assert counts["refused requests"] < counts["requests"] / 2, "too few requests reach their commit"


def test_a_cancelled_block_that_ends_just_after_a_rollback_keeps_no_lock(engines, monkeypatch):
    """Generated programs rarely reach the moment before Django has restored autocommit."""
    db = django.db.connections["default"]
    set_autocommit = db.set_autocommit
    step = Step()

    async def request():
        async with store.owner.lock("account", transaction=django.db.connection):
            result = asyncio.get_running_loop().run_in_executor(pool, step)
            step.begun.wait()
            asyncio.current_task().cancel()
            await result

    def end_block_first(autocommit):
        assert locks.holds, "the block waits for its thread"
        step.may_end.set()
        until(lambda: not locks.holds)
        set_autocommit(autocommit)

    with store_of("memory") as store, ThreadPoolExecutor() as pool:
        locks = store.owner._session().locks
        with pytest.raises(asyncio.CancelledError), django.db.transaction.atomic():
            monkeypatch.setattr(db, "set_autocommit", end_block_first)
            async_to_sync(request)()

        kept = locks.kept_grants()
        # The close would wait for them.
        db.rollback()
        assert not kept


@pytest.mark.parametrize("reads_first", [False, True])
def test_an_old_snapshot_is_refused_under_async_to_sync_on_a_new_connection(engines, reads_first):
    """The coroutine has other connections than the thread that is in `atomic`."""
    entries = WithDjango.entry.objects.using("repeatable")

    async def handler():
        async with store.owner.lock("account"):
            await entries.acount()
            await entries.acreate()

    def request():
        with closing(django.db.connections["repeatable"]), django.db.transaction.atomic("repeatable"):
            if reads_first:
                entries.count()
            async_to_sync(handler)()
            assert store.owner.lock("account").locked()

    before = entries.count()
    refusal = pytest.raises(simba.FenceError, match="READ COMMITTED")
    with store_of("memory") as store, refusal if reads_first else nullcontext():
        elsewhere(request)
    assert entries.count() == before + (not reads_first)
