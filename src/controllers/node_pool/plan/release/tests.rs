use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Node;
use seedbed_core::crd;
use seedbed_core::domain::NodePool;
use seedbed_core::objects::secrets::with_desired;
use seedbed_core::tokens::PoolTokens;
use seedbed_core::tokens::format::Live;
use seedbed_core::tokens::issue::issue;
use serde_json::{Value, json};

use super::*;
use crate::machines::Policy;
use crate::minimal;
use crate::node_pool::act::with_change;
use crate::node_pool::observe::Observed;
use crate::node_pool::plan::{Next, Published, WorkerConfigs, plan, revision_of, rollout};
use crate::node_pool::secrets::{read_stored, token_id};
use crate::node_pool::workload_view::WorkloadView;

/// Revision of a Node that has to be reimaged.
const OLD: &str = "0123456789abcdef";

/// A pool, its Secrets, and its workload cluster.
struct World {
    object: Arc<crd::NodePool>,
    pool: NodePool,
    secrets: BTreeMap<String, Secret>,
    workload: WorkloadView,
    /// Writes until the operator dies; `None`: it does not.
    left: Option<usize>,
    writes: usize,
}

/// A write, or the end of a drain.
enum Edit {
    Put(Box<Secret>),
    Make(String, Timestamp),
    Revoke(String),
    Delete(String),
}

fn put(secret: Secret) -> Edit {
    Edit::Put(Box::new(secret))
}

fn node(name: &str, revision: Option<&str>, version: &str, ready: bool) -> Node {
    let mut labels = json!({names::NODE_LABEL_POOL: "workers"});
    if let Some(revision) = revision {
        labels[names::LABEL_NODE_REVISION] = json!(revision);
    }
    let ready = if ready { "True" } else { "False" };
    serde_json::from_value(json!({
        "metadata": {"name": name, "labels": labels},
        "status": {
            "conditions": [{"type": "Ready", "status": ready}],
            "nodeInfo": {"kubeletVersion": version},
        },
    }))
    .unwrap()
}

impl World {
    fn new(machines: &[String], rollout: Value) -> Self {
        let machines: Vec<Value> = machines.iter().map(|name| json!({"name": name})).collect();
        let spec = json!({"machines": machines, "rollout": rollout});
        let (observed, pool) = Observed::of_spec(spec);
        Self {
            pool,
            object: observed.object,
            secrets: BTreeMap::new(),
            workload: WorkloadView::default(),
            left: None,
            writes: 0,
        }
    }

    fn with_facts<T>(&self, decide: impl FnOnce(&Facts<'_>) -> T) -> T {
        let observed = Observed {
            secrets: self.secrets.clone(),
            ..Observed::alone(Arc::clone(&self.object))
        };
        let stored = self.secrets.get("prod-workers-tokens");
        let facts = Facts {
            ca_pem: "ca",
            stored: &stored.and_then(read_stored).unwrap_or_default(),
            ..Facts::of_new(&observed, &self.pool, &self.workload)
        };
        decide(&facts)
    }
}

/// Positions of the machines that are released next. Each state says what the Node has joined with, with `!` if it is not
/// Ready, or why there is no Node.
fn next(rollout: Value, states: &[&str]) -> Vec<usize> {
    // The list is not sorted by name.
    let names: Vec<String> = (0..states.len()).map(|n| format!("w-{}", 9 - n)).collect();
    let mut world = World::new(&names, rollout);
    let mut configs = WorkerConfigs::default();
    for (name, state) in names.iter().zip(states) {
        let ready = !state.ends_with('!');
        let mut annotations = json!({});
        let (revision, version) = match state.trim_end_matches('!') {
            "old" | "old, changing" => (Some(OLD), minimal::VERSION),
            "older kubelet" | "older image" => (Some("new"), "v1.37.0"),
            "not labelled" => (None, minimal::VERSION),
            "not labelled, older image" => (None, "v1.37.0"),
            _ => (Some("new"), minimal::VERSION),
        };
        if ["drained", "released"].contains(state) {
            annotations = json!({"seedbed.dev/release-requested": "maintenance"});
        }
        if !["absent", "released"].contains(state) {
            let mut node = node(name, revision, version, ready);
            if *state == "older image" {
                let (label, version) = (names::LABEL_NODE_VERSION, minimal::VERSION);
                node.labels_mut()
                    .insert(label.to_owned(), version.to_owned());
            }
            world.workload.nodes.insert(name.clone(), node);
        }
        if state.ends_with("changing") {
            let entry = json!({"name": name, "step": "Kubelet", "since": "", "target": ""});
            let status = Arc::make_mut(&mut world.object)
                .status
                .get_or_insert_default();
            let rollout = status.rollout.get_or_insert_default();
            rollout
                .machines
                .push(serde_json::from_value(entry).unwrap());
        }
        let config = format!("prod-{name}");
        let metadata = json!({"name": config, "annotations": annotations});
        let secret = serde_json::from_value(json!({"metadata": metadata})).unwrap();
        world.secrets.insert(config, secret);
        configs.revisions.insert(name.clone(), "new".to_owned());
    }
    let due = world.with_facts(|facts| next_requests(facts, &configs));
    let position = |machine: &String| names.iter().position(|name| name == machine);
    due.iter().filter_map(position).collect()
}

/// The machines to release next.
fn next_requests(facts: &Facts<'_>, configs: &WorkerConfigs) -> Vec<String> {
    let members = Members::of(facts);
    let published = Published::new(facts, &members, configs, None);
    let group = rollout::group(&published);
    let (decision, _) = rollout::policy(&published, &group, facts.now, Duration::ZERO).decide();
    decision.released
}

fn at_most(count: usize, states: &[&str]) -> Vec<usize> {
    next(
        json!({"strategy": "Reprovision", "maxUnavailable": count}),
        states,
    )
}

#[test]
fn no_more_machines_are_away_than_the_pool_allows() {
    assert_eq!(at_most(1, &["old", "old", "old"]), [0]);
    assert_eq!(at_most(2, &["old", "old", "old"]), [0, 1]);
    for away in ["absent", "drained", "released"] {
        assert!(at_most(1, &["old", away, "absent"]).is_empty(), "{away}");
        assert_eq!(at_most(3, &["old", away, "absent"]), [0], "{away}");
    }
    assert!(at_most(1, &["old", "changing"]).is_empty());
    assert_eq!(at_most(2, &["old", "changing"]), [0]);
    assert!(at_most(1, &["old, changing"]).is_empty(), "not yet");
    let only_by_hand = next(json!({"maxUnavailable": 3}), &["old", "old"]);
    assert!(only_by_hand.is_empty());
}

/// A wrong setting may have broken all of them, and what is new may be the correction.
#[test]
fn a_machine_that_is_away_already_may_be_imaged_first() {
    assert_eq!(at_most(1, &["old", "old!"]), [1]);
    assert_eq!(at_most(1, &["old!", "old!", "old!"]), [0]);
    assert_eq!(at_most(2, &["old!", "old", "old!", "old!"]), [0, 2]);
    assert!(at_most(1, &["old!", "old!", "released"]).is_empty());
}

#[test]
fn what_does_not_work_on_one_machine_reaches_no_other() {
    assert!(at_most(3, &["new!", "old", "old"]).is_empty());
    assert_eq!(at_most(3, &["new", "old", "old"]), [1, 2]);
}

/// Otherwise it would be released and reimaged again and again.
#[test]
fn a_machine_that_comes_back_with_an_older_kubelet_is_not_released_again() {
    for state in ["older image", "not labelled, older image"] {
        assert!(at_most(3, &[state, "older kubelet", "old"]).is_empty());
    }
}

#[test]
fn machines_are_released_in_the_order_of_the_list() {
    assert_eq!(at_most(2, &["new", "old", "new", "old", "old"]), [1, 3]);
}

#[test]
fn machines_are_released_only_while_a_window_is_open() {
    let at_midnight = |schedule: &str| {
        let windows = json!([{"schedule": schedule, "duration": "1h"}]);
        let rollout = json!({"strategy": "Reprovision", "windows": windows});
        next(rollout, &["old", "old"])
    };
    assert_eq!(at_midnight("0 0 * * *"), [0]);
    assert!(at_midnight("0 2 * * *").is_empty());
}

#[test]
fn only_outdated_machines_are_released() {
    assert_eq!(at_most(1, &["new", "not labelled", "older kubelet"]), [2]);
}

#[test]
fn no_machine_counts_as_released_while_it_has_a_node() {
    let mut world = World::new(&["w-1".to_owned()], json!({}));
    let annotations = json!({"seedbed.dev/release-requested": "", "seedbed.dev/released": ""});
    let metadata = json!({"name": "prod-w-1", "annotations": annotations});
    let config = serde_json::from_value(json!({ "metadata": metadata })).unwrap();
    world.secrets.insert("prod-w-1".to_owned(), config);
    let changes = |world: &World| world.with_facts(|facts| emptied(&Members::of(facts)));
    assert!(changes(&world).is_empty());
    let node = node("w-1", Some(OLD), minimal::VERSION, true);
    world.workload.nodes.insert("w-1".to_owned(), node);
    let changed = changes(&world);
    assert!(changed.len() == 1 && !release::is_released(&changed[0]));
}

impl World {
    /// The writes of the next batch; `true`: nothing is left, leaving Nodes are drained, and the next release is requested.
    fn batch(&self) -> (Vec<Edit>, bool) {
        self.with_facts(|facts| {
            let tokens = |stored: &PoolTokens| put(facts.maker().tokens(stored).unwrap());
            let edits = match plan(facts) {
                Next::Store(change) => {
                    let (pool, workload) = (&self.pool.name, &self.workload);
                    let next = with_change(facts.stored, change, issue, pool, workload, facts.now);
                    vec![tokens(&next.unwrap())]
                }
                Next::Forget(stored) => vec![tokens(&stored)],
                Next::Ensure(ensured) => ensured
                    .into_iter()
                    .map(|one| Edit::Make(one.token.id().to_owned(), one.expires))
                    .collect(),
                Next::Publish(publications, purge) => {
                    assert!(purge.is_empty(), "every machine is listed");
                    let write = publications.into_iter().map(|one| match one.stored {
                        None => one.desired,
                        Some(mut stored) => {
                            with_desired(&mut stored, one.desired);
                            stored
                        }
                    });
                    write.map(put).collect()
                }
                Next::Empty(configs) | Next::Release(configs) => {
                    configs.into_iter().map(put).collect()
                }
                Next::Revoke(ids) => ids.into_iter().map(Edit::Revoke).collect(),
                Next::Answer(_) => panic!("nobody asks"),
                Next::Certify(_) => panic!("there are no agents"),
                Next::Stalled(problems) => panic!("{problems:?}"),
                Next::Settled(settled) => {
                    let leaving = Members::of(facts).leaving.into_keys();
                    let drained = leaving.map(|name| Edit::Delete(name.to_owned()));
                    let requested = next_requests(facts, &settled.configs).into_iter();
                    let requested = requested.filter_map(|machine| {
                        let config = facts.observed.secrets[&format!("prod-{machine}")].clone();
                        release::request(config, "it is old")
                    });
                    return (drained.chain(requested.map(put)).collect(), true);
                }
            };
            (edits, false)
        })
    }

    /// Plans and writes until nothing is left to write, or the operator dies.
    fn reconcile(&mut self) {
        loop {
            let (edits, is_settled) = self.batch();
            for edit in edits {
                if self.left == Some(0) {
                    self.left = None;
                    return;
                }
                self.left = self.left.map(|left| left - 1);
                self.writes += 1;
                self.make(edit);
                self.check();
            }
            if is_settled {
                return;
            }
        }
    }

    fn make(&mut self, edit: Edit) {
        match edit {
            Edit::Put(secret) => {
                self.secrets.insert(secret.name_any(), *secret);
            }
            Edit::Make(id, expires) => {
                let live = Live {
                    expires: Some(expires),
                    intact: true,
                };
                self.workload.live.insert(id, live);
            }
            Edit::Revoke(id) => {
                self.workload.live.remove(&id);
            }
            Edit::Delete(node) => {
                let config = &self.secrets[&format!("prod-{node}")];
                assert_eq!(config.data, None, "{node} could boot again");
                self.workload.nodes.remove(&node);
            }
        }
    }

    fn check(&self) {
        assert!(!self.workload.nodes.is_empty(), "both machines are away");
        for (name, config) in &self.secrets {
            let machine = name.trim_start_matches("prod-");
            if release::is_released(config) && release::is_requested(config) {
                assert_eq!(config.data, None, "{machine} could boot");
                assert!(!self.workload.nodes.contains_key(machine), "{machine}");
            }
            if let Some(id) = token_id(config) {
                assert!(self.workload.live.contains_key(id), "{machine}: {id}");
            }
        }
    }

    /// Reimages released machines and gives them back. Machines with a token join.
    fn image(&mut self) {
        for (name, config) in &mut self.secrets {
            let machine = name.trim_start_matches("prod-");
            if release::is_released(config) {
                let annotations = config.annotations_mut();
                annotations.remove(names::ANNOTATION_RELEASE_REQUESTED);
            } else if token_id(config).is_some() {
                let revision = &config.annotations()[names::ANNOTATION_REVISION];
                let joined = node(machine, Some(revision), minimal::VERSION, true);
                let nodes = &mut self.workload.nodes;
                nodes.entry(machine.to_owned()).or_insert(joined);
            }
        }
    }

    fn is_up_to_date(&self) -> bool {
        let mut nodes = self.workload.nodes.values();
        nodes.len() == 2 && nodes.all(|node| revision_of(node) != Some(OLD))
    }
}

/// Has two machines reimaged, while the operator dies after this many writes. Returns the number of writes.
fn reprovisioned(left: Option<usize>) -> usize {
    let names = ["w-1", "w-2"].map(str::to_owned);
    let mut world = World::new(&names, json!({"strategy": "Reprovision"}));
    for name in names {
        let node = node(&name, Some(OLD), minimal::VERSION, true);
        world.workload.nodes.insert(name, node);
    }
    world.left = left;
    for _ in 0..20 {
        world.reconcile();
        world.image();
        if world.is_up_to_date() {
            return world.writes;
        }
    }
    panic!("stuck after {left:?} writes");
}

#[test]
fn a_released_machine_could_not_boot_before_its_node_is_gone() {
    let writes = reprovisioned(None);
    assert!(writes > 15, "{writes}");
    for left in 0..writes {
        reprovisioned(Some(left));
    }
}
