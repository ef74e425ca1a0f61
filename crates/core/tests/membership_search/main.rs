//! Searches every reachable state of small models, which combine failing machines, etcd's rules of membership, and the real
//! planner. No action of the operator may cost quorum or data. From every state in which a majority can come back, the cluster
//! has to reach its goal.
//!
//! Only fast with optimizations: `cargo test --release --test membership_search -- --nocapture`.
#![allow(
    clippy::disallowed_methods,
    clippy::print_stdout,
    clippy::too_many_lines,
    clippy::unwrap_used,
    reason = "a test tells what it has seen"
)]

// The files in tests/support are shared with targets that know these modules as `seedbed`.
extern crate seedbed_core as seedbed;

mod departure;
#[path = "../../../../tests/support/etcd_rules.rs"]
#[allow(
    dead_code,
    reason = "shared with the test that plays them against etcd"
)]
mod etcd_rules;
mod fast;
mod liveness;
mod members;
mod operator;
mod rollout;
mod search;
mod state;
mod wave;
mod world;

use members::Members;
use operator::{Bug, Mode};
use search::Found;
use seedbed::membership::Invariant;
use state::{Disk, State, View};

/// A model to search: its initial state, and how many faults, spec changes and delayed calls may happen.
#[derive(Clone, Copy)]
struct Scenario {
    name: &'static str,
    voters: u8,
    spares: u8,
    size: u8,
    /// The last voter is a founder that has yet to start.
    unstarted: bool,
    faults: u8,
    specs: u8,
    delays: u8,
    /// Number of voters to restart, each in a window. The first one leads.
    restarts: u8,
    /// Number of voters whose data is damaged, counted from the last.
    damaged: u8,
}

impl Scenario {
    fn start(&self) -> State {
        let mut state = State {
            faults: self.faults,
            specs: self.specs,
            delays: self.delays,
            ..State::founded(self.voters, self.spares, self.unstarted, self.size)
        };
        for machine in 0..self.restarts {
            state.at(machine).asks = true;
        }
        for machine in self.voters - self.damaged..self.voters {
            let row = state.at(machine);
            (row.disk, row.view) = (Disk::Damaged, View::Down);
        }
        state
    }
}

const fn world(
    name: &'static str,
    (voters, spares, size): (u8, u8, u8),
    (faults, specs, delays): (u8, u8, u8),
) -> Scenario {
    Scenario {
        name,
        voters,
        spares,
        size,
        unstarted: false,
        faults,
        specs,
        delays,
        restarts: 0,
        damaged: 0,
    }
}

const fn restarting(restarts: u8, scenario: Scenario) -> Scenario {
    Scenario {
        restarts,
        ..scenario
    }
}

const THREE_AND_A_SPARE: Scenario = world("3 voters, 1 spare", (3, 1, 3), (3, 0, 0));
const THREE_AND_TWO: Scenario = world("3 voters, 2 spares", (3, 2, 3), (1, 1, 0));
const DELAYED: Scenario = world("3 voters, 1 spare, a call delayed", (3, 1, 3), (1, 1, 1));
const ONE: Scenario = world("1 voter, 2 spares", (1, 2, 1), (2, 1, 1));
const FIVE: Scenario = world("5 voters", (5, 0, 5), (2, 0, 0));
const FOUR: Scenario = world("4 voters found, 3 wanted", (4, 0, 3), (1, 0, 1));
const FOUNDING: Scenario = Scenario {
    unstarted: true,
    ..world("3 founders, 1 of them late, 1 spare", (3, 1, 3), (1, 0, 0))
};

/// Smaller models for [`Mode::AnyStep`], which has many more transitions.
const THREE_ANY: Scenario = world("3 voters, 1 spare", (3, 1, 3), (2, 0, 0));
const THREE_CHANGED: Scenario = world("3 voters, 1 spare, spec changed", (3, 1, 3), (0, 1, 0));
const ONE_ANY: Scenario = world("1 voter, 2 spares", (1, 2, 1), (1, 1, 0));

const TWO_RESTARTED: Scenario = restarting(2, world("3 voters, 2 restarted", (3, 0, 3), (1, 0, 0)));

const ANY: [Scenario; 7] = [
    THREE_ANY,
    THREE_CHANGED,
    ONE_ANY,
    FIVE,
    FOUR,
    FOUNDING,
    TWO_RESTARTED,
];

const ALL: [Scenario; 7] = [
    THREE_AND_A_SPARE,
    THREE_AND_TWO,
    DELAYED,
    ONE,
    FIVE,
    FOUR,
    FOUNDING,
];

/// Models with restarts in windows. Restarts do not count as faults.
const RESTARTED: [Scenario; 4] = [
    restarting(3, world("3 voters, all restarted", (3, 0, 3), (1, 0, 0))),
    restarting(
        3,
        world("3 voters restarted, 1 wanted", (3, 0, 1), (0, 0, 1)),
    ),
    restarting(
        1,
        world("3 voters, 1 spare, leader restarted", (3, 1, 3), (1, 0, 0)),
    ),
    restarting(2, world("5 voters, 2 restarted", (5, 0, 5), (1, 0, 0))),
];

/// How many states of each model are searched for a planted bug before all states of any. Most bugs show early in one model,
/// and another may have millions of states without them.
const FIRST_STATES: usize = 100_000;

fn search(scenario: &Scenario, mode: Mode, bug: Option<Bug>) -> Found {
    search::run(&mut Members::new(mode, bug), &scenario.start())
}

fn tell(scenario: &Scenario, found: &Found) {
    println!(
        "{:<40} faults {}, spec changes {}, delays {}: {:>9} states {:>10} transitions, depth {:>3}, {:.1} s",
        scenario.name,
        scenario.faults,
        scenario.specs,
        scenario.delays,
        found.states,
        found.transitions,
        found.depth,
        found.took.as_secs_f64()
    );
    if let Some(trace) = &found.bad {
        for event in &trace.events {
            println!("    {event}");
        }
        println!("    => {}", trace.what);
    }
}

/// With the real planner, nothing in [`world::Bad`] happens, and every state leads to the goal.
#[test]
fn the_planner_loses_nothing_and_always_arrives() {
    // At the same time, because this test takes longest and is the last one to start.
    std::thread::scope(|scope| {
        let searches = ALL.into_iter().chain(RESTARTED).map(|scenario| {
            let searching = scope.spawn(move || search(&scenario, Mode::Real, None));
            (scenario, searching)
        });
        // In a fixed order, and never two traces at once.
        for (scenario, searching) in searches.collect::<Vec<_>>() {
            let found = searching.join().unwrap();
            tell(&scenario, &found);
            assert!(found.bad.is_none(), "{}", scenario.name);
        }
    });
}

/// Tests the rules of `check` alone: every step that they allow is safe, even one that the planner would not propose.
#[test]
fn no_step_that_the_rules_let_pass_does_harm() {
    for scenario in &ANY {
        let found = search(scenario, Mode::AnyStep, None);
        tell(scenario, &found);
        assert!(found.bad.is_none(), "{}", scenario.name);
    }
}

/// A planted bug that is not caught would mean that the model or its checks are too weak.
#[test]
fn every_planted_bug_is_caught() {
    let planted: [(Bug, Mode); 23] = [
        (Bug::Without(Invariant::VoluntaryRemoval), Mode::AnyStep),
        (Bug::Without(Invariant::Promotion), Mode::AnyStep),
        (Bug::Without(Invariant::Addition), Mode::Real),
        (Bug::Without(Invariant::OneInFlight), Mode::Real),
        (Bug::Without(Invariant::Parity), Mode::AnyStep),
        (Bug::Without(Invariant::Amnesia), Mode::Real),
        (Bug::Without(Invariant::Leader), Mode::AnyStep),
        (Bug::Without(Invariant::Unstarted), Mode::AnyStep),
        (Bug::Without(Invariant::QuorumLost), Mode::AnyStep),
        (Bug::Without(Invariant::Settle), Mode::Real),
        (Bug::ClusterApiFormula, Mode::AnyStep),
        (Bug::DeadButListed, Mode::Real),
        (Bug::LearnerNotAsked, Mode::Real),
        (Bug::NoReread, Mode::Real),
        (Bug::ByName, Mode::Real),
        (Bug::NoDiskCheck, Mode::Real),
        (Bug::FoundersDoNotAsk, Mode::Real),
        (Bug::NoMark, Mode::Real),
        (Bug::OldUserDataTrusted, Mode::Real),
        (Bug::AnyMemberAtUrl, Mode::Real),
        (Bug::TrustsErrors, Mode::Real),
        (Bug::SeedPathOnly, Mode::Real),
        (Bug::AddFirst, Mode::Real),
    ];
    let is_missed = |(bug, mode): &(Bug, Mode)| {
        let worlds: &[Scenario] = if *mode == Mode::Real { &ALL } else { &ANY };
        !is_caught(*bug, *mode, worlds)
    };
    let missed: Vec<_> = planted.into_iter().filter(is_missed).collect();
    assert!(missed.is_empty(), "not caught: {missed:?}");
}

/// Voters with damaged data are replaced whatever else fails meanwhile, and no others that are down.
#[test]
fn only_damaged_members_are_replaced() {
    let worlds = [
        (1, world("3 voters, 1 damaged", (3, 0, 3), (2, 0, 0))),
        (
            1,
            world("3 voters, 1 damaged, 1 spare", (3, 1, 3), (1, 0, 1)),
        ),
        (2, world("5 voters, 2 damaged", (5, 0, 5), (1, 0, 0))),
    ];
    let worlds = worlds.map(|(damaged, scenario)| Scenario {
        damaged,
        ..scenario
    });
    for scenario in &worlds {
        let found = search(scenario, Mode::Real, None);
        tell(scenario, &found);
        assert!(found.bad.is_none(), "{}", scenario.name);
    }
    for bug in [Bug::AnyFailedStart, Bug::DamageIgnored] {
        assert!(is_caught(bug, Mode::Real, &worlds), "{bug:?}");
    }
}

/// The same for bugs about restarts of machines.
#[test]
fn every_planted_bug_about_restarts_is_caught() {
    let planted: [(Bug, Mode); 7] = [
        (Bug::Without(Invariant::Window), Mode::AnyStep),
        (Bug::LeaderAsWell, Mode::AnyStep),
        (Bug::NotAskedAgain, Mode::Real),
        (Bug::Endless, Mode::Real),
        (Bug::AnyRequest, Mode::Real),
        (Bug::OldRecord, Mode::Real),
        (Bug::OwnJudgement, Mode::Real),
    ];
    let is_missed = |(bug, mode): &(Bug, Mode)| !is_caught(*bug, *mode, &RESTARTED);
    let missed: Vec<_> = planted.into_iter().filter(is_missed).collect();
    assert!(missed.is_empty(), "not caught: {missed:?}");
}

/// Whether the search finds a bug in one of these models. Prints the trace.
fn is_caught(bug: Bug, mode: Mode, worlds: &[Scenario]) -> bool {
    let begin = |scenario: &Scenario| {
        let mut members = Members::new(mode, Some(bug));
        search::run_within(&mut members, &scenario.start(), FIRST_STATES)
    };
    let begun = worlds.iter().map(|one| (one.name, begin(one)));
    let whole = worlds
        .iter()
        .map(|one| (one.name, search(one, mode, Some(bug))));
    let caught = begun
        .chain(whole)
        .find_map(|(name, found)| Some((name, found.bad?, found.states)));
    let Some((scenario, trace, states)) = caught else {
        return false;
    };
    println!(
        "{bug:?}: {} after {} events in \"{scenario}\" ({states} states)\n    {}",
        trace.what,
        trace.events.len(),
        trace.events.join("\n    ")
    );
    true
}
