//! Whether DNS depends on one machine. CoreDNS's pods all go to the first Node that is Ready, and nothing in Kubernetes moves them.

use k8s_openapi::api::core::v1::{Node, Pod, PodSpec, Taint, Toleration};
use kube::api::{EvictParams, ListParams, ObjectMeta};
use kube::{Api, Client, ResourceExt};
use seedbed_core::bounds::Bound;

use super::client::CALL_DEADLINE;
use super::is_node_ready;
use super::pages::pages;
use super::system_pods::name;
use crate::kube_ext::call::{CallError, within};

/// So many pods are not all on one Node by accident.
const MOST: usize = 8;

/// All pods of CoreDNS are on one Node, and another Node could take one.
#[doc(hidden)]
pub struct CrowdedDns {
    pub node: String,
    /// The one that is missed least.
    pub pod: Pod,
}

impl CrowdedDns {
    pub async fn find(client: &Client) -> Result<Option<Self>, CallError> {
        let which = ListParams::default()
            .labels("k8s-app=kube-dns")
            .fields("status.phase!=Failed,status.phase!=Succeeded");
        let staying = |pod: Pod| pod.metadata.deletion_timestamp.is_none().then_some(pod);
        let (pods, are_all) = pages(&pods(client), &which, MOST, Bound::KeptBytes, staying).await?;
        let Some(crowded) = Self::of(pods).filter(|_| are_all) else {
            return Ok(None);
        };
        let other = |node: Node| crowded.could_go_to(&node).then_some(());
        let (others, _) = pages(
            &Api::all(client.clone()),
            &ListParams::default(),
            1,
            Bound::KeptBytes,
            other,
        )
        .await?;
        Ok((!others.is_empty()).then_some(crowded))
    }

    fn of(pods: Vec<Pod>) -> Option<Self> {
        let node_of = |pod: &Pod| name(pod.spec.as_ref()?.node_name.as_deref()?);
        let node = node_of(pods.get(1)?)?;
        if pods.iter().any(|pod| node_of(pod).as_ref() != Some(&node)) {
            return None;
        }
        let is_ready = |pod: &Pod| {
            let mut conditions = pod
                .status
                .iter()
                .flat_map(|status| status.conditions.iter().flatten());
            conditions.any(|one| one.type_ == "Ready" && one.status == "True")
        };
        let pod = pods
            .into_iter()
            .max_by_key(|pod| (!is_ready(pod), pod.creation_timestamp()))?;
        name(&pod.name_any())?;
        Some(Self { node, pod })
    }

    fn could_go_to(&self, node: &Node) -> bool {
        let (pod, spec) = (
            self.pod.spec.clone().unwrap_or_default(),
            node.spec.clone().unwrap_or_default(),
        );
        // Whoever has pinned it wants it there.
        let affinity = pod
            .affinity
            .as_ref()
            .and_then(|affinity| affinity.node_affinity.as_ref());
        let is_pinned = affinity.is_some_and(|it| {
            it.required_during_scheduling_ignored_during_execution
                .is_some()
        });
        node.name_any() != self.node
            && is_node_ready(node)
            && spec.unschedulable != Some(true)
            && !is_pinned
            && pod
                .node_selector
                .iter()
                .flatten()
                .all(|(key, value)| node.labels().get(key) == Some(value))
            && spec
                .taints
                .iter()
                .flatten()
                .all(|taint| tolerates(&pod, taint))
    }

    /// Whether the pod may be evicted for this object. Adopting or moving a cluster restarts nothing.
    pub fn is_newer_than(&self, object: &ObjectMeta) -> bool {
        self.pod.metadata.creation_timestamp >= object.creation_timestamp
    }

    /// kubeadm's Deployment prefers another Node for the pod that follows.
    pub async fn evict(&self, client: &Client) -> Result<(), CallError> {
        within(
            CALL_DEADLINE,
            pods(client).evict(&self.pod.name_any(), &EvictParams::default()),
        )
        .await
        .map(drop)
    }
}

fn pods(client: &Client) -> Api<Pod> {
    Api::namespaced(client.clone(), "kube-system")
}

fn tolerates(pod: &PodSpec, taint: &Taint) -> bool {
    let matches = |one: &Toleration| {
        one.key.iter().all(|key| *key == taint.key)
            && one.effect.iter().all(|effect| *effect == taint.effect)
            && (one.operator.as_deref() == Some("Exists") || one.value == taint.value)
    };
    taint.effect == "PreferNoSchedule" || pod.tolerations.iter().flatten().any(matches)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    fn pod(name: &str, node: &str, ready: &str, second: u8) -> Pod {
        let tolerations =
            json!([{"key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule"}]);
        from_value(json!({
            "metadata": {"name": name, "creationTimestamp": format!("2027-01-01T00:00:0{second}Z")},
            "spec": {"nodeName": node, "containers": [], "tolerations": tolerations},
            "status": {"conditions": [{"type": "Ready", "status": ready}]},
        }))
        .unwrap()
    }

    #[test]
    fn the_last_ready_pod_is_never_the_one_to_go() {
        let chosen =
            |pods: &[Pod]| CrowdedDns::of(pods.to_vec()).map(|crowded| crowded.pod.name_any());
        let [old, new] = [pod("old", "a", "True", 1), pod("new", "a", "True", 2)];
        assert_eq!(chosen(&[old.clone(), new.clone()]).unwrap(), "new");
        assert_eq!(
            chosen(&[pod("old", "a", "False", 1), new.clone()]).unwrap(),
            "old"
        );
        assert_eq!(chosen(&[new]), None);
        assert_eq!(chosen(&[old, pod("new", "b", "True", 2)]), None);
    }

    #[test]
    fn a_pod_only_goes_if_another_node_would_take_it_and_it_is_not_from_before_an_adoption() {
        let crowded =
            CrowdedDns::of(vec![pod("old", "a", "True", 1), pod("new", "a", "True", 2)]).unwrap();
        let takes = |name: &str, spec: Value| {
            let status = json!({"conditions": [{"type": "Ready", "status": "True"}]});
            crowded.could_go_to(
                &from_value(json!({"metadata": {"name": name}, "spec": spec, "status": status}))
                    .unwrap(),
            )
        };
        let tainted = |key: &str| json!({"taints": [{"key": key, "effect": "NoSchedule"}]});
        assert!(takes("b", tainted("node-role.kubernetes.io/control-plane")));
        assert!(
            !takes("a", json!({}))
                && !takes("b", tainted("gpu"))
                && !takes("b", json!({"unschedulable": true}))
        );
        assert!(
            crowded.is_newer_than(&pod("", "", "", 2).metadata)
                && !crowded.is_newer_than(&pod("", "", "", 3).metadata)
        );
    }
}
