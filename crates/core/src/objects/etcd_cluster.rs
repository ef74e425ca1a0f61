//! Who owns an EtcdCluster: a ControlPlane, if it runs on the same machines, or nobody, if it has its own. One that was
//! orphaned by its ControlPlane is neither. Pure.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::{Resource, ResourceExt};

use crate::crd::EtcdCluster;
use crate::objects::owner::controller_of;
use crate::objects::{names, reclaim};

/// The ControlPlane that owns this cluster; `None` for one on machines of its own.
pub fn owner(cluster: &EtcdCluster) -> Option<&str> {
    owner_in(cluster.meta())
}

/// The same, from the cluster's metadata.
pub fn owner_in(cluster: &ObjectMeta) -> Option<&str> {
    let references = cluster.owner_references.as_ref()?;
    references
        .iter()
        .find(|owner| owner.controller == Some(true) && owner.kind == "ControlPlane")
        .map(|owner| owner.name.as_str())
}

/// What to do about a stacked cluster without an owner, as a restored seed or `--cascade=orphan` leaves it;
/// `None` for every other. It runs on the machines of a control plane, so it must not get its own machine configs.
///
/// No ControlPlane adopts it by its label unasked: its ledger and Secrets would be trusted by their labels, too, and anybody can
/// write those.
pub fn orphaned(cluster: &EtcdCluster) -> Option<String> {
    let name = cluster.name_any();
    let label = names::LABEL_CONTROL_PLANE;
    let is_stacked = cluster.labels().get(label) == Some(&name);
    (is_stacked && controller_of(&cluster.metadata).is_none()).then(|| {
        format!(
            "it has lost its owner, ControlPlane {name:?}, and nobody looks after the members. Create the ControlPlane again if it \
             is gone; {}",
            reclaim::ADVICE
        )
    })
}

/// Key of the label on everything that belongs to this cluster. Its value is the name of the cluster or its ControlPlane.
pub fn label(cluster: &EtcdCluster) -> &'static str {
    match owner(cluster) {
        Some(_) => names::LABEL_CONTROL_PLANE,
        None => names::LABEL_ETCD_CLUSTER,
    }
}

/// The UID of the object that controls the Secrets of the members: the ControlPlane of a stacked
/// cluster, else the cluster itself.
pub fn controller(cluster: &EtcdCluster) -> String {
    let owner = controller_of(&cluster.metadata).map(|owner| owner.uid.clone());
    owner.or_else(|| cluster.uid()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::minimal;

    #[test]
    fn only_a_stacked_cluster_without_an_owner_is_orphaned() {
        let is_orphaned = |labels: Value, owners: Value| {
            let metadata = json!({"name": "prod", "labels": labels, "ownerReferences": owners});
            orphaned(&minimal::etcd_cluster(json!({"metadata": metadata}))).is_some()
        };
        let stacked = json!({names::LABEL_CONTROL_PLANE: "prod"});
        let owner = json!([{"apiVersion": "seedbed.dev/v1alpha1", "kind": "ControlPlane",
            "name": "prod", "uid": "u", "controller": true}]);
        assert!(is_orphaned(stacked.clone(), json!([])));
        assert!(!is_orphaned(stacked, owner));
        assert!(!is_orphaned(json!({}), json!([])), "on machines of its own");
    }
}
