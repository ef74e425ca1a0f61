//! What the operator remembers of a NodePool between reconciles. What pools share about their workload clusters is in
//! `workload_cache`.

use super::plan::WorkerConfigs;
use super::skip::LastReconcile;
use crate::context::ObjectContext;
use crate::machines::MachineMemory;
use crate::memory::{Expiring, Watched};
use crate::requeue::StatusChange;

#[derive(Default)]
pub struct Memory {
    /// Machine configs that were in place.
    pub configs: Expiring<WorkerConfigs>,
    pub machines: MachineMemory,
    /// How long its Nodes have been watched.
    pub nodes: Watched,
    /// How the last reconcile left its Secrets.
    pub last: LastReconcile,
    pub status: StatusChange,
}

/// The context of a NodePool's reconcile.
pub type Context<'a> = ObjectContext<'a, Memory>;
