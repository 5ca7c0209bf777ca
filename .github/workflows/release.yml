name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container:
      # The oldest supported release, whose glibc decides where the archive runs.
      image: debian:12
      # The image's build and the tests create namespaces, and leave orphans to be reaped.
      options: --privileged --init
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends make git ca-certificates
      - uses: actions/checkout@v7.0.1
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$PWD"
      - run: make check-tag
        env:
          TAG: ${{ github.ref_name }}
      - run: make downloads
      - run: make sources
      - run: make test-downloads
      - uses: actions/upload-artifact@v7.0.2
        with:
          name: downloads
          path: build/packages
          if-no-files-found: error
          compression-level: 0

  ubuntu:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    strategy:
      matrix:
        # As on a gateway, the system's own Python runs this test, which needs 3.11 or later.
        include:
          - {release: "22.04", python: python3.11}
          - {release: "24.04", python: python3}
    container:
      image: ubuntu:${{ matrix.release }}
      options: --init
    env:
      DEBIAN_FRONTEND: noninteractive
      PYTHON: ${{ matrix.python }}
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends make git ca-certificates ffmpeg "$PYTHON"
      - uses: actions/checkout@v7.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8.0.2
        with:
          name: downloads
          path: build/packages
      - run: make test-archive

  # Only this job may write, and it runs no code of the repository. A maintainer publishes the draft once `checks` has passed.
  attach:
    needs: [build, ubuntu]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8.0.2
        with:
          name: downloads
      - run: |
          sha256sum --check SHA256SUMS
          gh release view "$TAG" >/dev/null ||
            gh release create "$TAG" --draft --verify-tag --title "Tideline ${TAG#v}" --notes "See CHANGELOG.md."
          gh release upload --clobber "$TAG" ./*
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
          TAG: ${{ github.ref_name }}
