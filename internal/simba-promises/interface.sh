#!/usr/bin/env bash
# Fails if a program that was written against the libraries of the last release would not compile with those of this tree.
# That release, the last line of commits.txt, has passed against the earlier ones. Arguments name other commits instead.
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
    ' "$1"/crates/*/Cargo.toml
}

# describe TREE TO OPTION..: writes rustdoc's JSON of every library. Fails if the tree lacks a package or a feature.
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
        # The checker skips hidden items. This reveals those that the documentation has shown before.
        RUSTDOCFLAGS+=" --cfg=simba_interface"
        cargo doc --quiet --lib --no-deps --document-private-items --target-dir "$work/build" "${@:3}"
    )
    rm -rf "$2" && mkdir -p "$2" && mv "$work"/build/doc/simba*.json "$2"
}

broken=()
tree=$work/tree
described=
commits=${*:-$(tail -n 1 internal/simba-promises/commits.txt)}
for commit in $commits; do
    original=$(internal/simba-promises/old.sh tree "$commit")
    rm -rf "$tree" && mkdir -p "$work" && cp -r "$original" "$tree"
    # With its own versions, each commit would build most dependencies again.
    cp Cargo.lock "$tree"

    if [ "$commit" = 8cd6a83 ]; then
        # This method was there for a planted bug.
        sed -i 's/^    pub fn alone(/    #[doc(hidden)] pub fn alone(/' "$tree/crates/simba-backend/src/renewal/seated.rs"
    fi
    mapfile -t selected < <(options "$tree")
    describe "$tree" "$work/old" "${selected[@]}"
    if [ "${selected[*]}" != "$described" ]; then
        describe . "$work/new" "${selected[@]}"
        described=${selected[*]}
    fi

    for old in "$work"/old/*.json; do
        name=$(basename "$old")
        cargo semver-checks --release-type minor --baseline-rustdoc "$old" --current-rustdoc "$work/new/$name" >"$work/said" 2>&1 || {
            broken+=("${name%.json}@$commit")
            cat "$work/said"
        }
    done
done
if [ ${#broken[@]} -gt 0 ]; then
    echo "Programs that use these libraries may no longer compile: ${broken[*]}." >&2
    echo "Restore the items named above; you may deprecate them." >&2
    exit 1
fi
echo "every library has what it had at ${commits//$'\n'/ }"
