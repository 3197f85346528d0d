# Publishes make release for a tag such as v1.3.0. It needs the secret RELEASE_KEY and the variable RELEASE_PUBLIC_KEY,
# with the contents of the two files of "skep os key", and the secret RELEASE_KEY_PASSWORD if the key has one.
name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    container: # as in ci.yml
      image: golang:1.27-bookworm
      options: --privileged --init
      volumes: ["/tmp"]
    steps:
      - uses: actions/checkout@v4
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Build and sign
        env:
          SECRET: ${{ secrets.RELEASE_KEY }}
          PASSWORD: ${{ secrets.RELEASE_KEY_PASSWORD }}
          PUBLIC: ${{ vars.RELEASE_PUBLIC_KEY }}
        run: |
          keys=$(mktemp -d)
          trap 'rm -rf "$keys"' EXIT
          printenv SECRET >"$keys/key"
          printenv PUBLIC >"$keys/key.pub"
          if [ -n "$PASSWORD" ]; then
            printenv PASSWORD >"$keys/password"
            export PASSWORD_FILE="$keys/password"
          fi
          unset SECRET PASSWORD
          make release KEY="$keys/key" VERSION="${GITHUB_REF_NAME#v}"
      - name: Install servers from the release
        run: make --old-file=build test-setup RELEASE=bin/release
      - uses: actions/upload-artifact@v4
        with: {name: release, path: bin/release, compression-level: 0, retention-days: 1}

  publish:
    needs: build
    runs-on: ubuntu-latest
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with: {name: release, path: release}
      - env:
          GH_TOKEN: ${{ github.token }}
        run: |
          case $GITHUB_REF_NAME in *-*) prerelease=true ;; *) prerelease=false ;; esac
          gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --verify-tag --generate-notes --prerelease=$prerelease release/*
