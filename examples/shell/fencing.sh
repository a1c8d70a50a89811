#!/bin/sh
# Two owners write to a ledger in turn. Then a write of the first arrives late, and the ledger rejects it. Needs sqlite3.
set -eu
LEDGER=$(mktemp)
export LEDGER
trap 'rm "$LEDGER"' EXIT
sqlite3 "$LEDGER" 'create table ledger (balance integer, token integer); insert into ledger values (0, 0)'

# The check, the read and the write are one statement, so that no other write can come between them.
write='sqlite3 "$LEDGER" "update ledger set balance = balance + 10, token = $SIMBA_TOKEN where token <= $SIMBA_TOKEN returning token"'

first=$(simba run ledger --wait -c "$write")
second=$(simba run ledger --wait -c "$write")
echo "accepted the tokens $first and $second"

late=$(SIMBA_TOKEN=$first sh -c "$write")
[ -n "$late" ] || echo "rejected the late write with token $first"
