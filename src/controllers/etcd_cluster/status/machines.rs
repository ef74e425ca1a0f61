//! The rows of the cluster's own machines, and whether these are up to date.

use jiff::Timestamp;
use seedbed_core::conditions::{Cause, Conditions, Reason, State, UP_TO_DATE};
use seedbed_core::crd::{EtcdCluster, MachineStatus};
use seedbed_core::domain::Machine;
use seedbed_core::objects::ledger::has_booted;
use seedbed_core::pki::secret_names;

use crate::etcd_cluster::plan::rollout::{self, Live};
use crate::machines::status as machine_status;

/// One row per machine with a member. Without agents, only what it has joined with and the certificates that it serves are
/// known.
pub fn rows(object: &EtcdCluster, live: &Live, now: Timestamp) -> Vec<MachineStatus> {
    let (published, answers) = (&live.published, &live.answers);
    let cluster = &published.cluster;
    let stored = object.status.as_ref();
    let stored = stored.map_or(&[][..], |status| &status.machines);
    let row = |machine: &Machine| {
        let name = &machine.name;
        let seen = rollout::machine(object, published, answers, machine);
        let row = MachineStatus {
            name: name.to_string(),
            secret_name: Some(secret_names::machine_config(&cluster.name, name)),
            running_revision: seen.revision().map(str::to_owned),
            revision: seen.revisions.published.map(str::to_owned),
            ..MachineStatus::default()
        };
        machine_status::with_answers(row, name, answers, stored, now)
    };
    let is_known = |machine: &&Machine| {
        object.spec.reports_revisions() || answers.certificates.contains_key(&machine.name)
    };
    let machines = cluster.machines.iter().filter(is_known);
    machines.map(row).collect()
}

/// Sets the condition for whether machines run what is published for them.
pub fn up_to_date(conditions: &mut Conditions, object: &EtcdCluster, live: &Live) {
    let (published, answers) = (&live.published, &live.answers);
    let machines = &published.cluster.machines;
    let is_starting = |machine: &&Machine| !has_booted(Some(object), &machine.name);
    if let Some(machine) = machines.iter().find(is_starting) {
        let text = format!("the etcd member of {} has yet to start", machine.name);
        return conditions.set(UP_TO_DATE, State::Unknown, Reason::MachinesStarting, text);
    }
    let behind = machines.iter().filter_map(|machine| {
        machine_status::outdated(&rollout::machine(object, published, answers, machine))
    });
    machine_status::up_to_date(conditions, behind.map(Cause::from), answers);
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use seedbed_core::domain::NodeName;
    use seedbed_core::pki::fixture;
    use seedbed_core::rollout::{MachineAnswers, TlsServer};
    use serde_json::json;

    use super::*;
    use crate::etcd_cluster::plan::rollout::Published;
    use crate::machines::rollout_status::Standing;
    use crate::minimal;

    #[test]
    fn without_agents_only_what_members_show_is_told() {
        let object: EtcdCluster = minimal::etcd_cluster(json!({}));
        let mut cluster = fixture::etcd_with_agents();
        cluster.agent = None;
        let published = Published {
            cluster,
            revisions: BTreeMap::new(),
            joined: BTreeMap::new(),
            expiries: BTreeMap::new(),
            wanted: Arc::default(),
        };
        let mut live = Live {
            published: Arc::new(published),
            answers: MachineAnswers::default(),
            rollout: None,
            standing: Standing::default(),
        };
        let now = Timestamp::UNIX_EPOCH;
        assert!(rows(&object, &live, now).is_empty());
        let machine: NodeName = "etcd-2".parse().unwrap();
        let shown = [(TlsServer::Etcd, now)].into();
        live.answers.take_in([(machine, shown)].into());
        let rows = rows(&object, &live, now);
        assert_eq!(rows.len(), 1);
        assert_eq!(rows[0].name, "etcd-2");
        assert_eq!(rows[0].served_certificates[0].name, "etcd");
        assert_eq!(rows[0].running_revision, None);
    }
}
