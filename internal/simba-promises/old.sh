#!/usr/bin/env bash
# Provides the commits in commits.txt. It first builds what is missing, which takes minutes, and caches everything in target/promises.
#   old.sh tree COMMIT     prints the directory with that commit's files
#   old.sh command         prints the path of each commit's command
#   old.sh command COMMIT  the same for one commit
#   old.sh python COMMIT   prints the PYTHONPATH for that commit's Python package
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
    # One build serves both: separate ones would have other features, and compile most dependencies twice.
    packages=(--package simba-cli)
    [ ! -d python ] || packages+=(--package simba-python)
    # Each commit is built once, and nobody debugs it.
    export CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false
    # The test runner sets this environment variable, and build scripts take it for another compiler.
    env -u RUSTC_BOOTSTRAP cargo build --quiet --locked "${packages[@]}" --target-dir "$cache/build"
    if [ -d python ]; then
        mkdir -p "$cache/python-$1"
        cp -r python/simba_lease "$cache/python-$1"
        mv "$cache/build/debug/libsimba_python.so" "$cache/python-$1/simba_lease/_native.abi3.so"
    fi
    # The command comes last, so it marks a complete build.
    mv "$cache/build/debug/simba" "$cache/simba-$1"
)

case ${1-} in
tree)
    extract "$2"
    echo "$cache/$2"
    ;;
command)
    for commit in ${2:-$(<internal/simba-promises/commits.txt)}; do
        [ -x "$cache/simba-$commit" ] || build "$commit"
        echo "$cache/simba-$commit"
    done
    ;;
python)
    [ -x "$cache/simba-$2" ] || build "$2"
    [ -d "$cache/python-$2" ] || {
        echo "commit $2 has no Python package" >&2
        exit 64
    }
    echo "$cache/python-$2"
    ;;
*)
    echo "usage: old.sh tree COMMIT | old.sh command [COMMIT] | old.sh python COMMIT" >&2
    exit 64
    ;;
esac
