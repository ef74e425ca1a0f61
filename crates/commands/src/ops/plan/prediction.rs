//! What the operator would observe of a machine whose configuration is about to change. Pure.
//!
//! The machine is assumed to have everything that is published for it now, except the files that its status lists as edited.

use std::collections::BTreeSet;

use jiff::Timestamp;
use kube::ResourceExt;
use seedbed_core::crd::{AgentStatus, RolloutReboot, RolloutStrategy};
use seedbed_core::domain::{NodeName, Rollout};
use seedbed_core::machine::{
    Account, Impact, KnownRevisions, MachineSpec, Overwritten, ReportedFile, RestartStep, Wanted,
};
use seedbed_core::rollout::group::{GroupMachine, MachineGroup};

use crate::ops::machines::Rendered;

/// The objects as they are, and as they would be.
pub(super) struct Sides<'a> {
    pub rendered: &'a [Vec<Rendered>; 2],
    /// Kind and name of the object that has the machines.
    pub object: (&'a str, &'a str),
    pub certificates_dir: &'a str,
    pub rollout: &'a Rollout,
    /// See [`reboots`].
    pub reboots: bool,
}

/// Whether all machines would reboot, because the `new` spec of an object has a later time for that.
pub(super) fn reboots<K: ResourceExt>(
    new: &K,
    old: &[K],
    reboot: fn(&K) -> Option<&RolloutReboot>,
) -> bool {
    let after = |object: &K| reboot(object)?.after.as_ref()?.parse::<Timestamp>().ok();
    let old = old.iter().find(|old| old.name_any() == new.name_any());
    after(new) > old.and_then(after)
}

/// A machine that is on both sides.
pub(super) struct Prediction<'a> {
    before: &'a MachineSpec,
    after: &'a MachineSpec,
    /// What its agent would report. Reloadable files do not count as lacking: the agent writes them before anything restarts.
    report: Result<Account, String>,
}

impl<'a> Sides<'a> {
    /// The prediction for a machine whose status row has this `agent` and these `edited` files. `None`: it is a spare, or is
    /// added or removed.
    pub fn predict(
        &self,
        name: &NodeName,
        agent: Option<&AgentStatus>,
        edited: &[String],
    ) -> Option<Prediction<'a>> {
        let [before, after] = self.rendered.each_ref().map(|side| {
            let mut objects = side.iter();
            let found = objects.find(|found| (found.kind, found.name.as_str()) == self.object)?;
            let mut machines = found.machines.iter();
            let (_, contents) = machines.find(|(machine, _)| machine == name.as_str())?;
            Some(&contents.machine)
        });
        let (before, after) = before.zip(after)?;
        let report = match agent.map(|agent| &agent.last_seen) {
            None => Err(NO_AGENT.to_owned()),
            Some(Some(since)) => Err(format!("its agent is silent since {since}")),
            Some(None) => self.compare(name, edited, [before, after]),
        };
        Some(Prediction {
            before,
            after,
            report,
        })
    }

    fn compare(
        &self,
        name: &NodeName,
        edited: &[String],
        [before, after]: [&MachineSpec; 2],
    ) -> Result<Account, String> {
        let wanted = Wanted {
            overwrites_edits: self.rollout.overwrites_edits,
            ..Wanted::new(after, self.certificates_dir, &mut BTreeSet::new())
        };
        let mut report = before.report(name, self.certificates_dir);
        report.files.retain(|file| !edited.contains(&file.path));
        report.files.extend(edited.iter().map(|path| ReportedFile {
            path: path.clone(),
            mode: 0,
            sha256: String::new(),
        }));
        report.files.extend(before.notes(self.certificates_dir));
        report.edited = edited.to_vec();
        let edited = edited.iter();
        report.overwritable = edited
            .map(|path| (path.clone(), Overwritten::default()))
            .collect();
        let mut account = wanted.compare(name, &report)?;
        account.lacking.clear();
        if self.reboots && self.rollout.strategy == RolloutStrategy::InPlace {
            account.expect_reboot();
        }
        Ok(account)
    }
}

const NO_AGENT: &str = "it has no agent yet, and gets one when it boots from its Secret again";

impl Prediction<'_> {
    /// Adds the prediction to what the status says about the `machine`.
    pub fn of<'a>(&'a self, machine: GroupMachine<'a>) -> GroupMachine<'a> {
        GroupMachine {
            revisions: KnownRevisions {
                published: Some(&self.after.revision),
                joined: Some(&self.before.revision),
                before: None,
            },
            report: Some(&self.report),
            ..machine
        }
    }

    /// What the agent writes without any restart, in the words of a plan; `None` if there is nothing.
    pub fn reloaded(&self) -> Option<String> {
        let files = self.report.iter().flat_map(|account| &account.deviations);
        let files = files.filter(|file| file.impact == Impact::Reload);
        let paths: Vec<String> = files.map(|file| file.path.clone()).collect();
        (!paths.is_empty()).then(|| RestartStep::Write(paths).to_string())
    }
}

/// What each machine of a group would report once a person has installed the kubelet that it waits for. `None`: it waits for none.
pub(super) fn once_installed(group: &MachineGroup<'_>) -> Vec<Option<Result<Account, String>>> {
    let installed = |machine: &GroupMachine<'_>| {
        Some(Ok(Account {
            installed_kubelet: Some(group.awaited_kubelet(machine)?),
            ..machine.account()?.clone()
        }))
    };
    group.machines.iter().map(installed).collect()
}

/// Gives the machines of a group these `reports`, where there is one.
pub(super) fn with_reports<'a>(
    mut group: MachineGroup<'a>,
    reports: &'a [Option<Result<Account, String>>],
) -> MachineGroup<'a> {
    for (machine, report) in group.machines.iter_mut().zip(reports) {
        machine.report = report.as_ref().or(machine.report);
    }
    group
}
