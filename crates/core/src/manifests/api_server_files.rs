//! Files that the API server's arguments refer to: one in profile `Standard`, more in `Hardened`. Its pod mounts their whole
//! folder, so that it sees new versions, and users can put their own files beside them.

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::ManifestError;
use super::args::last_value;
use crate::crd::{Arg, HostPathMount, HostPathType, PatchTarget, RotationKey};
use crate::domain::{ControlPlane, Machine, Patch, PatchChange, Profile, UserFile};
use crate::machine::NodeFile;
use crate::machine::keys::{self, Keys};
use crate::pki::EncryptionKeys;

/// The folder of these files, on the machine and in the pod.
pub const FOLDER: &str = "/etc/kubernetes/kube-apiserver";
/// Name of the volume with this folder.
pub const VOLUME: &str = "apiserver-config";
/// The same with `spec.encryption.enabled`, which no volume of a user is mistaken for.
const ENCRYPTION_VOLUME: &str = "seedbed-encryption";
/// Configuration of admission plugins.
pub const ADMISSION: &str = "/etc/kubernetes/kube-apiserver/admission.yaml";
/// The audit policy, which says which requests are logged.
pub const AUDIT_POLICY: &str = "/etc/kubernetes/kube-apiserver/audit-policy.yaml";
/// Which anonymous requests are served.
pub const AUTHENTICATION: &str = "/etc/kubernetes/kube-apiserver/authentication.yaml";
/// Configuration of encryption at rest, with the keys.
pub const ENCRYPTION: &str = "/etc/kubernetes/kube-apiserver/encryption.yaml";

/// Whether the API server of this machine has a configuration that encrypts nothing, as in profile `Standard`. It reads that
/// again when it changes, so that it will not have to restart when encryption is turned on. The user's arguments, volumes and
/// patches take precedence.
pub(super) fn is_ready_to_encrypt(control_plane: &ControlPlane, machine: &Machine) -> bool {
    control_plane.profile == Profile::Standard
        && control_plane
            .api_server
            .component
            .extra_arg("encryption-provider-config")
            .is_none()
        && !hides_encryption(control_plane)
        && !machine.patches.iter().any(|patch| may_contradict(patch))
}

/// Whether the API server has a volume that would hide our configuration of encryption.
pub(crate) fn hides_encryption(control_plane: &ControlPlane) -> bool {
    let (given, folder) = (&control_plane.api_server.component, Path::new(FOLDER));
    let is_in_the_way = |volume: &HostPathMount| {
        let path = Path::new(&volume.mount_path);
        // Below a read-only volume, nothing can be mounted where it has no folder.
        volume.name == VOLUME || path.starts_with(folder) || folder.starts_with(path)
    };
    given.extra_volumes.iter().any(is_in_the_way)
}

/// Turns encryption on below profile `Hardened`, unless a volume is in the way. As in that profile, a configuration of the user
/// takes the place of ours, and the keys stay.
pub(crate) fn encrypt(control_plane: &mut ControlPlane) {
    if control_plane.profile >= Profile::Hardened || hides_encryption(control_plane) {
        return;
    }
    let api_server = &mut control_plane.api_server.component;
    if api_server.extra_arg("encryption-provider-config").is_none() {
        api_server.extra_args.push(Arg {
            name: "encryption-provider-config".to_owned(),
            value: ENCRYPTION.to_owned(),
        });
    }
    api_server.extra_volumes.push(HostPathMount {
        name: ENCRYPTION_VOLUME.to_owned(),
        host_path: FOLDER.to_owned(),
        mount_path: FOLDER.to_owned(),
        read_only: Some(true),
        path_type: Some(HostPathType::DirectoryOrCreate),
    });
}

/// Whether the control plane has a Secret with encryption keys.
#[doc(hidden)]
pub fn encrypts(control_plane: &ControlPlane) -> bool {
    let mut volumes = control_plane.api_server.component.extra_volumes.iter();
    control_plane.profile >= Profile::Hardened
        || volumes.any(|volume| volume.name == ENCRYPTION_VOLUME)
}

/// Whether its API servers use these keys, and not a configuration of the user.
#[doc(hidden)]
pub fn has_own_keys(control_plane: &ControlPlane) -> bool {
    let args = &control_plane.api_server.component.extra_args;
    encrypts(control_plane)
        && last_value(args, "encryption-provider-config") == Some(ENCRYPTION)
        && control_plane
            .files
            .iter()
            .all(|file| file.path != ENCRYPTION)
}

/// Whether a patch may hide that configuration, configure encryption itself, or mean other arguments and volumes once ours are
/// among them: JSON patches find them by position, and merge patches and the directive `$patch` replace whole lists.
fn may_contradict(patch: &Patch) -> bool {
    patch.target == PatchTarget::KubeApiserver
        && match &patch.change {
            PatchChange::Strategic(change) => {
                let change = change.to_string();
                let mut words =
                    [FOLDER, VOLUME, "$patch", "encryption-provider-config="].into_iter();
                words.any(|word| change.contains(word))
            }
            PatchChange::Merge(_) | PatchChange::Json(_) => true,
        }
}

/// The files that the arguments of this machine's API server refer to, without those that the user has replaced.
pub(super) fn files(
    control_plane: &ControlPlane,
    machine: &Machine,
    keys: Option<&EncryptionKeys>,
) -> Result<Vec<NodeFile>, ManifestError> {
    if !encrypts(control_plane) {
        let no_keys = EncryptionKeys::default();
        let file = || NodeFile::new(ENCRYPTION, 0o600, encryption(&no_keys));
        let file = is_ready_to_encrypt(control_plane, machine).then(file);
        return Ok(file.into_iter().collect());
    }
    let args = &control_plane.api_server.component.extra_args;
    let is_used = |flag: &str, path: &str| last_value(args, flag) == Some(path);
    let fixed = [
        (
            "admission-control-config-file",
            ADMISSION,
            include_str!("api_server_files/admission.yaml"),
        ),
        (
            "audit-policy-file",
            AUDIT_POLICY,
            include_str!("api_server_files/audit-policy.yaml"),
        ),
        (
            "authentication-config",
            AUTHENTICATION,
            include_str!("api_server_files/authentication.yaml"),
        ),
    ];
    let fixed = fixed.iter().filter(|(flag, path, _)| {
        control_plane.profile >= Profile::Hardened && is_used(flag, path)
    });
    let mut files: Vec<NodeFile> = fixed
        .map(|(_, path, text)| NodeFile::new(*path, 0o600, *text))
        .collect();
    if is_used("encryption-provider-config", ENCRYPTION) {
        let text = encryption_of(
            control_plane,
            keys.ok_or(ManifestError::MissingEncryptionKeys)?,
        );
        files.push(NodeFile::new(ENCRYPTION, 0o600, text));
    }
    Ok(files)
}

/// Whether each key is in one of the user's files, written as in a configuration of encryption.
pub fn has_keys(files: &[UserFile], keys: &EncryptionKeys) -> bool {
    keys.0.values().all(|key| {
        let key = STANDARD.encode(**key);
        let mut files = files.iter();
        files.any(|file| memchr::memmem::find(file.content.as_slice(), key.as_bytes()).is_some())
    })
}

/// The first key encrypts, every key decrypts, and plain text in etcd stays readable. Without keys, nothing is encrypted. The
/// text for the same keys must not change: by its hash in published machine configs, the operator knows whether they are.
pub fn encryption(keys: &EncryptionKeys) -> String {
    configuration(keys, keys.0.keys().next())
}

/// The same with the key that a rotation has chosen to encrypt.
#[doc(hidden)]
pub fn encryption_of(control_plane: &ControlPlane, keys: &EncryptionKeys) -> String {
    let rotated = control_plane.derived::<Keys>(keys::PATH);
    match rotated.filter(|it| it.steps.contains_key(RotationKey::Encryption.as_str())) {
        Some(rotated) => configuration(keys, rotated.encrypts_with.as_ref()),
        None => encryption(keys),
    }
}

/// Without a `writer`, the keys only decrypt.
fn configuration(keys: &EncryptionKeys, writer: Option<&String>) -> String {
    let head = "apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: [secrets, configmaps]
  providers:
";
    let mut ordered: Vec<_> = keys.0.iter().collect();
    ordered.sort_by_key(|(name, _)| Some(*name) != writer);
    let mut secretbox = String::from(if ordered.is_empty() {
        ""
    } else {
        "  - secretbox:\n      keys:\n"
    });
    for (name, key) in ordered {
        secretbox.extend([
            "      - name: \"",
            name,
            "\"\n        secret: ",
            &STANDARD.encode(**key),
            "\n",
        ]);
    }
    let identity = "  - identity: {}\n";
    match writer {
        Some(_) => [head, &secretbox, identity].concat(),
        None => [head, identity, &secretbox].concat(),
    }
}
