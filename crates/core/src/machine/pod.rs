//! The static pods of a control-plane machine, and the files that only one of them reads, at start.

use serde::{Deserialize, Serialize};

use super::Impact;

/// The kubelet's folder of static pods. It runs every file whose name has no leading dot, and ignores folders.
pub const STATIC_PODS: &str = "/etc/kubernetes/manifests";

/// The kubeconfigs that controller manager and scheduler mount, except in profile `Kubeadm`. They name files, which these pods
/// read again when they change. At kubeadm's paths, there are then copies with these files embedded, for kubeadm's commands.
pub const COMPONENT_KUBECONFIGS: &str = "/etc/kubernetes/components";

/// The ends of the paths of shared keys, and who reads them at start. The first that fits counts.
const SHARED: [(&str, &[MachinePod]); 7] = {
    use MachinePod::{ApiServer, ControllerManager, Etcd, Scheduler};
    [
        ("/etcd/ca.crt", &[Etcd, ApiServer]),
        ("/controller-manager/ca.crt", &[ControllerManager]),
        ("/scheduler/ca.crt", &[Scheduler]),
        ("/ca.crt", &[ApiServer, ControllerManager, Scheduler]),
        ("/sa.pub", &[ApiServer]),
        ("/sa.key", &[ApiServer, ControllerManager]),
        ("/kube-apiserver/encryption.yaml", &[ApiServer]),
    ]
};

/// A static pod. The order is that of restarts: each pod needs those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum MachinePod {
    /// The etcd member.
    Etcd,
    /// The API server.
    ApiServer,
    /// The controller manager.
    ControllerManager,
    /// The scheduler.
    Scheduler,
}

impl MachinePod {
    /// All static pods, in this order.
    pub const ALL: [Self; 4] = [
        Self::Etcd,
        Self::ApiServer,
        Self::ControllerManager,
        Self::Scheduler,
    ];

    /// Name of the pod, of its container and of its program.
    pub fn name(self) -> &'static str {
        match self {
            Self::Etcd => "etcd",
            Self::ApiServer => "kube-apiserver",
            Self::ControllerManager => "kube-controller-manager",
            Self::Scheduler => "kube-scheduler",
        }
    }

    /// Path of its manifest.
    pub fn manifest(self) -> String {
        format!("{STATIC_PODS}/{}.yaml", self.name())
    }

    /// The pod that has to restart for a new version of this file, if it is the only reader. Machines change one after the
    /// other, so a file that all of them have to read at the same time, such as a key, has none.
    pub fn reading(path: &str) -> Option<Self> {
        Some(match path {
            // Mounted as single files, so that a running pod never sees a new version.
            "/etc/kubernetes/controller-manager.conf"
            | "/etc/kubernetes/components/controller-manager.conf" => Self::ControllerManager,
            "/etc/kubernetes/scheduler.conf" | "/etc/kubernetes/components/scheduler.conf" => {
                Self::Scheduler
            }
            "/etc/kubernetes/kube-apiserver/admission.yaml"
            | "/etc/kubernetes/kube-apiserver/audit-policy.yaml"
            | "/etc/kubernetes/kube-apiserver/authentication.yaml" => Self::ApiServer,
            _ => return Self::ALL.into_iter().find(|pod| pod.manifest() == path),
        })
    }

    /// The pods that have to restart for this file. Unlike [`Self::reading`], it knows the keys that all machines share.
    #[doc(hidden)]
    pub fn readers(path: &str) -> Vec<Self> {
        let shared = SHARED.iter().find(|(end, _)| path.ends_with(end));
        let shared = shared
            .into_iter()
            .flat_map(|(_, pods)| pods.iter().copied());
        Self::reading(path).into_iter().chain(shared).collect()
    }

    /// The impact of its restart.
    pub(super) fn impact(self) -> Impact {
        match self {
            Self::Etcd => Impact::Etcd,
            Self::ApiServer | Self::ControllerManager | Self::Scheduler => Impact::StaticPod,
        }
    }
}
