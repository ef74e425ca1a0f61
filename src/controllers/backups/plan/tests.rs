//! When jobs start, and what they choose.

use jiff::SignedDuration;
use seedbed_core::conditions::{Conditions, set_backed_up};
use seedbed_core::domain::{ClusterId, MemberId};
use seedbed_core::membership::alarm;
use serde_json::{Value, json};

use super::*;
use crate::minimal;

const NOON: &str = "2027-01-01T12:00:00Z";

fn at(minutes: i64) -> Timestamp {
    NOON.parse::<Timestamp>().unwrap() + SignedDuration::from_mins(minutes)
}

/// Three healthy voters, of which the first leads and the last has applied least.
fn views(db_size_bytes: i64) -> MemberViews {
    let view = |id: u64| MemberView {
        name: format!("e-{id}"),
        machine: format!("e-{id}"),
        peer_url: String::new(),
        answer: Ok(Answer {
            cluster_id: ClusterId(1),
            member_id: MemberId(id),
            leader: Some(MemberId(1)),
            raft_term: 2,
            raft_index: 100,
            raft_applied_index: 100 - id,
            db_size_bytes,
            version: "3.7.0".to_owned(),
            is_learner: false,
            errors: Vec::new(),
            members: Ok(Vec::new()),
            revision: 7,
        }),
    };
    MemberViews {
        members: (1..=3).map(view).collect(),
    }
}

fn cluster(differs: Value) -> EtcdCluster {
    let settled = json!({"type": MEMBERSHIP_SETTLED, "status": "True", "reason": "", "message": "", "lastTransitionTime": NOON});
    let mut object = json!({"status": {"conditions": [settled]}});
    json_patch::merge(&mut object, &differs);
    minimal::etcd_cluster(object)
}

fn hourly() -> Value {
    json!({"volume": {}, "recipients": [format!("age1{}", "q".repeat(58))]})
}

#[test]
fn a_follower_gives_the_snapshot_and_without_a_quorum_only_a_restore_gets_one() {
    let name = |views: &MemberViews, cause| source(views, cause).map(|(view, _)| view.name.clone());
    let mut views = views(0);
    assert_eq!(name(&views, Cause::Schedule).unwrap(), "e-2");
    for view in &mut views.members {
        view.answer.as_mut().unwrap().leader = None;
    }
    assert_eq!(name(&views, Cause::Request), None);
    assert_eq!(name(&views, Cause::Restore).unwrap(), "e-1");
    views.members[0]
        .answer
        .as_mut()
        .unwrap()
        .errors
        .extend(alarm("memberID:1 alarm:CORRUPT"));
    assert_eq!(name(&views, Cause::Restore).unwrap(), "e-2");
}

#[test]
fn no_member_is_defragmented_beside_anything_else() {
    let starts = |differs, views: &MemberViews| {
        next(
            &cluster(differs),
            views,
            &History::default(),
            at(0),
            Duration::ZERO,
        )
        .is_some()
    };
    let mut large = views(200 << 20);
    assert!(starts(json!({}), &large));
    assert!(!starts(json!({}), &views(50 << 20)));
    for differs in [
        json!({"spec": {"paused": true}}),
        json!({"metadata": {"annotations": {"seedbed.dev/restoring": "now"}}}),
        json!({"status": {"rollout": {"phase": "Rolling"}}}),
        json!({"status": {"conditions": []}}),
    ] {
        assert!(!starts(differs.clone(), &large), "{differs}");
    }
    large.members[2].answer = Err("silent".to_owned());
    assert!(!starts(json!({}), &large));
}

#[test]
fn a_member_is_stopped_only_if_that_frees_much() {
    for (file, used, members, expected) in [
        (90, 1, 3, false),
        (500, 300, 3, false),
        (500, 250, 3, true),
        (500, 250, 1, false),
        (1800, 1500, 1, true),
        (1800, 1750, 3, false),
    ] {
        let space = Space {
            file_bytes: file << 20,
            used_bytes: used << 20,
            quota_bytes: 2 << 30,
            revision: 1,
        };
        assert_eq!(is_worthwhile(space, members), expected, "{used} of {file}");
    }
}

#[test]
fn a_backup_starts_when_it_is_due_and_a_failed_one_after_a_pause() {
    let row = json!({"next": "2027-01-01T13:00:00Z", "request": "answered"});
    let asked = |request: &str| {
        let metadata = json!({"annotations": {names::ANNOTATION_BACKUP_REQUESTED: request}});
        cluster(
            json!({"metadata": metadata, "spec": {"backup": hourly()}, "status": {"backup": row}}),
        )
    };
    let (object, views, second) = (asked("answered"), views(0), Duration::from_secs(1));
    let mut history = History::default();
    let first = order(&object, &views, &history, at(0), Duration::ZERO).unwrap();
    let end = |history: &mut History, failure: Option<&str>| {
        let row = BackupStatus {
            failure: failure.map(str::to_owned),
            ..BackupStatus::default()
        };
        history.note(
            Outcome::Backup(Box::new((first.clone(), row))),
            Duration::ZERO,
        );
    };
    let starts = |history: &History, minutes, seconds: u32| {
        order(&object, &views, history, at(minutes), second * seconds).is_some()
    };
    end(&mut history, None);
    assert!(!starts(&history, 59, 299) && starts(&history, 59, 300) && starts(&history, 60, 1));
    assert!(order(&asked("new"), &views, &history, at(0), Duration::ZERO).is_some());
    for pause in [10, 20, 40, 80, 160, 300, 300] {
        end(&mut history, Some("no"));
        assert!(
            !starts(&history, 60, pause - 1) && starts(&history, 0, pause),
            "{pause}"
        );
    }
}

#[test]
fn backups_that_stop_are_noticed_without_anybody_reading_the_store() {
    let spec = serde_json::from_value(hourly()).unwrap();
    let row = BackupStatus {
        last_time: Some(NOON.to_owned()),
        ..BackupStatus::default()
    };
    for (minutes, reason) in [(90, "AsDesired"), (91, "BackupOverdue")] {
        let mut conditions = Conditions::default();
        set_backed_up(&mut conditions, Some(&spec), Some(&row), at(minutes));
        assert_eq!(conditions.merged(&[], None, at(0))[0].reason, reason);
    }
}
