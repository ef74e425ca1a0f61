#!/usr/bin/env bash
# Runs all checks and tests, the cheapest first. Stops after the first group that fails. Clippy, rustdoc, cargo-deny,
# the scenarios and the search run in the background, and report at the end.
# Usage: tests/run.sh [GROUP...]   (default: all groups and the static checks)
set -euo pipefail
cd "$(dirname "$0")/.."

# One group per line: its name, its test target (`lib`: the unit tests of every crate), and the modules to run (default: all). `soak` groups
# take too long for every run, so they run only by name, as in `make soak`.
groups() {
    cat <<'END'
group unit        lib
group offline     offline
group scenarios   sim
group search      membership_search
group user-data   oracles   cloud_init_schema ignition_schema machine_config_formats
group kubeadm     oracles   kubeadm_pki kubeadm_cas kubeadm_files kubeadm_import kubeadm_objects kubeadm_workers kubeadm_patches strategic_merge yaml_scalars kubeadm_versions kubeadm_random known_flags configuration_types setting_rules
group seed        seed      crd_admission lease chart workload_apply operator_seed operator_seed_faults proxies status_cli plan_cli diff_cli etcd_keyspaces join_security backups
group formats     formats
group testbed     machines  testbed_selftest testbed_ready_made testbed_interrupt testbed_machines
group machines    machines  machine_config_boots
group e2e         e2e
group image       machines  image_build
soak  hostile     seed      hostile_inputs
soak  etcd        etcd
soak  release     machines  release_build
END
}

cache=${SEEDBED_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/seedbed}
logs=${CARGO_TARGET_DIR:-target}/test-logs
summary=$logs/summary
# Cargo sets this for the tests that it starts, but most are started by this script.
PROPTEST_RNG_SEED=${PROPTEST_RNG_SEED:-$(sed -n 's/^PROPTEST_RNG_SEED = "\(.*\)"$/\1/p' .cargo/config.toml)}
export PROPTEST_RNG_SEED
started=$SECONDS
passed=0
failed=0
stopped_at=""
# asides: process groups of background jobs, by name. programs: the binary of each test target.
declare -A asides programs

say() {
    printf '\n== [%dm%02ds] %s\n' $(((SECONDS - started) / 60)) $(((SECONDS - started) % 60)) "$*"
}

finish() {
    [ -z "$stopped_at" ] || say "stopped at: $stopped_at (the groups after it did not run)"
    echo "$passed passed, $failed failed" | tee "$summary"
    [ -z "$stopped_at" ]
}

stop_at() { # name
    stopped_at=$1
    finish
    exit 1
}

# Static checks report no counts, so a failed one counts as one failure.
check() { # name, command...
    local name=$1
    shift
    say "$name"
    if ! "$@"; then
        failed=$((failed + 1))
        stop_at "$name"
    fi
}

# Runs a function in the background, by default with the lowest priority. This script kills it when it exits.
aside() { # name, function, [niceness]
    local begin="echo ${3:-19} >/proc/self/autogroup || renice -n ${3:-19} -p \$\$"
    # Linux divides CPU time among sessions, and niceness only counts within one. So this is a session of its own.
    : >"$logs/$1.log"
    setsid bash -euo pipefail -c "$(declare -p cache logs programs); $(declare -f "$2"); $begin; $2" \
        >"$logs/$1.log" 2>&1 </dev/null &
    asides[$1]=$!
}

# Prints the log of a background job until it has ended. Returns its exit status.
await() { # name
    local group=${asides[$1]}
    tail -n +1 -f --pid="$group" "$logs/$1.log"
    unset "asides[$1]"
    wait "$group"
}

end_asides() {
    local group
    for group in "${asides[@]}"; do
        kill -- "-$group" 2>/dev/null || true
    done
}

# Compiles the testbed's Go programs while Cargo and the first tests leave CPU time. A test that needs one of them waits for the
# lock and then only has to link it.
compile_go() {
    local component folder package
    for component in kubernetes etcd helm etcd-3.6 versitygw coredns containerd; do
        folder=$cache/bin/$component
        package=tool
        [ ! -e "tests/testbed/go/$component/main.go" ] || package=.
        if ! compgen -G "$folder/*-*" >/dev/null; then
            mkdir -p "$folder"
            (
                cd "tests/testbed/go/$component"
                flock "$folder/lock" ../go.sh list -export "$package"
            ) || true
        fi
    done
}

# Every file that is named *.sh or begins with the shebang of a shell.
shell_scripts() {
    local is_script='FILENAME ~ /\.sh$/ || /^#!.*[\/ ](ba)?sh$/ { print FILENAME } { nextfile }' scripts
    mapfile -t scripts < <(find .ci build crates src tests -type f -exec awk "$is_script" {} +)
    shellcheck "${scripts[@]}"
}

lints() {
    cargo clippy --locked --quiet --workspace --all-targets -- -D warnings
    # Fails on broken links in doc comments, including those of private items.
    RUSTDOCFLAGS="-D warnings" cargo doc --locked --quiet --workspace --lib --no-deps --document-private-items
}

deny() {
    local version=0.19.0
    local root=$cache/tools/cargo-deny-$version
    if ! [ -x "$root/bin/cargo-deny" ] && command -v micromamba >/dev/null; then
        micromamba create --quiet --yes --no-deps --override-channels --channel=conda-forge --prefix "$root" \
            "cargo-deny=$version" || echo "cargo-deny cannot be downloaded from conda-forge"
    fi
    if ! [ -x "$root/bin/cargo-deny" ]; then
        echo "building cargo-deny $version (only the first time, takes some minutes) ..."
        # It runs for seconds, and its own release profile takes more than twice as long to build.
        CARGO_PROFILE_RELEASE_LTO=off CARGO_PROFILE_RELEASE_CODEGEN_UNITS=16 CARGO_PROFILE_RELEASE_OPT_LEVEL=1 \
            cargo install cargo-deny --locked --version "$version" --root "$root" --quiet || return 1
    fi
    "$root/bin/cargo-deny" --locked check --hide-inclusion-graph bans licenses sources || return 1
    if timeout 120 "$root/bin/cargo-deny" --locked fetch db >"$logs/advisories.log" 2>&1; then
        "$root/bin/cargo-deny" --locked check --disable-fetch advisories
    else
        echo "NOT CHECKED: known vulnerabilities. The advisory database cannot be fetched:"
        tail -n 3 "$logs/advisories.log"
    fi
}

# Compiles all test targets with one command, which keeps all CPUs busy.
compile() { # argument of cargo...
    local program target
    CARGO_TERM_COLOR=never cargo test --locked --no-run "$@" 2>&1 | tee "$logs/compile.log" || return 1
    while read -r program; do
        target=${program##*/}
        programs[${target%-*}]=$program
    done < <(sed -n 's/^ *Executable .*(\(.*\))$/\1/p' "$logs/compile.log")
}

# Optimizes our own code, because the search visits millions of states: it takes minutes instead of an hour. Without debug
# assertions, code of std does not check itself. Overflows still panic. Dependencies do little and are not rebuilt. The search is
# a test of seedbed-core, so neither the operator nor the agent is compiled for it.
search() {
    local package options=()
    for package in seedbed-api seedbed-core; do
        options+=("--config=profile.dev.package.$package."{opt-level=3,debug-assertions=false})
    done
    cargo test --locked "${options[@]}" --test membership_search
}

# Their clock is simulated, so they can wait for whatever CPU time other tests leave.
scenarios() {
    "${programs[sim]}"
}

# Runs each crate's unit tests in its folder, as Cargo does: proptest looks for its regressions there.
unit_tests() {
    local crate program status=0
    for crate in seedbed_api:src/crd seedbed_core:crates/core seedbed_agent:crates/agent seedbed:.; do
        program=$(realpath "${programs[${crate%:*}]}")
        (cd "${crate#*:}" && "$program") || status=$?
    done
    return "$status"
}

run_group() { # name, target, module...
    local name=$1 target=$2 how=() status=0
    shift 2
    say "$name: $target $*"
    case $name in
        # These tests mostly wait for API servers and machines.
        seed | e2e) how=(--test-threads=$((2 * $(nproc)))) ;;
    esac
    [[ $name != e2e && $name != kubeadm ]] || [ "${SEEDBED_SOAK:-}" != 1 ] || how+=(--include-ignored)
    if [ "$name" = hostile ]; then
        # These tests check how long other objects wait, which we promise only for the release build.
        check "building the release" build/optimized.sh --bin seedbed
    fi
    local program=unit_tests
    [ "$target" = lib ] || program=${programs[$target]}
    "$program" "${how[@]}" "${@/%/::}" 2>&1 | tee "$logs/$name.log" || status=$?
    count "$name" "$status"
}

# Adds the results in a group's log to the totals.
count() { # name, status
    local counts
    counts=$(awk '/^test result: / { for (i = 1; i < NF; i++) {
            if ($(i + 1) == "passed;") p += $i
            if ($(i + 1) == "failed;") f += $i } }
        END { print p + 0, f + 0 }' "$logs/$1.log")
    passed=$((passed + ${counts% *}))
    failed=$((failed + ${counts#* }))
    if [ "$2" != 0 ]; then
        # A group that did not compile or crashed reports no failure by itself.
        [ "${counts#* }" != 0 ] || failed=$((failed + 1))
        stop_at "$1"
    fi
}

mkdir -p "$logs"
rm -f "$summary"
trap end_asides EXIT

wanted=" $* "
chosen=()
targets=()
while read -r kind name target modules; do
    [ $# != 0 ] || [ "$kind" = group ] || continue
    [ $# = 0 ] || [[ $wanted == *" $name "* ]] || continue
    wanted=${wanted/" $name "/" "}
    chosen+=("$name $target $modules")
    [ "$name" = search ] || [[ " ${targets[*]} " = *" $target "* ]] || targets+=("$target")
done < <(groups)
if [ -n "${wanted// /}" ]; then
    echo "no such group:$wanted" >&2
    failed=1
    stop_at "the command line"
fi

if [ $# = 0 ]; then
    check prerequisites tests/testbed/prerequisites.sh cloud-init openssl lua5.1 shellcheck
    check format cargo fmt --all --check
    check "shell scripts" shell_scripts
    # Tests wait for these programs, so they go before the other background jobs.
    aside go compile_go 5
    aside dependencies deny
fi
if [ ${#targets[@]} != 0 ]; then
    arguments=("${targets[@]/#/--test=}")
    check "compiling the tests" compile "${arguments[@]/%--test=lib/--lib}"
fi
# They take minutes, and the tests on real machines leave a CPU idle. Not earlier: Cargo compiles one thing at a time.
[ $# != 0 ] || aside lints lints
for group in "${chosen[@]}"; do
    # Split into words on purpose.
    # shellcheck disable=SC2086
    case $group in
        search* | scenarios*) aside "${group%% *}" "${group%% *}" ;;
        *) run_group $group </dev/null ;;
    esac
done
for name in lints dependencies scenarios search; do
    if [ -n "${asides[$name]:-}" ]; then
        say "$name (ran in the background)"
        status=0
        await "$name" || status=$?
        count "$name" "$status"
    fi
done
finish
