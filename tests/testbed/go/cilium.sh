#!/usr/bin/env bash
# Builds Cilium from its Go module. FOLDER/root gets the files of its images, apart from Debian's, and FOLDER/chart its chart.
# Usage: tests/testbed/go/cilium.sh FOLDER
set -euo pipefail

version=1.20.6
module=github.com/cilium/cilium
go=$(realpath "$(dirname "$0")/go.sh")
mkdir -p "$1"/root/{usr/bin,opt/cni/bin,var/lib/cilium}
cd "$1"
root=$PWD/root
GOFLAGS="" go mod download "$module@v$version"
cp -r --no-preserve=mode "$(go env GOMODCACHE)/$module@v$version" source
cd source
build() { # package, path in the image
    "$go" build -tags osusergo,ipam_provider_operator -ldflags "-s -w -X $module/pkg/version.ciliumVersion=$version" \
        -o "$root/$2" "./$1"
}
build daemon usr/bin/cilium-agent
build operator usr/bin/cilium-operator-generic
build cilium-dbg usr/bin/cilium-dbg
build cilium-health/responder usr/bin/cilium-health-responder
build tools/mount usr/bin/cilium-mount
build tools/sysctlfix usr/bin/cilium-sysctlfix
build plugins/cilium-cni opt/cni/bin/cilium-cni
install images/cilium/init-container.sh plugins/cilium-cni/{install-plugin,cni-uninstall}.sh "$root"
rm -r bpf/tests bpf/complexity-tests
mv bpf "$root/var/lib/cilium"
mv install/kubernetes/cilium ../chart
cd ..
rm -r source
