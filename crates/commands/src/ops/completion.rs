//! Sets up the machines that a running cluster waits for, until it is as its manifest says.

use std::collections::BTreeSet;
use std::error::Error;
use std::rc::Rc;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::apps::v1::DaemonSet;
use kube::{Api, Client, ResourceExt};
use seedbed_clients::workload::{self, CrowdedDns, restarts};
use seedbed_core::builtin;
use seedbed_core::conditions::{READY, STALLED, is_true};
use seedbed_core::crd::{BuiltinName, ControlPlane, NodePool};
use seedbed_diagnosis::control_plane::Report;
use seedbed_diagnosis::probes::Operator;
use seedbed_diagnosis::{Cause, Finding, Machine, Obstacle, is_script, pool_step};

use crate::deliver::{Delivery, Host, Options, Target};
use crate::ops::cluster::Cluster;
use crate::ops::inventory::Inventory;
use crate::ops::manifest::Manifest;
use crate::ops::observe::{Observed, Reader, probe};
use crate::ops::relay;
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
    set_up(
        site,
        cluster,
        done,
        async |client| Box::pin(is_complete(client, site, cluster)).await,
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

/// The pools of a manifest that are set up from here.
fn own_pools(manifest: &Manifest) -> impl Iterator<Item = &NodePool> {
    let pools = manifest.node_pools.iter();
    pools
        .filter(|pool| is_script(pool.spec.machine_config.as_ref()) && pool.spec.machines.is_some())
}

/// The ControlPlane of a manifest and its own pools, as they are stored.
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
    for given in own_pools(manifest) {
        let api = Api::<NodePool>::namespaced(client.clone(), &namespace);
        let found = api.get_opt(&given.name_any()).await?;
        pools.extend(found.map(|pool| pool.following(&object.spec)));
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

/// Waits until no finding blocks, and the addons have arrived. Machines that are away, and lost to the cluster too, are left out.
async fn is_complete(client: Client, site: &Site, cluster: &Cluster<'_>) -> Result<(), Wait> {
    let reader = Reader {
        tries_endpoint: false,
        ..cluster.reader(client.clone())
    };
    let found = reader.stored(site.name(), site.namespace()).await;
    let found = found.map_err(|error| Wait::Because(error.to_string()))?;
    let mut found = found.ok_or_else(|| Wait::For("the ControlPlane".to_owned()))?;
    let pools = found
        .pools
        .as_mut()
        .map_err(|why| Wait::Because(why.clone()))?;
    pools.retain(|pool| {
        own_pools(&site.manifest).any(|own| own.metadata.name == pool.metadata.name)
    });
    // Probes take seconds, and have nothing to add while a working operator says what it waits for.
    if found.probes.operator == (Operator::Running { is_late: false }) {
        judge(site, &found).await?;
    }
    if !found.probes.operator.is_stopped() {
        addons_have_arrived(&client, &found.view.control_plane, site.context.clock.now()).await?;
    }
    Box::pin(reader.probe(&mut found)).await;
    relay::try_endpoint(site, cluster, &mut found).await;
    let (away, warnings) = judge(site, &found).await?;
    away.into_iter().for_each(|host| site.leave_out(host));
    for warning in warnings {
        site.context
            .say(site.name(), &format!("warning: {}", warning.in_one_line()));
    }
    Ok(())
}

/// If nothing blocks, returns the machines that are away, and the findings to mention.
async fn judge<'a>(
    site: &'a Site,
    found: &Observed,
) -> Result<(Vec<&'a Host>, Vec<Finding>), Wait> {
    let (facts, object) = (found.facts(), &found.view.control_plane);
    let report = Report::of(&facts);
    let host = |machine: &Machine<'_>| site.hosts.iter().find(|host| host.name == machine.name);
    let lacking: Vec<_> = report.lacking_machines(&facts).filter_map(host).collect();
    site.ssh.connect_all(lacking.iter().copied()).await;
    let is_away = |machine: &Machine<'_>| host(machine).is_some_and(|host| site.is_away(host));
    Err(match report.obstacle(&facts, is_away) {
        None => {
            let away = lacking.into_iter().filter(|host| site.is_away(host));
            let warnings = report
                .findings
                .iter()
                .filter(|finding| finding.cause == Cause::EndpointHostGone);
            return Ok((away.collect(), warnings.cloned().collect()));
        }
        // These may end when a pod or the virtual IP has started.
        Some(Obstacle::Finding(finding))
            if matches!(
                finding.cause,
                Cause::OperatorDown
                    | Cause::OperatorLate
                    | Cause::EndpointDown
                    | Cause::ControllerDown
                    | Cause::LostQuorum
                    | Cause::StateUnknown
            ) =>
        {
            Wait::Because(finding.message.clone()).at(milestone(object))
        }
        Some(Obstacle::Finding(finding)) => {
            let lines = [&finding.message]
                .into_iter()
                .chain(finding.evidence.first());
            Wait::Blocked(Vec::from_iter(lines.cloned()).join(": "))
        }
        Some(Obstacle::ControlPlane) => return of_status(object, |_| None),
        Some(Obstacle::Pool(index)) => awaited_pool(facts.pools[index]),
        Some(Obstacle::Machine(machine)) => {
            let state = machine.state.words().unwrap_or("has no agent yet");
            Wait::Because(format!("{} {state}", machine.name)).at(milestone(object))
        }
    })
}

fn awaited_pool(pool: &NodePool) -> Wait {
    let conditions = pool
        .status
        .as_ref()
        .map_or(&[][..], |status| &status.conditions);
    let ready = conditions.iter().find(|condition| condition.type_ == READY);
    let text = format!(
        "NodePool {}: {}",
        pool.name_any(),
        ready.map_or("", |ready| &ready.message)
    );
    let wait = if is_true(conditions, STALLED) {
        Wait::Blocked(text)
    } else {
        Wait::Because(pool_step(pool).unwrap_or(text))
    };
    wait.at(milestone(pool))
}

/// The operator applies addons, and leaves their rollouts to Kubernetes.
async fn addons_have_arrived(
    client: &Client,
    object: &ControlPlane,
    now: Timestamp,
) -> Result<(), Wait> {
    let spec = &object.spec;
    if builtin::has(spec, BuiltinName::Flannel) {
        flannel_is_rolled_out(client, object).await?;
    }
    if builtin::may_have_network(spec)
        && spec.core_dns.as_ref().and_then(|dns| dns.disabled) != Some(true)
    {
        dns_is_ready(client, object, now).await?;
    }
    Ok(())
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
