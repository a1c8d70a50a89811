"""What a shutdown leaves to runs that are claimed or in progress, and to leaders that save their state."""

import asyncio
import subprocess
import threading

import pytest
from conftest import TIMEOUT, TIMING, until

import simba_lease as simba


@pytest.fixture
def store(tmp_path):
    return f"sqlite:{tmp_path / 'grace.db'}"


def outcomes(store):
    with simba.Client(store, **TIMING) as client:
        runs = client.history("job") if client.jobs() else []
    return [run.outcome for run in runs if run.outcome != "missed"]


@pytest.mark.filterwarnings("ignore:this call blocks")
@pytest.mark.parametrize("is_async", [False, True])
def test_a_claimed_run_that_waits_for_the_event_loop_is_called_in_its_term(store, is_async):
    calls = []

    def job(tick):
        calls.append(tick.term.is_valid)

    async def async_job(tick):
        job(tick)

    async def main():
        async with simba.AsyncClient(store, **TIMING) as client:
            client.schedule("job", every=0.05)(async_job if is_async else job)
            until(lambda: outcomes(store) == ["running"])

    asyncio.run(main())
    assert calls == [True] and outcomes(store) == ["succeeded"]


@pytest.mark.parametrize(("grace", "outcome"), [(0, "interrupted"), (0.2, "interrupted"), (600, "succeeded")])
def test_in_a_run_the_flag_of_a_shutdown_is_a_check_of_its_term(store, grace, outcome):
    client = simba.Client(store, grace=grace, **TIMING)
    seen = []

    @client.schedule("job", every=0.05)
    def job(tick):
        client.close()
        if outcome == "interrupted":
            until(lambda: client.is_shutting_down)
        seen.append(client.is_shutting_down)

    client.run()
    assert seen == [outcome == "interrupted"] and outcomes(store) == [outcome]


def test_an_event_loop_that_ends_in_the_grace_period_interrupts_its_run(store):
    client = simba.AsyncClient(store, grace=600, **TIMING)

    async def main():
        begun = asyncio.Event()

        @client.schedule("job", every=0.05)
        async def job(tick):
            await client.close()
            begun.set()
            await asyncio.Event().wait()

        client.start()
        await begun.wait()

    asyncio.run(main())
    asyncio.run(client.close())
    assert outcomes(store) == ["interrupted"]


def test_a_leader_saves_under_a_lock_at_a_close():
    begun = threading.Event()
    saved = []

    def work(term):
        begun.set()
        until(lambda: not term.is_valid)
        with client.lock("state") as lock:
            saved.append(lock.is_valid)

    with simba.Client("memory:", **TIMING) as client:
        client.lead("counter", work)
        assert begun.wait(TIMEOUT)
    assert saved == [True]


@pytest.mark.parametrize("handler", ["signal.SIG_DFL", "lambda *_: sys.exit()"])
def test_more_sigterms_do_not_end_the_grace_period(script, handler):
    code = f"""
        signal.signal(signal.SIGTERM, {handler})
        client = simba.Client("memory:", lease=300, grace=600)
        client.shutdown_on_signal()

        @client.schedule_each("bills", lambda: dict(acme=dict(every=0.05)), refresh=0.05)
        def job(tick):
            for _ in range(3):
                os.kill(os.getpid(), signal.SIGTERM)
                tick.term.sleep(0.6)
            print("finished")

        client.run()
    """
    process = script(code, first="import signal", stderr=subprocess.PIPE)
    assert process.communicate(timeout=TIMEOUT) == ("finished\n", "")
    assert process.returncode == 0
