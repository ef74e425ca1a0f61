#!/usr/bin/env bash
# Builds Flux's controllers for sources, Kustomize and Helm, and copies their CustomResourceDefinitions.
# Usage: tests/testbed/go/flux.sh FOLDER
set -euo pipefail

go=$(realpath "$(dirname "$0")/go.sh")
mkdir -p "$1/crds"
cd "$1"

build() { # controller, version, flag of go mod edit...
    local module=github.com/fluxcd/$1
    GOFLAGS="" go mod download "$module@$2"
    cp -r --no-preserve=mode "$(go env GOMODCACHE)/$module@$2" source
    cp source/config/crd/bases/*.yaml crds
    (
        cd source
        # A module's archive lacks the modules in its folders.
        go mod edit -dropreplace "$module/api" -require "$module/api@$2" "${@:3}"
        "$go" build -mod=mod -ldflags '-s -w' -o "../$1" .
    )
    rm -r source
}

# Not every proxy has the later patches of pkg/artifact.
artifact=github.com/fluxcd/pkg/artifact
build source-controller v1.9.6 -replace "$artifact=$artifact@v0.18.0"
build kustomize-controller v1.9.6 -replace "$artifact=$artifact@v0.18.0"
build helm-controller v1.5.0
