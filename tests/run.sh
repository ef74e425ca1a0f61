#!/usr/bin/env bash
# Runs suites of tests, the cheapest part first, and stops after the first part that fails. The lints, the scenarios and the
# search run in the background, and report at the end.
# Usage: tests/run.sh [SUITE...]   (default: the suite "default"; "all": every one; --list: names the others)
set -euo pipefail
cd "$(dirname "$0")/.."

# One part per line: its suite, its test target (`lib`: the unit tests of every crate), and the modules or tests that it takes.
# A test belongs to the line with the longest name that it begins with, or else to the one with `rest`. tests/README.md says
# what each suite is for.
parts() {
    cat <<'SUITES'
default   lib
default   offline
default   sim
default   seed      crd_admission lease operator_seed::publication operator_seed::repair
default   formats
default   e2e       rescue::one_command
lint      lints
search    membership_search
oracles   oracles
seed      seed      rest crd_admission::static_pods crd_admission::patched_objects
seed      formats
machines  machines  rest
e2e       e2e       rest
recovery  e2e       rescue temporary_seed restore moves membership reprovision
incidents incidents
workloads e2e       workloads flux
servers   e2e       awkward_servers awkward_backups servers::up_says servers::two_commands
endpoints e2e       endpoints runtime
rotation  sim       rotation
rotation  e2e       rotation
rollouts  e2e       in_place etcd_in_place kubelet worker_kubelets hosts agent renewal
upgrades  e2e       upgrade older_release earlier_build etcd_reimaged servers::a_cluster_upgrades adoption::an_adopted
layouts   e2e       hardened external_etcd ip_families keyless any_order field_cases stock_kubeadm servers::a_cluster_with
layouts   e2e       adoption::another_seed adoption::a_cluster_with_expired
faults    seed      hostile_inputs
faults    etcd
faults    e2e       faults operator_killed
vm        machines  stock_system
release   machines  release_build
release   semver
SUITES
}

suites() { parts | awk '!seen[$1]++ { print $1 }'; }

if [ "${1:-}" = --list ]; then
    suites | grep -vx default
    exit
fi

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
    local others
    others=$(suites | grep -vxF "$(printf '%s\n' "${wanted[@]}")" | xargs) || true
    [ -z "$others" ] || say "left out: $others. Run one with make test GROUP=NAME, or all with make soak"
    [ -z "$stopped_at" ] || say "stopped at: $stopped_at (the parts after it did not run)"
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

# Compiles the Go programs that nobody offers ready-made, while Cargo and the first tests leave CPU time. A test that needs one
# waits for the lock and then only has to link it.
compile_go() {
    local component folder package
    for component in etcd-3.6 etcd containerd coredns; do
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
    cargo clippy --locked --quiet --workspace --all-targets --test '*' -- -D warnings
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
    "${programs[sim]}" --skip rotation::
}

# Runs each crate's unit tests in its folder, as Cargo does: proptest looks for its regressions there.
unit_tests() {
    local crate program status=0 how=()
    # The ignored ones need root.
    [ "$(id -u)" != 0 ] || how=(--include-ignored)
    for crate in seedbed_api:src/crd seedbed_core:crates/core seedbed_agent:crates/agent seedbed:.; do
        program=$(realpath "${programs[${crate%:*}]}")
        (cd "${crate#*:}" && "$program" "${how[@]}") || status=$?
    done
    return "$status"
}

# Prints the tests that belong to a line of `parts`.
tests_of() { # target, name...
    "${programs[$1]}" --list --format terse | sed 's/: test$//' | awk -v target="$1" -v own=" ${*:2} " '
        function begins(test, name) { return index(test, name ~ /::/ ? name : name "::") == 1 }
        NR == FNR { if ($2 == target) for (i = 3; i <= NF; i++) names[$i]; next }
        {
            best = ""
            for (name in names) if (begins($0, name) && length(name) > length(best)) best = name
            if (own == "  " || index(own, " " (best ? best : "rest") " ")) print
        }' <(parts) -
}

run_part() { # suite, target, name...
    local suite=$1 target=$2 run=(unit_tests) status=0 tests
    say "$*"
    # The other suites need the Kubernetes releases that the testbed builds.
    export SEEDBED_READY_MADE=helm
    [[ $suite != default && $suite != incidents && $suite != vm ]] || SEEDBED_READY_MADE+=" kubernetes"
    if [ "$target" != lib ]; then
        mapfile -t tests < <(tests_of "${@:2}")
        [ ${#tests[@]} != 0 ] || check "a part without tests" false
        run=("${programs[$target]}" --exact "${tests[@]}")
    fi
    case $suite-$target in
        # These check how long other objects wait, which we promise only for the release build.
        faults-seed) check "building the release" build/optimized.sh seedbed seedbed ;;
        # The catalogue and the model each run many clusters. Together they starve the seed, and operators lose their Leases.
        faults-etcd) run+=(--test-threads=1) ;;
        # These mostly wait for API servers and machines.
        *-seed | *-e2e) run+=(--test-threads=$((2 * $(nproc)))) ;;
        oracles-*) [ "${SEEDBED_SOAK:-}" != 1 ] || run+=(--include-ignored) ;;
    esac
    "${run[@]}" 2>&1 | tee "$logs/$suite-$target.log" || status=$?
    count "$suite-$target" "$status"
}

# Adds the results in a part's log to the totals.
count() { # name, status
    local counts
    counts=$(awk '/^test result: / { for (i = 1; i < NF; i++) {
            if ($(i + 1) == "passed;") p += $i
            if ($(i + 1) == "failed;") f += $i } }
        END { print p + 0, f + 0 }' "$logs/$1.log")
    passed=$((passed + ${counts% *}))
    failed=$((failed + ${counts#* }))
    if [ "$2" != 0 ]; then
        # A part that did not compile or crashed reports no failure by itself.
        [ "${counts#* }" != 0 ] || failed=$((failed + 1))
        stop_at "$1"
    fi
}

mkdir -p "$logs"
rm -f "$summary"
trap end_asides EXIT

wanted=("${@:-default}")
[ "${wanted[*]}" != all ] || mapfile -t wanted < <(suites)
for suite in "${wanted[@]}"; do
    if ! suites | grep -qxF "$suite"; then
        echo "there is no suite $suite; choose from: $(suites | xargs)" >&2
        failed=1
        stop_at "the command line"
    fi
done
mapfile -t chosen < <(parts | awk -v wanted=" ${wanted[*]} " 'index(wanted, " " $1 " ") { $1 = $1; print }')
mapfile -t targets < <(printf '%s\n' "${chosen[@]}" | awk '$2 !~ /^(lints|semver|membership_search)$/ && !seen[$2]++ { print $2 }')
is_wanted() { [[ " ${wanted[*]} " = *" $1 "* ]]; }

packages=(openssl)
! is_wanted lint || packages+=(shellcheck)
! is_wanted oracles && ! is_wanted faults || packages+=(cloud-init)
! is_wanted faults && ! is_wanted release || packages+=(musl-gcc=musl-tools)
check prerequisites tests/testbed/prerequisites.sh "${packages[@]}"
if is_wanted lint; then
    check format cargo fmt --all --check
    check "shell scripts" shell_scripts
    aside dependencies deny
fi
if [ ${#targets[@]} != 0 ]; then
    # Tests wait for these programs, so they go before the other background jobs.
    aside go compile_go 5
    arguments=("${targets[@]/#/--test=}")
    check "compiling the tests" compile "${arguments[@]/%--test=lib/--lib}"
fi
for part in "${chosen[@]}"; do
    # Split into words on purpose.
    # shellcheck disable=SC2086
    case $part in
        *" sim") aside scenarios scenarios ;;
        lint*) aside lints lints ;;
        search*) aside search search ;;
        *" semver") check semver tests/semver.sh ;;
        *) run_part $part </dev/null ;;
    esac
done
for name in scenarios lints dependencies search; do
    if [ -n "${asides[$name]:-}" ]; then
        say "$name (ran in the background)"
        status=0
        await "$name" || status=$?
        count "$name" "$status"
    fi
done
finish
