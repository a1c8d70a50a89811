"""Runs the projects in `examples` under load, and replaces their processes one by one."""

import json
import os
import shutil
import socket
import sys
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import datetime
from http.client import HTTPConnection
from itertools import count, cycle, pairwise
from pathlib import Path

import psycopg
import pytest
from conftest import BIN, TIMEOUT, until

EXAMPLES = Path(__file__).parents[2] / "examples"

COMMANDS = {
    "fastapi": ["uvicorn", "app:app", "--no-access-log", "--fd={}"],
    "django": ["./start", "--no-control-socket", "--bind=fd://{}"],
}

# What each request adds to the balances.
REQUESTS = {
    "/deposit/ada/1": {"ada": 1},
    "/transfer/ada/bob/10": {"ada": -10, "bob": 10},
    "/deposit/bob/100": {"bob": 100},
    "/transfer/bob/ada/1000": {"ada": 1000, "bob": -1000},
}


@pytest.fixture
def environment(project, url, name, tmp_path):
    shutil.copytree(
        EXAMPLES / project, tmp_path, dirs_exist_ok=True, ignore=shutil.ignore_patterns("db.*", "*.db*")
    )
    # No stall of the machine ends a term.
    timing = {"SIMBA_SESSION__LEASE_DURATION": "5m", "SIMBA_SESSION__RENEW_INTERVAL": "5s"}
    environment = timing | {"PATH": f"{BIN}:{os.environ['PATH']}", "SIMBA_URL": ""}
    if url.startswith("postgres"):
        with psycopg.connect(url, autocommit=True) as db:
            db.execute(f"create database {name}")
        environment["DATABASE_URL"] = f"postgresql:{url.partition(':')[2].rpartition('/')[0]}/{name}"
    return environment


@pytest.fixture(autouse=True)
def no_other_database(monkeypatch):
    monkeypatch.delenv("DATABASE_URL", raising=False)


def send(port, method, path):
    connection = HTTPConnection("127.0.0.1", port, timeout=TIMEOUT)
    connection.request(method, path)
    return connection


def receive(connection):
    with closing(connection):
        response = connection.getresponse()
        body = response.read()
    assert response.status == 200, body
    return json.loads(body)


def overview(port):
    return receive(send(port, "GET", "/"))


class Balancer:
    """Sends requests to the ports in turn, and never repeats one."""

    def __init__(self):
        self.lock, self.turn = threading.Lock(), count()
        self.ports, self.done, self.is_stopped = [], [], False

    def load(self, path):
        while not self.is_stopped:
            with self.lock:
                connection = send(self.ports[next(self.turn) % len(self.ports)], "POST", path)
            receive(connection)
            self.done.append(path)

    def remove(self, port):
        """Returns when the server has accepted all requests that were sent to it."""
        with self.lock:
            self.ports.remove(port)
        overview(port)


@pytest.mark.parametrize("project", COMMANDS)
def test_a_rolling_restart_fails_no_request_and_overlaps_no_work(project, environment, spawn):
    balancer, servers = Balancer(), []

    def start():
        with socket.create_server(("127.0.0.1", 0)) as listener:
            command = [word.format(listener.fileno()) for word in COMMANDS[project]]
            process = spawn(*command, env=environment, pass_fds=[listener.fileno()], stdout=None)
            port = listener.getsockname()[1]
        overview(port)
        servers.append((process, port))
        balancer.ports.append(port)

    def statements():
        time.sleep(0.1)
        return overview(servers[-1][1])["statements"]

    start()
    until(statements)
    with ThreadPoolExecutor(8) as pool:
        loads = [pool.submit(balancer.load, path) for path, _ in zip(cycle(REQUESTS), range(8))]
        try:
            for _ in range(2):
                start()
                enough = len(balancer.done) + 20
                until(lambda: len(balancer.done) > enough or any(load.done() for load in loads))  # noqa: B023
                # The oldest server runs the job. Stop it in the middle of a run, and of its requests.
                before = statements()[0]
                until(lambda: statements()[0]["planned"] != before["planned"])  # noqa: B023
                process, port = servers.pop(0)
                balancer.remove(port)
                process.terminate()
                # uvicorn raises the signal again when it has finished.
                assert process.wait(TIMEOUT) in (0, -15)
            before = statements()[0]
            until(lambda: statements()[0]["planned"] != before["planned"])
        finally:
            balancer.is_stopped = True
    for load in loads:
        load.result()

    expected = Counter()
    for path in balancer.done:
        expected.update(REQUESTS[path])
    result = overview(servers[0][1])
    assert result["balances"] == dict(expected)
    for later, earlier in pairwise(result["statements"]):
        assert earlier["sent"], "a shutdown has cut off a run"
        assert datetime.fromisoformat(earlier["sent"]) <= datetime.fromisoformat(later["started"])
        assert datetime.fromisoformat(earlier["planned"]) < datetime.fromisoformat(later["planned"])


@pytest.mark.parametrize("project", ["django"])
def test_the_django_example_passes_its_tests_and_lacks_no_migration(environment, spawn):
    for arguments in ["test"], ["makemigrations", "--check"]:
        assert spawn(sys.executable, "manage.py", *arguments, env=environment).wait(TIMEOUT) == 0


@pytest.mark.parametrize("project", ["fastapi"])
def test_the_fastapi_example_passes_its_tests(environment, spawn):
    tests = spawn(BIN / "pytest", "--quiet", env=environment)
    output = tests.communicate(timeout=TIMEOUT)[0]
    assert tests.returncode == 0, output
