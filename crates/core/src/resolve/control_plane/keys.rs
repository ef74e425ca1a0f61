//! Encryption at rest, and the times of rotations.

use crate::crd::ControlPlaneSpec;
use crate::domain::{ControlPlane, Profile, show};
use crate::manifests::api_server_files::{ENCRYPTION, FOLDER, encrypt, hides_encryption};
use crate::resolve::fields::{self, Checker};

/// No role can take anything away from `system:masters`, and the other such groups are those of Kubernetes' own components.
pub(super) fn check_kubeconfigs(checker: &mut Checker, spec: &ControlPlaneSpec) {
    for (index, entry) in spec.kubeconfigs.iter().flatten().enumerate() {
        for group in entry
            .groups
            .iter()
            .filter(|group| group.starts_with("system:"))
        {
            let message = format!(
                "has {}, which is reserved for Kubernetes; write kubeadm:cluster-admins, or a group of your own",
                show(group)
            );
            checker.invalid(format!("spec.kubeconfigs[{index}].groups"), message);
        }
        for group in entry
            .groups
            .iter()
            .filter(|group| group.contains(char::is_control))
        {
            let message = format!(
                "has {}, with a control character; write the name of a group",
                show(group)
            );
            checker.invalid(format!("spec.kubeconfigs[{index}].groups"), message);
        }
        if spec
            .kubeconfigs
            .iter()
            .flatten()
            .take(index)
            .any(|other| other.secret_ref == entry.secret_ref)
        {
            checker.invalid(
                format!("spec.kubeconfigs[{index}].secretRef"),
                "names the Secret of an earlier entry; remove one of them",
            );
        }
    }
}

pub(super) fn complete(
    checker: &mut Checker,
    spec: &ControlPlaneSpec,
    control_plane: &mut ControlPlane,
) {
    if let Some(given) = &spec.certificates {
        let after = given.rotation.as_ref().and_then(|it| it.after.as_ref());
        fields::time(checker, "spec.certificates.rotation.after", after);
        fields::time(
            checker,
            "spec.certificates.extendCAsAfter",
            given.extend_cas_after.as_ref(),
        );
    }
    let (path, is_hardened) = (
        "spec.encryption.enabled",
        control_plane.profile >= Profile::Hardened,
    );
    let is_hidden = hides_encryption(control_plane)
        || control_plane
            .files
            .iter()
            .any(|file| file.path == ENCRYPTION);
    match spec.encryption.as_ref().and_then(|it| it.enabled) {
        Some(false) if is_hardened => checker.invalid(path, "is false, but profile Hardened always encrypts; remove it"),
        Some(true) if is_hidden && !is_hardened => checker.invalid(
            path,
            format!("is true, but a volume or a file of your own is in the way at {FOLDER}; put yours into another folder"),
        ),
        Some(true) => encrypt(control_plane),
        _ => {}
    }
}
