//! A server and a worker of two objects, each with a StatefulSet's pod. Either is taken out, listed again, cut off or rebooted at any
//! time, and any reconcile may die before it writes its status.
//!
//! No machine that answers loses its member or its containers before its pod is evicted. No pod is deleted while it runs, unless a
//! person has declared its machine gone. Never are both Nodes out of service. In the end, a machine that was taken out is quiet.

use std::time::Duration;

use seedbed::crd::LeavingStage as Stage;
use seedbed::out_of_service::turn::{Claim, Holder, Need};
use seedbed::out_of_service::{
    Act, Agent, Facts, Member, Next as Step, NodeFacts, Pods, Wish, next,
};

use super::search::{self, Model, Next};

/// Enough for both machines to leave, one after the other.
const CALM_ROUNDS: usize = 40;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Bug {
    /// A cordon counts as a drain.
    PodsIgnored,
    /// The status does not record that a machine has answered.
    AnswerForgotten,
    /// An object returns the turn as soon as it has recorded a Node.
    TurnReturned,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Pod {
    Running,
    Evicted,
    /// Its successor may start.
    Deleted,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Machine {
    wish: Wish,
    /// What its row in the status says.
    stage: Option<Stage>,
    has_answered: bool,
    member: Member,
    agent: Agent,
    is_cut_off: bool,
    has_node: bool,
    is_silent: bool,
    is_cordoned: bool,
    is_tainted: bool,
    pod: Pod,
    /// A PodDisruptionBudget refuses its eviction.
    is_protected: bool,
    /// The pod's container.
    runs: bool,
    /// What a person means: the machine is off, whatever is true. It ends when the operator hears from the machine.
    is_declared_gone: bool,
    /// Its drain began while it was Ready.
    took_turn: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct State {
    machines: [Machine; 2],
    lease: Option<usize>,
    /// How many more edits, and how many more faults, may happen.
    edits: u8,
    faults: u8,
}

struct Departures {
    bug: Option<Bug>,
}

type Outcome = Result<State, &'static str>;
/// An event, and the machine after it or the harm that it does.
type Change = (&'static str, Result<Machine, &'static str>);

impl Departures {
    fn facts(&self, machine: &Machine) -> Facts {
        let pods = match machine.pod {
            _ if self.bug == Some(Bug::PodsIgnored) => Pods::None,
            Pod::Running => Pods::Running,
            Pod::Evicted => Pods::Ending,
            Pod::Deleted => Pods::None,
        };
        Facts {
            stage: machine.stage,
            in_stage: Duration::from_secs(60),
            wish: machine.wish,
            has_answered: machine.has_answered && self.bug != Some(Bug::AnswerForgotten),
            shows_life: !machine.is_cut_off,
            member: machine.member,
            node: machine.has_node.then_some(NodeFacts {
                is_silent: machine.is_silent,
                is_cordoned: machine.is_cordoned,
                is_declared_gone: machine.is_tainted,
                pods,
            }),
            agent: match machine.agent {
                Agent::Absent => Agent::Absent,
                _ if machine.is_cut_off => Agent::Silent,
                agent => agent,
            },
        }
    }

    /// One reconcile of an object. Unless it `writes_status`, it dies after its calls.
    fn reconcile(&self, mut state: State, index: usize, writes_status: bool) -> Outcome {
        let machine = state.machines[index];
        let facts = self.facts(&machine);
        let step = next(&facts);
        let is_out = machine.stage.is_some_and(Stage::is_under_way);
        let need = Need {
            wants_next: step == Step::Begin && !machine.is_silent,
            has_nodes_out: is_out && self.bug != Some(Bug::TurnReturned),
            is_recovering: false,
        };
        let holder = match state.lease {
            None => Holder::Nobody,
            Some(holder) if holder == index => Holder::Own,
            Some(_) => Holder::Other,
        };
        let claim = need.claim(holder, true);
        match claim {
            Claim::Take => state.lease = Some(index),
            Claim::Return => state.lease = None,
            Claim::Keep | Claim::Leave => {}
        }
        let after = &mut state.machines[index];
        let stage = match step {
            Step::Forget => None,
            Step::Record(stage) => Some(stage),
            Step::Begin if !need.wants_next || need.is_met(claim, true) => Some(Stage::Draining),
            Step::Begin => Some(Stage::Waiting),
            Step::Act(act) => after.act(act)?,
        };
        if !is_out && after.wish == Wish::Stay {
            after.is_cordoned = false;
        }
        if writes_status {
            let is_out = stage.is_some_and(Stage::is_under_way);
            after.took_turn = is_out && (after.took_turn || need.wants_next);
            after.stage = stage;
            after.has_answered = facts.answered();
            let is_open = !matches!(machine.stage, Some(Stage::Deleting | Stage::Deleted));
            after.is_declared_gone &= machine.is_cut_off || machine.is_tainted || !is_open;
        }
        if state.machines.iter().all(|machine| machine.took_turn) {
            return Err("two objects have Nodes out of service");
        }
        Ok(state)
    }
}

impl Machine {
    /// Returns the new stage.
    fn act(&mut self, act: Act) -> Result<Option<Stage>, &'static str> {
        match act {
            Act::Drain => {
                self.is_cordoned = true;
                if self.pod == Pod::Running && !self.is_protected {
                    self.pod = Pod::Evicted;
                }
            }
            Act::Stop if self.has_node && self.pod == Pod::Running => {
                return Err("stopped before its drain");
            }
            Act::Stop if matches!(self.member, Member::Needed | Member::AwaitsDrain) => {
                return Err("stopped with its member");
            }
            Act::Stop if self.agent == Agent::Running => self.agent = Agent::Stopping,
            Act::Stop => {}
            Act::DeleteNode if self.runs && !self.is_declared_gone => {
                return Err("a pod runs twice");
            }
            Act::DeleteNode => {
                self.has_node = false;
                self.pod = Pod::Deleted;
            }
            Act::Erase => {
                self.agent = Agent::Silent;
                return Ok(Some(Stage::Left));
            }
            Act::EndOldPods => {
                self.runs = false;
                return Ok(None);
            }
        }
        Ok(self.stage)
    }

    /// What the machine, Kubernetes and etcd's controller do by themselves.
    fn progress(self) -> Vec<Change> {
        let has_kubelet = matches!(self.agent, Agent::Running | Agent::Absent);
        let reports = has_kubelet && !self.is_cut_off;
        let mut events = self.changes([
            (
                "its Node follows its kubelet",
                true,
                Self {
                    is_silent: !reports,
                    ..self
                },
            ),
            (
                "its pod ends",
                reports && self.pod != Pod::Running,
                Self {
                    pod: Pod::Deleted,
                    runs: false,
                    ..self
                },
            ),
            (
                "it stops",
                self.agent == Agent::Stopping,
                Self {
                    agent: Agent::Stopped,
                    runs: false,
                    ..self
                },
            ),
            (
                "its budget allows an eviction",
                self.is_cordoned,
                Self {
                    is_protected: false,
                    ..self
                },
            ),
        ]);
        events.extend(self.member_progress());
        events
    }

    /// The `events` that are possible and change something. Each has its name, whether it is possible, and its result.
    fn changes<const N: usize>(self, events: [(&'static str, bool, Self); N]) -> Vec<Change> {
        let events = events.into_iter();
        events
            .filter(|(_, is_possible, after)| *is_possible && *after != self)
            .map(|(event, _, after)| (event, Ok(after)))
            .collect()
    }

    fn member_progress(self) -> Vec<Change> {
        let is_wanted = self.wish == Wish::Stay;
        let has_member = matches!(self.member, Member::Needed | Member::AwaitsDrain);
        let member = if is_wanted {
            Member::Needed
        } else {
            Member::AwaitsDrain
        };
        let mut events = self.changes([
            (
                "etcd follows the spec",
                has_member && !self.is_cut_off,
                Self { member, ..self },
            ),
            (
                "its silent member is removed",
                has_member && self.is_cut_off && !is_wanted,
                Self {
                    member: Member::None,
                    ..self
                },
            ),
        ]);
        let is_drained = matches!(
            self.stage,
            Some(Stage::Drained | Stage::Deleting | Stage::Deleted)
        );
        if self.member == Member::AwaitsDrain && is_drained {
            let after = if self.pod == Pod::Running && !self.is_declared_gone {
                Err("its member is removed before its drain")
            } else {
                Ok(Self {
                    member: Member::Removed,
                    ..self
                })
            };
            events.push(("its member is removed", after));
        }
        events
    }

    fn edits(self) -> Vec<(&'static str, Self)> {
        let mut edits = Vec::new();
        if self.wish == Wish::Stay {
            edits.push((
                "replicas shrinks",
                Self {
                    wish: Wish::Leave,
                    ..self
                },
            ));
        } else {
            edits.push((
                "it is listed again",
                Self {
                    wish: Wish::Stay,
                    ..self
                },
            ));
        }
        if self.wish != Wish::Remove {
            edits.push((
                "it is unlisted",
                Self {
                    wish: Wish::Remove,
                    is_declared_gone: true,
                    ..self
                },
            ));
        }
        if self.is_silent && self.has_node {
            edits.push((
                "it is tainted",
                Self {
                    is_tainted: true,
                    is_declared_gone: true,
                    ..self
                },
            ));
        }
        edits
    }

    fn faults(self) -> Vec<(&'static str, Self)> {
        let mut faults = vec![(
            "its link changes",
            Self {
                is_cut_off: !self.is_cut_off,
                ..self
            },
        )];
        if matches!(self.agent, Agent::Stopping | Agent::Stopped) {
            faults.push((
                "it reboots",
                Self {
                    agent: Agent::Running,
                    runs: false,
                    ..self
                },
            ));
        }
        faults
    }
}

impl State {
    fn with(mut self, index: usize, machine: Machine) -> Self {
        self.machines[index] = machine;
        self
    }
}

impl Model for Departures {
    type State = State;
    type Key = State;
    type Event = String;
    type Bad = &'static str;

    fn pack(state: &State) -> State {
        *state
    }

    fn unpack(key: State) -> State {
        key
    }

    fn successors(&mut self, state: &State, next: &mut Vec<Next<Self>>) {
        next.clear();
        for (index, name) in ["server", "worker"].into_iter().enumerate() {
            let machine = state.machines[index];
            let mut add =
                |event: &str, after: Outcome| next.push((format!("{name}: {event}"), after));
            add("reconcile", self.reconcile(*state, index, true));
            add("a reconcile dies", self.reconcile(*state, index, false));
            for (event, after) in machine.progress() {
                add(event, after.map(|after| state.with(index, after)));
            }
            if let Some(edits) = state.edits.checked_sub(1) {
                for (event, after) in machine.edits() {
                    add(
                        event,
                        Ok(State {
                            edits,
                            ..state.with(index, after)
                        }),
                    );
                }
            }
            if let Some(faults) = state.faults.checked_sub(1) {
                for (event, after) in machine.faults() {
                    add(
                        event,
                        Ok(State {
                            faults,
                            ..state.with(index, after)
                        }),
                    );
                }
            }
        }
    }

    fn stuck(&mut self, state: &State) -> Option<Vec<String>> {
        let mut calm = *state;
        for machine in &mut calm.machines {
            machine.is_cut_off = false;
        }
        for _ in 0..CALM_ROUNDS {
            let before = calm;
            for index in 0..2 {
                while let Some((_, after)) = calm.machines[index].progress().pop() {
                    calm.machines[index] = after.ok()?;
                }
                // The search reports any harm on the way by itself.
                calm = self.reconcile(calm, index, true).ok()?;
            }
            if calm == before {
                break;
            }
        }
        let has_arrived = |machine: &Machine| {
            let is_quiet = !machine.runs && matches!(machine.agent, Agent::Silent | Agent::Absent);
            if machine.wish == Wish::Stay {
                !machine.has_node || !machine.is_cordoned
            } else {
                !machine.has_node && is_quiet
            }
        };
        let is_done = calm.lease.is_none() && calm.machines.iter().all(has_arrived);
        (!is_done).then(|| vec![format!("{calm:?}")])
    }
}

fn search(bug: Option<Bug>, agent: Agent, faults: u8) -> search::Found {
    let worker = Machine {
        wish: Wish::Stay,
        stage: None,
        has_answered: false,
        member: Member::None,
        agent,
        is_cut_off: false,
        has_node: true,
        is_silent: false,
        is_cordoned: false,
        is_tainted: false,
        pod: Pod::Running,
        is_protected: true,
        runs: true,
        is_declared_gone: false,
        took_turn: false,
    };
    let server = Machine {
        member: Member::Needed,
        ..worker
    };
    let start = State {
        machines: [server, worker],
        lease: None,
        edits: 3,
        faults,
    };
    search::run(&mut Departures { bug }, &start)
}

#[test]
fn machines_leave_drained_one_at_a_time_and_no_pod_runs_twice() {
    for agent in [Agent::Running, Agent::Absent] {
        let found = search(None, agent, 2);
        println!("departures, agent {agent:?}: {} states", found.states);
        assert_eq!(found.bad.map(|trace| (trace.what, trace.events)), None);
    }
}

#[test]
fn planted_bugs_of_departures_are_found() {
    for (bug, faults, harm) in [
        (Bug::PodsIgnored, 0, "before its drain"),
        (Bug::AnswerForgotten, 2, "a pod runs twice"),
        (
            Bug::TurnReturned,
            0,
            "two objects have Nodes out of service",
        ),
    ] {
        let found = search(Some(bug), Agent::Running, faults)
            .bad
            .map(|trace| trace.what);
        assert!(
            found.as_ref().is_some_and(|what| what.contains(harm)),
            "{bug:?}: {found:?}"
        );
    }
}
