#!/bin/sh
# Prints the last commit that has changed the program, as `HASH YYYY-MM-DDTHH:MM:SSZ`. Docs and tests do not count.
set -eu
cd "$(dirname "$0")/.."
TZ=UTC exec git log -1 --no-show-signature --abbrev=8 --date=format-local:%Y-%m-%dT%H:%M:%SZ --format='%h %cd' \
    -- .cargo Cargo.lock Cargo.toml crates rust-toolchain.toml src
