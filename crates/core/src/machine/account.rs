//! Compares what a machine should have with its agent's report.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;

use super::report::is_note;
use super::revision::lasting_revision;
use super::{
    AGENT_STATE_FOLDER, BOOT_REVISION, Deviation, DeviationKind, Impact, KUBELET_CONFIG,
    KubeletChange, LackingFile, MIN_FREE_SPACE, MachinePod, MachineReport, MachineSpec,
    RestartProgress, WantedFile,
};
use crate::bounds::Bound;
use crate::conditions::{Cause, Reason};
use crate::domain::{KubeVersion, KubeletSource, NodeName, sha256_hex, show, untrusted};

/// Agents see none of these, so it is unknown which one differs.
const ONLY_A_BOOT: &str =
    "what only a boot brings, such as settings of containerd, or files and commands of your own";

/// What a machine should have, without the contents of files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wanted {
    /// The files that its agent sees, and its notes about all others. Machines share equal ones.
    pub files: Vec<Arc<WantedFile>>,
    /// [`MachineSpec::boot_revision`], the hash of everything else. `None`: the file [`BOOT_REVISION`] has it.
    pub boot_revision: Option<String>,
    /// Hash of both, except for certificates that are reloaded: Seedbed renews these at any time, without a plan.
    pub lasting_revision: String,
    /// The image of each static pod that an agent may restart.
    pub images: BTreeMap<MachinePod, String>,
    /// Its agent overwrites edits.
    pub overwrites_edits: bool,
}

/// An agent's report, compared with what its machine should have.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Account {
    /// Release of the agent.
    pub release: String,
    /// The machine's clock differs so much from the operator's that it may refuse new certificates. A comparison of files
    /// does not show this.
    pub has_other_time: bool,
    /// Files that differ from what is wanted.
    pub deviations: Vec<Deviation>,
    /// Files that the agent can replace without a restart.
    pub lacking: Vec<LackingFile>,
    /// The bootstrap kubeconfig, if the agent says [`MachineReport::kubelet_expired`]. Only workers get another one.
    pub locked_out: Option<LackingFile>,
    /// Files that it can replace by restarting a static pod.
    pub restarting: Vec<LackingFile>,
    /// Files that it can replace by restarting the kubelet.
    pub of_kubelet: Vec<LackingFile>,
    /// A reloaded file that somebody has edited, if the agent leaves the edit alone, and how it differs.
    pub kept_edit: Option<String>,
    /// The first expiry of a certificate that a static pod uses until it restarts.
    pub expires: Option<Timestamp>,
    /// Progress of the last change that restarts something.
    pub last_restart: Option<RestartProgress>,
    /// [`MachineReport::rollback_failed`].
    pub rollback_failed: bool,
    /// [`Wanted::boot_revision`] of the machine.
    pub boot_revision: Option<String>,
    /// [`MachineReport::api_server_down`].
    pub api_server_down: bool,
    /// [`MachineReport::cgroup_v1`].
    pub cgroup_v1: bool,
    /// [`MachineReport::disk_pressure`].
    pub disk_pressure: bool,
    /// [`MachineReport::installed_kubelet`].
    pub installed_kubelet: Option<KubeVersion>,
    /// Paths of the host files that all users can read now, and that are to stay as they are but for that.
    pub restricted: Vec<String>,
}

/// What the agent of each machine has reported, or why it has not.
pub type Accounts = BTreeMap<NodeName, Result<Account, String>>;

/// What the agent of a machine has reported.
///
/// # Errors
/// A message that says why there is no report.
pub fn reported<'a>(accounts: &'a Accounts, machine: &NodeName) -> Result<&'a Account, String> {
    account_of(accounts.get(machine))
}

/// The same for one answer. `None`: the agent was not asked.
pub(crate) fn account_of(answer: Option<&Result<Account, String>>) -> Result<&Account, String> {
    let account = answer.ok_or("its agent was not asked yet")?;
    let shown = |why: &String| untrusted(why, Bound::RowMessage.limit());
    account.as_ref().map_err(shown)
}

/// Revisions of machine configs that a machine may run.
#[derive(Clone, Copy, Debug)]
pub struct KnownRevisions<'a> {
    /// The published one.
    pub published: Option<&'a str>,
    /// The one that the machine has joined with, according to its Node or, without one, its machine-config Secret.
    pub joined: Option<&'a str>,
    /// The one that it ran when this was last known.
    pub before: Option<&'a str>,
}

impl<'a> KnownRevisions<'a> {
    /// The revision that the machine runs: the published one if nothing has to restart for that, according to the `agent`, and
    /// nothing is restarting. `None`: it is unknown. `has_booted_so` is as for [`Account::obstacle`].
    pub fn running(
        self,
        agent: Option<&Result<Account, String>>,
        has_booted_so: bool,
    ) -> Option<&'a str> {
        let Self {
            published,
            joined,
            before,
        } = self;
        // All new files are in place before the last pod answers. If it does not, the machine goes back to the old ones.
        let has_all = |account: &Account| account.needs_no_restart() && !account.is_restarting();
        match agent {
            None => joined,
            // The one that it ran when its agent last answered.
            Some(Err(_)) => before.or(joined),
            Some(Ok(account)) if has_all(account) && has_booted_so => published.or(joined),
            Some(Ok(account)) => {
                // With outdated files, it cannot run what is published, even if it has booted from that.
                let may_run =
                    |revision: &&str| published != Some(*revision) || !account.is_outdated();
                before.filter(may_run).or(joined.filter(may_run))
            }
        }
    }
}

impl Wanted {
    /// What a machine in this state should have, without the images, and with edits left alone. `certificates_dir` is kubeadm's
    /// `certificatesDir`, and `known` has the files of other machines.
    pub fn new(
        machine: &MachineSpec,
        certificates_dir: &str,
        known: &mut BTreeSet<Arc<WantedFile>>,
    ) -> Self {
        let mut kept_once = |file: WantedFile| {
            let file = known.get(&file).map_or_else(|| Arc::new(file), Arc::clone);
            known.insert(Arc::clone(&file));
            file
        };
        let files = machine.seen_files(certificates_dir).into_iter();
        let mut files: Vec<Arc<WantedFile>> = files.map(&mut kept_once).collect();
        let is_noted = machine.files.iter().any(|file| file.path == BOOT_REVISION);
        let boot_revision = (!is_noted).then(|| machine.boot_revision(certificates_dir));
        // Without the notes, which say nothing that the files and the boot revision do not.
        let lasting_revision = lasting_revision(&files, boot_revision.as_deref());
        let notes = machine.notes(certificates_dir).into_iter();
        let notes = notes.map(|note| WantedFile {
            path: note.path,
            mode: note.mode,
            sha256: note.sha256,
            impact: Impact::Nothing,
        });
        files.extend(notes.map(kept_once));
        Self {
            lasting_revision,
            files,
            boot_revision,
            images: BTreeMap::new(),
            overwrites_edits: false,
        }
    }

    /// Compares a report with what `machine` should have.
    ///
    /// # Errors
    /// Another machine answers at its address.
    pub fn compare(&self, machine: &NodeName, report: &MachineReport) -> Result<Account, String> {
        if report.machine != machine.as_str() {
            return Err(format!("its agent answers as {}", show(&report.machine)));
        }
        let adopted = report.as_adopted(&self.files);
        let report = &*adopted.before_commands(&self.files);
        let deviations = report.deviations(&self.files);
        let overwriting = self
            .overwrites_edits
            .then(|| report.overwriting(&deviations));
        let left = overwriting.as_ref().unwrap_or(report);
        // Most machines have all files.
        let outdated = left.outdated(&self.files);
        let mut restarting = left.restarting(&outdated);
        let rotates = self.is_rotating(report);
        if rotates {
            restarting.extend(left.shared(&outdated));
        }
        // A pod with an older manifest may still read what is to become the copy of its kubeconfig.
        let copies = outdated
            .iter()
            .filter(|file| file.impact == Impact::Nothing);
        let read = restarting.iter().map(|file| &file.path);
        let read = read.chain(copies.map(|file| &file.path));
        let expires = read.filter_map(|path| report.certificates.get(path)).min();
        let mut reloaded = deviations
            .iter()
            .filter(|file| file.impact <= Impact::Reload);
        let kept_edit = reloaded.find(|file| file.is_edited && left.edited.contains(&file.path));
        let kept_edit = kept_edit.map(ToString::to_string);
        // By the script that has given a running machine its agent.
        let is_noted = |hash: &String| {
            let mut files = report.files.iter();
            files.any(|file| file.path == BOOT_REVISION && file.sha256 == sha256_hex(hash))
        };
        let mut account = Account {
            release: report.release.clone(),
            has_other_time: false,
            deviations,
            lacking: left.lacking_for(&outdated, rotates),
            locked_out: report.locked_out(),
            expires: expires.copied(),
            restarting,
            of_kubelet: left.of_kubelet(&outdated),
            kept_edit,
            last_restart: report.restart.clone(),
            rollback_failed: report.rollback_failed,
            boot_revision: self.boot_revision.clone().filter(|hash| !is_noted(hash)),
            api_server_down: report.api_server_down,
            cgroup_v1: report.cgroup_v1,
            disk_pressure: report.disk_pressure,
            installed_kubelet: report.installed_kubelet,
            restricted: report.restricted(&self.files),
        };
        self.compare_notes(report, &mut account);
        Ok(account)
    }
}

impl Account {
    /// Whether the machine has what only a boot brings. `label` is the boot revision in the labels of its Node.
    pub fn has_booted_so(&self, label: Option<&String>) -> bool {
        self.boot_revision.is_none() || self.boot_revision.as_ref() == label
    }

    /// Whether the machine has the present version of every file that is reloaded.
    pub fn has_reloaded(&self) -> bool {
        let mut deviations = self.deviations.iter();
        deviations.all(|file| file.impact != Impact::Reload)
    }

    /// Whether nothing has to restart for the files that differ.
    pub fn needs_no_restart(&self) -> bool {
        let mut deviations = self.deviations.iter();
        deviations.all(|file| file.impact <= Impact::Reload)
    }

    /// Whether the machine has files of another machine config for which something has to restart. Edits do not count.
    pub fn is_outdated(&self) -> bool {
        let mut deviations = self.deviations.iter();
        deviations.any(|file| file.impact > Impact::Reload && !file.is_edited)
    }

    /// Whether its agent is restarting something.
    pub fn is_restarting(&self) -> bool {
        let last = self.last_restart.as_ref();
        last.is_some_and(|last| last.step.is_some())
    }

    /// The reason for messages about its last change, if that has failed.
    pub fn failure(&self) -> Reason {
        match self.rollback_failed {
            true => Reason::RollbackFailed,
            false => Reason::Outdated,
        }
    }

    /// The change for a kubelet that runs release `from` and is `due` to run another one. `None`: it has everything, or nothing
    /// provides the other release.
    pub fn kubelet_change(
        &self,
        source: Option<&KubeletSource>,
        from: KubeVersion,
        due: KubeVersion,
    ) -> Option<KubeletChange> {
        let stays = source.is_none() || self.awaits_kubelet(source, from, due);
        let to = if stays { from } else { due };
        let is_new = from != to;
        (is_new || !self.of_kubelet.is_empty()).then_some(KubeletChange {
            from,
            to,
            is_installed: is_new && source == Some(&KubeletSource::Manual),
        })
    }

    /// Whether somebody has yet to install the kubelet that is `due`.
    pub fn awaits_kubelet(
        &self,
        source: Option<&KubeletSource>,
        from: KubeVersion,
        due: KubeVersion,
    ) -> bool {
        let is_manual = source == Some(&KubeletSource::Manual);
        is_manual && from != due && self.installed_kubelet != Some(due)
    }

    /// Why the kubelet must not restart with this change, and what to do about it. `None`: no reason is known.
    pub fn unfit_for(&self, change: &KubeletChange) -> Option<Cause> {
        // That would start the installed release, although no pod has ended or left for another minor release.
        let (from, to) = (change.from, change.to);
        let is_later = |installed: &KubeVersion| {
            from == to && (installed.major, installed.minor) > (to.major, to.minor)
        };
        if let Some(installed) = self.installed_kubelet.filter(is_later) {
            let why = format!(
                "its kubelet is {from} and has to restart for new settings, but somebody has installed {installed}: install \
                 {from} again until that is done"
            );
            return Some(why.into());
        }
        // The new configuration may accept it.
        let mut new = self.of_kubelet.iter();
        let has_config = new.all(|file| file.path != KUBELET_CONFIG);
        let is_unfit = self.cgroup_v1 && has_config && change.drops_cgroup_v1();
        is_unfit.then(|| Cause {
            reason: Reason::MachineUnfit,
            message: format!(
                "the kubelet of {} does not start with cgroup v1: boot the machine with cgroup v2, or set \
                 failCgroupV1: false in spec.kubelet.config",
                change.to
            ),
        })
    }

    /// Why nothing restarts before somebody has made room on the machine; `None`: there is enough.
    pub fn lacks_room(&self) -> Option<Cause> {
        self.disk_pressure.then(|| Cause {
            reason: Reason::DiskPressure,
            message: format!(
                "less than {} MiB are free on the disk of {AGENT_STATE_FOLDER}: make room there",
                MIN_FREE_SPACE >> 20
            ),
        })
    }

    /// Why the agent must not restart anything, and what to do about it. `has_booted_so` says whether the machine has what only
    /// a boot brings; `None`, if unknown, is no obstacle. `instead` says what to do for files that no agent can replace.
    pub fn obstacle(&self, has_booted_so: Option<bool>, instead: &str) -> Option<Cause> {
        let is_brought = |file: &&Deviation| {
            let mut brought = self.restarting.iter().chain(&self.of_kubelet);
            brought.any(|brought| brought.path == file.path)
        };
        // Other commands hold nothing that is independent of them, and the process on the host brings the rest.
        let left = self.deviations.iter().filter(|file| !is_note(&file.path));
        let left = left.filter(|file| file.impact > Impact::Reload && !is_brought(file));
        if let Some(edited) = left.clone().find(|file| file.is_edited) {
            return Some(Cause {
                reason: edited.reason(),
                message: format!("{edited}; take that back first"),
            });
        }
        let (notes, files): (Vec<&str>, Vec<&str>) = left
            .map(|file| file.path.as_str())
            .partition(|path| *path == BOOT_REVISION);
        let only_a_boot = has_booted_so == Some(false) || !notes.is_empty();
        let unfit = files.into_iter().chain(only_a_boot.then_some(ONLY_A_BOOT));
        let unfit: Vec<&str> = unfit.collect();
        if !unfit.is_empty() {
            // A change that is not the rollout's, such as a larger quota, takes a manifest away for a while.
            let is_busy = self.is_restarting();
            let why = match is_busy {
                true => "its agent is making another change".to_owned(),
                false => format!("{instead} for {}", unfit.join(", ")),
            };
            return Some(why.into());
        }
        let is_behind = !self.lacking.is_empty();
        let behind = "new files or a new agent are on their way";
        let behind = is_behind.then(|| behind.to_owned());
        // Pods that run may have kept the version before. If they do not start with this one, no old manifest helps.
        let kept_edit = self.kept_edit.as_ref();
        let kept_edit = kept_edit.map(|edited| format!("{edited}; take that back first"));
        let later = behind.or(kept_edit).map(Cause::from);
        self.lacks_room().or(later)
    }
}

impl Deviation {
    /// The reason for messages about this file.
    pub fn reason(&self) -> Reason {
        match self.kind {
            DeviationKind::Foreign => Reason::UnexpectedManifest,
            DeviationKind::Missing | DeviationKind::Changed | DeviationKind::ChangedAgain => {
                Reason::Outdated
            }
        }
    }
}

#[cfg(any(test, feature = "fixtures"))]
impl Wanted {
    /// For a machine with a single file that Seedbed has rendered.
    pub fn of_file(path: &str, content: &str) -> Self {
        let folder = "/etc/kubernetes/pki";
        let file = super::NodeFile::new(path, 0o600, content);
        let machine = MachineSpec::new(vec![file], [], folder);
        Self::new(&machine, folder, &mut BTreeSet::new())
    }
}
