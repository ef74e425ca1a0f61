#!/usr/bin/env bash
# Checks with cargo-semver-checks that programs which compiled against an earlier commit of the library still compile.
# Usage: tests/semver.sh [COMMIT]   (default: the last one in tests/formats/commits)
set -euo pipefail
cd "$(dirname "$0")/.."

baseline=${1:-$(awk 'END { print $2 }' tests/formats/commits)}
version=0.51.0
root=${SEEDBED_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/seedbed}/tools/cargo-semver-checks-$version
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

if ! [ -x "$root/bin/cargo-semver-checks" ]; then
    echo "building cargo-semver-checks $version (only the first time, takes some minutes) ..."
    # Optimizing it would take longer than many runs, and its manifest optimizes dependencies even in a debug build.
    cargo install cargo-semver-checks --locked --version "$version" --root "$root" --target-dir "$work/tool" --quiet \
        --debug --config profile.dev.debug=false --config 'profile.dev.package."*".opt-level=0'
fi

CARGO_TARGET_DIR=$(realpath -m "${CARGO_TARGET_DIR:-target}")
export CARGO_TARGET_DIR

# The tool does not follow re-exports into other crates. So this turns the crates in the current folder into modules of `seedbed`.
join_crates() {
    local manifest manifests=(src/*/Cargo.toml crates/*/Cargo.toml) folder module modules=() dependencies
    # Of several lines for one dependency, the longest has the most features.
    dependencies=$(sed -sn '/^\[\(target\..*\)\?dependencies\]/,/^$/p' Cargo.toml "${manifests[@]}" |
        awk '/ = / && !/^seedbed/ && length > length(line[$1]) { line[$1] = $0 } END { for (name in line) print line[name] }')
    sed -i -E '/^\[((dev-|target\..*)?dependencies|\[test\])\]/,/^$/d; /^(default-)?members = /d' Cargo.toml
    printf '\n[dependencies]\n%s\n' "$dependencies" >>Cargo.toml
    for manifest in "${manifests[@]}"; do
        module=$(sed -n '0,/^name = / s/^name = "seedbed-\(.*\)"$/seedbed_\1/p' "$manifest")
        folder=${manifest%/*}
        [ ! -d "$folder/src" ] || folder+=/src
        mv "$folder" "src/$module"
        [ -e "src/$module/mod.rs" ] || mv "src/$module/lib.rs" "src/$module/mod.rs"
        find "src/$module" -name '*.rs' -exec sed -i "s/\bcrate::/$module::/g" {} +
        modules+=("$module")
    done
    find src -name '*.rs' -exec sed -i -E "/^extern crate/! s/\\b($(IFS='|' && echo "${modules[*]}"))\\b/crate::&/g" {} +
    printf 'pub mod %s;\n' "${modules[@]}" >>src/lib.rs
}

# JSON output is unstable. Only rustdoc gets the variable that allows it, or Cargo would compile all dependencies again.
printf '#!/bin/sh\nRUSTC_BOOTSTRAP=1 exec rustdoc "$@"\n' >"$work/rustdoc"
chmod +x "$work/rustdoc"

describe() ( # name of a copy in $work
    cd "$work/$1"
    [ ! -d crates ] || join_crates
    SEEDBED_COMMIT=unknown RUSTDOC=$work/rustdoc cargo rustdoc --quiet --lib --features kube/derive -- -Z unstable-options --output-format json \
        --document-private-items --document-hidden-items --cap-lints allow
    mv "$CARGO_TARGET_DIR/doc/seedbed.json" "$work/$1.json"
)

mkdir "$work/baseline" "$work/current"
git archive "$baseline" | tar -x -C "$work/baseline"
cp -r .cargo Cargo.{toml,lock} rust-toolchain.toml crates src "$work/current"
describe baseline
describe current
"$root/bin/cargo-semver-checks" semver-checks --release-type minor --color never \
    --baseline-rustdoc "$work/baseline.json" --current-rustdoc "$work/current.json" 2>&1 | tee "$work/findings" || true
grep -q '^ *Checked ' "$work/findings"

# As in Kubernetes, the API may gain optional fields, formats of user data, reasons and events. Nothing else may break.
awk '/^--- / { lint = $3; next }
    /^Failed in:/ { listed = 1; next }
    !/^  [^ ]/ { listed = 0 }
    !listed { next }
    lint == "constructible_struct_adds_field:" && / in src\/seedbed_api\// { next }
    lint == "enum_variant_added:" && $2 ~ /^((Event)?Reason|MachineConfigFormat):/ { next }
    { print "breaks programs:", lint, $0; broken = 1 }
    END { exit broken }' "$work/findings"
echo "nothing breaks; only fields and formats of the custom resources, reasons and events are new"
