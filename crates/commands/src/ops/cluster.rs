//! The API of a cluster that manages itself, at its machines' own addresses: the endpoint may not lead there yet. Behind a jump host,
//! it is reached through SSH.

use std::error::Error;
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt};
use kube::Client;
use seedbed_clients::workload::client::is_unauthorized;
use seedbed_clients::workload::{AddonClient, ClientError, Readiness, readyz};
use seedbed_core::crd::AddonPolicy;
use seedbed_core::domain::{ControlPlane, HostPort};
use seedbed_core::workload::addon::AddonObject;
use seedbed_diagnosis::probes::Probes;
use seedbed_diagnosis::probes::Symptom;
use seedbed_diagnosis::{Finding, Flags, Shell, of_probes};
use serde_json::Value;

use super::access::Access;
use super::apply;
use super::manifest::Manifest;
use super::observe::{Observed, Reader, probe};
use super::seed::Run;
use super::wait::{Wait, Waiter};
use crate::deliver::trouble::{self, Port};
use crate::deliver::{Host, Ssh};

/// How long to wait while nothing changes. Machines may pull images meanwhile.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(10 * 60);

/// How long the API servers have before SSH is tried, too.
const HEAD_START: Duration = Duration::from_millis(1500);

/// Why no API server is ready.
pub(crate) enum NoApi {
    Unready,
    Revoked,
    OtherCluster,
}

impl From<NoApi> for Wait {
    fn from(why: NoApi) -> Self {
        match why {
            NoApi::Unready => Self::For("an API server".to_owned()),
            NoApi::Revoked => Self::Blocked("the cluster has new keys, and no longer accepts this kubeconfig".to_owned()),
            NoApi::OtherCluster => Self::Blocked("the machines run another cluster than the one in --state; give the right directory".to_owned()),
        }
    }
}

pub(crate) struct Cluster<'a> {
    pub control_plane: &'a ControlPlane,
    pub ssh: &'a Ssh,
    hosts: &'a [Host],
    access: Access,
    clients: Vec<Client>,
    pub flags: Flags,
    /// This command stops and restarts programs on purpose.
    pub is_restoring: bool,
}

impl<'a> Cluster<'a> {
    /// Waits until an API server is ready.
    pub(crate) async fn reach(
        control_plane: &'a ControlPlane,
        access: &Access,
        ssh: &'a Ssh,
        hosts: &'a [Host],
    ) -> Result<Self, Box<dyn Error>> {
        let cluster = Self::new(control_plane, access, ssh, hosts).await?;
        cluster.client().await?;
        Ok(cluster)
    }

    /// Finds the ways to its API servers, whether or not one is ready.
    pub(crate) async fn new(
        control_plane: &'a ControlPlane,
        access: &Access,
        ssh: &'a Ssh,
        hosts: &'a [Host],
    ) -> Result<Self, Box<dyn Error>> {
        let machines = || control_plane.machines.iter().chain(&control_plane.spares);
        let host_of = |name: &str| hosts.iter().find(|host| host.name == name);
        // The manifest may replace all of them.
        let leaving = access
            .servers()
            .filter(|old| machines().all(|it| it.api_endpoint() != *old));
        let mut cluster = Self {
            control_plane,
            ssh,
            hosts,
            access: access.clone(),
            clients: Vec::new(),
            flags: Flags::default(),
            is_restoring: false,
        };
        for old in leaving {
            cluster.clients.push(cluster.client_at(&old)?);
        }
        let is_known =
            |name: &str| host_of(name).is_some_and(|host| ssh.has_tried(&host.destination));
        if !machines().all(|machine| is_known(machine.name.as_str())) {
            for machine in machines() {
                cluster
                    .clients
                    .push(cluster.client_at(&machine.api_endpoint())?);
            }
            if let Ok(Ok(_)) = tokio::time::timeout(HEAD_START, cluster.ready()).await {
                return Ok(cluster);
            }
            ssh.connect_all(machines().filter_map(|machine| host_of(machine.name.as_str())))
                .await;
        }
        for machine in machines() {
            let host = host_of(machine.name.as_str());
            if let Some(session) = host.and_then(|host| ssh.connected(&host.destination)) {
                // sshd may forbid tunnels.
                cluster
                    .clients
                    .push(cluster.client_at(&machine.api_endpoint())?);
                cluster
                    .clients
                    .push(cluster.client_at(&session.tunnel(&machine.api_endpoint()).await?)?);
            }
        }
        Ok(cluster)
    }

    /// A client for whichever of its API servers is behind an address.
    pub(super) fn client_at(&self, server: &HostPort) -> Result<Client, ClientError> {
        self.ssh.client(
            server,
            "kubernetes",
            &self.access.ca_pem,
            &self.access.identity,
        )
    }

    /// A client for an API server that is ready now.
    pub(crate) async fn ready(&self) -> Result<Client, NoApi> {
        let asked = self
            .clients
            .iter()
            .map(async |client| (client, readyz(client).await));
        let (mut asked, mut is_other): (FuturesUnordered<_>, _) = (asked.collect(), false);
        let mut is_revoked = false;
        while let Some((client, answer)) = asked.next().await {
            if answer.is_ready() {
                return Ok(client.clone());
            }
            is_other |= answer == Readiness::OtherCluster;
            is_revoked |= is_unauthorized(&answer);
        }
        Err(match is_other {
            _ if is_revoked => NoApi::Revoked,
            true => NoApi::OtherCluster,
            false => NoApi::Unready,
        })
    }

    /// A client for an API server that is ready.
    pub(crate) async fn client(&self) -> Result<Client, String> {
        let name = &self.control_plane.name;
        self.wait(name, async |client| Ok(client)).await
    }

    /// Repeats `step` until it succeeds, and says what it waits for. Any API server may restart meanwhile.
    pub(crate) async fn wait<T>(
        &self,
        about: &str,
        mut step: impl AsyncFnMut(Client) -> Result<T, Wait>,
    ) -> Result<T, String> {
        let attempt = async || step(self.ready().await?).await;
        let waiter = Waiter::new(&self.ssh.context, about, TIMEOUT);
        waiter
            .explained(attempt, async |is_overdue| self.findings(is_overdue).await)
            .await
    }

    /// What its machines say. Only those are asked that SSH is connected to.
    pub(crate) async fn symptoms(&self, has_api: bool) -> Vec<(String, Symptom)> {
        trouble::symptoms(
            self.ssh,
            self.hosts,
            &ports(self.control_plane, has_api),
            has_api,
        )
        .await
    }

    pub(crate) fn reader(&self, client: Client) -> Reader {
        Reader {
            flags: self.flags.clone(),
            tries_endpoint: true,
            ..Reader::new(&self.ssh.context, client)
        }
    }

    /// The diagnosis for a command that waits. The cluster may have neither an API nor a status yet.
    pub(crate) async fn findings(&self, is_overdue: bool) -> Vec<Finding> {
        if self.is_restoring && !is_overdue {
            return Vec::new();
        }
        let client = self.ready().await.ok();
        let mut probes = Probes {
            symptoms: self.symptoms(client.is_some()).await,
            ..Probes::default()
        };
        if let Some(client) = client {
            probes.pods = probe::system_pods(&client).await;
            if let Ok(Some(found)) = self
                .reader(client)
                .one(&self.control_plane.name, &self.control_plane.namespace)
                .await
            {
                let probes = Probes {
                    symptoms: probes.symptoms,
                    pods: probes.pods,
                    is_overdue,
                    ..found.probes
                };
                return Observed { probes, ..found }.findings();
            }
        }
        of_probes(&probes, &Shell::without_api(&self.flags))
    }

    /// Applies objects on the server's side, in order.
    pub(crate) async fn apply(
        &self,
        field_manager: &'static str,
        objects: impl IntoIterator<Item = Value>,
    ) -> Result<(), Box<dyn Error>> {
        let objects = objects.into_iter().map(AddonObject::try_from);
        let mut left: Vec<AddonObject> = objects.collect::<Result<_, _>>()?;
        left.reverse();
        let all = async |client| {
            let mut client = AddonClient::new(client, field_manager);
            while let Some(object) = left.last() {
                let refused = |why| Wait::Blocked(format!("{object}: {why}")).at(left.len());
                let write = client.begin(object, AddonPolicy::OnChange, false).await;
                write.map_err(refused)?.await.map_err(refused)?;
                left.pop();
            }
            Ok(())
        };
        Ok(self.wait(&self.control_plane.name, all).await?)
    }

    /// Applies the user's objects.
    pub(crate) async fn apply_manifest(&self, manifest: &Manifest) -> Result<(), String> {
        for object in apply::contents(manifest)
            .iter()
            .chain(&apply::own(manifest))
        {
            self.wait(&self.control_plane.name, async |client| {
                object.apply(client, Run::Real).await
            })
            .await?;
        }
        Ok(())
    }
}

fn ports(control_plane: &ControlPlane, has_api: bool) -> Vec<Port> {
    let endpoint = (control_plane.node_endpoint()).filter(|_| control_plane.endpoint.is_some());
    let mut ports = Vec::from_iter(endpoint.map(|at| Port { machine: None, at }));
    for machine in &control_plane.machines {
        let api = machine.api_endpoint();
        let peer = HostPort {
            port: 2380,
            ..api.clone()
        };
        let agent = control_plane
            .agent
            .as_ref()
            .filter(|_| !has_api)
            .map(|it| HostPort {
                port: it.port,
                ..api.clone()
            });
        ports.extend([peer, api].into_iter().chain(agent).map(|at| Port {
            machine: Some(machine.name.to_string()),
            at,
        }));
    }
    ports
}
