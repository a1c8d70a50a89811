#!/usr/bin/env bash
# Prints what the visible Rust API of the last release had, and this tree lacks or has changed. It fails only if it cannot compare them.
# `cargo xtask all interface` looks for each of these breaks in UPGRADING.md.
#
# cargo-semver-checks compares rustdoc's JSON of both. By itself it builds all dependencies for each crate and each side;
# here one build serves all.
set -euo pipefail
cd "$(dirname "$0")/../.."

checker=0.51.0
if ! cargo semver-checks --version >/dev/null 2>&1; then
    echo "cargo-semver-checks is missing; install it with: cargo install --locked cargo-semver-checks@$checker" >&2
    exit 69
fi
work=$PWD/target/promises/interface

# options TREE: prints cargo's options for every package of that tree and every feature, except those for planted bugs.
options() {
    awk -F'[ "]+' '
        /^\[/ { table = $0 }
        table == "[package]" && $1 == "name" { package = $3; print "--package=" package }
        table == "[features]" && $2 == "=" && $1 != "planted" { print "--features=" package "/" $1 }
    ' $(find "$1"/crates -maxdepth 3 -name Cargo.toml) | sort
}

# describe TREE TO OPTION..: writes rustdoc's JSON of every library.
describe() {
    (
        cd "$1"
        # Cargo would take the crates of another tree for those of this one.
        cargo clean --quiet --workspace --target-dir "$work/build"
        # An interrupted run may have left its files.
        rm -f "$work"/build/doc/simba*.json
        # The JSON format is unstable, and the checker reads that of this compiler.
        # Without the private fields, it would think that programs can construct every struct.
        export RUSTC_BOOTSTRAP=1 RUSTDOCFLAGS="-Zunstable-options --output-format=json --document-hidden-items --cap-lints=allow"
        cargo doc --quiet --lib --no-deps --document-private-items --target-dir "$work/build" "${@:3}"
    )
    rm -rf "$2" && mkdir -p "$2" && mv "$work"/build/doc/simba*.json "$2"
}

# missing WHAT: reports a break that the checker cannot see, in its format.
missing() {
    printf -- '--- failure missing ---\nFailed in:\n  %s\n\n' "$1"
}

tree=$work/tree
original=$(internal/simba-promises/old.sh tree)
rm -rf "$tree" && mkdir -p "$work" && cp -r "$original" "$tree"
# With its own versions, the release would build most dependencies again.
cp Cargo.lock "$tree"

mapfile -t old_options < <(options "$tree")
mapfile -t new_options < <(options .)
describe "$tree" "$work/old" "${old_options[@]}"
describe . "$work/new" "${new_options[@]}"

for feature in $(comm -23 <(options "$tree") <(options .) | sed -n 's/^--features=//p'); do
    missing "feature $feature"
done

for old in "$work"/old/*.json; do
    new=$work/new/$(basename "$old")
    if [ ! -e "$new" ]; then
        missing "crate $(basename "$old" .json)"
        continue
    fi

    code=0
    CARGO_TERM_COLOR=never cargo semver-checks --release-type minor --baseline-rustdoc "$old" --current-rustdoc "$new" >"$work/said" || code=$?
    cat "$work/said"
    # 100 means that it has finished, and found breaks.
    [ "$code" = 0 ] || { [ "$code" = 100 ] && grep -q '^--- failure ' "$work/said"; } || {
        echo "cargo-semver-checks could not compare $(basename "$old" .json); see above, and use its version $checker" >&2
        exit 70
    }
done
