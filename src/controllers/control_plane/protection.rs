//! One round of the checks of what Seedbed closes by default, as part of the other `checks`.

use futures::FutureExt;
use futures::future::{BoxFuture, join_all};
use kube::{Client, ResourceExt};
use seedbed_clients::agent::AgentClient;
use seedbed_clients::kube_ext::call::CallError;
use seedbed_clients::workload::{firewall, kubelets};
use seedbed_core::domain::untrusted;
use seedbed_core::machine::metadata::MetadataOrder;
use seedbed_core::workload::firewall::daemon_set;

use super::checks::Outcome;
use super::live::Live;
use super::published::Published;

/// Most pools of which one round tries a kubelet.
const POOLS: usize = 16;

/// Keeps the filter for Flannel and the rules for the metadata service in place, and says where they are not.
pub fn firewall(
    published: &Published<'_>,
    live: &Live,
    client: Client,
) -> BoxFuture<'static, Outcome> {
    let filter = daemon_set(&published.object.spec);
    let has_filter = filter.is_some();
    let orders = metadata_orders(published, live);
    let has_rules = has_filter || orders.iter().any(|(_, order)| order.blocked);
    let now = published.context.clock.now();
    let of_filter = async move {
        firewall::keep(&client, filter).await?;
        if has_filter {
            firewall::first_gap(&client, now).await
        } else {
            Ok::<_, CallError>(None)
        }
    };
    async move {
        let of_metadata = join_all(orders.into_iter().map(guard_metadata));
        let (gap, of_servers) = futures::join!(of_filter, of_metadata);
        let worst = of_servers
            .into_iter()
            .flatten()
            .max_by_key(Outcome::has_failed);
        match (gap, worst) {
            (Ok(Some(gap)), _) => Outcome::Failed(gap),
            (Err(error), _) if has_filter && !error.is_unreachable() => {
                Outcome::Failed(format!("Flannel's filter cannot be applied: {error}"))
            }
            (_, Some(outcome)) => outcome,
            (Ok(None), None) if has_rules => Outcome::Passed,
            _ => Outcome::Unknown(String::new()),
        }
    }
    .boxed()
}

/// Servers that a script has set up never had the rules, so they get no order.
fn metadata_orders(published: &Published<'_>, live: &Live) -> Vec<(AgentClient, MetadataOrder)> {
    let control_plane = &published.resolved.control_plane;
    let allowed = published.object.spec.firewall.unwrap_or_default();
    if !control_plane.blocks_metadata && allowed.allow_metadata_service != Some(true) {
        return Vec::new();
    }
    let servers = control_plane.machines.iter();
    let orders = servers
        .filter(|machine| live.is_ready(&machine.name))
        .filter_map(|machine| {
            let order = MetadataOrder {
                machine: machine.name.to_string(),
                blocked: control_plane.blocks_metadata,
            };
            Some((published.agent_of(machine)?, order))
        });
    orders.collect()
}

/// `None`: the server is as ordered.
async fn guard_metadata((agent, order): (AgentClient, MetadataOrder)) -> Option<Outcome> {
    let machine = &order.machine;
    let Ok(report) = agent.guard_metadata(&order).await else {
        // Other findings are about an agent that is down, busy or outdated.
        return Some(Outcome::Unknown(format!(
            "the agent on {machine} has not confirmed its rules for the metadata service"
        )));
    };
    let why = untrusted(&report.failure?, 300);
    let effect = if order.blocked { "can" } else { "cannot" };
    Some(Outcome::Failed(format!(
        "pods on {machine} {effect} reach the metadata service: {why}"
    )))
}

/// If API servers verify kubelets, tries those of the servers, and one of each pool.
pub fn kubelets(
    published: &Published<'_>,
    live: &Live,
    client: Client,
) -> BoxFuture<'static, Outcome> {
    let control_plane = &published.resolved.control_plane;
    let api_server = &control_plane.api_server.component;
    let authority = api_server.extra_arg("kubelet-certificate-authority");
    if authority.is_none_or(|argument| argument.value.is_empty()) {
        return std::future::ready(Outcome::Unknown(String::new())).boxed();
    }
    let ready = live.nodes.iter().filter(|node| node.ready);
    let mut nodes = Vec::from_iter(ready.map(|node| node.name.clone()));
    let known = (published.context.known_pools).of(&control_plane.namespace, &control_plane.name);
    let readable = known.iter().filter_map(|pool| pool.object.as_deref().ok());
    let pools = Vec::from_iter(readable.map(ResourceExt::name_any).take(POOLS));
    async move {
        let samples = pools
            .iter()
            .map(|pool| kubelets::sample_of_pool(&client, pool));
        nodes.extend(join_all(samples).await.into_iter().flatten());
        let tries = nodes.iter().map(|node| kubelets::distrust(&client, node));
        let first = join_all(tries).await.into_iter().flatten().next();
        first.map_or(Outcome::Passed, Outcome::Failed)
    }
    .boxed()
}
