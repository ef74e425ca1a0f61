//! The programs that take arguments from a spec.

use crate::crd::PatchTarget;

/// The component that an argument belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ArgOwner {
    /// `apiServer.extraArgs`.
    ApiServer,
    /// `controllerManager.extraArgs`.
    ControllerManager,
    /// `scheduler.extraArgs`.
    Scheduler,
    /// `etcd.extraArgs`, `etcd.extraEnvs`.
    Etcd,
    /// `kubelet.extraArgs`, `machines[].kubeletExtraArgs`.
    Kubelet,
}

impl ArgOwner {
    /// Name of the component's program.
    pub fn program(self) -> &'static str {
        match self {
            Self::ApiServer => "kube-apiserver",
            Self::ControllerManager => "kube-controller-manager",
            Self::Scheduler => "kube-scheduler",
            Self::Etcd => "etcd",
            Self::Kubelet => "kubelet",
        }
    }

    /// The name by which the program knows a flag. Programs of Kubernetes take `_` for `-` (component-base
    /// `WordSepNormalizeFunc`), etcd does not.
    pub fn flag_name(self, written: &str) -> String {
        match self {
            Self::Etcd => written.to_owned(),
            _ => written.replace('_', "-"),
        }
    }

    /// The target of patches for its manifest or configuration.
    pub fn patch_target(self) -> PatchTarget {
        match self {
            Self::ApiServer => PatchTarget::KubeApiserver,
            Self::ControllerManager => PatchTarget::KubeControllerManager,
            Self::Scheduler => PatchTarget::KubeScheduler,
            Self::Etcd => PatchTarget::Etcd,
            Self::Kubelet => PatchTarget::KubeletConfiguration,
        }
    }
}
