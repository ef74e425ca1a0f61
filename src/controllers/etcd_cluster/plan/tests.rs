//! Successive reconciles of a cluster of three, and what an announced reimaging changes in them.

mod delayed;
mod outside_changes;
mod restored;
mod status;
mod steps;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use proptest::prelude::*;
use seedbed_core::crd::{EtcdCluster, Ledger, PendingOperation};
use seedbed_core::domain::{ClusterId, MemberId};
use seedbed_core::membership::{
    Alarm, Answer, History, ListedMember, MemberView, MemberViews, Step,
};
use seedbed_core::objects::marks::Mark;
use serde_json::{Value, json};

use super::super::observed::{LedgerBackup, Observed};
use super::super::status::status;
use super::{Plan, Times, plan};
use crate::minimal;

/// A cluster of three that was founded, with a fourth machine in the inventory.
struct World {
    cluster: Value,
    /// Machines that do not answer, and neither do their members.
    silent: Vec<&'static str>,
    listed: Vec<ListedMember>,
    cluster_id: ClusterId,
    marks: BTreeMap<String, Mark>,
    history: History,
    now: Timestamp,
    /// Revision of the store.
    revision: i64,
    /// What every member reports.
    alarms: Vec<Alarm>,
    /// When the last call was made.
    tried_at: Option<Timestamp>,
    /// etcd refuses every change.
    refuses: bool,
}

fn url(number: u64) -> String {
    format!("https://198.18.0.1{number}:2380")
}

/// The mark of a machine whose config does not start its first member on an empty disk.
fn guarded(machine: &str) -> (String, Mark) {
    let mark = Mark {
        keeps_data_of: Some(machine.to_owned()),
        ..Mark::default()
    };
    (machine.to_owned(), mark)
}

impl World {
    fn new() -> Self {
        let machine =
            |n: u64| json!({"name": format!("cp-{n}"), "address": format!("198.18.0.1{n}")});
        let founder = |n: u64| json!({"name": format!("cp-{n}"), "peerURL": url(n)});
        let slot = |n: u64| {
            json!({"machine": format!("cp-{n}"), "generation": 0, "memberID": format!("{n}"),
                   "started": true})
        };
        let listed = |n: u64| ListedMember {
            id: MemberId(n),
            name: format!("cp-{n}"),
            peer_urls: vec![url(n)],
            client_urls: vec![url(n)],
            is_learner: false,
        };
        Self {
            cluster: minimal::etcd_cluster(json!({
                "metadata": {"name": "prod", "namespace": "clusters", "uid": "1", "generation": 1},
                "spec": {"size": 3, "machines": [machine(1), machine(2), machine(3), machine(4)]},
                "status": {
                    "clusterID": "c",
                    "ledger": {
                        "founding": {"token": "t", "members": [founder(1), founder(2), founder(3)]},
                        "slots": [slot(1), slot(2), slot(3)],
                    },
                },
            })),
            silent: Vec::new(),
            listed: (1..=3).map(listed).collect(),
            cluster_id: ClusterId(0xc),
            marks: (1..=3).map(|n| guarded(&format!("cp-{n}"))).collect(),
            history: History::default(),
            now: Timestamp::from_second(1_800_000_000).unwrap(),
            revision: 900,
            alarms: Vec::new(),
            tried_at: None,
            refuses: false,
        }
    }

    fn object(&self) -> EtcdCluster {
        serde_json::from_value(self.cluster.clone()).unwrap()
    }

    fn observed(&self) -> Observed {
        let cluster = self.object();
        let ledger = seedbed_core::objects::ledger::founded(Some(&cluster))
            .cloned()
            .unwrap();
        let members = crate::etcd_cluster::probe::members(&ledger)
            .into_iter()
            .map(|expected| {
                let listed = self
                    .listed
                    .iter()
                    .find(|m| m.peer_urls[0] == expected.peer_url);
                let silent = self.silent.contains(&expected.machine.as_str());
                let answer = listed.filter(|listed| !silent && !listed.client_urls.is_empty());
                MemberView {
                    answer: answer
                        .map(|listed| self.answer(listed))
                        .ok_or_else(|| "nothing answers".to_owned()),
                    name: expected.name,
                    machine: expected.machine,
                    peer_url: expected.peer_url,
                }
            });
        let alive = |member: &&ListedMember| !self.silent.iter().any(|name| member.name == *name);
        let up: Vec<MemberId> = self.listed.iter().filter(alive).map(|m| m.id).collect();
        let answering = self.silent.iter().map(|name| ((*name).to_owned(), false));
        Observed {
            backup: LedgerBackup::Missing,
            published: true,
            answered: false,
            asked_at: self.now,
            views: MemberViews {
                members: members.collect(),
            },
            machines: answering.collect(),
            faults: BTreeMap::new(),
            quotas: BTreeMap::new(),
            sees: up
                .iter()
                .filter(|_| !self.silent.is_empty())
                .map(|id| {
                    (
                        *id,
                        up.iter().copied().filter(|other| other != id).collect(),
                    )
                })
                .collect(),
            keyspaces: None,
            marks: self.marks.clone(),
            snapshot_verified_at: None,
            snapshot_fault: Some("it is too large".to_owned()),
            called_at: self.tried_at.filter(|_| !self.refuses),
            tried_at: self.tried_at,
            unasked: None,
            cluster: Arc::new(cluster),
        }
    }

    fn answer(&self, listed: &ListedMember) -> Answer {
        Answer {
            cluster_id: self.cluster_id,
            member_id: listed.id,
            leader: Some(MemberId(1)),
            raft_term: 3,
            raft_index: 1000,
            raft_applied_index: 1000,
            db_size_bytes: 1 << 20,
            version: "3.7.0".to_owned(),
            is_learner: listed.is_learner,
            errors: self.alarms.clone(),
            members: if listed.is_learner {
                Err("a learner has no list of members".to_owned())
            } else {
                Ok(self.listed.clone())
            },
            revision: self.revision,
        }
    }

    /// One reconcile, which stores its result as the status.
    fn round(&mut self) -> Plan {
        self.after(15)
    }

    fn after(&mut self, seconds: u64) -> Plan {
        self.now = self.now.checked_add(Duration::from_secs(seconds)).unwrap();
        let observed = self.observed();
        let plan = plan(&observed, &mut self.history, at(self.now));
        let (said, _) = status(&observed, &plan, None, self.now);
        self.cluster["status"] = serde_json::to_value(said).unwrap();
        if World::made(&plan).is_some() {
            self.tried_at = Some(self.now);
        }
        plan
    }

    fn rounds(&mut self, count: usize) -> Plan {
        let mut last = self.round();
        for _ in 1..count {
            last = self.round();
        }
        last
    }

    fn ledger(&self) -> Ledger {
        self.object().status.unwrap().ledger.unwrap()
    }

    fn pending(&self) -> Option<PendingOperation> {
        self.object().status.unwrap().pending_operation
    }

    fn made(plan: &Plan) -> Option<Step> {
        let operation = plan.members.membership()?.make.as_ref()?;
        Some(operation.step.clone())
    }
}

/// Both clocks agree.
fn at(now: Timestamp) -> Times {
    Times {
        wall: now,
        steady: now,
    }
}

/// Whether an announcement of this many bytes is read, for the table of bounds.
pub fn announcement_is_read(bytes: usize) -> bool {
    let mut world = World::new();
    let value = format!("{}cp-2", " ".repeat(bytes - "cp-2".len()));
    world.cluster["metadata"]["annotations"] = json!({"seedbed.dev/reimaged": value});
    world.rounds(1);
    let ledger = world.object().status.unwrap().ledger.unwrap();
    !ledger.reimaged_machines.is_empty()
}

impl World {
    /// Somebody says that a machine is gone for good.
    fn lose(&mut self, machine: &str) {
        let lost = Mark {
            lost: Some("burnt".to_owned()),
            ..Mark::default()
        };
        self.marks.insert(machine.to_owned(), lost);
    }

    fn announce(&mut self, value: Option<&str>) {
        self.cluster["metadata"]["annotations"] = match value {
            Some(value) => json!({"seedbed.dev/reimaged": value}),
            None => json!({}),
        };
    }

    /// Gives this machine a new member in the list and the ledger, as after a replacement.
    fn replace(&mut self, n: u64, generation: u64) {
        let name = format!("cp-{n}_{generation}");
        let member = &mut self.listed[usize::try_from(n).unwrap() - 1];
        member.id = MemberId(100 * generation + n);
        member.name.clone_from(&name);
        let slot = json!({"machine": format!("cp-{n}"), "generation": generation, "name": name,
            "peerURL": url(n), "memberID": format!("{:x}", 100 * generation + n),
            "started": true, "promoted": true});
        let ledger = &mut self.cluster["status"]["ledger"];
        let slots = ledger["slots"].as_array_mut().unwrap();
        let index = slots
            .iter()
            .position(|slot| slot["machine"] == format!("cp-{n}"))
            .unwrap();
        slots[index] = slot;
        ledger["lastGeneration"] = json!(generation);
        self.marks.insert(
            format!("cp-{n}"),
            Mark {
                keeps_data_of: Some(name),
                ..Mark::default()
            },
        );
    }

    /// Machines whose present member counts as reimaged.
    fn reimaged(&mut self) -> Vec<String> {
        let plan = self.round();
        let known = plan.members.membership().expect("members");
        let lost =
            known.facts.listed().iter().filter(|member| {
                matches!(member.loss, Some(seedbed_core::membership::Loss::Reimaged))
            });
        let mut lost: Vec<String> = lost.filter_map(|member| member.machine.clone()).collect();
        lost.sort();
        lost
    }
}

/// Format 1 recorded the annotation as a whole, and let it stay after the machine had its new member.
#[test]
fn an_announcement_that_format_1_has_handled_removes_no_member() {
    let mut world = World::new();
    world.replace(2, 1);
    world.announce(Some("cp-2,cp-3"));
    let recorded = json!({"value": "cp-2,cp-3", "generation": 0});
    world.cluster["status"]["ledger"]["reimaged"] = recorded.clone();
    assert_eq!(world.reimaged(), ["cp-3"], "only its member is still due");
    // After a rollback, the earlier definition prunes the new field.
    let ledger = world.cluster["status"]["ledger"].as_object_mut().unwrap();
    ledger.remove("reimagedMachines").unwrap();
    assert_eq!(world.reimaged(), ["cp-3"]);
    assert_eq!(world.cluster["status"]["ledger"]["reimaged"], recorded);

    world.announce(Some("cp-2"));
    assert!(world.reimaged().is_empty());
    world.announce(None);
    world.round();
    world.announce(Some("cp-2"));
    assert_eq!(world.reimaged(), ["cp-2"], "it is announced again");
}

/// A rollout gives up a member without a replacement: that of the ControlPlane, or the cluster's own. If the release is
/// withdrawn, the member stays, even if its removal was only held.
#[test]
fn a_member_is_given_up_only_while_its_release_is_requested() {
    let rollout = json!({"phase": "Rolling", "machine": "cp-2", "step": "GiveUp"});
    for (part, field, says) in [
        (
            "metadata",
            "annotations",
            json!({"seedbed.dev/given-up": "cp-2"}),
        ),
        ("status", "rollout", rollout),
    ] {
        let mut world = World::new();
        world.rounds(3);
        world.cluster[part][field] = says;
        assert!(world.reimaged().is_empty());
        let (machine, kept) = guarded("cp-2");
        let requested = Mark {
            release_requested: Some("it is old".to_owned()),
            ..kept.clone()
        };
        world.marks.insert(machine.clone(), requested);
        assert_eq!(world.reimaged(), ["cp-2"], "{part}");
        world.marks.insert(machine, kept);
        assert!(world.reimaged().is_empty());
    }
}

/// An announcement that names more machines does not refer to new members of the earlier ones.
#[test]
fn an_announcement_is_one_machines_and_is_used_once() {
    let mut world = World::new();
    world.rounds(3);
    world.announce(Some("cp-2"));
    assert_eq!(world.reimaged(), ["cp-2"]);
    world.replace(2, 1);
    assert!(world.reimaged().is_empty(), "the new member is not meant");
    world.announce(Some("cp-2,cp-3"));
    assert_eq!(world.reimaged(), ["cp-3"], "cp-2 was meant before");
    world.announce(Some("cp-3 cp-2"));
    assert_eq!(world.reimaged(), ["cp-3"]);
    // When the annotation is removed and set again, it refers to the present member.
    world.announce(None);
    assert!(world.reimaged().is_empty());
    world.announce(Some("cp-2"));
    assert_eq!(world.reimaged(), ["cp-2"]);
}

#[test]
fn an_announcement_that_is_too_long_announces_nothing_and_is_told() {
    let mut world = World::new();
    world.rounds(3);
    world.announce(Some("cp-3"));
    assert_eq!(world.reimaged(), ["cp-3"]);
    let long = format!("cp-2,{}", "x,".repeat(3_000));
    world.announce(Some(&long));
    for _ in 0..3 {
        assert_eq!(world.reimaged(), ["cp-3"], "what was said before stands");
    }
    let status = world.object().status.unwrap();
    let mut conditions = status.conditions.iter();
    let settled = conditions.find(|c| c.type_ == "MembershipSettled").unwrap();
    assert!(
        settled.message.contains("are read; name fewer"),
        "{}",
        settled.message
    );
}

proptest! {
    /// Whatever is announced, withdrawn and replaced, a member that was added after its machine was
    /// named never counts as reimaged.
    #[test]
    fn a_member_that_came_after_the_announcement_is_never_meant(
        edits in prop::collection::vec((0_u8..8, 0_u8..4), 1..12)
    ) {
        let mut world = World::new();
        world.rounds(1);
        // For each machine that is named: the last generation when it was first named.
        let mut named = BTreeMap::<u64, u64>::new();
        let (mut generations, mut last) = ([0_u64; 4], 0);
        for (names, replaced) in edits {
            let wanted: Vec<u64> = (1..=3).filter(|n| names & (1 << (n - 1)) != 0).collect();
            named.retain(|n, _| wanted.contains(n));
            for n in &wanted {
                named.entry(*n).or_insert(last);
            }
            let value: Vec<String> = wanted.iter().map(|n| format!("cp-{n}")).collect();
            world.announce(Some(&value.join(",")));
            let found = world.reimaged();
            let expected = (1..=3).filter(|n: &u64| {
                named.get(n).is_some_and(|at| generations[usize::try_from(*n).unwrap()] <= *at)
            });
            let expected: Vec<String> = expected.map(|n| format!("cp-{n}")).collect();
            prop_assert_eq!(found, expected);
            if (1..=3).contains(&replaced) {
                last += 1;
                generations[usize::from(replaced)] = last;
                world.replace(u64::from(replaced), last);
            }
        }
    }
}
