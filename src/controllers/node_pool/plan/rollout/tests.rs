use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;
use seedbed_core::conditions::Reason;
use seedbed_core::crd::NodePool;
use seedbed_core::machine::{
    Account, BOOT_REVISION, Deviation, Impact, KUBELET_CONFIG, LackingFile, RestartProgress,
};
use seedbed_core::objects::names;
use seedbed_core::pki::state::SecretData;
use seedbed_core::resolve::node_pool::{Inputs, resolve};
use seedbed_core::rollout::workers::Worker;
use serde_json::{Value, json};

use super::*;
use crate::machines::agents::server;
use crate::minimal;
use crate::node_pool::observe::Observed;
use crate::node_pool::workload_view::WorkloadView;

/// Calls `decide` with the facts about a pool of two workers that change in place. `kubelet` is its `spec.kubelet`.
pub fn with_facts<T>(
    kubelet: &Value,
    agents_ca: Option<SecretData>,
    secrets: BTreeMap<String, Secret>,
    decide: impl FnOnce(&Facts<'_>) -> T,
) -> T {
    let agent = json!({"enabled": true, "image": "registry.example.net/seedbed:0.1.0"});
    let control_plane = minimal::control_plane(json!({"spec": {"agent": agent}}));
    let object: NodePool = minimal::node_pool(json!({"spec": {
        "machines": [{"name": "w-1"}, {"name": "w-2"}],
        "agent": agent,
        "kubelet": kubelet,
        "rollout": {"strategy": "InPlace"},
    }}));
    let inputs = Inputs {
        control_plane: Some(&control_plane),
        ..Inputs::default()
    };
    let pool = resolve(&object, &inputs).unwrap();
    let observed = Observed {
        agents_ca,
        secrets,
        ..Observed::alone(Arc::new(object))
    };
    decide(&Facts {
        ca_pem: "ca",
        now: "2027-01-01T00:00:00Z".parse().unwrap(),
        ..Facts::of_new(&observed, &pool, &WorkloadView::default())
    })
}

/// The Node of a worker that has joined with the revision `new`.
fn node(kubelet: &str, addresses: &[&str]) -> Node {
    let address = |address: &&str| json!({"type": "InternalIP", "address": address});
    let labels = json!({names::LABEL_NODE_REVISION: "new"});
    serde_json::from_value(json!({
        "metadata": {"name": "w-1", "labels": labels},
        "status": {
            "addresses": addresses.iter().map(address).collect::<Vec<_>>(),
            "conditions": [{"type": "Ready", "status": "True"}],
            "nodeInfo": {"kubeletVersion": kubelet},
        },
    }))
    .unwrap()
}

/// The report of a worker, which may have an outdated file of its kubelet.
fn account(is_outdated: bool) -> Account {
    if !is_outdated {
        return Account::default();
    }
    Account {
        deviations: vec![Deviation::changed(KUBELET_CONFIG, Impact::Kubelet, false)],
        of_kubelet: vec![LackingFile::old(KUBELET_CONFIG)],
        ..Account::default()
    }
}

/// Calls `decide` with the pool's machines, of which `w-1` has this Node and report.
fn with_group<T>(
    kubelet: &Value,
    node: &Node,
    answer: Result<Account, String>,
    decide: impl FnOnce(&Facts<'_>, &MachineGroup<'_>) -> T,
) -> T {
    let mut configs = WorkerConfigs::default();
    configs.revisions.insert("w-1".to_owned(), "new".to_owned());
    let accounts = [("w-1".parse().unwrap(), answer)].into();
    let members = Members {
        joined: BTreeMap::from([("w-1", node)]),
        ..Members::default()
    };
    with_facts(kubelet, None, BTreeMap::new(), |facts| {
        let published = Published::new(facts, &members, &configs, Some(&accounts));
        decide(facts, &group(&published))
    })
}

/// The facts about `w-1`.
fn seen(kubelet: &Value, node: &Node, answer: Result<Account, String>) -> Worker {
    with_group(kubelet, node, answer, |facts, group| {
        group.worker_facts(facts.pool, facts.now).workers.remove(0)
    })
}

#[test]
fn a_kubelet_restarts_for_its_files_and_for_a_program_that_it_can_get() {
    let (official, none) = (json!({"source": {"url": {}}}), json!({}));
    for (kubelet, runs, is_outdated, expected) in [
        (&none, "v1.37.1", false, None),
        (&none, "v1.37.1", true, Some("v1.37.1 v1.37.1")),
        (&none, "v1.36.8", true, Some("v1.36.8 v1.36.8")),
        (&official, "v1.36.8", false, Some("v1.36.8 v1.37.1")),
        (&official, "unknown", true, Some("v1.37.1 v1.37.1")),
    ] {
        let found = seen(kubelet, &node(runs, &[]), Ok(account(is_outdated)));
        let change = found
            .change
            .map(|change| format!("{} {}", change.from, change.to));
        assert_eq!(change.as_deref(), expected, "{kubelet}, {runs}");
        assert_eq!(found.obstacle, None, "{kubelet}, {runs}");
    }
}

/// Its Node is not drained before that.
#[test]
fn a_worker_waits_for_whoever_installs_its_kubelet() {
    let manual = json!({"source": {"manual": {}}});
    let found = |installed: &str| {
        let account = Account {
            installed_kubelet: Some(installed.parse().unwrap()),
            ..account(false)
        };
        let found = seen(&manual, &node("v1.36.8", &[]), Ok(account));
        let why = found.obstacle.map(|why| why.message);
        (found.change.is_some(), why)
    };
    let why = "its kubelet is v1.36.8: install v1.37.1, and it restarts with that";
    assert_eq!(found("v1.36.8"), (false, Some(why.to_owned())));
    assert_eq!(found("v1.37.1"), (true, None));
}

/// Otherwise its pods would keep running under a kubelet of another minor release.
#[test]
fn new_settings_do_not_bring_a_kubelet_that_is_not_due() {
    let manual = json!({"source": {"manual": {}}});
    let obstacle = |installed: &str| {
        let account = Account {
            installed_kubelet: Some(installed.parse().unwrap()),
            ..account(true)
        };
        seen(&manual, &node("v1.36.8", &[]), Ok(account)).obstacle
    };
    for harmless in ["v1.36.8", "v1.36.9", "v1.37.1"] {
        assert_eq!(obstacle(harmless), None, "{harmless}");
    }
    let why = obstacle("v1.37.2").unwrap().message;
    assert!(why.contains("install v1.36.8 again"), "{why}");
}

#[test]
fn what_keeps_a_worker_from_its_change_is_said_with_what_to_do() {
    let current = node("v1.37.1", &[]);
    let old = node("v1.36.8", &[]);
    let mut booted_otherwise = account(false);
    let note = Deviation::changed(BOOT_REVISION, Impact::Machine, false);
    booted_otherwise.deviations.push(note);
    let silent = || Err("nothing listens".to_owned());
    for (node, answer, says) in [
        (&current, silent(), None),
        (&old, silent(), Some("nothing listens")),
        (&old, Ok(account(false)), Some("spec.kubelet.source")),
        (
            &current,
            Ok(booted_otherwise),
            Some("choose Reprovision for what only a boot brings"),
        ),
    ] {
        let found = seen(&json!({}), node, answer).obstacle;
        let is_said = match (&found, says) {
            (Some(found), Some(says)) => found.message.contains(says),
            (found, says) => found.is_none() && says.is_none(),
        };
        assert!(is_said, "{found:?} instead of {says:?}");
    }
}

/// Otherwise its Node would be drained for a kubelet that does not start.
#[test]
fn a_worker_with_cgroup_v1_keeps_the_kubelet_that_takes_it() {
    let official = json!({"source": {"url": {}}});
    let obstacle = |runs: &str, is_outdated: bool| {
        let account = Account {
            cgroup_v1: true,
            ..account(is_outdated)
        };
        seen(&official, &node(runs, &[]), Ok(account)).obstacle
    };
    let why = obstacle("v1.34.4", false).unwrap();
    assert!(why.message.contains("set failCgroupV1: false"), "{why:?}");
    assert_eq!(why.reason, Reason::MachineUnfit);
    // The new configuration may set `failCgroupV1: false`.
    assert_eq!(obstacle("v1.34.4", true), None);
    assert_eq!(obstacle("v1.36.8", false), None);
}

/// Of a long message, the half about the old files is not kept.
#[test]
fn a_failed_way_back_is_known_although_its_message_is_cut() {
    let failure = |rollback_failed| {
        let account = Account {
            last_restart: Some(RestartProgress {
                name: "a change".to_owned(),
                step: None,
                failed: Some("x".repeat(200)),
            }),
            rollback_failed,
            ..account(true)
        };
        seen(&json!({}), &node("v1.37.1", &[]), Ok(account)).failure
    };
    assert_eq!(failure(true), Reason::RollbackFailed);
    assert_eq!(failure(false), Reason::Outdated);
}

/// Even if the status was lost.
#[test]
fn a_node_that_nobody_drains_any_more_takes_pods_again() {
    let drained = |label: Option<&str>| {
        let mut node = node("v1.37.1", &[]);
        node.spec.get_or_insert_default().unschedulable = Some(true);
        let labels = node.labels_mut();
        labels.extend(label.map(|label| (label.to_owned(), String::new())));
        with_facts(&json!({}), None, BTreeMap::new(), |facts| {
            facts.is_left_drained("w-1", &node)
        })
    };
    assert!(drained(Some(names::NODE_LABEL_CORDONED)));
    assert!(drained(Some(names::NODE_LABEL_DRAIN_FROM)));
    assert!(!drained(None), "somebody else has cordoned it");
}

/// A kubelet can claim any address for its Node.
#[test]
fn an_agent_is_asked_where_a_machine_can_be() {
    for (addresses, expected) in [
        (&["198.18.0.31"][..], Some("198.18.0.31:10270")),
        (&["fd00::31", "198.18.0.31"][..], Some("198.18.0.31:10270")),
        (&["127.0.0.1", "169.254.169.254", "0.0.0.0"][..], None),
        (&["fd00::31"][..], None),
        (&[][..], None),
    ] {
        let node = node("v1.37.1", addresses);
        let found = with_group(&json!({}), &node, Ok(account(false)), |_, group| {
            server(group, &group.machines[0]).ok()
        });
        let address = found.as_ref().map(|found| found.address.to_string());
        assert_eq!(address.as_deref(), expected, "{addresses:?}");
        let names = found.and_then(|found| found.name);
        assert!(names.is_none_or(|name| name == "w-1.agent"));
    }
}
