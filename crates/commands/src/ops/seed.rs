//! One namespace of a seed, and the calls that commands make there.

use std::fmt;
use std::path::Path;
use std::time::Duration;

use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::api::{ListParams, Patch, PatchParams, PostParams};
use kube::config::Kubeconfig;
use kube::{Api, Client, Config, Resource, ResourceExt};
use seedbed_clients::capsule::Capsule;
use seedbed_clients::kube_ext::call::send;
use seedbed_clients::kube_ext::guarded::OBJECTS_PER_PAGE;
use seedbed_clients::kube_ext::kubeconfig;
use seedbed_clients::kube_ext::owner::is_controlled_by;
use seedbed_clients::kube_ext::read::{Foreign, get_opt, list};
use seedbed_core::conditions::{PAUSED, Reason};
use seedbed_core::crd::{EtcdCluster, NodePool};
use seedbed_core::objects::kept::{self, Keyed};
use serde::Serialize;
use serde_json::{Value, json};

use super::Result;
use super::transfer::check::{self, conditions};
use super::wait::{Wait, Waiter, milestone};
use crate::context::Context;
use crate::ops::connect::{Owner, reach, required_owner};
use crate::ops::reason;

/// How long an operator may take. A reconcile that has just begun ends within a minute.
const TIMEOUT: Duration = Duration::from_secs(90);
/// kubectl and Flux take over the fields of this manager when they apply on the server's side, so Git can remove them later.
const FIELD_MANAGER: &str = "kubectl-client-side-apply";

/// A kind that a move reads and writes.
pub(crate) trait Kind:
    Foreign + Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Serialize + fmt::Debug
{
}

impl<K> Kind for K where
    K: Foreign
        + Resource<Scope = NamespaceResourceScope, DynamicType = ()>
        + Serialize
        + fmt::Debug
{
}

/// Whether a write takes effect.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Run {
    Dry,
    Real,
}

pub(crate) struct Seed {
    pub context: Context,
    client: Client,
    server: String,
    pub namespace: String,
}

impl fmt::Display for Seed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "namespace {} of {}", self.namespace, self.server)
    }
}

impl Seed {
    pub(crate) async fn current(context: &Context, namespace: Option<String>) -> Result<Self> {
        let config = reach(context).await?.config;
        let namespace = namespace.unwrap_or_else(|| config.default_namespace.clone());
        Self::new(context, config, namespace)
    }

    pub(crate) fn of(context: &Context, path: &Path, flag: &str, namespace: &str) -> Result<Self> {
        // The parser's error may quote a key.
        let read = Kubeconfig::read_from(path).ok();
        let config = read.as_ref().and_then(kubeconfig::config).ok_or_else(|| {
            let path = path.display();
            format!("{flag} is {path}, which is no kubeconfig with a current context; give the new seed's")
        })?;
        Self::new(context, config, namespace.to_owned())
    }

    /// A cluster that is its own seed.
    pub(crate) fn over(context: &Context, client: Client, namespace: &str) -> Self {
        Self {
            context: context.clone(),
            client,
            server: "the cluster itself".to_owned(),
            namespace: namespace.to_owned(),
        }
    }

    pub(crate) fn client(&self) -> Client {
        self.client.clone()
    }

    fn new(context: &Context, config: Config, namespace: String) -> Result<Self> {
        let server = config.cluster_url.to_string();
        Ok(Self {
            context: context.clone(),
            client: context.connector.client(config)?,
            server: server.trim_end_matches('/').to_owned(),
            namespace,
        })
    }

    fn api<K: Kind>(&self) -> Api<K> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    fn told<K: Kind, T>(&self, name: &str, answer: kube::Result<T>) -> Result<T> {
        let kind = K::kind(&());
        Ok(answer.map_err(|error| format!("{kind} {name} in {self}: {}", reason(&error)))?)
    }

    pub(crate) async fn get<K: Kind>(&self, name: &str) -> Result<Option<K>> {
        self.told::<K, _>(name, get_opt(&self.api(), name).await)
    }

    async fn list<K: Kind>(&self, labels: &str, keep: impl Fn(&K) -> bool) -> Result<Vec<K>> {
        let mut params = ListParams::default().labels(labels).limit(OBJECTS_PER_PAGE);
        let mut kept = Vec::new();
        loop {
            let page = self.told::<K, _>("list", list(&self.api(), &params).await)?;
            kept.extend(page.items.into_iter().filter(&keep));
            params.continue_token = page.next;
            if params.continue_token.is_none() {
                return Ok(kept);
            }
        }
    }

    /// The NodePools of the ControlPlane with this name.
    pub(crate) async fn pools(&self, name: &str) -> Result<Vec<NodePool>> {
        let is_its = |pool: &NodePool| pool.spec.control_plane_ref.name == name;
        self.list("", is_its).await
    }

    /// The EtcdCluster that a ControlPlane owns.
    pub(crate) async fn stacked_etcd<K: Kind>(&self, owner: &K) -> Result<Option<EtcdCluster>> {
        let found = self.get::<EtcdCluster>(&owner.name_any()).await?;
        Ok(found.filter(|etcd| is_controlled_by(&etcd.metadata, owner)))
    }

    pub(crate) async fn capsule(&self, name: &str) -> Result<Capsule> {
        let capsule = match required_owner(&self.client, &self.namespace, name).await? {
            Owner::EtcdCluster(etcd) => Capsule::gather(&self.client, &etcd).await?,
            Owner::ControlPlane(object) => {
                let etcd = self.stacked_etcd(&*object).await?;
                Capsule::of_control_plane(&self.client, &object, etcd.as_ref()).await?
            }
        };
        check::is_complete(&capsule)?;
        Ok(capsule)
    }

    /// Creates an object with the name, labels, annotations and owner of this one, or replaces the one that has its name.
    /// Returns it as it is stored.
    pub(crate) async fn put<K: Kind>(&self, object: &K, run: Run) -> Result<K> {
        let (name, api, mut object) = (object.name_any(), self.api::<K>(), object.clone());
        let params = PostParams {
            dry_run: run == Run::Dry,
            field_manager: Some(FIELD_MANAGER.to_owned()),
        };
        let given = std::mem::take(object.meta_mut());
        let mut tries = 0..5;
        loop {
            let stored = self.get::<K>(&name).await?;
            let metadata = object.meta_mut();
            *metadata = stored.as_ref().map(K::meta).cloned().unwrap_or_default();
            metadata.name = Some(name.clone());
            metadata.labels.clone_from(&given.labels);
            metadata.annotations.clone_from(&given.annotations);
            (metadata.owner_references).clone_from(&given.owner_references);
            let written = match stored {
                Some(_) => api.replace(&name, &params, &object).await,
                None => api.create(&params, &object).await,
            };
            match written {
                // The operator has written the status.
                Err(kube::Error::Api(status)) if status.code == 409 && tries.next().is_some() => {}
                written => return self.told::<K, _>(&name, written),
            }
        }
    }

    pub(crate) async fn merge<K: Kind>(&self, name: &str, patch: Value, run: Run) -> Result<()> {
        let params = PatchParams {
            dry_run: run == Run::Dry,
            ..PatchParams::default()
        };
        let (api, patch) = (self.api::<K>(), Patch::Merge(patch));
        self.told::<K, _>(name, send(&api, |to| to.patch(name, &params, &patch)).await)
    }

    pub(crate) async fn annotate<K: Kind>(
        &self,
        name: &str,
        (key, value): (&str, &str),
        run: Run,
    ) -> Result<()> {
        let patch = json!({"metadata": {"annotations": {key: value}}});
        self.merge::<K>(name, patch, run).await
    }

    /// Empties the status, so that the operator takes the object for a new one.
    pub(crate) async fn forget_status<K: Kind>(&self, name: &str) -> Result<()> {
        let patch = json!([{"op": "replace", "path": "/status", "value": {}}]);
        let patch = Patch::<()>::Json(serde_json::from_value(patch)?);
        let (api, params) = (self.api::<K>(), PatchParams::default());
        self.told::<K, _>(
            name,
            api.patch_status(name, &params, &patch).await.map(drop),
        )
    }

    pub(crate) async fn delete<K: Kind>(&self, name: &str) -> Result<()> {
        let (api, params) = (self.api::<K>(), kube::api::DeleteParams::default());
        self.told::<K, _>(name, send(&api, |to| to.delete(name, &params)).await)
    }

    /// Deletes the copies from which this object, or a later one of its name, would take the cluster back.
    pub(crate) async fn delete_copies<K: Keyed>(&self, object: &K) -> Result<()> {
        let copies = kept::selector::<K>(&object.name_any());
        let is_its = |copy: &Secret| kept::is_held_by(copy, object);
        for copy in self.list(&copies, is_its).await? {
            self.delete::<Secret>(&copy.name_any()).await?;
        }
        Ok(())
    }

    /// Waits until `is_so` accepts an object. It says what is lacking otherwise.
    pub(crate) async fn until<K: Kind>(
        &self,
        name: &str,
        is_so: impl Fn(&K) -> std::result::Result<(), String>,
    ) -> Result<K> {
        let what = format!("{} {name} in {self}", K::kind(&()));
        let attempt = async || {
            let found = get_opt(&self.api(), name).await?;
            let found = found.ok_or_else(|| Wait::Failed(format!("{what} is gone")))?;
            is_so(&found).map_err(|why| Wait::Because(why).at(milestone(&found)))?;
            Ok(found)
        };
        Ok(Waiter::new(&self.context, &what, TIMEOUT)
            .diagnosing(&self.client, &self.namespace, name)
            .until(attempt)
            .await?)
    }

    /// Waits until the operator says that it holds an object for this reason. Its reconciles of one object do not overlap, so it
    /// has stopped writing by then. `or_else` is one more way out.
    pub(crate) async fn held<K: Kind>(&self, name: &str, why: Reason, or_else: &str) -> Result<K> {
        let is_held = |object: &K| {
            let is_it = |one: &Condition| {
                let is_current = one.observed_generation == object.meta().generation;
                is_current && one.type_ == PAUSED && Reason::of(one) == Some(why)
            };
            let silent = || {
                format!(
                    "its operator has not confirmed the hold. It has to run on a Ready Node, watch this namespace, and have the release of this command{or_else}"
                )
            };
            let said = conditions(object);
            said.iter().any(is_it).then_some(()).ok_or_else(silent)
        };
        self.until(name, is_held).await
    }
}
