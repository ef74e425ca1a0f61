//! Uncordons the Nodes of control-plane machines once their kubelets have restarted, or they are to stay after all. A label on the
//! Node says that this is due, so it also happens if the status was lost.

use kube::Client;
use seedbed_clients::workload::{self, NodeView};
use seedbed_core::crd::ControlPlane;
use seedbed_core::objects::names;

/// Uncordons the Nodes that are no longer being drained. Returns what went wrong, for people.
pub async fn uncordon(object: &ControlPlane, client: &Client, nodes: &[NodeView]) -> Vec<String> {
    let mut problems = Vec::new();
    for name in left_cordoned(object, nodes) {
        let undone = async {
            match workload::node(client, name).await? {
                Some(node) => workload::undo_drain(client, &node).await,
                None => Ok(()),
            }
        };
        if let Err(error) = undone.await {
            problems.push(format!("Node {name}: {error}"));
        }
    }
    problems
}

/// Names of the Nodes that Seedbed has cordoned, except those of machines that are being changed or leave.
fn left_cordoned<'a>(object: &ControlPlane, nodes: &'a [NodeView]) -> Vec<&'a str> {
    let status = object.status.as_ref();
    let rollout = status.and_then(|status| status.rollout.as_ref());
    let changing = rollout.and_then(|rollout| rollout.machine.as_deref());
    let cordoned = nodes
        .iter()
        .filter(|node| node.labels.contains_key(names::NODE_LABEL_CORDONED));
    let names = cordoned.map(|node| node.name.as_str());
    let is_leaving = |name: &str| {
        let mut rows = status.into_iter().flat_map(|status| &status.out_of_service);
        rows.any(|row| row.name == name && row.stage.is_under_way())
    };
    names
        .filter(|name| Some(*name) != changing && !is_leaving(name))
        .collect()
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::Node;
    use serde_json::{Value, json};

    use super::*;
    use crate::minimal;

    /// An operator may die, or the status may be lost, while a Node is drained.
    #[test]
    fn only_the_machine_that_is_being_changed_stays_cordoned() {
        let node = |name: &str, label: &str| {
            let labels = json!({label: ""});
            let node = json!({"metadata": {"name": name, "labels": labels}});
            NodeView::from(serde_json::from_value::<Node>(node).unwrap())
        };
        let ours = names::NODE_LABEL_CORDONED;
        let nodes = [node("cp-1", ours), node("cp-2", ours), node("cp-3", "disk")];
        let left = |status: Value| {
            let object: ControlPlane = minimal::three_machines(json!({"status": status}));
            left_cordoned(&object, &nodes)
        };
        assert_eq!(left(json!(null)), ["cp-1", "cp-2"]);
        let rollout = json!({"phase": "Rolling", "machine": "cp-1", "step": "Drain"});
        assert_eq!(left(json!({"rollout": rollout})), ["cp-2"]);
        assert_eq!(
            left(json!({"rollout": {"phase": "Idle"}})),
            ["cp-1", "cp-2"]
        );
    }
}
