"""Runs the examples of the manual, on real servers."""

import json
import os
import re
import runpy
import signal
import socket
import subprocess
import sys
import threading
import time
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from conftest import BIN, TIMEOUT, TIMING, missed_period, until

import simba_lease as simba

ROOT = Path(__file__).parents[2]
PAGES = [
    "docs/python.md",
    "docs/guides/python-locks.md",
    "docs/guides/python-jobs.md",
    "docs/guides/python-testing.md",
    "docs/guides/job-recipes.md",
    "README.md",
    "python/README.md",
]
MANUAL = "".join((ROOT / page).read_text() for page in PAGES)
SNIPPETS = dict(re.findall(r"```python\n# (\S+)\n(.*?)```", MANUAL, re.DOTALL))

# The manual shows only an excerpt of each.
JOBS = {
    file: (ROOT / "examples/python-jobs" / file).read_text()
    for file in ("payouts.py", "backup.py", "repair.py")
}

# The application's own functions that the recipes call.
BILLING = """
import asyncio, os, subprocess, time

def note(*words):
    with open("notes", "a") as notes:
        notes.write(" ".join(map(str, (*words, os.getpid()))) + "\\n")

def charge(account, token):
    note("charge", token)
    while os.path.exists("hold"):
        time.sleep(0.02)

async def charge_async(account, token):
    charge(account, token)

def send_reminders(token):
    note("remind", token)

def report(planned, token):
    if os.path.exists("hold"):
        dump()
    note("report", planned.timestamp())

def dump():
    wait = "echo dump 0 $PPID >>notes; while [ -e hold ]; do sleep 0.05; done"
    subprocess.run(["sh", "-c", wait], check=True)

async def send_statements(gateway, planned):
    await asyncio.to_thread(dump)
    assert not gateway.is_closed
    note("report", planned.timestamp())

def sellers_due(day):
    return "ada", "bob"

def pay(seller, day, key):
    note("pay", key)

page = print

def bill_accounts(partition):
    note("bill", partition.index)
"""


@pytest.fixture
def notes(tmp_path):
    for file, code in (SNIPPETS | JOBS | {"billing.py": BILLING}).items():
        (tmp_path / file).write_text(code)
    (tmp_path / "notes").touch()

    def notes(kind):
        lines = [line.split() for line in (tmp_path / "notes").read_text().splitlines()]
        return [(value, int(pid)) for first, value, pid in lines if first == kind]

    return notes


@pytest.fixture
def listener():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        yield listener


def post(listener, path):
    request = urllib.request.Request(f"http://127.0.0.1:{listener.getsockname()[1]}{path}", method="POST")
    try:
        return (
            urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=TIMEOUT).status
        )
    except urllib.error.HTTPError as error:
        return error.code


def test_each_example_has_a_test():
    assert MANUAL.count("```python") == len(SNIPPETS)
    own = Path(__file__).read_text()
    assert [file for file in SNIPPETS if f'"{file}"' not in own] == []


@pytest.mark.parametrize(
    "file", ["front_page.py", "transfer.py", "decorated.py", "acquire.py", "bank.py", "commit_inside.py"]
)
def test_a_script_succeeds(notes, spawn, file):
    assert spawn(sys.executable, file).wait(TIMEOUT) == 0


@pytest.mark.parametrize(
    "file", ["locks.py", "finish.py", "lost.py", "fenced.py", "commit_later.py", "until_commit.py"]
)
def test_a_script_prints_what_the_manual_shows(notes, spawn, file):
    script = spawn(sys.executable, file)
    output = script.communicate(timeout=TIMEOUT)[0]
    assert script.returncode == 0 and f"{SNIPPETS[file]}```\n\n```text\n{output}```" in MANUAL


def test_the_first_example_runs_without_other_files(spawn):
    assert spawn(sys.executable, "-c", next(iter(SNIPPETS.values()))).wait(TIMEOUT) == 0


@pytest.mark.parametrize(("file", "output"), [("invoices.py", "billing for"), ("export.py", "done, with")])
def test_a_job_runs(notes, spawn, connect, file, output):
    worker, other = spawn(sys.executable, file), connect("other")
    job = file.removesuffix(".py")
    until(lambda: other.jobs(job))
    other.trigger(job, wait=True, timeout=TIMEOUT)

    worker.terminate()
    assert output in worker.communicate(timeout=TIMEOUT)[0] and worker.returncode == 0


def test_the_example_of_a_test_passes(notes, spawn):
    assert spawn(BIN / "pytest", "test_billing.py").wait(TIMEOUT) == 0


def test_the_worker_leads_and_owns_its_partitions(notes, spawn, connect):
    worker, other = spawn(sys.executable, "worker.py"), connect("other")
    until(lambda: other.jobs("daily"))
    until(lambda: notes("remind") and len({index for index, _ in notes("bill")}) == 16)
    assert spawn(sys.executable, "steer.py").wait(TIMEOUT) == 0 and notes("report")
    worker.terminate()
    assert worker.wait(TIMEOUT) == 0
    assert other.leader("reminders") is None


@pytest.mark.parametrize("file", JOBS)
def test_an_excerpt_of_a_job_is_part_of_its_example(file):
    assert SNIPPETS[file] in JOBS[file]


def test_the_example_of_payouts_runs_as_it_stands(spawn, own_store):
    environment, operator = own_store
    worker = spawn(sys.executable, "-B", ROOT / "examples/python-jobs/payouts.py", env=environment)
    until(lambda: operator.jobs("payouts"))
    operator.trigger("payouts", wait=True, timeout=TIMEOUT)

    worker.terminate()
    assert "paying bob" in worker.communicate(timeout=TIMEOUT)[0] and worker.returncode == 0


def test_the_recipe_for_tenants_is_part_of_the_example():
    """`test_tenants.py` runs that."""
    assert SNIPPETS["service.py"] in (ROOT / "examples/tenants/service.py").read_text()


def test_gunicorn_runs_each_tick_once_while_workers_are_killed(
    notes, spawn, listener, command, url, tmp_path
):
    # The last token gives the number of terms.
    counting = {"SIMBA_URL": url + "&tokens=counter"} if url.startswith("redis") else {}
    app = tmp_path / "flask_app.py"
    quick = app.read_text().replace('cron="0 3 * * *"', 'every=0.25, missed="last=1000"')
    app.write_text(quick.replace("simba.Client(", "simba.Client(lease=3, "))
    arguments = ["--workers=4", "--preload", f"--bind=fd://{listener.fileno()}", "--no-control-socket"]
    arguments += ["-c", "gunicorn.conf.py", "flask_app:app"]
    server = spawn(BIN / "gunicorn", *arguments, pass_fds=[listener.fileno()], env=counting)
    assert post(listener, "/accounts/ada/charge") == 200
    killed = []
    for _ in range(3):
        leader = until(lambda: next((pid for _, pid in notes("report")[-1:] if pid not in killed), None))
        os.kill(leader, signal.SIGKILL)
        killed.append(leader)
    until(lambda: notes("report")[-1][1] not in killed)
    server.terminate()
    assert server.wait(TIMEOUT) == 0

    times = [float(planned) for planned, _ in notes("report")]
    assert times == sorted(set(times)) and server.pid not in {pid for _, pid in notes("report")}
    # A kill between a claim and its run loses that run, as the manual says. So does a term that a stall ends.
    terms = int(json.loads(command("who", "nightly", "--json", code=1))["token"])
    assert (times[-1] - times[0]) / 0.25 + 1 - len(times) < terms


def test_the_timeouts_of_gunicorn_outlast_the_grace_period_and_a_lease(notes, tmp_path):
    settings = runpy.run_path(tmp_path / "gunicorn.conf.py")
    needed = int(re.search(r"grace=(\d+)", SNIPPETS["flask_app.py"])[1]) + 15

    # An idle worker sends a heartbeat only twice per timeout.
    assert settings["graceful_timeout"] > needed and settings["timeout"] / 2 > needed


@pytest.fixture
def own_store(tmp_path):
    """The environment for a store without the jobs of other tests, and a client of it."""
    url = f"sqlite:{tmp_path / 'own.db'}"
    with simba.Client(url, **TIMING) as client:
        client.ready(TIMEOUT)
        yield {"SIMBA_URL": url}, client


def stop_like_systemd(process):
    units = re.findall(r"```ini\n(.*?)```", (ROOT / "docs/guides/deploys.md").read_text(), re.DOTALL)
    [unit] = [unit for unit in units if "worker.py" in unit]
    kill = os.kill if "KillMode=mixed" in unit.splitlines() else os.killpg
    kill(process.pid, signal.SIGTERM)


GUNICORN = "gunicorn --bind=fd://{} --no-control-socket flask_app:app"
DEPLOYS = {
    "a worker": ("python worker.py", "daily", stop_like_systemd),
    "uvicorn": ("uvicorn --fd={} fastapi_app:app", "statements", stop_like_systemd),
    "gunicorn": (GUNICORN, "nightly", stop_like_systemd),
    "a reload of gunicorn": (GUNICORN, "nightly", lambda server: server.send_signal(signal.SIGHUP)),
}


@pytest.mark.parametrize("deploy", DEPLOYS)
def test_a_deploy_leaves_a_job_its_child_and_its_client(notes, spawn, listener, own_store, tmp_path, deploy):
    line, job, stop = DEPLOYS[deploy]
    environment, operator = own_store
    program, *arguments = line.format(listener.fileno()).split()
    (tmp_path / "hold").touch()
    server = spawn(BIN / program, *arguments, env=environment, pass_fds=[listener.fileno()])

    until(lambda: operator.jobs(job))
    operator.trigger(job, timeout=TIMEOUT)
    until(lambda: notes("dump"))
    stop(server)
    # Gives a wrong recipe the chance to clean up.
    time.sleep(2)
    (tmp_path / "hold").unlink()

    outcomes = until(lambda: {run.outcome for run in operator.history(job)} - {"running"})
    assert outcomes == {"succeeded"} and notes("report")


def test_the_payouts_survive_a_deploy_during_a_wait_for_a_lock(notes, spawn, own_store, tmp_path):
    """Adds a lock before the recipe's check of its term. `test_payouts.py` has the other faults."""
    environment, operator = own_store
    program = tmp_path / "payouts.py"
    period = missed_period(environment["SIMBA_URL"], "payouts")
    quick = program.read_text().replace('cron="0 6 * * *",\n    tz=ZONE', f"every={period}")

    # The thread prints a line when the run's term has ended.
    watch = "    Thread(target=lambda: print(tick.term.wait(), flush=True), daemon=True).start()\n"
    loop = "    for seller in sellers_due(day):\n"
    lock = "      with client.lock('account', key=seller):\n"
    quick = quick.replace("grace=60", "grace=0.1").replace(loop, watch + loop + lock)
    program.write_text("from threading import Thread\n" + quick)

    with operator.lock("account", key="bob"):
        old = spawn(sys.executable, program, env=environment)
        until(lambda: notes("pay"))
        old.terminate()
        old.stdout.readline()

    assert old.wait(TIMEOUT) == 0
    new = spawn(sys.executable, program, env=environment)
    until(lambda: operator.jobs("payouts")[0].last_success)
    assert len({run.planned for run in operator.history("payouts")}) == 1
    assert len({key for key, _ in notes("pay")}) == 2
    assert [pid for key, pid in notes("pay") if key.startswith("bob")] == [new.pid]


@pytest.mark.parametrize("stop", ["a deploy", "a cancellation"])
def test_the_processes_of_a_backup_end_with_its_run(notes, spawn, own_store, tmp_path, stop):
    environment, operator = own_store
    (tmp_path / "backup.py").write_text(
        JOBS["backup.py"].replace("grace=60", "grace=0.1, lease=300, renew=5")
    )
    # A grandchild holds a file lock until the test closes its input.
    (tmp_path / "backup.sh").write_text("#!/bin/sh\nflock dump sh -c 'echo dumping; cat'\nexit\n")
    (tmp_path / "backup.sh").chmod(0o755)
    worker = spawn(sys.executable, "backup.py", env=environment)

    until(lambda: operator.jobs("backup"))
    operator.trigger("backup", timeout=TIMEOUT)
    assert worker.stdout.readline() == "dumping\n"

    if stop == "a deploy":
        worker.terminate()
        assert worker.wait(TIMEOUT) == 0
    else:
        assert operator.cancel("backup", timeout=TIMEOUT)

    with worker.stdin:
        subprocess.run(["flock", tmp_path / "dump", "true"], check=True, timeout=TIMEOUT)


def test_a_backup_has_the_outcome_of_its_script(notes, spawn, own_store, tmp_path):
    environment, operator = own_store
    (tmp_path / "backup.sh").write_text("#!/bin/sh\nmkdir only-once\n")
    (tmp_path / "backup.sh").chmod(0o755)
    spawn(sys.executable, "backup.py", env=environment)

    until(lambda: operator.jobs("backup"))
    operator.trigger("backup", wait=True, timeout=TIMEOUT)
    with pytest.raises(simba.RunFailed):
        operator.trigger("backup", wait=True, timeout=TIMEOUT)


def test_two_operators_repair_tenants_side_by_side_and_once(notes, spawn, own_store):
    environment, service = own_store
    keys = "a", "b", "broken", "c", "paused"
    period = missed_period(environment["SIMBA_URL"], *(f"invoices.{key}" for key in keys))
    tenants = {key: {"every": period} for key in keys}
    together = threading.Barrier(3)
    billed = []

    @service.schedule_each("invoices", lambda: tenants)
    def bill(tick):
        if not tick.manual or tick.key == "broken":
            raise ConnectionError
        together.wait(TIMEOUT)
        billed.append(tick.key)

    until(lambda: sum(job.owed for job in service.jobs()) == len(tenants))
    service.pause("invoices.paused", reason="a dispute")

    for operator in [spawn(sys.executable, "repair.py", env=environment) for _ in range(2)]:
        skipped, failed = operator.communicate(timeout=TIMEOUT)[0].splitlines()
        assert skipped.startswith("invoices.paused is paused")
        assert failed.startswith("invoices.broken was not repaired") and operator.returncode == 1
    assert sorted(billed) == ["a", "b", "c"]


def test_a_burst_of_more_deposits_than_fastapi_has_threads_succeeds(notes, spawn, listener):
    app = Path("fastapi_threads.py").stem + ":app"
    spawn(BIN / "uvicorn", f"--fd={listener.fileno()}", "--no-access-log", app, pass_fds=[listener.fileno()])

    with ThreadPoolExecutor(60) as pool:
        replies = list(pool.map(post, [listener] * 60, ["/accounts/ada/deposit"] * 60))
    assert replies == [200] * 60


def test_fastapi_locks_each_account(notes, spawn, listener, connect):
    app = Path("fastapi_app.py").stem + ":app"
    server = spawn(BIN / "uvicorn", f"--fd={listener.fileno()}", app, pass_fds=[listener.fileno()])
    with connect("other").lock("account", key="ada"):
        assert post(listener, "/accounts/bob/charge") == 200
        assert post(listener, "/accounts/ada/charge") == 409
    until(lambda: notes("remind"))
    server.terminate()
    server.wait(TIMEOUT)
    assert connect("other").leader("reminders") is None


def test_a_celery_prefork_task_holds_a_lock(notes, spawn, url, command, tmp_path):
    (tmp_path / "hold").touch()
    broker = {"CELERY_BROKER_URL": url.partition("?")[0], "C_FORCE_ROOT": "1"}
    arguments = ["--pool=prefork", "--concurrency=2", "--without-mingle", "--without-gossip"]
    worker = spawn(BIN / "celery", "-A", Path("tasks.py").stem, "worker", *arguments, env=broker)
    assert spawn(sys.executable, "-c", "import tasks; tasks.bill.delay('eve')", env=broker).wait() == 0
    [(token, pid)] = until(lambda: notes("charge"))
    holder = json.loads(command("who", "account", "--key", "eve", "--json"))
    assert (holder["token"], holder["owner"]["pid"]) == (token, pid) and pid != worker.pid
    (tmp_path / "hold").unlink()
    command("run", "account", "--key", "eve", "--wait", "2m", "--", "true")


def example(spawn, name):
    """Starts a program of `examples/python` on a new store in the test's directory."""
    program = ROOT / f"examples/python/{name}.py"
    return spawn("env", "SIMBA_URL=sqlite:example.db", sys.executable, "-u", program)


@pytest.mark.parametrize("program", ["leader", "schedule", "partitions"])
def test_a_second_copy_of_an_example_takes_over(spawn, program):
    first = example(spawn, program)
    assert "with token 1" in first.stdout.readline()
    second = example(spawn, program)
    first.terminate()
    assert first.wait(TIMEOUT) == 0
    assert any("with token 2" in line for line in second.stdout)


@pytest.mark.parametrize(
    ("program", "last"),
    [("lock", "step 3 with token 1"), ("fencing", "rejected the late write with token 1")],
)
def test_an_example_runs_to_its_end(spawn, program, last):
    process = example(spawn, program)
    assert process.communicate(timeout=TIMEOUT)[0].splitlines()[-1] == last and process.returncode == 0
