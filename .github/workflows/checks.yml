name: checks

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  # A change runs what .ci/run does. A tag, or a start by hand, also runs the other targets of `make check-release`.
  check:
    name: make ${{ matrix.target }}
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        target: >-
          ${{ fromJSON((github.ref_type == 'tag' || github.event_name == 'workflow_dispatch')
          && '["lint", "test-previous", "test-full", "dev", "tsan", "fuzz", "no-unity"]'
          || '["lint LINT_ARGS=--changed", "test-all"]') }}
    container:
      image: debian:12
      # Tests create network and mount namespaces, and leave orphans to be reaped.
      options: --privileged --init
    env:
      CCACHE_DIR: /var/cache/ccache
      TARGET: ${{ matrix.target }}
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends make git ca-certificates zstd
      - uses: actions/checkout@v7.0.1
        with:
          # For lint and test-previous.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/cache@v6.1.0
        with:
          path: /var/cache/ccache
          key: ccache-${{ matrix.target }}-${{ github.sha }}
          restore-keys: ccache-${{ matrix.target }}-
      - run: |
          git config --global --add safe.directory "$PWD"
          echo "$TARGET" | xargs make
