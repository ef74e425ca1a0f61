//! Reads the seed: Secrets, the EtcdCluster, and the contents that the spec refers to.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::TryStreamExt as _;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, ResourceExt};
use seedbed_clients::kube_ext::read::{get_each, get_opt};
use seedbed_core::crd::{AdoptedSecret, ControlPlane, EtcdCluster, NOT_OBSERVED};
use seedbed_core::objects::names;
use seedbed_core::objects::secrets::memory_size;
use seedbed_core::pki::secret_names::PkiSecret;
use seedbed_core::pki::{Ca, secret_names};
use seedbed_core::resolve::control_plane::{ReferencedData, references};
use seedbed_core::rollout::wave::agent_image;

use super::etcd::knows_status;
use super::memory::{self, InOrder};
use crate::context::Context;
use crate::error::Error;
use crate::owned_secrets::{self, is_nobody_elses, without_false_leftovers};
use crate::published_spec::Uptake;
use crate::references::contents;
use crate::unchanged::{self, Unchanged};

/// Everything in the seed that the plan depends on, read live in this reconcile.
pub struct Observed {
    pub object: Arc<ControlPlane>,
    /// By name: the Secrets of this control plane, CAs that the user provides, and the CA of the EtcdCluster that `clusterRef`
    /// names.
    pub secrets: BTreeMap<String, Secret>,
    pub etcd: Option<EtcdCluster>,
    pub contents: ReferencedData,
    /// CAs and keys that the control plane does not own; `None` until they are looked for.
    pub adopted: Option<Vec<AdoptedSecret>>,
    /// When each certificate expires; filled in from the Secrets once nothing is left to write.
    pub expiries: BTreeMap<String, Timestamp>,
}

/// Reads everything that the plan depends on.
pub async fn observe(
    object: Arc<ControlPlane>,
    context: &memory::Context<'_>,
) -> Result<Observed, Error> {
    let name = object.name_any();
    let (etcd, contents) = futures::try_join!(
        etcd_cluster(&object, context),
        contents(&*object, references(&object.spec), context),
    )?;
    let mut secrets = if etcd.is_none() && has_nothing(&object, context) {
        BTreeMap::new()
    } else {
        owned_secrets::all(&*object, names::LABEL_CONTROL_PLANE, context).await?
    };
    if let Some(reference) = reference(&object) {
        let ca = secret_names::ca(reference, Ca::Etcd);
        let api: Api<Secret> = context.api(&*object);
        let found = get_opt(&api, &ca).await;
        let found = found.map_err(Error::api("reading the CA of the EtcdCluster"))?;
        secrets.extend(found.map(|found| (ca, found)));
    }
    // CAs that the user provides have none of our labels, so they are read by name. The first reconcile saves these reads: it
    // creates the CAs, and finds the user's own as a conflict.
    if !is_new(&object) {
        let shared = PkiSecret::adoptable(&object.spec).into_iter();
        let shared = shared.map(|secret| secret.name(&name));
        let absent: Vec<String> = shared.filter(|ca| !secrets.contains_key(ca)).collect();
        let api: Api<Secret> = context.api(&*object);
        let found = get_each(api, absent).try_collect().await;
        let mut brought: Vec<Secret> = found.map_err(Error::api("reading a CA Secret"))?;
        brought.retain(|ca| is_nobody_elses(&ca.metadata, &*object));
        context.hold(&*object, brought.iter().map(memory_size).sum())?;
        secrets.extend(brought.into_iter().map(|ca| (ca.name_any(), ca)));
    }
    Ok(Observed {
        secrets: without_false_leftovers(secrets, &*object),
        object,
        etcd,
        contents,
        adopted: None,
        expiries: BTreeMap::new(),
    })
}

/// What was known when nothing was left to write, if its inputs have not changed since. Also returns what was read to find out.
pub async fn unchanged(
    object: &Arc<ControlPlane>,
    context: &memory::Context<'_>,
) -> Result<Option<(Observed, Arc<Unchanged<InOrder>>)>, Error> {
    let (kept, now) = (&context.memory.in_order, context.clock.monotonic());
    let known = kept.unless_due(now, unchanged::PERIOD, &**object);
    let known = known.filter(|known| kept.get(now, known.found.period).is_some());
    let is_valid = |known: &Arc<Unchanged<InOrder>>| {
        let agents = known.found.agents.as_ref();
        let mut own = [&known.found.trust.identity]
            .into_iter()
            .chain(agents.map(|agents| &agents.identity));
        own.all(|own| context.is_valid(&own.certificate_pem))
    };
    let Some(known) = known.filter(is_valid) else {
        return Ok(None);
    };
    let (etcd, contents) = futures::try_join!(
        etcd_cluster(object, context),
        contents(&**object, references(&object.spec), context),
    )?;
    let seen = &context.secret_indexes.control_planes;
    let holds = known.holds(&**object, etcd.as_ref(), &contents, seen, context);
    // `holds` leaves out the status, where a rollout gives up a member and an upgrade takes its next step.
    let published = object.status.as_ref();
    let published = published.and_then(|status| status.published.as_ref());
    if !holds.await?
        || published != Some(&known.found.published)
        || agent_image(object, None) != known.found.agent_image.as_deref()
        || !knows_status(object, etcd.as_ref())
        || Uptake::of_control_plane(object) != known.found.uptake
    {
        return Ok(None);
    }
    let observed = Observed {
        object: Arc::clone(object),
        secrets: BTreeMap::new(),
        etcd,
        contents,
        adopted: None,
        expiries: known.found.expiries.clone(),
    };
    Ok(Some((observed, known)))
}

/// Whether this is the first reconcile and the watch has seen no Secret, so none has to be read. Secrets are created, never
/// overwritten: one that has appeared meanwhile is a conflict.
fn has_nothing(object: &ControlPlane, context: &Context) -> bool {
    let namespace = object.namespace().unwrap_or_default();
    let seen = &context.secret_indexes.control_planes;
    let seen = seen.of(&namespace, &object.uid().unwrap_or_default());
    is_new(object) && seen.is_some_and(|seen| seen.is_empty())
}

/// Whether no operator has written its status yet.
pub fn is_new(object: &ControlPlane) -> bool {
    let status = object.status.as_ref();
    status.is_none_or(|status| status.observed_generation == Some(NOT_OBSERVED))
}

/// The name of the EtcdCluster in `clusterRef`.
fn reference(object: &ControlPlane) -> Option<&str> {
    let reference = object.spec.etcd.as_ref()?.cluster_ref.as_ref()?;
    Some(&reference.name)
}

/// The EtcdCluster that holds the state: the one of the same name, or the one in `clusterRef`.
pub async fn etcd_cluster(
    object: &ControlPlane,
    context: &Context,
) -> Result<Option<EtcdCluster>, Error> {
    let own = object.name_any();
    let Some(name) = object.spec.etcd_cluster(&own) else {
        return Ok(None);
    };
    let api: Api<EtcdCluster> = context.api(object);
    get_opt(&api, name)
        .await
        .map_err(Error::api("reading the EtcdCluster"))
}

#[cfg(test)]
mod tests {
    use seedbed_clients::fixture::served;
    use seedbed_clients::runtime::clock::Clock;
    use serde_json::json;

    use super::*;
    use crate::context::tests::over;
    use crate::minimal;

    /// Clients can write anything into managed fields. They are also the largest part of our objects, and nothing needs them.
    #[tokio::test]
    async fn managed_fields_of_our_kinds_hide_nothing_and_are_not_kept() {
        let cluster: EtcdCluster = minimal::etcd_cluster(json!({"metadata": {"uid": "u"}}));
        let mut stored = serde_json::to_value(&cluster).unwrap();
        stored["metadata"]["managedFields"] = json!([{"time": "9999-12-31T23:59:59Z"}]);
        let seed = served(move |_, _| (200, stored.clone()));
        let clock = Clock::manual("2026-06-01T12:00:00Z".parse().unwrap());
        let context = over(seed, &clock);
        assert!(context.still_wanted(&cluster).await.unwrap().is_some());
        let control_plane: ControlPlane = minimal::control_plane(json!({}));
        let found = etcd_cluster(&control_plane, &context).await.unwrap();
        assert_eq!(found.unwrap().metadata.managed_fields, None);
    }
}
