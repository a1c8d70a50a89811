name: weekly

# The checks that are too slow for each push, or that can fail without any change here.
on:
  schedule:
    - cron: "43 2 * * 6"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  check:
    name: ${{ matrix.name }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: mutants
            command: cargo xtask all mutants
          - name: the engine on fresh seeds
            command: cargo xtask sim run --seed-base ${{ github.run_id }}000000
          # Each sweep prints its first seed, with which you can repeat it.
          - name: the client on fresh seeds
            command: cargo xtask all job-worlds client-worlds
          # This part includes the tests with the newest Python, Django and SQLAlchemy.
          - name: Python with the newest libraries
            command: cargo xtask all python
          - name: the stores on the newest servers
            command: .ci/newest-servers
    runs-on: ubuntu-latest
    timeout-minutes: 240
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
      # The dependencies that the last push has compiled. The servers are not cached, or they would not be the newest.
      - uses: Swatinem/rust-cache@v2
        with:
          shared-key: linux
          save-if: false
      - run: apt-get update -q && apt-get install -y -q --no-install-recommends python3-venv
      - run: ${{ matrix.command }}
