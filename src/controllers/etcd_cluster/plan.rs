//! Plans what to do next for an EtcdCluster. Pure.
//!
//! This file has the founding. Once a member has answered, `membership` takes over.

pub mod inputs;
pub mod keyspaces;
mod ledger;
pub mod machines;
pub mod membership;
pub mod restored;
pub mod rollout;
mod timer;

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use seedbed_core::crd::{EtcdClusterStatus, Founding, Ledger};
use seedbed_core::domain::ClusterId;
use seedbed_core::membership::{
    FoundingFacts, FoundingStep, Freeze, History, Identity, LedgerRecord, MemberHealth, Operation,
    founders, founding_step, health, identity,
};
use seedbed_core::objects::ledger::{members as recorded_members, slots};

use self::membership::Membership;
use super::observed::{BackupRecord, LedgerBackup, Observed};
use crate::requeue::pause;

/// What to do, and what is known.
#[derive(Debug)]
pub struct Plan {
    /// The ledger ConfigMap, if it has to be written.
    pub backup: Option<BackupWrite>,
    /// The ledger for the status.
    pub ledger: Ledger,
    pub cluster_id: Option<ClusterId>,
    pub members: Members,
    /// The plan for keyspaces; `None` if nothing is known of them, and for a stacked cluster.
    pub keyspaces: Option<keyspaces::Plan>,
    /// Number of voters that are healthy by their own answers.
    pub healthy: usize,
    /// Number of voters.
    pub voters: usize,
    /// The shortest pause until the next reconcile.
    pub requeue: Duration,
}

/// A write of the ledger ConfigMap.
#[derive(Debug)]
pub enum BackupWrite {
    /// Before the status, and only if there is none: it can be created only once.
    Create(BackupRecord),
    /// After the status, whose resourceVersion rejects decisions based on an old copy.
    Update(BackupRecord),
}

/// What is known of the members, and whether they may be changed.
#[derive(Debug)]
pub enum Members {
    /// The record of an earlier cluster of this name has yet to be deleted.
    LeftOver,
    /// The records of the founding are lost, unreadable or contradict each other.
    Halted(String),
    /// No member had answered before this round.
    Awaited,
    /// The answers show a danger to the cluster. Without a membership if no member had answered before this round.
    Frozen(Freeze, Option<Box<Membership>>),
    /// Members had answered before, and may be changed.
    Managed(Box<Membership>),
}

impl Members {
    /// What is known of members that had answered before, frozen or not.
    pub fn membership(&self) -> Option<&Membership> {
        match self {
            Self::Managed(membership) | Self::Frozen(_, Some(membership)) => Some(membership),
            Self::LeftOver | Self::Halted(_) | Self::Awaited | Self::Frozen(_, None) => None,
        }
    }
}

impl Plan {
    /// How long until the next reconcile, if the status has not changed for `stable_for`. With members, it never exceeds
    /// [`STEADY`], and ends with their next timer, so that a step that only waits for time is taken at once.
    pub fn pause(&self, stable_for: Duration) -> Duration {
        let Some(membership) = self.members.membership() else {
            return pause(self.requeue, stable_for);
        };
        let pause = pause(self.requeue, stable_for).min(STEADY);
        let due = membership.due_in.map(|due| due.max(SHORTEST));
        due.map_or(pause, |due| due.min(pause))
    }

    /// Members that their machines would start on an empty disk, in one sentence.
    pub fn unguarded(&self) -> Option<String> {
        self.members.membership()?.unguarded()
    }

    /// Notes the result of an attempt, if the operation is still on record.
    pub fn tried(&mut self, operation: &Operation, message: &str) {
        if let Members::Managed(known) | Members::Frozen(_, Some(known)) = &mut self.members
            && let Some(pending) = &mut known.pending
            && inputs::operation(pending).as_ref() == Ok(operation)
        {
            pending.message = Some(message.chars().take(4096).collect());
        }
    }
}

/// Requeue time of a healthy cluster.
pub const STEADY: Duration = Duration::from_secs(15);
/// Requeue time while members are starting, and right after a change.
const STARTING: Duration = Duration::from_secs(1);
/// Requeue time when a timer is about to end.
const SHORTEST: Duration = Duration::from_millis(100);
/// Requeue time while machines have yet to boot.
const AWAITING: Duration = Duration::from_secs(3);
/// Requeue time while a change of membership is in progress or wanted.
const CHANGING: Duration = Duration::from_secs(2);

/// The time of a round, by both clocks.
#[derive(Clone, Copy, Debug)]
pub struct Times {
    /// For records and people.
    pub wall: Timestamp,
    /// For measuring periods. It never jumps.
    pub steady: Timestamp,
}

/// Plans the next writes.
pub fn plan(observed: &Observed, history: &mut History, times: Times) -> Plan {
    let empty = EtcdClusterStatus::default();
    let status = observed.cluster.status.as_ref().unwrap_or(&empty);
    let recorded = status.ledger.clone().unwrap_or_default();
    let recorded = ledger::newest(recorded, observed.backup.ledger());
    let step = match &observed.backup {
        LedgerBackup::Agrees(_) => FoundingStep::Done,
        LedgerBackup::LeftOver => {
            // Nothing is founded or restored until the earlier record is gone.
            return idle(recorded, cluster_id(status), Members::LeftOver, AWAITING);
        }
        LedgerBackup::Unreadable(why) => {
            FoundingStep::Halt(format!("the founding record cannot be read: {why}"))
        }
        backup => founding_step(&FoundingFacts {
            ledger: recorded.founding.clone(),
            backup: if let LedgerBackup::Read(record) = backup {
                Some(record.founding.clone())
            } else {
                None
            },
            published: observed.published,
            answered: observed.answered,
        }),
    };
    let time = Time { history, times };
    match step {
        FoundingStep::Halt(why) => halted(recorded, status, why),
        // The machines may already run a cluster under the user's CA.
        FoundingStep::Record if observed.unasked.is_some() => {
            idle(recorded, None, Members::Awaited, AWAITING)
        }
        FoundingStep::Record => record(founders(&observed.cluster), recorded),
        FoundingStep::RestoreStatus(record) => {
            let known = record.cluster_id.as_deref().and_then(|id| id.parse().ok());
            let ledger = observed.backup.ledger().unwrap_or(recorded);
            founded(observed, record.founding, ledger, known, time)
        }
        FoundingStep::RestoreBackup(founding) => {
            let mut plan = founded(observed, founding, recorded, cluster_id(status), time);
            if let Some(BackupWrite::Update(record)) = plan.backup {
                plan.backup = Some(BackupWrite::Create(record));
            }
            plan
        }
        FoundingStep::Done => match recorded.founding.clone() {
            Some(founding) => founded(observed, founding, recorded, cluster_id(status), time),
            None => halted(recorded, status, "the ledger holds no founding".to_owned()),
        },
    }
}

/// What earlier rounds saw, and the time of this one.
struct Time<'a> {
    history: &'a mut History,
    times: Times,
}

fn cluster_id(status: &EtcdClusterStatus) -> Option<ClusterId> {
    status.cluster_id.as_deref().and_then(|id| id.parse().ok())
}

fn halted(ledger: Ledger, status: &EtcdClusterStatus, why: String) -> Plan {
    idle(ledger, cluster_id(status), Members::Halted(why), STEADY)
}

/// A plan that changes nothing.
fn idle(
    ledger: Ledger,
    cluster_id: Option<ClusterId>,
    members: Members,
    requeue: Duration,
) -> Plan {
    Plan {
        backup: None,
        ledger,
        cluster_id,
        members,
        keyspaces: None,
        healthy: 0,
        voters: 0,
        requeue,
    }
}

/// Records the founding. No member is asked before that is stored.
fn record(founding: Founding, mut ledger: Ledger) -> Plan {
    ledger.slots = slots(&founding);
    ledger.founding = Some(founding.clone());
    let record = BackupRecord {
        founding: LedgerRecord {
            founding,
            cluster_id: None,
        },
        ledger: Some(ledger.clone()),
        lost_revision: None,
    };
    Plan {
        backup: Some(BackupWrite::Create(record)),
        ..idle(ledger, None, Members::Awaited, AWAITING)
    }
}

/// Plans for a founded cluster. Updates the ledger with the answers: the cluster's ID (I16), the member ID of
/// each slot, and the outcome of changes.
fn founded(
    observed: &Observed,
    founding: Founding,
    mut ledger: Ledger,
    known: Option<ClusterId>,
    time: Time<'_>,
) -> Plan {
    ledger.founding = Some(founding.clone());
    if ledger.slots.is_empty() && known.is_none() {
        ledger.slots = slots(&founding);
    }
    let (cluster_id, members) = match known {
        None => first_answer(observed, &mut ledger),
        Some(id) => {
            let (id, members) = later(observed, id, &mut ledger, time);
            (Some(id), members)
        }
    };
    // If another cluster answers, the users that were read may be its own, and must not be changed.
    let is_split = matches!(members, Members::Frozen(Freeze::SplitBrain(_), _));
    let answered = cluster_id.filter(|_| !is_split);
    let keyspaces = keyspaces(observed, answered, &mut ledger);
    let lost_revision = match members.membership() {
        Some(membership) => membership.lost_revision,
        None => observed.lost_revision(),
    };
    let record = BackupRecord {
        founding: LedgerRecord {
            founding,
            cluster_id: cluster_id.map(|id| id.to_string()),
        },
        ledger: Some(ledger.clone()),
        lost_revision,
    };
    let in_place = match &observed.backup {
        LedgerBackup::Agrees(found) | LedgerBackup::Read(found) => **found == record,
        LedgerBackup::Missing | LedgerBackup::LeftOver | LedgerBackup::Unreadable(_) => false,
    };
    let (voters, healthy) = count(observed, members.membership(), &ledger);
    Plan {
        backup: (!in_place).then_some(BackupWrite::Update(record)),
        requeue: pace(observed, members.membership(), healthy),
        ledger,
        cluster_id,
        members,
        keyspaces,
        healthy,
        voters,
    }
}

/// Plans the keyspaces of a cluster that has answered.
fn keyspaces(
    observed: &Observed,
    cluster_id: Option<ClusterId>,
    ledger: &mut Ledger,
) -> Option<keyspaces::Plan> {
    let seen = observed
        .keyspaces
        .as_ref()
        .filter(|_| cluster_id.is_some())?;
    let plan = keyspaces::plan(&ledger.keyspaces, seen);
    ledger.keyspaces.clone_from(&plan.records);
    Some(plan)
}

/// Looks for the first answer after the founding.
fn first_answer(observed: &Observed, ledger: &mut Ledger) -> (Option<ClusterId>, Members) {
    // The cluster ID is recorded for good, so ignore members without a leader: they may have data of another cluster.
    let mut views = observed.views.clone();
    for view in &mut views.members {
        if view
            .answer
            .as_ref()
            .is_ok_and(|answer| answer.members.is_err())
        {
            view.answer = Err("it follows no leader yet".to_owned());
        }
    }
    match identity(&views, None, &BTreeMap::new()) {
        Identity::Unknown => (None, Members::Awaited),
        Identity::One(id) => {
            ledger::answered(ledger, &views);
            ledger::listed(ledger, &views);
            (Some(id), Members::Awaited)
        }
        Identity::Frozen(freeze) => (None, Members::Frozen(freeze, None)),
    }
}

/// Plans for a cluster that has answered before, under the ID `known`. Returns its ID from now on.
fn later(
    observed: &Observed,
    known: ClusterId,
    ledger: &mut Ledger,
    time: Time<'_>,
) -> (ClusterId, Members) {
    let refused = inputs::announce(&observed.cluster, ledger);
    // After the announcements, so that none of them refers to a member that is only entered now.
    let id = restored::take_in(observed, known, ledger);
    let mut status = observed.cluster.status.clone().unwrap_or_default();
    status.cluster_id = Some(id.to_string());
    status.lost_revision = observed.lost_revision();
    if id != known {
        // What was known of the store does not apply to another cluster.
        (status.revision, status.lost_revision) = (None, None);
        *time.history = History::default();
    }
    let decided = membership::membership(observed, &status, ledger, time.history, time.times);
    let members = match decided {
        Ok(mut membership) => {
            membership.refused = refused.err();
            match membership.facts.frozen.clone() {
                Some(freeze) => Members::Frozen(freeze, Some(Box::new(membership))),
                None => Members::Managed(Box::new(membership)),
            }
        }
        Err(why) => Members::Halted(why),
    };
    (id, members)
}

/// Counts the voters, and those that are healthy by their answers in this round.
fn count(observed: &Observed, membership: Option<&Membership>, ledger: &Ledger) -> (usize, usize) {
    let learner = |name: &str| {
        let mut learners = membership.into_iter().flat_map(|m| m.facts.learners());
        learners.any(|learner| learner.name == name)
    };
    // The round that verifies a removal has still probed that member.
    let is_removed = |name: &str| {
        membership.is_some() && recorded_members(ledger).all(|member| member.name != name)
    };
    let members = observed.views.members.iter();
    let voters: Vec<_> = members
        .filter(|view| !learner(&view.name) && !is_removed(&view.name))
        .collect();
    let healthy = |view: &&&seedbed_core::membership::MemberView| {
        health(view, &observed.views) == MemberHealth::Healthy
    };
    (voters.len(), voters.iter().filter(healthy).count())
}

fn pace(observed: &Observed, membership: Option<&Membership>, healthy: usize) -> Duration {
    let members = observed.views.members.len();
    if let Some(membership) = membership {
        let verified = membership.pending.is_none() && !membership.new_decisions.is_empty();
        return if verified || membership.wants_snapshot {
            STARTING
        } else if !membership.is_settled() || membership.unguarded().is_some() {
            CHANGING
        } else if healthy == members {
            STEADY
        } else {
            AWAITING
        };
    }
    if observed.views.answers().next().is_some() {
        STARTING
    } else {
        AWAITING
    }
}

#[cfg(test)]
pub(crate) mod tests;
