//! Messages of the operator as people read them. The stored ones name rules and members, for `seedbed explain` and for programs.

use std::sync::LazyLock;

use regex::Regex;

static REWORDED: LazyLock<Vec<(Regex, &str)>> = LazyLock::new(|| {
    let all = [
        (r#"[A-Z][0-9]+[a-z]? holds "[^"]*": "#, ""),
        (
            r"(^|: )([a-z0-9.-]+)(_[0-9]+)? has not started yet",
            "${1}waiting for etcd to start on $2",
        ),
        (r"nothing listens at ([^ ;]+)", "no answer at $1"),
        (r"(etcd: )?under way since [^ ]+: |, try [0-9]+", ""),
        (
            r"keep a window open for machine ([a-z0-9.-]+)",
            "$1 is restarting",
        ),
        (
            r"a window for ([a-z0-9.-]+) is being requested",
            "$1 is next",
        ),
        (
            r"move the leader from [0-9a-f]+ to [0-9a-f]+",
            "etcd's leader is moving",
        ),
        (
            r"(add|promote) learner [^ ]+ (on|of) machine ([a-z0-9.-]+)",
            "$3 is joining etcd",
        ),
        (
            r"is not ready: \[-\]shutdown failed: reason withheld",
            "is shutting down",
        ),
        (
            r"is not ready: \[-\]poststarthook/[^ ]+ failed: reason withheld",
            "is starting",
        ),
        (
            "it has yet to take new certificates, other new files, or a new agent",
            "new files are on their way",
        ),
    ];
    all.into_iter()
        .filter_map(|(pattern, text)| Some((Regex::new(pattern).ok()?, text)))
        .collect()
});

pub(crate) fn plain(message: &str) -> String {
    REWORDED
        .iter()
        .fold(message.to_owned(), |text, (pattern, new)| {
            pattern.replace_all(&text, *new).into_owned()
        })
}

#[test]
fn rules_and_members_give_way_to_machines() {
    let held = r#"I3 holds "promote learner 99e3da84e1d4811 of machine server-3": server-3_1 has not started yet"#;
    assert_eq!(plain(held), "waiting for etcd to start on server-3");
    let joining = "etcd: under way since 2026-12-29T16:31:32Z: add learner server-3_2 on machine server-3, try 1";
    assert_eq!(plain(joining), "server-3 is joining etcd");
    assert_eq!(
        plain("cp-1: nothing listens at 10.0.0.1:6443; x"),
        "cp-1: no answer at 10.0.0.1:6443; x"
    );
}
