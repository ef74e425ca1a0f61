# shellcheck shell=bash
# The checks of the suite `lint`, and the tools that they and the runner need.

cache=${SEEDBED_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/seedbed}

# Prints the path of a tool, and installs it the first time.
tool() { # name, version, optimization if it has to be built
    local root=$cache/tools/$1-$2
    if ! [ -x "$root/bin/$1" ] && command -v micromamba >/dev/null; then
        micromamba create --quiet --yes --no-deps --override-channels --channel=conda-forge --prefix "$root" \
            "$1=$2" || echo "$1 cannot be downloaded from conda-forge"
    fi >&2
    if ! [ -x "$root/bin/$1" ]; then
        echo "building $1 $2 (only the first time, takes some minutes) ..."
        # It computes for seconds, and its own release profile takes more than twice as long to build.
        CARGO_PROFILE_RELEASE_LTO=off CARGO_PROFILE_RELEASE_CODEGEN_UNITS=16 CARGO_PROFILE_RELEASE_OPT_LEVEL=$3 \
            cargo install "$1" --locked --version "$2" --root "$root" --quiet || return 1
    fi >&2
    echo "$root/bin/$1"
}

formatting() {
    # rustfmt does not look into `cfg_select!`, which has most modules of the agent.
    cargo fmt --all --check && rustfmt --check --edition 2024 crates/agent/src/*.rs
}

# Every file that is named *.sh or begins with the shebang of a shell.
shell_scripts() {
    local is_script='FILENAME ~ /\.sh$/ || /^#!.*[\/ ](ba)?sh$/ { print FILENAME } { nextfile }' scripts
    mapfile -t scripts < <(find .ci build crates src tests -type f -exec awk "$is_script" {} +)
    shellcheck "${scripts[@]}"
}

lints() {
    local status=0
    cargo clippy --locked --quiet --workspace --all-targets -- -D warnings || status=$?
    # --all-targets leaves out the targets with `test = false`, and overrides this option.
    cargo clippy --locked --quiet --workspace --test '*' -- -D warnings || status=$?
    # Fails on broken links in doc comments, including those of private items.
    RUSTDOCFLAGS="-D warnings" cargo doc --locked --quiet --workspace --lib --no-deps --document-private-items || status=$?
    return "$status"
}

deny() { # folder for logs
    local program
    program=$(tool cargo-deny 0.19.0 1) || return 1
    "$program" --locked check --hide-inclusion-graph bans licenses sources || return 1
    if timeout 120 "$program" --locked fetch db >"$1/advisories.log" 2>&1; then
        "$program" --locked check --disable-fetch advisories
    else
        echo "NOT CHECKED: known vulnerabilities. The advisory database cannot be fetched:"
        tail -n 3 "$1/advisories.log"
    fi
}
