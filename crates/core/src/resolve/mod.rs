//! Resolves a spec: applies every default, or reports everything that is wrong with it.
//!
//! Pure, total and deterministic, with one file per kind. The operator and `seedbed render` both use it. Checks that several
//! kinds share are in [`fields`]; a check of one kind belongs in that kind's file. Each message names the field, the value
//! and the fix.

#[doc(hidden)]
pub mod backup;
pub mod control_plane;
pub mod etcd_cluster;
pub mod fields;
pub mod node_pool;
