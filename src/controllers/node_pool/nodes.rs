//! Reconciles the pool's Nodes: labels and taints them, and uncordons those that stay after all.

use k8s_openapi::api::core::v1::Node;
use kube::Client;
use seedbed_clients::kube_ext::events::EventSpec;
use seedbed_clients::workload;
use seedbed_clients::workload::{NodeMarks, NodeView};
use seedbed_core::conditions::EventReason;
use seedbed_core::crd::OnDrainTimeout;
use seedbed_core::domain::{NodeName, Worker};
use seedbed_core::objects::names;

use super::plan::{Facts, Published, joined_for, pool_of, revision_of};
use crate::context::Context;
use crate::node_steps::until_deadline;

/// The outcome for the pool's Nodes.
#[derive(Default)]
pub struct Outcome {
    /// What went wrong, for people.
    pub problems: Vec<String>,
}

pub async fn reconcile_nodes(
    client: &Client,
    published: &Published<'_>,
    context: &Context,
) -> Outcome {
    let (facts, members) = (published.facts, published.members);
    let mut outcome = Outcome::default();
    if facts.workload.has_unread_nodes {
        let unread = workload::unread_nodes(names::NODE_LABEL_POOL, &facts.pool.name);
        outcome.problems.push(unread);
    }
    let mut listed = facts.pool.listed().map(NodeName::as_str);
    if let Some(name) = listed.find(|name| facts.workload.unread.contains(*name)) {
        let text = format!(
            "Node {name} is too large to be read, and is neither labelled nor drained: delete it with \
             kubectl"
        );
        outcome.problems.push(text);
    }
    mark(client, published, &mut outcome, context).await;
    readmit(client, facts, &mut outcome, context).await;
    outcome.problems.extend(facts.workload.unanswered.clone());
    for (name, node) in &members.joined {
        if facts.is_left_drained(name, node)
            && let Err(error) = workload::undo_drain(client, node).await
        {
            outcome.problems.push(format!("Node {name}: {error}"));
        }
    }
    outcome
}

/// Deletes denied requests whose reason may be over, so that kubelets make new ones.
async fn readmit(client: &Client, facts: &Facts<'_>, outcome: &mut Outcome, context: &Context) {
    let refused = facts.workload.refused.iter();
    let deletions = refused.map(|request| async move {
        let deleted = workload::delete_request(client, request).await;
        let name = &request.name;
        let failed = deleted.err();
        failed.map(|error| format!("CertificateSigningRequest {name}: {error}"))
    });
    let failed = until_deadline(deletions.collect(), &context.clock).await;
    outcome.problems.extend(failed.into_iter().flatten());
}

/// Sets labels and taints through the API, because a kubelet may not set most of them itself.
async fn mark(
    client: &Client,
    published: &Published<'_>,
    outcome: &mut Outcome,
    context: &Context,
) {
    let (facts, members) = (published.facts, published.members);
    let mut marks = Vec::new();
    let mut seen = Vec::new();
    // Nodes that leave are labelled as well, because they are found again by that label.
    for (name, node) in members.joined.iter().chain(&members.leaving) {
        let Ok(parsed) = name.parse::<NodeName>() else {
            continue;
        };
        if members.leaving.contains_key(name) && pool_of(node).is_some() {
            continue;
        }
        marks.push(marks_of(published, parsed, node));
        seen.push(NodeView::from((*node).clone()));
    }
    let applied = workload::mark_nodes(client, &marks, &seen).await;
    if !applied.in_place || applied.written > 0 {
        let now = context.clock.monotonic();
        context.workloads.labelled(&facts.workload.uid, now);
    }
    if applied.in_place && applied.written > 0 {
        let object = &*facts.observed.object;
        for event in restored_marks(&marks, &seen) {
            context.events.publish(object, &event).await;
        }
    }
    let problems = applied.problems.into_iter();
    let texts = problems.map(|problem| format!("{}: {}", problem.object, problem.message));
    outcome.problems.extend(texts);
}

/// Events about what `kubectl label` or `kubectl taint` had changed. `before` has the Node of each of `marks`, in their order.
fn restored_marks(marks: &[NodeMarks], before: &[NodeView]) -> Vec<EventSpec> {
    let event = |reason: EventReason, field: &str, changed: fn(&NodeMarks, &NodeView) -> bool| {
        let pairs = marks.iter().zip(before);
        let restored = pairs.filter(|(marks, node)| changed(marks, node));
        let nodes: Vec<&str> = restored.map(|(_, node)| node.name.as_str()).collect();
        // The Nodes come last, because a long note is cut off.
        let note = format!(
            "Nodes got the {field} of the spec (to change or remove one, edit spec.{field} or \
             spec.machines[].{field}): {}",
            nodes.join(", ")
        );
        (!nodes.is_empty()).then(|| reason.event(note))
    };
    let taints = event(
        EventReason::TaintsRestored,
        "taints",
        NodeMarks::taints_were_changed,
    );
    let labels = event(
        EventReason::LabelsRestored,
        "labels",
        NodeMarks::labels_were_changed,
    );
    taints.into_iter().chain(labels).collect()
}

/// The desired labels and taints of a Node of the pool.
pub fn marks_of(published: &Published<'_>, name: NodeName, node: &Node) -> NodeMarks {
    let facts = published.facts;
    let worker = facts.pool.worker(name.as_str());
    let mut labels = worker.map(Worker::labels).unwrap_or_default();
    // The first one decides. The second one is for people, and the kubelet may change it.
    for label in [names::NODE_LABEL_POOL, names::LABEL_NODE_POOL] {
        labels.insert(label.to_owned(), facts.pool.name.clone());
    }
    // With these, the ControlPlane removes the Node once this pool is deleted.
    let timeout = facts.pool.drain_timeout.as_secs().to_string();
    labels.insert(names::NODE_LABEL_DRAIN_TIMEOUT.to_owned(), timeout);
    if facts.observed.object.spec.on_drain_timeout() == OnDrainTimeout::Delete {
        labels.insert(names::NODE_LABEL_DRAIN_DELETES.to_owned(), String::new());
    }
    if facts.pool.max_unavailable > 1 {
        let most = facts.pool.max_unavailable.to_string();
        labels.insert(names::NODE_LABEL_MAX_UNAVAILABLE.to_owned(), most);
    }
    if let Some(agent) = &facts.pool.cluster.agent {
        labels.insert(
            names::NODE_LABEL_AGENT_PORT.to_owned(),
            agent.port.to_string(),
        );
    }
    let uid = facts.workload.uid.clone();
    labels.insert(names::NODE_LABEL_CONTROL_PLANE.to_owned(), uid);
    // The Node keeps the revision that it joined with until its agent has found all files of a later one.
    let runs = published.machine(&name, Some(node)).revision();
    if let Some(revision) = runs.or(revision_of(node)) {
        let label = names::LABEL_NODE_REVISION.to_owned();
        labels.insert(label, revision.to_owned());
    }
    let cluster = &facts.pool.cluster;
    if let Some(version) = joined_for(node, &cluster.version.to_string()) {
        let label = names::LABEL_NODE_VERSION.to_owned();
        labels.insert(label, version.to_owned());
    }
    NodeMarks {
        node: name,
        labels,
        taints: worker
            .map(|worker| worker.taints.to_vec())
            .unwrap_or_default(),
        cri_socket: worker
            .and_then(|worker| workload::annotated_socket(cluster, &worker.cri_socket)),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// The events about a worker that should have the label `tier=web`. `ours` is the only label that is still ours.
    fn events(ours: Option<&str>, labels: &Value, taints: &Value) -> Vec<EventSpec> {
        let wanted = [("tier", "web"), (names::LABEL_NODE_POOL, "listed")];
        let wanted = wanted.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let marks = NodeMarks {
            node: "w-1".parse().unwrap(),
            labels: wanted.into(),
            taints: Vec::new(),
            cri_socket: None,
        };
        let node =
            json!({"metadata": {"name": "w-1", "labels": labels}, "spec": {"taints": taints}});
        let mut node = NodeView::from(serde_json::from_value::<Node>(node).unwrap());
        node.our_labels.extend(ours.map(str::to_owned));
        restored_marks(&[marks], &[node])
    }

    #[test]
    fn what_was_changed_by_hand_is_told_with_its_field() {
        let taints =
            json!([{"key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule"}]);
        let found = events(
            Some(names::LABEL_NODE_POOL),
            &json!({"tier": "db"}),
            &taints,
        );
        let reasons: Vec<&str> = found.iter().map(|event| event.reason).collect();
        assert_eq!(reasons, ["TaintsRestored", "LabelsRestored"]);
        let expected = "Nodes got the labels of the spec (to change or remove one, edit spec.labels or \
                        spec.machines[].labels): w-1";
        assert_eq!(found[1].note, expected);
    }

    #[test]
    fn new_nodes_and_labels_without_a_field_have_no_event() {
        assert!(events(None, &json!({}), &json!([])).is_empty());
        assert!(events(Some("tier"), &json!({"tier": "web"}), &json!([])).is_empty());
    }
}
