#!/usr/bin/env bash
# Runs the benchmarks of docs/benchmarks.md.
# Usage: tests/bench.sh [scenarios | ARGUMENT...]   (arguments of `testbed bench`; default: all benchmarks)
set -euo pipefail
cd "$(dirname "$0")/.."
target=${CARGO_TARGET_DIR:-target}

# Scenarios are unit tests, so they are optimized as the search in run.sh is: the release profile would take half an hour.
if [[ $# = 0 || $* = scenarios ]]; then
    CARGO_BUILD_BUILD_DIR=$target CARGO_TARGET_DIR=$target/search \
        cargo test --locked --config 'profile.dev.package.seedbed.opt-level=2' \
        --config 'profile.dev.package.seedbed.debug-assertions=false' --lib scenarios_are_as_they_were -- --nocapture
fi
if [ "$*" != scenarios ]; then
    tests/testbed/prerequisites.sh
    build/release.sh
    build/optimized.sh --example testbed
    exec "$target/release/examples/testbed" bench "$@"
fi
