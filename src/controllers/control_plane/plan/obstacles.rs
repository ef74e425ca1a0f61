//! Problems that stop a control plane, apart from those with its certificates.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;
use seedbed_clients::kube_ext::owner;
use seedbed_core::conditions::{Reason, STALLED};
use seedbed_core::domain::{ControlPlane, Etcd, Problem, ProblemReason, sha256_hex, show};
use seedbed_core::manifests::api_server_files::{ENCRYPTION, encryption_of, encrypts, has_keys};
use seedbed_core::objects::etcd_cluster::orphaned;
use seedbed_core::objects::names;
use seedbed_core::pki::problem::{Defect, PkiProblem};
use seedbed_core::pki::secret_names::{self, ENCRYPTION_KEY, PRIVATE_KEY};
use seedbed_core::pki::{EncryptionKeys, ServiceAccountKeys};

use super::Facts;
use crate::control_plane::etcd;
use crate::machine_secrets::plan::{Plan, Write};

/// What an earlier ControlPlane of this name has left behind for the garbage collector. None of it may be reused.
pub fn left_over(facts: &Facts<'_>) -> Option<String> {
    let object = &*facts.observed.object;
    let secrets = facts.observed.secrets.iter();
    let secrets = secrets.filter(|(_, secret)| owner::is_of_predecessor(&secret.metadata, object));
    let mut left: Vec<String> = secrets.map(|(name, _)| format!("Secret {name}")).collect();
    let etcd = facts.observed.etcd.iter();
    let etcd = etcd.filter(|etcd| owner::is_of_predecessor(&etcd.metadata, object));
    left.extend(etcd.map(|etcd| format!("EtcdCluster {}", etcd.name_any())));
    (!left.is_empty()).then(|| {
        format!(
            "the garbage collector to delete what an earlier ControlPlane of this name owned: {}",
            left.join(", ")
        )
    })
}

/// Set if the control plane's own EtcdCluster has found its founding record missing or contradictory.
pub fn founding_halted(facts: &Facts<'_>) -> Option<Problem> {
    facts.control_plane.etcd.stacked()?;
    let status = facts.observed.etcd.as_ref()?.status.as_ref()?;
    let halted = status.conditions.iter().find(|condition| {
        condition.type_ == STALLED
            && condition.status == "True"
            && condition.reason == Reason::FoundingHalted.as_str()
    })?;
    Some(Problem {
        path: format!("EtcdCluster {}", facts.control_plane.name),
        reason: ProblemReason::FoundingHalted,
        message: halted.message.clone(),
    })
}

/// Refuses an EtcdCluster of this name with another owner, one in `clusterRef` that belongs to a ControlPlane, and one that a
/// deleted ControlPlane has left without an owner.
pub fn foreign_etcd(facts: &Facts<'_>) -> Option<Problem> {
    let cluster = facts.observed.etcd.as_ref()?;
    if let Some(message) = orphaned(cluster) {
        return Some(Problem {
            path: format!("EtcdCluster {}", cluster.name_any()),
            reason: ProblemReason::FoundingHalted,
            message,
        });
    }
    if let Etcd::External(_) = facts.control_plane.etcd {
        let controller = owner::controller_of(&cluster.metadata)?;
        return Some(Problem {
            path: "spec.etcd.clusterRef.name".to_owned(),
            reason: ProblemReason::InvalidSpec,
            message: format!(
                "EtcdCluster {:?} belongs to {} {:?}, and its members run on machines of that one; \
                 refer to an EtcdCluster on machines of its own",
                cluster.name_any(),
                controller.kind,
                controller.name
            ),
        });
    }
    (!owner::is_controlled_by(&cluster.metadata, &*facts.observed.object)).then(|| Problem {
        path: "metadata.name".to_owned(),
        reason: ProblemReason::InvalidSpec,
        message: format!(
            "an EtcdCluster {:?} exists that does not belong to this ControlPlane; give one of \
             them another name",
            facts.control_plane.name
        ),
    })
}

/// Refuses a shared etcd in which another ControlPlane uses the same keys.
pub fn shared_keys(facts: &Facts<'_>, was_published: bool) -> Option<Problem> {
    facts.control_plane.etcd.external()?;
    let observed = facts.observed;
    let message = etcd::shares_keys(&observed.object, observed.etcd.as_ref(), was_published)?;
    Some(Problem {
        path: "spec.etcd.clusterRef.name".to_owned(),
        reason: ProblemReason::InvalidSpec,
        message,
    })
}

/// Refuses encryption keys that differ from those in a published machine config: an API server with them could not read what
/// the others have written. Those in a file of the user are theirs to replace, or to
/// take away.
pub fn other_encryption_keys(control_plane: &ControlPlane, plan: &Plan) -> Option<PkiProblem> {
    let mut users = control_plane.files.iter();
    let is_ours = encrypts(control_plane) && users.all(|file| file.path != ENCRYPTION);
    (is_ours && replaces(plan, ENCRYPTION)).then(|| PkiProblem {
        secret: secret_names::encryption(&control_plane.name),
        key: ENCRYPTION_KEY.to_owned(),
        defect: Defect::OtherKeys,
    })
}

/// Refuses the user's configuration of encryption in place of a published one with our keys, unless it takes them over.
pub fn dropped_encryption_keys(
    control_plane: &ControlPlane,
    keys: Option<&EncryptionKeys>,
    plan: &Plan,
) -> Option<Problem> {
    let api_server = &control_plane.api_server.component;
    let given = api_server.extra_arg("encryption-provider-config");
    let (own, keys) = given.filter(|arg| arg.value != ENCRYPTION).zip(keys)?;
    let ours = sha256_hex(encryption_of(control_plane, keys));
    let had_ours = any_write(plan, ENCRYPTION, |stored, _| stored == ours);
    (had_ours && !has_keys(&control_plane.files, keys)).then(|| Problem {
        path: "spec.apiServer.extraArgs".to_owned(),
        reason: ProblemReason::InvalidSpec,
        message: format!(
            "encryption-provider-config is {}, but machines run with the keys of Secret {}, and nobody could read what is \
             encrypted in etcd without them; remove it, or bring that file with spec.machineConfig.files and keep these keys \
             in it, with their names, under provider secretbox",
            show(&own.value),
            secret_names::encryption(&control_plane.name)
        ),
    })
}

/// Refuses another key for service-account tokens than in a published machine config: other API servers would refuse the tokens
/// that it signs. With several public keys, somebody is replacing it step by step, which is let through.
pub fn other_token_key(
    control_plane: &ControlPlane,
    keys: &ServiceAccountKeys,
    plan: &Plan,
) -> Option<PkiProblem> {
    let is_only = keys.public_pem.matches("-----BEGIN ").count() < 2;
    let path = format!("{}/sa.key", control_plane.certificates_dir);
    (is_only && replaces(plan, &path)).then(|| PkiProblem {
        secret: secret_names::service_account(&control_plane.name),
        key: PRIVATE_KEY.to_owned(),
        defect: Defect::OtherTokenKey,
    })
}

/// Whether a published machine config has another version of this file.
fn replaces(plan: &Plan, path: &str) -> bool {
    any_write(plan, path, |stored, desired| {
        desired.is_some_and(|desired| desired != stored)
    })
}

/// Whether the plan changes a machine config that has this file, and `holds` for the file's hashes before and after.
fn any_write(plan: &Plan, path: &str, holds: impl Fn(&str, Option<&str>) -> bool) -> bool {
    let Plan::Publish(writes, _) = plan else {
        return false;
    };
    let hash = |config: &Secret| {
        let files = config.annotations().get(names::ANNOTATION_FILES)?;
        let mut files: BTreeMap<String, String> = serde_json::from_str(files).ok()?;
        files.remove(path)
    };
    let is_meant = |write: &Write| match write {
        Write::MachineConfig {
            desired,
            stored: Some(stored),
        } => hash(stored).is_some_and(|stored| holds(&stored, hash(desired).as_deref())),
        _ => false,
    };
    writes.iter().any(is_meant)
}

#[cfg(test)]
mod tests {
    use seedbed_core::crd::Arg;
    use seedbed_core::domain::{Profile, UserFile};
    use seedbed_core::manifests::api_server_files::encryption;
    use seedbed_core::pki::fixture;
    use serde_json::json;
    use zeroize::Zeroizing;

    use super::*;
    use crate::machine_secrets::plan::MachineConfigs;

    /// A plan that publishes a machine config with another version of a file.
    fn replacing(path: &str, [old, new]: [&str; 2]) -> Plan {
        let config = |content: &str| {
            let files = json!({path: content}).to_string();
            let mut config = Secret::default();
            let annotations = config.annotations_mut();
            annotations.insert(names::ANNOTATION_FILES.to_owned(), files);
            Box::new(config)
        };
        let write = Write::MachineConfig {
            desired: config(new),
            stored: Some(config(old)),
        };
        let configs = MachineConfigs {
            revisions: BTreeMap::new(),
            wanted: BTreeMap::new(),
            unfit: Vec::new(),
            held_back: BTreeMap::new(),
        };
        Plan::Publish(vec![write], configs)
    }

    #[test]
    fn a_key_for_tokens_is_replaced_only_beside_the_old_public_key() {
        let control_plane = fixture::control_plane(1);
        let refused = |versions: [&str; 2], public: &[&str]| {
            let pem = |key: &&str| {
                format!("-----BEGIN PUBLIC KEY-----\n{key}\n-----END PUBLIC KEY-----\n")
            };
            let keys = ServiceAccountKeys {
                public_pem: public.iter().map(pem).collect(),
                private_pem: String::new().into(),
            };
            let plan = replacing("/etc/kubernetes/pki/sa.key", versions);
            other_token_key(&control_plane, &keys, &plan).is_some()
        };
        assert!(refused(["old", "new"], &["new"]));
        // Step by step: all machines know the new key before one signs with it, and the old one until none does.
        assert!(!refused(["old", "old"], &["old", "new"]));
        assert!(!refused(["old", "new"], &["new", "old"]));
        assert!(!refused(["new", "new"], &["new"]));
    }

    #[test]
    fn published_encryption_keys_give_way_only_to_a_file_that_has_them() {
        let keys = EncryptionKeys([("key1".to_owned(), Zeroizing::new([7; 32]))].into());
        let ours = encryption(&keys);
        let refused = |control_plane: &ControlPlane, published: &str| {
            let mut plan = replacing(ENCRYPTION, [sha256_hex(published).as_str(), ""]);
            if let Plan::Publish(writes, _) = &mut plan
                && let Write::MachineConfig { desired, .. } = &mut writes[0]
            {
                desired.annotations_mut().clear();
            }
            dropped_encryption_keys(control_plane, Some(&keys), &plan).is_some()
        };
        let own = "/etc/kubernetes/kube-apiserver/own.yaml";
        let mut control_plane = fixture::control_plane(1);
        control_plane.profile = Profile::Hardened;
        control_plane.api_server.component.extra_args.push(Arg {
            name: "encryption-provider-config".to_owned(),
            value: own.to_owned(),
        });
        assert!(refused(&control_plane, &ours));
        assert!(!refused(&control_plane, "a file of the user"));
        control_plane.files.push(UserFile {
            path: own.to_owned(),
            mode: 0o600,
            owner: "root:root".to_owned(),
            content: b"other keys".to_vec().into(),
        });
        assert!(refused(&control_plane, &ours));
        control_plane.files[0].content = ours.as_bytes().to_vec().into();
        assert!(!refused(&control_plane, &ours));
    }

    /// Otherwise, the control plane would wait for a Secret that it does not have.
    #[test]
    fn users_may_replace_encryption_keys_that_are_in_a_file_of_theirs() {
        let mut control_plane = fixture::control_plane(1);
        let plan = replacing(ENCRYPTION, ["old", "new"]);
        // They have taken their file away, and now there is one that encrypts nothing.
        assert!(other_encryption_keys(&control_plane, &plan).is_none());
        control_plane.profile = Profile::Hardened;
        assert!(other_encryption_keys(&control_plane, &plan).is_some());
        control_plane.files.push(UserFile {
            path: ENCRYPTION.to_owned(),
            mode: 0o600,
            owner: "root:root".to_owned(),
            content: b"own keys".to_vec().into(),
        });
        assert!(other_encryption_keys(&control_plane, &plan).is_none());
    }
}
