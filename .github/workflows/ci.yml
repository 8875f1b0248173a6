name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  linux:
    runs-on: ubuntu-24.04
    container:
      image: swift:6.3-bookworm
      # A seed repeats its run only at fixed addresses, which Docker's default profile refuses.
      options: --security-opt seccomp=unconfined
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          # Some checks read the releases from the history.
          fetch-depth: 0
      - run: apt-get update && apt-get install -y make
      - run: .ci/run

  # README's commands, with the oldest and the newest Swift.
  ubuntu:
    runs-on: ubuntu-24.04
    strategy:
      fail-fast: false
      matrix:
        image: ["swift:6.2-noble", "swift:latest"]
    container:
      image: ${{ matrix.image }}
      options: --security-opt seccomp=unconfined
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - run: apt-get update && apt-get install -y make libsqlite3-dev zlib1g-dev
      - run: make demo
      - run: make test

  macos:
    runs-on: macos-26
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - name: Install the dependencies of the tests
        run: |
          brew install protobuf protobuf-c openssl
          echo "CPATH=$(brew --prefix)/include" >> "$GITHUB_ENV"
          echo "LIBRARY_PATH=$(brew --prefix)/lib" >> "$GITHUB_ENV"
      - run: make demo
      - run: make test
