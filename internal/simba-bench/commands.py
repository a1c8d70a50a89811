#!/usr/bin/env python3
"""Times the commands of the CLI, and the matching calls in Rust, Python and HTTP. Linux only.

    commands.py target/release/simba --rust target/release/calls
    commands.py target/release/simba --only 'prefix|shards|edit' --jobs 200 --beside /usr/bin/simba

A private PostgreSQL has that many idle jobs, held keys and partitions. One node leads all jobs, and another
stands by. Each cell is one trial. With --beside, both programs take turns, and each command has two rows.
It needs `pip install ./python`.
"""

import argparse
import json
import logging
import os
import re
import signal
import subprocess
import time
from base64 import b64encode
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from functools import partial
from itertools import product
from pathlib import Path
from typing import Any
from urllib.request import Request, urlopen

from job_site import JobSite, Postgres, Process, free_port, jobs_of, start_node, write_idle_jobs
from link import Link

from simba_lease import Client

PASSWORD = "a password for this trial"
PIPES: dict[str, Any] = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True, "bufsize": 1}

OTHER_JOBS = """
[jobs.slow]
cron = "@yearly"
command = "sleep 600"
[jobs.flaky]
every = "1s"
command = "test -e repaired"
"""

# A command with `=>` is timed until it prints that text. A single word is a method of `Trial`.
STEPS = """
run once -- true; run once --once {unique} -- true
run once -- {simba} check; run once --progress-timeout 1m -- {simba} progress
lead service -- echo ready => ready
every tick --every 1s -- echo ready => ready; retire tick
join crew --partitions 1 -- echo ready => ready
cron jobs.toml --check; cron jobs.toml --plan; cron --import crontab
jobs; jobs --owed; history tenant-1
pause tenant-1; resume tenant-1
pause --prefix tenant- --reason trial --yes; resume --prefix tenant- --reason trial --yes
trigger slow; cancel slow
repair flaky --at {owed}; mark-done flaky --at {owed} --reason trial
status; status --keys account; who tenant-1; nodes; groups; top
watch => tenant-; wait tenant-1 --held; health
resize shards --partitions {jobs}; tokens raise shards --above {unique}
tokens raise once --above {unique}
force-release account --key {key} --token {token} --yes; evict {session} --yes
doctor; schema check; schema apply; config check
rust
python
http
edit
step-down tenant-1; drain => process drained
"""

# These find the node by its URL, so their calls are not counted.
ASK_THE_NODE = ("health", "step-down", "drain")

Step = tuple[str, Callable[[], object]]


class Trial:
    """One store and its nodes. They have another link than the steps, whose round trips are counted."""

    def __init__(self, site: JobSite, args: argparse.Namespace, jobs: int, round_trip_ms: int) -> None:
        self.site, self.args, self.jobs = site, args, jobs
        self.direct = Postgres(site).url
        nodes, self.link = (site.cleanup.enter_context(Link(site.port, round_trip_ms / 1000)) for _ in "ab")
        node_url, self.url = (
            self.direct.replace(str(site.port), str(link.port if round_trip_ms else site.port))
            for link in (nodes, self.link)
        )

        site.env |= {"SIMBA_URL": node_url, "SIMBA_CONFIG": "/dev/null"}
        write_idle_jobs(site, jobs, OTHER_JOBS)
        (site.home / "crontab").write_text("".join(f"0 3 * * * /srv/{n}/cron\n" for n in range(jobs)))
        start_node(site, args.simba, "first-node")
        site.wait_for("first-node", lambda: jobs_of(site, args.simba, "first-node") == jobs + 2)
        self.start_standby("standby")

        client = self.client()
        site.wait_for("first-node", lambda: len(client.owed("flaky").to_repair) >= 8)
        client.pause("flaky")
        self.owed = [run.planned for run in client.owed("flaky").to_repair]
        site.wait_for("first-node", lambda: all(job.schedule for job in client.jobs()))
        site.wait_for("first-node", lambda: not client.jobs("flaky")[0].is_running)
        (site.home / "repaired").touch()
        site.cleanup.enter_context(client.lock_all("account", range(jobs)))

    def client(self) -> Client:
        return self.site.cleanup.enter_context(Client(self.direct, drainable=False))

    def start_standby(self, name: str) -> Process:
        """With another run directory, `simba drain` does not reach it."""
        env = self.site.env
        self.site.env = env | {"SIMBA_RUN_DIR": str(self.site.home / name)}
        node = start_node(self.site, self.args.simba, name)
        self.site.env = env
        return node

    def fill(self, command: str, simba: Path) -> list[str]:
        values: dict[str, object] = {"simba": simba, "jobs": self.jobs, "unique": time.time_ns() // 1000}
        if "{owed}" in command:
            values["owed"] = self.owed.pop().isoformat()
        if "{token}" in command or "{session}" in command:
            key = str(values["unique"])
            self.client().lock("account", key=key, raise_on_loss=False).acquire()
            lease = json.loads(self.site.output(simba, "who", "account", "--key", key, "--json"))
            values |= {"key": key, "token": lease["token"], "session": lease["owner"]["session"]}
        return [word.format_map(values) for word in command.split()]

    def run(self, words: list[Any], awaited: str) -> None:
        options = {"cwd": self.site.home, "env": self.site.env, "stderr": subprocess.STDOUT, **PIPES}
        with subprocess.Popen(words, **options) as process:
            if awaited:
                assert any(awaited in line for line in process.stdout or []), f"{words} has failed"
                process.terminate()
            output = process.communicate()[0]
        assert awaited or process.returncode == 0, f"{words}: {output[-2000:]}"

    def commands(self, line: str, note: str = "") -> Iterator[Step]:
        for simba, text in product(filter(None, [self.args.beside, self.args.simba]), line.split("; ")):
            command, _, awaited = text.partition(" => ")
            url = self.site.env["SIMBA_URL"] if command.startswith(ASK_THE_NODE) else self.url
            name = re.sub(r" (--yes|--reason trial|-- echo ready|\{\w+\})", "", command)
            name = f"`{name}`{note}{', before' if simba == self.args.beside else ''}"
            yield name, partial(self.run, [simba, "--url", url, *self.fill(command, simba)], awaited)

    def rust(self) -> Iterator[Step]:
        if not self.args.rust:
            return
        with subprocess.Popen([self.args.rust, self.url], env=self.site.env, **PIPES) as process:
            ask, read = process.stdin.write, process.stdout.readline
            while name := read().strip():
                yield f"Rust: `{name}`", lambda: (ask("\n"), read())
        assert process.returncode == 0

    def python(self) -> Iterator[Step]:
        with Client(self.url, drainable=False) as client:
            client.ready()
            one, many = client.lock("once"), client.lock_all("order", range(self.jobs))
            yield "Python: `lock`", lambda: one.release(one.acquire())
            yield "Python: `lock_all`", lambda: many.release(many.acquire())
            yield "Python: `jobs`", client.jobs
            for name in ("leader", "history", "owed", "pause", "resume", "trigger", "cancel"):
                yield f"Python: `{name}`", partial(getattr(client, name), "slow")
            yield "Python: `repair`", lambda: client.repair("flaky", self.owed.pop())
            yield "Python: `mark_done`", lambda: client.mark_done("flaky", self.owed.pop(), reason="trial")

    def http(self) -> Iterator[Step]:
        """The server shares a scan between requests, so only the first has to wait for one."""
        address = f"127.0.0.1:{free_port()}"
        login = b64encode(f"operator:{PASSWORD}".encode()).decode()
        headers = {"Authorization": f"Basic {login}", "Content-Type": "application/json"}

        def ask(path: str, **fields: str) -> bytes:
            body = json.dumps(fields).encode() if path.startswith("/api/v1/jobs/") else None
            with urlopen(Request(f"http://{address}{path}", body, headers)) as response:
                return bytes(response.read())

        def first_response() -> None:
            while address not in self.site.log("serve"):
                assert server.poll() is None, self.site.log("serve")
                time.sleep(0.005)
            ask("/api/v1/nodes")

        (self.site.home / "password").write_text(PASSWORD)
        options = ["--listen", address, "--password-file=password", "--allow-actions", "--url", self.url]
        server = self.site.spawn("serve", [self.args.simba, "serve", *options])
        yield "`serve`", first_response
        for path in ("/", "/metrics", "/api/v1/jobs", "/api/v1/leases"):
            yield f"HTTP: `GET {path}`", partial(ask, path)
        for action in ("pause", "resume", "run", "cancel"):
            yield f"HTTP: `{action}`", partial(ask, f"/api/v1/jobs/slow/{action}")
        for action in ("repair", "mark-done"):
            fields = {"at": self.owed.pop().isoformat(), "reason": "trial"}
            yield f"HTTP: `{action}`", partial(ask, f"/api/v1/jobs/flaky/{action}", **fields)
        server.kill()

    def edit(self) -> Iterator[Step]:
        """As in a deploy that changes a default, a standby has another schedule for every job."""
        file = self.site.home / "jobs.toml"
        file.write_text(file.read_text().replace('"UTC"', '"Europe/Paris"'))
        node = self.start_standby("edited")
        status = [self.args.simba, "status", "--all"]
        self.site.wait_for("edited", lambda: self.site.output(*status).count("edited") > self.jobs)
        yield from self.commands("jobs", ", during an edit")
        node.kill()

    def measure(self) -> Iterator[tuple[str, float, int]]:
        """Yields the name, the seconds and the round trips of each step."""
        for line in filter(re.compile(self.args.only).search, STEPS.strip().splitlines()):
            for name, step in getattr(self, line)() if line.isalpha() else self.commands(line):
                trips, begun = self.link.trips, time.monotonic()
                step()
                yield name, time.monotonic() - begun, self.link.trips - trips


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("simba", type=os.path.abspath)
    parser.add_argument("--rust", type=os.path.abspath, help="the program of src/bin/calls.rs")
    parser.add_argument("--beside", type=os.path.abspath, help="an earlier program")
    parser.add_argument("--jobs", type=int, nargs="+", default=[200, 2_000])
    parser.add_argument("--ms", type=int, nargs="+", default=[0, 20], help="round trips; 0 is loopback")
    parser.add_argument("--only", default="", help="a regular expression that selects lines of STEPS")
    args = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    os.umask(0o022)
    logging.disable()

    rows = defaultdict(list)
    for ms, jobs in product(args.ms, args.jobs):
        with ExitStack() as cleanup:
            for name, seconds, trips in Trial(JobSite(cleanup), args, jobs, ms).measure():
                rows[name].append(f"{seconds:.2f} ({trips})" if trips else f"{seconds:.2f}")

    head = [f"{ms} ms, {jobs:,}" if ms else f"loopback, {jobs:,}" for ms, jobs in product(args.ms, args.jobs)]
    print("| seconds (round trips) |", " | ".join(head), f"|\n|---|{'--:|' * len(head)}")
    for name, cells in rows.items():
        print("|", " | ".join([name, *cells]), "|")


if __name__ == "__main__":
    main()
