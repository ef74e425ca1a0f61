//! Reads the ledger of an EtcdCluster, for both controllers: which member a machine has, with its name and address. Pure.

use crate::crd::{
    EtcdCluster, Founding, FoundingMember, Keyspace, KeyspacePhase, Ledger, MemberSlot,
    MemberStatus,
};
use crate::domain::{
    InitialCluster, InitialClusterState, Machine, Member, NodeName, Problem, ProblemReason,
};
use crate::membership::stored::StoredStep;

/// A member in the ledger.
#[derive(Clone, Debug)]
pub struct LedgerMember<'a> {
    pub slot: &'a MemberSlot,
    /// `--name`. A founder has the name of its machine.
    pub name: String,
    pub peer_url: String,
}

/// The ledger of a cluster whose founding is recorded.
pub fn founded(cluster: Option<&EtcdCluster>) -> Option<&Ledger> {
    let ledger = cluster?.status.as_ref()?.ledger.as_ref()?;
    ledger.founding.is_some().then_some(ledger)
}

/// The slot of a machine.
pub fn slot<'a>(ledger: &'a Ledger, machine: &str) -> Option<&'a MemberSlot> {
    ledger.slots.iter().find(|slot| slot.machine == machine)
}

/// Every member, in the ledger's order. Slots from older releases have their addresses in the record of the founding.
pub fn members(ledger: &Ledger) -> impl Iterator<Item = LedgerMember<'_>> {
    ledger.slots.iter().filter_map(|slot| {
        Some(LedgerMember {
            slot,
            name: slot.name.clone().unwrap_or_else(|| slot.machine.clone()),
            peer_url: slot
                .peer_url
                .clone()
                .or_else(|| Some(founder(ledger, &slot.machine)?.peer_url.clone()))?,
        })
    })
}

/// The members in the ledger; `None` until the founding is recorded.
pub fn founding(cluster: &EtcdCluster) -> Option<InitialCluster> {
    let status = cluster.status.as_ref()?;
    let ledger = status.ledger.as_ref()?;
    let recorded = ledger.founding.as_ref()?;
    let member = |member: LedgerMember<'_>| Member {
        machine: member.slot.machine.clone(),
        started: member.slot.started,
        added: member.slot.generation > 0,
        name: member.name,
        peer_url: member.peer_url,
    };
    Some(InitialCluster {
        token: recorded.token.clone(),
        members: members(ledger).map(member).collect(),
        state: match status.cluster_id {
            None => InitialClusterState::New,
            Some(_) => InitialClusterState::Existing,
        },
    })
}

/// A machine whose address is not its member's, or too few founders for a cluster that has yet to begin. A member keeps
/// its address for life: with another one, it would be another member.
pub fn moved(machines: &[Machine], founding: &InitialCluster) -> Option<Problem> {
    // No member is replaced before a majority has answered.
    let has_begun = founding.state == InitialClusterState::Existing
        || founding.members.iter().any(|member| member.started);
    if !has_begun && let Some(problem) = missing_founders(machines, founding) {
        return Some(problem);
    }
    let (machine, member) = machines.iter().find_map(|machine| {
        let member = founding.member_of(&machine.name)?;
        (member.peer_url != machine.peer_url()).then_some((machine, member))
    })?;
    let instead = match has_begun {
        true => "list the machine under another name, so that its member is replaced",
        false => START_AGAIN,
    };
    Some(Problem {
        path: format!("spec.machines[{}].address", machine.name),
        reason: ProblemReason::InvalidSpec,
        message: format!(
            "is {}, but the etcd member of this machine has {} for life; put the address back, or {instead}",
            machine.address, member.peer_url
        ),
    })
}

/// The fix for a founding that was recorded with the wrong machines.
const START_AGAIN: &str = "if no etcd member runs yet, delete this object and create it again";

/// Founders that are no longer listed, if the others are no majority.
fn missing_founders(machines: &[Machine], founding: &InitialCluster) -> Option<Problem> {
    let is_missing = |member: &&Member| {
        let mut machines = machines.iter();
        machines.all(|machine| machine.name.as_str() != member.machine)
    };
    let missing = founding.members.iter().filter(is_missing);
    let missing: Vec<&str> = missing.map(|member| member.machine.as_str()).collect();
    (missing.len() * 2 > founding.members.len()).then(|| Problem {
        path: "spec.machines".to_owned(),
        reason: ProblemReason::InvalidSpec,
        message: format!(
            "lacks {}, with which etcd is to be founded, and the others are no majority; list them again, or {START_AGAIN}",
            missing.join(", ")
        ),
    })
}

/// One slot per founder.
pub fn slots(founding: &Founding) -> Vec<MemberSlot> {
    let slot = |member: &FoundingMember| MemberSlot {
        machine: member.name.clone(),
        ..MemberSlot::default()
    };
    founding.members.iter().map(slot).collect()
}

/// The members that vote, in the ledger's order.
pub fn voters(ledger: &Ledger) -> impl Iterator<Item = LedgerMember<'_>> {
    members(ledger)
        .filter(|member| member.slot.generation == 0 || member.slot.promoted == Some(true))
}

/// Whether a machine has started the member that its files are for. Until then, an earlier installation may answer.
pub fn has_booted(cluster: Option<&EtcdCluster>, machine: &NodeName) -> bool {
    let slot = founded(cluster).and_then(|ledger| slot(ledger, machine.as_str()));
    slot.is_some_and(|slot| slot.started)
}

/// Begins the founding token of a cluster that an EtcdRestore has made.
pub const RESTORED: &str = "restore-";

/// Whether an EtcdRestore has made the present cluster, as far back as the decisions in its status reach. The ledger cannot tell,
/// because it keeps the first founding.
pub fn is_restored(cluster: Option<&EtcdCluster>) -> bool {
    let status = cluster.and_then(|cluster| cluster.status.as_ref());
    let mut decisions = status.into_iter().flat_map(|status| &status.decisions);
    decisions.any(|decision| {
        matches!(
            StoredStep::parse(&decision.step),
            StoredStep::Restore { .. }
        )
    })
}

/// Whether the member on a machine is healthy.
pub fn is_healthy(cluster: Option<&EtcdCluster>, machine: &NodeName) -> bool {
    let member = member_on(cluster, machine);
    member.is_some_and(|member| member.healthy == Some(true))
}

/// Whether the member on a machine leads.
pub fn leads(cluster: Option<&EtcdCluster>, machine: &NodeName) -> bool {
    let member = member_on(cluster, machine);
    member.is_some_and(|member| member.leader == Some(true))
}

fn member_on<'a>(cluster: Option<&'a EtcdCluster>, machine: &NodeName) -> Option<&'a MemberStatus> {
    let status = cluster.and_then(|cluster| cluster.status.as_ref());
    let mut members = status.into_iter().flat_map(|status| &status.members);
    members.find(|member| member.machine.as_deref() == Some(machine.as_str()))
}

/// Whether a new spec wants other members than there are, and the status is still about the previous spec.
pub fn awaits_others(cluster: &EtcdCluster) -> bool {
    let Some(ledger) = founded(Some(cluster)) else {
        return false;
    };
    let (spec, status) = (&cluster.spec, cluster.status.as_ref());
    let seen = status.and_then(|status| status.observed_generation);
    let is_listed = |slot: &MemberSlot| {
        let mut machines = spec.machines.iter();
        machines.any(|machine| machine.name == slot.machine)
    };
    let is_size = usize::try_from(spec.size) == Ok(ledger.slots.len());
    seen < cluster.metadata.generation && !(is_size && ledger.slots.iter().all(is_listed))
}

/// The founding record of a machine's member.
pub fn founder<'a>(ledger: &'a Ledger, machine: &str) -> Option<&'a FoundingMember> {
    let mut founders = ledger.founding.as_ref()?.members.iter();
    founders.find(|founder| founder.name == machine)
}

/// The record of a ControlPlane's keyspace, unless it is being removed.
pub fn keyspace<'a>(etcd: &'a EtcdCluster, uid: &str) -> Option<&'a Keyspace> {
    let records = founded(Some(etcd))?.keyspaces.iter();
    let mut records = records.filter(|record| record.phase != KeyspacePhase::Removing);
    let mut taken_back = records.clone();
    let taken_back = taken_back.find(|record| record.taken_back_by.as_deref() == Some(uid));
    taken_back.or_else(|| records.find(|record| record.uid == uid))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::minimal;
    use crate::pki::fixture::machine;

    /// No member is replaced in a cluster that has never had a quorum.
    #[test]
    fn machines_that_were_wrong_from_the_start_need_a_new_start() {
        let founder = |name: &str, address: &str| Member {
            machine: name.to_owned(),
            name: name.to_owned(),
            peer_url: format!("https://{address}:2380"),
            started: false,
            added: false,
        };
        let mut founding = InitialCluster {
            token: "t".to_owned(),
            members: vec![founder("cp-1", "198.18.9.11")],
            state: InitialClusterState::New,
        };
        let machines = [machine(1), machine(2)];
        let said = |founding: &InitialCluster| {
            let problem = moved(&machines, founding);
            problem.map(|problem| format!("{}: {}", problem.path, problem.message))
        };
        let address = said(&founding).unwrap();
        assert!(
            address.contains("[cp-1].address: is 198.18.0.11"),
            "{address}"
        );
        assert!(address.contains("create it again"), "{address}");
        founding.members = vec![
            founder("cp-1", "198.18.0.11"),
            founder("cp-2", "198.18.0.12"),
        ];
        founding.members.push(founder("a", "198.18.0.13"));
        assert_eq!(said(&founding), None, "two of three are a majority");
        founding.members[1].machine = "b".to_owned();
        let names = said(&founding).unwrap();
        assert!(names.contains("lacks b, a"), "{names}");
        assert!(names.contains("create it again"), "{names}");
        // Once there was a majority, members are replaced.
        founding.state = InitialClusterState::Existing;
        assert_eq!(said(&founding), None);
        founding.members = vec![founder("cp-1", "198.18.9.11")];
        assert!(said(&founding).unwrap().contains("under another name"));
    }

    /// Otherwise, whoever waits for `Ready` after a change of `replicas` or `machines` would continue at once.
    #[test]
    fn what_was_said_before_a_new_spec_is_no_answer_to_it() {
        let awaits = |seen: i64, size: i32, machines: [&str; 2]| {
            let machines = machines.map(|name| json!({"name": name, "address": "198.18.0.11"}));
            let slot = json!({"machine": "a", "generation": 0, "started": true});
            awaits_others(&minimal::etcd_cluster(json!({
                "metadata": {"generation": 2},
                "spec": {"size": size, "machines": machines},
                "status": {"observedGeneration": seen, "ledger": {
                    "founding": {"token": "t", "members": []}, "slots": [slot],
                }},
            })))
        };
        assert!(awaits(1, 3, ["a", "b"]), "more members");
        assert!(awaits(1, 1, ["b", "c"]), "another machine");
        assert!(!awaits(1, 1, ["a", "b"]), "other settings");
        assert!(!awaits(2, 3, ["a", "b"]), "already observed");
    }

    /// A learner refuses its clients.
    #[test]
    fn a_member_that_was_added_votes_once_it_is_promoted() {
        let slot = |machine: &str, generation: i64, promoted: Option<bool>| {
            json!({"machine": machine, "generation": generation, "started": true,
                   "peerURL": format!("https://{machine}:2380"), "promoted": promoted})
        };
        let ledger: Ledger = serde_json::from_value(json!({
            "founding": {"token": "t", "members": []},
            "slots": [slot("a", 0, None), slot("b", 1, None), slot("c", 2, Some(true))],
        }))
        .unwrap();
        let names: Vec<String> = voters(&ledger).map(|member| member.name).collect();
        assert_eq!(names, ["a", "c"]);
    }
}
