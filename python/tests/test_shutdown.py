"""The handover of work, the two steps of a shutdown, and the start after it."""

import asyncio
import signal
import subprocess
import threading

import anyio.to_thread
import pytest
from asgiref.sync import sync_to_async
from conftest import TIMEOUT, TIMING, until

import simba_lease as simba


async def in_subtask(step):
    async with asyncio.TaskGroup() as group:
        group.create_task(asyncio.to_thread(step))


async def in_executor(step):
    await asyncio.get_running_loop().run_in_executor(None, step)


WAYS = {
    "to_thread": asyncio.to_thread,
    "subtask": in_subtask,
    "executor": in_executor,
    "anyio": anyio.to_thread.run_sync,
    "anyio, abandoned": lambda step: anyio.to_thread.run_sync(step, abandon_on_cancel=True),
    "asgiref": lambda step: sync_to_async(step, thread_sensitive=False)(),
}


async def eventually(condition):
    async with asyncio.timeout(TIMEOUT):
        while not condition():
            await asyncio.sleep(0.01)


class Step:
    """Blocks until the test lets it go on."""

    def __init__(self):
        self.begun, self.may_end, self.ended = threading.Event(), threading.Event(), threading.Event()

    def __call__(self, *_):
        self.begun.set()
        self.may_end.wait(TIMEOUT)
        self.ended.set()


@pytest.mark.parametrize("way", WAYS)
def test_a_leader_keeps_its_lease_for_the_thread_of_its_cancelled_task(way):
    step, foreign = Step(), Step()

    async def work(term):
        await WAYS[way](step)

    async def main(cluster):
        client, other = cluster.async_client("a"), cluster.async_client("b")
        unrelated = asyncio.create_task(WAYS[way](foreign))
        leading = asyncio.create_task(client.lead("job", work))
        await eventually(step.begun.is_set)
        leading.cancel()
        await asyncio.wait([leading], timeout=0.3)
        holder = await other.leader("job")
        step.may_end.set()
        await asyncio.wait([leading])
        is_free, waited_for_all = await other.leader("job") is None, foreign.ended.is_set()
        foreign.may_end.set()
        await unrelated
        assert holder and is_free and step.ended.is_set() and not waited_for_all

    with simba.testing.Cluster() as cluster:
        asyncio.run(main(cluster))


@pytest.mark.parametrize("end", ["cancel", "close"])
@pytest.mark.parametrize("way", WAYS)
def test_a_cancelled_block_keeps_its_lock_for_its_thread(way, end):
    step = Step()

    async def main(cluster):
        client, other = cluster.async_client("a"), cluster.async_client("b")

        async def request():
            async with client.lock("job"):
                await WAYS[way](step)

        task = asyncio.create_task(request())
        await eventually(step.begun.is_set)
        ending = task.cancel() if end == "cancel" else asyncio.create_task(client.close())
        # Newer versions of AnyIO delay the cancellation until the thread returns.
        await asyncio.wait([task], timeout=0.3 if way == "anyio" else TIMEOUT)
        assert not step.ended.is_set() and (task.done() or way == "anyio")

        threading.Timer(0.2, step.may_end.set).start()
        async with other.lock("job"):
            assert ending and step.ended.is_set()
        with pytest.raises(asyncio.CancelledError if end == "cancel" else simba.Lost):
            await task

    with simba.testing.Cluster() as cluster:
        asyncio.run(main(cluster))


@pytest.mark.parametrize("kind", ["def", "async def", "async def in a Client"])
def test_a_close_lets_a_run_finish_with_its_locks(kind):
    step, done = Step(), []

    def blocking(tick):
        with client.lock("first") as term:
            step()
            with client.lock("second"):
                done.append((term.is_valid, tick.term.is_valid))

    async def awaiting(tick):
        async with client.lock("first") as term:
            step.begun.set()
            await eventually(step.may_end.is_set)
            async with client.lock("second"):
                done.append((term.is_valid, tick.term.is_valid))

    async def main():
        async with client:
            await eventually(step.begun.is_set)
            threading.Timer(0.3, step.may_end.set).start()

    client = (simba.Client if "Client" in kind else simba.AsyncClient)("memory:", **TIMING)
    client.schedule("job", every=0.05)(blocking if kind == "def" else awaiting)
    if "Client" in kind:
        with client:
            until(step.begun.is_set)
            threading.Timer(0.3, step.may_end.set).start()
    else:
        asyncio.run(main())
    assert done[0][0]


@pytest.mark.parametrize("end", ["loss", "deadline", "not graceful"])
def test_an_async_run_is_cancelled_when_its_lease_is_not_kept_for_it(end):
    async def main(cluster):
        client = cluster.async_client(lease=3 if end == "deadline" else 3600)
        terms, cancelled = asyncio.Queue(), asyncio.Event()

        @client.schedule("job", every=0.05, graceful=end != "not graceful")
        async def job(tick):
            terms.put_nowait(tick.term)
            try:
                await asyncio.Event().wait()
            finally:
                cancelled.set()

        client.start()
        term = await terms.get()
        if end == "loss":
            cluster.expire(term)
        else:
            await client.close()
        await asyncio.wait_for(cancelled.wait(), TIMEOUT)

    with simba.testing.Cluster() as cluster:
        asyncio.run(main(cluster))


def test_a_graceful_leader_finishes_its_step():
    async def main(cluster):
        client, steps = cluster.async_client(), []

        async def work(term):
            while term.is_valid:
                steps.append("begin")
                await eventually(lambda: not term.is_valid)
                await asyncio.sleep(0.1)
                steps.append("end")

        leading = asyncio.create_task(client.lead("job", work, graceful=True))
        await eventually(lambda: steps)
        await client.begin_shutdown()
        await leading
        assert steps == ["begin", "end"]

    with simba.testing.Cluster() as cluster:
        asyncio.run(main(cluster))


def test_the_first_step_hands_over_and_keeps_the_locks():
    with simba.testing.Cluster() as cluster:
        client = cluster.client()
        client.lead("job", lambda term: term.sleep(3600))
        until(lambda: client.leader("job"))
        with client.lock("held") as term:
            client.begin_shutdown()
            assert client.is_shutting_down and client.leader("job") is None
            with client.lock("new"):
                assert term.is_valid
        for call in client.start, lambda: client.lead("job", print):
            with pytest.raises(simba.Closed, match="shutting down"):
                call()


@pytest.mark.parametrize("end", ["close", "only the loop ends", "the loop is left"])
def test_an_async_client_starts_again_in_each_event_loop(end):
    client, loops = simba.AsyncClient("memory:", **TIMING), {}

    @client.schedule("job", cron="0 0 1 1 *")
    async def job(tick):
        loops[asyncio.get_running_loop()] = tick.token

    async def main():
        client.start()
        await client.trigger("job", wait=True, timeout=TIMEOUT)
        if end == "close":
            await client.close()

    with asyncio.Runner() as first:
        first.run(main()) if end == "the loop is left" else asyncio.run(main())
        asyncio.run(main())
    old, new = loops.values()
    assert old < new


def test_a_client_can_be_entered_again_but_run_does_not_undo_a_close():
    client, runs = simba.Client("memory:", **TIMING), []
    client.schedule("job", cron="0 0 1 1 *")(runs.append)
    for _ in range(2):
        with client:
            client.trigger("job", wait=True, timeout=TIMEOUT)
        with pytest.raises(simba.Closed):
            client.jobs()
    assert len(runs) == 2
    client.start()
    client.close()
    client.run()


@pytest.mark.parametrize(
    ("call", "text"),
    [
        (lambda client: client.lead("a b", print), "a b"),
        (lambda client: client.lead("a", lambda: None), "one argument"),
        (lambda client: client.join("a", 0, print), "0 partitions"),
    ],
)
def test_a_mistake_is_logged_although_nobody_awaits_its_task(caplog, call, text):
    async def main():
        async with simba.AsyncClient("memory:") as client:
            task = asyncio.create_task(call(client))
            await asyncio.wait([task])
            assert text in caplog.text and text in str(task.exception())

    asyncio.run(main())


def finishes(process, *lines, code=0):
    output, errors = process.communicate(timeout=TIMEOUT)
    assert (process.returncode, output.split(), errors) == (code, list(lines), "")


def finishes_interrupted(process):
    """The run has returned after its term, which is all that the log reports."""
    output, errors = process.communicate(timeout=TIMEOUT)
    assert (process.returncode, output.split()) == (0, ["finished"])
    assert "interrupted: returned after its term had ended" in errors and "Traceback" not in errors


def test_an_exit_lets_a_run_finish_that_uses_a_thread_pool(script):
    code = """
        import threading
        from concurrent.futures import ThreadPoolExecutor
        client, begun = simba.Client("memory:", lease=300, grace=0), threading.Event()

        @client.schedule("job", every=0.05)
        def job(tick):
            begun.set()
            while tick.term.is_valid:
                time.sleep(0.01)
            with ThreadPoolExecutor() as pool:
                pool.submit(print, "finished").result()

        client.start()
        begun.wait()
    """
    finishes_interrupted(script(code, stderr=subprocess.PIPE))


JOB = """
    client.shutdown_on_signal()

    @client.schedule("job", every=0.05)
    async def job(tick):
        print("begun")
        while tick.term.is_valid:
            await asyncio.sleep(0.01)
        await asyncio.sleep(0.1)
        print("finished")
"""
PROGRAMS = {
    "threads": f"""
    client = simba.Client("memory:", lease=300, grace=0){JOB}
    client.run()
    """,
    "asyncio": f"""
    client = simba.AsyncClient("memory:", lease=300, grace=0){JOB}
    asyncio.run(client.run())
    """,
    "a lock in the main thread": f"""
    client = simba.Client("memory:", lease=300, grace=0){JOB}
    with client.lock("a") as term:
        client.start()
        while not client.is_shutting_down or client.leader("job"):
            time.sleep(0.01)
        term.sleep(0.2)
    """,
    "a server with its own handler": f"""
    async def main():
        stop = asyncio.Event()
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop.set)
        client.shutdown_on_signal()
        async with client:
            await stop.wait()
            while await client.leader("job"):
                await asyncio.sleep(0.01)
            await asyncio.sleep(0.2)
            async with client.lock("request"):
                pass

    client = simba.AsyncClient("memory:", lease=300, grace=0){JOB}
    asyncio.run(main())
    """,
}


@pytest.mark.parametrize("program", PROGRAMS)
def test_sigterm_lets_the_work_finish(script, program):
    process = script(PROGRAMS[program], first="import asyncio, signal", stderr=subprocess.PIPE)
    assert process.stdout.readline() == "begun\n"
    process.terminate()
    finishes_interrupted(process)


def test_a_second_signal_and_a_signal_to_a_child_terminate(script):
    code = """
        client = simba.Client("memory:", lease=300)
        client.shutdown_on_signal()
        client.ready(120)
        if not (child := os.fork()):
            client.ready(120)
            signal.raise_signal(signal.SIGTERM)
            os._exit(0)
        print(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
        with client.lock("a"):
            signal.raise_signal(signal.SIGTERM)
            print("survived")
            time.sleep(0.6)
            signal.raise_signal(signal.SIGTERM)
    """
    first = "import signal, warnings; warnings.simplefilter('ignore', DeprecationWarning)"
    finishes(script(code, first=first, stderr=subprocess.PIPE), "-15", "survived", code=-signal.SIGTERM)


def test_run_returns_after_a_signal_that_does_not_interrupt_the_main_thread(script):
    process = script(
        """
        import signal, threading
        client = simba.Client()
        client.ready()
        client.shutdown_on_signal()
        threading.Timer(0.3, signal.raise_signal, [signal.SIGTERM]).start()
        client.run()
        """
    )
    assert process.wait(TIMEOUT) == 0
