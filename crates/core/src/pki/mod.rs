//! Certificates and keys of control planes, laid out as by kubeadm, and keys for encryption in etcd.
//!
//! Answers which certificates must exist ([`inventory`]), what is stored ([`state`]) and what to issue
//! ([`plan`]), and issues it ([`issue`], the only file that generates keys). Everything else is pure, except for
//! signatures (`key`). New keys are stored before anything is rendered from them. No error, log or `Debug` output
//! ever contains a key.
//!
//! If the key of a CA is elsewhere, its leaves are requested instead of issued: a new key is stored with its signing
//! request, the request is offered in another Secret, and the signed certificate is checked before it is used.
//!
//! A new leaf is one variant of [`Leaf`] and one row of [`inventory`]. A new reason to reissue a
//! certificate goes to `policy`, and the name of a new Secret to [`secret_names`].

#[doc(hidden)]
pub mod argo_cd;
mod authority;
mod certificate;
mod certification;
#[cfg(any(test, feature = "fixtures"))]
#[doc(hidden)]
pub mod fixture;
pub mod inventory;
pub mod issue;
mod key;
mod material;
mod pin;
pub mod plan;
pub mod policy;
pub mod problem;
#[doc(hidden)]
pub mod rotation;
mod secret_data;
pub mod secret_names;
pub mod state;

#[doc(hidden)]
pub use certificate::common_name;
#[doc(hidden)]
pub use certificate::is_issued_by;
pub use certificate::{
    Certificate, certificates_in_der, first_of_bundle, ip_address, is_valid_at, shown_until,
    valid_since, valid_until,
};
pub use certification::Certification;
pub use inventory::{CertSpec, Subject, Usage};
pub use material::{
    Authority, Ca, ClusterPki, EncryptionKeys, KeyPair, Leaf, MachinePki, ServiceAccountKeys,
    SigningRequest,
};
#[doc(hidden)]
pub use pin::share_a_key;
pub use pin::{certificate_pins, fingerprint};
