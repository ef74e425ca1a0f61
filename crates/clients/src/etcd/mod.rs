//! The etcd client: one connection per member.
//!
//! Reports what a member says about itself and its cluster. Never decides anything, never balances a call over several
//! endpoints (each answer must come from the member that was asked), never calls without a deadline. Members, users, roles and
//! keys change through [`EtcdApi`] only. A new error text of etcd goes into `error`.

mod access;
mod api;
mod channel;
pub(crate) mod client;
mod credentials;
mod error;
mod metrics;
#[doc(hidden)]
pub mod room;
mod snapshot;

pub use api::{Asked, EtcdApi, MemberEndpoint, Space};
#[cfg(test)]
pub(crate) use channel::tests::is_read as answer_is_read;
pub use client::EtcdClients;
pub use credentials::EtcdCredentials;
pub use error::{EtcdError, EtcdErrorClass};
pub use metrics::{connected, leads};
pub use seedbed_core::membership::alarm;
pub use snapshot::{SnapshotFault, Verified, Verifier};
