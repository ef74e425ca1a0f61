//! Optional addons that do not work, and NetworkPolicies that have no effect. None of these makes a machine or a rollout fail.

use seedbed_core::builtin::{self, POLICY_MODULE};
use seedbed_core::conditions::{ADDONS_APPLIED, Reason};
use seedbed_core::crd::BuiltinName;

use super::facts::Facts;
use super::finding::{Cause, Finding};
use crate::{find, joined};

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
    let status = facts.view.status()?;
    let spec = &facts.view.control_plane.spec;
    let name = BuiltinName::NetworkPolicies;
    let nodes = joined(status.unenforcing_nodes.iter().map(String::as_str))?;
    // The addon is starting, or has a finding of its own.
    let mut components = status.components.iter();
    if components.any(|one| one.name == name.as_str() && one.ready < one.desired) {
        return None;
    }
    let entry = builtin::entry_name(name);
    let mut addons = spec.addons.iter().flatten();
    let is_disabled = addons.any(|addon| addon.name == entry && addon.disabled == Some(true));
    let check = "check that they allow what your pods need";
    let finding = Finding::new(
        Cause::PoliciesNotEnforced,
        format!("NetworkPolicies are not enforced on {nodes}"),
    )
    .because(["a pod of the pod check has reached a port that its policy closes"]);
    Some(if builtin::has(spec, name) {
        let advice = format!(
            "check that the kernel there has {POLICY_MODULE}, and that DaemonSet {name} has a pod there"
        );
        finding.advise(advice, None)
    } else if !builtin::has(spec, BuiltinName::Flannel) {
        finding.advise(
            format!("{check}. Then have your network plugin enforce them"),
            None,
        )
    } else if is_disabled {
        let advice = format!(
            "{check}. Then remove the entry that disables {entry} from spec.addons, and apply that"
        );
        finding.advise(advice, facts.shell.up())
    } else {
        let advice = format!(
            "{check}. Then add {} to spec.addons, and apply that",
            builtin::entry(name)
        );
        finding.advise(advice, facts.shell.up())
    })
}
