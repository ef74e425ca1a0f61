#!/usr/bin/env bash
# Runs `go build`, `go list` or `go run` with the testbed's settings. Go compiles a package again for any other flag, so
# everything that builds the testbed's programs has to use this script.
# Usage: tests/testbed/go/go.sh COMMAND ARGUMENT...
set -euo pipefail

# Nobody debugs these programs, and the compiler spends much of its time on debug information, inlining and its own garbage.
# Only the modules in which an API server spends its time are still inlined. The last pattern that matches counts.
export CGO_ENABLED=0 GOFLAGS="" GOGC=400
exec go "$1" -trimpath -buildvcs=false \
    -gcflags=all=-dwarf=false \
    -gcflags="k8s.io/...=-dwarf=false -l" \
    -gcflags=k8s.io/{api,apimachinery,apiserver}/...=-dwarf=false \
    "${@:2}"
