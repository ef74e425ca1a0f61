//! Searches every reachable state of a small cluster during rollouts. The models combine the real rollout and the real planner
//! of members with agents, people and faults.
//!
//! `SEEDBED_SOAK=1` adds the largest models, as in `make soak`.

mod event;
#[path = "../../../../tests/support/rollout_facts.rs"]
mod facts;
mod harm;
mod liveness;
mod operator;
mod record;
mod state;
mod world;

use std::collections::HashMap;

use seedbed::crd::RolloutApproval;

use crate::fast::Fast;
use crate::liveness::{Future, Liveness};
use crate::operator::{Mode, Operator};
use crate::search::{self, Found, Model};
use crate::state::State;
use event::Event;
use harm::Bad;
use operator::{Bug, Rollout};
use state::{Goal, Key, World};
use world::Next;

/// A model to search: its initial state, and what may happen in it.
#[derive(Clone, Copy)]
struct Scenario {
    name: &'static str,
    voters: u8,
    spares: u8,
    /// The strategy is `InPlace`, otherwise `Reprovision`.
    is_in_place: bool,
    goal: Goal,
    /// A person approves each plan.
    is_manual: bool,
    /// Number of faults: a machine loses power or its connection to the seed, an agent is silent or refuses files, or a change
    /// fails.
    faults: u8,
    /// The only possible fault is that a machine is lost for good.
    loses_machine: bool,
    /// Number of changes of the spec.
    specs: u8,
    /// Number of times that people interfere with machines, their Secrets or their files.
    deeds: u8,
    /// People may also choose another strategy.
    changes_strategy: bool,
    /// Number of writes that arrive after another operator has taken over.
    delays: u8,
}

/// Three machines get new files for static pods and kubelets, and nothing goes wrong.
const IN_PLACE: Scenario = Scenario {
    name: "3 machines",
    voters: 3,
    spares: 0,
    is_in_place: true,
    goal: Goal::Files,
    is_manual: false,
    faults: 0,
    loses_machine: false,
    specs: 0,
    deeds: 0,
    changes_strategy: false,
    delays: 0,
};
const FAULTY: Scenario = Scenario {
    name: "3 machines, something fails",
    faults: 1,
    ..IN_PLACE
};
const MINOR: Scenario = Scenario {
    name: "3 machines, a minor release, something fails",
    goal: Goal::Minor,
    ..FAULTY
};
const REBOOTED: Scenario = Scenario {
    name: "3 machines reboot, something fails",
    goal: Goal::Reboot,
    ..FAULTY
};
const EDITED: Scenario = Scenario {
    name: "3 machines, people interfere",
    specs: 1,
    deeds: 1,
    ..IN_PLACE
};
const MANUAL: Scenario = Scenario {
    name: "3 machines, each plan is approved",
    is_manual: true,
    ..EDITED
};
const DELAYED: Scenario = Scenario {
    name: "3 machines, two operators",
    specs: 1,
    delays: 1,
    ..IN_PLACE
};
const SINGLE: Scenario = Scenario {
    name: "1 machine",
    voters: 1,
    faults: 1,
    ..EDITED
};
const FIVE: Scenario = Scenario {
    name: "5 machines",
    voters: 5,
    specs: 1,
    ..IN_PLACE
};
const SWITCHED: Scenario = Scenario {
    name: "3 machines, 1 spare, another strategy",
    spares: 1,
    deeds: 1,
    changes_strategy: true,
    ..IN_PLACE
};
const IMAGED: Scenario = Scenario {
    name: "3 machines reimaged, 1 spare",
    spares: 1,
    is_in_place: false,
    is_manual: true,
    deeds: 1,
    ..IN_PLACE
};
const IMAGED_ALONE: Scenario = Scenario {
    name: "3 machines reimaged, no spare",
    spares: 0,
    is_manual: false,
    deeds: 0,
    specs: 1,
    ..IMAGED
};

const ALL: [Scenario; 11] = [
    MINOR,
    REBOOTED,
    FAULTY,
    EDITED,
    MANUAL,
    DELAYED,
    SINGLE,
    FIVE,
    SWITCHED,
    IMAGED,
    IMAGED_ALONE,
];

/// These take minutes, and up to a gigabyte of memory.
const LARGE: [Scenario; 4] = [
    Scenario {
        name: "3 machines, something fails, the spec changes",
        specs: 1,
        ..FAULTY
    },
    Scenario {
        name: "3 machines, 1 spare, one is lost",
        spares: 1,
        loses_machine: true,
        ..FAULTY
    },
    Scenario {
        name: "5 machines, 1 spare, people interfere",
        spares: 1,
        deeds: 1,
        ..FIVE
    },
    Scenario {
        name: "3 machines reimaged, 1 spare, something fails",
        faults: 1,
        deeds: 0,
        ..IMAGED
    },
];

/// Models that reveal planted bugs, the smallest first.
const BUGGED: [Scenario; 6] = [EDITED, MANUAL, DELAYED, SWITCHED, IMAGED, FAULTY];

/// The model of a cluster, with the operator's planner of members and its rollout.
struct Changes {
    scenario: Scenario,
    members: Operator,
    rollout: Rollout,
    /// The future of every state: all machines come back.
    ends: Liveness,
    /// States that were followed before, and whether their rollouts ended.
    known: HashMap<Key, bool, Fast>,
}

impl Changes {
    fn new(scenario: Scenario, bug: Option<Bug>) -> Self {
        let approval = match scenario.is_manual {
            true => RolloutApproval::Manual,
            false => RolloutApproval::Automatic,
        };
        Self {
            scenario,
            members: Operator::new(Mode::Real, None),
            rollout: Rollout::new(approval, bug),
            ends: Liveness::new(Future::Return),
            known: HashMap::default(),
        }
    }
}

impl Model for Changes {
    type State = World;
    type Key = Key;
    type Event = Event;
    type Bad = Bad;

    fn pack(world: &World) -> Key {
        world.pack()
    }

    fn unpack(key: Key) -> World {
        World::unpack(key)
    }

    fn successors(&mut self, world: &World, next: &mut Vec<Next>) {
        world::successors(world, self, next);
    }

    fn stuck(&mut self, world: &World) -> Option<Vec<String>> {
        self.follow(world)
    }
}

fn search(scenario: &Scenario, bug: Option<Bug>) -> Found {
    let voters = scenario.voters;
    let cluster = State {
        faults: scenario.faults,
        delays: scenario.delays,
        ..State::founded(voters, scenario.spares, false, voters)
    };
    let start = World {
        specs: scenario.specs,
        deeds: scenario.deeds,
        ..World::new(cluster, scenario.is_in_place, scenario.goal)
    };
    search::run(&mut Changes::new(*scenario, bug), &start)
}

fn tell(name: &str, found: &Found) {
    println!(
        "{name:<50} {:>9} states {:>10} transitions, depth {:>3}, {:.1} s",
        found.states,
        found.transitions,
        found.depth,
        found.took.as_secs_f64()
    );
    if let Some(trace) = &found.bad {
        println!("    {}\n    => {}", trace.events.join("\n    "), trace.what);
    }
}

/// Whatever fails and whatever people do, machines change one at a time, in a window, and with the necessary approval. No
/// quorum is lost, and no kubelet is newer than an API server that it talks to. Every rollout ends, or the status says what it
/// waits for.
#[test]
fn changes_do_no_harm_and_end() {
    let soaks = std::env::var_os("SEEDBED_SOAK").is_some_and(|value| value == "1");
    let large = LARGE.iter().filter(|_| soaks);
    for scenario in ALL.iter().chain(large) {
        let found = search(scenario, None);
        tell(scenario.name, &found);
        assert!(found.bad.is_none(), "{}", scenario.name);
    }
}

/// A planted bug that is not caught would mean that the model or its checks are too weak.
#[test]
fn every_planted_bug_of_a_rollout_is_caught() {
    let planted = [
        Bug::NoWindow,
        Bug::OthersIgnored,
        Bug::AgentsIgnored,
        Bug::LeaderAsWell,
        Bug::LastMoment,
        Bug::ClosedEarly,
        Bug::NeverClosed,
        Bug::FailureForgotten,
        Bug::ImagedInstead,
        Bug::DriftOverwritten,
        Bug::SilentIsDone,
        Bug::AnyApproval,
        Bug::SpareAssumed,
        Bug::KubeletsFirst,
        Bug::BothAtOnce,
        Bug::AnyRevision,
        Bug::OldStrategy,
        Bug::AnyWindow,
        Bug::LateRequestKept,
        Bug::ReleasedUnasked,
        Bug::SpareIgnored,
    ];
    let is_missed = |bug: &Bug| {
        let caught = BUGGED.iter().find_map(|scenario| {
            let found = search(scenario, Some(*bug));
            found.bad.is_some().then_some((scenario.name, found))
        });
        if let Some((scenario, found)) = &caught {
            tell(&format!("{bug:?}: {scenario}"), found);
        }
        caught.is_none()
    };
    let missed: Vec<_> = planted.into_iter().filter(is_missed).collect();
    assert!(missed.is_empty(), "not caught: {missed:?}");
}

#[test]
fn a_minor_kubelet_that_comes_without_its_static_pods_is_caught() {
    let found = search(&MINOR, Some(Bug::KubeletAlone));
    tell(MINOR.name, &found);
    let what = found.bad.map(|trace| trace.what);
    assert!(what.is_some_and(|what| what.contains("KubeletNewer")));
}
