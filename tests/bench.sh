#!/usr/bin/env bash
# Runs the benchmarks of docs/benchmarks.md.
# Usage: tests/bench.sh [ARGUMENT...]   (arguments of `testbed bench`; default: all benchmarks)
set -euo pipefail
cd "$(dirname "$0")/.."
target=${CARGO_TARGET_DIR:-target}

tests/testbed/prerequisites.sh musl-gcc=musl-tools
build/optimized.sh seedbed seedbed
build/optimized.sh seedbed-demo testbed
exec "$target/release/testbed" bench "$@"
