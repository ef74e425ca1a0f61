//! Sets up the machines that a running cluster waits for, until it is as its manifest says.

use std::collections::BTreeSet;
use std::error::Error;

use kube::{Api, Client, ResourceExt};

use super::cluster::{Cluster, Wait};
use crate::cli::inventory::Inventory;
use crate::cli::manifest::Manifest;
use crate::conditions::{READY, STALLED, is_true};
use crate::crd::{ControlPlane, ControlPlaneStatus, MachineConfig, MachineConfigFormat, NodePool};
use crate::deliver::{Delivery, Options, Ssh, Target};
use crate::workload;

/// `done` has the names of the machines that were just set up. etcd takes one new member at a time, so there may be many rounds.
pub(super) async fn complete(
    cluster: &Cluster<'_>,
    manifest: &Manifest,
    mut done: BTreeSet<String>,
    ssh: &Ssh,
    options: &Options,
) -> Result<(), Box<dyn Error>> {
    loop {
        let step = async |client| awaited(client, manifest, &done).await;
        let mut targets = cluster.wait(&cluster.control_plane.name, step).await?;
        if targets.is_empty() {
            return Ok(());
        }
        for target in &mut targets {
            target.uses_vxlan = super::uses_vxlan(manifest);
        }
        Delivery::check(ssh, &targets, options).await?.run().await?;
        done.extend(targets.into_iter().map(|target| target.host.name));
    }
}

/// The machines to set up now; none once the cluster is complete. Those that have joined may be away, and are left alone.
async fn awaited(
    client: Client,
    manifest: &Manifest,
    done: &BTreeSet<String>,
) -> Result<Vec<Target>, Wait> {
    let given = &manifest.control_planes[0];
    let namespace = given.namespace().unwrap_or_default();
    let api = Api::<ControlPlane>::namespaced(client.clone(), &namespace);
    let object = api.get(&given.name_any()).await?;
    // Without an addon, nothing in the manifest would make Nodes Ready.
    let has_network = object.spec.addons.iter().flatten().next().is_some();
    let mut complete = of_status(&object, |status| {
        let are_ready = !has_network || status.ready_replicas == status.replicas;
        (is_true(&status.conditions, READY) && are_ready).then_some(())
    });
    let rows = object.status.iter().flat_map(|status| &status.machines);
    let missing = rows.filter(|row| row.kubelet_version.is_none());
    let missing: Vec<String> = missing.map(|row| row.name.clone()).collect();
    let mut all = vec![(Inventory::of_control_plane(&object), missing)];
    let is_ours = |pool: &&NodePool| {
        is_script(pool.spec.machine_config.as_ref()) && pool.spec.machines.is_some()
    };
    for given in manifest.node_pools.iter().filter(is_ours) {
        let api = Api::<NodePool>::namespaced(client.clone(), &namespace);
        let pool = api.get(&given.name_any()).await?;
        let status = pool.status.clone().unwrap_or_default();
        let missing = status
            .machines
            .iter()
            .filter(|row| row.joined != Some(true));
        let missing: Vec<String> = missing.map(|row| row.name.clone()).collect();
        let have_joined = !has_network && missing.is_empty() && !status.machines.is_empty();
        let is_seen = status.observed_generation == pool.metadata.generation;
        if !(is_seen && (have_joined || is_true(&status.conditions, READY))) {
            let ready = status.conditions.iter().find(|one| one.type_ == READY);
            let text = format!(
                "NodePool {}: {}",
                pool.name_any(),
                ready.map_or("", |it| &it.message)
            );
            complete = complete.and(Err(match is_true(&status.conditions, STALLED) {
                true => Wait::InVain(text),
                false => Wait::For(text),
            }));
        }
        all.push((Inventory::of_pool(&pool, Some(&object)), missing));
    }
    let dns = object.spec.core_dns.as_ref();
    if complete.is_ok() && has_network && dns.and_then(|dns| dns.disabled) != Some(true) {
        complete = dns_is_ready(&client).await;
    }
    let (secrets, mut targets) = (Api::namespaced(client, &namespace), Vec::new());
    for (inventory, missing) in &all {
        let hosts = inventory.hosts.iter();
        for host in hosts.filter(|host| missing.contains(&host.name) && !done.contains(&host.name))
        {
            let target = inventory.target(&secrets, host).await.map_err(Wait::For)?;
            targets.extend(target.filter(|target| target.joined.is_none()));
        }
    }
    match targets.is_empty() {
        true => complete.map(|()| targets),
        false => Ok(targets),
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

pub(super) fn is_script(config: Option<&MachineConfig>) -> bool {
    config.and_then(|config| config.format) == Some(MachineConfigFormat::Script)
}

/// What `wanted` finds in the status that the operator has written for the present spec.
pub(super) fn of_status<T>(
    object: &ControlPlane,
    wanted: impl Fn(&ControlPlaneStatus) -> Option<T>,
) -> Result<T, Wait> {
    let status = object.status.as_ref();
    let status = status.filter(|status| status.observed_generation == object.metadata.generation);
    let status = status.ok_or_else(|| Wait::For("the operator".to_owned()))?;
    let ready = status.conditions.iter().find(|one| one.type_ == READY);
    let message = ready
        .map(|ready| ready.message.clone())
        .filter(|text| !text.is_empty());
    let message = message.unwrap_or_else(|| "its Nodes to become Ready".to_owned());
    wanted(status).ok_or_else(|| match is_true(&status.conditions, STALLED) {
        true => Wait::InVain(message),
        false => Wait::For(message),
    })
}
