# CI uses fixed seeds, and runs the long tests at reduced sizes. Every night, this runs the simulator
# and the generators with new seeds, and the long tests at their full sizes.
name: Search with new seeds and full sizes

on:
  schedule:
    - cron: '43 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  search:
    name: ${{ matrix.command }}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        command:
          - TEST_SIZE=long npm test
          - npm run fuzz
          - npm run fuzz:machine -- --minutes 30
          - npm run fuzz:handlers -- --from "${SEED}000"
          - npm run simulate -- --mutants
          - npm run simulate -- --minutes 60
          - npm run simulate -- --minutes 30 --workload mixed
          - npm run simulate -- --minutes 10 --workload history
          - npm run simulate -- --minutes 10 --workload rights
          - npm run simulate -- --minutes 10 --workload quotas
          - npm run simulate -- --minutes 10 --workload queues
          - npm run simulate -- --minutes 10 --workload jobs
          - npm run simulate -- --minutes 10 --workload clocks
          - npm run simulate -- --minutes 10 --workload lifecycle
          - npm run simulate -- --minutes 10 --workload liveness
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 24
          cache: npm
      - run: ${{ matrix.command }}
        env:
          # For the property tests and the handlers. The others derive their seeds from the time.
          SEED: ${{ github.run_number }}

  full-sizes:
    name: npm run ${{ matrix.script }}, at full sizes
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        script: ['test:long', 'test:release']
    steps:
      - uses: actions/checkout@v5
        with:
          # The tests of upgrades build the previous release.
          fetch-depth: 0
      - uses: actions/setup-node@v5
        with:
          node-version: 24
          cache: npm
      - uses: mamba-org/setup-micromamba@v2
      - name: Take etcd 3.5 from Debian
        run: docker run --rm -v "$PWD/.ci:/ci:ro" -v "$RUNNER_TEMP/etcd:/out" debian:12 bash /ci/install-etcd /out
      # As root, since the tests of full disks mount file systems.
      - run: sudo env "PATH=$PATH" "ETCD_DIR=$RUNNER_TEMP/etcd" FULL_SIZES=true bash .ci/run ${{ matrix.script }}
