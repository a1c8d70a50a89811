#!/usr/bin/env python3
"""Measures how late the last of many jobs starts, if all are due in the same second. Linux only.

    midnight.py cron forks target/release/simba apscheduler python asyncio

Each argument is one trial, with one scheduler process:

    cron             Debian's cron, in a mount namespace that hides the host's crontabs; needs root
    forks            a shell that starts all commands in the background, in a plain loop
    a path           that program's `simba cron`, half a minute after its first start
    apscheduler      APScheduler 3, with its jobs in PostgreSQL
    python, asyncio  a Client with plain functions, or an AsyncClient with coroutines
    python=DIRECTORY the same with the package in that directory; also for asyncio

The last column compares the last start with that of an earlier trial: commands with `forks`, and functions
with `apscheduler`.

Simba and APScheduler use the same private PostgreSQL. A trial fails unless each job runs exactly once, and
each renewal is on time. It needs `pip install psycopg 'APScheduler<4' SQLAlchemy ./python`.
"""

import argparse
import asyncio
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from functools import cache
from itertools import count, pairwise
from pathlib import Path
from typing import Any

import psycopg

MAX_RENEWAL_GAP = 6
"""Seconds. The default renew interval is 5."""

TIME_LIMIT = 55
"""Seconds from the scheduled time."""

IN_PYTHON = ("apscheduler", "python", "asyncio")

SETTLE = {"forks": 5, **dict.fromkeys(IN_PYTHON, 10)}
"""Seconds from a scheduler's start to the scheduled time. `simba cron` has 30."""

QUIET_CPU = 0.02
"""A scheduler has recorded its runs if it uses no more CPU seconds than this in half a second."""

PRIVATE_CRON = """
for directory in /run /var/spool /etc/cron.d; do mount -t tmpfs -o mode=755 none $directory; done
mount --bind crontab /etc/crontab
mkdir -p /var/spool/cron/crontabs
exec /usr/sbin/cron -f
"""


@contextmanager
def running(command: list[Any], directory: Path, stop: int, **options: Any) -> Iterator[int]:
    with (directory / "log").open("a") as log:
        process = subprocess.Popen(list(map(str, command)), cwd=directory, stdout=log, stderr=log, **options)
    try:
        yield process.pid
    finally:
        process.send_signal(stop)
        process.wait()


@contextmanager
def postgres(home: Path) -> Iterator[str]:
    """Yields the server's URL, without a database."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    programs = max(Path("/usr/lib/postgresql").glob("*/bin"))
    user = "nobody" if os.geteuid() == 0 else None

    data = home / "data"
    data.mkdir()
    shutil.chown(data, user or os.geteuid())
    create = [programs / "initdb", "-N", "-E", "UTF8", "-U", "app", data]
    subprocess.run(create, cwd=home, user=user, check=True, capture_output=True)

    serve = [programs / "postgres", "-D", data, "-h", "127.0.0.1", "-p", port, "-k", data]
    with running(serve, home, signal.SIGINT, user=user):
        url = f"postgresql://app@127.0.0.1:{port}"
        for _ in range(100):
            if subprocess.call([programs / "pg_isready", "-q", "-d", f"{url}/postgres"]) == 0:
                break
            time.sleep(0.1)
        yield url


@cache
def interval(due: int) -> int:
    """Simba's intervals count from 1970. Returns one that is due only then during a trial, or 0."""
    return next((seconds for seconds in range(300, 86_400) if due % seconds == 0), 0)


def job(name: str) -> None:
    """Like the commands, it dates a file, and adds one byte."""
    with open(f"runs/{name}", "ab", buffering=0) as file:
        file.write(b"\n")


def serve_functions(kind: str, url: str, due: int, names: list[str]) -> None:
    """The scheduler process of a trial in Python."""
    if kind == "apscheduler":
        from apscheduler.schedulers.blocking import BlockingScheduler

        scheduler = BlockingScheduler(timezone="UTC")
        scheduler.add_jobstore("sqlalchemy", url=url.replace("://", "+psycopg://"))
        trigger = {"seconds": interval(due), "start_date": datetime.fromtimestamp(due, UTC)}
        for name in names:
            # By default it drops the runs that are a second late.
            scheduler.add_job(job, "interval", [name], misfire_grace_time=None, **trigger)
        return scheduler.start()

    from simba_lease import AsyncClient, Client, Tick

    def function(tick: Tick) -> None:
        job(tick.term.name)

    async def coroutine(tick: Tick) -> None:
        job(tick.term.name)

    client = Client(url) if kind == "python" else AsyncClient(url)
    for name in names:
        client.schedule(name, every=interval(due))(function if kind == "python" else coroutine)
    if serving := client.run():
        asyncio.run(serving)


def prepare(kind: str, directory: Path, url: str, due: int, args: argparse.Namespace) -> list[Any]:
    """Writes a scheduler's file, and returns its command line."""
    names = [f"j{number}" for number in range(args.jobs)]
    if kind in IN_PYTHON:
        return [sys.executable, Path(__file__).resolve(), "--serve", kind, url, due, *names]

    rest = f"; exec sleep {args.lasting}" if args.lasting else ""
    commands = {name: f"echo >>{directory}/runs/{name}{rest}" for name in names}
    if kind == "cron":
        lines = (f"{time.gmtime(due).tm_min} * * * * root {command}\n" for command in commands.values())
        (directory / "crontab").write_text('MAILTO=""\n' + "".join(lines))
        return ["unshare", "--mount", "--net", "sh", "-ec", PRIVATE_CRON]

    if kind == "forks":
        forks = "".join(f"/bin/sh -c '{command}' &\n" for command in commands.values())
        (directory / "forks.sh").write_text(f"{forks}wait\nexec sleep {TIME_LIMIT}\n")
        return [sys.executable, Path(__file__).resolve(), "--fork", due]

    tables = (f'[jobs.{name}]\ncommand = "{command}"\n' for name, command in commands.items())
    (directory / "jobs.toml").write_text(f'[defaults]\nevery = "{interval(due)}s"\n' + "".join(tables))
    return [Path(kind).resolve(), "cron", "jobs.toml", "--config=/dev/null", f"--url={url}"]


def cpu_seconds(pid: int) -> float:
    """Includes the children that the process has reaped."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return sum(map(int, fields[11:15])) / os.sysconf("SC_CLK_TCK")


def trial(scheduler: str, directory: Path, url: str, args: argparse.Namespace) -> tuple[list[str], float]:
    """Returns the cells of its row, and how late the last job started."""
    kind, _, package = scheduler.partition("=")
    runs = directory / "runs"
    runs.mkdir(parents=True)
    has_session = kind not in ("cron", "forks", "apscheduler")

    now = int(time.time())
    settle = args.settle or SETTLE.get(kind, 30)
    due = (now + 62) // 60 * 60 if kind == "cron" else next(filter(interval, count(now + settle)))
    command = prepare(kind, directory, url, due, args)
    env = {"PATH": os.defpath, "TZ": "UTC", "SIMBA_RUN_DIR": f"{directory}/run"}
    env["PYTHONPATH"] = os.path.abspath(package) if package else os.environ.get("PYTHONPATH", "")

    with (
        running(command, directory, signal.SIGKILL, env=env) as pid,
        psycopg.connect(url, autocommit=True) as database,
    ):
        time.sleep(due - 0.2 - time.time())
        cpu_before = cpu_seconds(pid)

        renewals: set[float] = set()
        cpu_so_far = [cpu_before] * 2
        last_exit = due + TIME_LIMIT
        while (end := time.time()) < due + TIME_LIMIT:
            if has_session:
                renewals.update(
                    us / 1e6 for (us,) in database.execute("select renewed_us from simba_session")
                )
            if len(os.listdir(runs)) == args.jobs:
                last_exit = min(last_exit, end + args.lasting)

            cpu_so_far.append(cpu_seconds(pid))
            if end > last_exit + 0.5 and cpu_so_far[-1] - cpu_so_far[-3] <= QUIET_CPU:
                break
            time.sleep(0.25)

        if kind == "cron":
            # It reaps its children when a signal or the next minute wakes it.
            os.kill(pid, signal.SIGCHLD)
            time.sleep(0.5)
        cpu_per_run = (cpu_seconds(pid) - cpu_before) / args.jobs

    files = [run.stat() for run in runs.iterdir()]
    assert len(files) == args.jobs, f"{kind}: only {len(files)} jobs ran; on a slow host, increase --settle"
    assert all(file.st_size == 1 for file in files), f"{kind}: a job ran twice"

    delays = sorted(max(0, file.st_mtime - due) for file in files)
    gap = max((later - earlier for earlier, later in pairwise(sorted({*renewals, end}))), default=0)
    cells = [f"{delays[index]:.2f} s" for index in (0, args.jobs // 2, -1)]
    cells += [f"{cpu_per_run * 1000:.1f} ms", f"{gap:.1f} s" if has_session else "-"]
    assert gap < MAX_RENEWAL_GAP, f"{kind}: a renewal was late: {cells}"
    return cells, delays[-1]


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("schedulers", nargs="+")
    parser.add_argument("--jobs", type=int, default=1000)
    parser.add_argument(
        "--settle", type=int, help="seconds that a scheduler has to start: 30, or 10 in Python"
    )
    parser.add_argument("--lasting", type=int, default=0, help="seconds that each command sleeps")
    args = parser.parse_args()

    signal.signal(signal.SIGTERM, signal.default_int_handler)
    os.umask(0o022)
    home = Path(tempfile.mkdtemp(prefix="midnight-"))
    home.chmod(0o755)

    print(f"{args.jobs} jobs; a failure leaves the logs in {home}\n")
    print("| scheduler | first start | median | last start | CPU per run | longest renewal gap | ratio |")
    print("|---|--:|--:|--:|--:|--:|--:|")
    last_starts: dict[str, float] = {}
    with postgres(home) as server, psycopg.connect(f"{server}/postgres", autocommit=True) as admin:
        for number, scheduler in enumerate(args.schedulers):
            name = f"trial{number}"
            admin.execute(f"create database {name}")
            cells, last_starts[scheduler] = trial(scheduler, home / name, f"{server}/{name}", args)

            baseline = last_starts.get("apscheduler" if scheduler.partition("=")[0] in IN_PYTHON else "forks")
            ratio = f"{last_starts[scheduler] / baseline:.2f}" if baseline else "-"
            print(f"| {scheduler} | {' | '.join(cells)} | {ratio} |", flush=True)
    shutil.rmtree(home)


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["--serve", kind, url, due, *names]:
            serve_functions(kind, url, int(due), names)
        case ["--fork", due]:
            time.sleep(int(due) - time.time())
            os.execv("/bin/sh", ["sh", "forks.sh"])
        case _:
            main()
