use seedbed_core::crd::{EtcdCluster, NodePool};
use serde_json::{Value, json};

use super::control_plane::Report;
use super::view::View;
use super::*;
use crate::minimal;

/// A reconciled object with one condition.
fn object(type_: &str, status: &str, reason: Reason) -> Value {
    json!({
        "metadata": {"name": "prod", "namespace": "clusters", "generation": 1},
        "status": {"observedGeneration": 1, "conditions": [
            {"type": type_, "status": status, "reason": reason.as_str(), "message": "why",
             "lastTransitionTime": "2027-01-01T00:00:00Z"},
        ]},
    })
}

fn view(object: Value) -> View {
    View {
        control_plane: minimal::three_machines(object),
        etcd: Ok(None),
        secrets: Ok([].into()),
        now: jiff::Timestamp::UNIX_EPOCH,
    }
}

fn report(view: &View) -> Value {
    let (probes, flags) = Default::default();
    json!(Report::of(&Facts::new(view, [], &probes, &flags)))
}

fn summaries(object: &Value) -> [Summary; 3] {
    let cluster: EtcdCluster = minimal::etcd_cluster(object.clone());
    let pool: NodePool = minimal::node_pool(object.clone());
    [
        control_plane::summary(&view(object.clone())),
        etcd_cluster::verdict(
            &cluster,
            &Default::default(),
            &Flags::default(),
            Timestamp::UNIX_EPOCH,
        )
        .summary,
        node_pool::verdict(&pool, None).summary,
    ]
}

#[test]
fn conditions_mean_the_same_for_every_kind() {
    for (type_, reason, phase, code) in [
        (READY, Reason::AsDesired, Phase::Ready, 0),
        (RECONCILING, Reason::RollingOut, Phase::Changing, 1),
        (RECONCILING, Reason::Degraded, Phase::Degraded, 1),
        (STALLED, Reason::AwaitingApproval, Phase::Stalled, 2),
        (PAUSED, Reason::Paused, Phase::Paused, 2),
    ] {
        for summary in summaries(&object(type_, "True", reason)) {
            assert_eq!((summary.phase, summary.exit_code()), (phase, code));
        }
    }
}

#[test]
fn each_kind_is_resumed_by_its_own_name() {
    let paused = summaries(&object(PAUSED, "True", Reason::Paused));
    for (summary, plural) in paused
        .iter()
        .zip(["controlplanes", "etcdclusters", "nodepools"])
    {
        let command = format!("kubectl -n clusters patch {plural}.seedbed.dev prod ");
        assert!(summary.act.contains(&command), "{}", summary.act);
    }
}

#[test]
fn a_report_is_plain_data() {
    let mut object = object(RECONCILING, "True", Reason::AwaitingMachines);
    object["status"]["machines"] = json!([{"name": "cp-1"}, {"name": "cp-2", "spare": true}]);
    let report = report(&view(object));
    let summary = json!({
        "phase": "AwaitingMachines",
        "state": "waiting for its machines",
        "next": "etcd and the API servers start as machines come up, in any order",
        "action": "cp-1 must be set up; boot each machine with the user data in its Secret",
    });
    assert_eq!(report["summary"], summary);
    assert_eq!(report["toBoot"], json!(["cp-1"]));
    assert_eq!(report["spares"], 1);
}

#[test]
fn after_a_restore_nobody_is_told_to_turn_on_a_machine_whose_agent_answers() {
    let time = "2027-01-01T00:00:00Z";
    let mut object = object(RECONCILING, "True", Reason::MembershipChanging);
    object["status"]["machines"] = json!([
        {"name": "cp-1", "apiServerReady": true, "nodeReady": true, "kubeletVersion": "v1.37.1"},
        {"name": "cp-2", "agent": {"version": "0.2.0"}},
        {"name": "cp-3", "agent": {"version": "0.2.0", "lastSeen": time}},
    ]);
    let founding = json!({"time": time, "step": "found cluster 1", "because": "a restore"});
    let etcd = minimal::etcd_cluster(json!({"status": {"decisions": [founding]}}));
    let view = View {
        etcd: Ok(Some(etcd)),
        ..view(object)
    };
    let report = report(&view);
    let action = report["summary"]["action"].as_str().unwrap();
    assert!(
        action.starts_with("cp-3 ") && action.contains("turned on"),
        "{action}"
    );
    assert_eq!(report["toBoot"], json!(["cp-3"]));
}
