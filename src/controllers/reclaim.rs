//! Gives an object back what a restore of the seed has left without an owner, once `seedbed.dev/reclaim` asks for that.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::api::{Patch, PatchParams, PostParams};
use kube::core::PartialObjectMeta;
use kube::{Api, Resource, ResourceExt};
use seedbed_clients::kube_ext::read::{get, get_opt};
use seedbed_core::crd::{ControlPlane, EtcdCluster, NodePool};
use seedbed_core::objects::kept::{self, Kept, Keyed};
use seedbed_core::objects::{names, reclaim};
use serde_json::json;

use crate::context::Context;
use crate::error::Error;
use crate::memory::Expiring;
use crate::owned_secrets::{metadata, owner_reference};

/// The last request that this process has carried out for an object.
pub type Memory = Expiring<Timestamp>;

/// A request that has yet to be carried out.
struct Request<'a, K> {
    object: &'a K,
    owner: OwnerReference,
    time: Timestamp,
    context: &'a Context,
}

/// Returns whether it has carried out a request.
pub async fn control_plane(
    object: &ControlPlane,
    memory: &Memory,
    context: &Context,
) -> Result<bool, Error> {
    once(object, memory, context, async |request| {
        request.keys().await?;
        // The last, because its controller then trusts the ledger and the machine configs.
        request.stacked_etcd().await
    })
    .await
}

/// The same for an EtcdCluster on machines of its own.
pub async fn etcd_cluster(
    object: &EtcdCluster,
    memory: &Memory,
    context: &Context,
) -> Result<bool, Error> {
    once(object, memory, context, async |request| {
        request.keys().await
    })
    .await
}

pub async fn node_pool(
    object: &NodePool,
    memory: &Memory,
    context: &Context,
) -> Result<bool, Error> {
    once(object, memory, context, async |request| {
        request.secrets(names::LABEL_NODE_POOL).await
    })
    .await
}

async fn once<K: Resource<DynamicType = ()>>(
    object: &K,
    memory: &Memory,
    context: &Context,
    work: impl AsyncFnOnce(Request<'_, K>) -> Result<(), Error>,
) -> Result<bool, Error> {
    let now = context.clock.monotonic();
    let done = memory.get(now, Duration::MAX);
    let Some(time) = reclaim::requested(object).filter(|time| done.as_deref() != Some(time)) else {
        return Ok(false);
    };
    let owner = owner_reference(object)?;
    Box::pin(work(Request {
        object,
        owner,
        time,
        context,
    }))
    .await?;
    memory.put(time.into(), now);
    Ok(true)
}

impl<K: Resource<DynamicType = ()>> Request<'_, K> {
    /// The names of the Secrets that match a selector, and that the request covers.
    async fn covered(&self, selector: &str) -> Result<Vec<String>, Error> {
        let name = |secret: PartialObjectMeta<Secret>| {
            reclaim::covers(self.time, &secret.metadata).then(|| secret.name_any())
        };
        metadata(self.object, selector, name, self.context).await
    }

    /// Replaces a Secret with what `change` makes of it, unless it is another one by now.
    async fn edit(&self, name: &str, change: impl FnOnce(Secret) -> Secret) -> Result<(), Error> {
        let api: Api<Secret> = self.context.api(self.object);
        let secret = get(&api, name)
            .await
            .map_err(Error::api("reading a Secret"))?;
        if reclaim::covers(self.time, &secret.metadata) {
            let replaced = api
                .replace(name, &PostParams::default(), &change(secret))
                .await;
            replaced.map_err(Error::api("reclaiming a Secret"))?;
        }
        Ok(())
    }

    async fn secrets(&self, label: &str) -> Result<(), Error> {
        for name in self
            .covered(&format!("{label}={}", self.object.name_any()))
            .await?
        {
            let owned = |mut secret: Secret| {
                secret.owner_references_mut().push(self.owner.clone());
                secret
            };
            self.edit(&name, owned).await?;
        }
        Ok(())
    }
}

impl<K: Keyed> Request<'_, K> {
    async fn keys(&self) -> Result<(), Error> {
        self.copies().await?;
        self.secrets(K::LABEL).await?;
        let api: Api<PartialObjectMeta<ConfigMap>> = self.context.api(self.object);
        let name = names::etcd_ledger(&self.object.name_any());
        let ledger = get_opt(&api, &name)
            .await
            .map_err(Error::api("reading the ledger ConfigMap"))?;
        if let Some(ledger) = ledger.filter(|ledger| reclaim::covers(self.time, &ledger.metadata)) {
            let metadata = json!({"resourceVersion": ledger.resource_version(), "ownerReferences": [self.owner]});
            let patch = Patch::Merge(json!({"metadata": metadata}));
            let patched = api.patch(&name, &PatchParams::default(), &patch).await;
            patched.map_err(Error::api("reclaiming the ledger ConfigMap"))?;
        }
        Ok(())
    }

    /// Seals the copies of keys again. The object then takes its lost status from the one that has its CA.
    async fn copies(&self) -> Result<(), Error> {
        let api: Api<Secret> = self.context.api(self.object);
        let ca_name = kept::authority_names(self.object)
            .into_iter()
            .next()
            .unwrap_or_default();
        let ca = get_opt(&api, &ca_name)
            .await
            .map_err(Error::api("reading a CA"))?;
        let certificate = ca.as_ref().and_then(kept::certificate);
        let is_own = |kept: Kept| {
            kept.summary.has_run && kept.summary.authorities.get(&ca_name) == certificate.as_ref()
        };
        for name in self
            .covered(&kept::selector::<K>(&self.object.name_any()))
            .await?
        {
            let sealed = |copy: Secret| match kept::is_sealed(&copy) {
                true => copy,
                false if Kept::read(&copy).is_some_and(is_own) => kept::sealed(copy, self.object),
                false => kept::resealed(copy),
            };
            self.edit(&name, sealed).await?;
        }
        Ok(())
    }

    async fn stacked_etcd(&self) -> Result<(), Error> {
        let (api, name): (Api<EtcdCluster>, _) =
            (self.context.api(self.object), self.object.name_any());
        let found = get_opt(&api, &name)
            .await
            .map_err(Error::api("reading the EtcdCluster"))?;
        let is_its = |etcd: &EtcdCluster| {
            etcd.labels().get(K::LABEL) == Some(&name) && reclaim::covers(self.time, &etcd.metadata)
        };
        if let Some(mut etcd) = found.filter(is_its) {
            etcd.owner_references_mut().push(self.owner.clone());
            let replaced = api.replace(&name, &PostParams::default(), &etcd).await;
            replaced.map_err(Error::api("reclaiming the EtcdCluster"))?;
        }
        Ok(())
    }
}
