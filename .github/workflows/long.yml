name: Long tests

on:
  # Each run has new seeds, so it is worth repeating without a change.
  schedule:
    - cron: "17 2 * * 0"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test-long:
    runs-on: ubuntu-24.04
    container:
      image: swift:6.3-bookworm
      # A seed repeats its run only at fixed addresses, which Docker's default profile refuses.
      options: --security-opt seccomp=unconfined
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade builds the last release from the history.
          fetch-depth: 0
      - run: apt-get update && apt-get install -y make
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      # The checkout belongs to another user than the container's.
      - run: git config --global --add safe.directory "$PWD"
      - run: make test-long
