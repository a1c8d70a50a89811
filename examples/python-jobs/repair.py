"""Repairs the owed runs of all jobs named `invoices.*`, 20 jobs at a time. Skips paused jobs."""

import sys
from concurrent.futures import Future, ThreadPoolExecutor

import simba_lease as simba

client = simba.Client()


def repair(job: simba.Job) -> None:
    for owed in client.owed(job.name).to_repair:  # oldest first
        if client.jobs(job.name)[0].state == "paused":
            raise RuntimeError("somebody has paused it meanwhile")
        client.repair(job.name, owed.planned, unless_cleared=True)


repairs: dict[str, Future[None]] = {}
with ThreadPoolExecutor(20) as pool:
    for job in client.jobs("invoices."):
        if job.state == "paused":
            print(job.name, "is paused, and was skipped")
        else:
            repairs[job.name] = pool.submit(repair, job)

failed = [name for name, future in repairs.items() if future.exception()]
for name in failed:
    print(name, "was not repaired:", repairs[name].exception())
sys.exit(1 if failed else 0)
