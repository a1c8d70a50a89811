#!/bin/bash
# What the CLI's listing leaves to its reader. It is linked as `sellers-due`, `pay` and `page`.
set -eu
verb=${0##*/}
if [ "$verb" = page ]; then
    set -- "$(cat)"
fi

exec 3<>"/dev/tcp/127.0.0.1/$BANK_PORT"
printf '%s\0' "$verb $*" >&3

if ! read -r reply <&3; then
    echo "the bank refused" >&2
    exit 1
fi
echo "$reply"
