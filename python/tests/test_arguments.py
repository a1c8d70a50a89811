import math
import pickle
from datetime import timedelta, timezone

import pytest

import simba_lease as simba


@pytest.mark.parametrize(
    ("call", "error", "text"),
    [
        (lambda _: simba.Client("oracle://app:hunter2@db"), ValueError, "oracle"),
        (lambda _: simba.Client("memory:", lease=0), ValueError, "lease"),
        (lambda _: simba.Client("memory:", lease="15s"), TypeError, "'15s' is not a duration"),
        (lambda _: simba.Client("memory:", node="a b"), ValueError, "a b"),
        (lambda client: client.lock("a b"), ValueError, "a b"),
        (lambda client: client.lock("a", wait=-1), ValueError, "-1 is not a duration"),
        (lambda client: client.lock("a", wait=math.nan), ValueError, "nan is not a duration"),
        (lambda client: client.lock("a", key=None), TypeError, "None is not a key"),
        (lambda client: client.semaphore("a", 0).__enter__(), ValueError, "0"),
        (lambda client: client.schedule("a"), ValueError, "exactly one of"),
        (lambda client: client.schedule("a", every=1, cron="* * * * *"), ValueError, "exactly one of"),
        (lambda client: client.schedule("a", every=1, tz="UTC"), ValueError, "only to cron="),
        (lambda client: client.schedule("a", cron="0 3 * * *", tz="Europe/Berln"), ValueError, "Berlin"),
        (lambda client: client.schedule("a", every=1, missed="all"), ValueError, "once, skip"),
        (lambda client: client.schedule("a", every=1)(lambda: None), TypeError, "one argument"),
        (lambda client: client.schedule("a", every=1, max_restarts=3), ValueError, "at_least_once"),
        (lambda client: client.schedule("a", every=1, timeout=0), ValueError, "timeout=0"),
        (lambda client: client.schedule("a", cron="@daily", tz=timezone.max), ValueError, "ZoneInfo"),
        (lambda client: client.schedule(print), TypeError, "is the name"),
        (lambda client: client.lead("a", lambda _: (yield)), TypeError, "generator"),
        (lambda client: client.join("a", 0, lambda _: None), ValueError, "0 partitions"),
    ],
)
def test_a_wrong_argument_is_named_at_once(call, error, text):
    with simba.Client("memory:") as client, pytest.raises(error, match=text) as raised:
        call(client)
    assert "hunter2" not in str(raised.value)


def test_the_url_defaults_to_the_environment(monkeypatch):
    monkeypatch.delenv("SIMBA_URL", raising=False)
    with pytest.raises(ValueError, match="SIMBA_URL"):
        simba.Client()
    monkeypatch.setenv("SIMBA_URL", "memory:")
    with simba.Client(lease=timedelta(minutes=5)) as client, client.lock("a", wait=math.inf) as term:
        assert 15 < term.remaining < 300


def test_a_store_that_is_down_is_not_a_busy_lock():
    import socket

    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        with simba.Client(f"redis://127.0.0.1:{closed.getsockname()[1]}", lease=1) as client:
            for wait in (0, 0.2):
                with pytest.raises(simba.StoreDown), client.lock("a", wait=wait):
                    pass
            with pytest.raises(simba.StoreDown):
                client.ready(0.1)


def test_a_closed_client_stays_closed():
    with simba.Client("memory:") as client:
        pass
    with pytest.raises(simba.Closed), client.lock("a"):
        pass


def test_exceptions_survive_a_task_queue():
    busy = pickle.loads(pickle.dumps(simba.Busy("held", ("a", "host", 7, 3, None))))
    assert (str(busy), busy.holder.pid) == ("held", 7)
    assert pickle.loads(pickle.dumps(simba.Lost("lost", "a", 3, "taken_over"))).reason == "taken_over"


def test_a_panic_becomes_an_exception():
    # The library asserts that this term does not belong to a client.
    with simba.Client("memory:") as client, client.lock("a") as term:
        with pytest.raises(simba.SimbaError, match="panicked"):
            simba.testing.lose(term)
        assert term.is_valid
