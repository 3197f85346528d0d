name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  ci:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    # The scripts install Debian's packages, and the tests make namespaces and cgroups.
    container:
      image: golang:1.27-bookworm
      options: --privileged --init
      volumes: ["/tmp"] # an overlay cannot have its upper layer on the container's own
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the tests of upgrades build the released commits
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - run: make ci
