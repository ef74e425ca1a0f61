//! Rules of a ControlPlane about fields that a preset may supply. The API server sees only what the user has written.

use kube::core::Rule;

use super::change::{ANOTHER_CLUSTER, given, unchanged};
use super::{AGENT_PORT, rule};
use crate::preset::{POD_CIDR, REPLICAS};

/// Whether the spec `who` has agents.
fn has_agent(who: &str) -> String {
    let is_given = given(who, "agent.enabled");
    format!("({is_given} ? {who}.agent.enabled : has({who}.preset))")
}

/// With a second preset, this also has to refuse going back.
pub(crate) fn one_way_preset() -> Rule {
    rule(
        "has(self.preset) == has(oldSelf.preset)",
        "preset cannot be added or removed once the object exists; restore the old value, and set the fields that you want instead",
    )
}

pub(crate) fn replicas_within_inventory() -> Rule {
    rule(
        format!("has(self.replicas) ? self.replicas <= self.machines.size() : has(self.preset) && {REPLICAS} <= self.machines.size()"),
        format!("replicas must not exceed the number of machines, and must be set unless a preset makes it {REPLICAS}; add machines or lower replicas"),
    )
    .field_path(".replicas")
}

pub(crate) fn one_way_pod_ranges() -> Rule {
    let path = "network.podCIDRs";
    let of_preset = unchanged(path, &format!("['{POD_CIDR}']"));
    rule(
        format!(
            "has(self.preset) ? ({of_preset}) : ({})",
            unchanged(path, "[]")
        ),
        format!(
            "{path} cannot be changed once the object exists; restore the old value. {ANOTHER_CLUSTER}"
        ),
    )
}

/// The range cannot be changed later, so an object with this mistake could only be deleted.
pub(crate) fn preset_range_fits() -> Rule {
    let outside =
        |address: &str| format!("(!isIP({address}) || !cidr('{POD_CIDR}').containsIP({address}))");
    let (pods, services) = (
        given("self", "network.podCIDRs"),
        given("self", "network.serviceCIDRs"),
    );
    let (machine, endpoint) = (outside("m.address"), outside("self.endpoint.host"));
    rule(
        format!(
            "!has(self.preset) || ({pods}) || (self.machines.all(m, {machine}) && (!has(self.endpoint) || {endpoint}) \
             && (!({services}) || self.network.serviceCIDRs.all(s, !isCIDR(s) || (cidr(s).ip().family() == 4 && !cidr(s).containsCIDR('{POD_CIDR}')))))"
        ),
        format!(
            "network.podCIDRs is {POD_CIDR} by the preset, which must lie apart from the machines, the endpoint and serviceCIDRs, \
             and be of their family; set network.podCIDRs"
        ),
    )
}

/// As `agent_keeps_port`, which sees only agents that the user has enabled.
pub(crate) fn preset_agent_keeps_port() -> Rule {
    let port = |who: &str| {
        format!(
            "({} ? {who}.agent.port : {AGENT_PORT})",
            given(who, "agent.port")
        )
    };
    let (on, was_on) = (has_agent("self"), has_agent("oldSelf"));
    rule(
        format!(
            "!(has(self.preset) && {on} && {was_on}) || {} == {}",
            port("self"),
            port("oldSelf")
        ),
        "agent.port cannot be changed while the preset enables agents, because they stay at the old one; restore it",
    )
}

pub(crate) fn agent_or_preset_for_in_place() -> Rule {
    let strategy = given("self", "rollout.strategy");
    rule(
        format!(
            "!({strategy}) || self.rollout.strategy != 'InPlace' || {}",
            has_agent("self")
        ),
        "rollout.strategy InPlace needs an agent on each machine; set agent.enabled, too",
    )
    .field_path(".rollout.strategy")
}
