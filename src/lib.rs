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
//! The other modules are the parts of the `seedbed` program, and are public for its tests. What a release has offered in them
//! keeps compiling, but they are not designed for reuse. `ARCHITECTURE.md` describes them all. Items that this documentation
//! hides are either paths of earlier releases, or internal and free to change.
#![cfg_attr(
    test,
    allow(
        clippy::disallowed_methods,
        clippy::large_futures,
        clippy::print_stderr,
        clippy::print_stdout,
        clippy::too_many_lines,
        clippy::unwrap_used,
        reason = "a test fails by panicking, and reads best in one piece"
    )
)]

#[doc(hidden)]
pub mod backup;
mod builtin;
#[doc(hidden)]
pub mod capsule;
pub mod cli;
#[doc(hidden)]
pub mod context;
pub mod controllers;
#[doc(hidden)]
pub mod deliver;
pub mod etcd;
pub mod kube_ext;
#[cfg(test)]
#[path = "../tests/support/minimal.rs"]
mod minimal;
// Test support that unit tests share with `tests/` refers to this crate by name.
#[cfg(test)]
extern crate self as seedbed;
pub mod operator;
mod ops;
#[doc(hidden)]
pub mod own_image;
mod report;
pub mod runtime;
#[cfg(test)]
mod tests;
#[cfg(target_os = "linux")]
mod virtual_ip;
pub mod workload;

#[doc(inline)]
pub use seedbed_agent as agent;
use seedbed_core::json_text;
#[doc(inline)]
pub use seedbed_core::{
    bounds, conditions, crd, domain, machine, machine_config, manifests, membership, objects, pki,
    resolve, rollout, tokens, versions, yaml,
};

// Paths that earlier releases had.
#[doc(hidden)]
pub mod target {
    pub use crate::objects::names::ANNOTATION_DRAIN_STARTED as DRAIN_STARTED;
    pub use crate::workload::{ApplyProblem as Problem, *};
}
