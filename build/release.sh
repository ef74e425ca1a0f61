#!/usr/bin/env bash
# Builds the release. Used by the Dockerfile, `make build`, `make bench` and `make soak`.
# Usage: build/release.sh [FOLDER]   (FOLDER: where to create the root filesystem of the image)
set -euo pipefail
cd "$(dirname "$0")/.."

max_bytes=$((30 * 1000 * 1000))

build/optimized.sh --bin seedbed
binary=${CARGO_TARGET_DIR:-target}/release/seedbed

bytes=$(stat -c %s "$binary")
echo "release binary: $bytes bytes"
if [ "$bytes" -gt "$max_bytes" ]; then
    echo "release binary: larger than the limit of $max_bytes bytes" >&2
    exit 1
fi
[ $# -eq 0 ] || build/image-root.sh "$binary" "$1"
