//! When a backup or upkeep is due, from which member, and what the status says of it. Pure.

use std::time::Duration;

use jiff::Timestamp;
use kube::ResourceExt;
use seedbed_clients::backup::{Cause, Manifest};
use seedbed_clients::etcd::Space;
use seedbed_clients::etcd::room::frees_some;
use seedbed_clients::kube_ext::events::EventSpec;
use seedbed_core::conditions::{EventReason, MEMBERSHIP_SETTLED, is_true};
use seedbed_core::crd::{
    self, BackupStatus, ControlPlane, EtcdCluster, RolloutPhase, RolloutStatus,
};
use seedbed_core::domain::{KubeVersion, untrusted};
use seedbed_core::membership::{AlarmKind, Answer, MemberHealth, MemberView, MemberViews, health};
use seedbed_core::objects::etcd_cluster::owner;
use seedbed_core::objects::hold::Hold;
use seedbed_core::objects::{backup_keys, ledger, names};
use seedbed_core::resolve::backup::Policy;
use seedbed_core::resolve::control_plane::known_version;
use seedbed_core::versions::etcd_minor;

/// How often the store is read, and members are asked how much of their files they use. Also the longest pause after failures.
const PERIOD: Duration = Duration::from_secs(300);
/// Pause after the first failure of a backup, which doubles. Also that between the defragmentations of two members.
pub const PAUSE: Duration = Duration::from_secs(10);
/// Pause between attempts to make room in a full database.
const WHILE_FULL: Duration = Duration::from_secs(60);
/// Pause after a failed defragmentation, which may have stopped an API server for minutes.
const AFTER_FAILED_UPKEEP: Duration = Duration::from_secs(3600);
/// A smaller database is not worth stopping a member for.
pub const SMALL_BYTES: u64 = 100 << 20;

/// What the jobs of this process have found. Times are those of the monotonic clock.
#[derive(Default)]
pub struct History {
    /// `None`: the store has not been read.
    backup: Option<(Order, BackupStatus, Duration)>,
    failures: u32,
    next_upkeep: Duration,
    next_repair: Duration,
    next_purge: Duration,
    /// Why a full database is still full.
    pub still_full: Option<String>,
}

/// A job.
pub enum Chore {
    /// Read the store, and take a backup if one is due.
    Backup(Box<Order>),
    /// Defragment a member, or make room in a full database. `is_new`: that has not been tried yet.
    Upkeep { is_new: bool },
    /// Compact the history, and defragment every member.
    Purge,
}

/// What a backup job goes by.
#[derive(Clone)]
pub struct Order {
    pub spec: crd::Backup,
    /// The keys outside the seed that open backups if the spec names no recipients.
    pub outside_keys: Vec<String>,
    /// The cluster's ID, which a restore changes.
    pub cluster_id: Option<String>,
    /// Names and addresses of the machines that keep the backups, if any do.
    pub holders: Vec<(String, String)>,
    /// Names of the holders that have yet to get the earlier backups. Others lack only what they have missed, or had no room for.
    pub newcomers: Vec<String>,
    /// A request that has had no answer.
    pub request: Option<String>,
    /// An upgrade that has had no backup.
    pub upgrade: Option<String>,
}

/// The end of a job.
pub enum Outcome {
    Backup(Box<(Order, BackupStatus)>),
    Upkeep(Upkeep),
    Purge { has_failed: bool },
}

pub enum Upkeep {
    NotNeeded,
    /// Another member may need it, too. Or it was not the time.
    Again,
    Failed,
    StillFull(String),
}

impl History {
    pub fn note(&mut self, outcome: Outcome, now: Duration) {
        match outcome {
            Outcome::Backup(found) => {
                let (order, row) = *found;
                self.failures = row.failure.as_ref().map_or(0, |_| self.failures + 1);
                self.backup = Some((order, row, now));
            }
            Outcome::Purge { has_failed } => {
                self.next_purge = now + if has_failed { PERIOD } else { PAUSE }
            }
            Outcome::Upkeep(upkeep) => {
                let (upkeep, repair, still_full) = match upkeep {
                    Upkeep::NotNeeded => (PERIOD, PAUSE, None),
                    Upkeep::Again => (PAUSE, PAUSE, None),
                    Upkeep::Failed => (AFTER_FAILED_UPKEEP, PAUSE, None),
                    Upkeep::StillFull(why) => (PERIOD, WHILE_FULL, Some(why)),
                };
                (self.next_upkeep, self.next_repair) = (now + upkeep, now + repair);
                self.still_full = still_full;
            }
        }
    }

    /// An upgrade that was given up gets another backup when it is tried again.
    pub fn forget_past_upgrade(&mut self, cluster: &EtcdCluster) {
        if let Some((_, row, _)) = &mut self.backup {
            forget_past_upgrade(row, cluster);
        }
    }

    /// `status.backup`.
    pub fn row(&self, cluster: &EtcdCluster) -> Option<BackupStatus> {
        cluster.spec.backups()?;
        let (found, stored) = (self.backup.as_ref(), stored_row(cluster));
        let mut row = found.map(|(_, row, _)| row).or(stored)?.clone();
        forget_past_upgrade(&mut row, cluster);
        Some(row)
    }
}

fn forget_past_upgrade(row: &mut BackupStatus, cluster: &EtcdCluster) {
    let upgrade = upgrade_of_etcd(cluster);
    row.before_upgrade
        .take_if(|done| Some(&*done) != upgrade.as_ref());
}

pub fn stored_row(cluster: &EtcdCluster) -> Option<&BackupStatus> {
    cluster.status.as_ref()?.backup.as_ref()
}

/// Why a cluster gets neither backups nor upkeep now.
pub fn why_idle(cluster: &EtcdCluster) -> Option<&'static str> {
    if Hold::of(cluster, cluster.spec.paused).is_some() {
        Some("it is paused, or moves to another seed")
    } else {
        let is_restored = cluster
            .annotations()
            .contains_key(names::ANNOTATION_RESTORING);
        is_restored.then_some("it is being restored")
    }
}

/// The job to start. A full database comes first, and otherwise backups do. `cluster` has the status that was just written.
pub fn next(
    cluster: &EtcdCluster,
    views: &MemberViews,
    history: &History,
    wall: Timestamp,
    now: Duration,
) -> Option<Chore> {
    if why_idle(cluster).is_some() {
        return None;
    }
    let upkeep = Chore::Upkeep {
        is_new: history.still_full.is_none(),
    };
    if is_full(views) && now >= history.next_repair {
        return Some(upkeep);
    }
    let is_calm = is_calm(cluster, views);
    let is_large = views
        .answers()
        .any(|(_, answer)| answer.db_size_bytes.unsigned_abs() >= SMALL_BYTES);
    let upkeep =
        (is_calm && is_large && !is_full(views) && now >= history.next_upkeep).then_some(upkeep);
    let purges = is_calm && now >= history.next_purge && super::purge::requested(cluster).is_some();
    let order = order(cluster, views, history, wall, now);
    let backup = order.map(|order| Chore::Backup(Box::new(order)));
    backup.or(purges.then_some(Chore::Purge)).or(upkeep)
}

fn order(
    cluster: &EtcdCluster,
    views: &MemberViews,
    history: &History,
    wall: Timestamp,
    now: Duration,
) -> Option<Order> {
    let row = stored_row(cluster).cloned().unwrap_or_default();
    let request = annotation(cluster, names::ANNOTATION_BACKUP_REQUESTED);
    let spec = cluster.spec.backups()?;
    let holders = spec.machines.as_ref().map(|_| holders(cluster));
    let holders = holders.unwrap_or_default();
    let newcomers = holders.iter().filter(|holder| {
        let mut last = history.backup.iter();
        last.all(|(last, ..)| !last.holders.contains(holder) || last.newcomers.contains(&holder.0))
    });
    let order = Order {
        newcomers: newcomers.map(|(name, _)| name.clone()).collect(),
        holders,
        spec,
        outside_keys: backup_keys::outside(cluster),
        cluster_id: cluster.status.as_ref()?.cluster_id.clone(),
        request: request.filter(|request| row.request.as_ref() != Some(request)),
        upgrade: upgrade_of_etcd(cluster).filter(|to| row.before_upgrade.as_ref() != Some(to)),
    };
    let Some((last, _, ended)) = &history.backup else {
        return Some(order);
    };
    let waited = now.saturating_sub(*ended);
    let next = row.next.and_then(|next| next.parse::<Timestamp>().ok());
    let is_wanted = order.upgrade.is_some()
        || last.cluster_id != order.cluster_id
        || last.holders != order.holders
        || last.outside_keys != order.outside_keys
        || ((row.missing_on.is_some() || !order.newcomers.is_empty()) && waited >= 3 * PAUSE)
        || next.is_none_or(|next| next <= wall);
    let is_time = match history.failures {
        0 => {
            is_wanted
                && waited >= Duration::from_secs(1)
                && source(views, Cause::Schedule).is_some()
        }
        failures => waited >= PAUSE * (1 << (failures - 1).min(5)),
    };
    (is_time || waited >= PERIOD || last.spec != order.spec || order.request.is_some())
        .then_some(order)
}

/// Names and addresses of the machines whose members have started.
pub fn holders(cluster: &EtcdCluster) -> Vec<(String, String)> {
    let ledger = ledger::founded(Some(cluster));
    let has_started = |name: &str| {
        ledger
            .and_then(|ledger| ledger::slot(ledger, name))
            .is_some_and(|slot| slot.started)
    };
    let machines = cluster
        .spec
        .machines
        .iter()
        .filter(|one| has_started(&one.name));
    machines
        .map(|one| (one.name.clone(), one.address.clone()))
        .collect()
}

/// Why a backup is to be taken now, if the store has this one as its newest.
pub fn cause(
    order: &Order,
    policy: &Policy,
    newest: Option<&Manifest>,
    now: Timestamp,
) -> Option<Cause> {
    if order.upgrade.is_some() {
        return Some(Cause::Upgrade);
    } else if order.request.is_some() {
        return Some(Cause::Request);
    }
    (due(order, policy, newest).is_none_or(|due| due <= now)).then_some(Cause::Schedule)
}

/// When the schedule wants the next backup. `None`: at once, because there is none, or only one from before a restore, or for
/// other recipients.
pub fn due(order: &Order, policy: &Policy, newest: Option<&Manifest>) -> Option<Timestamp> {
    let newest = newest.filter(|newest| {
        let of = &newest.origin;
        of.recipients == policy.recipients && order.cluster_id.iter().all(|id| *id == of.cluster_id)
    });
    newest.map(|newest| policy.next(newest.time()))
}

/// The member to take a snapshot of: a healthy voter, and the leader only if there is no other. Before a restore, any voter will
/// do whose data is not in doubt, and the one that has applied most is best.
pub fn source(views: &MemberViews, cause: Cause) -> Option<(&MemberView, &Answer)> {
    let is_sound = |answer: &Answer| {
        !answer.is_learner
            && !answer
                .errors
                .iter()
                .any(|alarm| alarm.doubts(answer.member_id))
    };
    let voters = || views.answers().filter(|(_, answer)| is_sound(answer));
    let healthy = voters().filter(|(view, _)| health(view, views) == MemberHealth::Healthy);
    let healthy = healthy.max_by_key(|(_, answer)| (!leads(answer), answer.raft_applied_index));
    let furthest = voters().max_by_key(|(_, answer)| answer.raft_applied_index);
    healthy.or(furthest.filter(|_| cause == Cause::Restore))
}

fn leads(answer: &Answer) -> bool {
    answer.leader == Some(answer.member_id)
}

fn annotation(object: &impl ResourceExt, key: &str) -> Option<String> {
    object
        .annotations()
        .get(key)
        .map(|value| untrusted(value, 64))
}

/// The minor release that a ControlPlane gets next, such as `v1.37`, if it is upgraded and has backups.
pub fn upgrade_of_control_plane(object: &ControlPlane) -> Option<String> {
    object.spec.backups()?;
    let (runs, wanted) = (
        known_version(object)?.minor,
        object.spec.version.parse::<KubeVersion>().ok()?.minor,
    );
    (runs < wanted).then(|| format!("v1.{}", runs + 1))
}

/// The same for an EtcdCluster: what its ControlPlane has told it, or else a release of etcd that no member has yet.
pub fn upgrade_of_etcd(cluster: &EtcdCluster) -> Option<String> {
    let announced =
        owner(cluster).and_then(|_| annotation(cluster, names::ANNOTATION_UPGRADING_TO));
    announced.or_else(|| chosen_etcd_minor(cluster))
}

/// A later minor release of etcd than its members have, if the user has asked for it. Otherwise, stacked etcd follows Kubernetes.
pub fn chosen_etcd_minor(cluster: &EtcdCluster) -> Option<String> {
    let spec = &cluster.spec;
    if owner(cluster).is_some() && spec.image_tag.is_none() {
        return None;
    }
    let wanted = etcd_minor(spec.image_tag.as_ref().unwrap_or(&spec.version))?;
    let members = cluster.status.as_ref()?.members.iter();
    let runs = members
        .filter_map(|member| etcd_minor(member.version.as_ref()?))
        .max()?;
    (runs < wanted).then(|| format!("v3.{wanted}"))
}

/// What keeps an upgrade, which has no way back, from beginning.
#[derive(Debug, PartialEq, Eq)]
pub enum Unsaved {
    /// Its backup is being taken.
    Pending,
    Failed,
    /// The cluster has no backups.
    Impossible,
}

impl Unsaved {
    /// `given` is `spec.backup` of the `object` that is to get this minor `release`. `etcd` has its data.
    pub fn of(
        object: &impl ResourceExt,
        given: Option<&crd::Backup>,
        has_backups: bool,
        etcd: Option<&EtcdCluster>,
        release: &str,
    ) -> Option<Self> {
        let row = etcd.and_then(stored_row);
        let is_taken = row.is_some_and(|row| row.before_upgrade.as_deref() == Some(release));
        let is_skipped = given.is_some_and(crd::Backup::is_disabled)
            || annotation(object, names::ANNOTATION_SKIP_BACKUP).as_deref() == Some(release);
        if is_taken || is_skipped {
            None
        } else if !has_backups {
            Some(Self::Impossible)
        } else if row.is_some_and(|row| row.failure.is_some()) {
            Some(Self::Failed)
        } else {
            Some(Self::Pending)
        }
    }

    pub fn message(&self, release: &str) -> String {
        let annotation = format!("the annotation {}={release}", names::ANNOTATION_SKIP_BACKUP);
        let state = match self {
            Self::Pending => "is not stored yet",
            Self::Failed => "has failed, as condition BackedUp says",
            Self::Impossible => {
                return format!(
                    "there is no way back from {release}, and Seedbed has no backup of its own to take first; back up etcd, and \
                     approve the upgrade with {annotation}"
                );
            }
        };
        format!("the backup before {release} {state}; to upgrade without one, set {annotation}")
    }
}

pub fn is_full(views: &MemberViews) -> bool {
    let mut alarms = views.answers().flat_map(|(_, answer)| &answer.errors);
    alarms.any(|alarm| alarm.kind == AlarmKind::NoSpace)
}

pub fn is_rolling(rollout: Option<&RolloutStatus>) -> bool {
    rollout.is_some_and(|rollout| rollout.phase == RolloutPhase::Rolling || rollout.restarts())
}

/// Whether the cluster can do without a member for a while: all are healthy voters, and nothing changes them.
pub fn is_calm(cluster: &EtcdCluster, views: &MemberViews) -> bool {
    let is_settled = cluster.status.as_ref().is_some_and(|status| {
        is_true(&status.conditions, MEMBERSHIP_SETTLED)
            && status.pending_operation.is_none()
            && !is_rolling(status.rollout.as_ref())
    });
    let is_sound = |answer: &Answer| {
        !answer.is_learner
            && answer
                .errors
                .iter()
                .all(|alarm| alarm.kind != AlarmKind::Corrupt)
    };
    is_settled
        && views
            .members
            .iter()
            .all(|view| health(view, views) == MemberHealth::Healthy)
        && views.answers().all(|(_, answer)| is_sound(answer))
}

/// The members in the order of their defragmentation: the leader last.
pub fn in_order(views: &MemberViews) -> Vec<&MemberView> {
    let mut members: Vec<_> = views.answers().collect();
    members.sort_by_key(|(_, answer)| leads(answer));
    members.into_iter().map(|(view, _)| view).collect()
}

/// Whether defragmenting one of this many members frees enough to stop it, and its API server, meanwhile. The only member is
/// stopped only to keep it from getting full.
pub fn is_worthwhile(space: Space, members: usize) -> bool {
    let unused = space.file_bytes.saturating_sub(space.used_bytes);
    let is_wasteful = space.file_bytes >= SMALL_BYTES && unused >= space.file_bytes / 100 * 45;
    let is_filling = space.file_bytes >= space.quota_bytes / 10 * 8 && frees_some(space);
    is_filling || (is_wasteful && members > 1)
}

pub fn repaired(cluster: &EtcdCluster) -> EventSpec {
    EventReason::DatabaseRepaired.event(format!(
        "the database of {} had reached its quota, and takes writes again; if this recurs, raise quota-backend-bytes",
        cluster.name_any()
    ))
}

#[cfg(test)]
mod tests;
