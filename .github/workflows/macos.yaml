# Builds the command line on macOS. No test runs there.
name: macos
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
jobs:
  build:
    runs-on: macos-15
    steps:
      - uses: actions/checkout@v4
      - run: brew install protobuf
      - run: cargo install --locked --debug --path .
      - run: seedbed render -f examples/ha.yaml -o "$RUNNER_TEMP/rendered"
