//! One controller per kind, each with the same five stages: observe, resolve, plan, act, status.
//!
//! Decides what an object needs now, and does it. `observe`, `act` and `status` do IO; `plan` and [`crate::resolve`] are pure.
//! No decision about members, tokens or CAs is based on a cache.
//!
//! Besides a folder per kind, there is:
//! - What drives them: `run`, `watches`, `triggers`, `relations` (which objects an event concerns), `requeue`, `error`.
//! - Limits: `fair_limit` (objects at a time), `load` (work whose size users determine), `node_steps` (Nodes).
//! - The seed: `references` (content that a spec refers to), `owned_secrets`, `machine_secrets` (what ControlPlanes and
//!   EtcdClusters both publish), `published_spec` (what counts while a spec is wrong or unapproved), `kept` (what outlives
//!   a deletion), `write_status` and `unreadable` (status).
//! - What saves requests and rendering: `secret_index`, `unchanged`, `workload_cache`. The `memory` of each kind
//!   has what is remembered of an object.
//! - Machines: `machines` (the driver that probes and changes them), `dialer` (every connection to them).
//! - Beside the reconciles of an EtcdCluster: `backups`, which also defragments its members.
//! - Workload clusters: `kubelet_signer` (signs for kubelets), `known_pools`, `own_certificates`.
//! - What all reconciles share: `context`.

pub(crate) mod backups;
mod capsule;
pub mod context;
pub mod control_plane;
mod dialer;
pub mod error;
pub mod etcd_cluster;
pub(crate) mod etcd_restore;
mod fair_limit;
mod following;
mod kept;
mod known_pools;
mod kubelet_signer;
mod load;
mod machine_secrets;
mod machines;
mod memory;
pub mod node_pool;
mod node_steps;
mod own_certificates;
pub(crate) mod owned_secrets;
mod published_spec;
pub(crate) mod references;
mod relations;
mod requeue;
mod run;
mod secret_index;
pub(crate) mod self_hosted;
mod triggers;
mod unchanged;
mod unreadable;
mod watches;
mod workload_cache;
mod write_status;

// For scenarios, and no part of the API.
#[doc(hidden)]
pub(crate) use self::dialer::Network;
pub use dialer::{Dialer, Server};
pub use run::run;
#[doc(hidden)]
pub use run::stepped::Stepped;

// For the table of bounds.
#[cfg(test)]
pub(crate) use self::{
    machines::agents::tests::of_a_silent_agent, machines::served::tests::of_a_silent_port,
    machines::shortened, run::tests::endless, secret_index::tests::are_indexed,
};

/// Field manager of everything that the controllers apply in the seed.
pub const FIELD_MANAGER: &str = "seedbed";

// Paths that earlier releases had.
#[doc(hidden)]
pub use crate::conditions;
#[doc(hidden)]
pub mod fields {
    pub use crate::domain::{CERTIFICATES_PATH, Problem, ProblemReason, show, spread};
    pub use crate::resolve::fields::{ReferencedData as Contents, *};
}
#[doc(hidden)]
pub mod names {
    pub use crate::domain::{client_url, peer_url};
    pub use crate::objects::names::*;
}
