//! Which keys of Secrets and ConfigMaps a spec may refer to, and how much of them.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::{Resource, ResourceExt};
use zeroize::Zeroizing;

use super::{names, owner};
use crate::bounds::Bound;
use crate::crd::{ControlPlane, EtcdCluster, NodePool};
use crate::pki::secret_names;
use crate::resolve::fields::{Content, ContentKind, ContentRef, ReferencedData, Refusal};

/// Types of Secrets that are credentials for the seed itself.
const TOKEN_TYPES: [&str; 2] = [
    "bootstrap.kubernetes.io/token",
    "kubernetes.io/service-account-token",
];

/// Length of a key that encrypts data in etcd. Users keep other files in Secrets with such names, too,
/// such as an `EncryptionConfiguration`.
const ENCRYPTION_KEY_BYTES: usize = 32;

/// The contents of `references` in these objects, by name. What does not exist is left out: resolving reports that.
pub fn contents_of(
    references: BTreeSet<ContentRef>,
    secrets: &BTreeMap<String, Secret>,
    config_maps: &BTreeMap<String, ConfigMap>,
) -> ReferencedData {
    let mut contents = ReferencedData::default();
    let mut left = Bound::ReferencedBytes.limit();
    for ((kind, name), references) in by_object(references) {
        let found = match kind {
            ContentKind::Secret => secrets.get(&name).cloned().map(of_secret),
            ContentKind::ConfigMap => config_maps.get(&name).cloned().map(of_config_map),
        };
        if let Some(found) = found {
            take(found, references, &mut left, &mut contents);
        }
    }
    contents
}

/// Groups references by the object that they refer to.
pub fn by_object(
    references: BTreeSet<ContentRef>,
) -> BTreeMap<(ContentKind, String), Vec<ContentRef>> {
    let mut by_object = BTreeMap::<_, Vec<ContentRef>>::new();
    for reference in references {
        let holder = (reference.kind, reference.name.clone());
        by_object.entry(holder).or_default().push(reference);
    }
    by_object
}

/// A Secret or ConfigMap that is referred to.
pub struct Found {
    refused: Option<Refusal>,
    /// Its private key belongs to a cluster.
    is_ca: bool,
    /// Any value as long as an encryption key belongs to a cluster.
    is_encryption: bool,
    data: BTreeMap<String, Zeroizing<Vec<u8>>>,
}

/// Moves the keys that are referred to into the result, while they fit into the bytes that are `left`.
pub fn take(
    mut found: Found,
    references: Vec<ContentRef>,
    left: &mut usize,
    into: &mut ReferencedData,
) {
    for reference in references {
        let Some(bytes) = found.data.remove(&reference.key) else {
            continue;
        };
        let key = (found.is_ca && reference.key == secret_names::PRIVATE_KEY)
            || (found.is_encryption && bytes.len() == ENCRYPTION_KEY_BYTES);
        let refused = found.refused.or(key.then_some(Refusal::MadeBySeedbed));
        let content = if let Some(refusal) = refused {
            Content::Refused(refusal)
        } else if bytes.len() > *left {
            Content::Refused(Refusal::TooLarge)
        } else {
            *left -= bytes.len();
            Content::Found(bytes)
        };
        into.insert(reference, content);
    }
}

pub fn of_secret(secret: Secret) -> Found {
    let is_token = |kind: &String| TOKEN_TYPES.contains(&kind.as_str());
    let name = secret.name_any();
    let refused = if is_ours(&secret.metadata) {
        Some(Refusal::MadeBySeedbed)
    } else {
        secret
            .type_
            .as_ref()
            .filter(|kind| is_token(kind))
            .map(|_| Refusal::Token)
    };
    let data = secret.data.unwrap_or_default().into_iter();
    Found {
        refused,
        is_ca: is_ca_name(&name),
        is_encryption: name.ends_with(&secret_names::encryption("")),
        data: data
            .map(|(key, ByteString(bytes))| (key, Zeroizing::new(bytes)))
            .collect(),
    }
}

pub fn of_config_map(config_map: ConfigMap) -> Found {
    let refused = is_ours(&config_map.metadata).then_some(Refusal::MadeBySeedbed);
    let binary = config_map.binary_data.unwrap_or_default().into_iter();
    let text = config_map.data.unwrap_or_default().into_iter();
    let binary = binary.map(|(key, ByteString(bytes))| (key, Zeroizing::new(bytes)));
    let text = text.map(|(key, text)| (key, Zeroizing::new(text.into_bytes())));
    Found {
        refused,
        is_ca: false,
        is_encryption: false,
        data: binary.chain(text).collect(),
    }
}

/// Whether an object belongs to one of Seedbed's kinds, by its owner or by Seedbed's own label.
fn is_ours(metadata: &ObjectMeta) -> bool {
    let labelled = metadata.labels.iter().flat_map(BTreeMap::keys);
    let mut labelled = labelled.filter(|label| label.as_str() == names::LABEL_CONTENT);
    let owned = owner::controller_of(metadata).is_some_and(|owner| {
        let group = owner.api_version.split('/').next();
        let kinds = [
            ControlPlane::kind(&()),
            EtcdCluster::kind(&()),
            NodePool::kind(&()),
        ];
        group == Some(ControlPlane::group(&()).as_ref())
            && kinds.contains(&owner.kind.as_str().into())
    });
    owned || labelled.next().is_some()
}

/// Whether a Secret may hold a user's CA or service-account key: Seedbed looks for these under such names.
fn is_ca_name(name: &str) -> bool {
    ["-ca", "-etcd", "-proxy", "-sa"]
        .iter()
        .any(|end| name.ends_with(end))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn secret(metadata: &Value, kind: &str, keys: &[&str]) -> Found {
        let data: BTreeMap<_, _> = keys.iter().map(|key| (*key, "eA==")).collect();
        let object = json!({"metadata": metadata, "type": kind, "data": data});
        of_secret(serde_json::from_value(object).unwrap())
    }

    /// Permission to create an object that refers to Secrets must not be enough to read a cluster's keys.
    #[test]
    fn what_seedbed_made_and_tokens_are_refused() {
        let owned = |kind: &str, group: &str| {
            json!({"name": "x", "ownerReferences": [{"apiVersion": format!("{group}/v1alpha1"),
                "kind": kind, "name": "prod", "uid": "u", "controller": true}]})
        };
        let ours = Some(Refusal::MadeBySeedbed);
        let token = Some(Refusal::Token);
        for (metadata, kind, keys, expected) in [
            (json!({"name": "mine"}), "Opaque", vec!["a"], None),
            (
                json!({"name": "mine"}),
                "kubernetes.io/tls",
                vec!["tls.crt", "tls.key"],
                None,
            ),
            (
                json!({"name": "x", "labels": {"seedbed.dev/content": "ca"}}),
                "Opaque",
                vec!["a"],
                ours,
            ),
            (
                owned("ControlPlane", "seedbed.dev"),
                "Opaque",
                vec!["a"],
                ours,
            ),
            (
                owned("EtcdCluster", "seedbed.dev"),
                "Opaque",
                vec!["a"],
                ours,
            ),
            (owned("NodePool", "seedbed.dev"), "Opaque", vec!["a"], ours),
            (
                owned("NodePool", "other.example"),
                "Opaque",
                vec!["a"],
                None,
            ),
            (
                json!({"name": "b"}),
                "bootstrap.kubernetes.io/token",
                vec!["token-secret"],
                token,
            ),
            (
                json!({"name": "b"}),
                "kubernetes.io/service-account-token",
                vec!["token"],
                token,
            ),
        ] {
            let found = secret(&metadata, kind, &keys);
            assert_eq!(found.refused, expected, "{metadata} {kind}");
        }
        let map = json!({"metadata": owned("EtcdCluster", "seedbed.dev"), "data": {"a": "b"}});
        assert_eq!(
            of_config_map(serde_json::from_value(map).unwrap()).refused,
            ours
        );
    }

    #[test]
    fn the_key_of_a_ca_that_a_user_brought_is_refused_and_its_certificate_is_not() {
        for name in ["prod-ca", "prod-etcd", "prod-proxy", "prod-sa", "registry"] {
            let found = secret(&json!({"name": name}), "Opaque", &["tls.crt", "tls.key"]);
            let reference = |key: &str| ContentRef {
                kind: ContentKind::Secret,
                name: name.to_owned(),
                key: key.to_owned(),
            };
            let (mut left, mut contents) = (1_000, ReferencedData::default());
            let both = vec![reference("tls.crt"), reference("tls.key")];
            take(found, both, &mut left, &mut contents);
            assert!(matches!(contents[&reference("tls.crt")], Content::Found(_)));
            let key = matches!(contents[&reference("tls.key")], Content::Found(_));
            assert_eq!(key, name == "registry", "{name}");
        }
    }

    /// A worker could get the key. An `EncryptionConfiguration` is a file of the user.
    #[test]
    fn an_encryption_key_that_a_user_brought_is_refused_and_other_files_are_not() {
        for (name, bytes, is_found) in [
            ("prod-encryption", 32, false),
            ("prod-encryption", 300, true),
            ("registry", 32, true),
        ] {
            let data = json!({"a": ByteString(vec![b'x'; bytes])});
            let object = json!({"metadata": {"name": name}, "data": data});
            let found = of_secret(serde_json::from_value(object).unwrap());
            let reference = ContentRef {
                kind: ContentKind::Secret,
                name: name.to_owned(),
                key: "a".to_owned(),
            };
            let (mut left, mut contents) = (1_000, ReferencedData::default());
            take(found, vec![reference.clone()], &mut left, &mut contents);
            let content = matches!(contents[&reference], Content::Found(_));
            assert_eq!(content, is_found, "{name}: {bytes} bytes");
        }
    }

    #[test]
    fn the_bound_of_referenced_bytes_holds() {
        Bound::ReferencedBytes.assert_holds(is_read);
    }

    fn is_read(bytes: usize) -> bool {
        let reference = |key: &str| ContentRef {
            kind: ContentKind::ConfigMap,
            name: "x".to_owned(),
            key: key.to_owned(),
        };
        let data = [("a", bytes / 2), ("b", bytes - bytes / 2)];
        let data = data.map(|(key, size)| (key.to_owned(), Zeroizing::new(vec![0; size])));
        let found = Found {
            refused: None,
            is_ca: false,
            is_encryption: false,
            data: data.into(),
        };
        let mut left = Bound::ReferencedBytes.limit();
        let mut contents = ReferencedData::default();
        take(
            found,
            vec![reference("a"), reference("b")],
            &mut left,
            &mut contents,
        );
        let mut contents = contents.values();
        contents.all(|content| matches!(content, Content::Found(_)))
    }
}
