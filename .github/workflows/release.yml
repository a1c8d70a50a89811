name: release

on:
  push:
    tags: ["v*"]
  # A rehearsal: it tests and builds, and publishes nothing, even if it is started on a tag.
  workflow_dispatch:

permissions:
  contents: read

env:
  DEBFULLNAME: ${{ vars.DEBFULLNAME }}
  DEBEMAIL: ${{ vars.DEBEMAIL }}

jobs:
  tag:
    if: github.event_name == 'push'
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
      - run: packaging/publish "$GITHUB_REF_NAME"

  test:
    uses: ./.github/workflows/test.yml

  portability:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    container:
      image: rust:1.100-bookworm
      options: --init --privileged
    steps:
      - uses: actions/checkout@v7
      - uses: mamba-org/setup-micromamba@v3
      - run: git config --system --add safe.directory "$PWD"
      - run: rustup component add clippy
      - run: rustup target add aarch64-apple-darwin x86_64-pc-windows-msvc
      - run: cargo xtask all crates cross portable

  linux:
    runs-on: ubuntu-latest
    # The static binaries run in namespaces of their own.
    container:
      image: rust:1.100-bookworm
      options: --init --privileged
    steps:
      - uses: actions/checkout@v7
      - run: git config --system --add safe.directory "$PWD"
      - run: rustup target add x86_64-unknown-linux-musl aarch64-unknown-linux-musl
      - run: cargo xtask dist
      - run: cargo xtask dist --static
      - uses: actions/upload-artifact@v7
        with:
          name: linux
          path: |
            target/dist
            target/dist-static

  # The next three are experimental. If one fails, the release lacks its files, and pip compiles the source distribution.
  arm:
    continue-on-error: true
    runs-on: ubuntu-24.04-arm
    container:
      image: rust:1.100-bookworm
      options: --init
    steps:
      - uses: actions/checkout@v7
      - run: git config --system --add safe.directory "$PWD"
      - run: cargo xtask dist
        timeout-minutes: 90
      - uses: actions/upload-artifact@v7
        with:
          name: arm
          path: target/dist

  musl:
    continue-on-error: true
    strategy:
      fail-fast: false
      matrix:
        system: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.system }}
    steps:
      - uses: actions/checkout@v7
      - run: rustup default 1.100 && rustup target add "$(uname -m)-unknown-linux-musl"
      - run: cargo xtask dist --musl
        timeout-minutes: 90
      - uses: actions/upload-artifact@v7
        with:
          name: musl-${{ runner.arch }}
          path: target/dist-musl

  macos:
    continue-on-error: true
    runs-on: macos-latest
    steps:
      - uses: actions/checkout@v7
      - run: brew install bash coreutils gnu-sed gnu-tar
      - run: rustup default 1.100
      - run: cargo xtask dist
        timeout-minutes: 90
      - uses: actions/upload-artifact@v7
        with:
          name: macos
          path: target/dist

  publish:
    if: github.event_name == 'push'
    needs: [tag, test, portability, linux, arm, musl, macos]
    runs-on: ubuntu-latest
    environment: release
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with:
          path: target/files
      - run: rustup default 1.100
      - uses: docker/setup-buildx-action@v4
      - run: cargo xtask publish "$GITHUB_REF_NAME" target/files
        env:
          GH_TOKEN: ${{ github.token }}
          TWINE_PASSWORD: ${{ secrets.PYPI_TOKEN }}
          CARGO_REGISTRY_TOKEN: ${{ secrets.CARGO_REGISTRY_TOKEN }}
          IMAGE: ${{ vars.IMAGE }}
          IMAGE_USER: ${{ vars.IMAGE_USER }}
          IMAGE_TOKEN: ${{ secrets.IMAGE_TOKEN }}
