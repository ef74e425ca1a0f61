//! Reads the old side of a change from the seed: the objects of the manifest as they are there, and what depends on them.
//!
//! Reads with the user's own permissions: the objects of Seedbed's kinds in one namespace, and the
//! Secrets and ConfigMaps that they refer to, but no Secret that Seedbed has created.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::NamespaceResourceScope;
use kube::api::ListParams;
use kube::{Api, Client, Resource, ResourceExt};
use seedbed_clients::kube_ext::guarded::Guarded;
use seedbed_clients::kube_ext::read::{Foreign, get_opt};
use seedbed_core::crd::{ControlPlane, EtcdCluster, NodePool};
use seedbed_core::resolve::fields::ContentKind;
use serde::de::DeserializeOwned;

use crate::context::Context;
use crate::ops::connect::{ConnectError, connect};
use crate::ops::manifest::{Manifest, title};
use crate::ops::reason;

#[derive(Debug, thiserror::Error)]
pub(crate) enum SeedError {
    #[error("{0} (`seedbed diff --old` needs no cluster)")]
    Connect(#[from] ConnectError),
    #[error("the objects are of namespace {given:?}, not {wanted:?}; leave --namespace out")]
    Namespace { given: String, wanted: String },
    #[error("cannot read {what}: {why}")]
    Read { what: String, why: String },
}

/// All objects of a namespace that can be read.
pub(crate) async fn all(client: &Client, namespace: &str) -> Result<Manifest, SeedError> {
    let seed = Seed {
        client: client.clone(),
        namespace: namespace.to_owned(),
    };
    seed.objects(&[]).await
}

/// Adds the Secrets and ConfigMaps that stored objects refer to.
pub(crate) async fn add_contents(client: &Client, stored: &mut Manifest) -> Result<(), SeedError> {
    Seed::of(client, stored)
        .contents(stored, &mut Manifest::default())
        .await
}

/// Connects to the seed of the user's kubeconfig, and gives the objects of `new` their namespace there.
pub(crate) async fn reach(
    context: &Context,
    new: &mut Manifest,
    namespace: Option<String>,
) -> Result<Client, SeedError> {
    let namespace = match (new.namespace(), namespace) {
        (Some(given), Some(wanted)) if given != wanted => {
            return Err(SeedError::Namespace { given, wanted });
        }
        (given, wanted) => given.or(wanted),
    };
    let (client, namespace) = connect(context, namespace).await?;
    new.set_namespace(&namespace);
    Ok(client)
}

/// Reads the objects of `new` that exist, and adds to `new` what it leaves as it is.
pub(crate) async fn read(client: &Client, new: &mut Manifest) -> Result<Manifest, SeedError> {
    let seed = Seed::of(client, new);
    let mut old = seed.objects(&new.names()).await?;
    keep_what_depends(&mut old, new);
    complete(new, &old);
    seed.contents(&mut old, new).await?;
    Ok(old)
}

/// Adds the Secrets and ConfigMaps of `new` that no spec takes content from. Those that the user may not read leave both sides.
pub(crate) async fn add_unreferenced(
    client: &Client,
    old: &mut Manifest,
    new: &mut Manifest,
) -> Result<(), SeedError> {
    let seed = Seed::of(client, new);
    seed.add_rest(&mut old.secrets, &mut new.secrets).await?;
    seed.add_rest(&mut old.config_maps, &mut new.config_maps)
        .await
}

struct Seed {
    client: Client,
    namespace: String,
}

impl Seed {
    fn of(client: &Client, manifest: &Manifest) -> Self {
        Self {
            client: client.clone(),
            namespace: manifest.namespace().unwrap_or_default(),
        }
    }

    fn api<K>(&self) -> Api<K>
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>,
    {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    async fn objects(&self, wanted: &[String]) -> Result<Manifest, SeedError> {
        Ok(Manifest {
            control_planes: self.list(wanted).await?,
            etcd_clusters: self.list(wanted).await?,
            node_pools: self.list(wanted).await?,
            ..Manifest::default()
        })
    }

    /// All objects of a kind. An unreadable one is an error only if it is `wanted`.
    async fn list<K>(&self, wanted: &[String]) -> Result<Vec<K>, SeedError>
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>,
        K: Clone + DeserializeOwned + std::fmt::Debug,
    {
        let api: Api<Guarded<K>> = self.api();
        let found = api.list(&ListParams::default()).await;
        let found = found.map_err(|error| SeedError::Read {
            what: format!("{}s in namespace {:?}", K::kind(&()), self.namespace),
            why: reason(&error),
        })?;
        let mut readable = Vec::new();
        for found in found.items {
            match found.into_object() {
                Ok(object) => readable.push(object),
                Err(unreadable) => {
                    let name = unreadable.metadata.name.unwrap_or_default();
                    let what = format!("{} {name}", K::kind(&()));
                    if wanted.contains(&what) {
                        let why = unreadable.error;
                        return Err(SeedError::Read { what, why });
                    }
                }
            }
        }
        Ok(readable)
    }

    /// Reads the Secrets and ConfigMaps that either side refers to. Those in the manifest have the new content.
    async fn contents(&self, old: &mut Manifest, new: &mut Manifest) -> Result<(), SeedError> {
        let references = old.references().into_iter().chain(new.references());
        let objects: BTreeSet<_> = references.map(|one| (one.kind, one.name)).collect();
        for (kind, name) in objects {
            match kind {
                ContentKind::Secret => {
                    let (old, new) = (&mut old.secrets, &mut new.secrets);
                    self.add(name, old, new).await?;
                }
                ContentKind::ConfigMap => {
                    let (old, new) = (&mut old.config_maps, &mut new.config_maps);
                    self.add(name, old, new).await?;
                }
            }
        }
        Ok(())
    }

    async fn add_rest<K>(
        &self,
        old: &mut BTreeMap<String, K>,
        new: &mut BTreeMap<String, K>,
    ) -> Result<(), SeedError>
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Foreign,
    {
        for name in Vec::from_iter(new.keys().filter(|it| !old.contains_key(*it)).cloned()) {
            match get_opt(&self.api::<K>(), &name).await {
                Ok(found) => old.extend(found.map(|found| (name, found))),
                Err(kube::Error::Api(status)) if status.code == 403 => drop(new.remove(&name)),
                Err(error) => {
                    let (what, why) = (format!("{} {name:?}", K::kind(&())), reason(&error));
                    return Err(SeedError::Read { what, why });
                }
            }
        }
        Ok(())
    }

    /// Reads an object for both sides, if it exists.
    async fn add<K>(
        &self,
        name: String,
        old: &mut BTreeMap<String, K>,
        new: &mut BTreeMap<String, K>,
    ) -> Result<(), SeedError>
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Foreign,
    {
        let found = get_opt(&self.api::<K>(), &name).await;
        let found = found.map_err(|error| SeedError::Read {
            what: format!("{} {name:?}", K::kind(&())),
            why: reason(&error),
        })?;
        if let Some(found) = found {
            new.entry(name.clone()).or_insert_with(|| found.clone());
            old.insert(name, found);
        }
        Ok(())
    }
}

/// Drops old objects that the new ones neither change nor need.
pub(crate) fn keep_what_depends(old: &mut Manifest, new: &Manifest) {
    let names = new.names();
    let given = |title: &String| names.contains(title);
    let pools = new.node_pools.iter();
    let used: BTreeSet<&str> = pools
        .map(|pool| pool.spec.control_plane_ref.name.as_str())
        .collect();
    old.control_planes.retain(|one| {
        let name = one.name_any();
        let etcd = one.spec.etcd_cluster(&name);
        let etcd = etcd.map(|etcd| format!("EtcdCluster {etcd}"));
        given(&title(one)) || used.contains(name.as_str()) || etcd.is_some_and(|etcd| given(&etcd))
    });
    old.node_pools.retain(|pool| {
        let control_plane = format!("ControlPlane {}", pool.spec.control_plane_ref.name);
        given(&title(pool)) || given(&control_plane)
    });
    let control_planes = old.control_planes.iter().chain(&new.control_planes);
    let used: BTreeSet<String> = control_planes
        .filter_map(|one| one.spec.etcd_cluster(&one.name_any()).map(str::to_owned))
        .collect();
    old.etcd_clusters
        .retain(|one| given(&title(one)) || used.contains(&one.name_any()));
}

/// Adds to `new` what applying it would leave as it is: UID and status of its objects, and all other objects.
pub(crate) fn complete(new: &mut Manifest, old: &Manifest) {
    fn adopt<K: Resource + Clone>(new: &mut Vec<K>, old: &[K], take_status: impl Fn(&mut K, &K)) {
        for found in old {
            let name = &found.meta().name;
            match new.iter_mut().find(|one| one.meta().name == *name) {
                Some(object) => {
                    object.meta_mut().uid.clone_from(&found.meta().uid);
                    take_status(object, found);
                }
                None => new.push(found.clone()),
            }
        }
    }
    adopt(
        &mut new.control_planes,
        &old.control_planes,
        |new: &mut ControlPlane, old| new.status.clone_from(&old.status),
    );
    adopt(
        &mut new.etcd_clusters,
        &old.etcd_clusters,
        |new: &mut EtcdCluster, old| new.status.clone_from(&old.status),
    );
    adopt(
        &mut new.node_pools,
        &old.node_pools,
        |new: &mut NodePool, old| new.status.clone_from(&old.status),
    );
}
