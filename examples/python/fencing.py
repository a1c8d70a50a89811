"""Two owners write to a ledger in turn. Then a write of the first arrives late, and is rejected."""

import sqlite3

import simba_lease as simba

client = simba.Client()  # reads SIMBA_URL

db = sqlite3.connect(":memory:")
db.execute("create table ledger (id text primary key, balance integer, fencing_token integer)")
ledger = simba.FencedTable("ledger", key="id")

with client.lock("ledger") as first, db:
    ledger.ensure(db, "ada")
    ledger.write(db, "ada", first, {"balance": 10})

with client.lock("ledger") as second, db:
    ledger.fence(db, "ada", second)  # before the read, so that no late write can follow it
    [balance] = db.execute("select balance from ledger where id = 'ada'").fetchone()
    ledger.write(db, "ada", second, {"balance": balance + 10})
print(f"accepted the tokens {first.token} and {second.token}")

try:
    ledger.write(db, "ada", first, {"balance": 0})
except simba.Stale as stale:
    print(f"rejected the late write with token {stale.token}")
