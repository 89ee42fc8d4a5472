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

  publish:
    needs: test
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
      - name: Check that the tag is the version of both packages
        run: |
          for manifest in package.json client/package.json; do
            version=$(jq -r .version "$manifest")
            if [ "v$version" != "$GITHUB_REF_NAME" ]; then
              echo "::error file=$manifest::the version is $version, but the tag is $GITHUB_REF_NAME"
              exit 1
            fi
          done
      - run: npm ci
      - name: Name the repository, against which npm resolves the links of the READMEs
        run: |
          url="git+$GITHUB_SERVER_URL/$GITHUB_REPOSITORY.git"
          npm pkg set repository.type=git "repository.url=$url"
          cd client
          npm pkg set repository.type=git "repository.url=$url" repository.directory=client
      - run: npm publish ./client --provenance --access public
      - run: npm publish --provenance --access public
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes
        env:
          GH_TOKEN: ${{ github.token }}
