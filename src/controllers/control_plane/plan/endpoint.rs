//! When clients move to another endpoint, and when the one before may stop. Pure.

use crate::conditions::{Cause, Reason};
use crate::controllers::following::Workers;
use crate::domain::HostPort;
use crate::objects::names::ANNOTATION_ACCEPT_ENDPOINT;
use crate::resolve::control_plane::endpoint::{Endpoints, for_nodes, for_people, retired};

/// Why the machines of the control plane have not proven the wanted endpoint.
pub enum Unproven {
    /// They are not ready for the trial.
    Preparing(String),
    Failed(String),
}

pub struct Facts<'a> {
    pub unproven: Option<Unproven>,
    /// The trial has failed for longer than certificates and forwarders need to start.
    pub has_kept_failing: bool,
    /// The value of the annotation that stands in for a proof.
    pub accepted: Option<&'a str>,
    pub workers: Workers,
    /// Every pod of kube-proxy has the published endpoint.
    pub has_kube_proxy_moved: bool,
    /// Where the operator reaches its seed, if that is this cluster.
    pub operator: Option<HostPort>,
    pub cert_sans: &'a [String],
}

/// The endpoints for the status, and what they wait for. With the reason `Idle`, that is only a note.
pub fn next(mut all: Endpoints, facts: &Facts<'_>) -> (Endpoints, Option<Cause>) {
    let waits = match all.leaving() {
        _ if all.is_changing() => hold(&all, facts),
        Some(_) => users(&all, facts),
        None => None,
    };
    match waits {
        None if all.is_changing() => {
            all.publish();
            return (
                all,
                Some(changing(
                    "clients are moving to the new endpoint".to_owned(),
                )),
            );
        }
        None => all.previous = all.previous.map(retired),
        Some(_) => {}
    }
    (all, waits)
}

fn changing(message: String) -> Cause {
    Cause {
        reason: Reason::EndpointChanging,
        message,
    }
}

/// Why clients keep the published endpoint.
fn hold(all: &Endpoints, facts: &Facts<'_>) -> Option<Cause> {
    let (wanted, kept) = (for_people(&all.wanted), for_people(&all.published));
    let stalled = |why: String| Cause {
        reason: Reason::EndpointUnreachable,
        message: format!("clients keep {kept}, because {why}"),
    };
    let awaited = |why: &String| changing(format!("waiting to try the new endpoint: {why}"));
    if facts.accepted == Some(&wanted.to_string()) {
        return None;
    }
    if let Some(why) = operator(all, facts) {
        return Some(stalled(why));
    }
    match (&facts.unproven, &facts.workers.left_out) {
        (_, Some(nodes))
            if all.wanted.node_local.is_some() && all.published.node_local.is_none() =>
        {
            Some(stalled(format!(
                "nodeLocal needs an agent on every Node, and these have none: {nodes}; list them in a NodePool with agent.enabled"
            )))
        }
        (Some(Unproven::Failed(why)), _) if facts.has_kept_failing => Some(stalled(format!(
            "{why}; correct spec.endpoint or what is behind it. If only others can reach it, set the annotation {ANNOTATION_ACCEPT_ENDPOINT}={wanted}"
        ))),
        (Some(Unproven::Failed(why) | Unproven::Preparing(why)), _) => Some(awaited(why)),
        (None, _) => facts.workers.awaited.as_ref().map(awaited),
    }
}

/// Says so if the operator itself depends on what only the previous endpoint keeps running.
fn operator(all: &Endpoints, facts: &Facts<'_>) -> Option<String> {
    let (old, new) = (for_nodes(all.leaving()?), for_nodes(&all.published));
    let stays = [&new, &for_nodes(&all.wanted)].contains(&&old);
    (!stays && facts.operator.as_ref() == Some(&old)).then(|| {
        format!("the operator still uses {old}; run seedbed up, or set the chart's apiServer.host and apiServer.port to {new}")
    })
}

/// Who still uses the previous endpoint.
fn users(all: &Endpoints, facts: &Facts<'_>) -> Option<Cause> {
    let previous = all.leaving()?;
    let kube_proxy = || (!facts.has_kube_proxy_moved).then(|| "kube-proxy".to_owned());
    if let Some(who) = facts.workers.awaited.clone().or_else(kube_proxy) {
        return Some(changing(format!(
            "waiting for clients to move to the new endpoint: {who}"
        )));
    }
    let old = for_people(previous);
    let nodes = facts
        .workers
        .left_out
        .as_ref()
        .filter(|_| previous.virtual_ip.is_some());
    let nodes = nodes
        .map(|nodes| format!("the virtual IP {old} stays for the Nodes without an agent: {nodes}"));
    let is_listed = previous.virtual_ip.is_some() && facts.cert_sans.contains(&old.host);
    let listed = is_listed
        .then(|| format!("the virtual IP {old} stays until you remove it from apiServer.certSANs"));
    let message = operator(all, facts).or(nodes).or(listed)?;
    Some(Cause {
        reason: Reason::Idle,
        message,
    })
}
