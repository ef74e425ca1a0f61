#!/usr/bin/env bash
# Builds the program of a built-in addon from its Go module, as FOLDER/program.
# Usage: tests/testbed/go/addon.sh FOLDER MODULE@VERSION PACKAGE
set -euo pipefail

release=$2 package=$3
go=$(realpath "$(dirname "$0")/go.sh")
# These modules need a newer Go than the testbed's other programs.
export GOTOOLCHAIN=go1.27.3
mkdir -p "$1"
cd "$1"
GOFLAGS="" go mod download "$release"
cp -r --no-preserve=mode "$(go env GOMODCACHE)/$release" source
if [[ $release == */flannel@* ]]; then
    # These backends need cgo or a cloud's SDK.
    sed -i -E '/backend\/(tencentvpc|udp|ipsec|wireguard)"/d' source/main.go
fi
(cd source && "$go" build -ldflags '-s -w' -o ../program "$package")
rm -r source
