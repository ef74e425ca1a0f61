//! Sets up the machines that a running cluster waits for, until it is as its manifest says.

use std::collections::BTreeSet;
use std::error::Error;
use std::rc::Rc;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::apps::v1::DaemonSet;
use kube::{Api, Client, ResourceExt};
use seedbed_clients::workload::{self, CrowdedDns, restarts};
use seedbed_core::builtin;
use seedbed_core::conditions::{READY, STALLED, is_stalled_outside_rollout, is_true};
use seedbed_core::crd::{BuiltinName, ControlPlane, NodePool};
use seedbed_diagnosis::{is_script, pool_step};

use crate::deliver::{Delivery, Options, Target};
use crate::ops::cluster::Cluster;
use crate::ops::inventory::Inventory;
use crate::ops::manifest::Manifest;
use crate::ops::observe::probe;
use crate::ops::proof::Proof;
use crate::ops::site::Site;
use crate::ops::wait::{Wait, milestone, of_status};

/// How long after the start of CoreDNS a command waits for the operator to spread it. A budget or a pause may prevent that.
const SPREADING: SignedDuration = SignedDuration::from_mins(2);

/// `done` has the names of the machines that were just set up.
pub(crate) async fn complete(
    site: &Site,
    cluster: &Cluster<'_>,
    done: BTreeSet<String>,
    options: &Options,
) -> Result<(), Box<dyn Error>> {
    let proof = Proof::new(site, cluster);
    set_up(
        site,
        cluster,
        done,
        async |client| Box::pin(is_complete(client, site, &proof)).await,
        options,
    )
    .await
}

/// Sets up machines until the cluster `is_complete`. etcd takes one new member at a time, so there may be many rounds. Machines that
/// SSH does not reach are left out.
pub(crate) async fn set_up(
    site: &Site,
    cluster: &Cluster<'_>,
    mut done: BTreeSet<String>,
    is_complete: impl AsyncFn(Client) -> Result<(), Wait>,
    options: &Options,
) -> Result<(), Box<dyn Error>> {
    loop {
        let step = async |client: Client| {
            let targets = awaited(&client, site, &done).await?;
            if targets.is_empty() {
                is_complete(client).await?;
            }
            Ok(targets)
        };
        let mut targets = cluster.wait(&cluster.control_plane.name, step).await?;
        if targets.is_empty() {
            return Ok(());
        }
        done.extend(targets.iter().map(|target| target.host.name.clone()));
        site.keep_reachable(&mut targets, |target| &target.host)
            .await;
        Delivery::check(&site.ssh, &targets, options)
            .await?
            .run()
            .await?;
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
pub(crate) async fn awaited(
    client: &Client,
    site: &Site,
    done: &BTreeSet<String>,
) -> Result<Vec<Target>, Wait> {
    let (object, pools) = stored(client, &site.manifest).await?;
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
    for (inventory, missing) in &mut all {
        inventory.network = Rc::clone(&site.network);
        let hosts = inventory.hosts.iter();
        for host in hosts.filter(|host| missing.contains(&&host.name) && !done.contains(&host.name))
        {
            let target = inventory
                .target(&secrets, host)
                .await
                .map_err(Wait::Because)?;
            targets.extend(target.filter(|target| target.joined.is_none()));
        }
    }
    Ok(targets)
}

/// Waits until the control plane is ready, or lacks only dead servers. Those are left out.
fn servers_are_done(site: &Site, object: &ControlPlane, has_network: bool) -> Result<(), Wait> {
    of_status(object, |status| {
        let are_ready = !has_network || status.ready_replicas == status.replicas;
        if is_true(&status.conditions, READY) && are_ready {
            return Some(());
        }
        let dead = || {
            site.servers()
                .iter()
                .filter(|host| site.is_dead(host, object))
        };
        let serving = status.machines.iter().filter(|row| row.spare != Some(true));
        let mut others = serving.filter(|row| dead().all(|host| host.name != row.name));
        let is_short = i32::try_from(others.clone().count())
            .is_ok_and(|count| (1..object.spec.replicas).contains(&count));
        let are_done = is_short
            && dead().next().is_some()
            && others.all(|row| row.api_server_ready == Some(true))
            && !is_stalled_outside_rollout(&status.conditions);
        are_done.then(|| dead().for_each(|host| site.leave_out(host)))
    })
}

async fn is_complete(client: Client, site: &Site, proof: &Proof<'_>) -> Result<(), Wait> {
    let (object, pools) = stored(&client, &site.manifest).await?;
    let has_network = builtin::may_have_network(&object.spec);
    proof.operator_leads(&client, &object).await?;
    servers_are_done(site, &object, has_network)?;
    for pool in &pools {
        let status = pool.status.clone().unwrap_or_default();
        let lagging = status.machines.iter().filter(|row| {
            row.joined != Some(true) || (has_network && row.node_ready != Some(true))
        });
        let lagging: Vec<_> = site
            .hosts
            .iter()
            .filter(|host| lagging.clone().any(|row| row.name == host.name))
            .collect();
        site.ssh.connect_all(lagging.iter().copied()).await;
        let are_done = match lagging.is_empty() {
            true => !has_network && !status.machines.is_empty(),
            false => lagging.iter().all(|host| site.is_away(host)),
        };
        let is_seen = status.observed_generation == pool.metadata.generation;
        if !(is_seen && (are_done || is_true(&status.conditions, READY))) {
            let ready = status.conditions.iter().find(|one| one.type_ == READY);
            let text = format!(
                "NodePool {}: {}",
                pool.name_any(),
                ready.map_or("", |it| &it.message)
            );
            return Err(match is_true(&status.conditions, STALLED) {
                true => Wait::Blocked(text),
                false => Wait::Because(pool_step(pool).unwrap_or(text)),
            }
            .at(milestone(pool)));
        }
        lagging
            .iter()
            .filter(|host| site.is_away(host))
            .for_each(|host| site.leave_out(host));
    }
    if builtin::has(&object.spec, BuiltinName::Flannel) {
        flannel_is_rolled_out(&client, &object).await?;
    }
    if has_network && object.spec.core_dns.as_ref().and_then(|dns| dns.disabled) != Some(true) {
        dns_is_ready(&client, &object, site.context.clock.now()).await?;
    }
    proof.serves(&client, &object, &pools, has_network).await
}

/// Nodes stay Ready when a new version of Flannel fails, so nothing else would notice.
async fn flannel_is_rolled_out(client: &Client, object: &ControlPlane) -> Result<(), Wait> {
    let name = BuiltinName::Flannel.as_str();
    let sets = Api::<DaemonSet>::namespaced(client.clone(), builtin::NAMESPACE);
    let Some(set) = sets.get_opt(name).await? else {
        return Ok(());
    };
    let status = set.status.clone().unwrap_or_default();
    let (updated, all) = (
        status.updated_number_scheduled.unwrap_or(0),
        status.desired_number_scheduled,
    );
    if restarts::is_rolled_out(&set) && status.number_ready >= all {
        return Ok(());
    }
    // Kubernetes pauses the update while a Node is down.
    let nodes = probe::nodes(client).await.unwrap_or_default();
    if nodes.values().any(|node| node.unready.is_some()) {
        return Ok(());
    }
    let mut failing = object.status.iter().flat_map(|it| &it.failing_pods);
    // Without an update, a pod has probably crashed while the API was down, and recovers.
    let wait = match failing.find(|pod| updated < all && pod.name.starts_with(name)) {
        Some(pod) => Wait::Blocked(format!(
            "Flannel on {} {}; solve that, or go back to the previous version in spec.addons",
            pod.node, pod.message
        )),
        None if updated >= all => Wait::For("Flannel to start".to_owned()),
        None => Wait::For(format!(
            "Flannel; {updated} of {all} Nodes have its new pod"
        )),
    };
    Err(wait.at(updated))
}

/// CoreDNS gets ready only once the network plugin and kube-proxy work, so this also tests those.
async fn dns_is_ready(client: &Client, object: &ControlPlane, now: Timestamp) -> Result<(), Wait> {
    let deployment = workload::core_dns(client).await.ok().flatten();
    if deployment.and_then(|found| found.status?.ready_replicas) < Some(1) {
        return Err(Wait::For("CoreDNS".to_owned()));
    }
    let crowded = CrowdedDns::find(client)
        .await
        .ok()
        .flatten()
        .filter(|it| it.is_newer_than(&object.metadata));
    match crowded.and_then(|crowded| crowded.pod.creation_timestamp()) {
        Some(made) if now < made.0 + SPREADING => {
            Err(Wait::For("CoreDNS to run on two machines".to_owned()))
        }
        _ => Ok(()),
    }
}
