#!/usr/bin/env bash
# `old.sh tree COMMIT` prints the directory with that commit's files. `old.sh command` prints the path of the command of each commit in
# commits.txt, and first builds those that are missing, which takes minutes. Both are cached in target/promises.
set -euo pipefail
cd "$(dirname "$0")/../.."
cache=$PWD/target/promises

extract() {
    [ ! -d "$cache/$1" ] || return 0
    rm -rf "$cache/part" && mkdir -p "$cache/part"
    git archive "$1" | tar -xC "$cache/part" || {
        echo "commit $1 is missing; this needs a clone with the whole history" >&2
        exit 69
    }
    mv "$cache/part" "$cache/$1"
}

build() (
    extract "$1"
    cd "$cache/$1"
    # The commits share the builds of their dependencies. Cargo would also take one commit's crates for those of another.
    cargo clean --quiet --locked --workspace --target-dir "$cache/build"
    # The test runner sets this environment variable, and build scripts take it for another compiler.
    env -u RUSTC_BOOTSTRAP cargo build --quiet --locked --package simba-cli --bin simba --target-dir "$cache/build"
    mv "$cache/build/debug/simba" "$cache/simba-$1"
)

case ${1-} in
tree)
    extract "$2"
    echo "$cache/$2"
    ;;
command)
    for commit in $(<internal/simba-promises/commits.txt); do
        [ -x "$cache/simba-$commit" ] || build "$commit"
        echo "$cache/simba-$commit"
    done
    ;;
*)
    echo "usage: old.sh tree COMMIT | old.sh command" >&2
    exit 64
    ;;
esac
