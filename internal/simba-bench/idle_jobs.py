#!/usr/bin/env python3
"""Measures what idle jobs cost: `simba cron` on some nodes and a private server. Linux only.

    idle_jobs.py target/release/simba
    idle_jobs.py target/release/simba postgres --jobs 2000 --beside /usr/bin/simba
    idle_jobs.py target/release/simba postgres --jobs 200 2000 --nodes 1 3 10 --seconds 365

Each job is daily, has an alert hook, and is not due for hours. The first node leads all of them.
It prints one row for each store, program, number of jobs and number of nodes. All figures are counts or
CPU times. Each store's `reads` in job_site.py says what it counts.
"""

import argparse
import itertools
import os
import resource
import signal
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

from job_site import STORES, JobSite, Process, jobs_of, resident_megabytes, start_node, write_idle_jobs

# Longer than the 20 s until the first check of the alerts, which writes a record for each job.
QUIET_SECONDS = 30
# The first start of an older program takes up to 90 statements per job, which is minutes on MariaDB.
MAX_START_SECONDS_PER_JOB = 0.06

HEAD = """\
| store | program | jobs | nodes | reads a minute | statements a second | CPU of the nodes \
| CPU of the server | memory of the leader | CPU of `simba jobs` |
|---|---|--:|--:|--:|--:|--:|--:|--:|--:|"""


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


def listing_seconds(site: JobSite, simba: Path, jobs: int) -> float:
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    led = jobs_of(site, simba, "first-node")
    after = resource.getrusage(resource.RUSAGE_CHILDREN)

    assert led == jobs, "the first node does not lead all jobs"
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def wait_for_rest(statements: Callable[[], int], jobs: int) -> None:
    """Until a period has fewer statements than jobs, or any start is over: a program may never rest."""
    time.sleep(QUIET_SECONDS)

    deadline = time.monotonic() + jobs * MAX_START_SECONDS_PER_JOB
    while time.monotonic() < deadline:
        before = statements()
        time.sleep(QUIET_SECONDS)
        if statements() - before < jobs:
            return


def measure(site: JobSite, store: str, simba: Path, jobs: int, standbys: int, seconds: int) -> list[str]:
    server = STORES[store](site)
    site.env["SIMBA_URL"] = server.url
    write_idle_jobs(site, jobs)

    nodes = [start_node(site, simba, "first-node")]
    site.wait_for("first-node", lambda: jobs_of(site, simba, "first-node") == jobs)
    nodes += [start_node(site, simba, f"standby-{n}") for n in range(standbys)]
    wait_for_rest(server.statements, jobs)

    def counters() -> list[float]:
        return [server.reads(), server.statements(), cpu_seconds(nodes), cpu_seconds([server.process])]

    before = counters()
    time.sleep(seconds)
    rates = [(b - a) / seconds for a, b in zip(before, counters(), strict=True)]
    reads, statements, node_cpu, server_cpu = rates

    assert all(node.poll() is None for node in nodes), "a node has exited"
    assert not (site.home / "alerted").exists(), "an idle job has raised an alert"
    memory = resident_megabytes(nodes[0])
    listing = min(listing_seconds(site, simba, jobs) for _ in range(3))
    return [
        f"{reads * 60:,.0f}",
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
    parser.add_argument("store", nargs="?", choices=STORES, help="the default is the first three")
    parser.add_argument("--jobs", type=int, nargs="+", default=[2_000, 10_000])
    parser.add_argument("--nodes", type=int, nargs="+", default=[3])
    parser.add_argument("--beside", type=Path, help="another program, measured with the fewest jobs")
    parser.add_argument("--seconds", type=int, default=300, help="alerts read each job once in 300")
    args = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    os.umask(0o022)

    trials = [(args.beside, min(args.jobs))] if args.beside else []
    trials += [(args.simba, jobs) for jobs in args.jobs]

    print(HEAD)
    for store in [args.store] if args.store else list(STORES)[:3]:
        for (simba, jobs), nodes in itertools.product(trials, args.nodes):
            with ExitStack() as cleanup:
                cells = measure(JobSite(cleanup), store, simba.resolve(), jobs, nodes - 1, args.seconds)
            print("|", " | ".join([store, str(simba), f"{jobs:,}", str(nodes), *cells]), "|", flush=True)


if __name__ == "__main__":
    main()
