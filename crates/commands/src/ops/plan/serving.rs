//! How a manifest that is not applied yet would change the machines of a control plane, or of an
//! EtcdCluster on machines of its own. Pure.
//!
//! The operator's own policy decides, by the same facts, which `prediction` makes from what the seed knows.

use std::collections::BTreeMap;
use std::error::Error;
use std::iter;

use jiff::Timestamp;
use kube::ResourceExt;
use seedbed_core::crd::{ControlPlane, EtcdCluster, MachineStatus, RolloutPhase, RolloutStatus};
use seedbed_core::domain::Machine;
use seedbed_core::resolve::control_plane::{Inputs, Resolved, references, resolve};
use seedbed_core::rollout::group::{
    ApiServerState, GroupMachine, MachineGroup, MemberState, NodeState, Role,
};
use seedbed_core::rollout::{Facts, MachineAnswers, Serving, next, questions, to_install};
use seedbed_core::versions::UpgradeStep;
use seedbed_diagnosis::Title;
use seedbed_diagnosis::view::next_kubelet;
use seedbed_operator::planners::etcd_rollout;
use seedbed_operator::planners::upgrade;

use super::noticed::{Served, noticed};
use super::prediction::{Prediction, Sides, once_installed, reboots, with_reports};
use super::text::{Machines, View, phase_in_words};
use crate::ops::manifest::Manifest;
use crate::ops::{compare, objects};

/// What the seed says about the object whose machines would change.
struct Owner<'a> {
    role: Role,
    /// The etcd cluster with members on these machines.
    etcd: Option<&'a EtcdCluster>,
    /// Number of machines that could replace one of them.
    free_spares: usize,
    is_etcd_elsewhere: bool,
    /// The version that runs, if that is known, and the one in the spec.
    versions: (Option<String>, String),
    now: Timestamp,
}

/// What the operator would decide before it starts.
struct Stage {
    /// Machines, with the revisions that they have and should have.
    rows: Vec<MachineStatus>,
    /// What each machine gets without any restart.
    reloaded: BTreeMap<String, String>,
    /// Whether a machine gets anything else.
    is_due: bool,
    rollout: Option<RolloutStatus>,
}

/// A control plane with all defaults applied.
///
/// # Errors
/// Everything that is wrong with it.
pub(crate) fn resolved(object: &ControlPlane, manifest: &Manifest) -> Result<Resolved, String> {
    let inputs = Inputs {
        contents: manifest.contents(references(&object.spec)),
    };
    resolve(object, &inputs).map_err(|problems| {
        let problems: Vec<String> = problems.iter().map(ToString::to_string).collect();
        problems.join("\n")
    })
}

/// The plan for a control plane as it would be right after the `new` objects were applied. For an
/// upgrade, it shows what machines get first, and what clients notice until the end.
///
/// # Errors
/// What is wrong with the objects of either side.
pub(super) fn control_plane(
    object: &ControlPlane,
    old: &Manifest,
    new: &Manifest,
    now: Timestamp,
) -> Result<View, Box<dyn Error>> {
    let (name, found) = (object.name_any(), resolved(object, new)?);
    let status = object.status.as_ref();
    let mut rows = status.map_or_else(Vec::new, |status| status.machines.clone());
    let mut members = new.etcd_clusters.iter();
    let owner = Owner {
        role: Role::ControlPlane,
        etcd: members.find(|etcd| object.spec.has_stacked_etcd() && etcd.name_any() == name),
        free_spares: rows.iter().filter(|row| row.spare == Some(true)).count(),
        is_etcd_elsewhere: !object.spec.has_stacked_etcd(),
        now,
        versions: (
            status.and_then(|status| status.version.clone()),
            found.versions.wanted.to_string(),
        ),
    };
    let mut before = alone(old, &name, None);
    let mut stages = Vec::new();
    for release in iter::once(None).chain(found.versions.later.iter().map(Some)) {
        let after = alone(new, &name, release);
        let staged = after.control_planes.first();
        let resolved = resolved(staged.ok_or("the ControlPlane is missing")?, &after)?;
        let (spec, rollout) = (&resolved.control_plane, &resolved.rollout);
        let sides = Sides {
            rendered: &compare::sides(&before, &after)?,
            object: ("ControlPlane", name.as_str()),
            certificates_dir: &spec.certificates_dir,
            rollout,
            reboots: reboots(object, &before.control_planes, |of| of.spec.reboot()),
        };
        let predicted = predict(&sides, [&spec.machines, &spec.spares], &rows);
        let machines = owner.machines(&predicted);
        let group = MachineGroup::control_plane(spec, rollout, resolved.versions.wanted, machines);
        let group = group.with_hosts(object.spec.machine_config.as_ref(), object.spec.reboot());
        let stage = owner.stage(group, &predicted, &rows);
        stage.note_kubelets(&mut rows);
        stages.push(stage);
        before = after;
    }
    let title = Title::of(object);
    let mut view = view(title, Served::ControlPlane(&object.spec), &stages);
    let states = view
        .status
        .iter_mut()
        .flat_map(|status| &mut status.machines);
    for (name, state) in states {
        if !object
            .spec
            .machines
            .iter()
            .any(|listed| listed.name == *name)
        {
            *state = Some("is no longer listed".to_owned());
        }
    }
    Ok(view)
}

/// The manifest with only what the machines of a control plane depend on, as if they got this `release` now.
fn alone(manifest: &Manifest, name: &str, release: Option<&UpgradeStep>) -> Manifest {
    let mut alone = manifest.clone();
    alone.node_pools.clear();
    alone.control_planes.retain(|one| one.name_any() == name);
    if let (Some(release), Some(object)) = (release, alone.control_planes.first_mut()) {
        let published = upgrade::record_of(object, release);
        object.status.get_or_insert_default().published = Some(published);
    }
    alone
}

/// The same for an EtcdCluster on machines of its own. See [`control_plane`].
///
/// # Errors
/// What is wrong with the objects of either side.
pub(super) fn etcd_cluster(
    object: &EtcdCluster,
    old: &Manifest,
    new: &Manifest,
    now: Timestamp,
) -> Result<View, Box<dyn Error>> {
    let alone = |manifest: &Manifest| Manifest {
        control_planes: Vec::new(),
        node_pools: Vec::new(),
        ..manifest.clone()
    };
    let (name, [old, new]) = (object.name_any(), [old, new].map(alone));
    let clusters = objects::resolve(&new)?.etcd_clusters;
    let cluster = clusters.iter().find(|cluster| cluster.name == name);
    let cluster = cluster.ok_or("the EtcdCluster belongs to a ControlPlane: name that one")?;
    let owner = Owner {
        role: Role::Etcd,
        etcd: Some(object),
        // The status has no rows for them.
        free_spares: cluster.spares.len(),
        is_etcd_elsewhere: false,
        versions: (
            etcd_rollout::oldest_release(object),
            object.spec.version.clone(),
        ),
        now,
    };
    let known = object.status.iter();
    let known = known.filter(|_| object.spec.reports_revisions());
    let rows: Vec<MachineStatus> = known.flat_map(|status| status.machines.clone()).collect();
    let sides = Sides {
        rendered: &compare::sides(&old, &new)?,
        object: ("EtcdCluster", name.as_str()),
        certificates_dir: &cluster.certificates_dir,
        rollout: &cluster.rollout,
        reboots: reboots(object, &old.etcd_clusters, |of| of.spec.reboot()),
    };
    let predicted = predict(&sides, [&cluster.machines, &cluster.spares], &rows);
    let group = etcd_rollout::group_of(object, cluster, owner.machines(&predicted));
    let stage = owner.stage(group, &predicted, &rows);
    let title = Title::of(object);
    Ok(view(title, Served::EtcdCluster(&object.spec), &[stage]))
}

/// A machine of the inventory, its row in the status, and what would be observed of it.
type Predicted<'a> = (&'a Machine, &'a MachineStatus, Prediction<'a>);

/// The machines with a row that are on both sides.
fn predict<'a>(
    sides: &Sides<'a>,
    inventory: [&'a [Machine]; 2],
    rows: &'a [MachineStatus],
) -> Vec<Predicted<'a>> {
    let predicted = rows.iter().filter_map(|row| {
        let mut machines = inventory.into_iter().flatten();
        let machine = machines.find(|machine| machine.name.as_str() == row.name)?;
        let prediction = sides.predict(&machine.name, row.agent.as_ref(), &row.drift)?;
        Some((machine, row, prediction))
    });
    predicted.collect()
}

impl Owner<'_> {
    /// The machines as their rows show them, with the predictions. They have booted, and their members are healthy.
    fn machines<'a>(&'a self, predicted: &'a [Predicted<'a>]) -> Vec<GroupMachine<'a>> {
        let has_node = self.role == Role::ControlPlane;
        let machines = predicted.iter().map(|(machine, row, prediction)| {
            prediction.of(GroupMachine {
                node: has_node.then(|| NodeState {
                    kubelet: row.kubelet_version.as_deref(),
                    ..NodeState::default()
                }),
                api_server: row.api_server_ready.map(|is_ready| ApiServerState {
                    is_ready,
                    ..ApiServerState::default()
                }),
                member: Some(MemberState {
                    has_started: true,
                    is_healthy: true,
                    ..MemberState::of(self.etcd, &machine.name)
                }),
                ..GroupMachine::listed(machine, self.role)
            })
        });
        machines.collect()
    }

    /// What the operator would decide for this group. Where a machine waits until somebody installs a kubelet, its steps include
    /// what follows then.
    fn stage(
        &self,
        group: MachineGroup<'_>,
        predicted: &[Predicted<'_>],
        rows: &[MachineStatus],
    ) -> Stage {
        let mut rows = rows.to_vec();
        for row in &mut rows {
            if let Some(machine) = group.machine(&row.name) {
                row.revision = machine.revisions.published.map(str::to_owned);
                row.running_revision = Some(machine.revision().unwrap_or_default().to_owned());
            }
        }
        let machines = group.machines.iter();
        let awaited: Vec<_> = machines.map(|one| group.awaited_kubelet(one)).collect();
        let installed = once_installed(&group);
        let group = with_reports(group, &installed);
        let mut facts = Facts {
            free_spares: self.free_spares,
            is_etcd_elsewhere: self.is_etcd_elsewhere,
            versions: self.versions.clone(),
            ..group.quorum_facts(&MachineAnswers::default(), false, self.now)
        };
        for (machine, awaited) in facts.machines.iter_mut().zip(awaited) {
            if let Ok(in_place) = &mut machine.in_place {
                in_place.awaited_kubelet = awaited;
            }
        }
        let reloaded = predicted
            .iter()
            .filter_map(|(_, row, prediction)| Some((row.name.clone(), prediction.reloaded()?)));
        Stage {
            rows,
            reloaded: reloaded.collect(),
            is_due: facts.machines.iter().any(|one| one.is_due(facts.strategy)),
            rollout: decided(&facts),
        }
    }
}

/// The plan and what it waits for, before it starts and before anybody has installed another kubelet.
fn decided(facts: &Facts) -> Option<RolloutStatus> {
    let mut decided = next(facts).record?;
    let install = to_install(facts);
    let lacks_more = |machine: &Serving| machine.is_outdated() || !machine.edits().is_empty();
    let lacks_more = facts.machines.iter().any(lacks_more);
    (decided.phase, decided.message) = match (decided.phase, &decided.plan) {
        _ if install.is_some() && !lacks_more => (RolloutPhase::Held, install),
        // Only the operator knows the hash to approve.
        (phase @ RolloutPhase::AwaitingApproval, Some(plan)) => {
            (phase, Some(questions(facts, plan).join("; ")))
        }
        (phase @ RolloutPhase::Rolling, _) => {
            let install = install.map(|install| format!("after that, {install}"));
            (phase, install)
        }
        (phase, _) => (phase, decided.message.take()),
    };
    (decided.machine, decided.step) = (None, None);
    Some(decided)
}

impl Stage {
    /// Sets the kubelets that machines have after this stage.
    fn note_kubelets(&self, rows: &mut [MachineStatus]) {
        let plan = self
            .rollout
            .as_ref()
            .and_then(|rollout| rollout.plan.as_ref());
        for planned in plan.into_iter().flat_map(|plan| &plan.machines) {
            let mut rows = rows.iter_mut();
            let row = rows.find(|row| row.name == planned.name);
            if let (Some(row), Some(version)) = (row, next_kubelet(planned)) {
                row.kubelet_version = Some(version);
            }
        }
    }
}

/// Shows the first stage in which something restarts, and what clients notice during all stages.
fn view(title: Title, served: Served<'_>, stages: &[Stage]) -> View {
    let mut due = stages.iter().filter(|stage| stage.is_due);
    let shown = due.next().or(stages.first());
    let status = shown.map(|shown| {
        let machines = Machines {
            served,
            machines: &shown.rows,
            rollout: shown.rollout.as_ref(),
        };
        let mut status = machines.told(!shown.is_due && shown.reloaded.is_empty());
        status.progress = None;
        let plans = stages
            .iter()
            .filter_map(|stage| stage.rollout.as_ref()?.plan.as_ref());
        let class = plans.clone().filter_map(|plan| plan.class).max();
        let planned = plans.flat_map(|plan| &plan.machines);
        status.noticed = noticed(served, class, planned.flat_map(|planned| &planned.steps));
        if shown.rows.is_empty() {
            (status.phase, status.headline) =
                (Some(RolloutPhase::Idle), "no machine runs yet".to_owned());
        } else if !shown.is_due && !shown.reloaded.is_empty() {
            status.phase = Some(RolloutPhase::Rolling);
            status.headline = phase_in_words(RolloutPhase::Rolling, true).to_owned();
            for (name, state) in &mut status.machines {
                if let Some(files) = shown.reloaded.get(name) {
                    *state = Some(format!("outdated: {files}"));
                }
            }
        }
        status
    });
    View { title, status }
}

#[cfg(test)]
mod tests;
