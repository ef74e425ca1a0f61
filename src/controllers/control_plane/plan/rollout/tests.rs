mod in_place;
mod reload;
mod search;
mod unseen;

use k8s_openapi::api::core::v1::Node;
use seedbed_clients::workload::{NodeView, Readiness};
use seedbed_core::machine::LackingFile;
use seedbed_core::objects::names;
use seedbed_core::resolve::control_plane::{Inputs, resolve};
use seedbed_core::rollout::{Running, Serving};
use serde_json::{Value, json};

use super::*;
use crate::minimal;

const OLD: &str = "00000000000000aa";
const NEW: &str = "00000000000000bb";

/// Three machines that run [`OLD`], with a spare.
struct World {
    object: Value,
    etcd: Value,
    live: Live,
    marks: BTreeMap<String, Mark>,
    wanted: BTreeMap<NodeName, Wanted>,
    times: (Timestamp, Timestamp),
}

impl World {
    fn new() -> Self {
        let condition = |kind: &str| {
            json!({"type": kind, "status": "True", "reason": "AsDesired", "message": "",
                "lastTransitionTime": "2027-01-01T00:00:00Z"})
        };
        let names = ["cp-1", "cp-2", "cp-3"];
        let slot = |name: &str| json!({"machine": name, "generation": 0, "started": true});
        let member = |name: &str| json!({"name": name, "machine": name, "leader": name == "cp-2"});
        let node = |name: &str| -> NodeView {
            let labels = json!({names::LABEL_NODE_REVISION: OLD});
            let node = json!({"metadata": {"name": name, "labels": labels},
                "status": {"nodeInfo": {"kubeletVersion": "v1.37.0"}}});
            NodeView::from(serde_json::from_value::<Node>(node).unwrap())
        };
        let mut object: Value = minimal::three_machines(json!({"metadata": {"generation": 2}}));
        let spare = json!({"name": "cp-4", "address": "198.18.0.14"});
        object["spec"]["machines"]
            .as_array_mut()
            .unwrap()
            .push(spare);
        Self {
            object,
            etcd: json!({"status": {
                "conditions": [condition("EtcdHealthy"), condition("MembershipSettled")],
                "members": names.map(member),
                "ledger": {"founding": {"token": "t", "members": []}, "slots": names.map(slot)},
            }}),
            live: Live {
                revisions: names.map(|name| (name.to_owned(), NEW.to_owned())).into(),
                api_servers: names
                    .map(|name| (name.parse().unwrap(), Some(Readiness::Ready)))
                    .into(),
                nodes: names.map(node).into(),
                objects_in_place: true,
                ..Live::default()
            },
            marks: BTreeMap::new(),
            wanted: BTreeMap::new(),
            times: (Timestamp::UNIX_EPOCH, Timestamp::UNIX_EPOCH),
        }
    }

    fn facts(&self) -> Facts {
        let object: crd::ControlPlane = serde_json::from_value(self.object.clone()).unwrap();
        let etcd: EtcdCluster = minimal::etcd_cluster(self.etcd.clone());
        let resolved = resolve(&object, &Inputs::default()).unwrap();
        let etcd = resolved.control_plane.etcd.stacked().map(|_| &etcd);
        let (live, expiries) = (&self.live, BTreeMap::new());
        let group = group(&object, &resolved, etcd, live, (&expiries, &self.wanted));
        policy(
            &object,
            &resolved,
            etcd,
            live,
            &group,
            &self.marks,
            self.times,
        )
        .facts
    }
}

#[test]
fn machines_are_seen_as_their_nodes_and_members_are() {
    let facts = World::new().facts();
    assert_eq!(facts.unsettled, None);
    assert_eq!((facts.free_spares, facts.replicas), (1, 3));
    let versions = (Some("v1.37.0".to_owned()), minimal::VERSION.to_owned());
    assert_eq!(facts.versions, versions);
    let seen = |machine: &Serving| (machine.is_outdated(), machine.has_booted, machine.leads);
    let seen: Vec<_> = facts.machines.iter().map(seen).collect();
    let follower = (true, true, false);
    assert_eq!(seen, [follower, (true, true, true), follower]);
}

#[test]
fn certificates_that_are_reloaded_are_no_part_of_a_plan() {
    let mut world = World::new();
    let mut lasting = |certificate: &str| {
        let wanted = Wanted::of_file("/etc/kubernetes/pki/apiserver.crt", certificate);
        world.wanted.insert("cp-1".parse().unwrap(), wanted);
        world.facts().machines.remove(0).lasting
    };
    let before = lasting("old");
    assert_ne!(before, NEW);
    assert_eq!(lasting("renewed"), before);
}

/// With external etcd, no member restarts with an API server.
#[test]
fn where_etcd_is_elsewhere_nobody_has_to_open_a_window() {
    let mut world = World::new();
    world.object["spec"]["etcd"] = json!({"clusterRef": {"name": "state"}});
    world.object["status"] = json!({"rollout": {
        "phase": "Rolling", "machine": "cp-1", "step": "Restart",
    }});
    assert_eq!(world.facts().open_window, None, "no window was requested");
    let mark = Mark {
        window_requested: Some("a change".to_owned()),
        ..Mark::default()
    };
    for machine in ["cp-1", "cp-2"] {
        world.marks.insert(machine.to_owned(), mark.clone());
    }
    let facts = world.facts();
    assert!(facts.is_etcd_elsewhere);
    let open = ("cp-1".to_owned(), "a change".to_owned());
    assert_eq!((facts.unsettled, facts.open_window), (None, Some(open)));
    let mut machines = facts.machines.iter();
    assert!(machines.all(|machine| machine.has_booted && machine.is_ready));
}

/// Its agent may have brought it the new files already, so it is reimaged only if a person says so.
#[test]
fn nobody_knows_what_runs_where_an_agent_is_silent() {
    let mut world = World::new();
    let name = "cp-1".parse().unwrap();
    let silent = Err("nothing listens".to_owned());
    world.live.answers.agents.insert(name, silent);
    let runs = |world: &World| world.facts().machines.remove(0).running;
    // It was imaged without an agent.
    assert_eq!(runs(&world), Running::Revision(OLD.to_owned()));
    let labels = &mut world.live.nodes[0].labels;
    let booted = names::LABEL_NODE_BOOT_REVISION.to_owned();
    labels.insert(booted, "boot".to_owned());
    assert_eq!(runs(&world), Running::Unknown);
    let ran = &mut world.live.ran;
    ran.insert("cp-1".to_owned(), NEW.to_owned());
    assert_eq!(runs(&world), Running::Revision(NEW.to_owned()));
}

#[test]
fn nothing_is_whole_while_something_is_missing() {
    let holds = |change: &dyn Fn(&mut World), why: &str| {
        let mut world = World::new();
        change(&mut world);
        let unsettled = world.facts().unsettled.unwrap_or_default();
        assert!(
            unsettled.contains(why),
            "{unsettled:?} does not say {why:?}"
        );
    };
    let lost = || Mark {
        lost: Some("burnt".to_owned()),
        ..Mark::default()
    };
    let announce = |world: &mut World| {
        world.object["metadata"]["annotations"] = json!({"seedbed.dev/reimaged": "cp-1"});
    };
    holds(&announce, "seedbed.dev/reimaged");
    let change = |world: &mut World| {
        let condition = &mut world.etcd["status"]["conditions"][1];
        condition["status"] = json!("False");
        condition["message"] = json!("a learner is on its way");
    };
    holds(&change, "etcd: a learner is on its way");
    holds(&|world: &mut World| drop(world.live.nodes.pop()), "cp-3");
    let mark = |world: &mut World| drop(world.marks.insert("cp-4".to_owned(), lost()));
    holds(
        &mark,
        "Secret prod-cp-4 has the annotation seedbed.dev/machine-lost",
    );
    // A machine that was removed from the inventory holds nothing back.
    let mut world = World::new();
    world.marks.insert("cp-9".to_owned(), lost());
    assert_eq!(world.facts().unsettled, None);
}
