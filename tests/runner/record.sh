# shellcheck shell=bash
# What a run has to do, and what has become of it. Both files have a line per test, with tabs between these columns:
#   the plan:    suite, part, test, "run" or "ignored"
#   the record:  suite, part, test, "started", "passed" or "failed", seconds, commit, date
# The record only grows, and the last line of a test counts. So a test that crashes or is interrupted loses an earlier pass.

open_record() { # folder for the record, folder for this run
    plan=$2/plan
    record=$1/record.tsv
    # A short pass says nothing about the full length, nor a pass of some cases about all.
    [ "${SEEDBED_SOAK:-}" != 1 ] || record=$1/record-soak.tsv
    [ -z "${FOCUS:-}${SEEDBED_PROGRAM:-}${SCENARIO:-}${WALKS:-}${SEEDBED_LIVE:-}${SEEDBED_LIVE_SEED:-}${!SEEDBED_MODEL_*}" ] ||
        record=$2/record.tsv
    touch "$plan" "$record"
    commit=$(git describe --always --dirty --abbrev=8 --exclude='*' 2>/dev/null) || commit=unknown
    first_line=1
    [ "${RESUME:-}" = 1 ] || first_line=$(($(wc -l <"$record") + 1))
}

# The lines of the record that count for this run.
results() { tail -n "+$first_line" "$record"; }

plan_tests() { # suite, part, test...
    local test
    for test in "${@:3}"; do
        printf '%s\t%s\t%s\trun\n' "$1" "$2" "$test"
    done >>"$plan"
}

parts_of() { awk -v suite="$1" '$1 == suite && !seen[$2]++ { print $2 }' "$plan"; }

note() { # suite, part, test, result, seconds
    printf '%s\t%s\t%s\t%s\t%s\t%s\t%(%FT%T%z)T\n' "$@" "$commit" -1 >>"$record"
}

# Prints the planned tests of a part that have not passed yet.
pending() { # suite, part
    results | awk -F '\t' -v suite="$1" -v part="$2" '
        $1 != suite || $2 != part { next }
        FILENAME != ARGV[2] { last[$3] = $4; next }
        $4 == "run" && last[$3] != "passed" { print $3 }' - "$plan"
}

# Reads the output of tests, notes each result at once, and shows the output unless the third argument is "quietly".
note_events() { # suite, part, [how]
    local result test seconds text
    jq --raw-input --raw-output --unbuffered --from-file tests/runner/events.jq |
        while IFS=$'\t' read -r result test seconds text; do
            [ "$result" = - ] || note "$1" "$2" "$test" "$result" "$seconds"
            [ -z "$text" ] || [ "${3:-}" = quietly ] || printf '%b\n' "$text"
        done
}

table() { # 1 if the run has ended early
    results | awk -v stopped="$1" -f tests/runner/table.awk "$plan" -
}
