//! The Secrets of a control plane or an EtcdCluster, as objects. Pure.

use std::collections::BTreeMap;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use kube::ResourceExt;

use crate::domain::{
    ControlPlane, InitialCluster, Machine, Member, NodeName, Problem, ProblemReason, weight,
};
use crate::machine::Wanted;
use crate::machine_config::MachineConfig;
use crate::manifests::{
    Kubeconfig, KubeconfigCa, KubeconfigClient, ManifestError, kubeconfig_with,
};
use crate::objects::names;
use crate::pki::inventory::cluster_admin;
use crate::pki::secret_names::{self, PkiSecret, VALUE};
use crate::pki::state::SecretData;
use crate::pki::{KeyPair, Leaf, common_name};

/// Type of every Secret of the Cluster API contract.
const SECRET_TYPE: &str = "cluster.x-k8s.io/secret";

/// What all Secrets of one object share.
#[derive(Clone, Copy)]
pub struct SecretMaker<'a> {
    /// Name of the object.
    pub name: &'a str,
    pub namespace: &'a str,
    /// Key of the label with this name on everything that belongs to the object.
    pub label: &'static str,
    pub owner: &'a OwnerReference,
}

impl SecretMaker<'_> {
    /// A Secret with this content.
    pub fn secret(
        &self,
        name: String,
        machine: Option<&str>,
        content: &str,
        data: SecretData,
    ) -> Secret {
        let labels = names::labels_under(self.label, self.name, machine, content);
        owned_secret(self.namespace, name, labels, self.owner, data)
    }

    /// A Secret with certificates or keys.
    pub fn pki_secret(&self, secret: &PkiSecret, data: SecretData) -> Secret {
        let (machine, content) = match secret {
            PkiSecret::Ca(_) | PkiSecret::ServiceAccount => (None, "ca"),
            PkiSecret::Encryption => (None, "encryption"),
            PkiSecret::Kubeconfig => (None, "kubeconfig"),
            PkiSecret::Machine(machine) => (Some(machine.as_str()), "certificates"),
            PkiSecret::Requests(_) => (None, names::CONTENT_REQUESTS),
        };
        self.secret(secret.name(self.name), machine, content, data)
    }

    /// The Secret that a machine boots from.
    pub fn machine_config(
        &self,
        name: String,
        machine: &str,
        config: &MachineConfig,
        member: Option<&Member>,
    ) -> Secret {
        let (data, mut annotations) = config_content(config);
        if let Some(member) = member {
            annotations.insert(names::ANNOTATION_MEMBER.to_owned(), member.name.clone());
        }
        // Before a learner votes, and before a founder is called healthy, this must be seen to be
        // published (I9).
        if let Some(kept) = member.filter(|member| member.started) {
            let key = names::ANNOTATION_KEEPS_DATA_OF.to_owned();
            annotations.insert(key, kept.name.clone());
        }
        let mut secret = self.secret(name, Some(machine), names::CONTENT_MACHINE_CONFIG, data);
        secret.metadata.annotations = Some(annotations);
        secret
    }

    /// The revision that was published for the machine of an EtcdCluster when its member started. It stays until the machine
    /// has another member. `None`: the machine has not joined, or nobody knows.
    fn joined_revision(&self, member: Option<&Member>, stored: Option<&Secret>) -> Option<String> {
        let member = member.filter(|member| member.started)?;
        let annotations = stored?.annotations();
        let is_of_it = |key: &str| annotations.get(key) == Some(&member.name);
        let key = match self.label {
            names::LABEL_ETCD_CLUSTER if is_of_it(names::ANNOTATION_KEEPS_DATA_OF) => {
                names::ANNOTATION_JOINED_REVISION
            }
            names::LABEL_ETCD_CLUSTER if is_of_it(names::ANNOTATION_MEMBER) => {
                names::ANNOTATION_REVISION
            }
            _ => return None,
        };
        annotations.get(key).cloned()
    }
}

/// A Secret of the Cluster API contract that belongs to `owner`.
pub fn owned_secret(
    namespace: &str,
    name: String,
    labels: BTreeMap<String, String>,
    owner: &OwnerReference,
    data: SecretData,
) -> Secret {
    Secret {
        metadata: ObjectMeta {
            name: Some(name),
            namespace: Some(namespace.to_owned()),
            labels: Some(labels),
            owner_references: Some(vec![owner.clone()]),
            ..ObjectMeta::default()
        },
        type_: Some(SECRET_TYPE.to_owned()),
        data: Some(data),
        ..Secret::default()
    }
}

/// Data and annotations of the Secret that any kind of machine boots from.
pub fn config_content(config: &MachineConfig) -> (SecretData, BTreeMap<String, String>) {
    let data = data([
        (VALUE, config.user_data.as_slice()),
        ("format", config.format.as_bytes()),
    ]);
    let files = serde_json::Value::from_iter(config.files.clone()).to_string();
    let annotations = [
        (names::ANNOTATION_REVISION, config.revision.clone()),
        (names::ANNOTATION_FILES, files),
    ];
    let version = config.version.map(|version| version.to_string());
    let version = version.map(|version| (names::ANNOTATION_VERSION, version));
    let annotations = annotations.into_iter().chain(version);
    let annotations = annotations.map(|(key, value)| (key.to_owned(), value));
    (data, annotations.collect())
}

/// The desired Secret, and the stored one.
pub type Change = (Box<Secret>, Option<Box<Secret>>);

/// The machine configs of all machines, rendered.
pub struct Rendered {
    /// Revision of each machine's config.
    pub revisions: BTreeMap<String, String>,
    /// What each machine's agent should find; empty without agents.
    pub wanted: BTreeMap<NodeName, Wanted>,
    /// Secrets that are not stored as desired.
    pub changes: Vec<Change>,
}

/// Renders the config of every machine, and what its agent should find, if it has one.
///
/// # Errors
/// Why machines cannot be rendered. Then no config is published.
pub fn rendered(
    maker: SecretMaker<'_>,
    machines: &[Machine],
    founding: &InitialCluster,
    stored: &BTreeMap<String, Secret>,
    mut render: impl FnMut(&Machine) -> Result<(MachineConfig, Option<Wanted>), String>,
) -> Result<Rendered, Vec<Problem>> {
    let (mut revisions, mut wanted) = (BTreeMap::new(), BTreeMap::new());
    let (mut changes, mut problems) = (Vec::new(), Vec::new());
    for machine in machines {
        let (config, found) = match render(machine) {
            Ok(config) => config,
            Err(message) => {
                problems.push(Problem {
                    path: format!("spec.machines[{}]", machine.name),
                    reason: ProblemReason::InvalidSpec,
                    message,
                });
                continue;
            }
        };
        let name = secret_names::machine_config(maker.name, &machine.name);
        let stored = stored.get(&name);
        let member = founding.member_of(&machine.name);
        let mut desired = maker.machine_config(name, machine.name.as_str(), &config, member);
        if let Some(joined) = maker.joined_revision(member, stored) {
            let key = names::ANNOTATION_JOINED_REVISION.to_owned();
            desired.annotations_mut().insert(key, joined);
        }
        revisions.insert(machine.name.to_string(), config.revision);
        wanted.extend(found.map(|found| (machine.name.clone(), found)));
        if !stored.is_some_and(|stored| in_place(stored, &desired)) {
            changes.push((Box::new(desired), stored.cloned().map(Box::new)));
        }
    }
    if problems.is_empty() {
        Ok(Rendered {
            revisions,
            wanted,
            changes,
        })
    } else {
        Err(problems)
    }
}

/// Data of the administrators' kubeconfig; `None` while no machine serves. `ca_pem` is the cluster CA's certificate,
/// `client` the administrator's.
pub fn kubeconfig_data(
    control_plane: &ControlPlane,
    ca_pem: &str,
    client: &KeyPair,
) -> Result<Option<SecretData>, ManifestError> {
    let Some(server) = control_plane.public_endpoint() else {
        return Ok(None);
    };
    let name = &control_plane.cluster_name;
    // With node-local forwarding, nothing gives people another server when that of the endpoint is down.
    let is_node_local = control_plane.node_endpoint().as_ref() != Some(&server);
    let machines = control_plane.machines.iter().filter(|_| is_node_local);
    let others = machines.map(|it| {
        (
            format!("{name}-{}", it.name),
            format!("https://{}", it.api_endpoint()),
        )
    });
    let parts = Kubeconfig {
        cluster: name,
        server: &format!("https://{server}"),
        ca: KubeconfigCa::Embedded(ca_pem),
        user: &cluster_admin().subject.common_name,
        client: KubeconfigClient::Embedded(client),
    };
    let text = kubeconfig_with(&parts, &others.collect::<Vec<_>>())?;
    Ok(Some(data([(VALUE, text.as_bytes())])))
}

/// The etcd user that the API servers' client certificates in these Secrets name; `None` if there are none, or they differ.
pub fn etcd_user<'a>(secrets: impl IntoIterator<Item = &'a Secret>) -> Option<String> {
    let key = secret_names::leaf_certificate(Leaf::ApiServerEtcdClient);
    let secrets = secrets.into_iter();
    let of_machines = secrets.filter(|secret| secret.labels().contains_key(names::LABEL_MACHINE));
    let mut users =
        of_machines.filter_map(|secret| common_name(&secret.data.as_ref()?.get(&key)?.0));
    let first = users.next()?;
    users.all(|user| user == first).then_some(first)
}

/// Data of a Secret from keys and contents.
pub fn data<const N: usize>(pairs: [(&str, &[u8]); N]) -> SecretData {
    pairs
        .map(|(key, content)| (key.to_owned(), ByteString(content.to_vec())))
        .into()
}

/// Bytes of the data of a Secret.
pub fn data_size(secret: &Secret) -> usize {
    let data = secret.data.iter().flatten();
    data.map(|(key, value)| key.len() + value.0.len()).sum()
}

/// Bytes that a Secret takes in memory, about, whatever somebody has put into it.
pub fn memory_size(secret: &Secret) -> usize {
    let entries = secret.data.as_ref().map_or(0, BTreeMap::len);
    data_size(secret) + 64 * entries + weight(&secret.metadata)
}

/// Gives a stored Secret what the desired one wants; what others have put on it stays.
pub fn with_desired(stored: &mut Secret, desired: Secret) {
    stored.data = desired.data;
    let wanted = desired.metadata;
    let labels = stored.labels_mut();
    labels.extend(wanted.labels.unwrap_or_default());
    let annotations = stored.annotations_mut();
    // It may be that of an earlier member.
    annotations.remove(names::ANNOTATION_JOINED_REVISION);
    annotations.extend(wanted.annotations.unwrap_or_default());
    // The machine is in service again.
    annotations.remove(names::ANNOTATION_RELEASED);
}

/// A stored Secret with the labels of the desired one, if it has lost any. The operator finds Secrets by their labels.
pub fn relabelled(stored: &Secret, desired: &Secret) -> Option<Secret> {
    let mut relabelled = stored.clone();
    relabelled.labels_mut().extend(desired.labels().clone());
    (relabelled != *stored).then_some(relabelled)
}

/// Whether the stored machine config already has what the desired one wants: data, labels, annotations. It must not say that
/// its machine is released, whoever has written that: somebody would take the machine away while it serves.
pub fn in_place(stored: &Secret, desired: &Secret) -> bool {
    let covers = |stored: Option<&BTreeMap<String, String>>,
                  desired: Option<&BTreeMap<String, String>>| {
        desired
            .into_iter()
            .flatten()
            .all(|(key, value)| stored.and_then(|stored| stored.get(key)) == Some(value))
    };
    stored.data == desired.data
        && !stored
            .annotations()
            .contains_key(names::ANNOTATION_RELEASED)
        && covers(
            stored.metadata.labels.as_ref(),
            desired.metadata.labels.as_ref(),
        )
        && covers(
            stored.metadata.annotations.as_ref(),
            desired.metadata.annotations.as_ref(),
        )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// By hand, by a machine provider, or from an older copy of the Secret.
    #[test]
    fn a_machine_that_serves_does_not_stay_marked_as_released() {
        let config = |annotations: serde_json::Value| -> Secret {
            let metadata = json!({"name": "prod-cp-1", "annotations": annotations});
            serde_json::from_value(json!({"metadata": metadata, "data": {"value": ""}})).unwrap()
        };
        let desired = config(json!({names::ANNOTATION_REVISION: "a"}));
        let stored = |key: &str| config(json!({names::ANNOTATION_REVISION: "a", key: "now"}));
        assert!(in_place(&stored("example.net/rack"), &desired));
        let mut released = stored(names::ANNOTATION_RELEASED);
        assert!(!in_place(&released, &desired));
        with_desired(&mut released, desired.clone());
        assert!(in_place(&released, &desired));
    }
}
