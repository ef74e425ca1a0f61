//! Visits every state that an approved restore of three machines can reach, while machines and agents come and go, tasks fail,
//! and the operator acts on what it saw some time ago. The operator remembers nothing, so it may have died anywhere.

use std::collections::{BTreeMap, BTreeSet};

use super::*;

const NAMES: [&str; 3] = ["cp-1", "cp-2", "cp-3"];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Task {
    Stage,
    Stop,
    Start,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Machine {
    is_on: bool,
    is_agent_silent: bool,
    /// It was installed again, for the new founder.
    is_new: bool,
    task: Option<Task>,
    is_staged: bool,
    is_stopped: bool,
    is_started: bool,
}

impl Machine {
    fn has_old_data(self) -> bool {
        !self.is_new && !self.is_stopped && !self.is_started
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Act {
    Hold(bool),
    BackUp,
    Record,
    Order(Task, [bool; 3]),
    Finish,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct World {
    machines: [Machine; 3],
    is_held: bool,
    is_backed_up: bool,
    is_recorded: bool,
    is_finished: bool,
    /// What the operator has decided, and has yet to do.
    decided: Option<Act>,
}

type Planner = fn(&Facts<'_>) -> Step;

fn decide(world: &World, plan: &RestorePlan, planner: Planner) -> Option<Act> {
    let is_renamed = world.is_recorded && plan.machines[0].role == RestoreRole::NewFounder;
    let seen = |index: usize| {
        let (machine, name) = (world.machines[index], NAMES[index]);
        let member = |is_new| Some(if is_new { "cp-1_1" } else { name }.to_owned());
        let report = RestoreReport {
            member: member(machine.is_new),
            is_busy: machine.task.is_some(),
            is_staged: machine.is_staged,
            is_stopped: machine.is_stopped,
            is_started: machine.is_started,
            ..RestoreReport::default()
        };
        let answers = machine.is_on && !machine.is_agent_silent;
        Seen {
            name: name.to_owned(),
            address: String::new(),
            member: member(is_renamed).filter(|_| index == 0 || !world.is_recorded),
            has_started: true,
            runs_etcd: machine.is_on && (machine.has_old_data() || machine.is_started),
            is_on: machine.is_on,
            report: answers.then_some(report).ok_or_else(String::new),
        }
    };
    let step = planner(&Facts {
        plan,
        founder: &plan.machines[0],
        machines: &[0, 1, 2].map(seen),
        is_held: world.is_held,
        is_backed_up: world.is_backed_up,
        is_recorded: world.is_recorded,
        serves: world.machines[0].is_on && world.machines[0].is_started,
        cluster: "prod",
        record: "this EtcdRestore",
    });
    Some(match step {
        Step::Hold | Step::Release => Act::Hold(step == Step::Hold),
        Step::BackUp => Act::BackUp,
        Step::Record => Act::Record,
        Step::Stage => Act::Order(Task::Stage, [true, false, false]),
        Step::Start => Act::Order(Task::Start, [true, false, false]),
        Step::Stop(names) => Act::Order(
            Task::Stop,
            NAMES.map(|name| names.iter().any(|one| one == name)),
        ),
        Step::Finish => Act::Finish,
        Step::Wait(_) | Step::Held(_) => return None,
    })
}

fn successors(world: World, plan: &RestorePlan, planner: Planner) -> Vec<World> {
    let mut all = Vec::new();
    let mut add = |change: &dyn Fn(&mut World)| {
        let mut next = world;
        change(&mut next);
        all.push(next);
    };
    for (index, machine) in world.machines.into_iter().enumerate() {
        add(&|next| next.machines[index].is_on ^= true);
        add(&|next| next.machines[index].is_agent_silent ^= true);
        if let Some(task) = machine.task.filter(|_| machine.is_on) {
            add(&|next| next.machines[index].task = None);
            add(&|next| {
                let done = &mut next.machines[index];
                done.task = None;
                match task {
                    Task::Stage => done.is_staged = true,
                    Task::Stop => done.is_stopped = true,
                    Task::Start => done.is_started = true,
                }
            });
        }
    }
    if world.is_recorded
        && plan.machines[0].role == RestoreRole::NewFounder
        && !world.machines[0].is_new
    {
        let fresh = Machine {
            is_new: true,
            ..Machine::default()
        };
        add(&|next| next.machines[0] = fresh);
    }
    add(&|next| next.decided = decide(&world, plan, planner));
    add(&|next| match next.decided.take() {
        None => {}
        Some(Act::Hold(holds)) => next.is_held = holds,
        Some(Act::BackUp) => next.is_backed_up = true,
        Some(Act::Record) => next.is_recorded = true,
        Some(Act::Finish) => next.is_finished = true,
        Some(Act::Order(task, asked)) => {
            for (machine, _) in next
                .machines
                .iter_mut()
                .zip(asked)
                .filter(|(_, asked)| *asked)
            {
                // An order names the member that it is for.
                let is_for_it = task != Task::Stop || !machine.is_new;
                if machine.is_on && !machine.is_agent_silent && is_for_it {
                    machine.task.get_or_insert(task);
                }
            }
        }
    });
    all
}

fn broken(world: &World, plan: &RestorePlan) -> Option<&'static str> {
    let [founder, ..] = world.machines;
    let rows = || plan.machines.iter().zip(world.machines);
    let is_stopping = rows().any(|(_, one)| one.is_stopped || one.task == Some(Task::Stop));
    let starts = founder.is_started || founder.task == Some(Task::Start);
    let is_left = rows().any(|(row, one)| row.role == RestoreRole::Rejoins && one.has_old_data());
    let is_proven = founder.is_staged || plan.machines[0].role == RestoreRole::NewFounder;
    let rules = [
        (
            is_stopping && !is_proven,
            "a member stops before the data is staged",
        ),
        (
            is_stopping && !world.is_backed_up,
            "a member stops before the backup",
        ),
        (
            is_stopping && !world.is_held && !world.is_recorded,
            "members stop while they may be replaced",
        ),
        (
            starts && !world.is_recorded,
            "a cluster starts that the ledger does not have",
        ),
        (
            starts && !founder.is_staged,
            "a cluster starts without data",
        ),
        (
            starts && is_left,
            "two clusters can run, although all lost machines are off",
        ),
        (
            world.is_finished && (world.is_held || !founder.is_started),
            "it ends halfway",
        ),
    ];
    rules
        .into_iter()
        .find_map(|(is_broken, rule)| is_broken.then_some(rule))
}

/// The first rule that is broken under any plan.
fn search(planner: Planner) -> Option<&'static str> {
    use RestoreRole::{Founder, NewFounder, Off, Rejoins};
    for roles in [
        [Founder, Off, Off],
        [Founder, Rejoins, Off],
        [Founder, Rejoins, Rejoins],
        [NewFounder, Off, Off],
    ] {
        let row = |index: usize| RestoreMachine {
            name: NAMES[index].to_owned(),
            address: String::new(),
            member: Some(NAMES[index].to_owned()),
            role: roles[index],
        };
        let plan = RestorePlan {
            machines: [0, 1, 2].map(row).into(),
            ..RestorePlan::default()
        };
        let machines = roles.map(|role| Machine {
            is_on: matches!(role, Founder | Rejoins),
            ..Machine::default()
        });
        let mut left = vec![World {
            machines,
            ..World::default()
        }];
        let mut before = BTreeMap::from([(left[0], Vec::new())]);
        while let Some(world) = left.pop() {
            if let Some(rule) = broken(&world, &plan) {
                return Some(rule);
            }
            for next in successors(world, &plan, planner)
                .into_iter()
                .filter(|_| !world.is_finished)
            {
                left.extend((!before.contains_key(&next)).then_some(next));
                before.entry(next).or_default().push(world);
            }
        }
        left.extend(before.keys().filter(|world| world.is_finished));
        let mut can_finish = BTreeSet::from_iter(left.clone());
        while let Some(world) = left.pop() {
            left.extend(
                before[&world]
                    .iter()
                    .filter(|earlier| can_finish.insert(**earlier)),
            );
        }
        if can_finish.len() < before.len() {
            return Some("a state has no way out");
        }
    }
    None
}

#[test]
fn one_approval_never_leaves_two_clusters_and_every_state_has_a_way_out() {
    assert_eq!(search(next), None);
}

#[test]
fn the_search_finds_planted_bugs() {
    let trusts_silence: Planner = |facts| match next(facts) {
        Step::Held(_) if facts.is_backed_up && !facts.is_recorded => Step::Record,
        step => step,
    };
    let never_releases: Planner = |facts| match next(facts) {
        Step::Release => Step::Wait(String::new()),
        step => step,
    };
    let two = "two clusters can run, although all lost machines are off";
    assert_eq!(search(trusts_silence), Some(two));
    assert_eq!(search(never_releases), Some("a state has no way out"));
}
