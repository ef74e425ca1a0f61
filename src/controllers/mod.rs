//! One controller per kind, each with the same five stages: observe, resolve, plan, act, status.
//!
//! Decides what an object needs now, and does it. `observe`, `act` and `status` do IO; `plan` and [`seedbed_core::resolve`] are pure.
//! No decision about members, tokens or CAs is based on a cache.
//!
//! Besides a folder per kind, there is:
//! - What drives them: `run`, `watches`, `triggers`, `relations` (which objects an event concerns), `requeue`, `error`.
//! - Limits: `fair_limit` (objects at a time), `load` (work whose size users determine), `node_steps` (Nodes).
//! - The seed: `references` (content that a spec refers to), `owned_secrets`, `machine_secrets` (what ControlPlanes and
//!   EtcdClusters both publish), `published_spec` (what counts while a spec is wrong or unapproved), `kept` (what outlives
//!   a deletion), `verdict`, `write_status` and `unreadable` (status).
//! - What saves requests and rendering: `secret_index`, `unchanged`, `workload_cache`. The `memory` of each kind
//!   has what is remembered of an object.
//! - Machines: `machines` (the driver that probes and changes them), `out_of_service` (how they leave, and whose turn it is).
//! - Beside the reconciles of an EtcdCluster: `backups`, which also defragments its members.
//! - Workload clusters: `api_servers`, `kubelet_signer` (signs for kubelets), `known_pools`, `own_certificates`.
//! - What all reconciles share: `context`. What commands may use, too: `planners`.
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

mod api_servers;
mod backups;
#[cfg(test)]
mod bound_tests;
pub mod context;
pub mod control_plane;
pub mod error;
pub mod etcd_cluster;
mod etcd_restore;
mod fair_limit;
mod following;
mod kept;
mod known_pools;
mod kubelet_signer;
mod load;
mod machine_secrets;
mod machines;
mod memory;
#[cfg(test)]
#[path = "../../tests/support/minimal.rs"]
mod minimal;
pub mod node_pool;
mod node_steps;
mod out_of_service;
mod own_certificates;
mod owned_secrets;
#[doc(hidden)]
pub mod planners;
mod published_spec;
mod reclaim;
mod references;
mod relations;
mod requeue;
mod run;
mod secret_index;
mod self_hosted;
mod triggers;
mod unchanged;
mod unreadable;
mod verdict;
mod watches;
mod workload_cache;
mod write_status;

#[doc(hidden)]
pub use backups::first_aid;
pub use run::run;
// For scenarios, and no part of the API.
#[doc(hidden)]
pub use run::stepped::Stepped;

// Test support that unit tests share with `tests/` names the pure modules as `seedbed` does.
#[cfg(test)]
extern crate seedbed_core as seedbed;

/// Field manager of everything that the controllers apply in the seed.
pub const FIELD_MANAGER: &str = "seedbed";
