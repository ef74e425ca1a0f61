#!/usr/bin/env bash
# Runs suites of tests, the cheapest part first. Goes on after a failure, records each result, and ends with a table. The lints,
# the scenarios and the search run in the background, and report at the end. .config/nextest.toml defines the suites.
# Usage: tests/run.sh [SUITE...]   (default: the suite "default"; --list: names the others)
# "release" stands for the suites of the release group, and "all" for the others.
# With RESUME=1, it runs only what has not passed yet.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=tests/runner/checks.sh
. tests/runner/checks.sh
# shellcheck source=tests/runner/record.sh
. tests/runner/record.sh

suites() { sed -n 's/^\[profile\.\([a-z0-9_-]*\)\]$/\1/p' .config/nextest.toml; }

expand() { # suite or group...
    local name
    for name; do
        case $name in
            all) suites | sed '/^layouts$/,$d' ;;
            release) suites | sed -n '/^layouts$/,$p' ;;
            *) echo "$name" ;;
        esac
    done
}

# The test targets that the filters of suites name, in that order. `lib` stands for the unit tests of every crate.
targets_of() { # suite...
    local suite
    for suite; do
        sed -n "/^\[profile\.$suite\]$/,/^$/ s/.*\(binary\|kind\)(\([a-z0-9_]*\)).*/\2/p" .config/nextest.toml
    done | awk '!seen[$0]++'
}

# The names of the steps of a suite. Most suites have none.
steps_of() { # suite
    local file=tests/e2e/$1.rs
    [ ! -e "$file" ] || sed 's|//.*||' "$file" | tr -d '\n' | grep -oP 'steps!\[.*?\];' | grep -oP '::\K\w+'
}

if [ "${1:-}" = --list ]; then
    suites | grep -vx default
    exit
fi

logs=${CARGO_TARGET_DIR:-target}/test-logs
# Cargo sets this for the tests that it starts, but most are started by this script.
PROPTEST_RNG_SEED=${PROPTEST_RNG_SEED:-$(sed -n 's/^PROPTEST_RNG_SEED = "\(.*\)"$/\1/p' .cargo/config.toml)}
export PROPTEST_RNG_SEED
started=$SECONDS
# asides: process groups of background jobs, by name.
declare -A asides=()

say() {
    printf '\n== [%dm%02ds] %s\n' $(((SECONDS - started) / 60)) $(((SECONDS - started) % 60)) "$*"
}

finish() {
    local stopped=$(($? != 0)) group others status=0
    # make passes on a signal that this script has already got.
    trap '' INT TERM
    for group in "${asides[@]}"; do
        kill -- "-$group" 2>/dev/null || true
    done
    others=$(expand all | grep -vxF "$(printf '%s\n' "${wanted[@]}")" | xargs) || true
    [ -z "$others" ] || say "left out: $others. Run one with make test GROUP=NAME, or all with GROUP=all"
    [ "$stopped" = 0 ] || say "stopped early"
    say "results, recorded in $record. RESUME=1 runs only what has not passed"
    table "$stopped" >"$logs/summary" || status=1
    cat "$logs/summary"
    rm -rf "$work"
    exit "$status"
}

# Runs a command that is no test, and records it like one.
check() { # suite, name, command...
    local began=$SECONDS result=passed
    [ -n "$(pending "$1" "$2")" ] || return 0
    say "$2"
    note "$1" "$2" check started 0
    "${@:3}" || result=failed
    note "$1" "$2" check "$result" $((SECONDS - began))
}

# Runs a command in the background. This script kills it when it exits.
aside() { # name, niceness, command...
    local begin="echo $2 >/proc/self/autogroup || renice -n $2 -p \$\$" state
    state=$(declare -p cache logs work started plan record commit first_line && declare -f)
    # Linux divides CPU time among sessions, and niceness only counts within one. So this is a session of its own.
    : >"$logs/$1.log"
    setsid bash -euo pipefail -c "$state; SECONDS=$SECONDS; $begin; \"\$@\"" "$1" "${@:3}" >"$logs/$1.log" 2>&1 </dev/null &
    asides[$1]=$!
}

# Prints the log of a background job until it has ended. Its results are in the record.
await() { # name
    say "waiting for $1, which runs in the background"
    tail -n +1 -f --pid="${asides[$1]}" "$logs/$1.log"
    unset "asides[$1]"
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

# Compiles test targets with one command, which keeps all CPUs busy.
compile() { # name of the build, argument of cargo...
    say "compiling the $1"
    # The metadata leaves out dependencies, so that none is downloaded for it. nextest warns of each that has a build script.
    "$nextest" nextest list --locked --cargo-metadata "$work/cargo.json" --list-type binaries-only --message-format json "${@:2}" \
        2>&1 >"$work/$1.build" | sed --unbuffered "/wasn't produced by cargo metadata/d" | tee "$logs/compile-$1.log"
}

# Has nextest use what is compiled. It does not call Cargo, so it neither compiles again nor waits for Clippy's lock.
from_build() { # name of the build, command of nextest, argument...
    "$nextest" nextest "$2" --cargo-metadata "$work/cargo.json" --binaries-metadata "$work/$1.build" --run-ignored all "${@:3}"
}

# Adds every compiled test that is in no suite to the plan. It does not run, so the table names it and the run fails.
plan_forgotten_tests() {
    local suite
    for suite in $(suites); do
        from_build tests list --profile "$suite" --message-format json || exit
    done | jq --slurp --raw-output '
        [.[]."rust-suites"[] | ."binary-name" as $part | .testcases | to_entries[]
            | {test: [$part, .key], status: .value."filter-match".status}]
        | group_by(.test)[] | select(all(.status != "matches")) | ["no-suite", .[0].test[], "run"] | @tsv
    ' | tee -a "$plan"
}

# Adds the tests of a suite to the plan. A part is one test program.
plan_suite() { # suite
    local build=tests target also_ignored steps
    [ "$1" != search ] || build=search
    from_build "$build" list --profile "$1" --message-format json >"$work/$1.json"
    # Steps count as tests.
    if [ -n "$(steps_of "$1")" ]; then
        read -ra steps <<<"${STEPS:-$(steps_of "$1" | xargs)}"
        plan_tests "$1" "$(targets_of "$1")" "${steps[@]}"
        return
    fi
    for target in $(targets_of "$1"); do
        also_ignored=false
        case $target in
            # The ignored ones need root.
            lib) [ "$(id -u)" != 0 ] || also_ignored=true ;;
            oracles) [ "${SEEDBED_SOAK:-}" != 1 ] || also_ignored=true ;;
        esac
        jq --raw-output --arg suite "$1" --arg target "$target" --argjson also_ignored "$also_ignored" '
            [."rust-suites"[] | select(.kind == $target or ."binary-name" == $target) | ."binary-name" as $part
                | .testcases | to_entries[] | select(.value."filter-match".status == "matches")
                | [$suite, $part, .key, if .value.ignored and ($also_ignored | not) then "ignored" else "run" end]]
            | if . == [] then error("the suite \($suite) has no test of \($target)") else .[] | @tsv end
        ' "$work/$1.json" >>"$plan"
    done
}

# Runs tests in one process, because they share a seed, played scenarios or keys. It starts in the crate's folder, as with Cargo:
# proptest looks for its regressions there.
with_libtest() { # suite, part, argument...
    local place
    mapfile -t place < <(jq --raw-output --arg part "$2" \
        '."rust-suites"[] | select(."binary-name" == $part) | .cwd, ."binary-path"' "$work/$1.json")
    # Only its JSON has the time of each test, and that needs this variable. The value names no crate, so no build gains by it.
    env --chdir="${place[0]}" RUSTC_BOOTSTRAP=libtest "${place[1]}" -Zunstable-options --format=json --report-time "${@:3}"
}

# Runs each test in a process of its own, as many at once as .config/nextest.toml allows.
with_nextest() { # suite, part, argument...
    NEXTEST_EXPERIMENTAL_LIBTEST_JSON=1 from_build tests run --profile "$1" --filterset "binary($2)" --retries 0 \
        --message-format libtest-json-plus --message-format-version 0.1 -- "${@:3}"
}

# Runs a command that reads the output of tests. It outlasts an interrupt, to pass on what they print while they end.
to_the_end() { (trap '' INT TERM && "$@"); }

# The one test of a suite that has steps.
journey_of() { # suite
    jq --raw-output '."rust-suites"[].testcases | to_entries[] | select(.value."filter-match".status == "matches").key' "$work/$1.json"
}

# Machines run the binary that users get, except in `default`, which has no time to build it. `hostile` checks how long other
# objects wait, which we promise only for that binary.
needs_release_binary() { # suite, part
    [ "$1" = hostile ] || [[ $2 = e2e && $1 != default ]]
}

run_part() { # suite, part
    local suite=$1 part=$2 status=0 tests test
    mapfile -t tests < <(pending "$suite" "$part")
    [ ${#tests[@]} != 0 ] || return 0
    say "$suite $part: ${#tests[@]} to run"
    # The other suites need the Kubernetes releases that the testbed builds. `make soak` tries the newest one in more suites.
    export SEEDBED_READY_MADE=helm
    case $suite in
        default | vm | soak-systems) SEEDBED_READY_MADE+=" kubernetes" ;;
        repair | restore | provision) [ "${SEEDBED_SOAK:-}" = 1 ] || SEEDBED_READY_MADE+=" kubernetes" ;;
    esac
    if needs_release_binary "$suite" "$part"; then
        local -x SEEDBED_PROGRAM=${SEEDBED_PROGRAM:-}
        if [ -z "$SEEDBED_PROGRAM" ]; then
            build/optimized.sh seedbed seedbed || return 0
            SEEDBED_PROGRAM=$(realpath "${CARGO_TARGET_DIR:-target}/release/seedbed")
        fi
    fi
    local exact=(--exact "${tests[@]}") kind=$part
    [ -z "$(steps_of "$suite")" ] || kind=steps
    case $kind in
        steps) STEPS=${tests[*]} with_libtest "$@" --exact "$(journey_of "$suite")" 2>&1 | to_the_end note_events "$@" ;;
        e2e | etcd | machines) with_nextest "$@" "${exact[@]}" | to_the_end note_events "$@" quietly ;;
        *)
            # These mostly wait for API servers.
            [ "$suite-$part" = hostile-seed ] || [ "$part" != seed ] || exact+=(--test-threads=$((2 * $(nproc))))
            with_libtest "$@" --include-ignored "${exact[@]}" | to_the_end note_events "$@"
            ;;
    esac 2>&1 </dev/null | to_the_end tee "$logs/$suite-$part.log" || status=$?
    if [ "$status" != 0 ] && [ -z "$(pending "$suite" "$part")" ]; then
        echo "$part has ended with status $status although no test has failed, so none counts as passed"
        for test in "${tests[@]}"; do
            note "$suite" "$part" "$test" failed 0
        done
    fi
}

mapfile -t wanted < <(expand "${@:-default}")
is_wanted() { [[ " ${wanted[*]} " = *" $1 "* ]]; }

mkdir -p "$logs"
rm -f "$logs/summary"
work=$(mktemp -d)
open_record "$logs" "$work"
trap finish EXIT
trap 'exit 130' INT

for suite in "${wanted[@]}"; do
    if ! suites | grep -xF -- "$suite" >/dev/null; then
        echo "there is no suite $suite; choose from: $(suites | xargs)" >&2
        exit 1
    elif [[ $suite = soak-* && ${SEEDBED_SOAK:-} != 1 ]]; then
        echo "the suite $suite takes hours; run it with make soak GROUP=$suite" >&2
        exit 1
    fi
    known=$(steps_of "$suite" | xargs) || true
    for step in ${known:+${STEPS:-}}; do
        if [[ " $known " != *" $step "* ]]; then
            echo "the suite $suite has no step $step; choose from: $known" >&2
            exit 1
        fi
    done
done
mapfile -t wanted < <(suites | grep -xF "$(printf '%s\n' "${wanted[@]}")")
mapfile -t targets < <(targets_of "${wanted[@]}" | grep -vx membership_search)

say prerequisites
packages=(openssl jq)
! is_wanted lint || packages+=(shellcheck)
! is_wanted oracles && ! is_wanted etcd || packages+=(cloud-init)
for suite in "${wanted[@]}"; do
    if [ "$suite" = dist ] || needs_release_binary "$suite" "$(targets_of "$suite" | tail -n 1)"; then
        packages+=(musl-gcc=musl-tools)
        break
    fi
done
tests/testbed/prerequisites.sh "${packages[@]}"
nextest=$(tool cargo-nextest 0.9.132 0)
cargo metadata --locked --no-deps --format-version 1 >"$work/cargo.json"

! is_wanted dist || plan_tests dist semver check
if is_wanted lint; then
    for name in format shellcheck dependencies lints runner; do
        plan_tests lint "$name" check
    done
    check lint format formatting
    check lint shellcheck shell_scripts
    aside dependencies 19 check lint dependencies deny "$logs"
fi
if [ ${#targets[@]} != 0 ]; then
    # Tests wait for these programs, so they go before the other background jobs.
    aside go 5 compile_go
    arguments=("${targets[@]/#/--test=}")
    compile tests "${arguments[@]/%--test=lib/--lib}"
    plan_forgotten_tests
fi
if is_wanted search; then
    # Optimizes our own code, because the search visits millions of states: it takes minutes instead of an hour. Without debug
    # assertions, code of std does not check itself. Overflows still panic. Dependencies do little and are not rebuilt. The search
    # is a test of seedbed-core, so neither the operator nor the agent is compiled for it.
    compile search --test=membership_search --config=profile.dev.package.seedbed-{api,core}.{opt-level=3,debug-assertions=false}
fi
for suite in "${wanted[@]}"; do
    [ "$suite" = lint ] || plan_suite "$suite"
done

await_the_background() {
    local name
    for name in scenarios lints dependencies search; do
        [ -z "${asides[$name]:-}" ] || await "$name"
    done
}

for suite in "${wanted[@]}"; do
    # The suites after these run alone.
    [[ $suite =~ ^(default|lint|search|simulator|oracles)$ ]] || await_the_background
    for part in $(parts_of "$suite"); do
        case $suite-$part in
            # The scenarios' clock is simulated, so they can wait for whatever CPU time other tests leave.
            default-sim) aside scenarios 19 run_part "$suite" "$part" ;;
            search-*) aside search 19 run_part "$suite" "$part" ;;
            lint-lints) aside lints 19 check lint lints lints ;;
            lint-runner) check lint runner tests/runner/test.sh "$nextest" ;;
            lint-* | dist-semver) ;;
            *) run_part "$suite" "$part" ;;
        esac
    done
done
check dist semver tests/semver.sh
await_the_background
