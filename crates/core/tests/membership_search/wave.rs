//! A leader and a follower. Commits reach them in any order, the leader falls ill at any time, and each is reconciled late.
//!
//! No setting may be released to the follower before the leader has run it for the soak. Approvals and reverts are in the simulator.

use std::collections::HashMap;

use jiff::{SignedDuration, Timestamp};
use seedbed::crd::{RolloutFollows, WaveStatus};
use seedbed::rollout::wave::{Follower, Leader, Settings, next, note_health};

use super::search::{self, Model, Next};

/// In ticks of a minute.
const SOAK: i64 = 2;
const LAST_TICK: i64 = 5;
const LAST_COMMIT: u8 = 2;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Bug {
    /// The leader's time counts, whatever settings it was for.
    AnySettings,
    /// An illness of the leader does not restart its soak.
    IllnessIgnored,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct State {
    tick: i64,
    /// The commits in the specs of the leader and the follower.
    specs: [u8; 2],
    /// Their records, by their places in [`Waves::records`].
    records: [usize; 2],
    /// What the leader's machines run, and since when it has been seen to be healthy with that.
    runs: u8,
    healthy_since: Option<i64>,
    is_ill: bool,
    /// The latest commit that has soaked, and the latest that was released to the follower.
    soaked: u8,
    released: u8,
    may_fall_ill: bool,
}

struct Waves {
    bug: Option<Bug>,
    records: Vec<WaveStatus>,
    places: HashMap<String, usize>,
    /// Many states differ only in what a reconcile does not read, so its results are kept by what it does read.
    of_leader: HashMap<(usize, u8, bool, i64), usize>,
    of_follower: HashMap<FollowerInput, (usize, bool)>,
}

/// The records and the commits of both clusters, and the time.
type FollowerInput = ([usize; 2], [u8; 2], i64);

/// Each commit changes another field.
fn settings(commit: u8) -> Settings {
    let fields = ["version", "apiServer", "kubelet"]
        .into_iter()
        .take(usize::from(commit) + 1);
    Settings(
        fields
            .map(|field| (field.to_owned(), "v1.37.1".to_owned()))
            .collect(),
    )
}

impl Waves {
    fn place(&mut self, record: WaveStatus) -> usize {
        *self.places.entry(format!("{record:?}")).or_insert_with(|| {
            self.records.push(record);
            self.records.len() - 1
        })
    }

    fn reconcile_leader(&mut self, mut state: State) -> State {
        let is_healthy = !state.is_ill && state.runs == state.specs[0];
        state.healthy_since = is_healthy.then(|| state.healthy_since.unwrap_or(state.tick));
        if self.bug == Some(Bug::IllnessIgnored) && state.is_ill {
            return state;
        }
        let inputs = (state.records[0], state.specs[0], is_healthy, state.tick);
        if !self.of_leader.contains_key(&inputs) {
            let mut record = self.records[state.records[0]].clone();
            note_health(
                &mut record,
                &settings(state.specs[0]),
                is_healthy,
                time(state.tick),
            );
            let place = self.place(record);
            self.of_leader.insert(inputs, place);
        }
        state.records[0] = self.of_leader[&inputs];
        state
    }

    fn reconcile_follower(&mut self, mut state: State) -> State {
        let inputs = (state.records, state.specs, state.tick);
        if !self.of_follower.contains_key(&inputs) {
            let record = self.record_of_follower(&state);
            let is_released = record.released == settings(state.specs[1]).0;
            let place = self.place(record);
            self.of_follower.insert(inputs, (place, is_released));
        }
        let (place, is_released) = self.of_follower[&inputs];
        state.records[1] = place;
        if is_released {
            state.released = state.specs[1];
        }
        state
    }

    fn record_of_follower(&self, state: &State) -> WaveStatus {
        let mut recorded = self.records[state.records[0]].clone();
        if self.bug == Some(Bug::AnySettings) && recorded.healthy_with.is_some() {
            let since = recorded.healthy_since.clone();
            note_health(
                &mut recorded,
                &settings(state.specs[0]),
                true,
                time(state.tick),
            );
            recorded.healthy_since = since;
        }
        let leader = Leader::Found {
            settings: settings(state.specs[0]),
            recorded: Box::new(recorded),
            finding: None,
        };
        let follower = Follower {
            follows: &RolloutFollows {
                name: "leader".to_owned(),
                soak: Some(format!("{SOAK}m")),
            },
            recorded: &self.records[state.records[1]],
            settings: &settings(state.specs[1]),
            approved: None,
            plan: None,
            now: time(state.tick),
        };
        next(&follower, &leader)
    }
}

fn time(tick: i64) -> Timestamp {
    Timestamp::UNIX_EPOCH + SignedDuration::from_mins(tick)
}

impl Model for Waves {
    type State = State;
    type Key = State;
    type Event = &'static str;
    type Bad = &'static str;

    fn pack(state: &State) -> State {
        *state
    }

    fn unpack(key: State) -> State {
        key
    }

    fn successors(&mut self, state: &State, next: &mut Vec<Next<Self>>) {
        let with = |change: &dyn Fn(&mut State)| {
            let mut state = *state;
            change(&mut state);
            state
        };
        let mut events = vec![
            ("the leader is reconciled", self.reconcile_leader(*state)),
            (
                "the follower is reconciled",
                self.reconcile_follower(*state),
            ),
            ("the leader recovers", with(&|state| state.is_ill = false)),
        ];
        if state.runs != state.specs[0] {
            events.push((
                "the leader's machines change",
                with(&|state| (state.runs, state.healthy_since) = (state.specs[0], None)),
            ));
        }
        if state.may_fall_ill {
            events.push((
                "the leader falls ill",
                with(&|state| (state.is_ill, state.may_fall_ill) = (true, false)),
            ));
        }
        for (index, event) in [
            "a commit reaches the leader",
            "a commit reaches the follower",
        ]
        .into_iter()
        .enumerate()
        {
            events.extend(
                (state.specs[index] < LAST_COMMIT)
                    .then(|| (event, with(&|state| state.specs[index] += 1))),
            );
        }
        events.extend(
            (state.tick < LAST_TICK).then(|| ("a minute passes", with(&|state| state.tick += 1))),
        );
        next.clear();
        next.extend(events.into_iter().map(|(event, mut after)| {
            if after
                .healthy_since
                .is_some_and(|since| after.tick >= since + SOAK)
            {
                after.soaked = after.runs;
            }
            (
                event,
                if after.released > after.soaked {
                    Err("released before its soak")
                } else {
                    Ok(after)
                },
            )
        }));
    }

    fn stuck(&mut self, state: &State) -> Option<Vec<String>> {
        let mut calm = State {
            specs: [LAST_COMMIT; 2],
            runs: LAST_COMMIT,
            is_ill: false,
            ..*state
        };
        for _ in 0..=SOAK {
            calm = self.reconcile_leader(calm);
            calm = self.reconcile_follower(calm);
            calm.tick += 1;
        }
        (calm.released != LAST_COMMIT)
            .then(|| vec!["both have the last commit, and the soak has passed".to_owned()])
    }
}

fn search(bug: Option<Bug>) -> search::Found {
    let mut model = Waves {
        bug,
        records: vec![WaveStatus::default()],
        places: HashMap::new(),
        of_leader: HashMap::new(),
        of_follower: HashMap::new(),
    };
    let start = model.reconcile_leader(State {
        may_fall_ill: true,
        ..State::default()
    });
    let start = model.reconcile_follower(start);
    search::run(&mut model, &start)
}

#[test]
fn a_follower_gets_every_commit_and_none_before_its_soak() {
    let found = search(None);
    println!("waves: {} states", found.states);
    assert_eq!(found.bad.map(|trace| (trace.what, trace.events)), None);
}

#[test]
fn planted_bugs_of_waves_are_found() {
    for bug in [Bug::AnySettings, Bug::IllnessIgnored] {
        let what = search(Some(bug)).bad.map(|trace| trace.what);
        assert!(
            what.is_some_and(|what| what.contains("before its soak")),
            "{bug:?}"
        );
    }
}
