#!/bin/sh
# Checks for everything that Cargo needs for a build. As root on Debian, it installs missing packages. Otherwise it prints what
# is missing and fails.
# Usage: prerequisites.sh [PACKAGE...]   (further packages to check, each named like its program or as PROGRAM=PACKAGE)
set -eu

missing_packages=""
missing_others=""

has() {
    command -v "$1" >/dev/null 2>&1
}

need_package() { # program, Debian package
    has "$1" || missing_packages="$missing_packages $2"
}

other() {
    missing_others="$missing_others
  - $1"
}

find_missing_packages() {
    missing_packages=""
    need_package git git
    need_package make make
    need_package cc gcc
    need_package protoc protobuf-compiler
    for package in "$@"; do
        need_package "${package%=*}" "${package#*=}"
    done
    # The C compiler comes without the headers of the C library.
    if has dpkg && has cc && ! [ -e /usr/include/stdlib.h ]; then
        missing_packages="$missing_packages libc6-dev"
    fi
    # And protoc comes without the well-known types of Protocol Buffers.
    if has dpkg && ! [ -e /usr/include/google/protobuf/descriptor.proto ]; then
        missing_packages="$missing_packages libprotobuf-dev"
    fi
}

has cargo || other "Rust with cargo: https://rustup.rs (rust-toolchain.toml names the version)"
if has go; then
    # Since 1.21, Go itself downloads the version that go.mod requires.
    version=$(go env GOVERSION | sed 's/^go//')
    case "$version" in
        1.[0-9] | 1.[0-9].* | 1.1[0-9] | 1.1[0-9].* | 1.20 | 1.20.*)
            other "Go 1.21 or later (found $version): https://go.dev/dl" ;;
    esac
else
    other "Go 1.21 or later: https://go.dev/dl"
fi

find_missing_packages "$@"
if [ -n "$missing_packages" ] && [ "$(id -u)" = 0 ] && has apt-get; then
    echo "prerequisites: installing$missing_packages ..." >&2
    # Otherwise, cloud-init would configure this computer at its next boot.
    case "$missing_packages" in
        *cloud-init*) [ -e /etc/cloud ] || { mkdir /etc/cloud && : >/etc/cloud/cloud-init.disabled; } ;;
    esac
    log=$(mktemp)
    # Split into words on purpose.
    # shellcheck disable=SC2086
    if ! { apt-get -q update && DEBIAN_FRONTEND=noninteractive \
        apt-get -q install --yes --no-install-recommends $missing_packages; } >"$log" 2>&1; then
        tail -n 30 "$log" >&2
        echo "prerequisites: the installation failed (log: $log)" >&2
        exit 1
    fi
    rm -f "$log"
    find_missing_packages "$@"
fi

if [ -n "$missing_packages" ]; then
    other "Debian packages; as root, run: apt-get install$missing_packages"
fi
if [ -n "$missing_others" ]; then
    echo "prerequisites: missing:$missing_others" >&2
    exit 1
fi
