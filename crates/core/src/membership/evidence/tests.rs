//! The rules of C.1, tested with rounds at chosen seconds. This file: how long a member has to be silent.

mod contradictions;
mod mere_silence;
mod pauses;
mod random_rounds;
mod reported_losses;
mod windows;

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;

use super::*;
use crate::domain::{ClusterId, MemberId};
use crate::membership::check;
use crate::membership::facts::Loss;
use crate::membership::goal::Candidate;
use crate::membership::round::Recorded;
use crate::membership::step::Operation;
use crate::membership::views::{Alarm, Answer, ListedMember};

const TIMEOUT: u64 = 300;
/// The member that the tests act on. Usually member 1 leads.
const THIRD: u64 = 3;

/// Three members and a spare machine, as the next round will observe them.
#[derive(Clone)]
struct Scene {
    goal: Goal,
    ledger: Recorded,
    pending: Option<Operation>,
    /// Members that do not answer.
    silent: BTreeSet<u64>,
    /// The machines that are asked, and whether they answer.
    machines: BTreeMap<String, bool>,
    /// The members that report their connections, and whom they see besides all members that answer.
    sees: BTreeMap<u64, BTreeSet<u64>>,
    leader: u64,
    learner: Option<u64>,
    errors: Vec<Alarm>,
    /// The store's revision, by linearizable reads.
    revision: i64,
    db_size_bytes: i64,
    accepted_rollback: Option<i64>,
    /// The member that claims another revision, and alone reports `errors`.
    liar: Option<(u64, i64)>,
    /// The member that lists only itself.
    usurper: Option<u64>,
    /// Seconds from the first probe to the last answer.
    took: u64,
    history: History,
}

fn name(member: u64) -> String {
    format!("cp-{member}")
}

/// Differs from the machine's name, as it does for every member that has joined after the founding.
fn member_name(member: u64) -> String {
    check::member_name(&name(member), 1)
}

/// Parsed as the etcd client does it.
fn alarms(text: &str) -> Vec<Alarm> {
    crate::membership::alarm(text).into_iter().collect()
}

fn url(member: u64) -> String {
    format!("https://198.18.0.1{member}:2380")
}

fn moment(second: u64) -> Timestamp {
    let start: Timestamp = "2026-11-01T00:00:00Z".parse().unwrap();
    start + Duration::from_secs(second)
}

impl Scene {
    fn new() -> Self {
        let candidate = |member| Candidate {
            name: name(member),
            peer_url: url(member),
            ..Candidate::default()
        };
        let recorded = |member| RecordedMember {
            machine: name(member),
            name: member_name(member),
            peer_url: url(member),
            id: Some(MemberId(member)),
            guarded: true,
            lacks_config: false,
            silent_since: None,
            silent_for: None,
        };
        Self {
            goal: Goal {
                size: 3,
                machines: (1..=4).map(candidate).collect(),
                remove_lost: true,
                drains: None,
            },
            ledger: Recorded {
                cluster_id: Some(ClusterId(0xc1)),
                members: (1..=3).map(recorded).collect(),
                ..Recorded::default()
            },
            pending: None,
            silent: BTreeSet::new(),
            machines: BTreeMap::new(),
            sees: BTreeMap::from([(1, BTreeSet::new()), (2, BTreeSet::new())]),
            leader: 1,
            learner: None,
            errors: Vec::new(),
            revision: 80,
            db_size_bytes: 20_480,
            accepted_rollback: None,
            liar: None,
            usurper: None,
            took: 0,
            history: History::default(),
        }
    }

    /// Neither the third member nor its machine answers, and no member sees it.
    fn dark() -> Self {
        let mut scene = Self::new();
        scene.round(0);
        scene.silence(THIRD);
        scene.machines.insert(name(THIRD), false);
        scene
    }

    fn silence(&mut self, member: u64) {
        self.silent.insert(member);
        self.sees.remove(&member);
    }

    fn candidate(&mut self, member: u64) -> &mut Candidate {
        let machines = &mut self.goal.machines;
        machines
            .iter_mut()
            .find(|m| m.name == name(member))
            .unwrap()
    }

    fn answer(&self, member: u64) -> Answer {
        let listed = |member| ListedMember {
            id: MemberId(member),
            name: member_name(member),
            peer_urls: vec![url(member)],
            client_urls: vec![url(member)],
            is_learner: self.learner == Some(member),
        };
        Answer {
            cluster_id: ClusterId(0xc1),
            member_id: MemberId(member),
            leader: Some(MemberId(self.leader)),
            raft_term: 2,
            raft_index: 100,
            raft_applied_index: 100,
            db_size_bytes: self.db_size_bytes,
            version: "3.7.0".to_owned(),
            is_learner: self.learner == Some(member),
            errors: match self.liar {
                Some((liar, _)) if liar != member => Vec::new(),
                _ => self.errors.clone(),
            },
            members: if self.learner == Some(member) {
                Err("a learner has no list".to_owned())
            } else {
                let alone = self.usurper.filter(|usurper| *usurper == member);
                let all = alone.map_or(1..=3, |alone| alone..=alone);
                Ok(all.map(listed).collect())
            },
            revision: match self.liar {
                Some((liar, claim)) if liar == member => claim,
                _ => self.revision,
            },
        }
    }

    /// A round that ends at this second.
    fn round(&mut self, second: u64) -> Facts {
        let view = |member: u64| MemberView {
            name: member_name(member),
            machine: name(member),
            peer_url: url(member),
            answer: if self.silent.contains(&member) {
                Err("no answer".to_owned())
            } else {
                Ok(self.answer(member))
            },
        };
        let views = MemberViews {
            members: (1..=3).map(view).collect(),
        };
        let answering = (1..=3).filter(|member| !self.silent.contains(member));
        let sees = self.sees.iter().map(|(member, others)| {
            let seen = answering
                .clone()
                .chain(others.iter().copied())
                .map(MemberId);
            (MemberId(*member), seen.collect())
        });
        evidence(
            &ProbeRound {
                asked_at: moment(second.saturating_sub(self.took)),
                now: moment(second),
                goal: self.goal.clone(),
                ledger: &self.ledger,
                pending: self.pending.as_ref(),
                called_at: None,
                views: &views,
                machines: &self.machines,
                sees: &sees.collect(),
                loss_timeout: Duration::from_secs(TIMEOUT),
                snapshot_verified_at: None,
                accepted_rollback: self.accepted_rollback,
            },
            &mut self.history,
        )
    }

    /// Rounds every 15 seconds, the last one at `to`.
    fn rounds(&mut self, from: u64, to: u64) -> Facts {
        for second in (from..to).step_by(15) {
            self.round(second);
        }
        self.round(to)
    }
}

fn loss(facts: &Facts) -> Option<Loss> {
    facts.member(MemberId(THIRD)).unwrap().loss.clone()
}

fn is_silence(facts: &Facts) -> bool {
    matches!(loss(facts), Some(Loss::Silent { too_soon: None, .. }))
}

#[test]
fn silence_is_evidence_after_the_timeout_and_not_before() {
    let mut scene = Scene::dark();
    assert_eq!(loss(&scene.rounds(15, 15 + TIMEOUT - 1)), None);
    assert!(is_silence(&scene.round(15 + TIMEOUT)));
    // Any sign of life resets the timer.
    scene.machines.insert(name(THIRD), true);
    assert_eq!(loss(&scene.round(330)), None);
    scene.machines.insert(name(THIRD), false);
    assert_eq!(loss(&scene.rounds(345, 345 + TIMEOUT - 1)), None);
    assert!(is_silence(&scene.round(345 + TIMEOUT)));
}

#[test]
fn a_machine_that_is_gone_is_forgotten() {
    let mut scene = Scene::new();
    let (third, fourth) = (name(THIRD), name(4));
    for machine in [&third, &fourth] {
        scene.machines.insert(machine.clone(), false);
    }
    scene.round(0);
    scene.goal.machines.truncate(2);
    let window = ("a new kernel".to_owned(), moment(0));
    scene.history.windows.insert(fourth.clone(), window);
    scene.round(15);
    assert!(!scene.history.machines.contains_key(&fourth));
    assert!(!scene.history.windows.contains_key(&fourth));
    // This machine still has a member.
    assert!(scene.history.machines.contains_key(&third));
}

/// Silence that an earlier process has observed counts. Time without an operator does not.
#[test]
fn an_operator_that_has_just_started_goes_on_from_what_was_watched() {
    for watched in [0, 60, TIMEOUT - 30, TIMEOUT] {
        let mut scene = Scene::dark();
        scene.history = History::default();
        scene.ledger.members[2].silent_since = Some(moment(0));
        scene.ledger.members[2].silent_for = Some(Duration::from_secs(watched));
        let start = 100 * TIMEOUT;
        let due = start + (TIMEOUT - watched).max(30);
        assert_eq!(loss(&scene.rounds(start, due - 1)), None, "{watched}");
        assert!(is_silence(&scene.round(due)), "{watched}");
    }
}

#[test]
fn what_nobody_watched_is_not_counted_as_silence() {
    // The operator was paused, or without its API server, for ten hours. The machine reboots before and after.
    let mut scene = Scene::dark();
    scene.rounds(15, 30);
    let back = 36_000;
    assert_eq!(loss(&scene.rounds(back, back + 31)), None);
    // The rounds before the gap count for fifteen seconds, because the first one only starts the timer.
    let due = back + TIMEOUT - 15;
    assert_eq!(loss(&scene.rounds(back + 45, due - 1)), None);
    assert!(is_silence(&scene.round(due)));
}

proptest! {
    /// For any rounds, however far apart: a voter is lost once its silence was observed for the whole timeout, and never
    /// before.
    #[test]
    fn a_voter_is_lost_after_the_timeout_was_watched_and_never_before(
        steps in prop::collection::vec((0_u64..200, prop::bool::weighted(0.95)), 1..80),
        restarts in prop::collection::vec(prop::bool::weighted(0.05), 80),
    ) {
        let mut scene = Scene::dark();
        let (mut second, mut watched, mut watching) = (0, 0, 0);
        // The member answered in the first round of the scene.
        let mut was_dark = false;
        for (index, (step, dark)) in steps.into_iter().enumerate() {
            second += step;
            if restarts[index] {
                // The recorded time is rounded down to whole minutes.
                scene.ledger.members[2].silent_since = Some(moment(0));
                scene.ledger.members[2].silent_for = Some(Duration::from_secs(watched / 60 * 60));
                (scene.history, watched, watching) = (History::default(), watched / 60 * 60, 0);
            } else if step > 60 {
                watching = 0;
            } else {
                watched += step;
                watching += step;
            }
            scene.machines.insert(name(THIRD), !dark);
            if !dark || !was_dark {
                watched = 0;
                scene.ledger.members[2].silent_since = None;
                scene.ledger.members[2].silent_for = None;
            }
            let lost = is_silence(&scene.round(second));
            prop_assert_eq!(lost, dark && watched >= TIMEOUT && watching >= 30,
                "{} s watched at second {}", watched, second);
            was_dark = dark;
        }
    }
}
