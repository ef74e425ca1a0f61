//! The operator. Facts come from the real `evidence`, and decisions from the real `plan`, `check` and `Operation::outcome`, or
//! from a planner with a planted bug.

// With explicit paths, because `etcd_model` also includes this file.
#[path = "operator/bugs.rs"]
mod bugs;
#[path = "operator/facts.rs"]
mod facts;

use std::collections::HashMap;

use seedbed::domain::MemberId;
use seedbed::membership::{Facts, Operation, Outcome, Step, member_name, plan};

use super::fast::Fast;
use super::state::{Op, State, pack_op};

pub use bugs::Bug;

/// Which steps the operator takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Those that the planner chooses.
    Real,
    /// Any step that the rules allow, even one that the planner would not propose.
    AnyStep,
}

/// The operator, with a cache of its decisions.
pub struct Operator {
    pub mode: Mode,
    pub bug: Option<Bug>,
    decisions: HashMap<u128, Vec<Op>, Fast>,
    outcomes: HashMap<u128, Verdict, Fast>,
    idle: HashMap<u128, bool, Fast>,
}

/// [`Outcome`] without its texts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Done,
    Retry,
    Abandon,
    Wait,
}

const LAST_GENERATION: u64 = 7;
/// The reason in every request for a window.
const RESTART: &str = "new kernel";

pub fn id(machine: u8, generation: bool) -> MemberId {
    MemberId(u64::from(machine) + 1 + 16 * u64::from(generation))
}

fn op_of(id: MemberId) -> (u8, bool) {
    (((id.0 & 15) - 1) as u8, id.0 & 16 != 0)
}

fn machine_name(machine: u8) -> String {
    format!("m{machine}")
}

fn url(machine: u8) -> String {
    format!("https://198.18.0.1{machine}:2380")
}

pub fn step(op: Op) -> Step {
    match op {
        Op::Add(machine) => Step::AddLearner {
            machine: machine_name(machine),
            name: member_name(&machine_name(machine), LAST_GENERATION + 1),
            peer_url: url(machine),
        },
        Op::Promote(machine, generation) => Step::Promote {
            id: id(machine, generation),
            machine: machine_name(machine),
        },
        Op::Remove(machine, generation) => Step::Remove {
            id: id(machine, generation),
            machine: Some(machine_name(machine)),
            why: String::new(),
        },
        Op::Move(from, to) => Step::MoveLeader {
            from: id(from, false),
            to: id(to, false),
        },
        Op::Window(machine) => window(machine, false),
    }
}

fn window(machine: u8, generation: bool) -> Step {
    Step::Window {
        id: id(machine, generation),
        machine: machine_name(machine),
        why: RESTART.to_owned(),
    }
}

fn op(step: &Step) -> Op {
    match step {
        Step::AddLearner { machine, .. } => Op::Add(machine[1..].parse().expect("a number")),
        Step::Promote { id, .. } => {
            let (machine, generation) = op_of(*id);
            Op::Promote(machine, generation)
        }
        Step::Remove { id, .. } => {
            let (machine, generation) = op_of(*id);
            Op::Remove(machine, generation)
        }
        Step::MoveLeader { from, to } => Op::Move(op_of(*from).0, op_of(*to).0),
        Step::Window { id, .. } => Op::Window(op_of(*id).0),
    }
}

impl Operator {
    pub fn new(mode: Mode, bug: Option<Bug>) -> Self {
        Self {
            mode,
            bug,
            decisions: HashMap::default(),
            outcomes: HashMap::default(),
            idle: HashMap::default(),
        }
    }

    /// The operations that it may record now.
    pub fn decide(&mut self, state: &State) -> Vec<Op> {
        let key = observation(state);
        if let Some(known) = self.decisions.get(&key) {
            return known.clone();
        }
        let facts = self.facts(state);
        let steps = match (self.mode, self.bug) {
            (Mode::Real, None) => plan(&facts).step.into_iter().collect(),
            (Mode::Real, Some(_)) => self.first(&facts),
            (Mode::AnyStep, _) => self.any(&facts),
        };
        let ops: Vec<Op> = steps.iter().map(op).collect();
        self.decisions.insert(key, ops.clone());
        ops
    }

    /// What became of the recorded operation, or whether to call it (again).
    pub fn outcome(&mut self, state: &State) -> Verdict {
        let Some(pending) = state.pending else {
            return Verdict::Wait;
        };
        let key = observation(state);
        if let Some(known) = self.outcomes.get(&key) {
            return *known;
        }
        let facts = self.facts(state);
        let operation = Operation {
            step: step_now(pending, state),
        };
        let verdict = match operation.outcome(&facts) {
            Outcome::Done(_) => Verdict::Done,
            Outcome::Retry => Verdict::Retry,
            Outcome::Abandon(_) => Verdict::Abandon,
            Outcome::Wait(_) => Verdict::Wait,
        };
        let verdict = self.misjudge(verdict, pending, state, &operation.step, &facts);
        self.outcomes.insert(key, verdict);
        verdict
    }

    /// Whether the planner has no step to take, now or later.
    pub fn is_idle(&mut self, state: &State) -> bool {
        let key = observation(state);
        if let Some(known) = self.idle.get(&key) {
            return *known;
        }
        let decision = plan(&self.facts(state));
        let is_idle = decision.step.is_none() && decision.held.is_empty();
        self.idle.insert(key, is_idle);
        is_idle
    }

    fn any(&self, facts: &Facts) -> Vec<Step> {
        if facts.pending.is_some() {
            return Vec::new();
        }
        let mut steps = every_step(facts);
        steps.retain(|step| self.passes(step, facts));
        steps
    }
}

/// The step of a recorded operation. Moves and windows are for the current members of their machines.
fn step_now(op: Op, state: &State) -> Step {
    match op {
        Op::Move(from, to) => Step::MoveLeader {
            from: id(from, state.get(from).generation),
            to: id(to, state.get(to).generation),
        },
        Op::Window(machine) => window(machine, state.get(machine).generation),
        op => step(op),
    }
}

/// Every possible step, safe or not.
fn every_step(facts: &Facts) -> Vec<Step> {
    let mut steps = Vec::new();
    for member in facts.listed() {
        let machine = member.machine.clone();
        let (restarted, generation) = op_of(member.id);
        steps.push(window(restarted, generation));
        steps.push(Step::Remove {
            id: member.id,
            machine: machine.clone(),
            why: String::new(),
        });
        steps.push(Step::Promote {
            id: member.id,
            machine: machine.unwrap_or_default(),
        });
        if let Some(leader) = facts.leader
            && leader != member.id
        {
            steps.push(Step::MoveLeader {
                from: leader,
                to: member.id,
            });
        }
    }
    for machine in &facts.goal.machines {
        steps.push(Step::AddLearner {
            machine: machine.name.clone(),
            name: member_name(&machine.name, facts.next_generation),
            peer_url: machine.peer_url.clone(),
        });
    }
    steps
}

/// Everything that the operator can see of a state, as a key for its caches.
fn observation(state: &State) -> u128 {
    let works = state.works();
    let mut key = 0;
    for machine in &state.machines {
        let lists = machine.linked() && works && machine.kind.votes();
        for (value, width) in [
            (machine.kind as u128, 4),
            (u128::from(machine.answers()), 1),
            (u128::from(lists), 1),
            (u128::from(machine.linked()), 1),
            (u128::from(machine.seen()), 1),
            (u128::from(machine.machine_answers()), 1),
            (u128::from(machine.reports_damage()), 1),
            (u128::from(machine.generation), 1),
            (u128::from(machine.late), 1),
            (u128::from(machine.leaving), 1),
            (u128::from(machine.asks), 1),
            (u128::from(machine.attempts), 2),
        ] {
            key = key << width | value;
        }
    }
    for (value, width) in [
        (u128::from(state.leader.unwrap_or(7)), 3),
        (u128::from(state.given_up.unwrap_or(7)), 3),
        (u128::from(state.size / 2), 2),
        (u128::from(state.unsettled), 1),
        (u128::from(state.in_flight), 1),
        (pack_op(state.pending), 9),
        (u128::from(state.overdue), 1),
        (u128::from(state.count), 3),
    ] {
        key = key << width | value;
    }
    key
}
