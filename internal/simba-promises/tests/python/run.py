"""Like `simba run contended --wait`, with the Python package. It must also work with the last release."""

import argparse
import enum
import os
import subprocess
import sys

import simba_lease as simba

parser = argparse.ArgumentParser()
parser.add_argument("--key")
parser.add_argument("--enum", action="store_true", help="gives the key as a member of a (str, Enum)")
parser.add_argument("--slots", type=int)
parser.add_argument("-c", required=True)
flags = parser.parse_args()
client = simba.Client(lease=60, renew=2)


def lock(wait: float | None) -> simba.Lock[simba.Term]:
    if flags.slots:
        return client.semaphore("contended", flags.slots, wait=wait)
    if flags.key:
        key = enum.Enum("Keys", {"KEY": flags.key}, type=str)(flags.key) if flags.enum else flags.key
        return client.lock("contended", key=key, wait=wait)
    return client.lock("contended", wait=wait)


def run(wait: float | None) -> None:
    with lock(wait) as term:
        subprocess.run(flags.c, shell=True, check=True, env=os.environ | {"SIMBA_TOKEN": str(term.token)})


while True:
    try:
        run(wait=0)
        break
    except simba.StoreDown:
        # A call can time out on a busy machine.
        continue
    except simba.Busy:
        print("contended", file=sys.stderr, flush=True)
        run(wait=None)
        break
