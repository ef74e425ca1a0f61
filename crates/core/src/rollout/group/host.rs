//! What the spec says about changes on the hosts of a group, and which of them a machine gets in which pass.

use std::collections::BTreeSet;

use super::{GroupMachine, MachineGroup, Role};
use crate::crd::{FileReader, MachineConfig, MachineFileSpec, RolloutReboot, RolloutStrategy};
use crate::domain::{Component, ControlPlane, HostPort, is_below};
use crate::machine::host::{HostWork, REBOOT_STEP, WRITE_HOST_FILES};
use crate::machine::{
    KubeletChange, LackingFile, MachinePod, RestartStep, binding, keys, programs,
};
use crate::manifests::CA_CERTIFICATES;
use crate::rollout::{Drain, Edits, PlanStep};

/// Prefixes of the paths of a service's own settings. containerd reads those of registries for each pull.
const SETTINGS: [(&str, Option<FileReader>); 9] = [
    (keys::PATH, Some(FileReader::Kubelet)),
    (binding::PATH, Some(FileReader::Kubelet)),
    (programs::PATH, Some(FileReader::Containerd)),
    ("/etc/containerd/certs.d/", None),
    ("/etc/containerd/", Some(FileReader::Containerd)),
    (
        "/etc/systemd/system/containerd.service",
        Some(FileReader::Containerd),
    ),
    (
        "/etc/systemd/system/kubelet.service",
        Some(FileReader::Kubelet),
    ),
    ("/etc/default/kubelet", Some(FileReader::Kubelet)),
    ("/etc/sysconfig/kubelet", Some(FileReader::Kubelet)),
];

/// The parts of a spec that say what happens on hosts.
#[derive(Default)]
pub struct Hosts<'a> {
    files: &'a [MachineFileSpec],
    /// `None` unless machines change in place.
    pub reboot: Option<&'a RolloutReboot>,
    /// Where each machine is to look for its cluster, because clients are to move there.
    pub trials: Vec<HostPort>,
    /// The steps of the keys in the seed. A machine that is ahead of them is left alone.
    pub keys: Option<keys::Steps>,
    /// The static pods of each machine, and the host paths that they mount.
    pods: Vec<MachinePod>,
    mounts: Vec<(String, FileReader)>,
    /// Each kubelet talks only to the API server of its own machine.
    has_local_kubelets: bool,
}

/// What one change brings a machine.
#[derive(Default)]
pub struct Visit<'a> {
    /// Files of static pods, and those of the kubelet.
    pub of_pods: &'a [LackingFile],
    pub of_kubelet: &'a [LackingFile],
    pub kubelet: Option<KubeletChange>,
    pub work: HostWork,
}

impl Hosts<'_> {
    pub(super) fn of_control_plane(spec: &ControlPlane) -> Self {
        let stacked = spec.etcd.stacked().map(|_| &*spec.certificates_dir);
        let mut hosts = stacked.map(Self::of_etcd).unwrap_or_default();
        hosts.pods.extend(&MachinePod::ALL[1..]);
        hosts.has_local_kubelets = spec.has_local_kubelets();
        let machines = spec.machines.iter();
        let of_cas = machines.flat_map(|machine| &machine.ca_directories);
        let of_cas = of_cas.map(String::as_str);
        let shared: BTreeSet<&str> = of_cas
            .chain([CA_CERTIFICATES, &spec.certificates_dir])
            .collect();
        let mut mount = |reader, component: &Component, folders: &BTreeSet<&str>| {
            let volumes = component.extra_volumes.iter();
            let volumes = volumes.map(|volume| volume.host_path.as_str());
            let paths = volumes.chain(folders.iter().copied());
            let paths = paths.map(|path| (path.trim_end_matches('/').to_owned(), reader));
            hosts.mounts.extend(paths);
        };
        let (api_server, manager) = (&spec.api_server.component, &spec.controller_manager);
        mount(FileReader::KubeApiserver, api_server, &shared);
        mount(FileReader::KubeControllerManager, manager, &shared);
        mount(FileReader::KubeScheduler, &spec.scheduler, &BTreeSet::new());
        hosts
    }

    pub(super) fn of_etcd(certificates_dir: &str) -> Self {
        Self {
            pods: vec![MachinePod::Etcd],
            mounts: vec![(format!("{certificates_dir}/etcd"), FileReader::Etcd)],
            ..Self::default()
        }
    }

    /// Whether the spec has this file, and leaves its mode to Seedbed.
    pub(super) fn has_default_mode(&self, path: &str) -> bool {
        let mut files = self.files.iter();
        files.any(|file| file.path == path && file.permissions.is_none())
    }

    /// What restarts when this host file changes.
    fn readers(&self, path: &str) -> Vec<FileReader> {
        let file = self.files.iter().find(|file| file.path == path);
        if let Some(named) = file.and_then(|file| file.restart.clone()) {
            return named;
        }
        let service = SETTINGS.iter().find(|(start, _)| path.starts_with(start));
        let mounts = self.mounts.iter();
        let mounts = mounts.filter(|(mounted, _)| is_below(path, mounted));
        let pods = mounts.map(|(_, reader)| *reader);
        let service = service.and_then(|(_, reader)| *reader);
        pods.chain(service).collect()
    }
}

impl Visit<'_> {
    /// Whether it takes `POST /v1/host-changes`, which agents of earlier releases lack.
    pub fn is_on_host(&self) -> bool {
        let has_both = self.kubelet.is_some() && !self.of_pods.is_empty();
        has_both || self.work.has_files() || self.work.reboots
    }

    /// All files, except those of the host.
    pub fn files(&self) -> Vec<LackingFile> {
        [self.of_pods, self.of_kubelet].concat()
    }
}

impl<'a> MachineGroup<'a> {
    /// Adds `spec.machineConfig` and `spec.rollout.reboot`.
    pub fn with_hosts(
        mut self,
        config: Option<&'a MachineConfig>,
        reboot: Option<&'a RolloutReboot>,
    ) -> Self {
        let files = config.and_then(|config| config.files.as_deref());
        self.hosts.files = files.unwrap_or_default();
        self.hosts.reboot = reboot.filter(|_| self.rollout.strategy == RolloutStrategy::InPlace);
        self
    }

    /// What a machine gets in the pass for static pods, and in that for kubelets.
    ///
    /// Host files come with the static pods, whose new arguments may name them. Reboots come with the kubelet, after a drain.
    /// A kubelet of another minor release restarts all pods, so it brings everything at once, unless it might meet an older API
    /// server. Workers have one pass only.
    pub fn visits<'m>(&self, machine: &GroupMachine<'m>) -> [Visit<'m>; 2] {
        let Some(account) = machine.account() else {
            return Default::default();
        };
        let mut work = account.host_work();
        let readers = work.paths().flat_map(|path| self.hosts.readers(path));
        work.readers = readers.collect();
        let reboots = std::mem::take(&mut work.reboots);
        let mut first = Visit {
            of_pods: &account.restarting,
            work,
            ..Visit::default()
        };
        let kubelet = self.kubelet_change(machine);
        // A machine that is down gets its static pods first: they may repair it, and need no drain. But its API server must not
        // go back without the kubelet.
        let goes_back = kubelet.iter().any(|kubelet| kubelet.to < kubelet.from);
        let is_at_once = self.hosts.has_local_kubelets
            && kubelet.as_ref().is_some_and(KubeletChange::is_minor)
            && (machine.is_ready() || account.is_restarting() || goes_back)
            && !account.has_earlier_agent();
        let mut second = match self.role == Role::Worker || is_at_once {
            true => std::mem::take(&mut first),
            false => Visit::default(),
        };
        second.of_kubelet = &account.of_kubelet;
        second.kubelet = kubelet;
        second.work.reboots = reboots;
        [first, second]
    }

    /// The steps of a visit on the host, as a plan stores them.
    pub(super) fn host_steps(&self, visit: &Visit<'_>) -> Vec<String> {
        let (work, pods) = (&visit.work, &self.hosts.pods);
        let files: Vec<&str> = visit.of_pods.iter().map(|file| &*file.path).collect();
        let steps = work.steps(&files, |_| false, visit.kubelet.as_ref(), pods);
        // The step that restarts all static pods says enough.
        let all = RestartStep::Kubelet { ends_pods: true };
        let is_said = |step: &RestartStep| {
            steps.contains(&all)
                && matches!(step, RestartStep::Restart(pod) if *pod != MachinePod::ApiServer)
        };
        let mut told = Vec::new();
        for step in steps.iter().filter(|step| !is_said(step)) {
            if *step == WRITE_HOST_FILES {
                told.extend(PlanStep::of_host_files(work));
            } else if *step == REBOOT_STEP {
                told.push(PlanStep::Reboot);
            } else {
                told.push(PlanStep::Agent(step.clone()));
            }
        }
        let edits = Edits::of(&visit.files()).map(|edits| edits.step);
        edits.into_iter().chain(PlanStep::write(told)).collect()
    }

    /// What happens to a machine's Node before the second visit.
    pub(super) fn drain(&self, machine: &GroupMachine<'_>, visit: &Visit<'_>) -> Option<Drain> {
        let (wanted, repels_pods) = (self.rollout.drain, machine.repels_pods);
        machine.node?;
        if visit.work.reboots {
            return Drain::before_reboot(wanted, repels_pods);
        }
        Drain::before(visit.kubelet.as_ref()?, wanted, repels_pods)
    }
}
