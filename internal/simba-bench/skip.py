#!/usr/bin/env python3
"""Compares a skip of `simba run --once` with a plain `simba run NAME -- true`.

    skip.py target/release/simba sqlite:/tmp/bench.db

Use private stores, such as those of `cargo xtask services up`: a lease and a record stay in each. It prints a
row of medians for each URL, and fails if a skip is the slower one.
"""

import argparse
import statistics
import subprocess
import sys
import time


def milliseconds(command: list[str]) -> float:
    begun = time.monotonic()
    subprocess.run(command, check=True, capture_output=True)
    return (time.monotonic() - begun) * 1000


def measure(simba: str, url: str, rounds: int) -> tuple[float, float]:
    """Returns the medians of a plain run and of a skip."""
    run = [simba, "run", "bench-skip", "--url", url]
    milliseconds([*run, "--once", "v1", "--", "true"])

    plain = []
    skips = []
    for _ in range(rounds):
        plain.append(milliseconds([*run, "--", "true"]))
        # It fails unless it skips.
        skips.append(milliseconds([*run, "--once", "v1", "--", "false"]))
    return statistics.median(plain), statistics.median(skips)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("simba")
    parser.add_argument("urls", nargs="+")
    parser.add_argument("--rounds", type=int, default=31)
    args = parser.parse_args()

    print("| store | plain run | skip | ratio |\n|---|--:|--:|--:|")
    is_slower = False
    for url in args.urls:
        plain, skip = measure(args.simba, url, args.rounds)
        print(f"| {url.partition(':')[0]} | {plain:.0f} ms | {skip:.0f} ms | {skip / plain:.2f} |")
        is_slower |= skip > plain

    if is_slower:
        sys.exit("a skip took longer than a plain run")


if __name__ == "__main__":
    main()
