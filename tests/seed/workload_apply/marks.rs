//! Nodes of control-plane machines get labels and taints, which follow the spec.

use std::collections::BTreeMap;

use crate::fixture::taint;
use k8s_openapi::api::core::v1::Node;
use kube::api::{DeleteParams, PostParams};
use kube::{Api, Client};
use seedbed::domain::{ControlPlane, NodeName};
use seedbed::workload::{Applied, NodeView, mark_nodes, node_marks, nodes};
use serde_json::json;

use super::{assert_settled, of_the_seed, writes};

const CONTROL_PLANE: &str = "node-role.kubernetes.io/control-plane";

async fn mark(client: &Client, control_plane: &ControlPlane) -> Applied {
    let seen = nodes(client, &names(control_plane)).await.unwrap();
    mark_nodes(client, &node_marks(control_plane), &seen).await
}

fn names(control_plane: &ControlPlane) -> Vec<NodeName> {
    let machines = control_plane.machines.iter();
    machines.map(|machine| machine.name.clone()).collect()
}

async fn first_node(client: &Client) -> NodeView {
    let names = names(&of_the_seed());
    nodes(client, &names).await.unwrap().remove(0)
}

fn taint_keys(node: &NodeView) -> Vec<&str> {
    let taints = node.taints.iter();
    taints.map(|taint| taint.key.as_str()).collect()
}

fn with_a_label() -> ControlPlane {
    let mut control_plane = of_the_seed();
    let label = ("rack".to_owned(), "a".to_owned());
    control_plane.machines[0].labels = BTreeMap::from([label]);
    control_plane
}

pub(super) async fn nodes_are_marked(client: &Client) {
    let control_plane = with_a_label();
    let applied = mark(client, &control_plane).await;
    assert_eq!((applied.written, applied.in_place), (0, false));
    assert!(applied.problems.is_empty(), "no node yet is no problem");

    let api: Api<Node> = Api::all(client.clone());
    for name in names(&control_plane) {
        let node = json!({
            "metadata": {
                "name": name.as_str(),
                "labels": {"kubernetes.io/hostname": name.as_str()},
            },
            "spec": {"taints": [taint("node.kubernetes.io/not-ready", "NoSchedule")]},
        });
        let node: Node = serde_json::from_value(node).unwrap();
        api.create(&PostParams::default(), &node).await.unwrap();
    }
    let applied = mark(client, &control_plane).await;
    assert!(applied.in_place, "{applied:?}");
    let requests = writes(client).await;
    assert_settled(&mark(client, &control_plane).await);
    assert_eq!(writes(client).await, requests);

    let marked = first_node(client).await;
    let labels: Vec<&str> = marked.labels.keys().map(String::as_str).collect();
    assert_eq!(
        labels,
        [
            "kubernetes.io/hostname",
            CONTROL_PLANE,
            "node.kubernetes.io/exclude-from-external-load-balancers",
            "rack"
        ]
    );
    let keys = taint_keys(&marked);
    assert!(keys.contains(&CONTROL_PLANE), "{keys:?}");
    assert!(keys.contains(&"node.kubernetes.io/not-ready"), "{keys:?}");
}

pub(super) async fn marks_follow_the_spec(client: &Client) {
    let mut control_plane = of_the_seed();
    control_plane.machines[0].taints.clear();
    let applied = mark(client, &control_plane).await;
    assert_eq!(
        (applied.written, applied.in_place),
        (2, true),
        "{applied:?}"
    );
    let node = first_node(client).await;
    assert!(!node.labels.contains_key("rack"));
    let keys = taint_keys(&node);
    assert!(!keys.contains(&CONTROL_PLANE), "{keys:?}");
    assert!(keys.contains(&"node.kubernetes.io/not-ready"), "{keys:?}");

    control_plane.machines[0].taints = vec![taint("dedicated", "NoSchedule")];
    let outdated = nodes(client, &names(&control_plane)).await.unwrap();
    assert!(mark(client, &control_plane).await.in_place);
    assert!(taint_keys(&first_node(client).await).contains(&"dedicated"));
    let late = mark_nodes(client, &node_marks(&control_plane), &outdated).await;
    assert!(late.problems[0].message.ends_with("; retrying"), "{late:?}");
    control_plane.machines[0].taints.clear();
    assert!(mark(client, &control_plane).await.in_place);
    let without = first_node(client).await;
    assert_eq!((without.taints, without.labels), (node.taints, node.labels));

    // Marking a Node that was deleted meanwhile does not create it again.
    let seen = nodes(client, &names(&control_plane)).await.unwrap();
    let api: Api<Node> = Api::all(client.clone());
    api.delete("cp-1", &DeleteParams::default()).await.unwrap();
    let mut marks = node_marks(&with_a_label());
    marks[0].taints.clear();
    let applied = mark_nodes(client, &marks, &seen).await;
    assert_eq!(applied.problems.len(), 1, "{applied:?}");
    assert_eq!(api.get_opt("cp-1").await.unwrap(), None);
}
