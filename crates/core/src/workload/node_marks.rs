//! Labels and taints of control-plane nodes (kubeadm's `mark-control-plane` phase). Pure.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Taint;

use super::node_view::NodeView;
use crate::domain::{ControlPlane, KubeVersion, Machine, NodeName, sha256_hex};
use crate::manifests::LOCAL_CRI_SOCKET;
use crate::objects::names;

const CONTROL_PLANE: &str = "node-role.kubernetes.io/control-plane";
const EXCLUDE_FROM_LOAD_BALANCERS: &str = "node.kubernetes.io/exclude-from-external-load-balancers";

/// Labels of Nodes that `spec.labels` has no say in, besides those that begin with [`names::OWN_NODE_LABELS`].
const BUILT_IN: [&str; 7] = [
    CONTROL_PLANE,
    EXCLUDE_FROM_LOAD_BALANCERS,
    names::LABEL_NODE_REVISION,
    names::LABEL_NODE_BOOT_REVISION,
    names::LABEL_NODE_MEMBER,
    names::LABEL_NODE_POOL,
    names::LABEL_NODE_VERSION,
];

/// The marks of one node.
#[derive(Clone, Debug, PartialEq)]
pub struct NodeMarks {
    /// Name of the Node.
    pub node: NodeName,
    /// kubeadm's two labels and the machine's own.
    pub labels: BTreeMap<String, String>,
    /// Taints that the spec wants; empty: none.
    pub taints: Vec<Taint>,
    /// The socket of the container runtime, if kubeadm notes it in an annotation ([`annotated_socket`]).
    pub cri_socket: Option<String>,
}

/// What has to change on a node. `None`: nothing.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct NodeChange {
    /// All labels that are ours from now on, for a server-side apply.
    pub labels: Option<BTreeMap<String, String>>,
    /// Our annotation, which goes with the labels: an apply has to contain all our fields.
    pub cri_socket: Option<String>,
    /// The whole new list of taints.
    pub taints: Option<Vec<Taint>>,
}

/// The socket, if kubeadm notes it on the Node: only while its gate `NodeLocalCRISocket` is off.
pub fn annotated_socket(control_plane: &ControlPlane, cri_socket: &str) -> Option<String> {
    let is_off = control_plane.is_gate_off(LOCAL_CRI_SOCKET);
    is_off.then(|| cri_socket.to_owned())
}

/// Marks of every machine that serves.
pub fn node_marks(control_plane: &ControlPlane) -> Vec<NodeMarks> {
    let marks = |machine: &Machine| {
        let mut labels = machine.labels.clone();
        for label in [CONTROL_PLANE, EXCLUDE_FROM_LOAD_BALANCERS] {
            labels.entry(label.to_owned()).or_default();
        }
        NodeMarks {
            node: machine.name.clone(),
            labels,
            taints: machine.taints.clone(),
            cri_socket: annotated_socket(control_plane, &machine.cri_socket),
        }
    };
    control_plane.machines.iter().map(marks).collect()
}

/// The same, but only a machine's own labels keep load balancers away.
#[doc(hidden)]
pub fn open_to_load_balancers(control_plane: &ControlPlane) -> Vec<NodeMarks> {
    let mut all = node_marks(control_plane);
    for (marks, machine) in all.iter_mut().zip(&control_plane.machines) {
        if !machine.labels.contains_key(EXCLUDE_FROM_LOAD_BALANCERS) {
            marks.labels.remove(EXCLUDE_FROM_LOAD_BALANCERS);
        }
    }
    all
}

/// What a machine joins with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin {
    /// Revision of the machine config that is published for it.
    pub revision: String,
    /// Kubernetes release of that machine config.
    pub release: KubeVersion,
    /// Release that its API server reports; `None`: unknown.
    pub runs: Option<KubeVersion>,
    /// Hash of what only a boot brings. `None`: the machine is to have no agent.
    pub boot_revision: Option<String>,
    /// Generation of its etcd member. It tells whether the machine was imaged since: an empty disk needs another member.
    /// `None`: etcd is elsewhere, and only another Node tells that.
    pub generation: Option<i64>,
    /// That member has started, so the machine has booted with it.
    pub has_started: bool,
}

/// Adds the revision that each machine has joined with to the marks of its Node. It stays until the machine is imaged again,
/// whatever is published meanwhile.
pub fn mark_revisions(
    marks: &mut [NodeMarks],
    nodes: &[NodeView],
    origins: &BTreeMap<String, Origin>,
) {
    for marks in marks {
        let mut nodes = nodes.iter();
        let node = nodes.find(|node| node.name == marks.node.as_str());
        let Some((node, origin)) = node.zip(origins.get(marks.node.as_str())) else {
            continue;
        };
        // No kubelet may set the control-plane label. If there are no labels of ours, kubeadm or an earlier release of Seedbed
        // has set it, and the machine may run anything.
        let is_fresh = node.our_labels.is_empty() && !node.labels.contains_key(CONTROL_PLANE);
        let known = node.labels.get(names::LABEL_NODE_MEMBER);
        let generation = origin.generation.map(|generation| generation.to_string());
        let is_new =
            is_fresh || (origin.has_started && known.is_some() && known != generation.as_ref());
        // The Node of a machine that has yet to get this release was deleted, and its kubelet has registered again. If
        // the machine has booted from its old disk, that may have been before its API server could tell.
        let is_older = origin
            .runs
            .is_some_and(|runs| runs.minor < origin.release.minor);
        let revision = match is_new {
            true => Some(origin.revision.as_str()),
            false => node.revision(),
        };
        let revision = revision.filter(|revision| !is_older || *revision != origin.revision);
        let revision = revision.map(|revision| (names::LABEL_NODE_REVISION, revision.to_owned()));
        let boot_revision = match is_new {
            true => origin.boot_revision.clone(),
            false => node.labels.get(names::LABEL_NODE_BOOT_REVISION).cloned(),
        };
        let boot_revision = boot_revision.map(|hash| (names::LABEL_NODE_BOOT_REVISION, hash));
        let member = generation.map(|generation| {
            let member = known.cloned().filter(|_| !is_new).unwrap_or(generation);
            (names::LABEL_NODE_MEMBER, member)
        });
        let labels = revision.into_iter().chain(boot_revision).chain(member);
        let labels = labels.map(|(label, value)| (label.to_owned(), value));
        marks.labels.extend(labels);
    }
}

impl NodeMarks {
    /// The changes that `node` needs.
    ///
    /// Labels that are no longer desired go if they are ours; labels of others stay. Each taint is added once, as kubeadm
    /// does. One that is no longer desired goes if Seedbed gave it, or if it is the control-plane taint.
    /// `exclude-from-external-load-balancers` is set once: people remove it so that load balancers use a node, which is usual
    /// on small clusters, and the spec has no field for that.
    pub fn change(&self, node: &NodeView) -> NodeChange {
        let mut labels = self.labels.clone();
        let marked = !node.our_labels.is_empty();
        if marked && !node.labels.contains_key(EXCLUDE_FROM_LOAD_BALANCERS) {
            labels.remove(EXCLUDE_FROM_LOAD_BALANCERS);
        }
        let given = self.taints.iter().filter_map(given_label);
        labels.extend(given.map(|label| (label, String::new())));
        let in_place = labels
            .iter()
            .all(|(name, value)| node.labels.get(name) == Some(value))
            && node.our_labels.iter().all(|name| labels.contains_key(name))
            && (self.cri_socket.is_none() || self.cri_socket == node.cri_socket);
        NodeChange {
            labels: (!in_place).then_some(labels),
            cri_socket: self.cri_socket.clone().filter(|_| !in_place),
            taints: self.taints(node),
        }
    }

    /// Whether the taints of a marked node have changed since. A node with our labels had its taints, which are set first.
    pub fn taints_were_changed(&self, node: &NodeView) -> bool {
        !node.our_labels.is_empty() && self.taints(node).is_some()
    }

    /// Whether a marked node lacks a label of the spec, or somebody else has given it another value.
    pub fn labels_were_changed(&self, node: &NodeView) -> bool {
        let is_changed = |(name, value): (&String, &String)| {
            node.labels.get(name) != Some(value)
                && !node.our_labels.contains(name)
                && !BUILT_IN.contains(&name.as_str())
                && !name.starts_with(names::OWN_NODE_LABELS)
        };
        !node.our_labels.is_empty() && self.labels.iter().any(is_changed)
    }

    /// The new list of taints, if it differs. Key and effect identify a taint (`MatchTaint` of the API machinery).
    fn taints(&self, node: &NodeView) -> Option<Vec<Taint>> {
        let live = &node.taints;
        let same = |a: &Taint, b: &Taint| a.key == b.key && a.effect == b.effect;
        let was_given = |taint: &Taint| {
            given_label(taint).is_some_and(|label| node.labels.contains_key(&label))
        };
        let is_missing = |wanted: &&Taint| {
            let mut live = live.iter();
            let is_there = live.any(|taint| same(taint, wanted) && value(taint) == value(wanted));
            // Network plugins and storage drivers remove their taints once pods can run there; adding one again would evict
            // all pods.
            !is_there && (wanted.key == CONTROL_PLANE || !was_given(wanted))
        };
        let surplus = |taint: &Taint| {
            let mut wanted = self.taints.iter();
            !wanted.any(|wanted| same(wanted, taint)) && (is_default(taint) || was_given(taint))
        };
        let missing: Vec<&Taint> = self.taints.iter().filter(is_missing).collect();
        if missing.is_empty() && !live.iter().any(surplus) {
            return None;
        }
        let stays =
            |taint: &&Taint| !surplus(taint) && !missing.iter().any(|wanted| same(wanted, taint));
        let others = live.iter().filter(stays);
        Some(missing.iter().copied().chain(others).cloned().collect())
    }
}

/// Whether this is the taint that kubeadm gives control planes.
fn is_default(taint: &Taint) -> bool {
    taint.key == CONTROL_PLANE && taint.effect == "NoSchedule"
}

/// Label that records that a Node was given this taint. `None`: the control-plane taint, which follows the spec whoever gave it.
fn given_label(taint: &Taint) -> Option<String> {
    if is_default(taint) {
        return None;
    }
    let hash = sha256_hex(format!("{}={}:{}", taint.key, value(taint), taint.effect));
    Some(format!("{}{hash:.16}", names::NODE_LABEL_TAINT))
}

fn value(taint: &Taint) -> &str {
    taint.value.as_deref().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::pki::fixture::control_plane;

    const OLD: &str = "00000000000000aa";
    const NEW: &str = "00000000000000bb";

    /// A machine for which [`NEW`] is published.
    fn origin(generation: i64, has_started: bool) -> Origin {
        Origin {
            revision: NEW.to_owned(),
            release: control_plane(1).version,
            runs: None,
            boot_revision: None,
            generation: Some(generation),
            has_started,
        }
    }

    /// The revision and the member in the marks of a Node.
    fn marked(labels: &[(&str, &str)], is_ours: bool, origin: Origin) -> (Option<String>, String) {
        let labels: BTreeMap<&str, &str> = labels.iter().copied().collect();
        let node = json!({"metadata": {"name": "cp-1", "labels": labels}});
        let node: k8s_openapi::api::core::v1::Node = serde_json::from_value(node).unwrap();
        let mut node = NodeView::from(node);
        if is_ours {
            node.our_labels = node.labels.keys().cloned().collect();
        }
        let mut marks = node_marks(&control_plane(1));
        mark_revisions(&mut marks, &[node], &[("cp-1".to_owned(), origin)].into());
        let marks = &mut marks[0].labels;
        let revision = marks.remove(names::LABEL_NODE_REVISION);
        (revision, marks.remove(names::LABEL_NODE_MEMBER).unwrap())
    }

    #[test]
    fn a_node_keeps_its_revision_until_its_machine_is_imaged_anew() {
        let is =
            |revision: Option<&str>, member: &str| (revision.map(str::to_owned), member.to_owned());
        assert_eq!(marked(&[], false, origin(0, false)), is(Some(NEW), "0"));
        let joined = [
            (CONTROL_PLANE, ""),
            (names::LABEL_NODE_REVISION, OLD),
            (names::LABEL_NODE_MEMBER, "0"),
        ];
        assert_eq!(marked(&joined, true, origin(0, true)), is(Some(OLD), "0"));
        // Its member was replaced, and the machine has not booted with the new one yet.
        assert_eq!(marked(&joined, true, origin(4, false)), is(Some(OLD), "0"));
        assert_eq!(marked(&joined, true, origin(4, true)), is(Some(NEW), "4"));
    }

    #[test]
    fn nobody_knows_what_a_machine_runs_that_others_have_marked() {
        let by_kubeadm = [(CONTROL_PLANE, "")];
        let unknown = (None, "0".to_owned());
        assert_eq!(marked(&by_kubeadm, false, origin(0, true)), unknown);
        let forged = [(CONTROL_PLANE, ""), (names::LABEL_NODE_REVISION, "latest")];
        assert_eq!(marked(&forged, true, origin(0, true)), unknown);
    }

    /// Its Node is deleted when it is released.
    #[test]
    fn where_etcd_is_elsewhere_a_new_node_tells_that_its_machine_was_imaged() {
        let revision = |labels: serde_json::Value| {
            let node = json!({"metadata": {"name": "cp-1", "labels": labels}});
            let node: k8s_openapi::api::core::v1::Node = serde_json::from_value(node).unwrap();
            let origin = Origin {
                generation: None,
                ..origin(0, false)
            };
            let mut marks = node_marks(&control_plane(1));
            let origins = [("cp-1".to_owned(), origin)].into();
            mark_revisions(&mut marks, &[node.into()], &origins);
            let labels = &mut marks[0].labels;
            assert_eq!(labels.get(names::LABEL_NODE_MEMBER), None);
            labels.remove(names::LABEL_NODE_REVISION)
        };
        assert_eq!(revision(json!({})).as_deref(), Some(NEW));
        let joined = json!({CONTROL_PLANE: "", names::LABEL_NODE_REVISION: OLD});
        assert_eq!(revision(joined).as_deref(), Some(OLD));
    }

    /// Otherwise it would be left out, and its API server would soon be two minor releases behind the others.
    #[test]
    fn a_machine_that_registers_again_has_not_joined_with_a_release_that_it_does_not_run() {
        let revision = |labels: &[(&str, &str)], runs: Option<&str>| {
            let runs = runs.map(|runs| runs.parse().unwrap());
            let origin = Origin {
                runs,
                ..origin(0, true)
            };
            marked(labels, !labels.is_empty(), origin).0
        };
        assert_eq!(revision(&[], Some("v1.36.8")), None);
        let [old, new] = [OLD, NEW].map(|revision| Some(revision.to_owned()));
        assert_eq!(revision(&[], Some("v1.37.1")), new);
        assert_eq!(revision(&[], None), new, "it is still starting");
        let joined = |revision| [(CONTROL_PLANE, ""), (names::LABEL_NODE_REVISION, revision)];
        // It has booted from its old disk.
        assert_eq!(revision(&joined(NEW), Some("v1.36.8")), None);
        assert_eq!(revision(&joined(NEW), Some("v1.37.1")), new);
        assert_eq!(revision(&joined(OLD), Some("v1.36.8")), old);
    }
}
