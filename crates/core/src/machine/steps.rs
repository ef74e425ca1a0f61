//! How an agent replaces files that static pods or the kubelet read at start. `seedbed plan` shows the same steps.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::MachinePod;
use crate::domain::KubeVersion;

/// How long [`RestartStep::Pause`] lasts. Another operator may have to take over meanwhile.
pub const API_SERVER_PAUSE: Duration = Duration::from_secs(90);

/// A step of such a change. It is idempotent.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum RestartStep {
    /// Replace files. Their readers keep running with the old versions.
    Write(Vec<String>),
    /// Remove the manifest of a pod, and wait until the pod has ended.
    Stop(MachinePod),
    /// Leave a pod that has ended away for a while.
    Pause,
    /// Put the manifest of a pod in place, new or old, and wait until the pod answers.
    Restart(MachinePod),
    /// Fetch the kubelet of this release, and stage it beside the present one.
    Fetch(KubeVersion),
    /// Check that the installed kubelet is of this release.
    Installed(KubeVersion),
    /// Restart the kubelet with its new files and program, if there are any, and wait until it is healthy.
    Kubelet {
        /// All static pods end while it is stopped.
        ends_pods: bool,
    },
}

impl RestartStep {
    /// Finds a step that restarts something by its text in a plan. `None`: the step restarts nothing.
    pub fn restarting(words: &str) -> Option<Self> {
        let pods = MachinePod::ALL.into_iter();
        let pods = pods.flat_map(|pod| [Self::Stop(pod), Self::Restart(pod)]);
        let kubelets = [false, true].map(|ends_pods| Self::Kubelet { ends_pods });
        let mut steps = pods.chain(kubelets);
        steps.find(|step| step.to_string() == words)
    }

    /// Whether the step only prepares the kubelet's next program, and changes nothing that runs.
    pub fn readies_kubelet(&self) -> bool {
        matches!(self, Self::Fetch(_) | Self::Installed(_))
    }
}

impl fmt::Display for RestartStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Write(paths) => write!(f, "write {}", paths.join(", ")),
            Self::Stop(pod) => write!(f, "stop {}", pod.name()),
            Self::Pause => f.write_str("pause"),
            Self::Restart(pod) => write!(f, "restart {}", pod.name()),
            Self::Fetch(version) => write!(f, "fetch kubelet {version}"),
            Self::Installed(version) => write!(f, "use installed kubelet {version}"),
            Self::Kubelet { ends_pods: false } => f.write_str("restart kubelet"),
            Self::Kubelet { ends_pods: true } => f.write_str("restart kubelet and all static pods"),
        }
    }
}

/// The steps that replace these files, except those that several pods read. Etcd's own machines have no API server.
pub fn restart_steps<'a>(
    paths: impl IntoIterator<Item = &'a str>,
    has_api_server: bool,
) -> Vec<RestartStep> {
    let paths = paths.into_iter();
    steps_of_pods(
        paths.filter(|path| MachinePod::reading(path).is_some()),
        &[],
        has_api_server,
    )
}

/// The same if these `readers` restart, too, whatever their manifests say.
fn steps_of_pods<'a>(
    paths: impl IntoIterator<Item = &'a str>,
    readers: &[MachinePod],
    has_api_server: bool,
) -> Vec<RestartStep> {
    let mut written = Vec::new();
    // Whether a pod has a new manifest. The kubelet restarts it for nothing else.
    let mut pods: BTreeMap<MachinePod, bool> = readers.iter().map(|pod| (*pod, false)).collect();
    for path in paths {
        let readers = MachinePod::readers(path);
        if !readers.is_empty() && readers.iter().all(|pod| pod.manifest() != path) {
            written.push(path.to_owned());
        }
        for pod in readers {
            *pods.entry(pod).or_default() |= pod.manifest() == path;
        }
    }
    let mut steps = Vec::new();
    if !written.is_empty() {
        steps.push(RestartStep::Write(written));
    }
    // Without its etcd, an API server lets every request wait for a minute, and answers none.
    if has_api_server && pods.contains_key(&MachinePod::Etcd) {
        steps.push(RestartStep::Stop(MachinePod::ApiServer));
        pods.insert(MachinePod::ApiServer, true);
    }
    for (pod, is_new) in pods {
        // Only its guard takes the manifest of etcd away. The agent ends its process instead.
        if !is_new && pod != MachinePod::Etcd {
            steps.push(RestartStep::Stop(pod));
        }
        steps.push(RestartStep::Restart(pod));
    }
    steps
}

/// As [`restart_steps`], for an agent that has both versions of the files. Those that say the same (`is_same`) are only
/// written: a kubelet would not even restart a pod that has to read another new file.
pub fn needed_steps<'a>(
    paths: impl IntoIterator<Item = &'a str>,
    is_same: impl Fn(&str) -> bool,
    has_api_server: bool,
) -> Vec<RestartStep> {
    let paths = paths.into_iter();
    let paths = paths.filter(|path| is_same(path) || MachinePod::reading(path).is_some());
    steps_with_readers(paths, &is_same, &[], has_api_server)
}

/// The same if these `readers` of host files restart, too.
pub(super) fn steps_with_readers<'a>(
    paths: impl IntoIterator<Item = &'a str>,
    is_same: impl Fn(&str) -> bool,
    readers: &[MachinePod],
    has_api_server: bool,
) -> Vec<RestartStep> {
    let (same, new): (Vec<&str>, Vec<&str>) = paths.into_iter().partition(|path| is_same(path));
    let mut steps = steps_of_pods(new, readers, has_api_server);
    // A pod that restarts anyway gets its manifest then.
    let restarts = |path: &str| {
        let mut steps = steps.iter();
        steps.any(|step| matches!(step, RestartStep::Restart(pod) if pod.manifest() == path))
    };
    let written = same.into_iter().filter(|path| !restarts(path));
    let written: Vec<String> = written.map(str::to_owned).collect();
    if !written.is_empty() {
        steps.insert(0, RestartStep::Write(written));
    }
    steps
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILES: [&str; 9] = [
        "/etc/kubernetes/controller-manager.conf",
        "/etc/kubernetes/kube-apiserver/admission.yaml",
        "/etc/kubernetes/kube-apiserver/audit-policy.yaml",
        "/etc/kubernetes/manifests/etcd.yaml",
        "/etc/kubernetes/manifests/kube-apiserver.yaml",
        "/etc/kubernetes/manifests/kube-controller-manager.yaml",
        "/etc/kubernetes/manifests/kube-scheduler.yaml",
        "/etc/kubernetes/pki/apiserver.crt",
        "/etc/kubernetes/scheduler.conf",
    ];

    fn told(paths: &[&str]) -> Vec<String> {
        let steps = restart_steps(paths.iter().copied(), true);
        steps.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn only_what_reads_a_new_file_restarts() {
        let [kubeconfig, _, policy, etcd, api_server, manager, ..] = FILES;
        let cases: [(&[&str], &[&str]); 7] = [
            (&[], &[]),
            (&["/etc/kubernetes/pki/sa.key"], &[]),
            (&[api_server], &["restart kube-apiserver"]),
            (
                &[etcd],
                &[
                    "stop kube-apiserver",
                    "restart etcd",
                    "restart kube-apiserver",
                ],
            ),
            // Its manifest stays the same, so the kubelet would not restart it.
            (
                &[kubeconfig],
                &[
                    "write /etc/kubernetes/controller-manager.conf",
                    "stop kube-controller-manager",
                    "restart kube-controller-manager",
                ],
            ),
            (
                &[kubeconfig, manager],
                &[
                    "write /etc/kubernetes/controller-manager.conf",
                    "restart kube-controller-manager",
                ],
            ),
            (
                &[policy, etcd],
                &[
                    "write /etc/kubernetes/kube-apiserver/audit-policy.yaml",
                    "stop kube-apiserver",
                    "restart etcd",
                    "restart kube-apiserver",
                ],
            ),
        ];
        for (paths, steps) in cases {
            assert_eq!(told(paths), steps, "{paths:?}");
        }
    }

    #[test]
    fn where_only_etcd_runs_nothing_else_restarts() {
        let steps = restart_steps([FILES[3], FILES[7]], false);
        assert_eq!(steps, [RestartStep::Restart(MachinePod::Etcd)]);
    }

    /// For every set of files.
    #[test]
    fn whatever_changes_nothing_is_left_out_and_all_pods_run_at_the_end() {
        for set in 0_u32..1 << FILES.len() {
            let chosen = FILES.iter().enumerate();
            let chosen = chosen.filter(|(index, _)| set & (1 << index) != 0);
            let paths: Vec<&str> = chosen.map(|(_, path)| *path).collect();
            let (mut stopped, mut written) = (Vec::new(), Vec::new());
            let mut restarted: Vec<MachinePod> = Vec::new();
            for step in restart_steps(paths.iter().copied(), true) {
                match step {
                    RestartStep::Write(files) => written.extend(files),
                    RestartStep::Stop(pod) => stopped.push(pod),
                    RestartStep::Restart(pod) => {
                        assert!(restarted.iter().all(|before| *before < pod), "{paths:?}");
                        let serves = !stopped.contains(&MachinePod::ApiServer);
                        assert!(pod != MachinePod::Etcd || !serves, "{paths:?}");
                        stopped.retain(|other| *other != pod);
                        written.push(pod.manifest());
                        restarted.push(pod);
                    }
                    RestartStep::Pause
                    | RestartStep::Fetch(_)
                    | RestartStep::Installed(_)
                    | RestartStep::Kubelet { .. } => panic!("{paths:?}"),
                }
            }
            assert!(stopped.is_empty(), "{paths:?}: {stopped:?}");
            for path in paths {
                let Some(pod) = MachinePod::reading(path) else {
                    assert!(!written.iter().any(|written| written == path), "{path}");
                    continue;
                };
                assert!(restarted.contains(&pod), "{path}");
                assert!(written.iter().any(|written| written == path), "{path}");
            }
        }
    }
}
