name: Nightly

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  vulnerabilities:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    container: golang:1.27-bookworm
    steps:
      - uses: actions/checkout@v4
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: make vulnerabilities

  # A job may take six hours at most, so each part gets its own.
  parts:
    runs-on: ubuntu-latest
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v4
      - id: list
        run: echo "names=$(.ci/nightly list | jq -Rc 'split(" ")')" >>"$GITHUB_OUTPUT"

  nightly:
    needs: parts
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.parts.outputs.names) }}
    runs-on: ubuntu-latest
    container: # as in ci.yml
      image: golang:1.27-bookworm
      options: --privileged --init
      volumes: ["/tmp"]
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/test packages
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: make nightly
        env:
          PARTS: ${{ matrix.part }}
      - if: failure()
        run: cat bin/nightly/*.log
