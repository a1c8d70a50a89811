"""Writes a report every two seconds, in one of all the processes that run this."""

import os

import simba_lease as simba

client = simba.Client(os.environ.get("SIMBA_URL", "sqlite:example.db"))


@client.schedule("report", every=2)  # or cron="0 3 * * *", tz="Europe/Berlin"
def report(tick: simba.Tick) -> None:
    print(f"report of {tick.planned:%X} with token {tick.token}")


client.run()
