"""Pauses the workers of the example projects beyond their leases, on PostgreSQL. No money may get lost."""

import os
import signal
import sys
from collections import Counter
from itertools import count
from pathlib import Path

import psycopg
import pytest
from conftest import TIMEOUT, until
from test_examples import REQUESTS, environment, no_other_database  # noqa: F401

NEVER = 0
TABLES = {"django": "ledger_account", "fastapi": "account"}
AFTER_READ = "read"


class Worker:
    def __init__(self, process, confirmed):
        self.process = process
        self.confirmed = confirmed

    def request(self, path, pause_at):
        """Returns the status, or `paused`."""
        self.path = path
        print(path, pause_at, file=self.process.stdin, flush=True)
        return self._reply()

    def resume(self):
        self.process.send_signal(signal.SIGCONT)
        return self._reply()

    def _reply(self):
        reply = self.process.stdout.readline().strip()
        assert reply, "the worker has exited"

        if reply == "paused":
            os.waitpid(self.process.pid, os.WUNTRACED)
        if reply == "200":
            self.confirmed.update(REQUESTS[self.path])
        return reply


class Bank:
    def __init__(self, project, settings, spawn):
        self.project = project
        self.url = settings["DATABASE_URL"]
        self.confirmed = Counter(ada=0, bob=0)

        if project == "django":
            assert spawn(sys.executable, "manage.py", "migrate", env=settings).wait(TIMEOUT) == 0

        def start(lease):
            timing = {"SIMBA_SESSION__LEASE_DURATION": lease, "SIMBA_SESSION__RENEW_INTERVAL": "900ms"}
            program = Path(__file__).with_name("bank_worker.py")
            worker = Worker(spawn(sys.executable, program, project, env=settings | timing), self.confirmed)
            worker.request("/deposit/bob/100", NEVER)
            return worker

        self.old = start("2s")
        self.new = start("5m")

    def pause(self, path, step):
        """Returns the status of the request that was paused, or `None` if it has no such step."""
        # A stall of the machine may end the short lease before the request has begun.
        status = until(lambda: (reply := self.old.request(path, step)) != "503" and reply)
        if status != "paused":
            assert status == "200"
            return None

        # This gets the lock when the lease has expired. The old owner resumes between its read and its write.
        assert self.new.request("/deposit/ada/1", AFTER_READ) == "paused"
        status = self.old.resume()
        assert self.new.resume() == "200"

        with psycopg.connect(self.url) as db:
            balances = dict(db.execute(f"select name, balance from {TABLES[self.project]}").fetchall())
        assert balances == dict(self.confirmed), f"{path} was paused at step {step}, and replied {status}"
        return status


@pytest.fixture
def bank(project, environment, spawn):  # noqa: F811
    return Bank(project, environment, spawn)


@pytest.mark.parametrize("project", TABLES)
def test_a_paused_owner_cannot_write_after_the_next_one_has_read(bank):
    assert bank.pause("/transfer/ada/bob/10", AFTER_READ) == "503"


@pytest.mark.thorough
@pytest.mark.parametrize("path", ["/deposit/ada/1", "/transfer/ada/bob/10"])
@pytest.mark.parametrize("project", TABLES)
def test_the_balances_are_the_confirmed_requests_wherever_a_worker_is_paused(bank, path):
    statuses = []
    for step in count(1):
        status = bank.pause(path, step)
        if status is None:
            break
        statuses.append(status)

    *before_commit, after_commit = statuses
    assert before_commit and "200" not in before_commit
    assert after_commit == "200"
