//! Rules of the agent.

use kube::core::Rule;

use super::{LISTENING_PORTS, rule};

/// Port of an agent that is given no other.
pub const AGENT_PORT: u16 = 10270;

/// Ports on which no agent can listen, beside those of the API servers.
pub fn ports_of_others() -> impl Iterator<Item = u16> {
    LISTENING_PORTS
        .into_iter()
        .filter(|port| *port != AGENT_PORT)
}

/// The operator would call the new port at once, where no agent listens that could take its new manifest.
pub(crate) fn agent_keeps_port() -> Rule {
    let is_on = |who: &str| format!("has({who}.enabled) && {who}.enabled");
    let port = |who: &str| format!("(has({who}.port) ? {who}.port : {AGENT_PORT})");
    let (on, was_on) = (is_on("self"), is_on("oldSelf"));
    rule(
        format!("!({on} && {was_on}) || {} == {}", port("self"), port("oldSelf")),
        "port cannot be changed while agents are enabled, because they stay at the old one; restore it, or turn enabled \
         off, turn it on with the new port, and reimage the machines",
    )
    .field_path(".port")
}

pub fn agent_for_in_place() -> Rule {
    rule(
        "!has(self.rollout) || !has(self.rollout.strategy) || self.rollout.strategy != 'InPlace' \
         || (has(self.agent) && has(self.agent.enabled) && self.agent.enabled)",
        "rollout.strategy InPlace needs an agent on each machine; set agent.enabled, too",
    )
    .field_path(".rollout.strategy")
}

pub fn agents_of_listed_pool() -> Rule {
    rule(
        "!has(self.agent) || !has(self.agent.enabled) || !self.agent.enabled || has(self.machines)",
        "agent needs machines that Seedbed knows: list them in machines, or remove agent from an open pool",
    )
    .field_path(".agent")
}

/// Where an agent gets a program for its machine.
pub fn program_url() -> Rule {
    rule(
        "self.matches('^https://[!-~]+$')",
        "template must be a URL such as https://mirror.example.net/{version}/{architecture}/kubelet",
    )
}

/// Keys of the checksums of a program. `resolve` does not check them again: the API server lets a stored value pass while it
/// stays as it is, so that no running cluster stalls for one. An agent refuses to fetch a program that has no checksum.
pub(crate) fn architectures() -> Rule {
    rule(
        "self.all(k, k in ['amd64', 'arm64', 'ppc64le', 's390x', 'x86_64', 'aarch64'])",
        "each key of sha256 must be an architecture, such as amd64 or arm64",
    )
}

/// An image from which a machine takes a program. Its container runtime adds no registry.
pub fn program_image() -> Rule {
    rule(
        "self.matches('^(localhost|[A-Za-z0-9-]+[.:][A-Za-z0-9.:-]*)/[A-Za-z0-9._:/@{}-]+$')",
        "ref must be the whole reference of an image such as registry.example.net/kubelet:{version}",
    )
}

pub fn one_kubelet_source() -> Rule {
    rule(
        "[has(self.url), has(self.image), has(self.manual)].exists_one(found, found)",
        "source must have exactly one of url, image and manual; keep one",
    )
}

pub fn image() -> Rule {
    rule(
        "self.matches('^[A-Za-z0-9][A-Za-z0-9._:/@-]*$')",
        "image must be the reference of an image such as registry.example.net/seedbed:0.1.0",
    )
}

pub fn agent_port() -> Rule {
    let ports: Vec<String> = ports_of_others().map(|port| port.to_string()).collect();
    let ports = ports.join(", ");
    rule(
        format!("!(self in [{ports}, 6443])"),
        format!(
            "port must not be that of another component ({ports}, 6443); use {AGENT_PORT} or a free port"
        ),
    )
}
