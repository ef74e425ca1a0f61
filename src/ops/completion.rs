//! Sets up the machines that a running cluster waits for, until it is as its manifest says.

use std::collections::BTreeSet;
use std::error::Error;

use kube::{Api, Client, ResourceExt};

use crate::conditions::{READY, STALLED, is_true};
use crate::crd::{ControlPlane, MachineConfig, MachineConfigFormat, NodePool};
use crate::deliver::{Delivery, Options, Ssh, Target};
use crate::ops::cluster::Cluster;
use crate::ops::inventory::Inventory;
use crate::ops::manifest::Manifest;
use crate::ops::wait::{Wait, of_status};
use crate::workload;

/// `done` has the names of the machines that were just set up.
pub(crate) async fn complete(
    cluster: &Cluster<'_>,
    manifest: &Manifest,
    done: BTreeSet<String>,
    ssh: &Ssh,
    options: &Options,
) -> Result<(), Box<dyn Error>> {
    let is_complete = async |client| is_complete(client, manifest).await;
    set_up((cluster, manifest), done, is_complete, ssh, options).await
}

/// Sets up machines until the cluster `is_complete`. etcd takes one new member at a time, so there may be many rounds.
pub(crate) async fn set_up(
    (cluster, manifest): (&Cluster<'_>, &Manifest),
    mut done: BTreeSet<String>,
    is_complete: impl AsyncFn(Client) -> Result<(), Wait>,
    ssh: &Ssh,
    options: &Options,
) -> Result<(), Box<dyn Error>> {
    loop {
        let step = async |client: Client| {
            let targets = awaited(&client, manifest, &done).await?;
            if targets.is_empty() {
                is_complete(client).await?;
            }
            Ok(targets)
        };
        let mut targets = cluster.wait(&cluster.control_plane.name, step).await?;
        if targets.is_empty() {
            return Ok(());
        }
        for target in &mut targets {
            target.uses_vxlan = manifest.uses_vxlan();
        }
        Delivery::check(ssh, &targets, options).await?.run().await?;
        done.extend(targets.into_iter().map(|target| target.host.name));
    }
}

/// The ControlPlane of a manifest as it is stored, and those of its pools that are set up from here.
async fn stored(
    client: &Client,
    manifest: &Manifest,
) -> Result<(ControlPlane, Vec<NodePool>), Wait> {
    let namespace = manifest.namespace().unwrap_or_default();
    let api = Api::<ControlPlane>::namespaced(client.clone(), &namespace);
    let (object, mut pools) = (
        api.get(&manifest.control_planes[0].name_any()).await?,
        Vec::new(),
    );
    let is_ours = |pool: &&NodePool| {
        is_script(pool.spec.machine_config.as_ref()) && pool.spec.machines.is_some()
    };
    for given in manifest.node_pools.iter().filter(is_ours) {
        let api = Api::<NodePool>::namespaced(client.clone(), &namespace);
        pools.extend(api.get_opt(&given.name_any()).await?);
    }
    Ok((object, pools))
}

/// The machines to set up now. Those that have joined may be away, and are left alone.
async fn awaited(
    client: &Client,
    manifest: &Manifest,
    done: &BTreeSet<String>,
) -> Result<Vec<Target>, Wait> {
    let (object, pools) = stored(client, manifest).await?;
    let rows = object.status.iter().flat_map(|status| &status.machines);
    let missing: Vec<_> = rows
        .filter(|row| row.kubelet_version.is_none())
        .map(|row| &row.name)
        .collect();
    let mut all = vec![(Inventory::of_control_plane(&object), missing)];
    for pool in &pools {
        let rows = pool.status.iter().flat_map(|status| &status.machines);
        let missing = rows
            .filter(|row| row.joined != Some(true))
            .map(|row| &row.name);
        all.push((Inventory::of_pool(pool, Some(&object)), missing.collect()));
    }
    let secrets = Api::namespaced(client.clone(), &object.namespace().unwrap_or_default());
    let mut targets = Vec::new();
    for (inventory, missing) in &all {
        let hosts = inventory.hosts.iter();
        for host in hosts.filter(|host| missing.contains(&&host.name) && !done.contains(&host.name))
        {
            let target = inventory.target(&secrets, host).await.map_err(Wait::For)?;
            targets.extend(target.filter(|target| target.joined.is_none()));
        }
    }
    Ok(targets)
}

async fn is_complete(client: Client, manifest: &Manifest) -> Result<(), Wait> {
    let (object, pools) = stored(&client, manifest).await?;
    // Without an addon, nothing in the manifest would make Nodes Ready.
    let has_network = object.spec.addons.iter().flatten().next().is_some();
    of_status(&object, |status| {
        let are_ready = !has_network || status.ready_replicas == status.replicas;
        (is_true(&status.conditions, READY) && are_ready).then_some(())
    })?;
    for pool in pools {
        let status = pool.status.clone().unwrap_or_default();
        let have_joined = !has_network
            && !status.machines.is_empty()
            && status.machines.iter().all(|row| row.joined == Some(true));
        let is_seen = status.observed_generation == pool.metadata.generation;
        if !(is_seen && (have_joined || is_true(&status.conditions, READY))) {
            let ready = status.conditions.iter().find(|one| one.type_ == READY);
            let text = format!(
                "NodePool {}: {}",
                pool.name_any(),
                ready.map_or("", |it| &it.message)
            );
            return Err(match is_true(&status.conditions, STALLED) {
                true => Wait::Blocked(text),
                false => Wait::For(text),
            });
        }
    }
    match has_network && object.spec.core_dns.and_then(|dns| dns.disabled) != Some(true) {
        true => dns_is_ready(&client).await,
        false => Ok(()),
    }
}

/// CoreDNS gets ready only once the network plugin and kube-proxy work, so this also tests those.
async fn dns_is_ready(client: &Client) -> Result<(), Wait> {
    let deployment = workload::core_dns(client).await.ok().flatten();
    match deployment.and_then(|found| found.status?.ready_replicas) {
        Some(1..) => Ok(()),
        _ => Err(Wait::For("CoreDNS".to_owned())),
    }
}

pub(crate) fn is_script(config: Option<&MachineConfig>) -> bool {
    config.and_then(|config| config.format) == Some(MachineConfigFormat::Script)
}
