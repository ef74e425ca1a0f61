#!/usr/bin/env bash
# Runs `cargo build --release` with the flags of the release, so that benchmarks and tests measure what users get.
# Usage: build/optimized.sh ARGUMENT...   (for Cargo, such as --bin seedbed)
set -euo pipefail
cd "$(dirname "$0")/.."

# Keep paths of the build machine out of the binary: they are private, and differ between machines.
RUSTFLAGS="--remap-path-prefix=$PWD=/seedbed --remap-path-prefix=${CARGO_HOME:-$HOME/.cargo}=/cargo"
RUSTFLAGS="$RUSTFLAGS -C link-arg=-Wl,--no-eh-frame-hdr,-T,$PWD/build/no-unwinding.ld"
# Packed relocations save 0.7 MB. They need glibc 2.36, as in the image.
export RUSTFLAGS="$RUSTFLAGS -C link-arg=-Wl,-z,pack-relative-relocs"
exec cargo build --locked --release "$@"
