//! The machines of an object, as `deliver`, `reset` and `up` reach them, and the scripts in their Secrets.

use std::collections::BTreeMap;
use std::error::Error;
use std::rc::Rc;
use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use kube::api::ApiResource;
use kube::{Api, Client, ResourceExt};
use seedbed_clients::kube_ext::owner::is_controlled_by_uid;
use seedbed_core::crd::{self, ControlPlane, EtcdCluster, NodePool};
use seedbed_core::domain::show;
use seedbed_core::machine_config::script::Identity;
use seedbed_core::objects::{names, release};
use seedbed_core::pki::Ca;
use seedbed_core::pki::secret_names::{self, CERTIFICATE, VALUE};

use super::connect::{self, Owner};
use super::manifest::{Manifest, title};
use super::network;
use super::wait::{Wait, Waiter};
use crate::context::Context;
use crate::deliver::{Host, Network, NodeState, Target};

/// The operator publishes a machine config within seconds, once etcd has taken the machine's member.
const PUBLICATION: Duration = Duration::from_secs(180);

/// The listed machines of a ControlPlane, an EtcdCluster or a NodePool.
pub(crate) struct Inventory {
    /// `ControlPlane prod`.
    pub title: String,
    pub name: String,
    /// `prod -n clusters`, for the commands in messages.
    pub arguments: String,
    pub hosts: Vec<Host>,
    /// `status.outOfService`, which remembers machines that have left the list.
    pub out_of_service: Vec<crd::OutOfService>,
    /// Where machines have their certificates, and etcd's data.
    pub folders: [String; 2],
    /// Whether a request on a machine's Secret takes it out of the cluster.
    pub releases: bool,
    /// Whether every machine has an etcd member, so that none can take another's place.
    pub lacks_spare: bool,
    pub resource: ApiResource,
    pub network: Rc<Network>,
    /// By the name of the worker.
    nodes: BTreeMap<String, NodeState>,
    /// The CA by which its machines are known.
    ca: Ca,
    uid: String,
    /// What the names of its machines' Secrets begin with.
    cluster: String,
    is_pool: bool,
}

fn host(
    name: &str,
    address: Option<&String>,
    hostname: Option<&String>,
    ssh: Option<&crd::Ssh>,
) -> Host {
    let given = ssh.and_then(|ssh| ssh.destination.as_ref()).or(address);
    Host {
        name: name.to_owned(),
        destination: given.map_or(name, String::as_str).to_owned(),
        address: address.and_then(|address| address.parse().ok()),
        hostname: hostname.cloned(),
    }
}

fn are_all_needed(machines: &[crd::Machine], voters: i32) -> bool {
    usize::try_from(voters).is_ok_and(|voters| machines.len() <= voters)
}

impl Inventory {
    fn new<K: ResourceExt<DynamicType = ()>>(
        object: &K,
        machines: &[crd::Machine],
        certificates: Option<&crd::Certificates>,
        data_dir: Option<&String>,
    ) -> Self {
        let certificates = certificates.and_then(|given| given.directory.as_deref());
        let host = |it: &crd::Machine| {
            host(
                &it.name,
                Some(&it.address),
                it.hostname.as_ref(),
                it.ssh.as_ref(),
            )
        };
        Self {
            title: title(object),
            name: object.name_any(),
            arguments: format!(
                "{} -n {}",
                object.name_any(),
                object.namespace().unwrap_or_default()
            ),
            hosts: machines.iter().map(host).collect(),
            out_of_service: Vec::new(),
            folders: [
                certificates.unwrap_or("/etc/kubernetes/pki").to_owned(),
                data_dir.map_or("/var/lib/etcd", String::as_str).to_owned(),
            ],
            releases: true,
            lacks_spare: false,
            resource: ApiResource::erase::<K>(&()),
            network: Rc::default(),
            nodes: BTreeMap::new(),
            ca: Ca::Cluster,
            uid: object.uid().unwrap_or_default(),
            cluster: object.name_any(),
            is_pool: false,
        }
    }

    pub(crate) fn of_control_plane(object: &ControlPlane) -> Self {
        let spec = &object.spec;
        let data_dir = spec.etcd.as_ref().and_then(|etcd| etcd.data_dir.as_ref());
        Self {
            out_of_service: object
                .status
                .iter()
                .flat_map(|status| status.out_of_service.clone())
                .collect(),
            releases: spec.has_stacked_etcd(),
            lacks_spare: spec.has_stacked_etcd() && are_all_needed(&spec.machines, spec.replicas),
            ..Self::new(object, &spec.machines, spec.certificates.as_ref(), data_dir)
        }
    }

    pub(crate) fn of_etcd_cluster(object: &EtcdCluster) -> Self {
        let spec = &object.spec;
        let (certificates, data_dir) = (spec.certificates.as_ref(), spec.data_dir.as_ref());
        Self {
            lacks_spare: are_all_needed(&spec.machines, spec.size),
            ca: Ca::Etcd,
            ..Self::new(object, &spec.machines, certificates, data_dir)
        }
    }

    pub(crate) fn of_pool(object: &NodePool, control_plane: Option<&ControlPlane>) -> Self {
        let certificates = control_plane.and_then(|of| of.spec.certificates.as_ref());
        let host = |it: &crd::Worker| {
            host(
                &it.name,
                it.address.as_ref(),
                it.hostname.as_ref(),
                it.ssh.as_ref(),
            )
        };
        let node = |row: &crd::WorkerStatus| match (row.joined, row.node_ready) {
            (Some(false), _) => NodeState::Missing,
            (_, Some(false)) => NodeState::NotReady,
            _ => NodeState::Fine,
        };
        let rows = object.status.iter().flat_map(|status| &status.machines);
        Self {
            nodes: rows.map(|row| (row.name.clone(), node(row))).collect(),
            hosts: object.spec.machines.iter().flatten().map(host).collect(),
            cluster: object.spec.control_plane_ref.name.clone(),
            out_of_service: object
                .status
                .iter()
                .flat_map(|status| status.out_of_service.clone())
                .collect(),
            is_pool: true,
            ..Self::new(object, &[], certificates, None)
        }
    }

    /// That of the ControlPlane with this name, or else of the EtcdCluster, or else of the NodePool.
    pub(crate) async fn find(
        client: &Client,
        namespace: &str,
        name: &str,
    ) -> Result<Self, Box<dyn Error>> {
        let mut stored = Manifest::default();
        let inventory = match connect::owner_of_machines(client, namespace, name).await? {
            Some(Owner::ControlPlane(object)) => {
                Self::of_control_plane(stored.control_planes.push_mut((*object).clone()))
            }
            Some(Owner::EtcdCluster(object)) => {
                Self::of_etcd_cluster(stored.etcd_clusters.push_mut((*object).clone()))
            }
            None => {
                let pool = connect::find_pool(client, namespace, name).await?;
                let pool = pool.ok_or_else(|| connect::nothing(name, namespace))?;
                let cluster = connect::find::<ControlPlane>(
                    client,
                    namespace,
                    &pool.spec.control_plane_ref.name,
                )
                .await?;
                stored.control_planes.extend(cluster.as_deref().cloned());
                Self::of_pool(stored.node_pools.push_mut(pool), cluster.as_deref())
            }
        };
        Ok(Self {
            network: network::of(&stored, None),
            ..inventory
        })
    }

    /// What tells its machines from those of other clusters. `None`: the seed has no CA for it.
    pub(crate) async fn identity(&self, api: &Api<Secret>) -> Result<Option<Identity>, String> {
        let name = secret_names::ca(&self.cluster, self.ca);
        let found = api.get_opt(&name).await;
        let found = found
            .map_err(|error| format!("cannot read Secret {name}: {}", super::reason(&error)))?;
        let file = if self.ca == Ca::Etcd {
            "etcd/ca.crt"
        } else {
            "ca.crt"
        };
        let pem = found.and_then(|secret| secret.data?.remove(CERTIFICATE));
        Ok(pem.map(|pem| Identity::new(format!("{}/{file}", self.folders[0]), &pem.0)))
    }

    pub(crate) fn host(&self, name: &str) -> Result<&Host, String> {
        let found = self.hosts.iter().find(|host| host.name == name);
        found.ok_or_else(|| {
            let listed: Vec<&str> = self.hosts.iter().map(|host| &*host.name).collect();
            let (title, name, listed) = (&self.title, show(name), listed.join(", "));
            format!("{title} has no machine {name}; add it to spec.machines, which has: {listed}. For a worker, name its NodePool instead")
        })
    }

    /// The row of a machine that has left the list.
    pub(crate) fn former(&self, name: &str) -> Option<&crd::OutOfService> {
        let is_listed = self.hosts.iter().any(|host| host.name == name);
        let mut rows = self.out_of_service.iter();
        rows.find(|row| row.name == name).filter(|_| !is_listed)
    }

    pub(crate) fn secret_name(&self, host: &Host) -> String {
        names::worker_config(&self.cluster, &host.name)
    }

    /// The machine-config Secret of a machine, unless somebody else has made it.
    pub(crate) async fn secret(
        &self,
        api: &Api<Secret>,
        host: &Host,
    ) -> Result<Option<Secret>, String> {
        let name = self.secret_name(host);
        let found = api.get_opt(&name).await;
        let found = found
            .map_err(|error| format!("cannot read Secret {name}: {}", super::reason(&error)))?;
        Ok(found.filter(|secret| is_controlled_by_uid(&secret.metadata, &self.uid)))
    }

    /// A machine with its script. `None`: it has no machine config, as spares do.
    pub(crate) async fn target(
        &self,
        api: &Api<Secret>,
        host: &Host,
    ) -> Result<Option<Target>, String> {
        let secret = self.secret(api, host).await?;
        let Some(mut secret) = secret.filter(|secret| !release::is_requested(secret)) else {
            return Ok(None);
        };
        let Some(user_data) = secret.data.take().unwrap_or_default().remove(VALUE) else {
            return Ok(None);
        };
        let mut target = Target::new(host.clone(), user_data.0, &self.network).ok_or_else(|| {
            format!(
                "the user data of {} is no script; set spec.machineConfig.format: Script in {}, which changes no machine",
                host.name, self.title
            )
        })?;
        let node = self.nodes.get(&host.name).copied().unwrap_or_default();
        let has_joined = match self.is_pool {
            true => !has_token(&secret) && node != NodeState::Missing,
            false => has_started_its_member(&secret),
        };
        target.joined = has_joined.then(|| self.arguments.clone());
        // Without a token, it could not join.
        target.node = match node {
            _ if has_token(&secret) => NodeState::Missing,
            NodeState::Missing => NodeState::NotReady,
            known => known,
        };
        Ok(Some(target))
    }

    /// Waits until a worker has its Node again.
    pub(crate) async fn rejoined(
        &self,
        context: &Context,
        api: &Api<Secret>,
        host: &Host,
    ) -> Result<(), String> {
        let has_joined = async || {
            let secret = self.secret(api, host).await.map_err(Wait::Because)?;
            secret
                .filter(|secret| !has_token(secret))
                .ok_or_else(|| Wait::For("its Node".to_owned()))
        };
        Waiter::new(context, &host.name, PUBLICATION)
            .hint("Run this again, in case its token has changed, or see journalctl -u kubelet there.")
            .until(has_joined)
            .await?;
        context.say(&host.name, "has joined");
        Ok(())
    }

    /// The same for a machine that is to serve, whose machine config may be on its way.
    pub(crate) async fn awaited_target(
        &self,
        context: &Context,
        api: &Api<Secret>,
        host: &Host,
    ) -> Result<Target, String> {
        let published = async || {
            let target = self.target(api, host).await.map_err(Wait::Failed)?;
            target.ok_or_else(|| Wait::For("its machine config".to_owned()))
        };
        let hint = format!(
            "It is a spare or released, or {} is held up; see seedbed status {}",
            self.title, self.arguments
        );
        Waiter::new(context, &host.name, PUBLICATION)
            .hint(&hint)
            .until(published)
            .await
    }
}

/// The annotation stays once a worker has joined, but is empty.
fn has_token(config: &Secret) -> bool {
    config
        .annotations()
        .get(names::ANNOTATION_TOKEN_ID)
        .is_some_and(|id| !id.is_empty())
}

/// Whether the member that a machine config is for has started. The Secret may still name an earlier member of its machine.
fn has_started_its_member(config: &Secret) -> bool {
    let said = |key: &str| config.annotations().get(key);
    let started = said(names::ANNOTATION_KEEPS_DATA_OF);
    started.is_some() && started == said(names::ANNOTATION_MEMBER)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Otherwise `deliver` refuses a machine that was reinstalled for a restore or a repair.
    #[test]
    fn a_machine_with_a_new_member_has_not_joined() {
        let has_started = |member: &str| {
            let annotations = json!({
                names::ANNOTATION_MEMBER: member,
                names::ANNOTATION_KEEPS_DATA_OF: "cp-1",
            });
            let config = json!({"metadata": {"annotations": annotations}});
            has_started_its_member(&serde_json::from_value(config).unwrap())
        };
        assert!(has_started("cp-1"));
        assert!(!has_started("cp-1_4"));
        assert!(!has_started_its_member(&Secret::default()));
    }
}
