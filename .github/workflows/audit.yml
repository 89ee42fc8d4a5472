# The package contains copies of some development dependencies: the native packages, the credential
# chain of AWS, and the libraries of the console. The `npm audit` of its users does not see them.
name: Audit

on:
  schedule:
    - cron: '29 4 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  audit:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 24
          package-manager-cache: false
      - run: npm audit --package-lock-only --include=dev
