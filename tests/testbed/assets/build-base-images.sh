#!/bin/bash
# Makes the Dockerfile's two base images without a registry, from Debian's packages and this machine's Rust. They have what the
# official ones have, and nothing that the Dockerfile installs itself. Only the target for musl is there already.
# Usage: build-base-images.sh FOLDER RUST_VERSION   (FOLDER becomes a store of buildah)
set -euo pipefail
store=$1 rust=$2
platform=$(uname -m)-unknown-linux
buildah=(buildah --root "$store/images" --runroot "$store/run")
export BUILDAH_ISOLATION=chroot

container=$("${buildah[@]}" from scratch)
root=$("${buildah[@]}" mount "$container")
debootstrap --variant=minbase bookworm "$root"
rm -rf "$root"/var/cache/apt/archives/*.deb "$root"/var/lib/apt/lists/*
"${buildah[@]}" config --env PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "$container"
"${buildah[@]}" commit --quiet "$container" docker.io/library/debian:bookworm-slim

"${buildah[@]}" run "$container" sh -ec 'apt-get update -q
    apt-get install -y -q --no-install-recommends ca-certificates gcc libc6-dev
    apt-get clean && rm -r /var/lib/apt/lists/*'
rustup target add --toolchain "$rust" "$platform-musl"
toolchain=$root/usr/local/rustup/toolchains/$rust-$platform-gnu
mkdir -p "$toolchain" "$root/usr/local/cargo/bin"
tar -C "$(rustc "+$rust" --print sysroot)" --exclude=./share -c . | tar -C "$toolchain" -x
for name in rustup cargo rustc; do
    cp "$(command -v rustup)" "$root/usr/local/cargo/bin/$name"
done
# The build gets this machine's crates as a volume.
"${buildah[@]}" config --env RUSTUP_HOME=/usr/local/rustup --env CARGO_HOME=/usr/local/cargo --env CARGO_NET_OFFLINE=true \
    --env PATH=/usr/local/cargo/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "$container"
"${buildah[@]}" commit --quiet --rm "$container" "docker.io/library/rust:$rust-slim-bookworm"
