#!/usr/bin/env bash
# Builds kubeconform.
# Usage: tests/testbed/go/kubeconform.sh FOLDER
set -euo pipefail

mkdir -p "$1"
CGO_ENABLED=0 GOFLAGS="" GOBIN=$(realpath "$1") go install github.com/yannh/kubeconform/cmd/kubeconform@v0.8.0
