//! Restarts the kubelets after a restore from a backup. They know pods, and perhaps a Node, that the cluster no longer has. Those
//! beside stacked etcd have restarted with their members.

use std::collections::BTreeMap;
use std::net::IpAddr;

use futures::{StreamExt, stream};
use kube::{Client, ResourceExt};
use seedbed_clients::agent::AgentError;
use seedbed_clients::kube_ext::call::CallError;
use seedbed_clients::workload;
use seedbed_core::crd::rules::AGENT_PORT;
use seedbed_core::crd::{Agent, ControlPlane};
use seedbed_core::domain::{AgentServer, HostPort, NodeName};
use seedbed_core::pki::inventory::agent_name;
use seedbed_core::pki::state::FoundCa;
use seedbed_core::pki::{Authority, Ca};

use crate::api_servers;
use crate::error::{Error, Stop};
use crate::etcd_cluster::memory::Context;
use crate::machines::agents::AgentTrust;
use crate::node_pool::claimed_address;

const AT_ONCE: usize = 16;
/// Of an API server whose machine names none.
const API_PORT: u16 = 6443;

/// What is left after an attempt.
#[derive(Default)]
pub struct Left {
    /// The machines whose agents have not taken the order, and why.
    pub pending: BTreeMap<String, String>,
    /// The titles of the objects whose machines have no agents.
    pub without_agents: Vec<String>,
}

#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error("cannot read its Node: {0}")]
    Node(#[from] CallError),
    #[error("its Node has no address")]
    NoAddress,
    #[error(transparent)]
    Agent(#[from] AgentError),
}

/// A machine with an agent.
struct Target {
    name: NodeName,
    /// That in the spec.
    address: Option<IpAddr>,
    port: u16,
    is_worker: bool,
}

/// Restarts the kubelets of these control planes, or `only` some.
pub async fn restart(
    control_planes: &[ControlPlane],
    only: Option<&[String]>,
    context: &Context<'_>,
) -> Result<Left, Error> {
    let mut left = Left::default();
    for object in control_planes {
        let mut targets = targets(object, &mut left.without_agents, context).await?;
        targets.retain(|target| {
            only.is_none_or(|only| only.iter().any(|name| name == target.name.as_str()))
        });
        if targets.is_empty() {
            continue;
        }
        let restarter = match Restarter::new(object, context).await {
            Ok(restarter) => Ok(restarter),
            Err(Stop::At(why)) => Err(why),
            Err(Stop::Failed(error)) => return Err(error),
        };
        let restarter = &restarter;
        let attempts = stream::iter(targets).map(|target| async move {
            let failure = match restarter {
                Ok(restarter) => restarter.restart(&target).await.err()?.to_string(),
                Err(why) => why.clone(),
            };
            Some((target.name.to_string(), failure))
        });
        let failed: Vec<_> = attempts.buffered(AT_ONCE).collect().await;
        left.pending.extend(failed.into_iter().flatten());
    }
    Ok(left)
}

async fn targets(
    object: &ControlPlane,
    without_agents: &mut Vec<String>,
    context: &Context<'_>,
) -> Result<Vec<Target>, Error> {
    let spec = &object.spec;
    let mut targets = Vec::new();
    if !spec.has_stacked_etcd() && spec.has_agent() {
        targets.extend(spec.machines.iter().filter_map(|server| {
            Target::new(
                &server.name,
                Some(&server.address),
                spec.agent.as_ref(),
                false,
            )
        }));
    } else if !spec.has_stacked_etcd() {
        without_agents.push(format!("ControlPlane {}", object.name_any()));
    }
    let pools = context.node_pools(object, |pool| {
        let pool = pool.object.as_ref().ok();
        let pool = pool.filter(|pool| pool.spec.control_plane_ref.name == object.name_any());
        let Some(pool) = pool.map(|pool| pool.following(spec)) else {
            return;
        };
        if !pool.spec.has_agent() {
            return without_agents.push(format!("NodePool {}", pool.name_any()));
        }
        let agent = pool.spec.agent.as_ref();
        let workers = pool.spec.machines.iter().flatten();
        targets.extend(workers.filter_map(|worker| {
            Target::new(&worker.name, worker.address.as_deref(), agent, true)
        }));
    });
    pools.await?;
    Ok(targets)
}

impl Target {
    fn new(
        name: &str,
        address: Option<&str>,
        agent: Option<&Agent>,
        is_worker: bool,
    ) -> Option<Self> {
        Some(Self {
            name: name.parse().ok()?,
            address: address.and_then(|address| address.parse().ok()),
            port: port_or(agent.and_then(|agent| agent.port), AGENT_PORT),
            is_worker,
        })
    }
}

fn port_or(given: Option<i32>, default: u16) -> u16 {
    given
        .and_then(|port| port.try_into().ok())
        .unwrap_or(default)
}

/// The ways to the API and the agents of one control plane.
struct Restarter<'a> {
    client: Client,
    trust: AgentTrust,
    namespace: String,
    /// Agents listen on the IP family of the servers.
    is_ipv6: bool,
    context: &'a Context<'a>,
}

impl<'a> Restarter<'a> {
    async fn new(object: &ControlPlane, context: &'a Context<'a>) -> Result<Self, Stop<String>> {
        let servers = &object.spec.machines;
        let endpoints = Vec::from_iter(servers.iter().map(|server| HostPort {
            host: server.address.clone(),
            port: port_or(server.bind_port, API_PORT),
        }));
        let cluster_ca = authority(object, Ca::Cluster, context).await?;
        let name = object.name_any();
        let uid = object.uid().unwrap_or_default();
        let client =
            api_servers::first_ready(object, &name, &uid, &cluster_ca, &endpoints, context);
        let agents_ca = authority(object, Ca::Agent, context).await?;
        Ok(Self {
            client: client.await?,
            trust: AgentTrust::new(&agents_ca, &context.memory.driver, context).await?,
            namespace: object.namespace().unwrap_or_default(),
            is_ipv6: servers.iter().any(|server| server.address.contains(':')),
            context,
        })
    }

    async fn restart(&self, target: &Target) -> Result<(), Failure> {
        let name = target.name.as_str();
        let node = workload::node(&self.client, name).await?;
        let claimed = node
            .as_ref()
            .and_then(|node| claimed_address(node, self.is_ipv6));
        // The agent of a worker listens where its Node says.
        let claimed = claimed.filter(|_| target.is_worker);
        let address = match (claimed.or(target.address), &node) {
            (Some(address), _) => address,
            (None, Some(_)) => return Err(Failure::NoAddress),
            // Its pool reports that, and has it join again.
            (None, None) => return Ok(()),
        };
        let server = AgentServer {
            address: HostPort {
                host: address.to_string(),
                port: target.port,
            },
            name: target.is_worker.then(|| agent_name(&target.name)),
        };
        let agent = self
            .trust
            .client(&server, false, &self.namespace, self.context)
            .await;
        match (agent, node) {
            (agent, Some(_)) => Ok(agent?.restart_kubelet(name).await?),
            // It has joined after the backup, and may get another range for its pods.
            (Ok(agent), None) => Ok(agent.register_node(name).await?),
            // A machine with neither an agent nor a Node has not been set up.
            (Err(_), None) => Ok(()),
        }
    }
}

async fn authority(
    object: &ControlPlane,
    ca: Ca,
    context: &Context<'_>,
) -> Result<Authority, Stop<String>> {
    match context.ca(object, &object.name_any(), ca).await? {
        FoundCa::Usable(authority) => Ok(authority),
        _ => Err(Stop::At(format!("its CA {ca:?} is missing or broken"))),
    }
}
