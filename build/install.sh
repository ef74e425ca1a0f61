#!/bin/sh
# Installs Seedbed from a release, after verifying its checksum.
# Usage: install.sh URL [FOLDER]   (URL: where the release's SHA256SUMS is. FOLDER: /usr/local/bin by default)
set -eu

fail() {
    echo "install.sh: $*" >&2
    exit 1
}

get() {
    curl -fsSL --retry 3 -o "$work/$1" -- "$url/$1" || fail "cannot download $url/$1; give the URL of a release's files"
}

[ $# = 1 ] || [ $# = 2 ] || fail "give the URL of a release's files, and perhaps a folder: install.sh URL [FOLDER]"
url=${1%/} folder=${2:-/usr/local/bin}
platform=$(uname -sm | tr 'A-Z ' 'a-z-' | sed 's/x86_64/amd64/; s/aarch64/arm64/')
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

get SHA256SUMS
line=$(grep -m 1 "^[0-9a-f]\{64\}  seedbed-[0-9A-Za-z.+-]*-$platform\.tar\.gz$" "$work/SHA256SUMS") ||
    fail "$url has no binary for $platform; build one with make build"
archive=${line##* }
get "$archive"
found=$({ sha256sum || shasum -a 256; } <"$work/$archive" 2>/dev/null)
[ "${found%% *}" = "${line%% *}" ] || fail "$url/$archive does not have the checksum in SHA256SUMS; nothing was installed"

tar -xzf "$work/$archive" -C "$work" seedbed
{ mkdir -p "$folder" && install -m 755 "$work/seedbed" "$folder/seedbed" && ln -sf seedbed "$folder/kubectl-seedbed"; } ||
    fail "cannot write to $folder; run this with sudo, or give another folder"
echo "installed $("$folder/seedbed" --version) in $folder"
