//! When clients move to another endpoint, and when the one before may stop. Pure.

use seedbed_core::conditions::{Cause, Reason};
use seedbed_core::domain::HostPort;
use seedbed_core::objects::names::ANNOTATION_ACCEPT_ENDPOINT;
use seedbed_core::resolve::control_plane::endpoint::{Endpoints, for_nodes, for_people, retired};

use crate::following::Workers;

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
    /// A person has vouched for the wanted endpoint, which stands in for a proof.
    pub is_accepted: bool,
    pub workers: Workers,
    /// Every pod of kube-proxy has the published endpoint.
    pub has_kube_proxy_moved: bool,
    /// Where the operator reaches its seed, if that is this cluster.
    pub operator: Option<HostPort>,
    /// The DaemonSets that name the previous endpoint.
    pub pinned: Vec<String>,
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
    if facts.is_accepted {
        return None;
    }
    if let Some(why) = all.stranded().or_else(|| dependent(all, facts)) {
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

/// Says so if the operator itself or a network plugin depends on what only the previous endpoint keeps running.
fn dependent(all: &Endpoints, facts: &Facts<'_>) -> Option<String> {
    let (old, new) = (for_nodes(all.leaving()?), for_nodes(&all.published));
    if [&new, &for_nodes(&all.wanted)].contains(&&old) {
        None
    } else if facts.operator.as_ref() == Some(&old) {
        Some(format!(
            "the operator still uses {old}; run seedbed up, or set the chart's apiServer.host and apiServer.port to {new}"
        ))
    } else {
        Some(format!(
            "DaemonSet {} may still use {old}; give all its pods {new}, which Cilium takes from k8sServiceHost and k8sServicePort",
            facts.pinned.first()?
        ))
    }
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
    let message = dependent(all, facts).or(nodes).or(listed)?;
    Some(Cause {
        reason: Reason::Idle,
        message,
    })
}

#[cfg(test)]
mod tests {
    use seedbed_core::crd::{NodeLocal, PublishedEndpoint, VirtualIp};

    use super::*;

    fn at(host: &str) -> PublishedEndpoint {
        PublishedEndpoint {
            host: host.to_owned(),
            port: 6443,
            ..PublishedEndpoint::default()
        }
    }

    /// From a virtual IP to node-local forwarding.
    fn changing() -> Endpoints {
        Endpoints {
            wanted: PublishedEndpoint {
                node_local: Some(NodeLocal::default()),
                ..at("10.0.0.11")
            },
            published: PublishedEndpoint {
                virtual_ip: Some(VirtualIp::default()),
                ..at("10.0.0.10")
            },
            previous: None,
        }
    }

    fn proven() -> Facts<'static> {
        Facts {
            unproven: None,
            has_kept_failing: false,
            is_accepted: false,
            workers: Workers::default(),
            has_kube_proxy_moved: true,
            operator: None,
            pinned: Vec::new(),
            cert_sans: &[],
        }
    }

    #[test]
    fn clients_only_move_with_a_proof_or_a_persons_word() {
        let failed = || Facts {
            unproven: Some(Unproven::Failed("no".to_owned())),
            has_kept_failing: true,
            ..proven()
        };
        let workers = |awaited: Option<&str>, left_out: Option<&str>| Facts {
            workers: Workers {
                awaited: awaited.map(str::to_owned),
                left_out: left_out.map(str::to_owned),
            },
            ..proven()
        };
        for (facts, held) in [
            (proven(), None),
            (failed(), Some(Reason::EndpointUnreachable)),
            (
                Facts {
                    has_kept_failing: false,
                    ..failed()
                },
                Some(Reason::EndpointChanging),
            ),
            (
                Facts {
                    is_accepted: true,
                    ..failed()
                },
                None,
            ),
            (workers(Some("w-1"), None), Some(Reason::EndpointChanging)),
            (
                workers(None, Some("w-2")),
                Some(Reason::EndpointUnreachable),
            ),
        ] {
            let (after, waits) = next(changing(), &facts);
            assert_eq!(
                waits.filter(|_| after.is_changing()).map(|why| why.reason),
                held
            );
        }
    }

    #[test]
    fn the_old_virtual_ip_stays_while_anybody_uses_it() {
        let (moved, _) = next(changing(), &proven());
        let listed = ["10.0.0.10".to_owned()];
        for (facts, stays) in [
            (proven(), false),
            (
                Facts {
                    has_kube_proxy_moved: false,
                    ..proven()
                },
                true,
            ),
            (
                Facts {
                    operator: Some(for_people(&at("10.0.0.10"))),
                    ..proven()
                },
                true,
            ),
            (
                Facts {
                    cert_sans: &listed,
                    ..proven()
                },
                true,
            ),
        ] {
            assert_eq!(next(moved.clone(), &facts).0.leaving().is_some(), stays);
        }
    }
}
