"""Charges an account under a lock. A second process waits for its turn."""

import simba_lease as simba

client = simba.Client()  # reads SIMBA_URL

with client.lock("account", key="ada@example.com", wait=30) as term:
    for step in 1, 2, 3:
        term.ensure_valid(2)  # raises Lost unless there is time for the step
        print(f"step {step} with token {term.token}")
        term.sleep(1)
