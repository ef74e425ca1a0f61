//! Lists the Secrets that an object owns, whole or only their metadata. Anybody can put our labels on other Secrets, so lists
//! are read page by page, and only the object's own are kept.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use kube::api::ListParams;
use kube::core::PartialObjectMeta;
use kube::{Api, Resource, ResourceExt};
use seedbed_clients::kube_ext::owner;
use seedbed_clients::kube_ext::read::list;
use seedbed_core::bounds::Bound;
use seedbed_core::objects::marks::{Mark, marked};
use seedbed_core::objects::secrets::{data_size, memory_size};

use crate::context::{Context, ObjectContext};
use crate::error::Error;

/// Secrets on the first page of a list: those of a control plane with three machines. Few, because a Secret may have 1 MiB,
/// and anybody can label theirs like ours.
const FIRST_PAGE: u32 = 12;
/// Most Secrets on a page, if the pages before were small.
const LARGEST_PAGE: u32 = 192;
/// Largest page that counts as small, in bytes.
const SMALL_PAGE: usize = 262_144;

/// The Secrets with `label` that `object` controls, or an earlier object with its name.
pub async fn all<K, M>(
    object: &K,
    label: &str,
    context: &ObjectContext<'_, M>,
) -> Result<BTreeMap<String, Secret>, Error>
where
    K: Resource<DynamicType = ()> + ResourceExt,
{
    let api: Api<Secret> = context.api(object);
    let labelled = format!("{label}={}", object.name_any());
    let (mut found, mut seen, mut page) = (BTreeMap::new(), 0, FIRST_PAGE);
    let mut token = None;
    loop {
        let mut params = ListParams::default().labels(&labelled).limit(page);
        params.continue_token = token;
        let permit = context.load.read(object).await;
        let list = list(&api, &params).await;
        let list = list.map_err(Error::api("listing the Secrets"))?;
        seen += list.items.len();
        let bytes: usize = list.items.iter().map(data_size).sum();
        let items = list.items.into_iter();
        let ours: Vec<Secret> = items.filter_map(|secret| kept(secret, object)).collect();
        context.hold(object, ours.iter().map(memory_size).sum())?;
        found.extend(ours.into_iter().map(|secret| (secret.name_any(), secret)));
        drop(permit);
        token = next_page(list.next, seen, &labelled)?;
        if token.is_none() {
            return Ok(found);
        }
        page = if bytes <= SMALL_PAGE {
            LARGEST_PAGE.min(page * 2)
        } else {
            FIRST_PAGE
        };
    }
}

/// The marks on machine configs, by machine, as they are stored now. The object with UID `controller` owns these Secrets, which
/// match the selector `configs`.
pub async fn marks(
    object: &impl ResourceExt,
    configs: &str,
    controller: &str,
    context: &Context,
) -> Result<BTreeMap<String, Mark>, Error> {
    let name = object.name_any();
    let mark = |config: PartialObjectMeta<Secret>| {
        let is_ours = owner::is_controlled_by_uid(&config.metadata, controller);
        marked(&name, &config).filter(|_| is_ours)
    };
    let marks = metadata(object, configs, mark, context).await?;
    Ok(marks.into_iter().collect())
}

/// Returns what `keep` takes from the metadata of each Secret in the namespace of `object` that matches the selector `labels`.
/// The metadata of one Secret may have a megabyte.
pub async fn metadata<T>(
    object: &impl ResourceExt,
    labels: &str,
    keep: impl Fn(PartialObjectMeta<Secret>) -> Option<T>,
    context: &Context,
) -> Result<Vec<T>, Error> {
    let api = context.api(object);
    let (mut found, mut seen) = (Vec::new(), 0);
    let mut params = ListParams::default().labels(labels);
    loop {
        let page = list::<PartialObjectMeta<Secret>>(&api, &params).await;
        let page = page.map_err(Error::api("listing the metadata of Secrets"))?;
        seen += page.items.len();
        found.extend(page.items.into_iter().filter_map(&keep));
        params.continue_token = next_page(page.next, seen, labels)?;
        if params.continue_token.is_none() {
            return Ok(found);
        }
    }
}

/// The token with which a list of Secrets with `label` continues, after those `seen` so far; `None` at its end.
///
/// # Errors
/// It continues, and at least [`Bound::LabelledSecrets`] were seen.
pub fn next_page(next: Option<String>, seen: usize, label: &str) -> Result<Option<String>, Error> {
    let limit = Bound::LabelledSecrets.limit();
    if next.is_some() && seen >= limit {
        let label = label.to_owned();
        return Err(Error::TooManySecrets { label, limit });
    }
    Ok(next)
}

/// Once `object` has Secrets of its own, leaves out those that claim to be of an earlier object with its name. Nothing has to
/// wait for their deletion, unless one has a name that is needed.
pub fn without_false_leftovers<K: Resource<DynamicType = ()>>(
    mut secrets: BTreeMap<String, Secret>,
    object: &K,
) -> BTreeMap<String, Secret> {
    let mut all = secrets.values();
    if all.any(|secret| owner::is_controlled_by(&secret.metadata, object)) {
        secrets.retain(|_, secret| !owner::is_of_predecessor(&secret.metadata, object));
    }
    secrets
}

/// Whether a CA or key that was found by name may be used: it is ours, or nobody controls it.
pub fn is_nobody_elses<K: Resource<DynamicType = ()>>(metadata: &ObjectMeta, object: &K) -> bool {
    owner::controller_of(metadata).is_none() || is_kept(metadata, object)
}

/// Whether a Secret belongs to `object`, or to an earlier object with its name.
fn is_kept<K: Resource<DynamicType = ()>>(metadata: &ObjectMeta, object: &K) -> bool {
    owner::is_controlled_by(metadata, object) || owner::is_of_predecessor(metadata, object)
}

/// Returns a Secret of `object`, or the name and owner of one that belongs to an earlier object. Anybody who can create Secrets
/// can forge many of the latter, as large as they like.
pub fn kept<K: Resource<DynamicType = ()>>(secret: Secret, object: &K) -> Option<Secret> {
    if !owner::is_of_predecessor(&secret.metadata, object) {
        return owner::is_controlled_by(&secret.metadata, object).then_some(secret);
    }
    let earlier = OwnerReference {
        uid: String::new(),
        ..object.controller_owner_ref(&())?
    };
    Some(Secret {
        metadata: ObjectMeta {
            name: secret.metadata.name,
            owner_references: Some(vec![earlier]),
            ..ObjectMeta::default()
        },
        ..Secret::default()
    })
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use jiff::Timestamp;
    use k8s_openapi::ByteString;
    use kube::Client;
    use seedbed_clients::fixture::served;
    use seedbed_clients::kube_ext::owner::is_controlled_by;
    use seedbed_clients::runtime::clock::Clock;
    use seedbed_core::crd::ControlPlane;
    use seedbed_core::objects::names;
    use serde_json::json;

    use super::*;
    use crate::context::tests::over;
    use crate::minimal;

    /// Anybody who can create Secrets can give them any label, and managed fields that only Go can parse.
    #[tokio::test]
    async fn a_forged_secret_hides_none_of_ours() {
        let seed = served(|_, _| {
            let late = json!([{"manager": "x", "time": "9999-12-31T23:59:59Z"}]);
            let owner = json!([{"apiVersion": "seedbed.dev/v1alpha1", "kind": "ControlPlane",
                "name": "prod", "uid": "u", "controller": true, "blockOwnerDeletion": true}]);
            let list = json!({"metadata": {}, "items": [
                {"metadata": {"name": "forged", "managedFields": late}},
                {"metadata": {"name": "prod-ca", "ownerReferences": owner}},
            ]});
            (200, list)
        });
        let clock = Clock::manual(Timestamp::UNIX_EPOCH);
        let context = over(seed, &clock);
        let metadata_of_prod = json!({"metadata": {"name": "prod", "uid": "u"}});
        let prod: ControlPlane = minimal::control_plane(metadata_of_prod);
        let of_prod = ObjectContext::new(&context, &());
        let secrets = all(&prod, names::LABEL_CONTROL_PLANE, &of_prod).await;
        assert!(secrets.unwrap().keys().eq(["prod-ca"]));
        let ours = |found: PartialObjectMeta<Secret>| {
            is_controlled_by(&found.metadata, &prod).then(|| found.name_any())
        };
        let names = metadata(&prod, "a=b", ours, &context).await.unwrap();
        assert_eq!(names, ["prod-ca"]);
    }

    /// An API server with six pages, each with one Secret of 4 MiB that the ControlPlane with this UID controls.
    fn large_secrets(uid: &'static str) -> Client {
        let pages = AtomicUsize::new(0);
        served(move |_, _| {
            let page = pages.fetch_add(1, Ordering::Relaxed);
            let owner = json!([{"apiVersion": "seedbed.dev/v1alpha1", "kind": "ControlPlane",
                "name": "prod", "uid": uid, "controller": true, "blockOwnerDeletion": true}]);
            let metadata = json!({"name": format!("prod-{page}"), "ownerReferences": owner});
            let data = json!({"a": ByteString(vec![0; 4 << 20])});
            let next = if page < 5 { "more" } else { "" };
            let list = json!({"metadata": {"continue": next},
                "items": [{"metadata": metadata, "data": data}]});
            (200, list)
        })
    }

    /// Otherwise the operator runs out of memory, and reconciles nobody's objects any more.
    #[tokio::test]
    async fn no_more_is_kept_of_large_secrets_than_there_is_room_for() {
        let clock = Clock::manual(Timestamp::UNIX_EPOCH);
        let metadata = json!({"name": "prod", "namespace": "crowded", "uid": "u"});
        let prod: ControlPlane = minimal::control_plane(json!({"metadata": metadata}));
        let found = async |uid| {
            let shared = over(large_secrets(uid), &clock);
            let context = ObjectContext::new(&shared, &());
            all(&prod, names::LABEL_CONTROL_PLANE, &context).await
        };
        assert!(matches!(found("u").await, Err(Error::NoRoom(_))));
        // Anybody can forge these, so they must not keep the object from its own Secrets.
        let earlier = found("another").await.unwrap();
        assert_eq!(earlier.len(), 6);
        assert!(earlier.values().all(|secret| secret.data.is_none()));
    }
}
