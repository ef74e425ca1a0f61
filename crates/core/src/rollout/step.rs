//! The steps of a machine in a plan. A status stores them as text, which is part of the hash that people approve. Only this
//! file writes and reads that text.

use std::fmt;

use super::drain::Drain;
use crate::crd::{FileReader, RolloutClass};
use crate::domain::{KubeVersion, untrusted};
use crate::machine::host::HostWork;
use crate::machine::{Impact, MachinePod, RestartStep};

/// A step of a machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PlanStep {
    /// Cordon its Node, and perhaps evict the pods.
    Drain(Drain),
    /// Overwrite these files, which somebody has edited.
    Overwrite(Vec<String>),
    /// A step of its agent.
    Agent(RestartStep),
    /// Boot it from new user data.
    Reimage,
    /// Remove these host files.
    Remove(Vec<String>),
    /// Restart containerd, whose containers keep running.
    Containerd,
    /// Reboot it.
    Reboot,
}

/// Most characters of the paths that a step names. The status has room for 1,024.
const PATHS: usize = 900;

impl PlanStep {
    /// The steps that change the host files of this `work`.
    pub(super) fn of_host_files(work: &HostWork) -> impl Iterator<Item = Self> {
        let named = |paths: &[String]| {
            let named = untrusted(&paths.join(", "), PATHS);
            (!paths.is_empty()).then(|| named.split(", ").map(str::to_owned).collect())
        };
        let written = named(&work.written).map(RestartStep::Write);
        let restarts = work.readers.contains(&FileReader::Containerd);
        let steps = [
            written.map(Self::Agent),
            named(&work.removed).map(Self::Remove),
            restarts.then_some(Self::Containerd),
        ];
        steps.into_iter().flatten()
    }

    /// The steps of a stored plan. Leaves out those of a later release, which this one does not know.
    pub fn read<'a>(stored: impl IntoIterator<Item = &'a String>) -> impl Iterator<Item = Self> {
        stored.into_iter().filter_map(|text| Self::parse(text))
    }

    /// The steps as a plan stores them.
    pub fn write(steps: impl IntoIterator<Item = Self>) -> Vec<String> {
        steps.into_iter().map(|step| step.to_string()).collect()
    }

    fn parse(text: &str) -> Option<Self> {
        let (_, rest) = text.split_once(' ').unwrap_or_default();
        let paths = || rest.split(", ").map(str::to_owned).collect();
        let version = text.rsplit(' ').next()?.parse::<KubeVersion>().ok();
        let agent = [
            RestartStep::restarting(text),
            version.map(RestartStep::Fetch),
            version.map(RestartStep::Installed),
            Some(RestartStep::Write(paths())),
            Some(RestartStep::Pause),
        ];
        let others = [
            Self::Drain(Drain::Cordon),
            Self::Drain(Drain::Evict),
            Self::Overwrite(paths()),
            Self::Reimage,
            Self::Remove(paths()),
            Self::Containerd,
            Self::Reboot,
        ];
        // Comparing with what each candidate writes keeps the words in one place.
        let mut candidates = agent.into_iter().flatten().map(Self::Agent).chain(others);
        candidates.find(|step| step.to_string() == text)
    }

    /// What the step interrupts. `None`: nothing.
    pub fn class(&self) -> Option<RolloutClass> {
        let step = match self {
            Self::Drain(_) | Self::Overwrite(_) | Self::Remove(_) => return None,
            Self::Containerd => return Some(RolloutClass::Kubelet),
            Self::Reboot => return Some(RolloutClass::AllPods),
            Self::Reimage => return Some(RolloutClass::Machine),
            Self::Agent(step) => step,
        };
        match step {
            RestartStep::Write(_)
            | RestartStep::Pause
            | RestartStep::Fetch(_)
            | RestartStep::Installed(_) => None,
            RestartStep::Kubelet { ends_pods: false } => Some(RolloutClass::Kubelet),
            RestartStep::Kubelet { ends_pods: true } => Some(RolloutClass::AllPods),
            RestartStep::Stop(MachinePod::Etcd) | RestartStep::Restart(MachinePod::Etcd) => {
                Some(RolloutClass::Etcd)
            }
            RestartStep::Stop(_) | RestartStep::Restart(_) => Some(RolloutClass::StaticPods),
        }
    }

    /// The static pod that the step stops or restarts.
    pub fn pod(&self) -> Option<MachinePod> {
        match self {
            Self::Agent(RestartStep::Stop(pod) | RestartStep::Restart(pod)) => Some(*pod),
            _ => None,
        }
    }

    /// The version of the kubelet that the step brings.
    pub fn kubelet(&self) -> Option<KubeVersion> {
        match self {
            Self::Agent(RestartStep::Fetch(to) | RestartStep::Installed(to)) => Some(*to),
            _ => None,
        }
    }
}

impl fmt::Display for PlanStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Drain(drain) => drain.fmt(f),
            Self::Overwrite(paths) => write!(f, "overwrite {}", paths.join(", ")),
            Self::Agent(step) => step.fmt(f),
            Self::Reimage => Impact::Machine.fmt(f),
            Self::Remove(paths) => write!(f, "remove {}", paths.join(", ")),
            Self::Containerd => f.write_str("restart containerd"),
            Self::Reboot => f.write_str("reboot"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// These texts are in stored plans and in their hashes.
    #[test]
    fn stored_steps_are_read_and_written_as_they_are() {
        let version = "v1.37.1".parse().unwrap();
        let paths = || vec!["/a".to_owned(), "/b c".to_owned()];
        let agent = PlanStep::Agent;
        for (text, step) in [
            ("cordon", PlanStep::Drain(Drain::Cordon)),
            ("drain", PlanStep::Drain(Drain::Evict)),
            ("overwrite /a, /b c", PlanStep::Overwrite(paths())),
            ("boot from new user data", PlanStep::Reimage),
            ("write /a, /b c", agent(RestartStep::Write(paths()))),
            ("stop etcd", agent(RestartStep::Stop(MachinePod::Etcd))),
            ("pause", agent(RestartStep::Pause)),
            (
                "restart kube-apiserver",
                agent(RestartStep::Restart(MachinePod::ApiServer)),
            ),
            ("fetch kubelet v1.37.1", agent(RestartStep::Fetch(version))),
            (
                "use installed kubelet v1.37.1",
                agent(RestartStep::Installed(version)),
            ),
            (
                "restart kubelet and all static pods",
                agent(RestartStep::Kubelet { ends_pods: true }),
            ),
        ] {
            assert_eq!(step.to_string(), text);
            assert_eq!(PlanStep::parse(text), Some(step));
        }
        assert_eq!(PlanStep::parse("defragment etcd"), None);
    }
}
