#!/usr/bin/env bash
# Provides the last release, which is the last line of commits.txt. It first builds what is missing, which takes minutes, and caches
# everything in target/promises.
#   old.sh tree     prints the directory with its files
#   old.sh command  prints the path of its command, target/promises/simba-COMMIT
#   old.sh python   prints the PYTHONPATH for its Python package, target/promises/python-COMMIT
set -euo pipefail
cd "$(dirname "$0")/../.."
cache=$PWD/target/promises
commit=$(tail -n 1 internal/simba-promises/commits.txt)

extract() {
    [ ! -d "$cache/$commit" ] || return 0
    rm -rf "$cache/part" && mkdir -p "$cache/part"
    git archive "$commit" | tar -xC "$cache/part" || {
        echo "commit $commit is missing; this needs a clone with the whole history" >&2
        exit 69
    }
    mv "$cache/part" "$cache/$commit"
}

build() (
    [ ! -x "$cache/simba-$commit" ] || return 0
    extract
    cd "$cache/$commit"
    # Cargo would take the crates of the release before for those of this one.
    cargo clean --quiet --locked --workspace --target-dir "$cache/build"
    # It is built once, and nobody debugs it.
    export CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false
    # One build serves both packages: separate ones would have other features, and compile most dependencies twice.
    # The test runner sets RUSTC_BOOTSTRAP, and build scripts take it for another compiler.
    env -u RUSTC_BOOTSTRAP cargo build --quiet --locked --package simba-cli --package simba-python --target-dir "$cache/build"

    mkdir -p "$cache/python-$commit"
    cp -r python/simba_lease "$cache/python-$commit"
    mv "$cache/build/debug/libsimba_python.so" "$cache/python-$commit/simba_lease/_native.abi3.so"
    # The command comes last, so it marks a complete build.
    mv "$cache/build/debug/simba" "$cache/simba-$commit"
)

case ${1-} in
tree)
    extract
    echo "$cache/$commit"
    ;;
command)
    build
    echo "$cache/simba-$commit"
    ;;
python)
    build
    echo "$cache/python-$commit"
    ;;
*)
    echo "usage: old.sh tree | command | python" >&2
    exit 64
    ;;
esac
