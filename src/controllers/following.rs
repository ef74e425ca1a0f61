//! How a ControlPlane learns that its workers have followed a change of its endpoint or its keys: each pool with agents says so in its status,
//! beside a hash of what it has seen of the ControlPlane.

use k8s_openapi::api::core::v1::Node;
use kube::api::ListParams;
use kube::core::PartialObjectMeta;
use kube::{Api, Client, ResourceExt};
use seedbed_clients::kube_ext::call::reason;
use seedbed_clients::kube_ext::guarded::Guarded;
use seedbed_clients::workload::pages::pages;
use seedbed_core::bounds::Bound;
use seedbed_core::crd::{ControlPlane, FollowingStatus, NodePool, RolloutPhase, RolloutStrategy};
use seedbed_core::domain::{HostPort, sha256_hex, untrusted};
use seedbed_core::machine::{Account, Accounts};
use seedbed_core::objects::names;
use seedbed_core::resolve::control_plane::endpoint::Endpoints;
use serde_json::json;

use super::context::Context;
use super::machines::status::short_list;

/// What workers have to follow. `None`: it has never changed.
pub fn hash(object: &ControlPlane) -> Option<String> {
    let endpoints = Endpoints::of(object);
    let keys = object
        .status
        .as_ref()
        .and_then(|it| it.published.as_ref()?.keys.as_ref());
    let has_changed = endpoints.is_changing() || endpoints.previous.is_some() || keys.is_some();
    has_changed.then(|| sha256_hex(json!([endpoints, keys]).to_string())[..16].to_owned())
}

/// What a machine lacks of that. It has to reach the cluster at the `trials`.
pub fn lacks(report: &Result<Account, String>, trials: &[HostPort]) -> Option<String> {
    let account = match report {
        Ok(account) => account,
        Err(why) => return Some(why.clone()),
    };
    if !account.has_followed() {
        return Some("waiting for its new files".to_owned());
    }
    let fault = account.reach().map_or(
        Some("has an agent that is too old to try the endpoint"),
        |reach| reach.fault(),
    );
    let places: Vec<String> = trials.iter().map(ToString::to_string).collect();
    Some(format!(
        "it {} at {}",
        fault.filter(|_| !trials.is_empty())?,
        places.join(" or ")
    ))
}

/// The status of a pool whose workers with these names have joined.
pub fn status<'a>(
    hash: String,
    mut joined: impl Iterator<Item = &'a str>,
    accounts: &Accounts,
    trials: &[HostPort],
) -> FollowingStatus {
    let unasked = Err("its agent was not asked yet".to_owned());
    let message = joined.find_map(|name| {
        let report = name.parse().ok().and_then(|name| accounts.get(&name));
        let why = lacks(report.unwrap_or(&unasked), trials)?;
        Some(untrusted(
            &format!("{name}: {why}"),
            Bound::RowMessage.limit(),
        ))
    });
    FollowingStatus { hash, message }
}

/// What the rollout of a pool waits for, if that is a person or a window.
fn held(pool: &NodePool) -> Option<String> {
    let strategy = pool.spec.rollout.as_ref().and_then(|it| it.strategy);
    let why = match pool.status.as_ref()?.rollout.as_ref() {
        _ if strategy.unwrap_or_default() == RolloutStrategy::OnBoot => {
            "set its rollout.strategy to InPlace"
        }
        Some(rollout) if !matches!(rollout.phase, RolloutPhase::Idle | RolloutPhase::Rolling) => {
            rollout.message.as_ref()?
        }
        _ => return None,
    };
    Some(format!("NodePool {}: {why}", pool.name_any()))
}

/// The Nodes of a cluster beside its control plane.
#[derive(Debug, Default)]
pub struct Workers {
    /// The first one with an agent that has yet to follow, and why.
    pub awaited: Option<String>,
    /// Names those without an agent, which cannot follow.
    pub left_out: Option<String>,
}

/// Asks the seed for the pools, and the `workload` cluster for its Nodes. The error says why that has failed.
pub async fn workers(
    object: &ControlPlane,
    workload: &Client,
    context: &Context,
) -> Result<Workers, String> {
    let (api, every): (Api<Guarded<NodePool>>, _) = (context.api(object), ListParams::default());
    let listed = api
        .list(&every)
        .await
        .map_err(|error| format!("reading the NodePools: {}", reason(&error)))?;
    let pools = listed.items.into_iter().filter_map(|pool| pool.object.ok());
    let pools: Vec<_> = pools
        .filter(|pool| pool.spec.control_plane_ref.name == object.name_any())
        .map(|pool| pool.following(&object.spec))
        .filter(|pool| pool.spec.has_agent())
        .collect();
    let wanted = hash(object);
    let awaited = pools.iter().find_map(|pool| {
        let said = pool
            .status
            .as_ref()
            .and_then(|status| status.following.as_ref());
        match said.filter(|said| Some(&said.hash) == wanted.as_ref()) {
            Some(said) => said.message.clone().map(|why| held(pool).unwrap_or(why)),
            None => Some(format!("NodePool {}", pool.name_any())),
        }
    });
    let is_listed = |name: &str| {
        let mut workers = pools
            .iter()
            .flat_map(|pool| pool.spec.machines.iter().flatten());
        object.spec.machines.iter().any(|it| it.name == name) || workers.any(|it| it.name == name)
    };
    let without_agent = |node: PartialObjectMeta<Node>| {
        let is_leaving = node.labels().contains_key(names::LABEL_NODE_REVISION)
            && node.labels().contains_key(names::ROLE_CONTROL_PLANE);
        Some(node.name_any()).filter(|name| !is_listed(name) && !is_leaving)
    };
    let nodes = Api::all(workload.clone());
    let found = pages(
        &nodes,
        &every,
        Bound::Nodes.limit(),
        Bound::KeptBytes,
        without_agent,
    )
    .await;
    let (nodes, _) = found.map_err(|error| format!("reading the Nodes: {error}"))?;
    Ok(Workers {
        awaited,
        left_out: short_list(nodes),
    })
}
