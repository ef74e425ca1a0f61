//! Skips planning and rendering while the resource versions of all inputs are unchanged. Machines are still probed.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::TryStreamExt as _;
use k8s_openapi::api::core::v1::Secret;
use kube::core::PartialObjectMeta;
use kube::{Api, ResourceExt};
use seedbed_clients::kube_ext::owner::is_controlled_by_uid;
use seedbed_clients::kube_ext::read::get_each;
use seedbed_core::crd::EtcdCluster;
use seedbed_core::resolve::fields::ReferencedData;
use sha2::{Digest as _, Sha256};

use super::context::Context;
use super::error::Error;
use crate::owned_secrets::metadata;
use crate::references::digest;
use crate::secret_index::{SecretIndex, Version, version};

/// After this time everything is read again regardless, because certificates age.
pub const PERIOD: Duration = Duration::from_secs(600);

/// The result of a reconcile that had nothing left to write, with the versions of its inputs.
pub struct Unchanged<T> {
    pub found: T,
    versions: Fingerprint,
}

impl<T> Unchanged<T> {
    pub fn new(found: T, versions: Fingerprint) -> Self {
        Self { found, versions }
    }

    /// Whether all inputs still have the same versions: `object`, the EtcdCluster with its founding, the contents that it
    /// refers to, and its Secrets. First compares with the Secrets that the watch has `seen`. Lists them only if these differ,
    /// because the watch may not have reported our own writes yet.
    pub async fn holds(
        &self,
        object: &impl ResourceExt,
        etcd: Option<&EtcdCluster>,
        contents: &ReferencedData,
        seen: &SecretIndex,
        context: &Context,
    ) -> Result<bool, Error> {
        // A list is expensive for the seed, and could not change the result.
        if hash_of_objects(object, etcd, contents) != self.versions.objects {
            return Ok(false);
        }
        let (namespace, name) = (object.namespace().unwrap_or_default(), object.name_any());
        let uid = object.uid().unwrap_or_default();
        let is_same = |secrets| hash_of_secrets(&secrets) == self.versions.secrets;
        if let Some(versions) = seen.versions(&namespace, &uid)
            && is_same(self.with_others(versions, object, context).await?)
        {
            return Ok(true);
        }
        let labels = format!("{}={name}", seen.label);
        let ours = |found: PartialObjectMeta<Secret>| {
            let is_ours = is_controlled_by_uid(&found.metadata, &uid);
            is_ours.then(|| (found.name_any(), version(&found)))
        };
        let listed = metadata(object, &labels, ours, context).await?;
        let listed = listed.into_iter().collect();
        Ok(is_same(self.with_others(listed, object, context).await?))
    }

    /// Adds the versions of the Secrets that the object does not control.
    async fn with_others(
        &self,
        mut secrets: BTreeMap<String, Version>,
        object: &impl ResourceExt,
        context: &Context,
    ) -> Result<BTreeMap<String, Version>, Error> {
        let api: Api<PartialObjectMeta<Secret>> = context.api(object);
        let others = get_each(api, self.versions.others.clone());
        let others = others.map_ok(|secret| (secret.name_any(), version(&secret)));
        let others = others.try_collect::<Vec<_>>().await;
        secrets.extend(others.map_err(Error::api("reading a Secret that a user brought"))?);
        Ok(secrets)
    }
}

/// Changes with every input of planning and rendering, except the clock and this program.
#[derive(Debug, PartialEq, Eq)]
pub struct Fingerprint {
    /// SHA-256 of the versions of all Secrets, which saves memory with a thousand objects.
    secrets: [u8; 32],
    /// The same of all other inputs.
    objects: [u8; 32],
    /// Names of the Secrets that the object does not control: users have provided these.
    others: Vec<String>,
}

impl Fingerprint {
    /// The versions of what was read, or written, in this reconcile.
    pub fn of(
        object: &impl ResourceExt,
        etcd: Option<&EtcdCluster>,
        secrets: &BTreeMap<String, Secret>,
        contents: &ReferencedData,
    ) -> Self {
        let uid = object.uid().unwrap_or_default();
        let is_ours = |secret: &Secret| is_controlled_by_uid(&secret.metadata, &uid);
        let others = secrets.iter().filter(|(_, secret)| !is_ours(secret));
        let others = others.map(|(name, _)| name.clone()).collect();
        let secrets = secrets.iter();
        let secrets = secrets.map(|(name, secret)| (name.clone(), version(secret)));
        Self {
            secrets: hash_of_secrets(&secrets.collect()),
            objects: hash_of_objects(object, etcd, contents),
            others,
        }
    }
}

fn hash_of_secrets(secrets: &BTreeMap<String, Version>) -> [u8; 32] {
    Sha256::digest(format!("{secrets:?}")).into()
}

fn hash_of_objects(
    object: &impl ResourceExt,
    etcd: Option<&EtcdCluster>,
    contents: &ReferencedData,
) -> [u8; 32] {
    let (generation, annotations) = (object.meta().generation, object.annotations());
    let (etcd, contents) = (etcd.map(version), digest(contents));
    let all = format!("{:?}", (generation, annotations, etcd, contents));
    Sha256::digest(all).into()
}

#[cfg(test)]
mod tests {
    use seedbed_clients::runtime::clock::Clock;
    use seedbed_core::crd::ControlPlane;
    use seedbed_core::resolve::fields::{Content, ContentKind, ContentRef};
    use serde_json::{Value, json};
    use zeroize::Zeroizing;

    use super::*;
    use crate::context::tests::alone;
    use crate::minimal;

    fn versions(world: &Value) -> Fingerprint {
        let object: ControlPlane = minimal::control_plane(json!({"metadata": {
            "generation": world["generation"], "annotations": world["annotations"],
        }}));
        let etcd: EtcdCluster = minimal::etcd_cluster(json!({"metadata": {
            "uid": "e", "resourceVersion": world["etcd"],
        }}));
        let secret = |(name, of): (&String, &Value)| {
            let metadata = json!({"name": name, "uid": of[0], "resourceVersion": of[1]});
            let secret = serde_json::from_value(json!({"metadata": metadata}));
            (name.clone(), secret.expect("a Secret"))
        };
        let secrets = world["secrets"].as_object().expect("Secrets");
        let reference = ContentRef {
            kind: ContentKind::Secret,
            name: "files".to_owned(),
            key: "motd".to_owned(),
        };
        let content = world["content"].as_str().expect("text");
        let content = Content::Found(Zeroizing::new(content.as_bytes().to_vec()));
        Fingerprint::of(
            &object,
            Some(&etcd),
            &secrets.iter().map(secret).collect(),
            &ReferencedData::from([(reference, content)]),
        )
    }

    /// For each list, the seed scans all Secrets of the namespace. This one does not answer.
    #[tokio::test]
    async fn no_secret_is_listed_if_something_else_has_changed() {
        let world =
            json!({"generation": 1, "annotations": {}, "etcd": "5", "content": "", "secrets": {}});
        let known = Unchanged::new((), versions(&world));
        let object: ControlPlane = minimal::control_plane(json!({"metadata": {"generation": 2}}));
        let context = alone(&Clock::manual(jiff::Timestamp::UNIX_EPOCH));
        let seen = &context.secret_indexes.control_planes;
        let contents = ReferencedData::default();
        let holds = known.holds(&object, None, &contents, seen, &context).await;
        assert!(!holds.unwrap());
    }

    #[test]
    fn whatever_planning_stands_on_changes_the_versions() {
        let world = json!({
            "generation": 1, "annotations": {"a": "1"}, "etcd": "5", "content": "hello",
            "secrets": {"prod-ca": ["u", "7"], "prod-cp-1": ["v", "8"]},
        });
        assert_eq!(versions(&world), versions(&world));
        for (pointer, value) in [
            ("/generation", json!(2)),
            ("/annotations/a", json!("2")),
            ("/etcd", json!("6")),
            ("/content", json!("hellO")),
            ("/secrets/prod-ca/1", json!("9")),
            // Deleted and created again.
            ("/secrets/prod-ca/0", json!("w")),
            ("/secrets", json!({"prod-ca": ["u", "7"]})),
        ] {
            let mut changed = world.clone();
            *changed.pointer_mut(pointer).expect("a place") = value;
            assert_ne!(versions(&changed), versions(&world), "{pointer}");
        }
    }
}
