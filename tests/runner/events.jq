# Turns each line that a run of tests prints into: result, test, seconds, and the text to show. The result is "-" if the line
# has none. libtest and nextest report in the same JSON, and tests/e2e/journey.rs names steps in plain text.

def of_test:
  (.name | sub("^.*\\$"; "")) as $test
  | ((.exec_time // 0) * 1000 | round / 1000) as $seconds
  | if .event == "started" then ["started", $test, 0, ""]
    elif .event == "ok" then ["passed", $test, $seconds, "test \($test) ... ok in \($seconds) s"]
    elif .event == "failed" then ["failed", $test, $seconds, "test \($test) ... FAILED\n\(.stdout // "")\(.message // "")"]
    elif .event == "timeout" then ["-", "-", 0, "test \($test) has been running for over 60 seconds"]
    else empty
    end;

def of_step:
  . as $line
  | capture("^testbed: step (?<name>\\w+) (?<word>begins|passed|FAILED)( in (?<seconds>[0-9]+)s)?")
  | [{begins: "started", passed: "passed", FAILED: "failed"}[.word], .name, .seconds // 0, $line];

# A program that a test has started may have left its last line open.
[capture("(?<json>\\{ ?\"type\": ?\"(test|suite)\".*)").json | fromjson?] as [$event]
| if $event then $event | select(.type == "test") | of_test else of_step // ["-", "-", 0, .] end
| @tsv
