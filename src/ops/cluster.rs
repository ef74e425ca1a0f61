//! The API of a cluster that manages itself, at its machines' own addresses: the endpoint may not lead there yet. Behind a jump host,
//! it is reached through SSH.

use std::error::Error;
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt};
use kube::api::{ApiResource, DynamicObject, Patch, PatchParams, PostParams};
use kube::{Api, Client, Resource, ResourceExt};
use seedbed_core::workload::addon::AddonObject;
use serde::Serialize;
use serde_json::{Value, json};

use super::access::Access;
use super::causes;
use super::manifest::Manifest;
use super::wait::{Wait, Waiter};
use crate::crd::AddonPolicy;
use crate::deliver::trouble::Cause;
use crate::deliver::{Host, Ssh};
use crate::domain::{ControlPlane, HostPort};
use crate::kube_ext::call::{reason, send};
use crate::workload::{AddonClient, Readiness, readyz};

const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// How long to wait while nothing changes. Machines may pull images meanwhile.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(10 * 60);

pub(crate) struct Cluster<'a> {
    pub control_plane: &'a ControlPlane,
    ssh: &'a Ssh,
    hosts: &'a [Host],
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
        let connect =
            |server: &HostPort| ssh.client(server, "kubernetes", &access.ca_pem, &access.identity);
        let machines = || control_plane.machines.iter().chain(&control_plane.spares);
        let host_of = |name: &str| hosts.iter().find(|host| host.name == name);
        let mut cluster = Self {
            control_plane,
            ssh,
            hosts,
            clients: Vec::new(),
        };
        let is_known =
            |name: &str| host_of(name).is_some_and(|host| ssh.has_tried(&host.destination));
        if !machines().all(|machine| is_known(machine.name.as_str())) {
            let direct = machines().map(|machine| connect(&machine.api_endpoint()));
            cluster.clients = direct.collect::<Result<_, _>>()?;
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
                cluster.clients.push(connect(&machine.api_endpoint())?);
                cluster
                    .clients
                    .push(connect(&session.tunnel(&machine.api_endpoint()).await?)?);
            }
        }
        Ok(cluster)
    }

    /// A client for an API server that is ready now.
    pub(crate) async fn ready(&self) -> Result<Client, Wait> {
        let asked = self
            .clients
            .iter()
            .map(async |client| (client, readyz(client).await));
        let (mut asked, mut is_other): (FuturesUnordered<_>, _) = (asked.collect(), false);
        while let Some((client, answer)) = asked.next().await {
            if answer.is_ready() {
                return Ok(client.clone());
            }
            is_other |= answer == Readiness::OtherCluster;
        }
        Err(match is_other {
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
    pub(crate) async fn apply_manifest(&self, manifest: &Manifest) -> Result<(), Box<dyn Error>> {
        let namespace = &self.control_plane.namespace;
        let secrets = manifest.secrets.values().map(|one| written(one, namespace));
        let config_maps = manifest.config_maps.values();
        let contents = secrets.chain(config_maps.map(|one| written(one, namespace)));
        self.apply("kubectl", contents).await?;
        for object in &manifest.control_planes {
            self.apply_as_kubectl(object).await?;
        }
        for object in &manifest.node_pools {
            self.apply_as_kubectl(object).await?;
        }
        Ok(())
    }

    /// Applies on the client's side. The server would keep a machine that `kubectl apply` has added and the file no longer has.
    async fn apply_as_kubectl<K>(&self, object: &K) -> Result<(), String>
    where
        K: Resource<DynamicType = ()> + Serialize,
    {
        let (namespace, name) = (&self.control_plane.namespace, object.name_any());
        let mut wanted = written(object, namespace);
        wanted["metadata"]["annotations"][LAST_APPLIED] = format!("{wanted}\n").into();
        let step = async |client| {
            let kind = ApiResource::erase::<K>(&());
            let api = Api::<DynamicObject>::namespaced_with(client, namespace, &kind);
            let applied = match api.get_metadata_opt(&name).await? {
                Some(stored) => {
                    let last = stored.annotations().get(LAST_APPLIED);
                    let last = last.and_then(|text| serde_json::from_str(text).ok());
                    let patch =
                        Patch::Merge(with_removals(wanted.clone(), &last.unwrap_or_default()));
                    send(&api, |to| to.patch(&name, &PatchParams::default(), &patch)).await
                }
                None => {
                    let text = wanted.to_string().into_bytes();
                    send(&api, |to| to.create(&PostParams::default(), text)).await
                }
            };
            applied.map_err(|error| Wait::Blocked(reason(&error)))
        };
        self.wait(&name, step).await
    }
}

/// An object without what only an API server writes.
fn written(object: &(impl Resource + Serialize), namespace: &str) -> Value {
    let (meta, mut value) = (object.meta(), json!(object));
    value["metadata"] = json!({"name": meta.name, "namespace": namespace});
    for (field, given) in [("labels", &meta.labels), ("annotations", &meta.annotations)] {
        if let Some(given) = given {
            value["metadata"][field] = json!(given);
        }
    }
    value
}

/// The merge patch that writes `wanted`, and removes what only the `last` version had.
fn with_removals(mut wanted: Value, last: &Value) -> Value {
    if let (Some(fields), Some(last)) = (wanted.as_object_mut(), last.as_object()) {
        for (name, last) in last {
            let field = fields.entry(name).or_insert(Value::Null);
            *field = with_removals(field.take(), last);
        }
    }
    wanted
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_that_has_left_the_file_goes_and_those_of_others_stay() {
        let last =
            json!({"rollout": {"drain": "Minor", "strategy": "InPlace"}, "machines": [1, 2]});
        let wanted = json!({"rollout": {"strategy": "InPlace"}, "machines": [1]});
        let mut stored = last.clone();
        stored["rollout"]["reboot"] = json!({});
        json_patch::merge(&mut stored, &with_removals(wanted, &last));
        let rollout = json!({"strategy": "InPlace", "reboot": {}});
        assert_eq!(stored, json!({"rollout": rollout, "machines": [1]}));
    }
}
