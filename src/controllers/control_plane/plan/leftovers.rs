//! Tokens and Nodes that deleted NodePools have left in the workload cluster, and the next step for each.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Node;
use kube::ResourceExt;
use seedbed_clients::workload::drain_rules::{DRAIN_TIMEOUT, DrainLimit};
use seedbed_clients::workload::is_control_plane_node;
use seedbed_core::crd::OnDrainTimeout;
use seedbed_core::domain::rfc3339;
use seedbed_core::objects::names;

use crate::known_pools::ExistingPool;

/// How long a Node is left alone after its pool was deleted. A recreated pool takes it over, and no pod should be evicted if
/// the control plane is being deleted as well, for example with its namespace.
const REST: Duration = Duration::from_secs(15);
/// The same if this process has not seen the deletion: the seed may have been restored from a backup older than the pool.
const REST_UNSEEN: Duration = Duration::from_secs(3600);
/// Longest `drain.timeout`.
const LONGEST_TIMEOUT: Duration = Duration::from_secs(24 * 3600);

/// The NodePools of the namespace that exist and are not being deleted.
#[derive(Default)]
pub struct Standing {
    pub uids: BTreeSet<String>,
    pub names: BTreeSet<String>,
    /// Names of other pools whose deletion this process has seen.
    pub deleted: BTreeSet<String>,
}

impl Standing {
    /// Adds an existing pool. One of another ControlPlane has no Nodes here, even under the same name.
    pub fn add(&mut self, pool: ExistingPool, control_plane: &str) {
        self.uids.insert(pool.uid);
        if pool.joins.is_none_or(|joins| joins == control_plane) {
            self.names.insert(pool.name);
        }
    }

    /// Whether the pools of all these tokens and Nodes exist. They come with their pools as below.
    pub fn has_all(&self, tokens: &[(String, String)], nodes: &[(String, String)]) -> bool {
        tokens.iter().all(|(_, pool)| self.uids.contains(pool))
            && nodes.iter().all(|(_, pool)| self.names.contains(pool))
    }

    /// IDs of the tokens whose pool no longer exists. Each token comes with the UID of its pool, which a recreated pool does
    /// not have.
    pub fn stray_tokens(&self, tokens: Vec<(String, String)>) -> Vec<String> {
        let strays = tokens.into_iter();
        let strays = strays.filter(|(_, pool)| !self.uids.contains(pool));
        strays.map(|(id, _)| id).collect()
    }

    /// Names of the Nodes whose pool no longer exists. Each Node comes with the name of its pool, so a recreated pool keeps its
    /// Nodes.
    pub fn stray_nodes(&self, nodes: Vec<(String, String)>) -> Vec<String> {
        let strays = nodes.into_iter();
        let strays = strays.filter(|(_, pool)| !self.names.contains(pool));
        strays.map(|(name, _)| name).collect()
    }
}

/// The next step for a Node.
#[derive(Debug, PartialEq, Eq)]
pub enum Step {
    /// Leave it alone: it does not belong to a deleted pool.
    Leave,
    /// Record that its drain begins at this time.
    Note(Timestamp),
    /// Do nothing before this time.
    Rest(Timestamp),
    /// Take it out of service.
    TakeOut,
}

/// The Nodes of deleted pools that are on their way out.
#[derive(Debug, Default)]
pub struct Strays {
    /// Their rest is over.
    pub due: BTreeSet<String>,
    /// Nobody was seen to delete their pools, so they rest until these times.
    pub unseen: BTreeMap<String, Timestamp>,
    /// No Node with a row in the status is missing here because of an error.
    pub are_known: bool,
}

impl Strays {
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.due
            .iter()
            .chain(self.unseen.keys())
            .map(String::as_str)
    }

    pub fn has(&self, name: &str) -> bool {
        self.due.contains(name) || self.unseen.contains_key(name)
    }
}

/// What a deleted pool has left in the labels of a Node.
#[derive(Debug, PartialEq, Eq)]
pub struct Settings<'a> {
    pub pool: Option<&'a str>,
    pub drain_limit: DrainLimit,
    pub max_unavailable: usize,
    pub agent_port: Option<u16>,
}

impl Default for Settings<'_> {
    fn default() -> Self {
        Self {
            pool: None,
            drain_limit: DRAIN_TIMEOUT.into(),
            max_unavailable: 1,
            agent_port: None,
        }
    }
}

pub fn settings(node: &Node) -> Settings<'_> {
    let label = |key: &str| node.labels().get(key).map(String::as_str);
    let timeout = label(names::NODE_LABEL_DRAIN_TIMEOUT).and_then(|seconds| seconds.parse().ok());
    let max_unavailable =
        label(names::NODE_LABEL_MAX_UNAVAILABLE).and_then(|most| most.parse().ok());
    Settings {
        pool: label(names::NODE_LABEL_POOL),
        drain_limit: DrainLimit {
            timeout: timeout
                .map_or(DRAIN_TIMEOUT, Duration::from_secs)
                .min(LONGEST_TIMEOUT),
            then: label(names::NODE_LABEL_DRAIN_DELETES)
                .map_or(OnDrainTimeout::Wait, |_| OnDrainTimeout::Delete),
        },
        max_unavailable: max_unavailable.unwrap_or(1).max(1),
        agent_port: label(names::NODE_LABEL_AGENT_PORT).and_then(|port| port.parse().ok()),
    }
}

/// What the status says about a Node that is not drained before this time.
pub fn rests(until: Timestamp) -> String {
    let until = rfc3339(until);
    format!("is drained from {until} on, unless you create the NodePool again")
}

/// The next step for a Node, by its labels. A kubelet can write none of these.
pub fn step(node: &Node, control_plane: &str, standing: &Standing, now: Timestamp) -> Step {
    let labels = node.metadata.labels.as_ref();
    let label = |key: &str| {
        labels
            .and_then(|labels| labels.get(key))
            .map(String::as_str)
    };
    let ours = label(names::NODE_LABEL_CONTROL_PLANE) == Some(control_plane);
    let pool = label(names::NODE_LABEL_POOL).filter(|pool| !standing.names.contains(*pool));
    let Some(pool) = pool.filter(|_| ours) else {
        return Step::Leave;
    };
    if is_control_plane_node(node) {
        return Step::Leave;
    }
    let rest = if standing.deleted.contains(pool) {
        REST
    } else {
        REST_UNSEEN
    };
    let latest = now.checked_add(rest).unwrap_or(now);
    let noted = label(names::NODE_LABEL_DRAIN_FROM).and_then(|from| from.parse().ok());
    let noted = noted.and_then(|from| Timestamp::from_second(from).ok());
    // A later time comes from a clock that was ahead, or from before this deletion.
    let Some(since) = noted.filter(|from| *from <= latest) else {
        return Step::Note(latest);
    };
    if now < since {
        return Step::Rest(since);
    }
    Step::TakeOut
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn standing() -> Standing {
        Standing {
            uids: BTreeSet::from(["uid-2".to_owned()]),
            names: BTreeSet::from(["web".to_owned()]),
            deleted: BTreeSet::from(["db".to_owned()]),
        }
    }

    fn node(labels: &Value) -> Node {
        serde_json::from_value(json!({"metadata": {"name": "w-1", "labels": labels}})).unwrap()
    }

    /// It was deleted, and recreated under its name for another ControlPlane.
    #[test]
    fn a_pool_that_joins_another_control_plane_has_no_nodes_here() {
        for (joins, strays) in [(Some("prod"), 0), (None, 0), (Some("test"), 1)] {
            let pool = ExistingPool {
                uid: "uid-3".to_owned(),
                name: "web".to_owned(),
                joins: joins.map(str::to_owned),
            };
            let mut standing = Standing::default();
            standing.add(pool, "prod");
            assert!(standing.uids.contains("uid-3"));
            let nodes = [("w-1".to_owned(), "web".to_owned())];
            assert_eq!(standing.has_all(&[], &nodes), strays == 0, "{joins:?}");
            assert_eq!(
                standing.stray_nodes(nodes.into()).len(),
                strays,
                "{joins:?}"
            );
        }
    }

    #[test]
    fn tokens_go_by_uid_and_nodes_by_name() {
        let pairs = |pairs: &[(&str, &str)]| -> Vec<(String, String)> {
            let pairs = pairs.iter();
            pairs
                .map(|(a, b)| ((*a).to_owned(), (*b).to_owned()))
                .collect()
        };
        let tokens = pairs(&[("aaaaaa", "uid-1"), ("bbbbbb", "uid-2")]);
        assert_eq!(standing().stray_tokens(tokens), ["aaaaaa"]);
        let nodes = pairs(&[("w-1", "web"), ("d-1", "db")]);
        assert_eq!(standing().stray_nodes(nodes), ["d-1"]);
    }

    #[test]
    fn only_nodes_of_this_control_planes_pools_that_are_gone_are_taken_out() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let step = |labels: &Value, now| step(&node(labels), "cp", &standing(), at(now));
        let labels = json!({
            names::NODE_LABEL_CONTROL_PLANE: "cp", names::NODE_LABEL_POOL: "db",
            names::NODE_LABEL_DRAIN_TIMEOUT: "60",
        });
        let with = |key: &str, value: Value| {
            let mut labels = labels.clone();
            labels[key] = value;
            labels
        };
        let from = |since: &str| with(names::NODE_LABEL_DRAIN_FROM, json!(since));
        assert_eq!(step(&labels, 100), Step::Note(at(115)));
        assert_eq!(step(&from("soon"), 100), Step::Note(at(115)));
        assert_eq!(step(&from("115"), 100), Step::Rest(at(115)));
        assert_eq!(step(&from("115"), 114), Step::Rest(at(115)));
        assert_eq!(step(&from("115"), 115), Step::TakeOut);
        // A time from a clock that was ahead is replaced.
        assert_eq!(step(&from("9999999"), 100), Step::Note(at(115)));
        for (key, value) in [
            (names::NODE_LABEL_CONTROL_PLANE, "another"),
            (names::NODE_LABEL_POOL, "web"),
            ("node-role.kubernetes.io/control-plane", ""),
        ] {
            assert_eq!(step(&with(key, json!(value)), 100), Step::Leave, "{key}");
        }
        for key in [names::NODE_LABEL_CONTROL_PLANE, names::NODE_LABEL_POOL] {
            let mut labels = labels.clone();
            labels.as_object_mut().unwrap().remove(key);
            assert_eq!(step(&labels, 100), Step::Leave, "without {key}");
        }
    }

    #[test]
    fn a_node_without_settings_keeps_its_budgets_and_goes_alone() {
        assert_eq!(settings(&node(&json!({}))), Settings::default());
        assert_eq!(Settings::default().drain_limit.then, OnDrainTimeout::Wait);
        let labelled = node(&json!({
            names::NODE_LABEL_POOL: "db",
            names::NODE_LABEL_DRAIN_TIMEOUT: "60",
            names::NODE_LABEL_DRAIN_DELETES: "",
            names::NODE_LABEL_MAX_UNAVAILABLE: "3",
            names::NODE_LABEL_AGENT_PORT: "9443",
        }));
        let expected = Settings {
            pool: Some("db"),
            drain_limit: DrainLimit {
                timeout: Duration::from_secs(60),
                then: OnDrainTimeout::Delete,
            },
            max_unavailable: 3,
            agent_port: Some(9443),
        };
        assert_eq!(settings(&labelled), expected);
    }

    /// Its pool may be missing because the seed was restored from an older backup. People need time to notice.
    #[test]
    fn nobody_is_sent_away_at_once_whose_pool_was_not_seen_being_deleted() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let mut labels = json!({
            names::NODE_LABEL_CONTROL_PLANE: "cp", names::NODE_LABEL_POOL: "lost",
        });
        let step = |labels: &Value, now| step(&node(labels), "cp", &standing(), at(now));
        assert_eq!(step(&labels, 100), Step::Note(at(3700)));
        labels[names::NODE_LABEL_DRAIN_FROM] = json!("3700");
        assert_eq!(step(&labels, 3699), Step::Rest(at(3700)));
        assert_eq!(step(&labels, 3700), Step::TakeOut);
        // The pool is recreated, and then deleted.
        labels[names::NODE_LABEL_POOL] = json!("db");
        assert_eq!(step(&labels, 100), Step::Note(at(115)));
    }
}
