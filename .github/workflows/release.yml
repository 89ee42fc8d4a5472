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
      - name: Publish
        env:
          # Only the first release needs it, since a trusted publisher can't create a package.
          NPM_TOKEN: ${{ secrets.NPM_TOKEN }}
        run: |
          if [ -n "$NPM_TOKEN" ]; then
            registry=$(npm config get registry)
            npm config set "${registry#*:}:_authToken" "$NPM_TOKEN"
          fi
          for folder in ./client .; do
            name=$(node -p "require('$folder/package.json').name")
            if npm view "$name@${GITHUB_REF_NAME#v}" version >/dev/null 2>&1; then continue; fi
            if [ -z "$NPM_TOKEN" ] && ! npm view "$name" name >/dev/null; then
              echo "::error::$name is not on npm: its first release needs the secret NPM_TOKEN (CONTRIBUTING.md)"
              exit 1
            fi
            npm publish "$folder" --provenance --access public
          done
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes
        env:
          GH_TOKEN: ${{ github.token }}
