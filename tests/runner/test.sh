#!/usr/bin/env bash
# Tests the runner and the real suites' filters on a tiny workspace, whose tests pass, fail, crash or hang on demand.
# Usage: tests/runner/test.sh NEXTEST   (the program, as tests/run.sh has installed it)
set -euo pipefail
project=$(realpath "$(dirname "$0")/../..")
nextest=$(realpath "$1")
folder=$(mktemp -d)
running=""
trap '[ -z "$running" ] || kill -- "-$running"; rm -rf "$folder"' EXIT
cd "$folder"
unset RESUME STEPS SEEDBED_SOAK FOCUS SCENARIO WALKS SEEDBED_{PROGRAM,LIVE,LIVE_SEED,MODEL_SEED,MODEL_WALKS}
export CARGO_TARGET_DIR=$folder/target SEEDBED_CACHE=$folder/cache PROPTEST_RNG_SEED=1 CARGO_TERM_COLOR=never

mkdir -p build src tests/{e2e,testbed} cache/tools cache/bin/{etcd-3.6,etcd,containerd,coredns}
touch cache/bin/{etcd-3.6,etcd,containerd,coredns}/already-built
ln -s "${nextest%/bin/*}" cache/tools/
cp -r "$project"/{.config,rust-toolchain.toml} .
cp -r "$project"/tests/{run.sh,runner} tests/
ln -s /bin/true tests/testbed/prerequisites.sh
printf '#!/bin/sh\ninstall -D /bin/true target/release/seedbed\n' | install /dev/stdin build/optimized.sh
printf '[package]\nname = "tiny"\nedition = "2024"\n[workspace]\n' >Cargo.toml

cat >act.rs <<'END'
fn act(name: &str) {
    use std::io::Write;
    let mut ran = std::fs::File::options().append(true).create(true).open("ran").unwrap();
    ran.write_all(format!("{name}\n").as_bytes()).unwrap();
    let is_told_to = |what| std::env::var(what).is_ok_and(|names| names.split(' ').any(|one| one == name));
    assert!(!is_told_to("FAIL"), "{name} was told to fail");
    if is_told_to("CRASH") { std::process::abort() }
    if is_told_to("HANG") { std::thread::sleep(std::time::Duration::from_secs(600)) }
}
END
target() { # file, MODULE::TEST...
    local test
    echo "include!(\"$folder/act.rs\");" >"$1"
    for test in "${@:2}"; do
        echo "mod ${test%::*} { #[test] fn ${test#*::}() { crate::act(\"${test%::*}\") } }" >>"$1"
    done
}
target src/lib.rs unit::test
target tests/offline.rs docs::test
target tests/sim.rs proxy::test
target tests/seed.rs lease::test
target tests/formats.rs chart::test
echo '#[test] #[ignore] fn capture() { panic!() }' >>tests/formats.rs
target tests/e2e.rs main_job::test renewal::test
target tests/machines.rs firewall::test flannel::test
for name in etcd oracles membership_search; do
    target "tests/$name.rs"
done
cat >>act.rs <<'END'
#[allow(dead_code)]
fn run_steps() {
    use std::io::Write;
    let say = |line: String| std::io::stderr().write_all(format!("testbed: step {line}\n").as_bytes()).unwrap();
    assert!(std::env::var("SEEDBED_PROGRAM").unwrap().ends_with("/release/seedbed"));
    let mut is_well = true;
    for name in std::env::var("STEPS").unwrap().split(' ') {
        say(format!("{name} begins"));
        let has_passed = std::panic::catch_unwind(|| act(name)).is_ok();
        say(format!("{name} {}", if has_passed { "passed in 61s" } else { "FAILED in 0s: why" }));
        is_well &= has_passed;
    }
    assert!(is_well);
}
END
echo 'const FAULTS = steps![etcd::first, etcd::second];' >tests/e2e/repair.rs
printf 'const STEPS = steps![\n    // Not day::this.\n    day::one,\n];\nconst MORE = steps![day::two];\nuse no::step;\n' >tests/e2e/operate.rs
printf 'mod %s { #[test] fn journey() { crate::run_steps() } }\n' repair operate >>tests/e2e.rs
cargo generate-lockfile --quiet --offline

fail() {
    cat said
    echo "test of the runner: $*" >&2
    exit 1
}
says() { grep -qE -- "$1" said || fail "it does not say: $1"; }
expect() { # exit status and last line, tests that run, suite...
    local status=0
    : >ran
    tests/run.sh "${@:3}" >said 2>&1 || status=$?
    [ "$status: $(tail -n 1 said)" = "$1" ] || fail "expected $1, and the status is $status"
    [ "$(sort ran | xargs)" = "$2" ] || fail "expected $2 to run, not $(sort ran | xargs)"
}
suites=(default repair operate machines)
all="chart docs firewall first flannel lease main_job one proxy second two unit"

# It goes on after failures and crashes, and names them.
FAIL="unit proxy first one main_job" CRASH="lease flannel" expect "1: 5 passed, 7 failed" "$all" "${suites[@]}"
says "unit was told to fail"
says "main_job was told to fail"
says "^FAILED: machines machines flannel::test"
says "^FAILED, did not end: default seed lease::test"
says "^ignored: default formats capture"
says "^repair +1 +1 +0 +0 +1m01s"

# Passes stand, but not for the full length.
RESUME=1 expect "0: 12 passed, 0 failed" "first flannel lease main_job one proxy unit" "${suites[@]}"
RESUME=1 expect "0: 2 passed, 0 failed" "" machines
RESUME=1 SEEDBED_SOAK=1 expect "0: 2 passed, 0 failed" "firewall flannel" machines

# Without RESUME, everything runs again. An interruption ends the test, and keeps the results so far.
: >ran
HANG=flannel setsid tests/run.sh machines >said 2>&1 &
running=$!
for _ in {1..600}; do
    ! grep -qx flannel ran || break
    sleep 0.2
done
kill -- "-$running"
! wait "$running" || fail "it has succeeded although it was interrupted"
running=""
says "^1 passed, 1 failed"
RESUME=1 expect "0: 2 passed, 0 failed" flannel machines

# Mistakes fail the run.
expect "1: 0 passed, 1 failed" "" no_such_suite
STEPS="one tow" expect "1: 0 passed, 1 failed" "" operate
says "has no step tow; choose from: one two"
expect "1: 0 passed, 1 failed" "" soak-clocks
SEEDBED_SOAK=1 expect "0: 1 passed, 0 failed" renewal soak-clocks
echo '#[test] fn forgotten() {}' >>tests/e2e.rs
expect "1: 2 passed, 1 failed" "one two" operate
says "^NOT RUN: no-suite e2e forgotten"
echo mistake >>tests/e2e.rs
expect "1: 0 passed, 1 failed" "" operate
