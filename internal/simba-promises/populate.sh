#!/usr/bin/env bash
# `populate.sh SIMBA URL` fills an empty store with what tests/it/stored expects, for the data of a new commit. It prints "ready" when
# the store can be dumped, and keeps the holder and the waiter of the lease `held` alive until its standard input closes.
set -euo pipefail
program=$1
export SIMBA_URL=$2
simba() { "$program" --quiet "$@"; }
await() { until simba "${@:2}" --json | grep -q "$1"; do sleep 0.2; done; }
trap 'kill $(jobs -p)' EXIT

simba schema apply --yes
# Tokens that a floating-point number cannot tell apart. On etcd and ZooKeeper they begin a new era.
simba tokens raise free --above 9007199254740991
simba tokens raise held --above 9007199254740993
simba run free -- true
simba run free --namespace staging -- true
simba resize billing --partitions 4
if [[ $SIMBA_URL == redis:* ]]; then
    simba tokens raise forgotten --above 1700000000000000
    simba tokens forget forgotten --yes --url "$SIMBA_URL?tokens=clock"
fi

# A schedule whose last run failed, and one whose last run was triggered.
"$program" every nightly --every 10s -c 'exit 3' &
await '"result":"failed"' jobs nightly
kill $! && wait $! || true
"$program" every report --cron '0 3 * * 1-5' --tz Europe/Berlin -- true &
await '"leader":{' jobs report
simba trigger report --wait
kill $! && wait $! || true

"$program" lead held --lease 1h --node old-1 -- sleep 3600 &
simba wait held --held
"$program" lead held --lease 1h --node old-2 -- sleep 3600 &
await old-2 nodes
echo ready
read -r || true
