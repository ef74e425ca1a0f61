#!/usr/bin/env bash
# Builds Flannel's daemon, of the release that `seedbed init` names, without the backends that need cgo or a cloud's SDK.
# Usage: tests/testbed/go/flannel.sh FOLDER
set -euo pipefail

release=github.com/flannel-io/flannel@v0.28.4
go=$(realpath "$(dirname "$0")/go.sh")
mkdir -p "$1"
cd "$1"
GOFLAGS="" go mod download "$release"
cp -r --no-preserve=mode "$(go env GOMODCACHE)/$release" source
sed -i -E '/backend\/(tencentvpc|udp|ipsec|wireguard)"/d' source/main.go
(cd source && "$go" build -ldflags '-s -w' -o ../flanneld .)
rm -r source
