//! The copy of a cluster's keys and ledger that outlives its ControlPlane or EtcdCluster: a Secret without an owner. Pure.
//!
//! No owner reference can say that Seedbed has made this Secret, so it carries its own UID in an annotation. The API server
//! chooses the UID, which means that only an update can write it there. Whoever may only create Secrets cannot.

mod kinds;
mod succession;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use kube::ResourceExt;
use serde::{Deserialize, Serialize};

pub use self::kinds::{Keyed, Versions};
use super::{names, release};
use crate::crd::Machine;
use crate::domain::{Problem, ProblemReason, show};
use crate::json_text;
use crate::pki::secret_names::{self, CERTIFICATE};
use crate::pki::state::SecretData;
use crate::pki::{certificate_pins, is_issued_by};

/// Value of [`names::LABEL_CONTENT`] on a copy.
pub const CONTENT: &str = "kept";
/// Annotation with the UID of the copy itself.
const SEAL: &str = "seedbed.dev/seal";
/// Annotation with the UID of the only object that may write the copy.
const HOLDER: &str = "seedbed.dev/kept-for";
/// Key of the [`Summary`] in the data of a copy.
const SUMMARY_KEY: &str = "cluster.json";
/// Key of the Secrets.
const SECRETS_KEY: &str = "secrets.json";

/// Values of [`names::LABEL_CONTENT`] on Secrets that can never be made again.
const IRREPLACEABLE: [&str; 3] = ["ca", "encryption", names::CONTENT_BACKUP_IDENTITY];
/// The same on the other Secrets that are kept whole.
const ISSUED: [&str; 3] = ["certificates", "kubeconfig", names::CONTENT_REQUESTS];
/// Annotations that say what a machine config had. Requests to restart or remove a machine end with the object.
const PUBLISHED: [&str; 4] = [
    names::ANNOTATION_FILES,
    names::ANNOTATION_JOINED_REVISION,
    names::ANNOTATION_REVISION,
    names::ANNOTATION_VERSION,
];
/// Annotations that keep a released machine out.
const RELEASED: [&str; 3] = [
    names::ANNOTATION_MACHINE_LOST,
    names::ANNOTATION_RELEASED,
    names::ANNOTATION_RELEASE_REQUESTED,
];

/// What a copy says about its cluster. Has no key.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Summary {
    /// UID of the object that has written the copy last.
    pub uid: String,
    /// Whether its machines have ever answered.
    pub has_run: bool,
    /// Addresses of the machines that have a machine config, by name.
    pub addresses: BTreeMap<String, String>,
    /// Certificates of the CAs that these machines serve under, by the name of their Secret.
    pub authorities: BTreeMap<String, String>,
    /// The fields that cannot change while the cluster runs, by path.
    pub immutable: BTreeMap<String, String>,
    pub versions: Versions,
    /// The image of agents whose spec names none: that of the operator. Another seed has another.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub agent_image: Option<String>,
}

/// The contents of a copy.
#[derive(Clone, Default, PartialEq)]
pub struct Kept {
    pub summary: Summary,
    /// The text of the ledger ConfigMap; `None` if etcd is elsewhere.
    pub ledger: Option<String>,
    /// Without namespace and owner. Machine configs have no data: it is large, and is rendered again.
    pub secrets: Vec<Secret>,
}

impl Kept {
    /// Reads a copy; `None` if somebody has damaged it.
    pub fn read(copy: &Secret) -> Option<Self> {
        let entry = |key: &str| copy.data.as_ref()?.get(key).map(|value| &value.0[..]);
        let ledger = entry(names::LEDGER_KEY).map(|text| String::from_utf8(text.to_vec()));
        Some(Self {
            summary: json_text::from_slice(entry(SUMMARY_KEY)?).ok()?,
            ledger: ledger.transpose().ok()?,
            secrets: json_text::from_slice(entry(SECRETS_KEY)?).ok()?,
        })
    }

    /// The data of the copy.
    pub fn data(&self) -> serde_json::Result<SecretData> {
        let ledger = self.ledger.clone().map(String::into_bytes);
        let entries = [
            (SUMMARY_KEY, serde_json::to_vec(&self.summary)?),
            (SECRETS_KEY, serde_json::to_vec(&self.secrets)?),
        ];
        let ledger = ledger.map(|ledger| (names::LEDGER_KEY, ledger));
        let entries = entries.into_iter().chain(ledger);
        Ok(entries
            .map(|(key, value)| (key.to_owned(), ByteString(value)))
            .collect())
    }

    /// The CAs and keys, which can never be made again.
    pub fn keys(&self) -> impl Iterator<Item = &Secret> {
        self.secrets
            .iter()
            .filter(|secret| is_irreplaceable(secret))
    }

    /// Names of the `owned` Secrets that have lost a key of this copy outside a rotation. Keys that no machine has answered
    /// with do not count: taking an earlier cluster back replaces them.
    pub fn overwritten(&self, owned: &BTreeMap<String, Secret>) -> Vec<String> {
        let is_overwritten = |kept: &&Secret| {
            let live = owned.get(&kept.name_any());
            live.is_some_and(|live| !is_irreplaceable(live) || !succession::may_succeed(kept, live))
        };
        let used = self.keys().filter(|_| self.summary.has_run);
        used.filter(is_overwritten)
            .map(ResourceExt::name_any)
            .collect()
    }

    /// Brings the copy up to date with `object`, the Secrets that it owns, and its ledger. `brought` has CAs of the user.
    /// Keys, ledger and versions that are missing now stay as they were, as do [`Self::overwritten`] keys: the copy may be the
    /// last place that has them.
    pub fn following<K: Keyed>(
        self,
        object: &K,
        owned: &BTreeMap<String, Secret>,
        brought: &[Secret],
        ledger: Option<String>,
    ) -> Self {
        let overwritten = self.overwritten(owned);
        let is_taken = |name: &String| owned.contains_key(name) && !overwritten.contains(name);
        let stays = |secret: &Secret| is_irreplaceable(secret) && !is_taken(&secret.name_any());
        let taken = owned.values().filter(|live| is_taken(&live.name_any()));
        let mut secrets: Vec<Secret> = taken.filter_map(stripped).collect();
        secrets.extend(self.secrets.into_iter().filter(stays));
        secrets.sort_by_key(ResourceExt::name_any);

        let before = self.summary;
        let mut authorities = before.authorities;
        for name in authority_names(object) {
            let mut all = secrets.iter().chain(brought);
            let found = all.find(|secret| secret.name_any() == name);
            authorities.extend(found.and_then(certificate).map(|pem| (name, pem)));
        }
        let address = |config: &Secret| {
            let name = config.labels().get(names::LABEL_MACHINE)?;
            let listed = object.machines().iter().find(|one| one.name == *name);
            let address = listed.map(|machine| &machine.address);
            Some((
                name.clone(),
                address.or(before.addresses.get(name))?.clone(),
            ))
        };
        let configs = secrets.iter().filter(|secret| is_machine_config(secret));
        let in_use = configs.filter(|config| !release::is_released(config));
        let summary = Summary {
            uid: object.uid().unwrap_or_default(),
            has_run: before.has_run || object.has_run(),
            addresses: in_use.filter_map(address).collect(),
            authorities,
            immutable: object.immutable(),
            versions: object.versions().or(before.versions),
            agent_image: before.agent_image,
        };
        Self {
            summary,
            ledger: ledger.or(self.ledger),
            secrets,
        }
    }
}

impl Summary {
    /// Whether this machine was one of the cluster.
    pub fn had(&self, machine: &Machine) -> bool {
        self.addresses.values().any(|had| *had == machine.address)
    }

    /// Whether a machine that serves this certificate runs the cluster.
    pub fn runs_on(&self, machine: &Machine, served: &[u8]) -> bool {
        let mut authorities = self.authorities.values();
        self.had(machine) && authorities.any(|ca| is_issued_by(served, ca.as_bytes()))
    }

    /// The fields of `object` that the running cluster cannot get. The API server refuses such edits, and GitOps tools that
    /// force them delete the object and create it again. `copy` is the name of the Secret.
    pub fn refused<K: Keyed>(&self, object: &K, copy: &str) -> Vec<Problem> {
        let problem = |(path, value): (String, String)| {
            let had = self.immutable.get(&path).filter(|had| **had != value)?;
            let message = format!(
                "is {}, but the machines run a cluster that has {} for life; to take that cluster back, delete this {} and \
                 create it with that value; to give it up, delete Secret {copy}",
                show(&value),
                show(had),
                K::kind(&()),
            );
            Some(Problem {
                path: format!("spec.{path}"),
                reason: ProblemReason::InvalidSpec,
                message,
            })
        };
        object.immutable().into_iter().filter_map(problem).collect()
    }
}

/// Name of the copy that `object` begins. No later object has the same, so no new cluster overwrites an earlier one.
pub fn name(object: &impl ResourceExt) -> String {
    let uid: String = object.uid().unwrap_or_default().chars().take(8).collect();
    format!("{}-kept-{uid}", object.name_any())
}

/// Selector of the copies of all objects of this kind and name.
pub fn selector<K: Keyed>(name: &str) -> String {
    format!("{}={name}", K::KEPT_LABEL)
}

/// A copy as it is created. It has an owner until it is [`sealed`], so that an operator that dies in between knows it again.
pub fn unsealed<K: Keyed>(object: &K, owner: OwnerReference, data: SecretData) -> Secret {
    // Without the label of the object's own Secrets, which every plan reads.
    let labels = [
        (K::KEPT_LABEL.to_owned(), object.name_any()),
        (names::LABEL_CONTENT.to_owned(), CONTENT.to_owned()),
    ];
    Secret {
        metadata: ObjectMeta {
            name: Some(name(object)),
            namespace: object.namespace(),
            labels: Some(labels.into()),
            owner_references: Some(vec![owner]),
            ..ObjectMeta::default()
        },
        data: Some(data),
        ..Secret::default()
    }
}

/// A stored copy without an owner, with its seal, and for `object` alone to write.
pub fn sealed<K: Keyed>(mut copy: Secret, object: &K) -> Secret {
    let annotations = [(SEAL, copy.uid()), (HOLDER, object.uid())];
    let annotations = annotations.map(|(key, uid)| (key.to_owned(), uid.unwrap_or_default()));
    copy.annotations_mut().extend(annotations);
    let label = K::KEPT_LABEL.to_owned();
    copy.labels_mut().insert(label, object.name_any());
    copy.metadata.owner_references = None;
    copy
}

/// A copy that was restored with another UID, with a seal for that.
pub fn resealed(mut copy: Secret) -> Secret {
    let uid = copy.uid().unwrap_or_default();
    copy.annotations_mut().insert(SEAL.to_owned(), uid);
    copy
}

/// Whether somebody who may update Secrets has made this copy.
pub fn is_sealed(copy: &impl ResourceExt) -> bool {
    let seal = copy.annotations().get(SEAL);
    seal.is_some() && seal == copy.meta().uid.as_ref()
}

/// Whether `object` has begun this copy, or has taken it over.
pub fn is_held_by(copy: &impl ResourceExt, object: &impl ResourceExt) -> bool {
    is_sealed(copy) && copy.annotations().get(HOLDER) == object.meta().uid.as_ref()
}

/// Names of the Secrets with the CAs that the machines of `object` serve under.
pub fn authority_names<K: Keyed>(object: &K) -> Vec<String> {
    let cas = object.serving_cas().iter();
    cas.map(|ca| secret_names::ca(&object.name_any(), *ca))
        .collect()
}

/// The certificate in the Secret of a CA.
pub fn certificate(ca: &Secret) -> Option<String> {
    String::from_utf8(ca.data.as_ref()?.get(CERTIFICATE)?.0.clone()).ok()
}

/// What tells a cluster from others with its name, by the Secret of one of its CAs: the hash of the first key that the CA has
/// had. An annotation keeps it when the key is replaced.
#[doc(hidden)]
pub fn identity(ca: &Secret) -> Option<String> {
    let of_key = || {
        let pins = certificate_pins(certificate(ca)?.as_bytes())?;
        Some(pins.first()?.rsplit(':').next()?.to_owned())
    };
    ca.annotations()
        .get(names::ANNOTATION_IDENTITY)
        .cloned()
        .or_else(of_key)
}

pub fn is_machine_config(secret: &Secret) -> bool {
    content(secret) == names::CONTENT_MACHINE_CONFIG
}

/// Whether it is a CA or a key that is only ever created once.
pub fn is_irreplaceable(secret: &Secret) -> bool {
    IRREPLACEABLE.contains(&content(secret))
}

fn content(secret: &Secret) -> &str {
    let label = secret.labels().get(names::LABEL_CONTENT);
    label.map_or("", String::as_str)
}

/// What is kept of a Secret; `None`: nothing. What others have put on it is left out, so that it causes no write.
fn stripped(secret: &Secret) -> Option<Secret> {
    let is_whole = is_irreplaceable(secret) || ISSUED.contains(&content(secret));
    if !is_whole && !is_machine_config(secret) {
        return None;
    }
    let mut labels = secret.labels().clone();
    labels.retain(|key, _| key.starts_with("seedbed.dev/") || key == names::LABEL_CLUSTER_NAME);
    let mut annotations = secret.annotations().clone();
    annotations.retain(|key, _| {
        key == names::ANNOTATION_IDENTITY
            || PUBLISHED.contains(&&**key)
            || (release::is_released(secret) && RELEASED.contains(&&**key))
    });
    Some(Secret {
        metadata: ObjectMeta {
            name: secret.metadata.name.clone(),
            labels: Some(labels),
            annotations: (!annotations.is_empty()).then_some(annotations),
            ..ObjectMeta::default()
        },
        type_: secret.type_.clone(),
        data: secret.data.clone().filter(|_| is_whole),
        ..Secret::default()
    })
}
