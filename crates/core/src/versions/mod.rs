//! What differs between releases of Kubernetes and etcd, as data.
//!
//! This module knows which releases are supported, what kubeadm of each one writes differently, which flags and fields their
//! programs accept, the name of every image, and the steps of an upgrade. It never looks anything up and never guesses: an
//! unknown minor release is an error.
//!
//! `docs/releasing.md` says how to add a release.

mod configuration_types;
mod dropped;
mod etcd;
mod flags;
mod images;
mod release;
mod releases;
mod upgrade;
mod v1_34;
mod v1_35;
mod v1_36;
mod v1_37;
mod v1_38;

#[doc(hidden)]
pub use configuration_types::unlisted_fields;
pub(crate) use configuration_types::{field_range, misfits};
pub use etcd::{etcd_keeps_users_apart, etcd_minor, etcd_release, etcd_upgrade_fault, fixed_etcd};
pub use flags::{UnknownFlag, flag_type, gate_lock, kubeadm_gate_lock, lacking_gates};
#[doc(hidden)]
pub use images::image_with_etcdutl;
pub use images::{
    Component, DEFAULT_REPOSITORY, core_dns_image, etcd_image, image, images, kubernetes_image,
    pause_image,
};
pub use release::{ArgumentOrder, Release};
#[doc(hidden)]
pub use releases::{DEFAULT_VERSION, meant};
pub use releases::{
    UnsupportedVersion, dropped_resources, newer_patch_note, newest, newest_of, release,
    supported_minors,
};
pub use upgrade::{
    KUBELETS_BEHIND, Oldest, UpgradeStep, kubelet_version, newer_etcd, upgrade_steps, version_now,
};

// Paths that earlier releases had.
#[doc(hidden)]
pub use self::{release as kubelet_release, supported_minors as kubelet_minors};

#[cfg(test)]
mod tests;
