//! When work that is due is tried, and tried again. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use seedbed_core::objects::names::{ANNOTATION_DELIVER_AGAIN, ANNOTATION_IGNORE_PREFLIGHT};

use super::due::{Task, Work};

const DAY: Duration = Duration::from_secs(24 * 3600);
/// The status needs a moment to show what a job has done.
const FIRST_PAUSE: Duration = Duration::from_secs(15);
const LONGEST_PAUSE: Duration = Duration::from_secs(120);
/// A machine that serves needs nothing urgently, and its owner may never have meant to let the delivery in.
const LONGEST_PAUSE_OF_VISITS: Duration = Duration::from_secs(3600);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Succeeded,
    Failed,
}

/// The UID of an object, and the name of its machine.
type MachineKey = (Option<String>, String);

#[derive(Default)]
pub(super) struct Schedule {
    /// No two jobs are on one machine.
    busy: BTreeSet<MachineKey>,
    pauses: BTreeMap<(Vec<MachineKey>, Task), Pause>,
}

struct Pause {
    until: Duration,
    /// How often the work has ended, and was still due.
    tries: u32,
    /// An edit of these may be the fix, and so ends the pause.
    wishes: Wishes,
}

type Wishes = (Option<i64>, [Option<String>; 2]);

fn wishes(work: &Work) -> Wishes {
    let metadata = &work.group.metadata;
    let annotation = |key| metadata.annotations.as_ref()?.get(key).cloned();
    (
        metadata.generation,
        [ANNOTATION_DELIVER_AGAIN, ANNOTATION_IGNORE_PREFLIGHT].map(annotation),
    )
}

fn machines(work: &Work) -> Vec<MachineKey> {
    let key = |name: &String| (work.group.metadata.uid.clone(), name.clone());
    work.machines.iter().map(key).collect()
}

impl Schedule {
    /// Picks at most `room` of the work that is `due`.
    pub(super) fn begin(&mut self, mut due: Vec<Work>, room: usize, now: Duration) -> Vec<Work> {
        let wished = BTreeMap::from_iter(
            due.iter()
                .map(|work| ((machines(work), work.task), wishes(work))),
        );
        self.pauses
            .retain(|key, pause| wished.get(key) == Some(&pause.wishes));
        due.retain(|work| {
            let machines = machines(work);
            machines.iter().all(|machine| !self.busy.contains(machine))
                && self
                    .pauses
                    .get(&(machines, work.task))
                    .is_none_or(|pause| pause.until <= now)
        });
        // Otherwise many dead workers could take all turns.
        due.sort_by_cached_key(|work| {
            let pause = self.pauses.get(&(machines(work), work.task));
            (pause.map(|pause| pause.until), work.task)
        });
        due.truncate(room);
        self.busy.extend(due.iter().flat_map(machines));
        due
    }

    pub(super) fn ended(&mut self, work: &Work, outcome: Outcome, now: Duration) {
        let key = (machines(work), work.task);
        self.busy.retain(|machine| !key.0.contains(machine));
        let tries = self.pauses.get(&key).map_or(0, |pause| pause.tries);
        let growing = FIRST_PAUSE * 2_u32.pow(tries.min(8));
        let (length, tries) = match (work.task, outcome) {
            (Task::Visit | Task::CheckSpare, Outcome::Succeeded) => (DAY, 0),
            (Task::Visit, Outcome::Failed) => (growing.min(LONGEST_PAUSE_OF_VISITS), tries + 1),
            _ => (growing.min(LONGEST_PAUSE), tries + 1),
        };
        let (until, wishes) = (now + length, wishes(work));
        self.pauses.insert(
            key,
            Pause {
                until,
                tries,
                wishes,
            },
        );
    }
}
