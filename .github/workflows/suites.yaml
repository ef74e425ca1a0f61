# Runs each suite that .ci/run leaves out, on a machine of its own.
name: suites
on:
  schedule:
    - cron: "23 2 * * 0"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  list:
    runs-on: ubuntu-24.04
    outputs:
      suites: ${{ steps.list.outputs.suites }}
    steps:
      - uses: actions/checkout@v4
      - id: list
        run: echo "suites=$(tests/run.sh --list | grep -vx lint | jq --raw-input . | jq --compact-output --slurp .)" >>"$GITHUB_OUTPUT"
  run:
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    strategy:
      fail-fast: false
      matrix:
        suite: ${{ fromJSON(needs.list.outputs.suites) }}
    steps:
      - uses: actions/checkout@v4
        # Some suites build the last release.
        with: {fetch-depth: 0}
      - uses: actions/setup-go@v5
        with: {go-version: stable, cache: false}
      - run: sudo apt-get update && sudo apt-get install --yes debian-archive-keyring
      - run: sudo --preserve-env env "PATH=$PATH" make soak GROUP="$SUITE"
        env:
          SUITE: ${{ matrix.suite }}
