#!/usr/bin/env bash
# Builds Kubernetes' own end-to-end tests, their runner and the programs of their images, for the testbed's release.
# Usage: tests/testbed/go/conformance.sh FOLDER VERSION
set -euo pipefail

here=$(realpath "$(dirname "$0")")
mkdir -p "$1"
cd "$1"
# With the same dependencies, most packages are already compiled.
cp "$here"/kubernetes/go.{mod,sum} .
version=v$2
go mod edit -require "k8s.io/sample-apiserver@${version/v1/v0}"
set="-X k8s.io/component-base/version.git"
flags=(-mod=mod -ldflags "-s -w ${set}Version=$version ${set}Major=1 ${set}Minor=$(cut -d. -f2 <<<"$version")")
"$here/go.sh" test "${flags[@]}" -vet=off -c k8s.io/kubernetes/test/e2e
"$here/go.sh" build "${flags[@]}" -o . github.com/onsi/ginkgo/v2/ginkgo k8s.io/sample-apiserver \
    k8s.io/kubernetes/test/images/{agnhost,nonewprivs}
