"""Sends reminders from one process. The others stand by, and one takes over when the leader stops."""

import simba_lease as simba

client = simba.Client()  # reads SIMBA_URL


def remind(term: simba.Term) -> None:
    while True:
        print(f"sending reminders with token {term.token}")
        term.sleep(1)  # raises Lost when the term ends


client.lead("reminders", remind)
client.run()
