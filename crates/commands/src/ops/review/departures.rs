//! What happens to the machines that a change takes out of service. Pure.

use std::collections::BTreeSet;
use std::fmt;

use seedbed_core::crd::{ControlPlane, NodePool, OnDrainTimeout};

use crate::ops::manifest::{Manifest, title};

#[derive(Debug, Default)]
pub(crate) struct Departures {
    /// A line for each machine or group of machines.
    lines: Vec<String>,
    /// The titles of the objects that use fewer machines.
    pub(super) shrunk: BTreeSet<String>,
    /// A Node is drained.
    pub has_drain: bool,
    /// A machine that may have a Node leaves its list.
    declares_gone: bool,
    overrides_budgets: bool,
}

/// The names of the workers that a pool uses.
fn used(pool: &NodePool) -> Vec<&str> {
    let listed = pool.spec.machines.iter().flatten();
    let replicas = pool
        .spec
        .replicas
        .and_then(|count| usize::try_from(count).ok());
    let used = listed.take(replicas.unwrap_or(usize::MAX));
    used.map(|worker| worker.name.as_str()).collect()
}

fn is_listed(pool: &NodePool, name: &str) -> bool {
    pool.spec
        .machines
        .iter()
        .flatten()
        .any(|worker| worker.name == name)
}

/// Whether the status shows that a server has neither a member nor a Node.
fn is_idle_spare(object: &ControlPlane, name: &str) -> bool {
    object.status.as_ref().is_some_and(|status| {
        let has_node = status
            .out_of_service
            .iter()
            .any(|row| row.name == name && !row.stage.is_over());
        !has_node
            && status
                .machines
                .iter()
                .any(|row| row.name == name && row.spare == Some(true))
    })
}

impl Departures {
    pub(super) fn of(old: &Manifest, new: &Manifest) -> Self {
        let mut all = Self::default();
        for after in &new.control_planes {
            let mut before = old.control_planes.iter();
            if let Some(before) = before.find(|before| before.metadata.name == after.metadata.name)
            {
                all.add_servers(before, after);
            }
        }
        for before in &old.node_pools {
            let mut after = new.node_pools.iter();
            all.add_workers(
                before,
                after.find(|after| after.metadata.name == before.metadata.name),
            );
        }
        all
    }

    fn add_servers(&mut self, old: &ControlPlane, new: &ControlPlane) {
        let spec = &new.spec;
        let mut surplus = old.spec.replicas - spec.replicas;
        for machine in &old.spec.machines {
            let name = &machine.name;
            if spec.machines.iter().any(|kept| kept.name == *name) {
                continue;
            }
            if is_idle_spare(old, name) {
                self.lines.push(format!("{name} is no longer a spare"));
            } else {
                surplus -= 1;
                self.declares_gone = true;
                self.drain(
                    &format!("{name} is"),
                    spec.has_agent(),
                    spec.on_drain_timeout(),
                );
            }
        }
        // etcd's leader and the failure domains decide which ones.
        let subject = match surplus {
            ..=0 => return,
            1 => "one server becomes a spare, and is".to_owned(),
            _ => format!("{surplus} servers become spares, and are"),
        };
        self.drain(&subject, spec.has_agent(), spec.on_drain_timeout());
    }

    fn add_workers(&mut self, old: &NodePool, new: Option<&NodePool>) {
        let before = used(old);
        let after = new.map(used).unwrap_or_default();
        let spec = &new.unwrap_or(old).spec;
        for worker in old.spec.machines.iter().flatten() {
            let name = worker.name.as_str();
            let stays_listed = new.is_some_and(|pool| is_listed(pool, name));
            if before.contains(&name) && !after.contains(&name) {
                self.declares_gone |= !stays_listed;
                self.drain(
                    &format!("{name} is"),
                    spec.has_agent(),
                    spec.on_drain_timeout(),
                );
            } else if !stays_listed {
                self.lines.push(format!("{name} is no longer a spare"));
            }
        }
        if new.is_none() && old.spec.machines.is_none() {
            let subject = format!("the workers of {} are", title(old));
            self.drain(&subject, spec.has_agent(), spec.on_drain_timeout());
        }
        if after.len() < before.len() {
            self.shrunk.insert(title(old));
        }
    }

    /// `subject` ends with its verb.
    fn drain(&mut self, subject: &str, has_agent: bool, then: OnDrainTimeout) {
        let mut line = if has_agent {
            format!("{subject} drained, stopped and erased")
        } else {
            format!("{subject} drained, but not stopped or erased, which takes an agent")
        };
        if then == OnDrainTimeout::Delete {
            line += "\n    ! Pods that a PodDisruptionBudget holds there past the drain's timeout are deleted";
            self.overrides_budgets = true;
        }
        self.lines.push(line);
        self.has_drain = true;
    }

    pub(super) fn is_empty(&self) -> bool {
        self.lines.is_empty()
    }
}

impl fmt::Display for Departures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for line in &self.lines {
            writeln!(f, "  - {line}")?;
        }
        if !self.overrides_budgets && self.has_drain {
            writeln!(
                f,
                "    Pods move first, and no PodDisruptionBudget is overridden"
            )?;
        }
        if self.declares_gone {
            writeln!(
                f,
                "    ! A removed machine that does not answer counts as gone, and its pods start elsewhere: make sure that it is off"
            )?;
        }
        Ok(())
    }
}
