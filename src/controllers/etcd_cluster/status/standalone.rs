//! Conditions and events that only an EtcdCluster on its own machines has.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use seedbed_clients::kube_ext::events::EventSpec;
use seedbed_core::conditions::{
    AGENTS_CONNECTED, AVAILABLE, CERTIFICATES_VALID, Conditions, ETCD_HEALTHY, EventReason,
    KEYSPACES_READY, MACHINE_CONFIGS_PUBLISHED, PAUSED, Reason, STALLED, State, UP_TO_DATE,
    without_probes,
};
use seedbed_core::crd::{EtcdCluster, EtcdClusterStatus, Keyspace, KeyspacePhase};
use seedbed_core::objects::adopted;

use super::machines::up_to_date;
use super::{TYPES, with_conditions};
use crate::etcd_cluster::machines::Machines;
use crate::etcd_cluster::plan::keyspaces;
use crate::machine_secrets::plan::Blocked;
use crate::machines::rollout_status::{self, Rollout, Standing};
use crate::machines::status::{agents_connected, in_use};

/// Conditions that only such a cluster has.
const OWN_TYPES: [&str; 3] = [
    CERTIFICATES_VALID,
    KEYSPACES_READY,
    MACHINE_CONFIGS_PUBLISHED,
];
/// Conditions that its `Ready` depends on.
const NEEDED: [&str; 5] = [
    MACHINE_CONFIGS_PUBLISHED,
    CERTIFICATES_VALID,
    KEYSPACES_READY,
    ETCD_HEALTHY,
    AVAILABLE,
];

/// Sets `KeyspacesReady`: whether every ControlPlane has its own keys, and whose keys are left over.
pub fn keyspaces(conditions: &mut Conditions, plan: &keyspaces::Plan) {
    let all = [&plan.conflicts, &plan.awaited, &plan.notes];
    let texts = all.map(|texts| texts.join("; "));
    let said: Vec<String> = texts.into_iter().filter(|text| !text.is_empty()).collect();
    let text = said.join("; ");
    if !plan.conflicts.is_empty() {
        conditions.set(KEYSPACES_READY, false, Reason::KeyspaceConflict, text);
    } else if !plan.awaited.is_empty() {
        let text = format!("waiting for {text}");
        conditions.set(KEYSPACES_READY, false, Reason::KeyspacesPending, text);
    } else {
        conditions.set(KEYSPACES_READY, true, Reason::AsDesired, text);
    }
}

/// Events about keyspaces that were removed or have lost their ControlPlane.
pub fn keyspace_events(before: &[Keyspace], after: &[Keyspace]) -> Vec<EventSpec> {
    let gone = before.iter().filter_map(|record| {
        let now = after.iter().find(|now| now.uid == record.uid);
        let was_active = record.phase == KeyspacePhase::Active;
        let (name, prefix, uid) = (&record.control_plane, &record.prefix, &record.uid);
        match now {
            // Another ControlPlane has the same keys.
            None if after.iter().any(|other| other.prefix == *prefix) => None,
            // Its ControlPlane has taken other keys back, and never wrote any here.
            None if after.iter().any(|other| other.taken_back_by.as_ref() == Some(uid)) => None,
            None => Some(EventReason::KeyspaceRemoved.event(format!(
                "the keys of ControlPlane {name:?} under {prefix} are deleted"
            ))),
            Some(now) if was_active && now.phase == KeyspacePhase::Orphaned => {
                Some(EventReason::KeyspaceOrphaned.event(format!(
                    "ControlPlane {name:?} is gone, and its keys are left under {prefix}; to delete them, \
                     annotate this object: seedbed.dev/delete-keyspace={uid}"
                )))
            }
            Some(_) => None,
        }
    });
    gone.collect()
}

/// The conditions of such a cluster, while nothing is known.
pub fn unknown(cluster: &EtcdCluster) -> Conditions {
    let mut own = Conditions::unknown(&OWN_TYPES);
    if cluster.spec.reports_revisions() {
        own.extend(Conditions::unknown(&[UP_TO_DATE]));
    }
    if cluster.spec.has_agent() {
        own.extend(Conditions::unknown(&[AGENTS_CONNECTED]));
    }
    own
}

/// Adds the conditions of such a cluster to those about its members.
pub fn add(
    conditions: &mut Conditions,
    cluster: &EtcdCluster,
    machines: &Machines,
    now: Timestamp,
) {
    let mut own = unknown(cluster);
    match machines.live {
        Some(_) => own.keep(stored(cluster)),
        None => own.keep(&without_probes(stored(cluster))),
    }
    conditions.extend(own);
    let mut expiries = machines.expiries.clone();
    if let Some(live) = &machines.live {
        expiries.extend(in_use(&live.answers));
        if cluster.spec.reports_revisions() {
            up_to_date(conditions, cluster, live);
        }
        agents_connected(conditions, &live.answers.agents);
    }
    let known = cluster.status.as_ref().map(|status| &status.adopted[..]);
    let adopted = machines.adopted.as_deref().or(known).unwrap_or_default();
    // These are checked unless the spec is wrong.
    match machines.blocked.is_some() && machines.adopted.is_none() {
        true => conditions.set_unrenewed(&expiries, now),
        false => conditions.set_certificates(&expiries, adopted::lasting(adopted), now),
    }
    match &machines.blocked {
        Some(Blocked::Stalled(problems)) => conditions.set_stalled(problems),
        Some(Blocked::Awaiting(reason, text)) => conditions.set_awaiting(*reason, text),
        None => conditions.set(MACHINE_CONFIGS_PUBLISHED, true, Reason::AsDesired, ""),
    }
    // Trouble with the members is more urgent than a wrong spec.
    let is_stalled = conditions.state(STALLED) == Some(State::True);
    if let Some(refused) = machines.refused.as_ref().filter(|_| !is_stalled) {
        conditions.set_refused(&refused.problems);
    }
    if let Some(rollout) = rollout(cluster, machines) {
        let before = (stored(cluster), cluster.metadata.generation);
        rollout_status::add(conditions, &rollout, before, now);
    }
}

/// The rollout as this reconcile has decided it, or else as it is stored.
fn rollout<'a>(cluster: &'a EtcdCluster, machines: &'a Machines) -> Option<Rollout<'a>> {
    let (record, standing) = match &machines.live {
        Some(live) => (&live.rollout, live.standing.clone()),
        None => (
            &cluster.status.as_ref()?.rollout,
            Standing::as_stored(stored(cluster)),
        ),
    };
    record.as_ref().map(|record| Rollout {
        phase: record.phase,
        message: record.message.as_deref(),
        standing,
    })
}

fn stored(cluster: &EtcdCluster) -> &[Condition] {
    let status = cluster.status.as_ref();
    status.map_or(&[], |status| &status.conditions)
}

/// Sets `Ready`, which follows from the other conditions.
pub fn set_ready(conditions: &mut Conditions) {
    conditions.set_ready(&NEEDED);
}

/// The status of a cluster whose members are left alone, because the spec is wrong or an earlier
/// cluster of its name is not gone yet.
pub fn held(
    cluster: &EtcdCluster,
    machines: &Machines,
    now: Timestamp,
) -> (EtcdClusterStatus, Vec<EventSpec>) {
    let mut conditions = Conditions::unknown(TYPES);
    conditions.keep(&without_probes(stored(cluster)));
    conditions.set(PAUSED, false, Reason::NotPaused, "");
    conditions.set(STALLED, false, Reason::NotStalled, "");
    add(&mut conditions, cluster, machines, now);
    set_ready(&mut conditions);
    with_conditions(cluster, conditions, now)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use seedbed_core::conditions::{READY, RECONCILING};
    use seedbed_core::domain::{CERTIFICATES_PATH, Problem, ProblemReason};
    use serde_json::json;

    use super::*;
    use crate::minimal;

    fn ready(blocked: Option<Blocked>, expiry: i64) -> (Conditions, bool) {
        let at = |second| Timestamp::from_second(second).unwrap();
        let machines = Machines {
            blocked,
            expiries: BTreeMap::from([("state-etcd/tls.crt".to_owned(), at(expiry))]),
            adopted: None,
            live: None,
            refused: None,
        };
        let mut conditions = Conditions::unknown(TYPES);
        for good in [AVAILABLE, ETCD_HEALTHY, KEYSPACES_READY] {
            conditions.set(good, true, Reason::AsDesired, "");
        }
        for stable_for in [STALLED, PAUSED, RECONCILING] {
            conditions.set(stable_for, false, Reason::Idle, "");
        }
        let cluster: EtcdCluster = minimal::etcd_cluster(json!({}));
        add(&mut conditions, &cluster, &machines, at(1000));
        keyspaces(&mut conditions, &keyspaces::Plan::default());
        set_ready(&mut conditions);
        let ready = conditions.state(READY) == Some(State::True);
        (conditions, ready)
    }

    #[test]
    fn it_is_ready_only_with_published_configs_and_valid_certificates() {
        let later = 1_000_000_000;
        assert!(ready(None, later).1);
        assert!(!ready(None, 999).1, "expired");
        let waits = Blocked::Awaiting(Reason::AwaitingFounding, "it".to_owned());
        assert!(!ready(Some(waits), later).1);
        let problem = |path: &str| Problem {
            path: path.to_owned(),
            reason: ProblemReason::MissingInput,
            message: "is missing".to_owned(),
        };
        let stalled = Blocked::Stalled(vec![problem(CERTIFICATES_PATH)]);
        let (conditions, ready) = ready(Some(stalled), later);
        assert!(!ready);
        assert_eq!(conditions.state(STALLED), Some(State::True));
        assert_eq!(conditions.state(CERTIFICATES_VALID), Some(State::False));
    }
}
