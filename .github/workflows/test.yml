name: test

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  linux:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    # The tests install Debian's servers as root, create namespaces, and need a first process that reaps orphans.
    container:
      image: rust:1.100-bookworm
      options: --init --privileged
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v3
      - run: git config --system --add safe.directory "$PWD"
      - run: rustup component add clippy rustfmt
      # It keeps the compiled dependencies. The servers are outside `target`, and are installed each time.
      - uses: Swatinem/rust-cache@v2
        with:
          shared-key: linux
      - run: .ci/run
      - name: The oldest and the newest Python, Django and SQLAlchemy
        run: cargo test --package simba-python --test pytest versions_on_postgres

  experimental:
    continue-on-error: true
    strategy:
      fail-fast: false
      matrix:
        system: [macos-latest, windows-latest]
    runs-on: ${{ matrix.system }}
    steps:
      - uses: actions/checkout@v7
      - run: rustup default 1.100
      - uses: Swatinem/rust-cache@v2
      - run: cargo xtask test
        timeout-minutes: 60
