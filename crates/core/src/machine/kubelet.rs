//! The kubelet of a running machine: the files that only the kubelet reads, and the steps of its restart.

use serde::{Deserialize, Serialize};

use super::{MachinePod, RestartStep};
use crate::domain::KubeVersion;

/// The files that an agent can replace for a kubelet, which reads them at start.
pub const KUBELET_FILES: [&str; 5] = [
    "/etc/systemd/system/kubelet.service.d/10-kubeadm.conf",
    KUBELET_DROP_IN,
    KUBELET_CONFIG,
    "/var/lib/kubelet/instance-config.yaml",
    KUBELET_FLAGS,
];

/// Seedbed's drop-in for the kubelet's systemd unit.
pub const KUBELET_DROP_IN: &str = "/etc/systemd/system/kubelet.service.d/20-seedbed.conf";

/// Its `KubeletConfiguration`.
pub const KUBELET_CONFIG: &str = "/var/lib/kubelet/config.yaml";

/// Its arguments, in an `EnvironmentFile` of its systemd unit.
pub const KUBELET_FLAGS: &str = "/var/lib/kubelet/kubeadm-flags.env";

/// The kubeconfig with which a worker's kubelet requests its first certificate.
pub const BOOTSTRAP_KUBECONFIG: &str = "/etc/kubernetes/bootstrap-kubelet.conf";

/// The kubelet's kubeconfig.
pub(crate) const KUBELET_KUBECONFIG: &str = "/etc/kubernetes/kubelet.conf";

/// Name of the file in the certificates directory with the certificate and key of a control plane's `kubelet.conf`. One file,
/// because a kubelet does not start with half of a new pair, and then neither does the agent.
pub const KUBELET_CLIENT: &str = "kubelet-client.pem";

/// The kubelet's present client certificate, with its key.
pub const KUBELET_CERTIFICATE: &str = "/var/lib/kubelet/pki/kubelet-client-current.pem";

/// The source of kubelets, a `KubeletSource` as JSON. Without this file, the machine keeps the kubelet that it has.
pub const KUBELET_SOURCE: &str = "/etc/seedbed/kubelet.json";

/// From this minor release on, a kubelet starts with cgroup v1 only if `failCgroupV1` is false (KEP-5573).
const CGROUP_V2: u32 = 35;

/// A restart of the kubelet with new files, with another program, or with both.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct KubeletChange {
    /// The release that runs.
    pub from: KubeVersion,
    /// The release that will run.
    pub to: KubeVersion,
    /// Somebody has installed the new release, so no agent fetches it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_installed: bool,
}

impl KubeletChange {
    /// A change of files only. The program stays, so its release does not matter.
    pub fn of_files() -> Self {
        let stays = KubeVersion {
            major: 1,
            minor: 0,
            patch: 0,
        };
        Self {
            from: stays,
            to: stays,
            is_installed: false,
        }
    }

    /// The steps of the restart, in order. Static pods keep running, except with another minor release.
    ///
    /// A kubelet of another minor release knows other fields of a pod. It takes every static pod for a new one, and starts it
    /// beside the old one. So these have to end before. The API server is the first to end, while it still has its etcd.
    /// Workers have none.
    pub fn steps(&self, has_api_server: bool) -> Vec<RestartStep> {
        let Self { from, to, .. } = *self;
        let ends_pods = self.is_minor();
        let program = match self.is_installed {
            true => RestartStep::Installed(to),
            false => RestartStep::Fetch(to),
        };
        let api_server = |step: fn(MachinePod) -> RestartStep| {
            let api_server = (ends_pods && has_api_server).then_some(MachinePod::ApiServer);
            api_server.map(step)
        };
        let steps = [
            (from != to).then_some(program),
            api_server(RestartStep::Stop),
            Some(RestartStep::Kubelet { ends_pods }),
            api_server(RestartStep::Restart),
        ];
        steps.into_iter().flatten().collect()
    }

    /// Whether the minor release changes. The new kubelet then takes all running pods for new ones.
    pub fn is_minor(&self) -> bool {
        let Self { from, to, .. } = *self;
        (from.major, from.minor) != (to.major, to.minor)
    }

    /// Whether the new release needs a setting to accept cgroup v1, and the present one does not.
    pub fn drops_cgroup_v1(&self) -> bool {
        self.from.minor < CGROUP_V2 && self.to.minor >= CGROUP_V2
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn static_pods_run_on_within_a_minor_release() {
        let cases: [(&str, &str, bool, &[&str]); 5] = [
            ("v1.37.1", "v1.37.1", true, &["restart kubelet"]),
            (
                "v1.37.1",
                "v1.37.2",
                true,
                &["fetch kubelet v1.37.2", "restart kubelet"],
            ),
            (
                "v1.36.8",
                "v1.37.1",
                false,
                &[
                    "fetch kubelet v1.37.1",
                    "restart kubelet and all static pods",
                ],
            ),
            (
                "v1.36.8",
                "v1.37.1",
                true,
                &[
                    "fetch kubelet v1.37.1",
                    "stop kube-apiserver",
                    "restart kubelet and all static pods",
                    "restart kube-apiserver",
                ],
            ),
            (
                "v1.37.1",
                "v1.36.8",
                true,
                &[
                    "fetch kubelet v1.36.8",
                    "stop kube-apiserver",
                    "restart kubelet and all static pods",
                    "restart kube-apiserver",
                ],
            ),
        ];
        for (from, to, has_api_server, expected) in cases {
            let [from, to] = [from, to].map(|version| version.parse().unwrap());
            let told = |is_installed: bool| {
                let change = KubeletChange {
                    from,
                    to,
                    is_installed,
                };
                let steps = change.steps(has_api_server);
                let steps: Vec<String> = steps.iter().map(ToString::to_string).collect();
                steps.join(", ")
            };
            let expected = expected.join(", ");
            assert_eq!(told(false), expected);
            assert_eq!(told(true), expected.replace("fetch", "use installed"));
        }
    }
}
