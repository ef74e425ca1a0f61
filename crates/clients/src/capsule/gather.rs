//! Reads a capsule from a seed, with the rights of the operator.
//!
//! Whoever may write a spec chooses who can decrypt its backups. So a capsule has only what that person's machines could get,
//! too: the object's own Secrets, and those keys of others that a spec may refer to.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::ListParams;
use kube::{Api, Client, Resource, ResourceExt};
use seedbed_core::bounds::Bound;
use seedbed_core::crd::{ControlPlane, EtcdCluster, NodePool};
use seedbed_core::domain::weight;
use seedbed_core::objects::kept::{self, Kept, Keyed};
use seedbed_core::objects::ledger_backup::ledger_text;
use seedbed_core::objects::referenced::contents_of;
use seedbed_core::objects::{etcd_cluster, names};
use seedbed_core::pki::secret_names::{self, PkiSecret};
use seedbed_core::pki::{Ca, Leaf};
use seedbed_core::resolve::fields::{Content, ContentKind, ContentRef, source_references};
use seedbed_core::resolve::{self, control_plane, node_pool};
use serde::Serialize;

use crate::backup::SECRET_KEYS;
use crate::capsule::{Capsule, CapsuleError, Owner};
use crate::kube_ext::guarded::OBJECTS_PER_PAGE;
use crate::kube_ext::owner::{controller_of, is_controlled_by};
use crate::kube_ext::read::{Foreign, get_opt, list};
use crate::own_image;

impl Capsule {
    /// The capsule of a dedicated EtcdCluster, or of the ControlPlane that owns a stacked one. Has the ledger of `etcd`.
    pub async fn gather(client: &Client, etcd: &EtcdCluster) -> Result<Self, CapsuleError> {
        let mut seed = Reader::new(client, etcd);
        let Some(name) = etcd_cluster::owner(etcd) else {
            let mut capsule = Self::new(Owner::EtcdCluster(Box::new(EtcdCluster {
                metadata: portable(&etcd.metadata),
                spec: etcd.spec.clone(),
                status: None,
            })));
            let brought = vec![PkiSecret::Ca(Ca::Etcd)];
            Box::pin(seed.keys(etcd, brought, ledger_text(etcd), &mut capsule)).await?;
            return Box::pin(seed.referenced(capsule)).await;
        };
        let owner = get_opt::<ControlPlane>(&seed.api(), name).await?;
        let owner = owner.filter(|owner| is_controlled_by(&etcd.metadata, owner));
        let owner = owner.ok_or_else(|| CapsuleError::Gone(name.to_owned()))?;
        Box::pin(Self::of_control_plane(client, &owner, Some(etcd))).await
    }

    /// The capsule of a ControlPlane. `etcd` is the EtcdCluster that it owns.
    pub async fn of_control_plane(
        client: &Client,
        object: &ControlPlane,
        etcd: Option<&EtcdCluster>,
    ) -> Result<Self, CapsuleError> {
        let mut seed = Reader::new(client, object);
        let mut capsule = Self::new(Owner::ControlPlane(Box::new(ControlPlane {
            metadata: portable(&object.metadata),
            spec: object.spec.clone(),
            status: None,
        })));
        let self_hosted = object.status.as_ref().and_then(|status| status.self_hosted);
        let noted = object.annotations().get(names::ANNOTATION_HOSTED_IN);
        capsule.hosted_in = self_hosted.and(object.namespace()).or(noted.cloned());
        let (brought, ledger) = (
            PkiSecret::adoptable(&object.spec),
            etcd.and_then(ledger_text),
        );
        Box::pin(seed.keys(object, brought, ledger, &mut capsule)).await?;

        let its = |mut pool: NodePool| {
            let is_its = pool.spec.control_plane_ref.name == object.name_any();
            pool.follow(&object.spec);
            (is_its && pool.metadata.deletion_timestamp.is_none()).then(|| NodePool {
                metadata: portable(&pool.metadata),
                spec: pool.spec,
                status: None,
            })
        };
        let pools = ListParams::default().limit(OBJECTS_PER_PAGE);
        capsule.node_pools = seed.list(pools, its).await?;
        for pool in (capsule.node_pools.iter()).filter(|pool| pool.spec.has_agent()) {
            let configs = names::worker_config_selector(&pool.name_any());
            let configs = ListParams::default().labels(&configs);
            let certified = seed.list(configs, |config| agent_certificate(config, pool));
            capsule.worker_secrets.extend(certified.await?);
        }
        Box::pin(seed.referenced(capsule)).await
    }

    /// All keys of Secrets and ConfigMaps that its specs refer to.
    fn references(&self) -> BTreeSet<ContentRef> {
        let mut references = match &self.owner {
            Owner::EtcdCluster(object) => resolve::etcd_cluster::references(&object.spec),
            Owner::ControlPlane(object) => {
                let addons = object.spec.enabled_addons();
                let sources = addons.filter_map(|addon| addon.content_from.as_ref());
                let own = control_plane::references(&object.spec);
                sources.flat_map(source_references).chain(own).collect()
            }
        };
        let backup = match &self.owner {
            Owner::EtcdCluster(object) => object.spec.backup.as_ref(),
            Owner::ControlPlane(object) => object.spec.backup.as_ref(),
        };
        if let Some(name) = backup.and_then(|it| it.s3.as_ref()?.credentials_secret_name.as_ref()) {
            references.extend(SECRET_KEYS.map(|key| ContentRef {
                kind: ContentKind::Secret,
                name: name.clone(),
                key: key.to_owned(),
            }));
        }
        let pools = self.node_pools.iter();
        references.extend(pools.flat_map(|pool| node_pool::references(&pool.spec)));
        references
    }
}

/// One namespace of a seed, and how many bytes may still be taken from it.
struct Reader<'a> {
    client: &'a Client,
    namespace: String,
    left: usize,
}

impl<'a> Reader<'a> {
    fn new(client: &'a Client, object: &impl ResourceExt) -> Self {
        Self {
            client,
            namespace: object.namespace().unwrap_or_default(),
            left: Bound::CapsuleBytes.limit(),
        }
    }

    fn api<K>(&self) -> Api<K>
    where
        K: Resource<Scope = k8s_openapi::NamespaceResourceScope, DynamicType = ()>,
    {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    fn take<T: Serialize>(&mut self, object: T) -> Result<T, CapsuleError> {
        let left = self.left.checked_sub(weight(&object));
        self.left = left.ok_or(CapsuleError::TooLarge)?;
        Ok(object)
    }

    /// What `keep` makes of the listed objects.
    async fn list<K>(
        &mut self,
        mut params: ListParams,
        keep: impl Fn(K) -> Option<K>,
    ) -> Result<Vec<K>, CapsuleError>
    where
        K: Foreign + Serialize,
        K: Resource<Scope = k8s_openapi::NamespaceResourceScope, DynamicType = ()>,
    {
        let mut kept = Vec::new();
        loop {
            let page = list(&self.api(), &params).await?;
            for object in page.items.into_iter().filter_map(&keep) {
                kept.push(self.take(object)?);
            }
            params.continue_token = page.next;
            if params.continue_token.is_none() {
                return Ok(kept);
            }
        }
    }

    /// Adds the ledger and the Secrets of `object`, with those `adoptable` ones that the user has brought.
    async fn keys<K: Keyed>(
        &mut self,
        object: &K,
        adoptable: Vec<PkiSecret>,
        ledger: Option<String>,
        capsule: &mut Capsule,
    ) -> Result<(), CapsuleError> {
        let (name, api) = (object.name_any(), self.api::<Secret>());
        let own = |mut secret: Secret| {
            if kept::is_machine_config(&secret) {
                secret.data = None;
            }
            is_controlled_by(&secret.metadata, object).then_some(secret)
        };
        let labelled = ListParams::default().labels(&format!("{}={name}", K::LABEL));
        let owned = self.list(labelled, own).await?.into_iter();
        let owned: BTreeMap<_, _> = owned.map(|secret| (secret.name_any(), secret)).collect();
        for name in adoptable.iter().map(|secret| secret.name(&name)) {
            if !owned.contains_key(&name)
                && let Some(mut brought) = get_opt(&api, &name).await?
                && controller_of(&brought.metadata).is_none()
            {
                brought.metadata = named(&brought);
                capsule.user_secrets.push(self.take(brought)?);
            }
        }
        // It may have keys that somebody has deleted, and tells a command which image the operator has.
        let copy = match object.kept().and_then(|kept| kept.secret_name.as_deref()) {
            Some(name) => get_opt(&api, name).await?,
            None => None,
        };
        let copy = copy.filter(|copy| kept::is_held_by(copy, object));
        let before = copy.as_ref().and_then(Kept::read).unwrap_or_default();
        let mut kept = before.following(object, &owned, &capsule.user_secrets, ledger);
        let is_brought = |secret: &Secret| {
            let mut brought = capsule.user_secrets.iter();
            brought.any(|brought| brought.metadata.name == secret.metadata.name)
        };
        kept.secrets.retain(|secret| !is_brought(secret));
        kept.summary.agent_image = own_image::get().or(kept.summary.agent_image);
        (capsule.summary, capsule.ledger) = (kept.summary, kept.ledger);
        capsule.secrets = kept.secrets;
        Ok(())
    }

    /// Adds what the specs refer to. What is missing or refused is so for the operator, too, whose status says it.
    async fn referenced(mut self, mut capsule: Capsule) -> Result<Capsule, CapsuleError> {
        let mut holders = BTreeMap::<_, BTreeSet<ContentRef>>::new();
        for reference in capsule.references() {
            let holder = (reference.kind, reference.name.clone());
            holders.entry(holder).or_default().insert(reference);
        }
        for brought in &capsule.user_secrets {
            holders.remove(&(ContentKind::Secret, brought.name_any()));
        }
        for ((kind, name), references) in holders {
            let (mut secrets, mut config_maps) = (BTreeMap::new(), BTreeMap::new());
            match kind {
                ContentKind::Secret => {
                    let found = get_opt::<Secret>(&self.api(), &name).await?;
                    secrets.extend(found.map(|found| (name, found)));
                }
                ContentKind::ConfigMap => {
                    let found = get_opt::<ConfigMap>(&self.api(), &name).await?;
                    config_maps.extend(found.map(|found| (name, found)));
                }
            }
            let allowed = contents_of(references, &secrets, &config_maps).into_iter();
            let allowed = allowed.filter(|(_, content)| matches!(content, Content::Found(_)));
            let keys: BTreeSet<String> = allowed.map(|(reference, _)| reference.key).collect();
            for mut secret in secrets.into_values().filter(|_| !keys.is_empty()) {
                let data = secret.data.get_or_insert_default();
                // Its type may ask for the other keys.
                secret.type_.take_if(|_| data.len() > keys.len());
                data.retain(|key, _| keys.contains(key));
                secret.metadata = named(&secret);
                capsule.user_secrets.push(self.take(secret)?);
            }
            for mut map in config_maps.into_values().filter(|_| !keys.is_empty()) {
                if let Some(data) = &mut map.data {
                    data.retain(|key, _| keys.contains(key));
                }
                if let Some(data) = &mut map.binary_data {
                    data.retain(|key, _| keys.contains(key));
                }
                map.metadata = named(&map);
                capsule.user_config_maps.push(self.take(map)?);
            }
        }
        match capsule.to_bytes().len() <= Bound::CapsuleBytes.limit() {
            true => Ok(capsule),
            false => Err(CapsuleError::TooLarge),
        }
    }
}

/// The metadata that means the same in another seed, and the UID.
fn portable(metadata: &ObjectMeta) -> ObjectMeta {
    let of_moves = [
        names::ANNOTATION_MOVED_TO,
        names::ANNOTATION_MOVING,
        names::ANNOTATION_HOSTED_IN,
    ];
    let mut annotations = metadata.annotations.clone().unwrap_or_default();
    annotations.retain(|key, _| !of_moves.contains(&key.as_str()));
    ObjectMeta {
        name: metadata.name.clone(),
        namespace: metadata.namespace.clone(),
        uid: metadata.uid.clone(),
        labels: metadata.labels.clone(),
        annotations: (!annotations.is_empty()).then_some(annotations),
        ..ObjectMeta::default()
    }
}

/// Name and labels. Annotations are left out, because `kubectl apply` repeats all keys in one.
fn named(object: &impl Resource) -> ObjectMeta {
    ObjectMeta {
        name: object.meta().name.clone(),
        labels: object.meta().labels.clone(),
        ..ObjectMeta::default()
    }
}

/// The Secret of a worker of this pool as it is before its user data is added. `None`: it has no agent.
fn agent_certificate(mut config: Secret, pool: &NodePool) -> Option<Secret> {
    let keys = [
        secret_names::leaf_certificate(Leaf::Agent),
        secret_names::leaf_key(Leaf::Agent),
    ];
    let data = config.data.as_mut()?;
    data.retain(|key, _| keys.contains(key));
    let is_wanted = !data.is_empty() && is_controlled_by(&config.metadata, pool);
    config.metadata = named(&config);
    is_wanted.then_some(config)
}
