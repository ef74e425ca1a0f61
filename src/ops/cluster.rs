//! The API of a cluster that manages itself, at its machines' own addresses: the endpoint may not lead there yet. Behind a jump host,
//! it is reached through SSH.

use std::error::Error;
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt};
use kube::Client;
use seedbed_core::workload::addon::AddonObject;
use serde_json::Value;

use super::access::Access;
use super::manifest::Manifest;
use super::seed::Run;
use super::wait::{Wait, Waiter};
use super::{apply, causes};
use crate::crd::AddonPolicy;
use crate::deliver::trouble::Cause;
use crate::deliver::{Host, Ssh};
use crate::domain::{ControlPlane, HostPort};
use crate::workload::{AddonClient, ClientError, Readiness, readyz};

/// How long to wait while nothing changes. Machines may pull images meanwhile.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(10 * 60);

pub(super) const REVOKED: &str = "the cluster has new keys, and no longer accepts this kubeconfig";

pub(crate) struct Cluster<'a> {
    pub control_plane: &'a ControlPlane,
    ssh: &'a Ssh,
    hosts: &'a [Host],
    access: Access,
    clients: Vec<Client>,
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
            if cluster.ready().await.is_ok() {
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
    pub(crate) async fn ready(&self) -> Result<Client, Wait> {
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
            is_revoked |= matches!(&answer, Readiness::NotReady(why) if why == "Unauthorized");
        }
        Err(match is_other {
            _ if is_revoked => Wait::Blocked(REVOKED.to_owned()),
            true => Wait::Blocked(
                "the machines run another cluster than the one in --state; give the right directory".to_owned(),
            ),
            false => Wait::For(
                "an API server".to_owned(),
            ),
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
        let waiter = Waiter::new(about, TIMEOUT);
        waiter
            .explained(attempt, async || self.causes().await)
            .await
    }

    /// Everything that looks wrong on its machines and with its pods.
    pub(crate) async fn causes(&self) -> Vec<Cause> {
        let client = self.ready().await.ok();
        causes::find(self.control_plane, client.as_ref(), self.ssh, self.hosts).await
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
                let refused = |why| Wait::Blocked(format!("{object}: {why}"));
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
