//! Optional addons that do not work, and NetworkPolicies that have no effect. None of these makes a machine or a rollout fail.

use seedbed_core::builtin;
use seedbed_core::conditions::{ADDONS_APPLIED, Reason};
use seedbed_core::crd::BuiltinName;

use super::facts::Facts;
use super::finding::{Cause, Finding};
use crate::find;

pub(super) fn all(facts: &Facts<'_>) -> impl Iterator<Item = Finding> {
    [unapplied(facts), unenforced(facts)].into_iter().flatten()
}

/// Turns a finding about a pod, DaemonSet or Deployment into one about its addon, if that is optional.
pub(super) fn attribute(
    facts: &Facts<'_>,
    namespace: &str,
    name: &str,
    finding: Finding,
) -> Finding {
    let effect = match builtin::optional_owner(&facts.view.control_plane.spec, namespace, name) {
        Some(BuiltinName::NetworkPolicies) => {
            "a Node without a running pod enforces no NetworkPolicies"
        }
        Some(BuiltinName::MetricsServer) => {
            "without a ready pod, kubectl top and autoscalers fail, and deleted namespaces stay Terminating"
        }
        Some(BuiltinName::Flannel) | None => return finding,
    };
    Finding {
        cause: Cause::AddonUnready,
        machine: None,
        ..finding.because([effect])
    }
}

fn unapplied(facts: &Facts<'_>) -> Option<Finding> {
    let (view, spec) = (facts.view, &facts.view.control_plane.spec);
    let applied = find(view.conditions(), ADDONS_APPLIED)?;
    let mut lacking = view
        .status()?
        .addons
        .iter()
        .filter(|row| row.message.is_some());
    let are_optional = lacking.all(|row| builtin::is_optional(spec, &row.name));
    (are_optional && Reason::of(applied) == Some(Reason::AddonFailed)).then(|| {
        Finding::new(Cause::AddonUnready, "an optional addon cannot be applied")
            .because([&applied.message])
            .advise(
                "solve that, or remove the addon and apply the manifest",
                facts.shell.up(),
            )
    })
}

fn unenforced(facts: &Facts<'_>) -> Option<Finding> {
    let name = BuiltinName::NetworkPolicies;
    facts.view.status()?.unenforced_network_policies?.then(|| {
        let spec = &facts.view.control_plane.spec;
        let is_disabled = spec.addons.iter().flatten().any(|it| it.name == builtin::entry_name(name) && it.disabled == Some(true));
        let advice = match builtin::has(spec, name) {
            false if is_disabled => format!("check that they allow what your pods need. Then remove the entry that disables {} from spec.addons, and apply that", builtin::entry_name(name)),
            true => format!("DaemonSet {name} is missing. Seedbed restores it within a minute, unless its addon has policy Once. Then give the addon another name, and apply that"),
            false => format!("check that they allow what your pods need. Then add {} to spec.addons, and apply that", builtin::entry(name)),
        };
        Finding::new(Cause::PoliciesNotEnforced, "nothing enforces the cluster's NetworkPolicies")
            .because(["Flannel ignores them"])
            .advise(advice, facts.shell.up())
    })
}
