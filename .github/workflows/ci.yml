name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  test:
    name: npm ${{ matrix.script }}, Node.js ${{ matrix.node }}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        node: [20, 22, 24, 26]
        script: [test]
        include:
          - { node: 24, script: check }
          - { node: 24, script: 'test:long' }
    steps:
      - uses: actions/checkout@v5
        with:
          # The test of the rolling upgrade builds the previous release.
          fetch-depth: 0
      - uses: actions/setup-node@v5
        with:
          node-version: ${{ matrix.node }}
          cache: npm
      - uses: mamba-org/setup-micromamba@v2
        if: matrix.script == 'test:long'
      - name: Take etcd 3.5 from Debian
        if: matrix.script == 'test:long'
        run: docker run --rm -v "$PWD/.ci:/ci:ro" -v "$RUNNER_TEMP/etcd:/out" debian:12 bash /ci/install-etcd /out
      # As root, since the tests of full disks mount file systems.
      - run: sudo env "PATH=$PATH" "ETCD_DIR=$RUNNER_TEMP/etcd" bash .ci/run ${{ matrix.script }}

  image:
    name: The image, in a cluster of containers
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
      - run: docker compose up --build --wait
      - name: Write through the gateway, and read with kv
        run: |
          curl --fail --retry 10 --retry-all-errors localhost:8080/set -d '{"key": "colour", "value": "blue"}'
          test "$(docker compose exec -T node1 kv --endpoints node1:8080 get colour)" = blue
      - if: failure()
        run: docker compose logs

  systems:
    name: A tour on ${{ matrix.os }}
    runs-on: ${{ matrix.os }}
    timeout-minutes: 20
    strategy:
      fail-fast: false
      matrix:
        os: [windows-2025, macos-15]
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 24
          cache: npm
      - run: npm ci
      - run: node dist/test/release/systems/tour.js
