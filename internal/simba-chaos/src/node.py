"""A node in Python, with the locks, the elections, the group and the schedules of workload.rs."""

import asyncio
import socket
import sys
import threading
import time

import simba_lease as simba

_, PROCESS, URL, RECORDER = sys.argv
LEASE = 2
STEP = 0.025

recorder = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
recorder.connect(RECORDER)
client = simba.Client(URL, lease=LEASE, node=PROCESS)


def now():
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME)


def send(at, *words):
    recorder.send(" ".join(map(str, (at, PROCESS, *words))).encode())


def work(term, limit=float("inf")):
    """Checks the term, works for a step and writes, until the term ends or the limit has passed."""
    since = now()
    # The clock is read first, so a stall before the check can only shorten the recorded interval.
    while (at := now()) and term.is_valid:
        send(at, "valid", term.name, term.token, since)
        if at - since >= limit * 1e9:
            return
        time.sleep(STEP)
        send(now(), "write", term.name, term.token)


def lead(term):
    work(term, LEASE / 2)
    raise RuntimeError("failed work steps down")


terms = set()


@client.schedule("schedule", every=0.25, missed="last=40")
def run(tick):
    send(now(), "run", tick.term.name, round(tick.planned.timestamp() * 1000))
    # The first run of each term starts the writes of that term.
    if (tick.term.name, tick.token) not in terms:
        terms.add((tick.term.name, tick.token))
        threading.Thread(target=work, args=[tick.term], daemon=True).start()


async def take_locks():
    while True:
        for name in ("lock.0", "lock.1"):
            try:
                async with client.lock(name, wait=LEASE / 2) as term:
                    await asyncio.to_thread(work, term, STEP)
            except simba.SimbaError as error:
                send(now(), "info", "lock_failed", type(error).__name__)
            await asyncio.sleep(2 * STEP)


if not URL.startswith(("s3:", "az:")):
    client.lead("preferred", work, priority=int(PROCESS[1]), preempt_delay=LEASE / 2)
    for job in ("balanced-a", "balanced-b"):
        client.schedule(job, every=LEASE / 2, balance=True, preempt_delay=LEASE / 2)(run)

client.start()
client.lead("election", lead)
client.join("group", 4, lambda partition: work(partition.term))
asyncio.run(take_locks())
