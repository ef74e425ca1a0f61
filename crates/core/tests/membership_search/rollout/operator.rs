//! The operator's rollout: the real `rollout::next` decides, possibly with a planted bug.

mod bugs;

use std::collections::HashMap;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use seedbed::crd::{RolloutApproval, RolloutPhase};
use seedbed::rollout::{self, Decision, Facts};

use super::facts::{self, Agent, Change, Progress, Seen, Sight};
use super::record::{HASH, SINCE, number, strategy};
use super::state::{Act, Approval, Goal, Record, Request, Trouble, Work, World};
use crate::fast::Fast;
use crate::operator::Operator;
use crate::state::{Kind, MACHINES};

pub use bugs::Bug;

/// [`Decision`] without its texts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Decided {
    pub record: Record,
    /// Whether the plan differs from the recorded one.
    pub is_new_plan: bool,
    pub act: Option<Act>,
    /// Whether the rollout waits for a person's approval.
    pub asks: bool,
}

pub struct Rollout {
    pub bug: Option<Bug>,
    /// `spec.rollout.approval`.
    pub approval: RolloutApproval,
    known: HashMap<(Sight, u64), Decided, Fast>,
}

impl Rollout {
    pub fn new(approval: RolloutApproval, bug: Option<Bug>) -> Self {
        Self {
            bug,
            approval,
            known: HashMap::default(),
        }
    }

    pub fn decide(&mut self, world: &World, members: &mut Operator) -> Decided {
        let sight = sight(world, members);
        let key = (sight, known_of(world));
        if let Some(known) = self.known.get(&key) {
            return *known;
        }
        let mut facts = self.facts(world, &sight);
        self.mislead(&mut facts, world);
        let decision = rollout::next(&facts);
        let decided = decided(&decision, world);
        let decided = self.spoil(decided, world);
        self.known.insert(key, decided);
        decided
    }

    fn facts(&self, world: &World, sight: &Sight) -> Facts {
        let since: Timestamp = SINCE.parse().expect("a time");
        let minutes = [0, 11, 16, 31][usize::from(world.age)];
        let approved = match world.approval {
            Approval::None => None,
            Approval::Given | Approval::GivenWithoutSpare => Some(HASH),
            Approval::Earlier => Some("fedcba9876543210"),
        };
        Facts {
            approval: self.approval,
            approved: approved.map(str::to_owned),
            generation: Some(i64::from(world.wanted) + 1),
            replicas: usize::from(world.cluster.size),
            now: since + SignedDuration::from_mins(minutes),
            watched: Duration::from_secs(3600),
            ..facts::facts(sight, world.record.status(), strategy(world.is_in_place))
        }
    }
}

/// What else a decision depends on, as a key for the cache.
fn known_of(world: &World) -> u64 {
    let seen = World {
        has_recorded_window: false,
        is_broken: false,
        is_withdrawn: false,
        late: None,
        specs: 0,
        deeds: 0,
        ..*world
    };
    seen.pack().2
}

/// Removes the texts from a decision. Checks that an unfinished rollout says what it waits for.
fn decided(decision: &Decision, world: &World) -> Decided {
    let said = decision.record.as_ref().expect("a record");
    assert!(
        said.message.is_some() || said.plan.is_none(),
        "the rollout does not say what it waits for: {world:?}"
    );
    let hash = said.plan.as_ref().map(|plan| plan.hash.as_str());
    let change = || facts::change_name(Change::Recorded, &world.record.status());
    let act = decision.act.as_ref().map(|act| {
        let machine = number(act.machine());
        match act {
            rollout::Act::Release { .. } => Act::Release(machine),
            rollout::Act::Drain { .. } | rollout::Act::TakeOut { .. } => {
                panic!("no Node needs a drain: {world:?}")
            }
            rollout::Act::CloseWindow { .. } => Act::CloseWindow(machine),
            rollout::Act::AskForWindow { change: name, .. } => {
                assert_eq!(*name, change());
                Act::AskForWindow(machine)
            }
            rollout::Act::Restart { change: name, .. } => {
                assert_eq!(*name, change());
                Act::Restart(machine)
            }
        }
    });
    Decided {
        record: Record::of(said),
        is_new_plan: hash.is_some_and(|hash| hash != HASH),
        act,
        asks: matches!(
            said.phase,
            RolloutPhase::AwaitingApproval | RolloutPhase::Failed
        ),
    }
}

/// What a reconcile sees of a state.
fn sight(world: &World, members: &mut Operator) -> Sight {
    let cluster = &world.cluster;
    let mut machines = [Seen::default(); MACHINES];
    for (machine, row) in cluster.all() {
        let own = world.get(machine);
        let has_slot = row.kind.listed() && row.kind != Kind::Unrecorded;
        // An agent ends with a minor kubelet's static pods, and in a reboot.
        let has_ended =
            world.goal != Goal::Files && own.change.of_kubelet && own.change.work == Work::Away;
        let answers = world.answers(machine) && !has_ended;
        let last = match own.change.work {
            Work::None => None,
            Work::Given | Work::Away => Some(Progress::AtWork),
            Work::Done => Some(Progress::Done),
            Work::Failed => Some(Progress::Failed),
        };
        let agent = Agent {
            has_drift: own.trouble == Trouble::Edited,
            last: last.map(|progress| (named(own.change.is_recorded), progress)),
        };
        machines[usize::from(machine)] = Seen {
            member: has_slot.then_some(row.kind.started()),
            leads: cluster.leader == Some(machine),
            is_ready: world.is_ready(machine),
            has_node: false,
            pods: own.pods,
            kubelet: own.kubelet,
            agent: (answers && own.trouble != Trouble::Silent).then_some(agent),
            release_requested: row.leaving,
            window: match own.request {
                Request::None => None,
                Request::Recorded => Some(Change::Recorded),
                Request::Earlier => Some(Change::Earlier),
            },
        };
    }
    // Nodes are read through any API server that is ready.
    let has_api = machines.iter().any(|seen| seen.is_ready);
    for seen in &mut machines {
        seen.has_node = has_api && seen.member == Some(true);
    }
    let learns = cluster.all().any(|(_, row)| row.kind.learns());
    // With a request, the EtcdCluster is never settled: it waits to open the window, or holds a second one.
    let is_asked = machines.iter().any(|seen| seen.window.is_some());
    let is_settled = cluster.pending.is_none()
        && cluster.voters() == usize::from(cluster.size)
        && !learns
        && !is_asked
        && members.is_idle(cluster);
    let open_window = cluster.open_window().map(|machine| {
        let is_asked_for = cluster.get(machine).asks;
        let is_recorded = match world.get(machine).request {
            Request::Recorded if is_asked_for => true,
            Request::Earlier if is_asked_for => false,
            _ => world.has_recorded_window,
        };
        (machine, named(is_recorded))
    });
    Sight {
        machines,
        count: cluster.count,
        wanted: world.wanted,
        is_minor: world.goal == Goal::Minor,
        is_settled,
        open_window,
    }
}

fn named(is_recorded: bool) -> Change {
    match is_recorded {
        true => Change::Recorded,
        false => Change::Earlier,
    }
}
