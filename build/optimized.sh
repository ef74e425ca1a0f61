#!/usr/bin/env bash
# Builds a program of the workspace as users get it, optimized and linked statically with musl, as target/release/NAME.
# Usage: build/optimized.sh PACKAGE NAME   (PROFILE: that of Cargo, if not "release")
set -euo pipefail
cd "$(dirname "$0")/.."
package=$1 name=$2 profile=${PROFILE:-release} target=${CARGO_TARGET_DIR:-target}
platform=$(uname -m)-unknown-linux-musl

fail() {
    printf '%s\n' "$@" >&2
    exit 1
}

[ "$(uname -s)" = Linux ] || fail "this builds the binary for the servers, and needs Linux; see docs/install.md"
missing=()
for tool in cc make musl-gcc protoc; do
    command -v "$tool" >/dev/null || missing+=("$tool")
done
# Some systems package protoc without the types that every user of it needs.
if command -v protoc >/dev/null && ! protoc --descriptor_set_out=/dev/null google/protobuf/descriptor.proto 2>/dev/null; then
    missing+=(google/protobuf/descriptor.proto)
fi
[ ${#missing[@]} = 0 ] || fail "the build needs ${missing[*]}; as root, run one of:" \
    "  apt-get install gcc make musl-tools protobuf-compiler libprotobuf-dev" \
    "  dnf install gcc make musl-gcc protobuf-compiler protobuf-devel" \
    "  pacman -S gcc make musl protobuf"
command -v cargo >/dev/null || fail "the build needs cargo; install Rust from https://rustup.rs"
if [ ! -d "$(rustc --print target-libdir --target "$platform")" ]; then
    command -v rustup >/dev/null || fail "this Rust cannot build for $platform; install Rust from https://rustup.rs"
    rustup target add "$platform"
fi

# jemalloc's configure links its trials dynamically, and would blame these faults on missing atomics. On arm64, libgcc's atomics need
# a symbol that Debian's musl does not export. GCC 16 adds a libatomic that musl may lack.
flags=()
[ "$(uname -m)" != aarch64 ] || flags+=(-mno-outline-atomics)
links() { musl-gcc "${flags[@]}" -x c -o /dev/null - <<<'int main(void) { return 0; }'; }
links 2>/dev/null || flags+=(-fno-link-libatomic)
links || fail "musl-gcc cannot link a program; install musl again, or build with the Dockerfile"
export "CC_${platform//-/_}=musl-gcc"
[ ${#flags[@]} = 0 ] || export "CFLAGS_${platform//-/_}=${flags[*]}"
# Keep paths of the build machine out of the binary: they are private, and differ between machines.
export RUSTFLAGS="--remap-path-prefix=$PWD=/seedbed --remap-path-prefix=${CARGO_HOME:-$HOME/.cargo}=/cargo"
SEEDBED_COMMIT=${SEEDBED_COMMIT:-$(build/commit.sh 2>/dev/null || true)} \
    cargo build --locked --profile "$profile" --target "$platform" --package "$package" --bin "$name"
install -D -C "$target/$platform/$profile/$name" "$target/release/$name"
