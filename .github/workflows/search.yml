# The tests use fixed seeds. This runs the simulator and the generators with new ones every night.
name: Search with new seeds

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
          - npm test
          - npm run fuzz
          - npm run fuzz:machine -- --minutes 30
          - npm run fuzz:handlers -- --from "${SEED}000"
          - npm run simulate -- --mutants
          - npm run simulate -- --minutes 30
          - npm run simulate -- --minutes 10 --workload history
          - npm run simulate -- --minutes 10 --workload rights
          - npm run simulate -- --minutes 10 --workload quotas
          - npm run simulate -- --minutes 10 --workload queues
          - npm run simulate -- --minutes 10 --workload jobs
          - npm run simulate -- --minutes 10 --workload orders
          - npm run simulate -- --minutes 10 --workload locks
          - npm run simulate -- --minutes 10 --workload clocks
          - npm run simulate -- --minutes 10 --workload lifecycle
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
