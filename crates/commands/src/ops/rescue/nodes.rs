//! Tells Kubernetes which machines are gone. It would take five minutes to move their pods, and never move a StatefulSet's.

use std::time::Duration;

use k8s_openapi::api::core::v1::{Node, Pod, Taint};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use kube::{Api, Client, ResourceExt};
use seedbed_core::crd::{EtcdCluster, RestoreRole};
use seedbed_core::objects::names::{ANNOTATION_BACKUP_REQUESTED, ROLE_CONTROL_PLANE};
use serde_json::json;

use super::Rescue;
use super::journal::Approved;
use crate::ops::wait::{Wait, Waiter};
use crate::ops::{Result, operator};

/// Keys and effects.
type Taints = &'static [(&'static str, &'static str)];

const OUT_OF_SERVICE: Taints = &[("node.kubernetes.io/out-of-service", "NoExecute")];
/// The operator tolerates every `NoSchedule`, and could not start on such a Node to bring it back.
const REJOINING: Taints = &[
    ("seedbed.dev/rejoining", "NoSchedule"),
    ("seedbed.dev/rejoining", "PreferNoSchedule"),
];
/// The value of these taints, which tells them from those that a person has set.
const OURS: &str = "seedbed-restore";
/// Kubernetes deletes the pods of such a Node within 20 s.
const EVICTION: Duration = Duration::from_secs(60);

/// Taints the Nodes of the old members, deletes those of machines that were erased or replaced, and moves the operator to the
/// founder. No other kubelet of the control plane has an API server until the operator has brought its member back.
pub(super) async fn fence(rescue: &Rescue<'_>, approved: &Approved) -> Result<()> {
    let role = |name: &str| {
        approved
            .plan
            .machines
            .iter()
            .find(|row| row.name == name)
            .map(|row| row.role)
    };
    let elsewhere =
        ListParams::default().fields(&format!("spec.nodeName!={}", approved.founder()?.name));
    let fence = async |client: Client| {
        let api = Api::<Node>::all(client.clone());
        let servers = api
            .list_metadata(&ListParams::default().labels(ROLE_CONTROL_PLANE))
            .await?;
        let unlisted = servers
            .iter()
            .map(ResourceExt::name_any)
            .filter(|name| rescue.site.hosts.iter().all(|host| host.name != *name));
        let mut gone: Vec<String> = unlisted.collect();
        for machine in &rescue.survey.machines {
            let name = &machine.host.name;
            match role(name) {
                Some(RestoreRole::Off) => {
                    set_taints(&api, name, OUT_OF_SERVICE).await?;
                    set_unready(&api, name).await?;
                }
                Some(RestoreRole::Rejoins) => set_taints(&api, name, REJOINING).await?,
                None if machine.is_blank() => gone.push(name.clone()),
                // A backup may have been taken during an earlier rescue.
                _ => set_taints(&api, name, &[]).await?,
            }
        }
        for name in gone {
            if api.get_metadata_opt(&name).await?.is_some() {
                api.delete(&name, &DeleteParams::default()).await?;
            }
        }
        let pods = Api::<Pod>::namespaced(client, operator::NAMESPACE);
        pods.delete_collection(&DeleteParams::default().grace_period(0), &elsewhere)
            .await?;
        Ok(())
    };
    Ok(rescue.cluster.wait(rescue.site.name(), fence).await?)
}

/// Gives a Node these taints, in place of any others of ours.
async fn set_taints(api: &Api<Node>, name: &str, wanted: Taints) -> Result<(), Wait> {
    let Some(mut node) = api.get_opt(name).await? else {
        return Ok(());
    };
    let taints = node
        .spec
        .get_or_insert_default()
        .taints
        .get_or_insert_default();
    let before = taints.clone();
    taints.retain(|taint| taint.value.as_deref() != Some(OURS));
    if (taints.iter()).all(|taint| wanted.iter().all(|(key, _)| taint.key != *key)) {
        taints.extend(wanted.iter().map(|&(key, effect)| Taint {
            key: key.to_owned(),
            value: Some(OURS.to_owned()),
            effect: effect.to_owned(),
            time_added: None,
        }));
    }
    if *taints != before {
        api.replace(name, &PostParams::default(), &node).await?;
    }
    Ok(())
}

/// Out of service counts only on a Node that is not Ready.
async fn set_unready(api: &Api<Node>, name: &str) -> Result<(), Wait> {
    let unknown = json!({"type": "Ready", "status": "Unknown", "reason": "NodeStatusUnknown"});
    let patch = Patch::Strategic(json!({"status": {"conditions": [unknown]}}));
    if api.get_metadata_opt(name).await?.is_some() {
        api.patch_status(name, &PatchParams::default(), &patch)
            .await?;
    }
    Ok(())
}

/// Restarts the network plugin of the workers. They have missed what happened to Nodes, and one that hears of a new Node before
/// the end of an old one with the same range of pods deletes its route.
pub(super) async fn restart_network(rescue: &Rescue<'_>) -> Result<()> {
    let workers = rescue.survey.machines.iter().filter(|one| one.is_worker);
    for name in workers.map(|worker| &worker.host.name) {
        let there = format!("spec.nodeName={name},spec.hostNetwork=true");
        let restart = async |client: Client| {
            let (all, there) = (
                Api::<Pod>::all(client.clone()),
                ListParams::default().fields(&there),
            );
            for pod in all.list_metadata(&there).await? {
                if pod
                    .owner_references()
                    .iter()
                    .any(|owner| owner.kind == "DaemonSet")
                {
                    let api = Api::<Pod>::namespaced(
                        client.clone(),
                        &pod.namespace().unwrap_or_default(),
                    );
                    api.delete(&pod.name_any(), &DeleteParams::default())
                        .await?;
                }
            }
            Ok(())
        };
        rescue.cluster.wait(name, restart).await?;
    }
    Ok(())
}

/// Removes the taints, so that the machines are of use when they come back.
pub(super) async fn unfence(rescue: &Rescue<'_>, approved: &Approved) -> Result<()> {
    for row in &approved.plan.machines {
        let there = ListParams::default().fields(&format!("spec.nodeName={}", row.name));
        let are_gone = async || {
            let pods = Api::<Pod>::all(rescue.cluster.ready().await?)
                .list_metadata(&there)
                .await?;
            let is_going = pods
                .iter()
                .any(|pod| pod.metadata.deletion_timestamp.is_some());
            match is_going && row.role == RestoreRole::Off {
                true => Err(Wait::For("its pods to be deleted".to_owned())),
                false => Ok(()),
            }
        };
        if let Err(why) = Waiter::new(&rescue.site.context, &row.name, EVICTION)
            .hint("")
            .until(are_gone)
            .await
        {
            rescue
                .site
                .context
                .say(&row.name, &format!("warning: {why}"));
        }
        let untaint = async |client| set_taints(&Api::all(client), &row.name, &[]).await;
        rescue.cluster.wait(&row.name, untaint).await?;
    }
    // The operator's first backup has the taints.
    let request = Patch::Merge(
        json!({"metadata": {"annotations": {ANNOTATION_BACKUP_REQUESTED: approved.uid}}}),
    );
    let (name, namespace) = (rescue.site.name(), rescue.site.namespace());
    let back_up = async |client| {
        let api = Api::<EtcdCluster>::namespaced(client, namespace);
        Ok(api
            .patch_metadata(name, &PatchParams::default(), &request)
            .await
            .map(drop)?)
    };
    Ok(rescue.cluster.wait(name, back_up).await?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_operator_avoids_nodes_whose_kubelets_have_no_api_server() {
        let objects = operator::objects("clusters").unwrap();
        let deployment = objects.iter().find(|one| one["kind"] == "Deployment");
        let tolerations = &deployment.unwrap()["spec"]["template"]["spec"]["tolerations"];
        let is_tolerated = |key: &str, effect: &str| {
            let mut all = tolerations.as_array().unwrap().iter();
            all.any(|one| {
                one.get("key").is_none_or(|its| its == key)
                    && one.get("effect").is_none_or(|its| its == effect)
            })
        };
        for taints in [OUT_OF_SERVICE, REJOINING] {
            let repels = taints
                .iter()
                .any(|(key, effect)| !is_tolerated(key, effect));
            assert!(repels, "{taints:?}");
        }
    }
}
