# Prints the table at the end of a run, and fails unless everything has passed.
# Input: the plan, then the record; record.sh describes both. `stopped` is 1 if the run has ended early.
BEGIN { FS = "\t" }
{ key = $1 " " $2 " " $3 }
FILENAME == ARGV[1] {
    if (!($1 in is_known)) { is_known[$1]; suites[++suite_count] = $1 }
    if (!(key in suite_of)) keys[++key_count] = key
    suite_of[key] = $1
    result[key] = $4 == "ignored" ? "ignored" : "not run"
    next
}
key in result && result[key] != "ignored" { result[key] = $4; seconds[key] = $5; commit[key] = $6 }

function name_all(wanted, label,    i, suite, count) {
    for (i = 1; i <= key_count; i++) {
        if (result[keys[i]] != wanted) continue
        suite = suite_of[keys[i]]
        # A run that is interrupted early leaves out over a thousand quick tests.
        if (++count[suite] <= 40 || wanted != "not run") print label ": " keys[i]
        else if (count[suite] == 41) print label ": " (counts[suite, wanted] - 40) " more of " suite
    }
}

END {
    for (i = 1; i <= key_count; i++) {
        key = keys[i]
        suite = suite_of[key]
        counts[suite, result[key]]++
        time[suite] += seconds[key]
        if (result[key] == "passed") {
            passed++
            if (!seen[suite, commit[key]]++) commits[suite] = commits[suite] " " commit[key]
        } else if (result[key] != "ignored") failed++
    }
    name_all("ignored", "ignored")
    name_all("not run", "NOT RUN")
    name_all("started", "FAILED, did not end")
    name_all("failed", "FAILED")
    row = "%-10s %7s %7s %8s %8s %9s %s\n"
    printf "\n" row, "suite", "passed", "failed", "not run", "ignored", "time", " commits of the passes"
    for (i = 1; i <= suite_count; i++) {
        suite = suites[i]
        printf row, suite, counts[suite, "passed"] + 0, counts[suite, "failed"] + counts[suite, "started"],
            counts[suite, "not run"] + 0, counts[suite, "ignored"] + 0,
            sprintf("%dm%02ds", time[suite] / 60, time[suite] % 60), commits[suite]
    }
    if (stopped && !failed) failed = 1
    printf "\n%d passed, %d failed\n", passed, failed
    exit failed != 0
}
