//! What a machine's agent can change by restarting static pods and the kubelet, and what only a boot brings.

use crate::controllers::control_plane::live::Live;
use crate::domain::{KubeVersion, NodeName};
use crate::machine::{Account, KubeletChange, reported};
use crate::objects::names;
use crate::resolve::control_plane::Resolved;
use crate::rollout::{Drain, InPlace, Kind};
use crate::versions::kubelet_version;

/// What the agent of a machine can change, or why that is unknown.
pub fn in_place(resolved: &Resolved, machine: &NodeName, live: &Live) -> Result<InPlace, String> {
    let account = reported(&live.answers.agents, machine)?;
    let node = live.node(machine);
    let has_booted_so = node.map(|node| {
        let label = node.labels.get(names::LABEL_NODE_BOOT_REVISION);
        account.has_booted_so(label)
    });
    let runs = node.map(|node| node.kubelet_version.as_str());
    Ok(by_report(
        resolved,
        machine.as_str(),
        account,
        runs,
        has_booted_so,
    ))
}

/// The same from the report of its agent. `runs` is the version of its kubelet. For `has_booted_so` see [`Account::obstacle`].
pub fn by_report(
    resolved: &Resolved,
    machine: &str,
    account: &Account,
    runs: Option<&str>,
    has_booted_so: Option<bool>,
) -> InPlace {
    let source = resolved.control_plane.kubelet_source.as_ref();
    let kubelets = runs.map(|runs| kubelets(resolved, runs));
    let awaited = kubelets.filter(|[from, due]| account.awaits_kubelet(source, *from, *due));
    let kubelet = kubelets.and_then(|[from, due]| account.kubelet_change(source, from, due));
    let (kind, kubelet) = (Kind::ControlPlane, kubelet.as_ref());
    let instead = "choose Reprovision";
    let found = InPlace::of(kind, account, kubelet, has_booted_so, instead);
    let (wanted, repels_pods) = (resolved.rollout.drain, repels_pods(resolved, machine));
    let drain = kubelet.and_then(|change| Drain::before(change, wanted, repels_pods));
    InPlace {
        awaited_kubelet: awaited.map(|[_, due]| due),
        ..found.after(drain)
    }
}

/// What happens to the Node of a machine before it is deleted, to reimage the machine.
pub fn before_image(resolved: &Resolved, machine: &str) -> Drain {
    Drain::before_image(resolved.rollout.drain, repels_pods(resolved, machine))
}

/// Whether the taints of a machine repel pods that do not tolerate them.
fn repels_pods(resolved: &Resolved, machine: &str) -> bool {
    let mut machines = resolved.control_plane.machines.iter();
    let found = machines.find(|found| found.name.as_str() == machine);
    let mut taints = found.into_iter().flat_map(|found| &found.taints);
    taints.any(|taint| taint.effect != "PreferNoSchedule")
}

/// What the kubelet of a machine has to restart with; `None`: nothing new, or that is unknown. It gets another release only if
/// `spec.kubelet.source` is set.
pub fn kubelet_change(
    resolved: &Resolved,
    machine: &NodeName,
    live: &Live,
) -> Option<KubeletChange> {
    let (account, node) = (live.answers.account(machine)?, live.node(machine)?);
    let [from, due] = kubelets(resolved, &node.kubelet_version);
    let source = resolved.control_plane.kubelet_source.as_ref();
    account.kubelet_change(source, from, due)
}

/// The version that a kubelet `runs`, as it reports, and the one that it should run.
fn kubelets(resolved: &Resolved, runs: &str) -> [KubeVersion; 2] {
    let (now, wanted) = (resolved.control_plane.version, resolved.versions.wanted);
    let from = KubeVersion::reported(runs).unwrap_or(now);
    [from, kubelet_version(from, now, wanted)]
}

#[cfg(test)]
mod tests;
