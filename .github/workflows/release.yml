# Pushing the tag v1.2.3 publishes both packages, if they have that version and all tests pass.
name: Release

on:
  push:
    tags: ['v*']

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/ci.yml

  test-release:
    name: npm run test:release
    runs-on: ubuntu-24.04
    timeout-minutes: 120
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
      # As root, since the tests of the chart create network namespaces.
      - run: sudo env "PATH=$PATH" "ETCD_DIR=$RUNNER_TEMP/etcd" bash .ci/run test:release

  publish:
    needs: [test, test-release]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
      # For npm's trusted publishing and provenance.
      id-token: write
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 24
      - run: npm ci
      - run: bash .ci/publish --provenance
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes
        env:
          GH_TOKEN: ${{ github.token }}
