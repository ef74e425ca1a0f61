#!/usr/bin/env bash
# Packs a program into the files of a release. Needs Debian, cargo, helm, jq and umoci.
# Usage: build/package.sh PROGRAM FOLDER [REPOSITORY]   (REPOSITORY: where the packaged chart pulls its image from)
set -euo pipefail

fail() {
    echo "$1" >&2
    exit 1
}

program=$(realpath "$1") folder=$(realpath -m "$2") repository=${3:-}
cd "$(dirname "$0")/.."
for tool in cargo dpkg-query helm jq umoci; do
    command -v "$tool" >/dev/null || fail "$tool is missing; install it, see docs/releasing.md"
done
[[ $repository =~ ^([a-z0-9.-]+(:[0-9]+)?(/[a-z0-9._-]+)+)?$ ]] ||
    fail "IMAGE is $repository; use a repository without a tag, such as registry.example.net/seedbed"
version=$("$program" --version | cut -d' ' -f2)
name=seedbed-$version-linux-$(dpkg --print-architecture)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
umask 022
mkdir "$work/cli"
# The files get to their folder once all are complete.
out=$work/dist
mkdir -p "$out" "$folder"

pack() { # folder, archive
    # Without an entry for the folder itself, which would change the mode of the one that it is unpacked in.
    (cd "$1" && tar --sort=name --owner=0 --group=0 --numeric-owner --auto-compress -cf "$2" -- *)
}

install -m 0755 "$program" "$work/cli/seedbed"
ln -s seedbed "$work/cli/kubectl-seedbed"
cp LICENSE "$work/cli"
pack "$work/cli" "$out/$name.tar.gz"

# The same image as the Dockerfile's, without a daemon.
image=$work/oci:$version
build/image-root.sh "$program" "$work/root"
pack "$work/root" "$work/layer.tar"
umoci init --layout "$work/oci"
umoci new --image "$image"
umoci raw add-layer --image "$image" "$work/layer.tar"
umoci config --image "$image" --config.user 65532:65532 --config.exposedports 8080/tcp \
    --config.entrypoint /usr/local/bin/seedbed --config.cmd operator
umoci gc --layout "$work/oci"
pack "$work/oci" "$out/$name.oci.tar"

cp -r charts/seedbed "$work/chart"
[ -z "$repository" ] ||
    sed -i -e "s|^  repository: \"\"|  repository: $repository|" -e '/No image is published/d' "$work/chart/values.yaml"
helm package "$work/chart" --destination "$out" >/dev/null

# A scanner finds nothing in a stripped program without a package database, and too much in Cargo.lock.
{
    cargo tree --locked --package seedbed --edges normal,no-proc-macro --prefix none --format '{p}' |
        awk '$1 != "seedbed" { print "cargo", $1, substr($2, 2) }'
    # shellcheck disable=SC2016 # dpkg-query expands them.
    dpkg-query --show --showformat 'deb/debian ${Package} ${Version}\n' ca-certificates
    # Rust brings the musl that is linked in.
    rustc --version | awk '{ print "generic rust", $2 }'
} | sort -u | jq --raw-input --null-input --arg version "$version" '{
    bomFormat: "CycloneDX", specVersion: "1.5", version: 1,
    metadata: {component: {type: "application", name: "seedbed", version: $version}},
    components: [inputs | split(" ") | {type: "library", name: .[1], version: .[2], purl: "pkg:\(.[0])/\(.[1])@\(.[2] | @uri)"}]
}' >"$out/$name.cdx.json"

"$program" crds --json-schema "$work/schemas"
pack "$work/schemas" "$out/seedbed-$version.schemas.tar"

cp build/install.sh "$out"
cd "$out"
sha256sum seedbed-* install.sh >SHA256SUMS
mv ./* "$folder"
ls "$folder"
