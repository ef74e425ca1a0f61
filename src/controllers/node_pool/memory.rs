//! What the operator remembers of a NodePool between reconciles. What pools share about their workload clusters is in
//! `workload_cache`.

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::plan::WorkerConfigs;
use super::skip::LastReconcile;
use crate::context::ObjectContext;
use crate::machines::MachineMemory;
use crate::memory::Expiring;
use crate::requeue::StatusChange;

#[derive(Default)]
pub struct Memory {
    pub reclaimed: crate::reclaim::Memory,
    /// Machine configs that were in place.
    pub configs: Expiring<WorkerConfigs>,
    /// The address of each listed worker, by its name, for when its Node is gone.
    pub addresses: Expiring<BTreeMap<String, IpAddr>>,
    pub machines: MachineMemory,
    pub departures: crate::out_of_service::Memory,
    /// How the last reconcile left its Secrets.
    pub last: LastReconcile,
    pub status: StatusChange,
}

/// The context of a NodePool's reconcile.
pub type Context<'a> = ObjectContext<'a, Memory>;
