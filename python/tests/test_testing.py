import asyncio
import logging
import threading
from datetime import UTC, datetime
from unittest.mock import Mock

import pytest
from conftest import TIMEOUT, until

import simba_lease as simba


def test_a_cluster_expires_a_term_and_another_client_gets_the_lock():
    with simba.testing.Cluster() as cluster:
        a, b = cluster.client("a"), cluster.client("b")
        with pytest.raises(simba.Lost) as lost, a.lock("job", key=7) as old:
            cluster.expire(old)
            assert not old.is_valid and not old
        assert (lost.value.token, lost.value.reason) == (old.token, "taken_over")
        with b.lock("job", key=7) as new:
            assert new.token > old.token
        with pytest.raises(ValueError, match="not a term of this cluster"):
            cluster.expire(simba.testing.term())


def test_an_existing_client_joins_a_cluster_and_returns_to_its_store():
    own, runs = simba.Client("memory:", node="app"), []
    own.schedule("nightly", cron="0 0 1 1 *")(runs.append)
    lock = own.lock("job", wait=0)
    with simba.testing.Cluster() as cluster, cluster.client().lock("job"), cluster.attach(own):
        with pytest.raises(simba.Busy), lock:
            pass
        own.trigger("nightly", wait=True, timeout=TIMEOUT)
        assert cluster.client().leader("nightly").node == "app" and runs
    with own, own.lock("job") as term:
        assert term.token == 1


def test_an_outage_fails_calls_and_ends_terms_at_their_deadline():
    with simba.testing.Cluster() as cluster:
        a, b = cluster.client(), cluster.client(lease=1)
        for _ in range(2):
            with cluster.outage(), pytest.raises(simba.StoreDown), a.lock("job", wait=0):
                pass
            with a.lock("job", wait=TIMEOUT):
                pass
        with pytest.raises(simba.Lost), b.lock("job") as old, cluster.outage(b), a.lock("job"):
            assert not old.is_valid


def test_the_blocks_own_exception_mentions_the_loss():
    with simba.testing.Cluster() as cluster:
        with pytest.raises(KeyError) as raised, cluster.client().lock("job") as term:
            cluster.expire(term)
            raise KeyError
        assert "was lost" in raised.value.__notes__[0]


def test_a_loss_and_a_cancellation_at_once_stay_a_cancellation():
    async def hold(cluster):
        async with cluster.async_client().lock("job") as term:
            cluster.expire(term)
            asyncio.current_task().cancel()
            await asyncio.Event().wait()

    with simba.testing.Cluster() as cluster, pytest.raises(asyncio.CancelledError):
        asyncio.run(hold(cluster))


def test_a_loss_without_an_await_leaves_no_cancellation_behind():
    async def main(cluster):
        with pytest.raises(simba.Lost):
            async with cluster.async_client().lock("job") as term:
                with pytest.raises(RuntimeError, match=r"asyncio\.sleep"):
                    term.sleep(1)
                cluster.expire(term)
        await asyncio.sleep(0.05)
        assert asyncio.current_task().cancelling() == 0

    with simba.testing.Cluster() as cluster:
        asyncio.run(main(cluster))


def test_arguments_for_single_functions():
    old, term = simba.testing.term(), simba.testing.term()
    term.sleep(0.01)
    with pytest.raises(simba.Lost) as short:
        term.ensure_valid(10**10)
    assert old.token < term.token and short.value.reason is None
    simba.testing.lose(term)
    with pytest.raises(simba.Lost):
        term.sleep(3600)
    noon = datetime(2030, 1, 1, 12, tzinfo=UTC)
    assert simba.testing.tick(noon).planned == noon
    assert sum(simba.testing.partition(index, 4).holds("ada") for index in range(4)) == 1


def test_the_log_goes_to_logging(caplog):
    caplog.set_level(logging.DEBUG, "simba_lease")
    with simba.testing.Cluster() as cluster:
        with pytest.raises(simba.Lost), cluster.client("a").lock("logged") as term:
            cluster.expire(term)

        def level(text):
            messages = ((r.levelname, r.getMessage()) for r in caplog.records)
            return next(
                (level for level, message in messages if text in message and "logged" in message), None
            )

        assert until(lambda: level("lost the lease")) == "WARNING"
        assert level("elected") == "DEBUG"


def test_a_django_transaction_keeps_a_lock_without_simbas_app():
    import django
    from django.conf import settings
    from django.db import connection, transaction

    settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}})
    django.setup()
    connection.cursor().execute("create table entry (id integer)")

    with simba.Client("memory:") as client:
        with transaction.atomic():
            with client.lock("a") as term:
                connection.cursor().execute("insert into entry values (1)")
            assert term.is_valid
        assert not term.is_valid


def test_tokens_rise_from_one_store_of_a_test_to_the_next():
    own = simba.Client("memory:")
    tokens = []

    def lock():
        with own.lock("account", key=1) as term:
            tokens.append(term.token)

    for _ in range(2):
        lock()
        with simba.testing.Cluster() as cluster:
            cluster.attach(own)
            lock()
        tokens.append(simba.testing.term().token)

    tokens.append(tokens[-1] + 1000)
    simba.testing.raise_tokens(tokens[-1])
    lock()
    assert tokens == sorted(set(tokens))


@pytest.mark.parametrize("error", [simba.Busy, simba.Lost, simba.Stale])
def test_a_mock_raises_an_exception_by_its_class(error):
    with pytest.raises(error):
        Mock(side_effect=error)()


def test_a_snapshot_follows_the_session_and_its_elections():
    with simba.testing.Cluster() as cluster:
        leader, standby = cluster.client("a"), cluster.client("b")
        terms = []
        for client in leader, standby:
            client.lead("job", lambda term: terms.append(term) or term.wait())
            until(lambda: terms)

        snapshot = until(lambda: (now := leader.snapshot()).status == "live" and now)
        assert snapshot.node == "a" and snapshot.session_id and snapshot.remaining > 0
        assert snapshot.elections == {"job": simba.ElectionView("leader", True, terms[0].token)}
        waiting = until(lambda: standby.snapshot().elections)
        assert waiting == {"job": simba.ElectionView("candidate", False, None)}

        with cluster.outage(leader):
            until(lambda: leader.snapshot().status == "suspended")

        leader.close()
        assert leader.snapshot() == simba.Snapshot("a", "closed", None, 0, {})


@pytest.mark.parametrize("kind", ["client", "async_client"])
@pytest.mark.parametrize("grace", [0, 600])
def test_a_client_of_a_cluster_takes_a_grace_period(kind, grace):
    async def main(client):
        seen = []

        @client.schedule("job", every=0.05)
        def job(tick):
            client.unschedule("job")
            tick.term.wait(0.2 if grace else None)
            seen.append(tick.term.is_valid)

        client.start()
        return await asyncio.to_thread(until, lambda: seen)

    with simba.testing.Cluster() as cluster:
        assert asyncio.run(main(getattr(cluster, kind)(grace=grace))) == [bool(grace)]


def test_a_close_lets_a_run_finish_by_default():
    started, closing, seen = threading.Event(), threading.Event(), []

    with simba.testing.Cluster() as cluster:
        client = cluster.client()

        @client.schedule("job", every=0.05)
        def job(tick):
            started.set()
            closing.wait(TIMEOUT)
            tick.term.wait(0.2)
            seen.append(tick.term.is_valid)

        client.start()
        assert started.wait(TIMEOUT)
        closing.set()
        client.close()

    assert seen == [True]


def test_the_end_of_a_cluster_interrupts_a_run_despite_its_grace_period(caplog):
    terms = []

    with simba.testing.Cluster() as cluster:
        client = cluster.client(grace=600)

        @client.schedule("job", every=0.05)
        def job(tick):
            terms.append(tick.term)
            tick.term.wait()

        client.start()
        until(lambda: terms)

    until(lambda: "error=interrupted" in caplog.text)
    assert not terms[0].is_valid
