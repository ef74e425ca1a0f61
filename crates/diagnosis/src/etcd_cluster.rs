//! The verdict on an EtcdCluster, and its members in numbers.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use seedbed_core::conditions::{
    Clauses, ETCD_HEALTHY, MEMBERSHIP_SETTLED, PAUSED, Reason, STALLED, is_stalled_outside_rollout,
    is_true,
};
use seedbed_core::crd::{EtcdCluster, EtcdClusterStatus, MemberRole, MemberStatus};
use serde::Serialize;

use crate::probes::Probes;
use crate::rules::{Object, of_etcd_cluster, unless_stale};
use crate::{Flags, Outcome, Phase, Shell, Verdict, find, is_false, message};

pub fn verdict(cluster: &EtcdCluster, probes: &Probes, flags: &Flags, now: Timestamp) -> Verdict {
    let conditions = conditions(cluster);
    let object = Object {
        object: cluster,
        noun: "the etcd cluster",
        conditions,
        progress: progress(cluster),
        shell: &Shell::in_seed(cluster, flags),
    };
    let findings = unless_stale(of_etcd_cluster(&object, now), &object, probes, now);
    let mut verdict = Verdict::of(findings, object.progress, conditions);
    state(cluster).clone_into(&mut verdict.summary.is);
    verdict
}

/// What the operator does with the cluster, whatever its health.
pub fn progress(cluster: &EtcdCluster) -> Phase {
    let status = cluster.status.as_ref();
    let observed = status.and_then(|status| status.observed_generation);
    crate::progress(cluster, observed, conditions(cluster))
}

/// Its members in a few words.
pub fn state(cluster: &EtcdCluster) -> &str {
    message(conditions(cluster), ETCD_HEALTHY).unwrap_or("nothing is known yet")
}

fn conditions(cluster: &EtcdCluster) -> &[Condition] {
    cluster
        .status
        .as_ref()
        .map_or(&[], |status| &status.conditions)
}

/// What an EtcdRestore does now, by the conditions of its cluster.
pub(crate) fn restore_step(conditions: &[Condition]) -> Option<&str> {
    let health = find(conditions, ETCD_HEALTHY)?;
    (Reason::of(health) == Some(Reason::Restoring)).then_some(&health.message)
}

/// Whether the members are as desired and their machines need no change, for the exit code of `seedbed explain`.
pub fn outcome(cluster: &EtcdCluster) -> Outcome {
    let Some(status) = &cluster.status else {
        return Outcome::InProgress;
    };
    let conditions = &status.conditions[..];
    let health = find(conditions, ETCD_HEALTHY).and_then(Reason::of);
    let needs_action = health.is_some_and(Reason::is_of_outage)
        || is_stalled_outside_rollout(conditions)
        || is_true(conditions, PAUSED);
    let members = Outcome::of(needs_action, is_true(conditions, MEMBERSHIP_SETTLED));
    let rollout = status
        .rollout
        .iter()
        .map(|one| Outcome::of_rollout(one.phase));
    rollout.fold(members, Outcome::max)
}

/// What happens to the members next, or each step that is held back.
pub fn membership(cluster: &EtcdCluster, status: &EtcdClusterStatus) -> Vec<String> {
    let conditions = &status.conditions[..];
    if is_true(conditions, PAUSED) {
        vec!["left as it is while spec.paused is set".to_owned()]
    } else if is_true(conditions, MEMBERSHIP_SETTLED) {
        let (voters, size) = (status.replicas.unwrap_or(0), cluster.spec.size);
        vec![format!("as wanted: {voters} of {size} voters")]
    } else if is_false(conditions, MEMBERSHIP_SETTLED) {
        Clauses::parse(message(conditions, MEMBERSHIP_SETTLED).unwrap_or("changing")).0
    } else {
        vec!["nothing is decided before a member has answered".to_owned()]
    }
}

/// The members of a cluster in numbers, and what is wrong with them.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Health<'a> {
    /// `None` until a member has answered.
    #[serde(rename = "clusterID")]
    pub cluster_id: Option<&'a str>,
    /// Members that count for quorum; the founders until members are listed.
    pub voters: usize,
    /// Those of them that are healthy.
    pub healthy_voters: usize,
    /// Members that are still joining.
    pub learners: usize,
    /// Name of the leader.
    pub leader: Option<&'a str>,
    /// Why the cluster is stalled, or else why its membership is not settled.
    pub problem: Option<&'a Condition>,
    /// Members that are not healthy or have alarms.
    pub unhealthy: Vec<&'a MemberStatus>,
}

impl<'a> Health<'a> {
    pub(super) fn of(status: &'a EtcdClusterStatus) -> Self {
        let (members, conditions) = (&status.members[..], &status.conditions[..]);
        let joining = [Some(MemberRole::Learner), Some(MemberRole::Unstarted)];
        let (learners, voters): (Vec<_>, Vec<_>) =
            members.iter().partition(|one| joining.contains(&one.role));
        let is_healthy = |member: &MemberStatus| member.healthy == Some(true);
        let founding = status.ledger.as_ref().and_then(|l| l.founding.as_ref());
        let leader = members.iter().find(|member| member.leader == Some(true));
        // Before the first answer, members and membership only say that machines have yet to boot.
        let has_answered = status.cluster_id.is_some();
        let stalled = find(conditions, STALLED).filter(|stalled| stalled.status == "True");
        let unsettled = find(conditions, MEMBERSHIP_SETTLED)
            .filter(|settled| has_answered && settled.status == "False");
        Self {
            cluster_id: status.cluster_id.as_deref(),
            voters: match members {
                [] => founding.map_or(0, |founding| founding.members.len()),
                _ => voters.len(),
            },
            healthy_voters: voters.iter().filter(|voter| is_healthy(voter)).count(),
            learners: learners.len(),
            leader: leader.map(|leader| leader.name.as_str()),
            problem: stalled.or(unsettled),
            unhealthy: members
                .iter()
                .filter(|one| has_answered && !(is_healthy(one) && one.alarms.is_empty()))
                .collect(),
        }
    }
}
