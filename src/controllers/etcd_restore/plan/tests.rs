use super::*;

fn machine(name: &str, revision: Option<i64>) -> Seen {
    let report = revision.map(|revision| RestoreReport {
        member: Some(name.to_owned()),
        inspected: Some(Ok(revision)),
        ..RestoreReport::default()
    });
    Seen {
        name: name.to_owned(),
        address: name.to_owned(),
        member: Some(name.to_owned()),
        has_started: true,
        runs_etcd: revision.is_some(),
        is_on: revision.is_some(),
        report: report.ok_or_else(String::new),
    }
}

fn backup(revision: i64) -> Backup {
    Backup {
        name: "nightly".to_owned(),
        time: Timestamp::UNIX_EPOCH,
        revision,
    }
}

/// cp-1 and cp-2 are off, and cp-3 has this revision unless it is off, too.
fn proposed(survivor: Option<i64>, seen_revision: Option<i64>, newest: NewestBackup) -> Proposal {
    let machines = [
        machine("cp-1", None),
        machine("cp-2", None),
        machine("cp-3", survivor),
    ];
    let listed = machines.each_ref().map(|seen| {
        let fields = serde_json::json!({"name": seen.name, "address": seen.address});
        serde_json::from_value::<Machine>(fields).unwrap()
    });
    propose(&Situation {
        uid: "1",
        cluster_id: "a",
        machines: &machines,
        listed: &listed,
        lost: &BTreeSet::new(),
        voters_with_quorum: None,
        seen_revision,
        source: &Source::Newest(newest),
    })
}

#[test]
fn the_newest_usable_data_is_proposed_with_the_loss_that_is_proven() {
    let unusable = || NewestBackup::Unusable {
        backup: backup(150),
        why: "no identity".to_owned(),
    };
    let found = |revision| NewestBackup::Found(backup(revision));
    let unlisted = NewestBackup::Unknown("timeout".to_owned());
    for (survivor, seen, newest, source, loss) in [
        (
            Some(100),
            None,
            found(150),
            "nightly",
            "cp-3 is 50 revisions older",
        ),
        (
            Some(100),
            Some(170),
            found(150),
            "nightly",
            "at least 20 revisions",
        ),
        (None, None, found(150), "nightly", "No member has survived"),
        (Some(150), None, found(150), "cp-3", "unknown: "),
        (
            Some(160),
            Some(170),
            found(150),
            "cp-3",
            "at least 10 revisions",
        ),
        (Some(100), Some(90), NewestBackup::None, "cp-3", "unknown: "),
        (
            Some(100),
            None,
            unlisted,
            "cp-3",
            "cannot be listed: timeout",
        ),
        (Some(100), None, unusable(), "cp-3", "at least 50 revisions"),
    ] {
        let Proposal::Plan(plan) = proposed(survivor, seen, newest) else {
            panic!("there is no plan that loses {loss}");
        };
        assert_eq!(plan.source, source, "{}", plan.expected_loss);
        assert!(plan.expected_loss.contains(loss), "{}", plan.expected_loss);
    }
    for newest in [NewestBackup::None, unusable()] {
        assert!(matches!(proposed(None, None, newest), Proposal::Blocked(_)));
    }
}
