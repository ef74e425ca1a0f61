#!/usr/bin/env bash
# Checks that all images and downloads of a cluster from `seedbed init` exist for amd64 and arm64. Needs curl, jq and skopeo.
# Usage: build/check-defaults.sh PROGRAM
set -euo pipefail

exists() { # kind, image or URL, checksum if Seedbed has one
    if [ "$1" = image ]; then
        skopeo inspect --raw "docker://$2" | jq --exit-status '["amd64", "arm64"] - [.manifests[].platform.architecture] == []' >/dev/null
    else
        found=$(curl -fsSL --retry 3 "$2" | sha256sum) && [[ -z $3 || $found = "$3 "* ]]
    fi
}

# A test keeps this file equal to what `init` prints.
wanted=$("$1" render --downloads -f "$(dirname "$0")/../tests/golden/init.txt")
status=0
while read -r kind name sum; do
    if ! exists "$kind" "$name" "$sum" </dev/null; then
        echo "missing or different: $kind $name" >&2
        status=1
    fi
done <<<"$wanted"
exit "$status"
