//! What `seedbed up` checks itself before it says "ready". A status stays as it is while nobody can write it.

use std::cell::Cell;
use std::time::Duration;

use futures::{StreamExt, stream};
use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Node;
use kube::api::{DeleteParams, ObjectMeta, PostParams};
use kube::{Api, Client};
use seedbed_clients::kube_ext::call::within;
use seedbed_clients::runtime::clock::Clock;
use seedbed_clients::workload::{is_node_ready, readyz};
use seedbed_core::crd::{AgentStatus, ControlPlane, NodePool};
use seedbed_core::domain::{HostPort, untrusted};
use seedbed_core::resolve::control_plane::endpoint::{Endpoints, for_people};
use seedbed_diagnosis::view::{has_address, stand_ins};
use tokio::time::timeout;

use super::cluster::Cluster;
use super::operator::NAMESPACE;
use super::site::Site;
use super::wait::Wait;
use crate::deliver::{Host, Session};

/// Name of the Lease that is written to try a write. A dry run would not reach etcd.
const TRIAL: &str = "seedbed-up";
/// Longer than an API server waits for a webhook by default.
const WRITE: Duration = Duration::from_secs(15);
const HANDSHAKE: Duration = Duration::from_secs(5);
/// An operator that leads renews its Lease within this time.
const RENEWAL: Duration = Duration::from_secs(10);
const AT_ONCE: usize = 8;

/// Writes as the operator does, and leaves nothing behind.
pub(super) async fn write(client: &Client) -> Result<(), String> {
    let api = Api::<Lease>::namespaced(client.clone(), NAMESPACE);
    let metadata = ObjectMeta {
        name: Some(TRIAL.to_owned()),
        ..ObjectMeta::default()
    };
    let created = within(
        WRITE,
        api.create(
            &PostParams::default(),
            &Lease {
                metadata,
                spec: None,
            },
        ),
    )
    .await;
    // Also after a failure, which may come from the Lease of an interrupted run.
    let _ = within(WRITE, api.delete(TRIAL, &DeleteParams::default())).await;
    created
        .map(drop)
        .map_err(|error| untrusted(&error.to_string(), 600))
}

pub(super) struct Proof<'a> {
    site: &'a Site,
    cluster: &'a Cluster<'a>,
    clock: Clock,
    /// The last `renewTime` of the operator's Lease, and when it was seen to change. Clocks of machines do not count.
    renewed: Cell<Option<Timestamp>>,
    changed_at: Cell<Option<Duration>>,
    began: Duration,
}

/// A machine that has a Node according to the status.
struct Joined<'a> {
    host: &'a Host,
    /// The port of its agent, if it should have one.
    agent_port: Option<u16>,
    agent: Option<&'a AgentStatus>,
}

impl<'a> Proof<'a> {
    pub(super) fn new(site: &'a Site, cluster: &'a Cluster<'a>) -> Self {
        let clock = site.context.clock.clone();
        Self {
            site,
            cluster,
            began: clock.monotonic(),
            clock,
            renewed: Cell::default(),
            changed_at: Cell::default(),
        }
    }

    /// Checks that the operator which has written the status still renews its Lease.
    pub(super) async fn operator_leads(
        &self,
        client: &Client,
        object: &ControlPlane,
    ) -> Result<(), Wait> {
        let lease = object
            .status
            .as_ref()
            .and_then(|it| it.operator_lease.as_ref()?.split_once('/'));
        let Some((namespace, name)) = lease else {
            return Ok(());
        };
        let found = Api::<Lease>::namespaced(client.clone(), namespace)
            .get_opt(name)
            .await?;
        let held = found.and_then(|it| it.spec).filter(|it| {
            it.holder_identity
                .as_ref()
                .is_some_and(|who| !who.is_empty())
        });
        let (renewed, now) = (
            held.and_then(|it| Some(it.renew_time?.0)),
            self.clock.monotonic(),
        );
        if self
            .renewed
            .replace(renewed)
            .zip(renewed)
            .is_some_and(|(old, new)| old != new)
        {
            self.changed_at.set(Some(now));
        }
        if self.changed_at.get().is_some_and(|at| now < at + RENEWAL) {
            return Ok(());
        } else if now < self.began + RENEWAL {
            return Err(Wait::For("the operator".to_owned()));
        }
        Err(match write(client).await {
            Ok(()) => Wait::For(format!(
                "an operator to lead; see kubectl -n {namespace} get pods"
            )),
            Err(why) => Wait::Blocked(format!(
                "no operator can lead, because the cluster refuses its writes: {why}"
            )),
        })
    }

    /// Checks the Nodes, the agents and the endpoint. Nodes only become Ready if the cluster `has_network`.
    pub(super) async fn serves(
        &self,
        client: &Client,
        object: &ControlPlane,
        pools: &[NodePool],
        has_network: bool,
    ) -> Result<(), Wait> {
        let relay = self.relay().await;
        let checks = stream::iter(self.joined(object, pools)).map(async |machine| {
            let name = &machine.host.name;
            let node = Api::<Node>::all(client.clone()).get_opt(name).await?;
            if !node.is_some_and(|node| !has_network || is_node_ready(&node)) {
                return Err(Wait::For(format!("Node {name} to be Ready")));
            }
            match self.agent_answers(&machine, relay.as_ref()).await {
                true => Ok(()),
                false => Err(Wait::For(format!("the agent on {name}"))),
            }
        });
        checks
            .buffered(AT_ONCE)
            .collect::<Vec<_>>()
            .await
            .into_iter()
            .collect::<Result<(), _>>()?;
        self.endpoint_takes_writes(object, relay.as_ref()).await
    }

    fn joined<'o>(&'o self, object: &'o ControlPlane, pools: &'o [NodePool]) -> Vec<Joined<'o>> {
        let mut joined = Vec::new();
        let mut add = |name: &String, agent_port, agent: &'o Option<AgentStatus>| {
            let mut hosts = self
                .site
                .hosts
                .iter()
                .filter(|host| !self.site.is_left_out(host));
            joined.extend(hosts.find(|host| host.name == *name).map(|host| Joined {
                host,
                agent_port,
                agent: agent.as_ref(),
            }));
        };
        let rows = object.status.iter().flat_map(|it| &it.machines);
        for row in rows.filter(|row| row.spare != Some(true)) {
            add(&row.name, self.site.network.agent_port, &row.agent);
        }
        for pool in pools {
            let port = pool
                .spec
                .agent
                .as_ref()
                .and_then(|agent| agent.port?.try_into().ok());
            let port = pool
                .spec
                .has_agent()
                .then(|| port.unwrap_or(seedbed_core::crd::rules::AGENT_PORT));
            let rows = pool.status.iter().flat_map(|it| &it.machines);
            for row in rows.filter(|row| row.joined == Some(true)) {
                add(&row.name, port, &row.agent);
            }
        }
        joined
    }

    /// A server whose sshd forwards connections. Firewalls let only servers reach the agents.
    async fn relay(&self) -> Option<Session> {
        for machine in &self.site.control_plane.machines {
            let host = self
                .site
                .hosts
                .iter()
                .find(|host| host.name == machine.name.as_str());
            if let Some(session) = host.and_then(|host| self.site.ssh.connected(&host.destination))
                && self.answers(&session, &machine.api_endpoint()).await
            {
                return Some(session);
            }
        }
        None
    }

    async fn answers(&self, relay: &Session, at: &HostPort) -> bool {
        let shown = async {
            self.site
                .ssh
                .dialer()
                .certificate(&relay.tunnel(at).await.ok()?)
                .await
        };
        matches!(timeout(HANDSHAKE, shown).await, Ok(Some(_)))
    }

    /// The operator's word is up to a minute old, so this also asks the agent if it can.
    async fn agent_answers(&self, machine: &Joined<'_>, relay: Option<&Session>) -> bool {
        match (machine.agent_port, machine.host.address.zip(relay)) {
            (None, _) => true,
            _ if machine.agent.is_some_and(|agent| agent.last_seen.is_some()) => false,
            (Some(port), Some((address, relay))) => {
                self.answers(
                    relay,
                    &HostPort {
                        host: address.to_string(),
                        port,
                    },
                )
                .await
            }
            (Some(_), None) => machine.agent.is_some(),
        }
    }

    /// Tries it from a server, and else from this computer: either may have no route there.
    async fn endpoint_takes_writes(
        &self,
        object: &ControlPlane,
        relay: Option<&Session>,
    ) -> Result<(), Wait> {
        let endpoint = for_people(&Endpoints::of(object).published);
        let mut machines = object.spec.machines.iter();
        let owner = machines.find(|it| has_address(it, &endpoint.host));
        let is_it = |host: &Host| owner.is_some_and(|it| it.name == host.name);
        // `up` fails for that machine anyway.
        if self
            .site
            .servers()
            .iter()
            .any(|host| is_it(host) && self.site.is_left_out(host))
        {
            return Ok(());
        }
        let tunnel = async { relay?.tunnel(&endpoint).await.ok() }.await;
        for at in tunnel.iter().chain([&endpoint]) {
            let client = self
                .cluster
                .client_at(at)
                .map_err(|error| Wait::Failed(error.to_string()))?;
            if readyz(&client).await.is_ready() {
                return write(&client).await.map_err(|why| {
                    Wait::Blocked(format!("a write through {endpoint} fails: {why}"))
                });
            }
        }
        if let Some(other) = stand_ins(object).first() {
            let text = format!(
                "warning: spec.endpoint.host {} is no server of this cluster, and does not answer; change it to {}. Until then, \
                 the state directory's kubeconfig uses another server",
                endpoint.host,
                other.ip()
            );
            self.site.context.say(self.site.name(), &text);
            return write(&self.cluster.ready().await?)
                .await
                .map_err(|why| Wait::Blocked(format!("a write fails: {why}")));
        }
        Err(Wait::For(format!(
            "the endpoint {endpoint} to answer; check spec.endpoint and what serves it"
        )))
    }
}
