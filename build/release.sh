#!/usr/bin/env bash
# Builds the program that a release publishes. Used by the Dockerfile and `make dist`.
# Usage: build/release.sh [FOLDER]   (FOLDER: where to create the root filesystem of the image)
set -euo pipefail
cd "$(dirname "$0")/.."

PROFILE=published build/optimized.sh seedbed seedbed
[ $# -eq 0 ] || build/image-root.sh "${CARGO_TARGET_DIR:-target}/release/seedbed" "$1"
