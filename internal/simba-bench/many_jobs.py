#!/usr/bin/env python3
"""Runs `simba cron` on three nodes and a private server, with default settings. Linux only.

    many_jobs.py target/release/simba postgres
    many_jobs.py target/release/simba redis --jobs 2000 --period 120 --no-faults

All jobs are due at the same time. The first round measures. During the next ones the file is reloaded,
the busiest node is killed, and the store restarts. It fails if a run happens twice, if a due run is
neither done nor reported to on_failure, or if a limit is exceeded.
"""

import argparse
import os
import shutil
import signal
import socket
import subprocess
import tempfile
import time
from collections import Counter
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

Process = subprocess.Popen[bytes]


class Trial:
    def __init__(self, args: argparse.Namespace, home: Path, cleanup: ExitStack) -> None:
        self.args, self.home, self.cleanup = args, home, cleanup
        with socket.create_server(("127.0.0.1", 0)) as free:
            self.port = free.getsockname()[1]
        self.nodes: list[Process] = []
        self.connections = 0

    def spawn(self, name: str, command: list[Any], stop: int, **options: Any) -> Process:
        with (self.home / f"{name}.log").open("a") as log:
            process = subprocess.Popen(
                list(map(str, command)), cwd=self.home, stdout=log, stderr=log, **options
            )
        self.cleanup.callback(process.wait)
        self.cleanup.callback(process.send_signal, stop)
        return process

    def start_store(self) -> Process:
        if self.args.store == "redis":
            self.url = f"redis://127.0.0.1:{self.port}?restart_wait=off"
            return self.spawn(
                "store", ["redis-server", "--bind", "127.0.0.1", "--port", self.port], signal.SIGINT
            )
        self.url = f"postgres://app@127.0.0.1:{self.port}/postgres"
        programs, data = max(Path("/usr/lib/postgresql").glob("*/bin")), self.home / "data"
        user = "nobody" if os.geteuid() == 0 else None
        if not data.exists():
            data.mkdir()
            shutil.chown(data, user or os.geteuid())
            self.spawn(
                "store", [programs / "initdb", "-N", "-U", "app", data], signal.SIGINT, user=user
            ).wait()
        command = [programs / "postgres", "-D", data, "-h", "127.0.0.1", "-p", self.port, "-k", data]
        return self.spawn("store", command, signal.SIGINT, user=user)

    def write_jobs(self, version: int) -> None:
        """Each version changes every second job. A run is one shell builtin, which dates its file."""
        text = f"""[defaults]
            every = "{self.args.period}s"
            command = "echo $SIMBA_NODE >>runs/$SIMBA_RUN_ID"
            on_failure = "echo $SIMBA_RUN_ID $SIMBA_OUTCOME $SIMBA_MISSED >>reports"
        """
        text += "".join(f"[jobs.j{n}]\nenv.VERSION = {n % 2 * version}\n" for n in range(self.args.jobs))
        (self.home / "jobs.toml").write_text(text)

    def wait_until(self, moment: float) -> None:
        while (left := moment - time.time()) > 0:
            rows = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()]
            to_store = {f"socket:[{row[9]}]" for row in rows if row[2].endswith(f":{self.port:04X}")}
            for node in self.nodes:
                found = set()
                for descriptor in Path(f"/proc/{node.pid}/fd").iterdir():
                    with suppress(FileNotFoundError):
                        found.add(os.readlink(descriptor))
                self.connections = max(self.connections, len(found & to_store))
            time.sleep(min(left, 0.5))

    def stats(self) -> list[list[str]]:
        return [Path(f"/proc/{node.pid}/stat").read_text().rpartition(")")[2].split() for node in self.nodes]

    def cpu(self) -> float:
        """The seconds that all nodes and their finished children have used."""
        return sum(int(ticks) for stat in self.stats() for ticks in stat[11:15]) / os.sysconf("SC_CLK_TCK")

    def runs(self, due: int) -> list[Path]:
        return list((self.home / "runs").glob(f"*@{due}000"))

    def measure(self, due: int) -> float:
        """Prints the cost of one round, and returns the memory of the largest node after it."""
        self.wait_until(due - 5.1)
        before = self.cpu()
        self.wait_until(due - 0.1)
        idle, before = (self.cpu() - before) / 5, self.cpu()
        while len(self.runs(due)) < self.args.jobs and time.time() < due + self.args.period - 3:
            self.wait_until(time.time() + 0.5)
        self.wait_until(time.time() + 2)
        runs = self.runs(due)
        assert len(runs) == self.args.jobs, f"only {len(runs)} jobs ran"
        cost = (self.cpu() - before - idle * (time.time() - due)) / len(runs)
        late = max(run.stat().st_mtime for run in runs) - due
        pages = max(
            [int(n) for n in Path(f"/proc/{node.pid}/statm").read_text().split()[1:3]] for node in self.nodes
        )
        memory, code = (count * os.sysconf("SC_PAGESIZE") / 1e6 for count in pages)
        print(f"{cost * 1000:.1f} ms of CPU per run; the last one started {late:.2f} s late")
        print(f"idle: {idle:.1%} of a core in all; {memory:.0f} MB in the largest, {code:.0f} MB of it code")
        return memory

    def inject_faults(self, first: int, store: Process) -> int:
        """Returns the last scheduled time, by which all has recovered."""
        period: int = self.args.period
        self.write_jobs(1)
        self.wait_until(first + period - 0.05)
        for node in self.nodes:
            node.send_signal(signal.SIGHUP)
        self.wait_until(first + 2 * period + 0.3)
        leaders = Counter(int(run.read_text()) for run in self.runs(first + period))
        assert leaders.total() == self.args.jobs, "the reload skipped runs"
        self.nodes.pop(leaders.most_common()[0][0]).kill()
        self.wait_until(first + 4 * period + 0.3)
        store.send_signal(signal.SIGINT)
        store.wait()
        time.sleep(2)
        self.start_store()
        self.wait_until(first + 7 * period - 1)
        return first + 6 * period

    def verify(self, times: range) -> None:
        done = {run.name: len(run.read_text().split()) for run in (self.home / "runs").iterdir()}
        reported = {}
        for run, outcome, missed in map(str.split, (self.home / "reports").read_text().splitlines()):
            job, first = run.split("@")
            for n in range(int(missed) if outcome == "missed" else 1):
                reported[f"{job}@{int(first) + n * times.step * 1000}"] = outcome
        due = {f"j{n}@{at}000" for n in range(self.args.jobs) for at in times}
        twice, silent = [run for run in done if done[run] > 1], sorted(due - done.keys() - reported.keys())
        print(f"{len(due)} due, {len(due & done.keys())} done, reported: {dict(Counter(reported.values()))}")
        print(
            f"{len(twice)} twice, {len(silent)} lost silently; up to {self.connections} connections per node"
        )
        assert not twice and not silent, (twice[:5], silent[:5])
        assert len(self.runs(times[-1])) == self.args.jobs, "some jobs did not recover"
        assert self.connections <= 3

    def run(self) -> None:
        (self.home / "runs").mkdir()
        (self.home / "reports").touch()
        store, period = self.start_store(), self.args.period
        self.write_jobs(0)
        # The nodes start after a scheduled time, and settle before the next one.
        settling = min(period - 1, 10 + self.args.jobs / 100)
        first = int(time.time() + 1 + settling) // period * period + period
        self.wait_until(first - settling)
        env = {
            "PATH": os.defpath,
            "SIMBA_URL": self.url,
            "SIMBA_RUN_DIR": f"{self.home}/run",
            "TMPDIR": self.home,
        }
        for n in range(3):
            command = [self.args.simba.resolve(), "cron", "jobs.toml", "--config=/dev/null", f"--node={n}"]
            self.nodes.append(self.spawn(f"node-{n}", command, signal.SIGKILL, env=env))
        memory = self.measure(first)
        last = first if self.args.no_faults else self.inject_faults(first, store)
        self.verify(range(first, last + 1, period))
        assert memory < 60 * max(1, self.args.jobs / 200), "an idle node takes too much memory"


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("simba", type=Path)
    parser.add_argument("store", choices=["postgres", "redis"])
    parser.add_argument("--jobs", type=int, default=200)
    parser.add_argument("--period", type=int, default=15, help="seconds between two rounds")
    parser.add_argument("--no-faults", action="store_true")
    args = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    os.umask(0o022)
    home = Path(tempfile.mkdtemp(prefix="many-jobs-"))
    home.chmod(0o755)
    print(f"{args.jobs} jobs on {args.store}; a failure leaves the logs in {home}")
    with ExitStack() as cleanup:
        Trial(args, home, cleanup).run()
    shutil.rmtree(home)


if __name__ == "__main__":
    main()
