"""Jobs and leaders continue while the program does, and do not keep it alive."""

import subprocess

import pytest
from conftest import PATIENCE

HEAD = """
import asyncio, threading
from concurrent.futures import ThreadPoolExecutor
import simba_lease

client = simba_lease.Client("memory:", lease=300)
pool = ThreadPoolExecutor(2)
begun, exiting = threading.Event(), threading.Event()
threading._register_atexit(exiting.set)
"""


def output(script, code):
    process = script(code, first=HEAD, stderr=subprocess.PIPE)
    lines, errors = process.communicate(timeout=PATIENCE)
    assert process.returncode == 0 and "Traceback" not in errors, errors
    return lines.split()


CONSUMERS = {
    "a plain thread": "threading.Thread(target=consume).start()",
    "a new pool": "ThreadPoolExecutor().submit(consume)",
    "a thread that a job has started": "pool.submit(consume)",
    "a queue": "ThreadPoolExecutor(1).map(lambda call: call(), [exiting.wait, *[int] * 1000, consume])",
    "a slow initializer": "ThreadPoolExecutor(initializer=time.sleep, initargs=[1.5]).submit(consume)",
    "a call with the term of a lock": "pool.submit(consume, client.lock('a').acquire())",
    "a thread of a call": "ThreadPoolExecutor().submit(lambda: exiting.wait() and later.start())",
}


@pytest.mark.parametrize("consumer", CONSUMERS)
def test_jobs_and_leaders_continue_after_the_main_thread(script, consumer):
    code = f"""
        runs, terms = [], []

        @client.schedule("job", every=0.05)
        def job(tick):
            if not begun.is_set():
                pool.submit(int).result()
                begun.set()
            exiting.wait()
            runs.append(tick.token)

        def consume(*_):
            enough = len(runs) + 5
            while len(runs) < enough and not client.is_shutting_down:
                time.sleep(0.01)
            print(len(runs) >= enough, len(set(runs)), terms[0].is_valid)

        later = threading.Thread(target=consume)
        client.start()
        client.lead("leader", lambda term: terms.append(term) or term.wait())
        while not (terms and begun.is_set()):
            time.sleep(0.01)
        {CONSUMERS[consumer]}
    """
    assert output(script, code) == ["True", "1", "True"]


def test_a_run_still_has_its_pools_when_the_last_call_of_the_program_has_returned(script):
    code = """
        @client.schedule("job", every=0.05)
        def job(tick):
            begun.set()
            while tick.term.is_valid:
                pool.submit(time.sleep, 0.05).result()
            pool.submit(print, "finished").result()

        client.start()
        begun.wait()
        pool.submit(lambda: exiting.wait() and time.sleep(0.3))
    """
    assert output(script, code) == ["finished"]


WORK = {
    "a tick": "client.schedule('job', every=0.05)(lambda t: pool.submit(lambda: step(t.term)).result())",
    "a term": "client.lead('leader', lambda term: pool.submit(step, term).result())",
    "a partition": "client.join('group', 1, lambda part: pool.submit(lambda: step(part.term)).result())",
    "a context": "client.lead('leader', lambda term: asyncio.to_thread(lambda all: step(*all), [term]))",
}


@pytest.mark.parametrize("work", WORK)
def test_a_call_that_waits_for_the_end_of_its_term_does_not_prevent_the_exit(script, work):
    code = f"""
        def step(term):
            begun.set()
            term.wait()
            print("ended")

        pool.submit(int).result()
        client.schedule("idle", cron="0 0 1 1 *")(id)
        client.start()
        {WORK[work]}
        begun.wait()
    """
    assert output(script, code) == ["ended"]


def test_a_forked_child_does_not_wait_for_the_calls_of_its_parent(script):
    code = """
        pool.map(begun.wait, [None] * 3)
        if os.fork():
            print(os.wait()[1])
            begun.set()
        else:
            own = ThreadPoolExecutor()
            own.submit(int).result()
            client.schedule("job", every=0.05)(id)
            client.start()
    """
    assert output(script, code) == ["0"]


def test_a_later_call_that_outlives_the_jobs_is_reported(script):
    code = """
        def work(term):
            begun.set()
            term.wait()
            late = pool.submit(input)
            while not late.running():
                time.sleep(0.01)

        client.schedule("idle", cron="0 0 1 1 *")(id)
        client.start()
        client.lead("leader", work)
        begun.wait()
    """
    process = script(code, first=HEAD, stderr=subprocess.PIPE)
    assert "the jobs have stopped" in process.stderr.readline()
