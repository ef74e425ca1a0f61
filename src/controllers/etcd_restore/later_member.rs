//! Members that the ledger does not know yet. Pure.

use seedbed_core::crd::{EtcdCluster, EtcdRestore, RestoreRole};
use seedbed_core::membership::machine_and_generation;
use seedbed_core::objects::ledger;

use super::plan::{Seen, founder};
use crate::etcd_cluster::plan::inputs::last_generation;

/// Gives a machine the member that its agent reports, if that was added after all that the ledger knows. A ledger from an old copy
/// of the keys cannot catch up without a quorum. Once a plan is approved, this is only so for its founder.
pub fn with_later_member(mut seen: Seen, restore: &EtcdRestore, cluster: &EtcdCluster) -> Seen {
    let report = seen.report.as_ref().ok();
    let reported = report.and_then(|report| report.member.clone());
    let last = ledger::founded(Some(cluster)).map_or(0, last_generation);
    let is_later = reported
        .as_deref()
        .and_then(machine_and_generation)
        .is_some_and(|(machine, generation)| machine == seen.name && i64::from(generation) > last);
    let status = restore.status.as_ref();
    let founds = status
        .and_then(|status| founder(status.plan.as_ref()?))
        .is_some_and(|row| row.role == RestoreRole::Founder && row.member == reported);
    if is_later && (!restore.phase().has_begun() || founds) {
        seen.member = reported;
        seen.has_started = true;
    }
    seen
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use jiff::Timestamp;
    use seedbed_core::domain::{ClusterId, MemberId};
    use seedbed_core::machine::restore::RestoreReport;
    use serde_json::json;

    use super::super::plan::{NewestBackup, Proposal, Situation, Source, propose};
    use super::*;
    use crate::etcd_cluster::plan::restored::refounded;
    use crate::minimal;

    #[test]
    fn a_survivor_that_joined_after_the_ledger_was_saved_founds_the_cluster() {
        let slot = json!({"machine": "cp-1", "generation": 0, "started": true, "peerURL": "https://198.18.0.11:2380"});
        let ledger = json!({"founding": {"token": "t", "members": []}, "slots": [slot]});
        let cluster = minimal::etcd_cluster(json!({"status": {"ledger": ledger}}));
        let spec = json!({"clusterRef": {"kind": "EtcdCluster", "name": "prod"}, "source": {"survivors": {}}});
        let restore = EtcdRestore::new("rescue", serde_json::from_value(spec).unwrap());
        let survivor = Seen {
            name: "cp-1".to_owned(),
            address: "198.18.0.11".to_owned(),
            member: Some("cp-1".to_owned()),
            has_started: true,
            runs_etcd: true,
            is_on: true,
            report: Ok(RestoreReport {
                member: Some("cp-1_4".to_owned()),
                inspected: Some(Ok(7)),
                ..RestoreReport::default()
            }),
        };
        let machines = [with_later_member(survivor, &restore, &cluster)];
        let Proposal::Plan(plan) = propose(&Situation {
            uid: "1",
            cluster_id: "a",
            machines: &machines,
            listed: &cluster.spec.machines,
            lost: &BTreeSet::new(),
            voters_with_quorum: None,
            seen_revision: None,
            source: &Source::Newest(NewestBackup::None),
        }) else {
            panic!("there is no plan");
        };
        let ids = (ClusterId(1), MemberId(2));
        let status = refounded(
            &cluster,
            &plan,
            founder(&plan).unwrap(),
            ids,
            String::new(),
            Timestamp::UNIX_EPOCH,
        );
        let ledger = status.ledger.unwrap();
        assert_eq!(ledger.slots[0].name.as_deref(), Some("cp-1_4"));
        assert!(
            ledger.last_generation > Some(1000),
            "later members may have had other names"
        );
    }
}
