//! Has default backups encrypted for the delivery's SSH key, which outlives the seed.

use std::path::Path;

use kube::api::{Patch, PatchParams};
use kube::{Api, Client, ResourceExt};
use seedbed_clients::backup::Identities;
use seedbed_core::crd::EtcdCluster;
use seedbed_core::objects::backup_keys::OF_DELIVERY;
use serde_json::json;

use crate::ops::{Result, identity, reason};

/// Names the public half of `ssh_key` on each of the `clusters` whose backups have no recipients. The file is read each time,
/// because its Secret may change.
pub(super) async fn offer(client: &Client, clusters: &[EtcdCluster], ssh_key: &Path) -> Result<()> {
    let has_default_recipients = |cluster: &&EtcdCluster| {
        let backups = cluster.spec.backups();
        backups.is_some_and(|backups| backups.recipients.is_empty())
    };
    let clusters = Vec::from_iter(clusters.iter().filter(has_default_recipients));
    if clusters.is_empty() {
        return Ok(());
    }
    let key = identity::text(ssh_key)
        .map_err(|error| format!("the delivery's key will not open backups: {error}"))?;
    let key = Identities::parse(&key)?;
    let patch = Patch::Merge(json!({"metadata": {"annotations": {OF_DELIVERY: key.recipient()}}}));
    for cluster in clusters {
        if cluster.annotations().get(OF_DELIVERY).map(String::as_str) != Some(key.recipient()) {
            let namespace = cluster.namespace().unwrap_or_default();
            let api = Api::<EtcdCluster>::namespaced(client.clone(), &namespace);
            api.patch_metadata(&cluster.name_any(), &PatchParams::default(), &patch)
                .await
                .map_err(|error| reason(&error))?;
        }
    }
    Ok(())
}
