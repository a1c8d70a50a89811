"""Publishes each crate after those that it depends on. The arguments go to `cargo publish`.

`cargo publish --workspace` gives up at the registry's limit on new crates, and then refuses to run again,
because the first crates exist. This waits as long as the registry asks, and skips what it has.
"""

import json
import os
import re
import subprocess
import sys
import time
from email.utils import parsedate_to_datetime
from graphlib import TopologicalSorter

CARGO = os.environ.get("CARGO", "cargo")
# The wait if the registry names no time. It admits one new crate in this period.
REFILL_SECONDS = 600
# The longest wait for one crate. A longer one means a daily limit, which no job of a workflow outlasts.
TIMEOUT_SECONDS = 3600


def crates() -> list[str]:
    metadata = json.loads(subprocess.check_output([CARGO, "metadata", "--no-deps", "--format-version=1"]))
    needs = {
        # Cargo leaves out a dependency of the tests if it has no version.
        package["name"]: [
            each["name"] for each in package["dependencies"] if "path" in each and each["req"] != "*"
        ]
        for package in metadata["packages"]
        if package["publish"] is None
    }
    return list(TopologicalSorter(needs).static_order())


def seconds_to_wait(refusal: str) -> float:
    named = re.search(r"try again after (.+? GMT)", refusal)
    if named is None:
        return REFILL_SECONDS

    # The registry rounds its time down to a second.
    return max(parsedate_to_datetime(named[1]).timestamp() - time.time(), 0) + 1


def publish(crate: str, arguments: list[str]) -> None:
    command = [CARGO, "publish", "--locked", "--color=never", f"--package={crate}", *arguments]
    deadline = time.monotonic() + TIMEOUT_SECONDS

    while True:
        result = subprocess.run(command, stderr=subprocess.PIPE, text=True)
        if result.returncode == 0:
            print(f"{crate}: published", flush=True)
            return

        # Cargo says the first, and the registry the second while its index lags behind.
        if re.search(rf"crate {crate}@\S+ already exists|is already uploaded", result.stderr):
            print(f"{crate}: was published before", flush=True)
            return

        wait = seconds_to_wait(result.stderr)
        is_limited = re.search(r"(status|got) 429", result.stderr)
        if not is_limited or time.monotonic() + wait > deadline:
            sys.exit(f"{result.stderr}\ncannot publish {crate}; run this again to continue with it")

        print(f"{crate}: waiting {wait:.0f} s for the registry's rate limit", flush=True)
        time.sleep(wait)


for name in crates():
    publish(name, sys.argv[1:])
