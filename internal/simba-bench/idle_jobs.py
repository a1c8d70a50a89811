#!/usr/bin/env python3
"""Measures what idle jobs cost: `simba cron` on three nodes and a private server. Linux only.

    idle_jobs.py target/release/simba
    idle_jobs.py target/release/simba postgres --jobs 2000 --beside /usr/bin/simba

Each job is daily, has an alert hook, and is not due for hours. The first node leads all of them.
It prints one row for each store, program and number of jobs. All figures are counts or CPU times.
"""

import argparse
import json
import os
import re
import resource
import shutil
import signal
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any

Process = subprocess.Popen[bytes]

# Longer than the 20 s until the first check of the alerts, which writes a record for each job.
QUIET_SECONDS = 30
# The first start takes up to 90 statements per job, which is minutes on MariaDB.
LONGEST_START_SECONDS_PER_JOB = 0.06

HEAD = """\
| store | program | jobs | statements a second | CPU of the nodes | CPU of the server \
| memory of the leader | CPU of `simba jobs` |
|---|---|--:|--:|--:|--:|--:|--:|"""


class Site:
    """A temporary directory with a free port, and the processes that run there."""

    def __init__(self, cleanup: ExitStack) -> None:
        self.cleanup = cleanup
        self.home = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="idle-jobs-")))
        self.home.chmod(0o755)
        self.env = {"PATH": f"{os.environ['PATH']}:/usr/sbin", "SIMBA_RUN_DIR": f"{self.home}/run"}

        # The SQL servers refuse to run as root.
        self.server_user = "nobody" if os.geteuid() == 0 else None
        self.data = self.home / "data"
        self.data.mkdir()
        shutil.chown(self.data, self.server_user or os.geteuid())

        with socket.create_server(("127.0.0.1", 0)) as free:
            self.port = free.getsockname()[1]

    def spawn(self, name: str, command: list[Any], user: str | None = None) -> Process:
        with (self.home / f"{name}.log").open("a") as log:
            process = subprocess.Popen(
                list(map(str, command)), cwd=self.home, env=self.env, stdout=log, stderr=log, user=user
            )
        self.cleanup.callback(process.wait)
        self.cleanup.callback(process.terminate)
        return process

    def spawn_server(self, *command: Any) -> Process:
        return self.spawn("server", list(command), self.server_user)

    def output(self, *command: Any) -> str:
        """Empty if the command fails."""
        done = subprocess.run(list(map(str, command)), env=self.env, capture_output=True, check=False)
        return done.stdout.decode() if done.returncode == 0 else ""

    def log(self, name: str) -> str:
        return (self.home / f"{name}.log").read_text()

    def wait_for(self, name: str, condition: Callable[[], object]) -> None:
        deadline = time.monotonic() + 300
        while not condition():
            assert time.monotonic() < deadline, f"{name} is not ready:\n{self.log(name)[-2000:]}"
            time.sleep(0.5)


class Postgres:
    def __init__(self, site: Site) -> None:
        self.site = site
        self.url = f"postgres://app@127.0.0.1:{site.port}/postgres"

        programs = max(Path("/usr/lib/postgresql").glob("*/bin"))
        site.spawn_server(programs / "initdb", "-N", "-U", "app", site.data).wait()
        address = ["-h", "127.0.0.1", "-p", site.port, "-k", site.data]
        settings = ["--shared_preload_libraries=pg_stat_statements", "--fsync=off"]
        self.process = site.spawn_server(programs / "postgres", "-D", site.data, *address, *settings)
        site.wait_for("server", lambda: self.ask("create extension pg_stat_statements"))

    def ask(self, sql: str) -> str:
        return self.site.output("psql", "-XAt", self.url, "-c", sql)

    def statements(self) -> int:
        return int(self.ask("select sum(calls) from pg_stat_statements"))


class Redis:
    def __init__(self, site: Site) -> None:
        self.site = site
        self.url = f"redis://127.0.0.1:{site.port}"

        self.process = site.spawn_server(
            "redis-server", "--bind", "127.0.0.1", "--port", site.port, "--dir", site.data
        )
        site.wait_for("server", lambda: site.output("redis-cli", "-u", self.url, "ping"))

    def statements(self) -> int:
        stats = self.site.output("redis-cli", "-u", self.url, "info", "commandstats")
        return sum(map(int, re.findall(r"cmdstat_eval\w*:calls=(\d+)", stats)))


class MariaDb:
    def __init__(self, site: Site) -> None:
        self.site = site
        self.url = f"mysql://root@127.0.0.1:{site.port}/app"

        files = ["--no-defaults", f"--datadir={site.data}", f"--socket={site.data}/socket"]
        site.spawn_server("mariadb-install-db", *files, "--auth-root-authentication-method=normal").wait()
        address = ["--bind-address=127.0.0.1", f"--port={site.port}"]
        self.process = site.spawn_server("mariadbd", *files, *address, "--innodb-flush-log-at-trx-commit=2")
        site.wait_for("server", lambda: self.ask("create database app; select 1"))

    def ask(self, sql: str) -> str:
        login = ["--no-defaults", f"--socket={self.site.data}/socket", "--user=root"]
        return self.site.output("mariadb", *login, "-Ne", sql)

    def statements(self) -> int:
        return int(self.ask("show global status like 'Questions'").split()[1])


STORES: dict[str, type[Postgres | Redis | MariaDb]] = {
    "postgres": Postgres,
    "redis": Redis,
    "mariadb": MariaDb,
}


def cpu_seconds(processes: list[Process]) -> float:
    """Of these processes and their children."""
    pids = {process.pid for process in processes}
    ticks = 0
    for path in Path("/proc").glob("[0-9]*/stat"):
        try:
            fields = path.read_text().rpartition(")")[2].split()
        except OSError:
            continue
        if pids & {int(path.parent.name), int(fields[1])}:
            ticks += sum(map(int, fields[11:15]))
    return ticks / os.sysconf("SC_CLK_TCK")


def resident_megabytes(process: Process) -> float:
    pages = int(Path(f"/proc/{process.pid}/statm").read_text().split()[1])
    return pages * os.sysconf("SC_PAGESIZE") / 1e6


def start_node(site: Site, simba: Path, name: str) -> Process:
    node = site.spawn(name, [simba, "cron", "jobs.toml", "--config=/dev/null", f"--node={name}"])
    # A graceful stop would hand each job over.
    site.cleanup.callback(node.kill)
    site.wait_for(name, lambda: "jobs from jobs.toml" in site.log(name) or node.poll() is not None)
    assert node.poll() is None, site.log(name)
    return node


def jobs_of_first_node(site: Site, simba: Path) -> int:
    return site.output(simba, "jobs", "--config=/dev/null").count("first-node")


def listing_seconds(site: Site, simba: Path, jobs: int) -> float:
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    led = jobs_of_first_node(site, simba)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)

    assert led == jobs, "the first node does not lead all jobs"
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def wait_for_rest(statements: Callable[[], int], jobs: int) -> None:
    """Until a period has fewer statements than jobs, or any start is over: a program may never rest."""
    time.sleep(QUIET_SECONDS)

    deadline = time.monotonic() + jobs * LONGEST_START_SECONDS_PER_JOB
    while time.monotonic() < deadline:
        before = statements()
        time.sleep(QUIET_SECONDS)
        if statements() - before < jobs:
            return


def measure(site: Site, store: str, simba: Path, jobs: int, seconds: int) -> list[str]:
    server = STORES[store](site)
    site.env["SIMBA_URL"] = server.url

    hour = (time.gmtime().tm_hour + 12) % 24
    hook = json.dumps(f"touch {site.home}/alerted")
    text = f'[defaults]\ncommand = "true"\ntz = "UTC"\non_alert = {hook}\n'
    text += "".join(f'[jobs.tenant-{n}]\ncron = "{n % 60} {hour} * * *"\n' for n in range(jobs))
    (site.home / "jobs.toml").write_text(text)

    nodes = [start_node(site, simba, "first-node")]
    site.wait_for("first-node", lambda: jobs_of_first_node(site, simba) == jobs)
    nodes += [start_node(site, simba, f"standby-{n}") for n in (1, 2)]
    wait_for_rest(server.statements, jobs)

    def counters() -> list[float]:
        return [server.statements(), cpu_seconds(nodes), cpu_seconds([server.process])]

    before = counters()
    time.sleep(seconds)
    statements, node_cpu, server_cpu = ((b - a) / seconds for a, b in zip(before, counters(), strict=True))

    assert all(node.poll() is None for node in nodes), "a node has exited"
    assert not (site.home / "alerted").exists(), "an idle job has raised an alert"
    memory = resident_megabytes(nodes[0])
    listing = min(listing_seconds(site, simba, jobs) for _ in range(3))
    return [
        f"{statements:.0f}",
        f"{node_cpu:.2%}",
        f"{server_cpu:.2%}",
        f"{memory:.0f} MB",
        f"{listing * 1000:.0f} ms",
    ]


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("simba", type=Path)
    parser.add_argument("store", nargs="?", choices=STORES, help="the default is all of them")
    parser.add_argument("--jobs", type=int, nargs="+", default=[2_000, 10_000])
    parser.add_argument("--beside", type=Path, help="another program, measured with the fewest jobs")
    parser.add_argument("--seconds", type=int, default=300, help="alerts read each job once in 300")
    args = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    os.umask(0o022)

    trials = [(args.beside, min(args.jobs))] if args.beside else []
    trials += [(args.simba, jobs) for jobs in args.jobs]

    print(HEAD)
    for store in [args.store] if args.store else STORES:
        for simba, jobs in trials:
            with ExitStack() as cleanup:
                cells = measure(Site(cleanup), store, simba.resolve(), jobs, args.seconds)
            print("|", " | ".join([store, str(simba), f"{jobs:,}", *cells]), "|", flush=True)


if __name__ == "__main__":
    main()
