//! Encryption at rest, and the times of rotations.

use crate::crd::ControlPlaneSpec;
use crate::domain::{ControlPlane, Profile};
use crate::manifests::api_server_files::{
    ENCRYPTION, FOLDER, encrypt, is_in_the_way_of_encryption,
};
use crate::resolve::fields::{self, Checker};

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
    let has_own = is_in_the_way_of_encryption(control_plane)
        || control_plane
            .files
            .iter()
            .any(|file| file.path == ENCRYPTION);
    match spec.encryption.as_ref().and_then(|it| it.enabled) {
        Some(false) if is_hardened => checker.invalid(path, "is false, but profile Hardened always encrypts; remove it"),
        Some(true) if has_own && !is_hardened => checker.invalid(
            path,
            format!("is true, but the API servers have an encryption-provider-config or a volume at {FOLDER} of your own; remove one of them"),
        ),
        Some(true) => encrypt(control_plane),
        _ => {}
    }
}
