#!/usr/bin/env python3
"""Measures a scrape of `simba cron` with many idle jobs, and how long it delays /healthz. Linux only.

    scrape.py target/release/simba
    scrape.py target/release/simba --metric-set alerts --jobs 2000

The store is a SQLite file, which a scrape does not read. It prints one row.
"""

import argparse
import os
import signal
import socket
import subprocess
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection
from pathlib import Path

SCRAPES = 5

HEAD = """\
| jobs | set | series per job | size of a scrape | its time | slowest `/healthz` meanwhile |
|--:|---|--:|--:|--:|--:|"""


def get(port: int, path: str) -> tuple[bytes, float]:
    """Returns the body, and the seconds that it took."""
    begun = time.monotonic()
    connection = HTTPConnection("127.0.0.1", port, timeout=60)
    connection.request("GET", path)
    response = connection.getresponse()
    body = response.read()
    connection.close()

    assert response.status == 200, body
    return body, time.monotonic() - begun


def cpu_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return sum(map(int, fields[11:13])) / os.sysconf("SC_CLK_TCK")


def wait_for_rest(node: subprocess.Popen[bytes], log: Path) -> None:
    """Until the jobs have started, and a second takes under a fifth of a core."""
    while True:
        before = cpu_seconds(node.pid)
        time.sleep(1)
        assert node.poll() is None, log.read_text()
        if "jobs from jobs.toml" in log.read_text() and cpu_seconds(node.pid) - before < 0.2:
            return


def measure(port: int) -> list[str]:
    times = []
    slowest_check = 0.0

    with ThreadPoolExecutor(1) as scraper:
        for _ in range(SCRAPES):
            scrape = scraper.submit(get, port, "/metrics")
            while not scrape.done():
                slowest_check = max(slowest_check, get(port, "/healthz")[1])
                time.sleep(0.005)
            text, seconds = scrape.result()
            times.append(seconds)

    series = text.count(b'name="tenant-0"')
    median = sorted(times)[SCRAPES // 2]
    return [
        str(series),
        f"{len(text) / 1e6:.1f} MB",
        f"{median * 1e3:.0f} ms",
        f"{slowest_check * 1e3:.0f} ms",
    ]


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("simba", type=Path)
    parser.add_argument("--jobs", type=int, default=10_000)
    parser.add_argument("--metric-set", default="all")
    args = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)

    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]

    with tempfile.TemporaryDirectory(prefix="scrape-") as home:
        hour = (time.gmtime().tm_hour + 12) % 24
        jobs = "".join(f'[jobs.tenant-{n}]\ncron = "{n % 60} {hour} * * *"\n' for n in range(args.jobs))
        Path(home, "jobs.toml").write_text(f'[defaults]\ncommand = "true"\ntz = "UTC"\n{jobs}')

        command = [args.simba.resolve(), "cron", "jobs.toml", "--config=/dev/null", f"--listen={port}"]
        env = {"PATH": os.defpath, "SIMBA_URL": f"sqlite:{home}/simba.db", "SIMBA_RUN_DIR": f"{home}/run"}
        # Versions without this setting ignore it.
        env["SIMBA_METRIC_SET"] = args.metric_set

        log = Path(home, "log")
        with log.open("w") as file, subprocess.Popen(command, cwd=home, env=env, stderr=file) as node:
            try:
                wait_for_rest(node, log)
                cells = measure(port)
            finally:
                node.kill()

    print(HEAD)
    print("|", " | ".join([f"{args.jobs:,}", args.metric_set, *cells]), "|")


if __name__ == "__main__":
    main()
