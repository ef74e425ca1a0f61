//! Seedbed is a Kubernetes operator that creates highly available control planes on your own machines. It runs in a seed
//! cluster, turns each `ControlPlane` into Secrets that machines boot from, and monitors the machines from outside.
//!
//! # For other programs
//!
//! | Module | Use it to | Also in the crate |
//! |---|---|---|
//! | [`crd`] | read and write ControlPlanes, EtcdClusters and NodePools | `seedbed-api` |
//! | [`conditions`], [`objects::names`] | name conditions, reasons, labels, annotations and Secrets | `seedbed-core` |
//! | [`resolve`], [`domain`], [`versions`] | validate a spec and apply its defaults | `seedbed-core` |
//! | [`pki`], [`manifests`], [`machine`], [`machine_config`] | render certificates, files and user data | `seedbed-core` |
//!
//! Depend on the smallest crate that has what you need: neither of the two has a client or an async runtime. They are in no
//! registry, so use a `git` or `path` dependency, such as `seedbed-api = { path = "../seedbed/src/crd" }`. As in Kubernetes,
//! the API gains optional fields, reasons and events, so end struct literals with `..Default::default()`, and matches with `_`.
//!
//! The other modules come from the crates of the `seedbed` program, and are public for its tests. They are not designed for reuse, and
//! the changelog names what a release removes from them. `ARCHITECTURE.md` describes them all. Items that this documentation
//! hides are either paths of earlier releases, or internal and free to change.

mod compat;

pub use self::compat::*;
