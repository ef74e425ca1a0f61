#!/usr/bin/env bash
# Builds Flux's source-controller and kustomize-controller, and copies their CustomResourceDefinitions.
# Usage: tests/testbed/go/flux.sh FOLDER
set -euo pipefail

version=v1.9.6
go=$(realpath "$(dirname "$0")/go.sh")
mkdir -p "$1/crds"
cd "$1"
for controller in source-controller kustomize-controller; do
    module=github.com/fluxcd/$controller
    GOFLAGS="" go mod download "$module@$version"
    cp -r --no-preserve=mode "$(go env GOMODCACHE)/$module@$version" source
    cp source/config/crd/bases/*.yaml crds
    (
        cd source
        # A module's archive lacks the modules in its folders. Not every proxy has the later patches of pkg/artifact.
        go mod edit -dropreplace "$module/api" -require "$module/api@$version" \
            -replace github.com/fluxcd/pkg/artifact=github.com/fluxcd/pkg/artifact@v0.18.0
        "$go" build -mod=mod -ldflags '-s -w' -o "../$controller" .
    )
    rm -r source
done
