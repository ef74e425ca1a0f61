//! Decides which certificate requests are approved or denied.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use jiff::SignedDuration;
use k8s_openapi::api::core::v1::Node;
use seedbed_core::bounds::Bound;
use seedbed_core::domain::{NodeName, Workers};
use seedbed_core::resolve::node_pool::is_control_plane;
use seedbed_core::tokens::request::{
    Bearer, OpenPlace, Request, judge_listed, judge_open, node_asked_for,
};
use seedbed_core::tokens::serving::{self, KnownNode, Reserved};
use seedbed_core::tokens::{Approval, Refusal, SHARED, TokenSlot};

use super::Facts;
use super::members::Members;

/// The answer to a request: an approval with a sentence for people, or the reason for a denial.
pub struct Answer {
    pub request: Request,
    pub answer: Result<String, Refusal>,
}

/// Requests to record before they are approved, and answers that can be given now.
#[derive(Default)]
pub struct Decision {
    /// Slot, Node and request.
    pub granted: Vec<(String, String, Approval)>,
    pub answers: Vec<Answer>,
}

/// Decides on every request that concerns the pool.
pub fn decide(facts: &Facts<'_>, members: &Members<'_>) -> Decision {
    let mut decision = Decision::default();
    // There may be many requests and many Nodes, so what all requests share is computed once.
    let free = free_places(facts, members);
    let claims = facts.workload.addresses.as_ref();
    let reserved = claims.map(|claims| reserved(facts, claims));
    for request in &facts.workload.requests {
        let slot = request
            .token_id()
            .and_then(|id| facts.stored.slot_of(id).map(|found| (id, found)));
        if let Some((id, (name, slot))) = slot {
            let judged = match name {
                SHARED => open(facts, members, request, id, slot, &decision, free),
                _ => listed(facts, members, request, id, (name, slot)),
            };
            let recorded = |node: &String| match name {
                SHARED => slot.admitted.get(node),
                _ => slot.approval.as_ref(),
            };
            let is_recorded =
                |node: &String| recorded(node).is_some_and(|one| one.uid == request.uid);
            match judged {
                Ok(node) if !is_recorded(&node) => {
                    let approval = Approval {
                        request: request.name.clone(),
                        uid: request.uid.clone(),
                        at: facts.now,
                    };
                    decision.granted.push((name.to_owned(), node, approval));
                }
                Ok(node) => {
                    let pool = &facts.pool.name;
                    let text = format!("{node} joins as a machine of NodePool {pool}");
                    decision.push(request, Ok(text));
                }
                Err(refusal) => decision.push(request, Err(refusal)),
            }
        } else if facts.workload.unknown.contains(&request.uid) {
            decision.push(request, Err(Refusal::UnknownToken));
        } else if facts.pool.server_tls_bootstrap {
            serving_certificate(facts, members, request, reserved.as_ref(), &mut decision);
        }
    }
    decision
}

impl Decision {
    fn push(&mut self, request: &Request, answer: Result<String, Refusal>) {
        self.answers.push(Answer {
            request: request.clone(),
            answer,
        });
    }
}

fn bearer<'a>(facts: &Facts<'a>, id: &str, granted: Option<&'a Approval>) -> Bearer<'a> {
    Bearer {
        expires: facts.workload.live.get(id).and_then(|live| live.expires),
        now: facts.now,
        granted,
    }
}

fn listed(
    facts: &Facts<'_>,
    members: &Members<'_>,
    request: &Request,
    id: &str,
    (machine, slot): (&str, &TokenSlot),
) -> Result<String, Refusal> {
    let node_exists = facts.workload.has_node(machine);
    let wanted = members.needed.contains(machine) || members.joined.contains_key(machine);
    let bearer = bearer(facts, id, slot.approval.as_ref());
    let judged = judge_listed(request, bearer, machine, node_exists, wanted);
    // A token that was replaced has been used for its one request.
    match judged {
        Ok(_) if slot.current.id() != id => Err(Refusal::SecondUse),
        judged => judged,
    }
}

/// How many more Nodes an open pool may admit.
fn free_places(facts: &Facts<'_>, members: &Members<'_>) -> usize {
    let Workers::Open { max_nodes, .. } = facts.pool.workers else {
        return 0;
    };
    let admitted = facts.stored.0.get(SHARED).map(|slot| slot.admitted.iter());
    let admitted = admitted.into_iter().flatten();
    let coming = admitted.filter(|(_, approval)| may_come(facts, approval));
    let coming: BTreeSet<&str> = coming.map(|(name, _)| name.as_str()).collect();
    // A kubelet can make its Node too large to be read, and must not make room for others that way.
    let unread = facts.workload.unread.iter().map(String::as_str);
    let joined = members.joined.keys().copied().chain(unread);
    let joined = joined.filter(|name| !coming.contains(name)).count();
    let room = Bound::AdmittedNodes.limit().saturating_sub(coming.len());
    max_nodes.saturating_sub(joined + coming.len()).min(room)
}

/// Whether an admitted Node may still register. After one lifetime of a token its place and its name are free again, also for
/// the same machine if that was reimaged.
fn may_come(facts: &Facts<'_>, approval: &Approval) -> bool {
    let ttl = SignedDuration::try_from(facts.pool.token_ttl).unwrap_or(SignedDuration::MAX);
    approval.age(facts.now) < ttl
}

/// Judges a request with the token of an open pool. `free` is the result of [`free_places`] before this round of decisions.
fn open(
    facts: &Facts<'_>,
    members: &Members<'_>,
    request: &Request,
    id: &str,
    slot: &TokenSlot,
    decided: &Decision,
    free: usize,
) -> Result<String, Refusal> {
    let node = node_asked_for(request)?;
    let granted_now = decided.granted.iter();
    let mut granted_now = granted_now.filter(|(slot, _, _)| slot == SHARED);
    let free = free.saturating_sub(granted_now.clone().count());
    let before = slot.admitted.get(&node);
    let before = before.filter(|one| one.uid == request.uid || may_come(facts, one));
    let granted = granted_now
        .find(|(_, name, _)| *name == node)
        .map(|(_, _, approval)| approval)
        .or(before);
    let control_plane = node
        .parse::<NodeName>()
        .is_ok_and(|name| is_control_plane(&facts.pool.cluster, &name));
    let place = OpenPlace {
        node_exists: facts.workload.has_node(&node),
        name_taken: control_plane || facts.workload.taken.contains(&node),
        free,
        closed: !members.needed.contains(SHARED),
    };
    judge_open(request, bearer(facts, id, granted), place)
}

/// Answers requests for serving certificates from kubelets of the pool's Nodes, and leaves all others alone.
fn serving_certificate(
    facts: &Facts<'_>,
    members: &Members<'_>,
    request: &Request,
    reserved: Option<&Reserved<'_>>,
    decision: &mut Decision,
) {
    let node = serving::asking_node(request).and_then(|name| members.joined.get(name));
    let (Some(node), Some(reserved)) = (node, reserved) else {
        return;
    };
    let name = node.metadata.name.clone().unwrap_or_default();
    let worker = facts.pool.worker(&name);
    let hostname = worker.and_then(|worker| worker.hostname.as_ref());
    let node = KnownNode {
        hostname: hostname.map(|hostname| hostname.to_ascii_lowercase()),
        addresses: own_addresses(facts, &name, node),
        name,
    };
    // A machine of an open pool chooses its name, and clients of the API server may use that.
    let is_chosen = matches!(facts.pool.workers, Workers::Open { .. });
    let judged = match is_chosen && reserved.leads_to_others(&node.name) {
        true => Err(Refusal::ReservedName),
        false => serving::judge(request, &node, reserved),
    };
    let answer = judged.map(|()| format!("{} serves at its own names and addresses", node.name));
    decision.push(request, answer);
}

/// The addresses that a Node claims, without those that the spec does not give it.
fn own_addresses(facts: &Facts<'_>, name: &str, node: &Node) -> BTreeSet<IpAddr> {
    let listed = listed_addresses(facts).find(|(worker, _)| *worker == name);
    let is_own = |address: &IpAddr| listed.as_ref().is_none_or(|(_, own)| own.contains(address));
    claimed_addresses(node).filter(is_own).collect()
}

/// The workers whose `address` is in the spec, each with it and with those of its own argument `node-ip`.
fn listed_addresses<'a>(facts: &Facts<'a>) -> impl Iterator<Item = (&'a str, Vec<IpAddr>)> {
    let workers = facts.observed.object.spec.machines.iter().flatten();
    workers.filter_map(|worker| {
        let args = worker.kubelet_extra_args.iter().flatten();
        let args = args.filter(|arg| arg.name.replace('_', "-") == "node-ip");
        let texts = args.flat_map(|arg| arg.value.split(','));
        let texts = texts.chain([worker.address.as_deref()?]);
        let addresses = texts.filter_map(|text| text.trim().parse().ok());
        Some((worker.name.as_str(), addresses.collect()))
    })
}

/// The addresses that a Node claims, up to [`Bound::NodeAddresses`].
pub fn claimed_addresses(node: &Node) -> impl Iterator<Item = IpAddr> {
    let status = node.status.as_ref();
    let addresses = status.and_then(|status| status.addresses.as_ref());
    let addresses = addresses.into_iter().flatten();
    addresses
        .filter(|address| matches!(address.type_.as_str(), "InternalIP" | "ExternalIP"))
        .take(Bound::NodeAddresses.limit())
        .filter_map(|address| address.address.parse().ok())
}

/// Names and addresses that no Node, or only one, gets a certificate for. `claims` has the addresses in the status of each
/// Node.
fn reserved<'a>(facts: &Facts<'a>, claims: &'a BTreeMap<String, Vec<IpAddr>>) -> Reserved<'a> {
    let mut reserved = Reserved::of(&facts.pool.cluster);
    let of_cluster = reserved.addresses.clone();
    if let Workers::Listed(workers) = &facts.pool.workers {
        for worker in workers {
            let Some(name) = worker.name.as_ref().map(NodeName::as_str) else {
                continue;
            };
            reserved.add_name(name, Some(name));
            if let Some(hostname) = &worker.hostname {
                reserved.add_name(hostname, Some(name));
            }
        }
    }
    for (node, addresses) in claims {
        reserved.add_name(node, Some(node));
        for address in addresses {
            reserved.add_address(*address, Some(node));
        }
    }
    // Whoever else claims such an address neither gets it, nor keeps its owner from getting it.
    for (worker, addresses) in listed_addresses(facts) {
        let free = addresses
            .into_iter()
            .filter(|one| !of_cluster.contains_key(one));
        reserved
            .addresses
            .extend(free.map(|address| (address, Some(worker))));
    }
    reserved
}

#[cfg(test)]
pub(crate) mod tests;
