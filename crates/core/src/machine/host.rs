//! Changes that the agent's process on the host makes: host files with the restarts of what reads them, reboots, and static pods
//! together with the kubelet.
//!
//! Host files are the user's files and those of `osPreparation`. They may be anywhere, and the agent's pod sees few folders.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::deviation::is_same;
use super::notes::{COMMANDS, host_file, note_path, unedited};
use super::programs::{self, Program};
use super::steps::steps_with_readers;
use super::{
    Account, Change, DeviationKind, FileContent, Impact, KUBELET_FILES, KubeletChange, MachinePod,
    MachineReport, MachineSpec, ReportedFile, RestartStep, Wanted, binding, json, keys,
};
use crate::crd::{FileReader, RolloutReboot};
use crate::domain::KubeVersion;

/// Deviations without a file, which say that a reboot is due, and that the agent knows no host changes.
const REBOOT: &str = "/etc/seedbed/notes/reboot";
const EARLIER_AGENT: &str = "/etc/seedbed/notes/earlier-agent";
/// Others of that kind: for a kubelet that is down, for each [`Reach`], and for each program that a package owns.
const KUBELET_DOWN: &str = "/etc/seedbed/notes/kubelet-down";
const REACH: &str = "/etc/seedbed/notes/reach";
const PACKAGED: &str = "/etc/seedbed/notes/packaged";

/// The step that writes the host files and restarts their services. No other step writes nothing.
pub const WRITE_HOST_FILES: RestartStep = RestartStep::Write(Vec::new());

/// The step that reboots: the API server is away meanwhile, as in any other pause.
pub const REBOOT_STEP: RestartStep = RestartStep::Pause;

/// The field `host` of a report. Agents of earlier releases have none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct HostReport {
    /// When the machine booted, by its own clock. `None`: nobody has asked, or systemd has yet to answer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub booted: Option<Timestamp>,
    /// `/run/reboot-required` exists.
    pub reboot_required: bool,
    /// Release in the manifest of its API server, whether or not that runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub api_server_version: Option<KubeVersion>,
    /// The worst of what it has found at the addresses in the query `reach`. `None`: nobody has asked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reach: Option<Reach>,
    /// The kubelet does not listen, or says that it is not healthy, although no change restarts it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub kubelet_down: bool,
    /// Its kernel forwards no packets of this family.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub ipv4_forwarding_off: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub ipv6_forwarding_off: bool,
    /// The programs that its last upgrade has left alone.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub packaged: BTreeSet<Program>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub keys: keys::Steps,
}

/// What a machine finds at an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Reach {
    /// An API server of its cluster, with that host in its certificate.
    Reached,
    /// Nothing that accepts a connection.
    Silent,
    /// Something else.
    Foreign,
}

impl Reach {
    /// What is wrong, for people.
    pub fn fault(self) -> Option<&'static str> {
        match self {
            Self::Reached => None,
            Self::Silent => Some("gets no connection"),
            Self::Foreign => Some("finds no certificate of this cluster"),
        }
    }

    fn mark(self) -> String {
        format!("{REACH}/{self:?}")
    }
}

/// The release in the tag of an API server's image.
pub fn api_server_version(manifest: &[u8]) -> Option<KubeVersion> {
    let image = super::main_image(manifest)?;
    KubeVersion::reported(image.split('@').next()?.rsplit(':').next()?)
}

/// What happens on the host, besides the files of a [`Change`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct HostWork {
    /// Paths of the host files to write, and of those to remove.
    pub written: Vec<String>,
    pub removed: Vec<String>,
    /// What restarts for them.
    pub readers: BTreeSet<FileReader>,
    pub reboots: bool,
    /// The agent acts on a new [`binding`] or new [`keys`], and on new [`programs`]. One of an earlier release would only write the files, and
    /// refuses these fields.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rebinds: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub installs: bool,
}

/// The new version of a host file.
#[derive(Clone, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct HostFile {
    /// What the agent notes once the machine has it, including its mode.
    pub note: ReportedFile,
    /// `user:group`.
    pub owner: String,
    pub content: FileContent,
}

/// The body of `POST /v1/host-changes`. No `Debug`: files may be keys.
#[derive(Clone, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct HostChange {
    /// The files of static pods and of the kubelet.
    pub change: Change,
    pub work: HostWork,
    /// By the paths in [`HostWork::written`].
    pub files: BTreeMap<String, HostFile>,
}

impl HostChange {
    /// Takes the contents from `spec`. `None`: a file there is not the `wanted` one, which the plan has. A Secret that it
    /// comes from may have changed a moment ago.
    pub fn new(
        change: Change,
        work: HostWork,
        spec: &MachineSpec,
        wanted: &Wanted,
    ) -> Option<Self> {
        let file = |path: &String| {
            let file = spec.files.iter().find(|file| file.path == *path)?;
            let note = file.note();
            wanted
                .files
                .iter()
                .find(|one| one.path == note.path && is_same(&note, one))?;
            let new = HostFile {
                note,
                owner: file.owner.clone(),
                content: file.content.clone(),
            };
            Some((path.clone(), new))
        };
        let files = work.written.iter().map(file).collect::<Option<_>>()?;
        Some(Self {
            change,
            work,
            files,
        })
    }

    /// # Errors
    /// A message without any content.
    pub fn from_json(text: &[u8]) -> Result<Self, String> {
        json::read(text)
    }

    /// The files of static pods and those of the kubelet, each as a change that an agent can check. Its edits are overwritten
    /// in both, so that none holds the other.
    pub fn halves(&self) -> [Change; 2] {
        let (mut of_pods, mut of_kubelet) = (self.change.clone(), self.change.clone());
        of_pods.kubelet = None;
        let is_of_kubelet = |path: &String| KUBELET_FILES.contains(&path.as_str());
        of_pods.files.retain(|path, _| !is_of_kubelet(path));
        of_kubelet.files.retain(|path, _| is_of_kubelet(path));
        [of_pods, of_kubelet]
    }
}

/// `None`: the reader is a service.
fn pod_of(reader: FileReader) -> Option<MachinePod> {
    Some(match reader {
        FileReader::Etcd => MachinePod::Etcd,
        FileReader::KubeApiserver => MachinePod::ApiServer,
        FileReader::KubeControllerManager => MachinePod::ControllerManager,
        FileReader::KubeScheduler => MachinePod::Scheduler,
        FileReader::Kubelet | FileReader::Containerd => return None,
    })
}

impl HostWork {
    /// Whether any host file changes.
    pub fn has_files(&self) -> bool {
        !self.written.is_empty() || !self.removed.is_empty()
    }

    /// The paths of all host files that change.
    pub fn paths(&self) -> impl Iterator<Item = &String> {
        self.written.iter().chain(&self.removed)
    }

    /// All steps of a change that also replaces these `files` of static pods, and restarts the `kubelet`. `pods` are those
    /// that the machine has. For `is_same` see [`needed_steps`](super::needed_steps).
    pub fn steps(
        &self,
        files: &[&str],
        is_same: impl Fn(&str) -> bool,
        kubelet: Option<&KubeletChange>,
        pods: &[MachinePod],
    ) -> Vec<RestartStep> {
        let has_api_server = pods.contains(&MachinePod::ApiServer);
        let api_server = |step: fn(MachinePod) -> RestartStep| {
            has_api_server.then(|| step(MachinePod::ApiServer))
        };
        let program = kubelet.iter().flat_map(|kubelet| kubelet.steps(false));
        let mut steps: Vec<_> = program.filter(RestartStep::readies_kubelet).collect();
        steps.extend(self.has_files().then_some(WRITE_HOST_FILES));
        if kubelet.is_some_and(KubeletChange::is_minor) {
            // All pods end with the kubelet, and start with their new files.
            steps.extend(api_server(RestartStep::Stop));
            steps.push(RestartStep::Kubelet { ends_pods: true });
            steps.extend(self.reboots.then_some(REBOOT_STEP));
            steps.extend(pods.iter().copied().map(RestartStep::Restart));
            return steps;
        }
        let readers = self.readers.iter().copied().filter_map(pod_of);
        let readers: Vec<MachinePod> = readers.filter(|pod| pods.contains(pod)).collect();
        let files = files.iter().copied();
        steps.extend(steps_with_readers(files, is_same, &readers, has_api_server));
        stop_controllers_first(&mut steps);
        if kubelet.is_some() || self.readers.contains(&FileReader::Kubelet) {
            steps.push(RestartStep::Kubelet { ends_pods: false });
        }
        if self.reboots {
            steps.extend(api_server(RestartStep::Stop));
            steps.push(REBOOT_STEP);
            steps.extend(api_server(RestartStep::Restart));
        }
        steps
    }
}

/// Where the API server restarts too, stops the controller manager and the scheduler before it: they cannot work without it.
/// Both then start together, and at once. A kubelet lets a new pod wait for 10 to 15 s if the old one still has its name.
fn stop_controllers_first(steps: &mut Vec<RestartStep>) {
    if !steps.contains(&RestartStep::Restart(MachinePod::ApiServer)) {
        return;
    }
    let is_write =
        |step: &&RestartStep| matches!(step, RestartStep::Write(_)) || step.readies_kubelet();
    let first = steps.iter().take_while(is_write).count();
    for pod in [MachinePod::Scheduler, MachinePod::ControllerManager] {
        if steps.contains(&RestartStep::Restart(pod)) {
            steps.retain(|step| *step != RestartStep::Stop(pod));
            steps.insert(first, RestartStep::Stop(pod));
        }
    }
}

impl HostReport {
    /// Reads it from the response of an agent. `None`: the agent knows no host changes.
    pub fn from_json(text: &str) -> Option<Self> {
        #[derive(Deserialize)]
        struct Report {
            host: HostReport,
        }
        let report = serde_json::from_str::<Report>(text);
        report.ok().map(|report| report.host)
    }
}

/// Whether a machine has to reboot. One whose agent cannot tell when it booted has to, which then says why it does not.
fn is_reboot_due(
    reboot: &RolloutReboot,
    host: Option<&HostReport>,
    clock: Option<Timestamp>,
    now: Timestamp,
) -> bool {
    let after = reboot.after.as_deref();
    let after = after.and_then(|after| after.parse::<Timestamp>().ok());
    // Before that time, a machine would reboot again and again.
    let after = after.filter(|after| *after <= now);
    let Some(host) = host else {
        return after.is_some();
    };
    // By the uptime, because the clocks of machine and operator differ.
    let uptime = host.booted.zip(clock);
    let uptime = uptime.map(|(booted, clock)| clock.duration_since(booted));
    let is_older = |(uptime, after)| uptime > now.duration_since(after);
    uptime.zip(after).is_some_and(is_older)
        || (host.reboot_required && reboot.when_required == Some(true))
}

impl Wanted {
    /// Adds to the comparison with a `report` what follows from its field `host`, and from `spec.rollout.reboot`.
    #[doc(hidden)]
    pub fn compare_host(
        &self,
        account: &mut Account,
        (report, host): (&MachineReport, Option<HostReport>),
        reboot: Option<&RolloutReboot>,
        now: Timestamp,
    ) {
        let mark = |path: &str| unedited(path, DeviationKind::Missing, Impact::Nothing);
        let host = host.as_ref();
        match host {
            Some(host) => {
                account.deviations.extend(self.unconfirmed(report));
                let packaged = host.packaged.iter().copied().map(packaged_mark);
                let marks = packaged.chain(host.reach.map(Reach::mark));
                account.deviations.extend(marks.map(|path| mark(&path)));
                account
                    .deviations
                    .extend(host.kubelet_down.then(|| mark(KUBELET_DOWN)));
            }
            None => account.deviations.push(mark(EARLIER_AGENT)),
        }
        if reboot.is_some_and(|reboot| is_reboot_due(reboot, host, report.clock, now)) {
            account.expect_reboot();
        }
    }
}

fn packaged_mark(program: Program) -> String {
    format!("{PACKAGED}/{}", program.field())
}

#[doc(hidden)]
impl Account {
    fn has_mark(&self, path: &str) -> bool {
        self.deviations.iter().any(|file| file.path == path)
    }

    pub fn is_kubelet_down(&self) -> bool {
        self.has_mark(KUBELET_DOWN)
    }

    /// What its agent has found at an endpoint on trial. `None`: it has not tried.
    pub fn reach(&self) -> Option<Reach> {
        let mut all = [Reach::Reached, Reach::Silent, Reach::Foreign].into_iter();
        all.find(|reach| self.has_mark(&reach.mark()))
    }

    /// Whether the machine has reloaded everything, and its kubelet has restarted for the present binding and keys.
    pub fn has_followed(&self) -> bool {
        let is_due = |path| self.has_mark(&note_path(path)) || self.has_mark(path);
        let is_bound = !is_due(binding::PATH) && !is_due(keys::PATH);
        is_bound && self.lacking.is_empty() && self.has_reloaded() && !self.is_restarting()
    }

    /// Names the programs that an upgrade has left alone.
    pub fn packaged(&self) -> Option<String> {
        let owned = Program::ALL.into_iter();
        let owned = owned.filter(|program| self.has_mark(&packaged_mark(*program)));
        let names = owned.map(Program::field).collect::<Vec<_>>().join(", ");
        (!names.is_empty()).then(|| format!("left alone, because Seedbed has not installed it: {names}; upgrade it with its package"))
    }

    /// Notes that a reboot is due.
    pub fn expect_reboot(&mut self) {
        let mark = unedited(REBOOT, DeviationKind::Missing, Impact::Nothing);
        self.deviations.push(mark);
    }

    /// Whether its agent is of a release without host changes.
    pub fn has_earlier_agent(&self) -> bool {
        self.has_mark(EARLIER_AGENT)
    }

    /// Whether the machine has booted with other commands than it should have.
    pub fn lacks_commands(&self) -> bool {
        let mut files = self.deviations.iter();
        files.any(|file| file.path == COMMANDS && file.impact == Impact::Machine)
    }

    /// What is due on the host, without the readers of the files.
    pub fn host_work(&self) -> HostWork {
        let paths = |kind| {
            let files = self.deviations.iter().filter(|file| file.kind == kind);
            let paths = files.filter_map(|file| host_file(&file.path));
            paths.map(str::to_owned).collect()
        };
        let written: Vec<String> = paths(DeviationKind::Changed);
        HostWork {
            rebinds: written
                .iter()
                .any(|path| path == binding::PATH || path == keys::PATH),
            installs: written.iter().any(|path| path == programs::PATH),
            written,
            removed: paths(DeviationKind::Foreign),
            readers: BTreeSet::new(),
            reboots: self.has_mark(REBOOT),
        }
    }
}

#[cfg(test)]
mod tests;
