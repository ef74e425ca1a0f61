//! Marks what runs already, so that the operator leaves it alone.

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::DaemonSet;
use k8s_openapi::api::core::v1::Node;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;
use kube::api::{Patch, PatchParams};
use kube::{Api, ResourceExt};
use seedbed_clients::workload::{FIELD_MANAGER, NodeMarks, node_marks, running_config};
use seedbed_core::objects::names;
use serde_json::json;

use super::Result;
use super::api::Workload;
use super::review::Review;

/// Labels the Nodes as if the operator had marked them before. It would take them for new ones, and bring back what people and
/// network plugins have removed: the exclusion from load balancers, and taints that evict pods.
pub(super) async fn nodes(workload: &Workload, review: &Review) -> Result<()> {
    let workers = review.objects.node_pools.iter().flat_map(|pool| {
        pool.listed().filter_map(|name| {
            Some(NodeMarks {
                node: name.clone(),
                labels: BTreeMap::new(),
                taints: pool.worker(name.as_str())?.taints.to_vec(),
                cri_socket: None,
            })
        })
    });
    let api = Api::<Node>::all(workload.client.clone());
    let params = PatchParams::apply(FIELD_MANAGER).force();
    for marks in node_marks(review.control_plane())
        .into_iter()
        .chain(workers)
    {
        let of_new = marks.change(&Node::default().into()).labels;
        let (name, mut labels) = (marks.node.as_str(), of_new.unwrap_or_default());
        labels.retain(|label, _| {
            label == names::ROLE_CONTROL_PLANE || label.starts_with(names::NODE_LABEL_TAINT)
        });
        let is_ours = |it: &ManagedFieldsEntry| it.manager.as_deref() == Some(FIELD_MANAGER);
        if !labels.is_empty()
            && !api
                .get_metadata(name)
                .await?
                .managed_fields()
                .iter()
                .any(is_ours)
        {
            let node = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "labels": labels}});
            api.patch_metadata(name, &params, &Patch::Apply(node))
                .await?;
        }
    }
    Ok(())
}

/// Notes that kube-proxy runs with the configuration of the manifest, or the operator would restart it.
pub(super) async fn kube_proxy(workload: &Workload, review: &Review) -> Result<()> {
    let api = Api::<DaemonSet>::namespaced(workload.client.clone(), "kube-system");
    for desired in &review.rendered[0].workload_objects {
        if let Some(patch) = running_config(&desired.object) {
            api.patch_metadata(
                desired.name(),
                &PatchParams::default(),
                &Patch::Merge(patch),
            )
            .await?;
        }
    }
    Ok(())
}
