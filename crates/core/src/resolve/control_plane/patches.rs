//! Checks patches against the rest of the spec. Patches for machines are applied only when machines are rendered.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::crd::{Check, PatchTarget};
use crate::domain::{ControlPlane, Patch};
use crate::manifests::{ManifestError, cannot_apply};
use crate::resolve::fields::Checker;
use crate::workload::{self, BuildError};

/// Checks that every patch has something to change, and that patches for addons can be applied.
pub fn check(checker: &mut Checker, control_plane: &ControlPlane) {
    for (path, fault) in idle(control_plane) {
        checker.fails(Check::UnusedPatches, format!("{path}.target"), fault);
    }
    let (proxy, dns) = (&control_plane.kube_proxy, &control_plane.core_dns);
    if proxy.patches.is_empty() && dns.patches.is_empty() {
        return;
    }
    if let Err(BuildError::Manifest(error)) = workload::addons(control_plane)
        && let ManifestError::Patch {
            path,
            target,
            fault,
        } = error
    {
        checker.invalid(path, cannot_apply(target, &fault));
    }
}

/// Patches whose target does not exist: their path in the spec, and what is wrong.
fn idle(control_plane: &ControlPlane) -> BTreeMap<&str, &'static str> {
    let mut idle = BTreeMap::new();
    if control_plane.etcd.stacked().is_none() {
        let fault = "etcd is not on these machines; patch its EtcdCluster, or remove the patch";
        for machine in control_plane.machines.iter().chain(&control_plane.spares) {
            idle.extend(of(PatchTarget::Etcd, &machine.patches, fault));
        }
    }
    if control_plane.kube_proxy.disabled {
        let fault = "kube-proxy is not installed, because kubeProxy.disabled is true; remove the patch, or that field";
        let patches = &control_plane.kube_proxy.patches;
        idle.extend(of(PatchTarget::KubeProxyDaemonSet, patches, fault));
    }
    if control_plane.core_dns.disabled {
        let fault = "CoreDNS is not installed, because coreDNS.disabled is true; remove the patch, or that field";
        let patches = &control_plane.core_dns.patches;
        idle.extend(of(PatchTarget::CoreDnsDeployment, patches, fault));
    }
    idle
}

fn of<'a>(
    target: PatchTarget,
    patches: &'a [Arc<Patch>],
    fault: &'static str,
) -> impl Iterator<Item = (&'a str, &'static str)> {
    let patches = patches.iter().filter(move |patch| patch.target == target);
    patches.map(move |patch| (patch.field(), fault))
}
