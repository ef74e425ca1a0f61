//! Patches for rendered files and objects.

use std::sync::Arc;

use super::Checker;
use crate::crd;
use crate::crd::PatchTarget;
use crate::domain::{Patch, PatchChange};

/// Targets of patches for a whole control plane.
pub const OF_CONTROL_PLANES: &[PatchTarget] = &[
    PatchTarget::KubeApiserver,
    PatchTarget::KubeControllerManager,
    PatchTarget::KubeScheduler,
    PatchTarget::Etcd,
    PatchTarget::KubeletConfiguration,
    PatchTarget::KubeProxyDaemonSet,
    PatchTarget::CoreDnsDeployment,
];
/// Targets of patches for one of its machines: no objects of the workload cluster.
pub const OF_SERVING_MACHINES: &[PatchTarget] = &[
    PatchTarget::KubeApiserver,
    PatchTarget::KubeControllerManager,
    PatchTarget::KubeScheduler,
    PatchTarget::Etcd,
    PatchTarget::KubeletConfiguration,
];
/// Targets of patches for an EtcdCluster and its machines.
pub const OF_ETCD_MACHINES: &[PatchTarget] =
    &[PatchTarget::Etcd, PatchTarget::KubeletConfiguration];
/// Targets of patches for a node pool and its machines.
pub const OF_WORKERS: &[PatchTarget] = &[PatchTarget::KubeletConfiguration];

/// Parses patches, which may only have these `targets`.
pub fn patches(
    checker: &mut Checker,
    path: &str,
    targets: &[PatchTarget],
    given: Option<&Vec<crd::Patch>>,
) -> Vec<Arc<Patch>> {
    let mut patches = Vec::new();
    for (index, patch) in given.into_iter().flatten().enumerate() {
        let (path, target) = (format!("{path}[{index}]"), patch.target);
        if !targets.contains(&target) {
            checker.invalid(format!("{path}.target"), out_of_place(target, targets));
            continue;
        }
        let kind = patch.patch_type.unwrap_or_default();
        let changes = checker.take(
            format!("{path}.patch"),
            PatchChange::parse(kind, &patch.patch),
        );
        patches.extend(changes.into_iter().flatten().map(|change| {
            let path = checker.ignored.patch_path(&path);
            Arc::new(Patch {
                path,
                target,
                change,
            })
        }));
    }
    patches
}

fn out_of_place(target: PatchTarget, targets: &[PatchTarget]) -> String {
    let name = target.as_str();
    if targets == OF_SERVING_MACHINES {
        return format!("{name} is one object for all machines; move the patch to spec.patches");
    }
    let targets: Vec<&str> = targets.iter().map(|target| target.as_str()).collect();
    let targets = targets.join(" or ");
    format!("{name} is not on these machines; patch {targets}, or remove the patch")
}
