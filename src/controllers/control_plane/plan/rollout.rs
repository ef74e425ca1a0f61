//! What is special about the machines of a control plane, for their rollout.

use std::collections::BTreeMap;

use jiff::Timestamp;
use seedbed_clients::own_image;
use seedbed_core::bounds::Bound;
use seedbed_core::crd::{self, EtcdCluster, RolloutStatus, RolloutStep};
use seedbed_core::domain::{Machine, NodeName, untrusted};
use seedbed_core::machine::Wanted;
use seedbed_core::objects::marks::Mark;
use seedbed_core::resolve::control_plane::Resolved;
use seedbed_core::resolve::control_plane::endpoint::Endpoints;
use seedbed_core::rollout::group::{GroupMachine, MachineGroup, MemberState, Seed};
use seedbed_core::rollout::{Facts, Upgrade, newest_shown, unsettled_etcd, wave};

use super::alone::is_down;
use super::missing::missing;
use super::upgrade::{running_version, upgrade};
use crate::backups::{Unsaved, chosen_etcd_minor, upgrade_of_etcd};
use crate::control_plane::live::Live;
use crate::control_plane::status::lacking;
use crate::machines::Quorum;

/// When each stored certificate expires, and what agents should find.
type Configs<'a> = (
    &'a BTreeMap<String, Timestamp>,
    &'a BTreeMap<NodeName, Wanted>,
);

fn recorded(object: &crd::ControlPlane) -> Option<&RolloutStatus> {
    object.status.as_ref()?.rollout.as_ref()
}

/// The step of the rollout on record.
pub fn step(object: &crd::ControlPlane) -> Option<RolloutStep> {
    recorded(object)?.step
}

/// Whether something restarts on the machine on record.
pub fn restarts(object: &crd::ControlPlane) -> bool {
    recorded(object).is_some_and(RolloutStatus::restarts)
}

/// The machines that serve. `etcd` is the control plane's own EtcdCluster.
pub fn group<'a>(
    object: &'a crd::ControlPlane,
    resolved: &'a Resolved,
    etcd: Option<&'a EtcdCluster>,
    live: &'a Live,
    (expiries, desired): Configs<'a>,
) -> MachineGroup<'a> {
    let spec = &resolved.control_plane;
    let is_stacked = spec.etcd.stacked().is_some();
    let machine = |machine: &'a Machine| {
        let (name, seen) = (&machine.name, live.machine(machine));
        let mut rows = object.status.iter().flat_map(|status| &status.machines);
        let row = rows.find(|row| row.name == name.as_str());
        GroupMachine {
            desired: desired.get(name),
            // With external etcd, no label says whether a machine was imaged with an agent.
            has_agent: seen.node.is_some_and(|node| {
                !is_stacked || node.boot_revision.is_some() || seen.revisions.joined.is_none()
            }),
            member: is_stacked.then(|| MemberState::of(etcd, name)),
            newest_certificate: newest_shown(&spec.name, name, expiries),
            recorded_certificates: row.map_or(&[], |row| &row.served_certificates),
            ..seen
        }
    };
    let machines = spec.machines.iter().map(machine).collect();
    let mut group =
        MachineGroup::control_plane(spec, &resolved.rollout, resolved.versions.wanted, machines);
    group.hosts.trials = Endpoints::of(object).trials(false);
    group
        .on_drain_timeout(object.spec.on_drain_timeout())
        .with_hosts(object.spec.machine_config.as_ref(), object.spec.reboot())
}

/// The policy for the machines of a control plane. `marks` are those on their machine configs.
pub fn policy(
    object: &crd::ControlPlane,
    resolved: &Resolved,
    etcd: Option<&EtcdCluster>,
    live: &Live,
    group: &MachineGroup<'_>,
    marks: &BTreeMap<String, Mark>,
    (now, steady): (Timestamp, Timestamp),
) -> Quorum {
    let (spec, strategy) = (&resolved.control_plane, resolved.rollout.strategy);
    let seed = Seed {
        object,
        recorded: recorded(object),
        replicas: object.spec.replicas,
        inventory: [&spec.machines, &spec.spares],
        etcd,
        marks,
    };
    let is_down = is_down(object, resolved, live, now);
    let facts = Facts {
        is_etcd_elsewhere: spec.etcd.stacked().is_none(),
        ..group.quorum_facts(&live.answers, is_down, now)
    };
    let missing = missing(spec, live, &facts.machines, strategy, is_down);
    let facts = seed.add_to(facts, missing.or_else(|| unsaved_etcd(object, etcd?)));
    // The last machine stays on record for a moment after its change.
    let changing = facts.recorded.machine.as_ref();
    let changing = changing.filter(|_| facts.machines.iter().any(|one| one.is_due(strategy)));
    let changing = changing.map(|machine| format!("{machine} is being changed"));
    // No later release begins while a machine is being repaired.
    let busy = changing.or_else(|| facts.unsettled.clone()).or_else(|| {
        let lacking = lacking(&spec.machines, live).into_iter().next();
        let of_etcd = || unsettled_etcd(etcd, None).filter(|_| seed.asks_etcd(&facts));
        let why = lacking.or_else(of_etcd)?;
        Some(untrusted(&why, Bound::UntrustedMessage.limit()))
    });
    let oldest = running_version(object, spec, live);
    let mut upgrade = upgrade(resolved, etcd, oldest, live, busy);
    let backing_up = upgrade
        .as_mut()
        .and_then(|upgrade| await_backup(upgrade, object, resolved, etcd));
    let facts = Facts {
        // Without an API server, images cannot be pulled ahead. The kubelet pulls them when it starts the pods.
        unprepared: live.images.clone().filter(|_| !is_down),
        versions: (
            oldest.map(|version| version.to_string()),
            resolved.versions.wanted.to_string(),
        ),
        upgrade,
        unsettled: facts.unsettled.clone().or(backing_up),
        now: steady,
        ..facts
    };
    Quorum {
        facts: wave::gate(object, own_image::get().as_deref(), facts),
        has_leftover: seed.has_leftover(),
    }
}

/// Why the members may not get the minor release that `etcd.imageTag` names.
fn unsaved_etcd(object: &crd::ControlPlane, etcd: &EtcdCluster) -> Option<String> {
    // A member that restarts says nothing of its release, and may come back with the new one.
    chosen_etcd_minor(etcd).filter(|_| !restarts(object))?;
    let spec = &object.spec;
    let release = upgrade_of_etcd(etcd)?;
    let has_backups = spec.backups().is_some();
    let unsaved = Unsaved::of(
        object,
        spec.backup.as_ref(),
        has_backups,
        Some(etcd),
        &release,
    )?;
    Some(unsaved.message(&release))
}

/// Holds back the next step of an upgrade until it has had its backup, or an approval. Returns why, unless it takes a person to end that wait.
fn await_backup(
    upgrade: &mut Upgrade,
    object: &crd::ControlPlane,
    resolved: &Resolved,
    etcd: Option<&EtcdCluster>,
) -> Option<String> {
    let published = &resolved.versions.now;
    if upgrade.next == *published {
        return None;
    }
    let spec = &object.spec;
    let release = format!("v1.{}", published.version.minor + 1);
    let has_backups = spec.backups().is_some();
    let unsaved = Unsaved::of(object, spec.backup.as_ref(), has_backups, etcd, &release)?;
    let why = unsaved.message(&release);
    upgrade.next = published.clone();
    upgrade.held = Some(why.clone().into());
    (unsaved == Unsaved::Pending).then_some(why)
}

#[cfg(test)]
mod tests;
