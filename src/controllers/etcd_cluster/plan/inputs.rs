//! Converts the object and what was observed to the planner's types, and operations to their record and back.

use std::collections::BTreeSet;
use std::str::FromStr;
use std::time::Duration;

use jiff::Timestamp;
use kube::ResourceExt;
use seedbed_core::bounds::Bound;
use seedbed_core::crd::{
    Announcement, EtcdCluster, EtcdClusterStatus, Ledger, Machine, NodeLossAction, PendingOperation,
};
use seedbed_core::domain::{ClusterId, MemberId, parse_go_duration, peer_url, rfc3339};
use seedbed_core::membership::MAX_ATTEMPTS;
use seedbed_core::membership::{
    Candidate, Drains, Facts, Goal, Loss, Marks, Operation, Recorded, RecordedMember, Step,
};
use seedbed_core::objects::delivery::{Report, State};
use seedbed_core::objects::{ledger, names};

use super::super::observed::Observed;

/// Default of `nodeLoss.timeout`.
const LOSS_TIMEOUT: Duration = Duration::from_secs(300);
/// No other member is changed meanwhile, and there may be an even number of voters.
const LONGEST_REMOVAL_DELAY: Duration = Duration::from_secs(300);

/// Parses the ledger.
pub fn recorded(observed: &Observed, status: &EtcdClusterStatus, ledger: &Ledger) -> Recorded {
    let row = |name: &str| status.members.iter().find(|row| row.name == name);
    let silent_since = |name: &str| row(name)?.silent_since.as_ref()?.parse().ok();
    let silent_for = |name: &str| parse_go_duration(row(name)?.silent_for.as_ref()?).ok();
    let kept = |machine: &str| observed.marks.get(machine)?.keeps_data_of.as_ref();
    let configured = |machine: &str| observed.marks.get(machine)?.member.as_ref();
    let members = ledger::members(ledger).map(|member| RecordedMember {
        guarded: kept(&member.slot.machine) == Some(&member.name),
        lacks_config: !member.slot.started
            && configured(&member.slot.machine) != Some(&member.name),
        machine: member.slot.machine.clone(),
        peer_url: member.peer_url,
        id: member_id(member.slot.member_id.as_deref()),
        silent_since: silent_since(&member.name),
        silent_for: silent_for(&member.name),
        name: member.name,
    });
    let last_loss_removal = ledger.last_replacement.as_ref();
    let pending = status.pending_operation.as_ref();
    let window = pending.filter(|pending| pending.is_window());
    Recorded {
        cluster_id: status.cluster_id.as_ref().and_then(|id| id.parse().ok()),
        members: members.collect(),
        last_generation: u64::try_from(last_generation(ledger)).unwrap_or(0),
        last_loss_removal: last_loss_removal.and_then(|time| time.parse().ok()),
        revision: status.revision,
        lost_revision: status.lost_revision,
        window_since: window.and_then(|window| window.started_at.parse().ok()),
        tombstones: ledger
            .tombstones
            .iter()
            .filter_map(|id| id.parse().ok())
            .collect(),
    }
}

/// The largest generation that was ever used.
pub fn last_generation(ledger: &Ledger) -> i64 {
    let slots = ledger.slots.iter().map(|slot| slot.generation);
    slots.chain(ledger.last_generation).max().unwrap_or(0)
}

pub fn member_id(text: Option<&str>) -> Option<MemberId> {
    text?.parse().ok()
}

/// What the spec and the marks on machines ask for.
pub fn goal(observed: &Observed, ledger: &Ledger, now: Timestamp) -> Goal {
    let spec = &observed.cluster.spec;
    let action = spec.node_loss.as_ref().and_then(|loss| loss.action);
    let given_up = given_up(&observed.cluster);
    let candidate = |machine: &Machine| {
        let mark = observed
            .marks
            .get(&machine.name)
            .cloned()
            .unwrap_or_default();
        let join = ledger
            .joins
            .iter()
            .find(|join| join.machine == machine.name);
        // If the request is withdrawn, the member stays.
        let is_given_up =
            mark.release_requested.is_some() && given_up == Some(machine.name.as_str());
        let attempts = join.map_or(0, |join| u8::try_from(join.attempts).unwrap_or(u8::MAX));
        // A blank server has no kubelet that could show a sign of life, so the delivery does that.
        let report = Report::of(&*observed.cluster, &machine.name, now);
        let is_awaited = report.is_some_and(|report| report.state == State::SettingUp);
        Candidate {
            name: machine.name.clone(),
            peer_url: peer_url(&machine.address),
            failure_domain: machine.failure_domain.clone(),
            marks: Marks {
                release_requested: mark.release_requested,
                lost: mark.lost,
                window_requested: mark.window_requested,
                reimaged: is_given_up || is_reimaged(ledger, &machine.name),
            },
            attempts: if is_awaited {
                attempts.min(MAX_ATTEMPTS - 1)
            } else {
                attempts
            },
            came_back: false,
            had_window: false,
            was_lost: join.is_some_and(|join| join.rejoins == Some(true)),
            is_silent: false,
        }
    };
    Goal {
        size: usize::try_from(spec.size).unwrap_or(0),
        machines: spec.machines.iter().map(candidate).collect(),
        remove_lost: action.unwrap_or_default() == NodeLossAction::RemoveMember,
        drains: drains(&observed.cluster),
    }
}

/// What the ControlPlane says about the drains of its machines. `None`: they have no Nodes.
fn drains(cluster: &EtcdCluster) -> Option<Drains> {
    let done = cluster.annotations().get(names::ANNOTATION_DRAINED)?;
    let status = cluster.status.as_ref();
    Some(Drains {
        awaited: status.and_then(|status| status.awaited_drain.clone()),
        done: machines_in(done).map(str::to_owned).collect(),
    })
}

/// The machine whose member a rollout removes without a replacement. The rollout of a stacked cluster is its ControlPlane's,
/// which says so in an annotation.
fn given_up(cluster: &EtcdCluster) -> Option<&str> {
    let told = cluster.annotations().get(names::ANNOTATION_GIVEN_UP);
    let status = cluster.status.as_ref();
    let own = status.and_then(|status| status.rollout.as_ref()?.given_up());
    told.map(String::as_str).or(own)
}

/// Whether an announcement refers to the present member of a machine.
fn is_reimaged(ledger: &Ledger, machine: &str) -> bool {
    let mut announced = ledger.reimaged_machines.iter();
    let announced = announced.find(|announced| announced.machine == machine);
    let slot = ledger::slot(ledger, machine);
    announced
        .zip(slot)
        .is_some_and(|(announced, slot)| slot.generation <= announced.generation)
}

/// Whether every member that was announced as reimaged is gone.
pub fn announcements_are_over(cluster: &EtcdCluster) -> bool {
    let ledger = ledger::founded(Some(cluster));
    let ledger = ledger.filter(|ledger| !ledger.reimaged_machines.is_empty());
    ledger.is_some_and(|ledger| {
        let mut announced = ledger.reimaged_machines.iter();
        !announced.any(|announced| is_reimaged(ledger, &announced.machine))
    })
}

/// Records the announcements in the ledger, one per machine that the annotation names. Each refers to the member that the
/// machine had when it was first named, even if the annotation later names more machines.
///
/// # Errors
/// Why the annotation is refused, for people. The earlier announcements remain.
pub fn announce(cluster: &EtcdCluster, ledger: &mut Ledger) -> Result<(), String> {
    let key = names::ANNOTATION_REIMAGED;
    let value = cluster.annotations().get(key).map_or("", String::as_str);
    let (bytes, limit) = (value.len(), Bound::AnnouncementBytes.limit());
    if bytes > limit {
        return Err(format!(
            "the annotation {key} has {bytes} bytes, {limit} are read; name fewer machines at a time"
        ));
    }
    // Ignores names that neither have a member nor are in the inventory.
    let named: BTreeSet<&str> = machines_in(value)
        .filter(|name| ledger::slot(ledger, name).is_some() || is_listed(cluster, name))
        .collect();
    let announcement = |machine: &str| Announcement {
        machine: machine.to_owned(),
        generation: announced_at(ledger, machine).unwrap_or_else(|| last_generation(ledger)),
    };
    ledger.reimaged_machines = named.into_iter().map(announcement).collect();
    // Not earlier: after a `helm rollback`, the rows are pruned, and the earlier release reads only this.
    ledger.reimaged.take_if(|earlier| earlier.value != value);
    Ok(())
}

/// The names in the annotation `seedbed.dev/reimaged`.
pub fn machines_in(annotation: &str) -> impl Iterator<Item = &str> {
    annotation.split([',', ' ']).filter(|name| !name.is_empty())
}

/// The generation at which a machine was announced, by this release or by an earlier one.
fn announced_at(ledger: &Ledger, machine: &str) -> Option<i64> {
    let mut rows = ledger.reimaged_machines.iter();
    let row = rows.find(|row| row.machine == machine);
    row.map(|row| row.generation).or_else(|| {
        let earlier = ledger.reimaged.as_ref()?;
        let is_named = machines_in(&earlier.value).any(|name| name == machine);
        is_named.then_some(earlier.generation)
    })
}

fn is_listed(cluster: &EtcdCluster, machine: &str) -> bool {
    let mut machines = cluster.spec.machines.iter();
    machines.any(|listed| listed.name == machine)
}

/// The revision that a person agrees to lose.
pub fn accepted_rollback(cluster: &EtcdCluster) -> Option<i64> {
    accepted(cluster, names::ANNOTATION_ACCEPT_ROLLBACK)
}

/// The ID of a restored cluster that a person has accepted.
pub fn accepted_cluster(cluster: &EtcdCluster) -> Option<ClusterId> {
    accepted(cluster, names::ANNOTATION_ACCEPT_CLUSTER)
}

fn accepted<T: FromStr>(cluster: &EtcdCluster, annotation: &str) -> Option<T> {
    let accepted = cluster.annotations().get(annotation)?;
    accepted.trim().parse().ok()
}

/// Silence after which a member counts as lost.
pub fn loss_timeout(cluster: &EtcdCluster) -> Duration {
    let given = cluster.spec.node_loss.as_ref();
    let given = given.and_then(|loss| parse_go_duration(loss.timeout.as_ref()?).ok());
    given.unwrap_or(LOSS_TIMEOUT)
}

/// How long the removal of a working voter waits for the API server on its machine to stop. `None`: nobody stops one.
pub fn removal_delay(cluster: &EtcdCluster) -> Option<Duration> {
    let given = cluster.annotations().get(names::ANNOTATION_REMOVAL_DELAY)?;
    Some(parse_go_duration(given).ok()?.min(LONGEST_REMOVAL_DELAY))
}

/// The operation as the status records it.
pub fn pending(step: &Step, facts: &Facts, because: &str, now: Timestamp) -> PendingOperation {
    let mut pending = PendingOperation {
        kind: step.kind().to_owned(),
        reason: Some(because.chars().take(4096).collect()),
        started_at: rfc3339(now),
        attempts: Some(0),
        ..PendingOperation::default()
    };
    match step {
        Step::AddLearner {
            machine,
            name,
            peer_url,
        } => {
            pending.machine = Some(machine.clone());
            pending.name = Some(name.clone());
            pending.peer_url = Some(peer_url.clone());
            pending.generation = i64::try_from(facts.next_generation).ok();
        }
        Step::Promote { id, machine } => {
            pending.machine = Some(machine.clone());
            pending.member_id = Some(id.to_string());
        }
        Step::MoveLeader { from, to } => {
            pending.member_id = Some(from.to_string());
            pending.target = Some(to.to_string());
        }
        Step::Remove { id, machine, why } => {
            pending.machine = machine.clone();
            pending.member_id = Some(id.to_string());
            pending.reason = Some(why.chars().take(4096).collect());
            let member = facts.member(*id).filter(|member| member.votes());
            let lost = member.and_then(|member| member.loss.as_ref());
            pending.automatic = lost.is_some_and(Loss::automatic).then_some(true);
        }
        Step::Window { id, machine, why } => {
            pending.machine = Some(machine.clone());
            pending.member_id = Some(id.to_string());
            pending.reason = Some(why.clone());
            pending.attempts = None;
        }
    }
    pending
}

/// Parses the operation that the status records. Fails for a kind that this release does not know.
pub fn operation(pending: &PendingOperation) -> Result<Operation, String> {
    let lacks = |what: &str| {
        format!(
            "status.pendingOperation of kind {:?} has no usable {what}; clear it when \
             `etcdctl member list` shows what you expect",
            pending.kind
        )
    };
    let id = |text: &Option<String>| member_id(text.as_deref());
    let machine = || pending.machine.clone().ok_or_else(|| lacks("machine"));
    let member = || id(&pending.member_id).ok_or_else(|| lacks("memberID"));
    let step = match pending.kind.as_str() {
        "AddLearner" => Step::AddLearner {
            machine: machine()?,
            name: pending.name.clone().ok_or_else(|| lacks("name"))?,
            peer_url: pending.peer_url.clone().ok_or_else(|| lacks("peerURL"))?,
        },
        "Promote" => Step::Promote {
            id: member()?,
            machine: machine()?,
        },
        "MoveLeader" => Step::MoveLeader {
            from: member()?,
            to: id(&pending.target).ok_or_else(|| lacks("target"))?,
        },
        "Remove" => Step::Remove {
            id: member()?,
            machine: pending.machine.clone(),
            why: pending.reason.clone().unwrap_or_default(),
        },
        "Window" => Step::Window {
            id: member()?,
            machine: machine()?,
            why: pending.reason.clone().unwrap_or_default(),
        },
        _ => return Err(lacks("kind")),
    };
    Ok(Operation { step })
}
