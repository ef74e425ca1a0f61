# Runs `make test` and the lints on Linux. The tests on machines need root.
name: test
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: test-${{ github.head_ref || github.run_id }}
  cancel-in-progress: true
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with: {persist-credentials: false}
      - uses: actions/setup-go@v5
        with: {go-version: stable, cache: false}
      # The test machines are Debian.
      - run: sudo apt-get update && sudo apt-get install --yes debian-archive-keyring
      # With micromamba, the tests take Kubernetes and their tools ready-made, and do not compile them.
      - uses: mamba-org/setup-micromamba@v2
      - run: sudo --preserve-env env "PATH=$PATH" "CARGO_TARGET_DIR=$PWD/target" .ci/run
      - if: failure()
        uses: actions/upload-artifact@v4
        with: {name: test-logs, path: target/test-logs}
