//! What is special about the cluster's own machines, for their rollout. Pure.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use seedbed_core::bounds::Bound;
use seedbed_core::crd::{self, RolloutPhase, RolloutStatus, RolloutStrategy};
use seedbed_core::domain::{EtcdCluster, Machine, NodeName, Problem, ProblemReason, untrusted};
use seedbed_core::machine::KnownRevisions;
use seedbed_core::membership::{MemberHealth, MemberViews, health};
use seedbed_core::objects::marks::Mark;
use seedbed_core::rollout::group::{GroupMachine, MachineGroup, MemberState, Role, Seed};
use seedbed_core::rollout::{Facts, MachineAnswers, newest_shown};
use seedbed_core::versions::{etcd_release, etcd_upgrade_fault};

use crate::backups::{Unsaved, upgrade_of_etcd};
use crate::machine_secrets::plan::Revisions;
use crate::machines::rollout_status::Standing;
use crate::machines::{Desired, Quorum};
use crate::requeue;

/// Requeue time while a machine is being changed.
const CHANGING: Duration = Duration::from_secs(2);

/// A cluster whose machines have nothing left to write in the seed.
#[derive(Clone, Debug)]
pub struct Published {
    /// Without the user's files.
    pub cluster: EtcdCluster,
    pub revisions: Revisions,
    /// The revision that each machine has joined with, where that is known.
    pub joined: Revisions,
    /// When each certificate expires.
    pub expiries: BTreeMap<String, Timestamp>,
    pub wanted: Desired,
}

/// The state of the machines.
#[derive(Debug)]
pub struct Live {
    pub published: Arc<Published>,
    pub answers: MachineAnswers,
    /// What the status says about the rollout.
    pub rollout: Option<RolloutStatus>,
    pub standing: Standing,
}

fn recorded(object: &crd::EtcdCluster) -> Option<&RolloutStatus> {
    object.status.as_ref()?.rollout.as_ref()
}

/// Whether something restarts on the recorded machine.
pub fn restarts(object: &crd::EtcdCluster) -> bool {
    recorded(object).is_some_and(RolloutStatus::restarts)
}

/// Requeue time while a machine is being changed, if the status has not changed for `stable_for`.
pub fn pause(object: &crd::EtcdCluster, stable_for: Duration) -> Duration {
    match recorded(object).map(|recorded| recorded.phase) {
        Some(RolloutPhase::Rolling) => requeue::pause(CHANGING, stable_for),
        _ => Duration::MAX,
    }
}

/// A machine as the status and its agent show it.
pub fn machine<'a>(
    object: &'a crd::EtcdCluster,
    published: &'a Published,
    answers: &'a MachineAnswers,
    machine: &'a Machine,
) -> GroupMachine<'a> {
    let name = &machine.name;
    let of_it = |revisions: &'a Revisions| revisions.get(name.as_str()).map(String::as_str);
    let mut rows = object.status.iter().flat_map(|status| &status.machines);
    let row = rows.find(|row| row.name == name.as_str());
    GroupMachine {
        revisions: KnownRevisions {
            published: of_it(&published.revisions),
            joined: of_it(&published.joined),
            before: row.and_then(|row| row.running_revision.as_deref()),
        },
        desired: published.wanted.get(name),
        report: answers.agents.get(name),
        // One that has never answered is not there yet: the machine has booted without it.
        has_agent: row.is_some_and(|row| row.agent.is_some()),
        member: Some(MemberState::of(Some(object), name)),
        newest_certificate: newest_shown(&published.cluster.name, name, &published.expiries),
        recorded_certificates: row.map_or(&[], |row| &row.served_certificates),
        ..GroupMachine::listed(machine, Role::Etcd)
    }
}

/// The machines with a member. `views` has the members' current answers.
pub fn group<'a>(
    object: &'a crd::EtcdCluster,
    published: &'a Published,
    answers: &'a MachineAnswers,
    views: &MemberViews,
) -> MachineGroup<'a> {
    let machines = published.cluster.machines.iter().map(|listed| {
        let mut machine = machine(object, published, answers, listed);
        if let Some(member) = &mut machine.member {
            member.is_healthy &= !is_ill(views, machine.name);
        }
        machine
    });
    group_of(object, &published.cluster, machines.collect())
}

/// The group of these machines of a cluster.
pub fn group_of<'a>(
    object: &'a crd::EtcdCluster,
    cluster: &'a EtcdCluster,
    machines: Vec<GroupMachine<'a>>,
) -> MachineGroup<'a> {
    let mut group = MachineGroup::etcd_cluster(cluster, object.spec.size, machines);
    group.fault = unreachable_release(object, cluster);
    group.with_hosts(object.spec.machine_config.as_ref(), object.spec.reboot())
}

/// The policy for the machines of a cluster. `marks` are those on their machine configs.
pub fn policy(
    object: &crd::EtcdCluster,
    published: &Published,
    answers: &MachineAnswers,
    group: &MachineGroup<'_>,
    marks: &BTreeMap<String, Mark>,
    (now, steady): (Timestamp, Timestamp),
) -> Quorum {
    let cluster = &published.cluster;
    let seed = Seed {
        object,
        recorded: recorded(object),
        replicas: object.spec.size,
        inventory: [&cluster.machines, &cluster.spares],
        etcd: Some(object),
        marks,
    };
    let facts = Facts {
        versions: (oldest_release(object), object.spec.version.clone()),
        now: steady,
        ..group.quorum_facts(answers, false, now)
    };
    // A machine that is reimaged boots with the version of the spec.
    let is_reimaged = cluster.rollout.strategy == RolloutStrategy::Reprovision;
    let unsaved = upgrade_of_etcd(object).and_then(|release| {
        let given = object.spec.backup.as_ref();
        let has_backups = object.spec.backups().is_some();
        let unsaved = Unsaved::of(object, given, has_backups, Some(object), &release)?;
        Some(unsaved.message(&release))
    });
    // A member that restarts says nothing of its release, and may come back with the new one.
    let unsaved = unsaved.filter(|_| !restarts(object));
    Quorum {
        facts: seed.add_to(
            facts,
            group.fault.clone().filter(|_| is_reimaged).or(unsaved),
        ),
        has_leftover: seed.has_leftover(),
    }
}

/// Whether the member on a machine is unhealthy now. The status may be old: the operator may have
/// been away while a window was open.
fn is_ill(views: &MemberViews, machine: &NodeName) -> bool {
    let members = views.members.iter();
    let mut members = members.filter(|view| view.machine == machine.as_str());
    members.any(|view| health(view, views) != MemberHealth::Healthy)
}

/// The oldest release of etcd that a member has reported.
pub fn oldest_release(object: &crd::EtcdCluster) -> Option<String> {
    let (minor, patch) = releases(object).into_iter().min()?;
    Some(format!("3.{minor}.{patch}"))
}

/// Minor and patch releases of etcd 3 that members have reported.
fn releases(object: &crd::EtcdCluster) -> Vec<(u32, u32)> {
    let members = object.status.iter().flat_map(|status| &status.members);
    let releases = members.filter_map(|member| etcd_release(member.version.as_deref()?));
    releases.collect()
}

/// Why no member may run the image with this tag beside one of release `runs`. No minor release can be skipped, and no member
/// goes back to an earlier one.
fn release_fault(tag: &str, runs: (u32, u32)) -> Option<String> {
    let (minor, _) = etcd_release(tag)?;
    let (newest, _) = runs;
    match minor < newest {
        true => Some(format!(
            "{tag} is older than 3.{newest}, which a member runs: it would not start on its data; choose 3.{newest}.x or later"
        )),
        false => etcd_upgrade_fault(tag, runs),
    }
}

/// One entry for each member that has reported its release: why the version of the spec cannot run beside it, if it cannot.
fn release_faults(object: &crd::EtcdCluster, cluster: &EtcdCluster) -> Vec<Option<String>> {
    let tag = cluster.members.tag();
    // `spec.version` takes no suffix.
    let chosen = match object.spec.image_tag {
        Some(_) => tag,
        None => tag.strip_suffix("-0").unwrap_or(tag),
    };
    let fault = |runs| {
        let fault = release_fault(chosen, runs)?;
        Some(untrusted(&fault, Bound::RowMessage.limit()))
    };
    let mut releases = releases(object);
    releases.sort_unstable();
    releases.into_iter().map(fault).collect()
}

/// Why no member may run the version of the spec beside those that run now.
fn unreachable_release(object: &crd::EtcdCluster, cluster: &EtcdCluster) -> Option<String> {
    release_faults(object, cluster).into_iter().flatten().next()
}

/// The same, if it is so for most members. Nothing is published then, because a machine that boots would have that release,
/// whatever the strategy. A single member may lie, and must not keep itself from being replaced.
pub fn refused_release(object: &crd::EtcdCluster, cluster: &EtcdCluster) -> Option<Problem> {
    let faults = release_faults(object, cluster);
    let is_refused = faults.iter().flatten().count() * 2 > faults.len();
    let message = faults.into_iter().flatten().next();
    let field = match object.spec.image_tag {
        Some(_) => "imageTag",
        None => "version",
    };
    Some(Problem {
        path: format!("spec.{field}"),
        reason: ProblemReason::UnreachableRelease,
        message: message.filter(|_| is_refused)?,
    })
}

#[cfg(test)]
mod tests;
