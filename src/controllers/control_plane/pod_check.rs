//! One round of the pod check, as part of the other `checks`.

use std::net::IpAddr;

use futures::FutureExt;
use futures::future::{BoxFuture, join_all};
use kube::Client;
use seedbed_clients::agent::AgentClient;
use seedbed_clients::dialer::Server;
use seedbed_clients::kube_ext::call::CallError;
use seedbed_clients::workload::pod_check::canary::{self, Canary};
use seedbed_clients::workload::pod_check::{Seen, has_other_policies, keep, look};
use seedbed_core::crd::{ControlPlaneSpec, MAX_FINDINGS, NodeFault, PodCheckLeg, RolloutPhase};
use seedbed_core::domain::{HostPort, NodeName};
use seedbed_core::machine::programs::numbers;
use seedbed_core::pki::inventory::agent_name;
use seedbed_core::workload::pod_check::{addons_hash, blame, objects};
use serde_json::Value;

use super::live::Live;
use super::published::Published;
use crate::machines::status::lacks_agent;

/// The first release whose image has the probe.
const FIRST_RELEASE: &str = "0.4.0";

#[derive(Clone, Debug, Default)]
pub struct Verdict {
    pub faults: Vec<NodeFault>,
    /// Why some or all Nodes are not checked.
    pub unchecked: Option<String>,
    /// Probes run, so the next round is worth its requests.
    pub is_running: bool,
    pub is_under_way: bool,
    /// `None`: this round cannot tell, so the last result stands.
    pub policies: Option<Policies>,
}

/// Where NetworkPolicies have no effect.
#[derive(Clone, Debug, Default)]
pub struct Policies {
    nodes: Vec<String>,
    addons_hash: String,
}

impl Policies {
    /// None if the `spec` has other addons by now.
    pub fn unenforcing_nodes(&self, spec: &ControlPlaneSpec) -> Vec<String> {
        if self.addons_hash == addons_hash(spec) {
            self.nodes.clone()
        } else {
            Vec::new()
        }
    }
}

/// What to do with the objects of the check.
enum Wanted {
    Present([Value; 2], Canary),
    /// Agents have yet to prove their image, or no Node could run a pod.
    AsTheyAre(&'static str),
    Absent(&'static str),
}

fn wanted(published: &Published<'_>, live: &Live) -> Wanted {
    let (spec, control_plane) = (&published.object.spec, &published.resolved.control_plane);
    let Some(agent) = &control_plane.agent else {
        return Wanted::Absent("pods are not checked, because that needs spec.agent");
    };
    if spec.pod_check.as_ref().and_then(|check| check.disabled) == Some(true) {
        return Wanted::Absent("pods are not checked, because spec.podCheck.disabled is true");
    } else if !live.nodes.iter().any(|node| node.ready) {
        return Wanted::AsTheyAre("pods are not checked until a server's Node is Ready");
    }
    let accounts = Vec::from_iter(live.answers.agents.values().flatten());
    let has_probe = |release: &str| {
        release == env!("CARGO_PKG_VERSION") || numbers(release) >= numbers(FIRST_RELEASE)
    };
    if accounts.iter().any(|account| !has_probe(&account.release)) {
        return Wanted::AsTheyAre("pods are not checked until the agents run Seedbed 0.4 or later");
    } else if accounts.is_empty() || accounts.into_iter().any(lacks_agent) {
        return Wanted::AsTheyAre("pods are not checked until the agents run agent.image");
    }
    let has_dns = spec.core_dns.as_ref().and_then(|dns| dns.disabled) != Some(true);
    let name = format!("kubernetes.default.svc.{}.", control_plane.dns_domain);
    let ready = control_plane
        .machines
        .iter()
        .filter(|machine| live.is_ready(&machine.name));
    let canary = Canary {
        api_servers: ready
            .map(|machine| (machine.address, machine.bind_port).into())
            .collect(),
        dns_domain: has_dns.then(|| control_plane.dns_domain.clone()),
    };
    Wanted::Present(objects(&agent.image, has_dns.then_some(&name)), canary)
}

pub fn round(
    published: &Published<'_>,
    live: &Live,
    client: Client,
) -> BoxFuture<'static, Verdict> {
    let (wanted, now) = (wanted(published, live), published.context.clock.now());
    let rollout = published
        .object
        .status
        .as_ref()
        .and_then(|status| status.rollout.as_ref());
    let is_rolling = rollout.is_some_and(|rollout| rollout.phase == RolloutPhase::Rolling);
    let agent = agents(published);
    let addons_hash = addons_hash(&published.object.spec);
    let checked = async move {
        let unchecked = |why: &str| Verdict {
            unchecked: Some(why.to_owned()),
            policies: Some(Policies::default()),
            ..Verdict::default()
        };
        let (why_none, canary) = match wanted {
            Wanted::Present(objects, canary) => {
                keep(&client, Some(objects)).await?;
                (None, Some(canary))
            }
            Wanted::AsTheyAre(why) => (Some(why), None),
            Wanted::Absent(why) => {
                keep(&client, None).await?;
                canary::remove(&client).await?;
                return Ok(unchecked(why));
            }
        };
        let mut seen = Box::pin(look(&client, !is_rolling, &addons_hash, now)).await?;
        if let Some(why) = why_none.filter(|_| seen.nodes.is_empty()) {
            return Ok(unchecked(why));
        }
        // A quota or a policy may refuse Services, and the rest of the check still counts.
        if let Some(canary) = canary.filter(|_| !is_rolling && !seen.nodes.is_empty())
            && let Err(error) = Box::pin(canary::renew(&client, &canary, now)).await
            && !error.is_unreachable()
        {
            tracing::warn!(%error, "cannot replace the Service of the pod check");
            seen.unchecked = Some(
                "the pod check cannot create its Service; the operator's log says why".to_owned(),
            );
        }
        judge(&client, seen, addons_hash, agent).await
    };
    let failed = |error: CallError| Verdict {
        unchecked: Some(match error.is_unreachable() {
            true => "the pod check gets no answer from the API".to_owned(),
            false => format!("the pod check cannot run: {error}"),
        }),
        ..Verdict::default()
    };
    checked
        .map(move |verdict| verdict.unwrap_or_else(failed))
        .boxed()
}

async fn judge(
    client: &Client,
    seen: Seen,
    addons_hash: String,
    agent: impl Fn(&str, IpAddr) -> Option<AgentClient>,
) -> Result<Verdict, CallError> {
    let mut explained = Vec::new();
    for (mut suspect, [node, pod]) in seen.suspects {
        let agent = agent(&suspect.node, node);
        explained.push(async move {
            suspect.forwarding_off = forwarding_off(agent, pod).await;
            suspect
        });
    }
    let mut faults = seen.stuck;
    let mut unchecked = seen.unchecked;
    faults.extend(blame(
        &seen.nodes,
        &join_all(explained).await,
        seen.are_all_unready,
    ));
    let is_of_all_names = |fault: &NodeFault| {
        fault.leg == PodCheckLeg::Name && (fault.node.is_none() || seen.nodes.len() == 1)
    };
    // No policy of ours could open the way to CoreDNS without closing it for others.
    if faults.iter().any(is_of_all_names) && has_other_policies(client, true).await? {
        faults.retain(|fault| !is_of_all_names(fault));
        unchecked = Some("the pod check resolves no name; a NetworkPolicy in kube-system may keep its pods from CoreDNS".to_owned());
    }
    faults.truncate(MAX_FINDINGS);
    Ok(Verdict {
        faults,
        unchecked,
        is_running: !seen.nodes.is_empty(),
        is_under_way: seen.is_under_way,
        policies: Some(Policies {
            nodes: seen.unenforcing,
            addons_hash,
        }),
    })
}

/// The kernel setting, if it is off for the family of this `pod`.
async fn forwarding_off(agent: Option<AgentClient>, pod: IpAddr) -> Option<String> {
    let host = agent?.report().await.ok()?.host?;
    let (is_off, setting) = match pod {
        IpAddr::V4(_) => (host.ipv4_forwarding_off, NodeFault::IPV4_FORWARDING),
        IpAddr::V6(_) => (host.ipv6_forwarding_off, NodeFault::IPV6_FORWARDING),
    };
    is_off.then(|| setting.to_owned())
}

/// Makes a client for the agent on a Node with this name and address.
fn agents(published: &Published<'_>) -> impl Fn(&str, IpAddr) -> Option<AgentClient> + use<> {
    let (control_plane, context) = (&published.resolved.control_plane, published.context);
    let (dialer, fence) = (context.dialer().clone(), context.leadership.fence());
    let (trust, namespace) = (
        published.found.agents.clone(),
        control_plane.namespace.clone(),
    );
    let port = control_plane.agent.as_ref().map(|agent| agent.port);
    let servers = Vec::from_iter(
        control_plane
            .machines
            .iter()
            .map(|machine| (machine.name.clone(), machine.address)),
    );
    move |node, address| {
        let (node, trust): (NodeName, _) = (node.parse().ok()?, trust.as_ref()?);
        let listed = servers.iter().find(|(name, _)| *name == node);
        let at = HostPort {
            host: listed.map_or(address, |(_, address)| *address).to_string(),
            port: port?,
        };
        // A worker may claim any address, but no other machine has a certificate with its name.
        let name = listed.is_none().then(|| agent_name(&node));
        let server = Server {
            at: &at,
            name: name.as_deref(),
            ca_pem: &trust.ca_pem,
            identity: &trust.identity,
            namespace: &namespace,
        };
        let client = dialer.client(&server, fence.clone()).ok()?;
        Some(AgentClient::new(client, at))
    }
}
