"""Writes a report every two seconds, in one of all the processes that run this."""

import simba_lease as simba

client = simba.Client()  # reads SIMBA_URL


@client.schedule("report", every=2)  # or cron="0 3 * * *", tz="Europe/Berlin"
def report(tick: simba.Tick) -> None:
    print(f"report of {tick.planned:%X} with token {tick.token}")


client.run()
