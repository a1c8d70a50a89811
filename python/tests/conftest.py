import faulthandler
import os
import signal
import subprocess
import sys
import textwrap
import time
import uuid
from pathlib import Path
from types import SimpleNamespace

import pytest

import simba_lease as simba

collect_ignore = ["django_project"]

BIN = Path(sys.executable).parent
TIMEOUT = 120
# No stall of the machine ends a term. The renew interval is also the time limit of a call.
TIMING = {"lease": 300, "renew": 5}


def until(condition):
    end = time.monotonic() + TIMEOUT
    while not (result := condition()):
        assert time.monotonic() < end, "the condition never held"
        time.sleep(0.02)
    return result


def missed_period(url, *jobs, lead=2):
    """Returns a period of weeks, under which these jobs have just missed a run that they will catch up."""
    due = int(time.time()) + lead
    period = due / 1000

    with simba.Client(url, **TIMING) as client:
        client.ready(TIMEOUT)
        for job in jobs:
            client.schedule(job, every=period)(id)
        until(lambda: {job.name for job in client.jobs() if job.next_run} >= set(jobs))

    if time.time() < due:
        until(lambda: time.time() > due)
        return period

    # The machine was too slow.
    with client:
        for job in jobs:
            client.unschedule(job)
            client.retire(job)
    return missed_period(url, *jobs, lead=2 * lead)


def restart_limit():
    signal.alarm(5 * TIMEOUT)


@pytest.fixture(autouse=True)
def limit(request):
    # These can outlast `faulthandler_timeout` with busy threads. Its dump lacks the GIL, and may crash then.
    if request.node.get_closest_marker("thorough"):
        faulthandler.cancel_dump_traceback_later()

    def hangs(*_):
        faulthandler.dump_traceback(sys.__stderr__)
        pytest.fail("the test hangs")

    signal.signal(signal.SIGALRM, hangs)
    restart_limit()
    yield
    signal.alarm(0)


@pytest.fixture
def url():
    assert "site-packages" in simba.__file__
    return os.environ["STORE_URL"]


@pytest.fixture
def name():
    return f"t{uuid.uuid4().hex[:12]}"


@pytest.fixture
def connect(url):
    clients = []

    def connect(node, **settings):
        clients.append(simba.Client(url, node=node, **TIMING | settings))
        return clients[-1]

    yield connect
    for client in clients:
        client.close()


@pytest.fixture
def nodes(tmp_path):
    """Clients on an empty store. The short timeouts of a `Cluster` may fail a `wait=0` on a busy machine."""
    url = f"sqlite:{tmp_path / 'nodes.db'}"
    return SimpleNamespace(
        client=lambda node=None: simba.Client(url, node=node, **TIMING),
        async_client=lambda node=None: simba.AsyncClient(url, node=node, **TIMING),
    )


@pytest.fixture
def command(url):
    """Runs the command of the second wheel."""

    def command(*arguments, code=0):
        environment = os.environ | {"SIMBA_URL": url}
        done = subprocess.run([BIN / "simba", *arguments], env=environment, capture_output=True, text=True)
        assert done.returncode == code, done.stderr
        return done.stdout.strip()

    return command


@pytest.fixture
def revoke(command):
    return lambda term: command("force-release", term.name, "--token", str(term.token), "--yes")


@pytest.fixture
def spawn(url, name, tmp_path):
    """Starts a program in a process group of its own, which is killed after the test."""
    processes = []

    def spawn(*arguments, **options):
        environment = os.environ | {"SIMBA_URL": url, "NAME": name} | options.pop("env", {})
        options = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True} | options
        processes.append(
            subprocess.Popen(arguments, env=environment, cwd=tmp_path, start_new_session=True, **options)
        )
        return processes[-1]

    yield spawn
    for process in processes:
        if process.poll() is None:
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()


@pytest.fixture
def script(spawn):
    def script(code, first="", **options):
        head = f"{first}\nimport os, sys, time\nimport simba_lease as simba\nname = os.environ['NAME']\n"
        return spawn(sys.executable, "-u", "-c", head + textwrap.dedent(code), **options)

    return script


def pytest_addoption(parser):
    parser.addoption("--service", help="the program of pytest.rs, which also serves the example with tenants")
