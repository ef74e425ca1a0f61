//! What the status says about members, health and held steps, and that it is not rewritten without news.

use seedbed_core::membership::AlarmKind;

use super::*;

/// A healthy cluster causes no writes, not even by an operator that has just started.
#[test]
fn a_settled_cluster_gets_the_same_status_again_and_again() {
    let mut world = World::new();
    world.rounds(3);
    let stored = world.cluster.clone();
    world.rounds(20);
    assert_eq!(world.cluster, stored);
    world.history = History::default();
    world.rounds(5);
    assert_eq!(world.cluster, stored);
}

/// A row that was first written while the leader was silent gets its lag, and keeps it.
#[test]
fn a_lag_that_was_unknown_is_written_once_it_is_known() {
    let mut world = World::new();
    world.rounds(3);
    let row = "/status/members/1/lagEntries";
    let whole = world.cluster.clone();
    assert_eq!(whole.pointer(row), Some(&json!(0)));
    let rows = world.cluster.pointer_mut("/status/members/1").unwrap();
    rows.as_object_mut().unwrap().remove("lagEntries");
    world.rounds(1);
    assert_eq!(world.cluster.pointer(row), Some(&json!(0)));
}

/// If the published config of a founder does not check its disk yet, the machine could be reinstalled and start the member
/// under its old ID (I9). Until that is fixed, the cluster does not count as healthy.
#[test]
fn a_cluster_is_whole_once_no_member_would_start_on_an_empty_disk() {
    let mut world = World::new();
    world.marks.remove("cp-2");
    let healthy = |world: &World| {
        let conditions = world.object().status.unwrap().conditions;
        let is = |type_: &str| {
            conditions
                .iter()
                .find(|c| c.type_ == type_)
                .cloned()
                .unwrap()
        };
        (is("EtcdHealthy"), is("Ready"), is("Available"))
    };
    let plan = world.rounds(3);
    let (etcd, ready, available) = healthy(&world);
    assert_eq!(
        (etcd.status.as_str(), ready.status.as_str()),
        ("False", "False")
    );
    assert_eq!(available.status, "True");
    assert_eq!(etcd.reason, "MachinesStarting");
    assert!(
        etcd.message.contains("just started on cp-2"),
        "{}",
        etcd.message
    );
    assert_eq!(plan.pause(Duration::ZERO), Duration::from_secs(2));
    world.marks.extend([guarded("cp-2")]);
    world.round();
    let (etcd, ready, _) = healthy(&world);
    assert_eq!(
        (etcd.status.as_str(), ready.status.as_str()),
        ("True", "True")
    );
}

/// The members answer as healthy ones, but every write fails.
#[test]
fn an_etcd_that_has_reached_its_quota_is_not_called_healthy() {
    let mut world = World::new();
    world.rounds(3);
    world.alarms.push(Alarm {
        kind: AlarmKind::NoSpace,
        member: Some(MemberId(2)),
        text: "memberID:2 alarm:NOSPACE".to_owned(),
    });
    world.rounds(3);
    let conditions = world.object().status.unwrap().conditions;
    let is = |type_: &str| {
        let found = conditions.iter().find(|c| c.type_ == type_).unwrap();
        (found.status.as_str(), found.reason.as_str())
    };
    assert_eq!(is("EtcdHealthy"), ("False", "DatabaseFull"));
    assert_eq!(is("Ready").0, "False");
    assert_eq!(is("MembershipSettled").0, "True");
    world.alarms.clear();
    world.round();
    let conditions = world.object().status.unwrap().conditions;
    assert!(seedbed_core::conditions::is_true(&conditions, "Ready"));
}

/// The member was removed, and no other one is corrupt. But every write fails until somebody disarms the alarm.
#[test]
fn the_alarm_of_a_corrupt_member_outlives_it() {
    let mut world = World::new();
    world.rounds(3);
    world.alarms.push(Alarm {
        kind: AlarmKind::Corrupt,
        member: Some(MemberId(0xdead)),
        text: "memberID:57005 alarm:CORRUPT".to_owned(),
    });
    world.rounds(3);
    let conditions = world.object().status.unwrap().conditions;
    assert!(!seedbed_core::conditions::is_true(&conditions, "Ready"));
    let mut conditions = conditions.iter();
    let etcd = conditions.find(|c| c.type_ == "EtcdHealthy").unwrap();
    assert_eq!(etcd.reason, "DataCorrupt");
    assert!(
        etcd.message.contains("disarm the alarm"),
        "{}",
        etcd.message
    );
}

/// If etcd does not run on a machine that does, the operator does nothing about it, and has to say so.
#[test]
fn a_member_that_does_not_run_on_a_living_machine_is_told() {
    let mut world = World::new();
    world.rounds(3);
    world.silent.push("cp-3");
    let mut observed = world.observed();
    observed.machines.insert("cp-3".to_owned(), true);
    let known = plan(&observed, &mut world.history, at(world.now));
    let (said, _) = status(&observed, &known, None, world.now);
    let etcd = said
        .conditions
        .iter()
        .find(|c| c.type_ == "EtcdHealthy")
        .unwrap();
    assert_eq!(etcd.status, "False");
    assert!(
        etcd.message.contains("its machine answers: see etcd's log"),
        "{}",
        etcd.message
    );
}

/// The annotation was removed for too short a time. The member does not start on an empty disk, and is not replaced.
#[test]
fn whoever_has_announced_a_machine_again_at_once_is_told_how() {
    let mut world = World::new();
    world.rounds(3);
    world.announce(Some("cp-3"));
    world.replace(3, 1);
    let mut hint = |generation: u64| {
        let announced = json!([{"machine": "cp-3", "generation": generation}]);
        world.cluster["status"]["ledger"]["reimagedMachines"] = announced;
        let mut observed = world.observed();
        observed.machines.insert("cp-3".to_owned(), true);
        observed.hint("cp-3")
    };
    let (before, present) = (hint(0), hint(1));
    assert!(before.contains("seedbed.dev/reimaged away"), "{before}");
    assert!(!present.contains("seedbed.dev/reimaged"), "{present}");
}

/// Users who have repaired the machine have to learn why it gets no member.
#[test]
fn a_machine_that_its_annotation_keeps_out_is_named() {
    let mut world = World::new();
    let machines = world.cluster["spec"]["machines"].as_array_mut().unwrap();
    machines.pop();
    world.rounds(3);
    world.lose("cp-2");
    world.silent = vec!["cp-2"];
    assert!((0..8).any(|_| World::made(&world.round()).is_some()));
    world.listed.retain(|member| member.id != MemberId(2));
    world.silent.clear();
    world.rounds(4);
    let conditions = world.object().status.unwrap().conditions;
    let mut conditions = conditions.iter();
    let settled = conditions.find(|c| c.type_ == "MembershipSettled").unwrap();
    let named = "cp-2 is not free while its machine-config Secret has seedbed.dev/machine-lost";
    assert!(settled.message.contains(named), "{}", settled.message);
    world.marks.remove("cp-2");
    let addition = (0..4).find_map(|_| World::made(&world.round()));
    assert!(
        matches!(addition, Some(Step::AddLearner { .. })),
        "{addition:?}"
    );
}

/// A step that `nodeLoss` holds is reported once.
#[test]
fn what_holds_a_step_is_told() {
    let mut world = World::new();
    world.cluster["spec"]["nodeLoss"] = json!({"action": "ReportOnly", "timeout": "1m"});
    world.rounds(3);
    world.silent = vec!["cp-3"];
    world.rounds(10);
    let status = world.object().status.unwrap();
    let settled = status
        .conditions
        .iter()
        .find(|c| c.type_ == "MembershipSettled")
        .unwrap();
    assert_eq!(
        (settled.status.as_str(), settled.reason.as_str()),
        ("False", "StepHeld")
    );
    assert!(
        settled.message.contains("ReportOnly"),
        "{}",
        settled.message
    );
    let held: Vec<_> = status
        .decisions
        .iter()
        .filter(|row| row.held_by.is_some())
        .collect();
    assert_eq!(held.len(), 1, "{held:#?}");
    assert_eq!(held[0].held_by.as_deref(), Some("nodeLoss"));
    let stored = world.cluster.clone();
    world.rounds(10);
    assert_eq!(world.cluster, stored, "nothing new is nothing written");
}
