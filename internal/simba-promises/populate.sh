#!/usr/bin/env bash
# `populate.sh SIMBA URL` fills an empty store with what tests/it/stored expects, for the data of a new commit. It prints "ready" when
# the store can be dumped, and keeps the owners of leases and the waiter for `held` alive until its standard input closes.
# It needs faketime, and that commit's Python package in PYTHONPATH. Give a Redis URL the parameter restart_wait=off.
set -euo pipefail
program=$1
export SIMBA_URL=$2
simba() { "$program" --quiet "$@"; }
await() { until simba "${@:2}" --json | grep -q "$1"; do sleep 0.5; done; }
files=$(mktemp -d)
await_file() { until grep -qs "$1" "$files/$2"; do sleep 0.1; done; }
# The offset of a yearly job that is due soon.
soon() { echo $((($(date +%s) + 20) % (365 * 24 * 3600))); }
trap 'kill $(jobs -p); kill -CONT $(jobs -p); wait; rm -r "$files"' EXIT

simba schema apply --yes
# Tokens that a floating-point number cannot tell apart. On etcd and ZooKeeper they begin a new era.
simba tokens raise free --above 9007199254740991
simba tokens raise held --above 9007199254740993
simba run free -- true
simba run free --namespace staging -- true
simba resize billing --partitions 4
if [[ $SIMBA_URL == redis:* ]]; then
    simba tokens raise forgotten --above 1700000000000000
    simba tokens forget forgotten --yes
fi

# A changed schedule, which has an installation time. Its last run failed both attempts.
"$program" every nightly --every 365d -- true &
await '"leader":{' jobs nightly
simba trigger nightly --wait
kill $! && wait $! || true
"$program" every nightly --every 10s --retries 1 --retry-delay 100ms --node old-1 --history-stderr \
    -c 'printf "disk full" >&2; exit 3' &
await '"result":"failed"' jobs nightly
kill $! && wait $! || true

# A paused schedule whose last run was triggered, and a retired one.
"$program" every report --cron '0 3 * * 1-5' --tz Europe/Berlin -- true &
await '"leader":{' jobs report
simba trigger report --wait
kill $! && wait $! || true
simba pause report --reason 'database migration'
"$program" every retired --every 365d -- true &
await '"leader":{' jobs retired
kill $! && wait $! || true
simba retire retired

# A run for a past time, a cancelled run, and a failure with its alert. The failing hook leaves a warning.
"$program" every payroll --every 365d --lease 1h --renew 2s --node old-1 --on-failure 'exit 9' \
    --on-alert "echo \$SIMBA_ALERT >> $files/alerts" -- sh "$files/payroll" &
await '"leader":{' jobs payroll
echo true > "$files/payroll"
simba trigger payroll --at 2020-01-31T03:00:00Z --wait
echo 'sleep 3600' > "$files/payroll"
simba trigger payroll
await '"outcome":"running"' history payroll
simba cancel payroll
echo 'exit 3' > "$files/payroll"
simba trigger payroll --wait || true
await_file failing alerts
await '"warnings":\[{' jobs payroll
kill $! && wait $! || true

# A failure whose alert has reached nobody.
"$program" every audit --every 365d --lease 1h --renew 2s --node old-1 --on-alert 'exit 9' -c 'exit 3' &
await '"leader":{' jobs audit
simba trigger audit --wait || true
await '"warnings":\[{' jobs audit
kill $! && wait $! || true

# A run that waited for its lock when its leader stopped.
"$program" run books --lease 1h -- sleep 3600 &
owner=$!
simba wait books --held
"$program" every ledger --every 365d --offset "$(soon)s" --missed skip --lock books --lease 1h --renew 2s --node old-1 -- true &
await '"waiting":{' jobs ledger
kill $! && wait $! || true
kill $owner && wait $owner || true

# A job that a reload has switched off.
printf '[jobs.seasonal]\nevery = "10s"\ncommand = "true"\n' > "$files/jobs.toml"
"$program" cron "$files/jobs.toml" --lease 1h --renew 2s --node old-1 &
await '"outcome":"succeeded"' history seasonal
echo 'enabled = false' >> "$files/jobs.toml"
kill -HUP $!
await '"leader":null' jobs seasonal
kill $! && wait $! || true

# A failure whose alert has reached the mailbox, but not the hook.
printf '#!/bin/sh\ncat >> %s\n' "$files/mail" > "$files/sendmail"
chmod +x "$files/sendmail"
PATH=$files:$PATH "$program" every export --every 365d --lease 1h --renew 2s --node old-1 --overdue-after 2h \
    --mail-to ops@example.com --on-alert 'exit 9' -c 'exit 3' &
await '"leader":{' jobs export
simba trigger export --wait || true
await_file Subject mail
await '"warnings":\[{' jobs export
kill $! && wait $! || true

# A job that owes times. Four runs fail, of which later entries push the first out of the history. One run is interrupted.
cat > "$files/invoices" << 'END'
echo "$SIMBA_SCHEDULED_AT" >> "$0.times"
case $(wc -l < "$0.times") in
1 | 14 | 16 | 18) exit 3 ;;
20) echo hangs > "$0.state" && sleep 3600 ;;
esac
END
time_of_run() { sed -n "$1p" "$files/invoices.times"; }
invoices=(every invoices --every 2s --missed skip --grace 0s --lease 1h --renew 2s --node old-1 -- sh "$files/invoices")
"$program" "${invoices[@]}" &
await_file hangs invoices.state
kill $! && wait $! || true

# Its next leader gives up that run, and the times that have passed since. One failure is repaired, and one is marked as done.
sleep 15
"$program" "${invoices[@]}" &
await '"leader":{' jobs invoices
simba trigger invoices --at "$(time_of_run 14)" --wait
kill $! && wait $! || true
simba mark-done invoices --at "$(time_of_run 16)" --reason 'sent manually'

# A time that was never owed gets no entry, and is only listed as repaired.
simba mark-done invoices --at 2020-01-31T03:00:00Z --reason typo

# Two edits leave runs in doubt, and two runs fail. One of these is repaired, and a manual run clears the rest.
refunds=(every refunds --lease 1h --renew 2s --node old-1)
for days in 365 364; do
    "$program" "${refunds[@]}" --every ${days}d -- true &
    await '"leader":{' jobs refunds
    sleep 10
    kill $! && wait $! || true
done
"$program" "${refunds[@]}" --every 5s -c "echo \$SIMBA_SCHEDULED_AT >> $files/refunds; [ \$(wc -l < $files/refunds) -gt 2 ]" &
await '"outcome":"succeeded"' history refunds
simba trigger refunds --at "$(head -1 "$files/refunds")" --owed --wait
simba trigger refunds --wait
kill $! && wait $! || true

# Only the second run of a latest_only job succeeds. So many failures follow that the archive notes that success.
"$program" every backup --every 1s --latest-only --missed last=100 --lease 1h --renew 2s --node old-1 \
    -c "echo >> $files/backup; wc -l < $files/backup | tee -a $files/backups | grep -qx 2" &
await_file '^24$' backups
kill $! && wait $! || true

# Two edits leave a run of a yearly job in doubt, which counts as lost days.
taxes=(every taxes --lease 1h --renew 2s --node old-1)
for days in 363 364; do
    "$program" "${taxes[@]}" --every ${days}d -- true &
    await '"leader":{' jobs taxes
    sleep 10
    passed=${passed:-$((($(date +%s) - 2) % (365 * 24 * 3600)))}
    kill $! && wait $! || true
done
"$program" "${taxes[@]}" --every 365d --offset "${passed}s" -- true &
await '"uncertain":true' history taxes
kill $! && wait $! || true

# A run whose leader was killed, so the history lacks its end. The request for its repair says so.
transfers=(every transfers --every 5s --missed skip --lease 20s --node old-1
    -c "echo \$SIMBA_SCHEDULED_AT >> $files/transfers; [ \$(wc -l < $files/transfers) -gt 1 ] || sleep 3600")
"$program" "${transfers[@]}" &
await_file Z transfers
await '"outcome":"running"' history transfers
kill -KILL $! && wait $! || true
"$program" "${transfers[@]}" &
await '"outcome":"succeeded"' history transfers
simba trigger transfers --at "$(head -1 "$files/transfers")" --owed --wait
kill $! && wait $! || true

# A leader with a fast clock claims a run, and that claim holds up the next leader.
skewed=(every skewed --every 5s --lease 1h --renew 2s --node old-1 -- true)
LD_PRELOAD=$(faketime -m -f +0 printenv LD_PRELOAD) FAKETIME=+10m FAKETIME_DONT_FAKE_MONOTONIC=1 NO_FAKE_STAT=1 "$program" "${skewed[@]}" &
await '"outcome":"succeeded"' history skewed
kill $! && wait $! || true
"$program" "${skewed[@]}" &
await '"held_up_since_ms":[0-9]' jobs skewed
kill $! && wait $! || true

# A run that has failed, and whose leader has left its retry to the next one.
"$program" every payouts --every 365d --offset "$(soon)s" --retries 2 --retry-delay 30s --lease 1h --renew 2s --node old-1 \
    -c 'exit 3' 2> "$files/payouts" &
await_file 'retry 1 of 2' payouts
kill $! && wait $! || true

# A job that was reloaded with another schedule during its run, which the stop then interrupted.
printf '[jobs.edited]\nevery = "365d"\ncommand = "sleep 3600"\noffset = "%ss"\n' "$(soon)" > "$files/edited.toml"
"$program" cron "$files/edited.toml" --grace 0s --lease 1h --renew 2s --node old-1 &
await '"outcome":"running"' history edited
sed -i 's/365d/366d/' "$files/edited.toml"
kill -HUP $!
sleep 5
kill $! && wait $! || true

# A retired job that has returned, and is paused for a limited time.
"$program" every returned --every 365d -- true &
await '"leader":{' jobs returned
kill $! && wait $! || true
simba retire returned
"$program" every returned --every 365d -- true &
simba wait returned --held
simba trigger returned --wait
kill $! && wait $! || true
simba pause returned --for 3650d --reason 'contract suspended'

# A run whose process crashed after `complete()`.
python3 - > "$files/receipts" << 'END' &
import time, simba_lease
client = simba_lease.Client(lease=20, node="old-1")
@client.schedule("receipts", every=5, missed="skip", at_least_once=True)
def receipts(tick):
    tick.complete()
    print("completed", flush=True)
    time.sleep(3600)
client.run()
END
await_file completed receipts
sleep 3
kill -KILL $! && wait $! || true
simba run receipts --wait -- true

# So many runs fail that the archive has a span. A mark then covers all runs up to the third.
"$program" every sync --every 1s --missed last=100 --lease 1h --renew 2s --node old-1 \
    -c "echo \$SIMBA_SCHEDULED_AT >> $files/sync; wc -l < $files/sync >> $files/syncs; exit 3" &
await_file '^30$' syncs
kill $! && wait $! || true
simba mark-done sync --until "$(sed -n 3p "$files/sync")" --yes --reason 'synced manually'

# A history that has replaced an unreadable one, of which the store has a copy.
if [[ $SIMBA_URL == sqlite:* ]]; then
    for leader in first second; do
        "$program" every damaged --every 365d -- true &
        simba wait damaged --held
        simba trigger damaged --wait
        kill $! && wait $! || true
        [[ $leader == second ]] || python3 -c 'import sqlite3, sys; sqlite3.connect(sys.argv[1]).executescript(sys.argv[2])' \
            "${SIMBA_URL#sqlite:}" "update simba_record set content = content || '~' where kind = 'history' and name = 'damaged'"
    done
fi

# A leader whose work has failed.
"$program" lead crashing --lease 1h --renew 2s --node old-1 -c "echo >> $files/crash; wc -l < $files/crash >> $files/crashes; exit 3" &
await_file '^2$' crashes
kill $! && wait $! || true

# A key of --once that is done, and one whose command has failed.
simba run migrate --once v1 -- true
simba run migrate --once v2 -- false || true

# A resized group, which has a token floor.
for count in 1 2; do
    simba resize shards --partitions $count
    "$program" join shards --partitions $count --lease 1h --renew 2s -c "echo \$SIMBA_PARTITION >> $files/shards; sleep 3600" &
    await_file $((count - 1)) shards
    kill $! && wait $! || true
done

# Buckets have no priorities and no keyed locks.
if [[ $SIMBA_URL != s3:* ]]; then
    # A move that has begun. A run delays it until the successor is ready, and paused.
    moving=(every moving --every 365d --lease 1h --renew 3s --preempt-delay 1s -c "until [ -e $files/go ]; do sleep 0.2; done")
    "$program" "${moving[@]}" --node old-5 --priority 1 2> "$files/log" &
    leader=$!
    await '"leader":{' jobs moving
    simba trigger moving
    "$program" "${moving[@]}" --node old-6 --priority 10 &
    await '"priority":10,[^}]*"ready":true' jobs moving
    kill -STOP $!
    touch "$files/go"
    await_file 'handing over' log
    kill $leader && wait $leader || true

    simba tokens raise account --family --above 9007199254740993
    "$program" run account --key ada@example.com --lease 1h --node old-3 -- sleep 3600 &
    simba wait account --key ada@example.com --held
fi

# On PostgreSQL, this session records that its releases notify nobody.
silent=$SIMBA_URL
[[ $SIMBA_URL != postgres:* ]] || silent+='?broadcast=off'
SIMBA_URL=$silent "$program" run api --slots 2 --lease 1h --node old-4 -- sleep 3600 &
simba wait api --held

"$program" lead held --lease 1h --node old-1 --advertise http://old-1.example -- sleep 3600 &
await old-1.example who held
"$program" lead held --lease 1h --node old-2 -- sleep 3600 &
await old-2 nodes
echo ready
read -r || true
