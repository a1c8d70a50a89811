"""Jobs and leaders continue while the program does, and do not keep it alive."""

import subprocess

import pytest
from conftest import TIMEOUT

HEAD = """
import asyncio, threading
from concurrent.futures import ThreadPoolExecutor
import simba_lease

client = simba_lease.Client("memory:", lease=300, grace=0)
pool = ThreadPoolExecutor(2)
begun, exiting = threading.Event(), threading.Event()
threading._register_atexit(exiting.set)
"""

ADVICE = "`with client:` or `client.run()`"


def output(script, code):
    process = script(code, first=HEAD, stderr=subprocess.PIPE)
    lines, errors = process.communicate(timeout=TIMEOUT)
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


def test_the_exit_waits_for_a_call_whose_thread_the_pool_has_not_listed_yet(script):
    code = """
        def start_slowly(thread, start=threading.Thread.start):
            start(thread)
            if thread.name.startswith("ThreadPoolExecutor"):
                exiting.wait()
                time.sleep(0.3)

        def consume():
            begun.set()
            exiting.wait()
            time.sleep(0.6)
            print(client.is_shutting_down)

        threading.Thread.start = start_slowly
        client.schedule("job", every=0.05)(lambda tick: begun.is_set() or pool.submit(consume).result())
        client.start()
        begun.wait()
    """
    assert output(script, code) == ["False"]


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


# Simba cannot see the term in a list.
RELAYS = {
    "a job": "client.schedule('job', every=0.05)(lambda tick: pool.submit(relay, [tick.term]).result())",
    "a leader": "client.lead('leader', lambda term: pool.submit(relay, [term]).result())",
    "a partition": "client.join('group', 1, lambda part: pool.submit(relay, [part.term]).result())",
}


def crash(script, code):
    process = script(code, first=HEAD, stderr=subprocess.PIPE)
    lines, errors = process.communicate(timeout=TIMEOUT)
    assert process.returncode != 0 and errors.count("Traceback") == 1, errors
    assert errors.count("an uncaught exception") == errors.count(ADVICE) == 1, errors
    return lines.split()


@pytest.mark.parametrize("error", ["ConnectionError", "KeyboardInterrupt"])
@pytest.mark.parametrize("work", RELAYS)
def test_after_a_crash_a_call_keeps_no_work_running(script, work, error):
    code = f"""
        def relay(terms):
            begun.set()
            print(terms[0].wait())

        client.start()
        {RELAYS[work]}
        begun.wait()
        raise {error}
    """
    assert crash(script, code) == ["True"]


def test_after_a_crash_a_run_has_its_grace_period_and_a_call_its_locks(script):
    code = """
        client = simba.Client("memory:", lease=300, grace=300)

        def consume():
            leader.wait()
            with client.lock("a"):
                print("locked")

        @client.schedule("job", every=0.05)
        def job(tick):
            begun.set()
            consumer.result()
            tick.term.sleep(0.3)
            pool.submit(print, "finished").result()

        leader = client.lead("leader", simba.Term.wait)
        consumer = pool.submit(consume)
        client.start()
        begun.wait()
        raise ConnectionError
    """
    assert crash(script, code) == ["locked", "finished"]


@pytest.mark.parametrize("work", RELAYS)
def test_after_a_crash_a_plain_thread_keeps_the_work_until_it_ends(script, work):
    code = f"""
        def relay(terms):
            threading.Thread(target=consume, args=terms, daemon=False).start()
            begun.set()
            print(terms[0].wait())

        def consume(term):
            exiting.wait()
            print(term.wait(1.5))

        client.start()
        {RELAYS[work]}
        begun.wait()
        raise ConnectionError
    """
    assert crash(script, code) == ["False", "True"]


EXITS = {
    "a return": "pass",
    "an exit code": "sys.exit(3)",
    "a caught error": "import code; one = code.InteractiveInterpreter(); one.write = id; one.runcode('1/0')",
    "a plain thread": "threading.Thread(target=lambda: exiting.wait() and time.sleep(0.3)).start()",
}


@pytest.mark.parametrize("end", EXITS)
@pytest.mark.parametrize("work", ["a job", "a leader"])
def test_any_other_exit_waits_for_a_call_and_says_so_once(script, work, end):
    code = f"""
        def relay(terms):
            begun.set()
            input()
            print(terms[0].wait(1.2))

        client.start()
        {RELAYS[work].replace("pool.submit", "begun.is_set() or pool.submit")}
        begun.wait()
        {EXITS[end]}
    """
    # Without a grace period, the close that follows the call could end the term before the job returns.
    process = script(code, first=HEAD.replace(", grace=0", ""), stderr=subprocess.PIPE)
    warning = process.stderr.readline()
    assert "the exit waits for a call" in warning and ADVICE in warning
    assert process.communicate("\n", timeout=TIMEOUT) == ("False\n", "")


@pytest.mark.parametrize(
    ("work", "daemon", "warnings"),
    [
        ("client.schedule('job', every=60)(id)", False, 1),
        ("client.lead('leader', simba.Term.wait)", False, 1),
        ("client.schedule('job', every=60)(id)", True, 0),
        ("client.lock('a').acquire()", False, 0),
    ],
)
def test_work_that_stops_beside_a_living_process_is_reported_once(script, work, daemon, warnings):
    # The child lives until Simba's exit hooks have run.
    child = f"""
import atexit, multiprocessing
context = multiprocessing.get_context("fork")
done = context.Semaphore(0)
context.Process(target=done.acquire, daemon={daemon}).start()
atexit.register(done.release)
"""
    process = script(f"client.start(); {work}", first=child + HEAD, stderr=subprocess.PIPE)
    errors = process.communicate(timeout=TIMEOUT)[1]
    assert process.returncode == 0, errors
    assert errors.count("a child process is still running") == errors.count(ADVICE) == warnings
