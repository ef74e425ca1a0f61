mod drained;
mod plan;
mod reasons;
mod reimaged;

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::tz::TimeZone;

use super::*;
use crate::conditions::Reason;
use crate::crd::{RolloutApproval, RolloutClass, RolloutDrain};
use crate::domain::MaintenanceWindow;
use crate::machine::RestartProgress;
use crate::rollout::{Closed, Edits};

/// A pool in which every kubelet restarts within one pass.
struct World {
    facts: Facts,
    /// Passes until all pods of a worker are evicted.
    pods: BTreeMap<String, u8>,
    /// The worker whose kubelet does not start with its new files.
    bad: Option<&'static str>,
    /// Workers whose kubelets have restarted with the change, in order.
    changed: Vec<String>,
}

fn patch() -> KubeletChange {
    let [from, to] = ["v1.37.0", "v1.37.1"].map(|version| version.parse().unwrap());
    KubeletChange {
        from,
        to,
        is_installed: false,
    }
}

fn minor() -> KubeletChange {
    KubeletChange {
        from: "v1.36.8".parse().unwrap(),
        ..patch()
    }
}

fn worker(name: &str, change: &KubeletChange) -> Worker {
    Worker {
        name: name.to_owned(),
        wanted: Some("new".to_owned()),
        node: Some(WorkerNode {
            is_ready: true,
            is_cordoned: false,
            registered: None,
        }),
        release_requested: false,
        restricted_file: None,
        change: Some(change.clone()),
        edits: None,
        obstacle: None,
        last: Ok(None),
        failure: Reason::Outdated,
    }
}

impl World {
    /// Four workers that need this change, `most` at a time.
    fn new(change: &KubeletChange, most: usize) -> Self {
        let names = ["w-1", "w-2", "w-3", "w-4"];
        Self {
            facts: Facts {
                namespace: "clusters".to_owned(),
                name: "workers".to_owned(),
                strategy: RolloutStrategy::InPlace,
                approval: RolloutApproval::Automatic,
                approved: None,
                source: "1".to_owned(),
                most,
                closed: None,
                awaited_turn: None,
                drain: None,
                recorded: WorkerRolloutStatus::default(),
                version: "v1.37.1".to_owned(),
                workers: names.map(|name| worker(name, change)).to_vec(),
                now: "2027-01-01T00:00:00Z".parse().unwrap(),
                watched: Duration::from_secs(3600),
            },
            pods: names.map(|name| (name.to_owned(), 3)).into(),
            bad: None,
            changed: Vec::new(),
        }
    }

    fn worker(&mut self, name: &str) -> &mut Worker {
        let mut workers = self.facts.workers.iter_mut();
        workers.find(|worker| worker.name == name).unwrap()
    }

    fn make(&mut self, act: &Act) -> Result<(), String> {
        let worker = self.worker(act.machine()).clone();
        let is_restart_drained =
            matches!(act, Act::Restart { kubelet, .. } if self.facts.drains(&worker, kubelet));
        let pods = self.pods.get_mut(act.machine()).unwrap();
        let is_bad = self.bad == Some(act.machine());
        let mut workers = self.facts.workers.iter_mut();
        let worker = workers.find(|worker| worker.name == act.machine());
        let worker = worker.unwrap();
        let node = worker.node.as_mut().unwrap();
        match act {
            Act::Drain { .. } => {
                node.is_cordoned = true;
                *pods -= 1;
                return match *pods {
                    0 => Ok(()),
                    _ => Err("default/a may not be evicted".to_owned()),
                };
            }
            Act::Restart { name, .. } => {
                let is_drained = node.is_cordoned && *pods == 0;
                assert_eq!(is_drained, is_restart_drained, "{act:?}");
                worker.last = Ok(Some(RestartProgress {
                    name: name.clone(),
                    step: None,
                    failed: is_bad.then(|| "kubelet has not answered".to_owned()),
                }));
                if !is_bad {
                    worker.change = None;
                    self.changed.push(worker.name.clone());
                }
            }
            Act::Uncordon { .. } => {
                node.is_cordoned = false;
                *pods = 3;
            }
        }
        Ok(())
    }

    /// One reconcile. Returns the new status.
    fn pass(&mut self) -> WorkerRolloutStatus {
        let Decision {
            mut record, acts, ..
        } = next(&self.facts);
        for act in acts {
            let recorded = self.facts.recorded.machines.iter();
            let is_recorded = recorded.filter(|entry| entry.name == act.machine());
            assert_eq!(is_recorded.count(), 1, "{act:?}");
            let done = self.make(&act);
            if let Some(record) = &mut record {
                note(record, &act, done, self.facts.now);
            }
        }
        self.facts.recorded = record.unwrap_or_default();
        self.facts.now += Duration::from_secs(2);
        let away = self.facts.recorded.machines.len();
        assert!(away <= self.facts.most, "{:?}", self.facts.recorded);
        self.facts.recorded.clone()
    }

    fn passes(&mut self, count: usize) -> WorkerRolloutStatus {
        for _ in 1..count {
            self.pass();
        }
        self.pass()
    }

    /// Phase and message of a pool in which no worker may begin.
    fn held(change: impl FnOnce(&mut Facts)) -> (RolloutPhase, String) {
        let mut world = Self::new(&patch(), 2);
        change(&mut world.facts);
        let status = world.pass();
        assert!(status.machines.is_empty(), "{status:?}");
        (status.phase, status.message.unwrap_or_default())
    }
}

#[test]
fn all_workers_get_their_change_and_no_more_are_away_than_may_be() {
    for change in [patch(), minor()] {
        for most in [1, 2, 4] {
            let mut world = World::new(&change, most);
            let status = world.passes(100);
            assert_eq!(status.phase, RolloutPhase::Idle, "{status:?}");
            assert_eq!((status.plan, status.machines), (None, Vec::new()));
            assert_eq!(world.changed, ["w-1", "w-2", "w-3", "w-4"]);
            let mut nodes = world.facts.workers.iter().map(|worker| worker.node);
            assert!(nodes.all(|node| !node.unwrap().is_cordoned));
        }
    }
}

#[test]
fn a_worker_that_went_back_to_its_old_files_keeps_the_others_from_the_same() {
    for change in [patch(), minor()] {
        let mut world = World::new(&change, 1);
        world.bad = Some("w-2");
        let failed = world.passes(100);
        assert_eq!(failed.phase, RolloutPhase::Failed);
        assert_eq!(
            (&world.changed[..], failed.machines.len()),
            (&["w-1".to_owned()][..], 0)
        );
        assert!(!world.worker("w-2").node.unwrap().is_cordoned);
        let (plan, message) = (failed.plan.unwrap(), failed.message.unwrap());
        let expected = format!(
            "w-2 was not changed: kubelet has not answered; its old files are back; change the spec, or try again \
             with: kubectl -n clusters annotate nodepools.seedbed.dev workers seedbed.dev/approve={} --overwrite",
            plan.hash
        );
        assert_eq!(message, expected);

        // It fails again, and a third attempt is not approved.
        world.facts.approved = Some(plan.hash.clone());
        let again = world.passes(100);
        assert_eq!(again.phase, RolloutPhase::Failed);
        assert_ne!(again.plan.unwrap().hash, plan.hash);

        world.bad = None;
        world.facts.source = "2".to_owned();
        assert_eq!(world.passes(100).phase, RolloutPhase::Idle);
        assert_eq!(world.changed.len(), 4);
    }
}

/// It lost power for hours in the middle of its change.
#[test]
fn a_worker_that_is_back_with_its_change_keeps_nobody_waiting() {
    let mut world = World::new(&patch(), 1);
    world.pass();
    let silent = world.worker("w-1");
    silent.last = Err("nothing listens".to_owned());
    (silent.change, silent.obstacle) = (None, Some("nothing listens".to_owned().into()));
    world.facts.now += Duration::from_secs(1000);
    assert_eq!(world.pass().phase, RolloutPhase::Failed);
    let back = world.worker("w-1");
    back.obstacle = None;
    back.last = Ok(Some(RestartProgress {
        name: "its change".to_owned(),
        step: None,
        failed: None,
    }));
    assert_eq!(world.pass().machines[0].name, "w-2");
}

#[test]
fn no_worker_is_begun_before_everything_is_in_order() {
    let windows = [MaintenanceWindow {
        schedule: "0 2 * * *".parse().unwrap(),
        duration: Duration::from_secs(3600),
        zone: TimeZone::UTC,
    }];
    let (phase, _) = World::held(|facts| facts.closed = Closed::at(&windows, facts.now));
    assert_eq!(phase, RolloutPhase::AwaitingWindow);
    let (phase, text) = World::held(|facts| facts.approval = RolloutApproval::Manual);
    assert_eq!(phase, RolloutPhase::AwaitingApproval);
    assert!(text.contains("approve with: kubectl"), "{text}");

    type Change = fn(&mut Facts);
    let cases: [(&str, Change); 3] = [
        ("w-2 has everything and is not Ready", |facts| {
            let worker = &mut facts.workers[1];
            worker.change = None;
            worker.node.as_mut().unwrap().is_ready = false;
        }),
        ("missing, not Ready or being changed: w-3, w-4;", |facts| {
            facts.workers[2].node = None;
            facts.workers[3].node = None;
        }),
        (
            "w-1: its agent is silent; w-2: its agent is silent",
            |facts| {
                for worker in &mut facts.workers {
                    worker.change = None;
                    worker.obstacle = Some("its agent is silent".to_owned().into());
                }
            },
        ),
    ];
    for (says, change) in cases {
        let (phase, text) = World::held(change);
        assert_eq!(phase, RolloutPhase::Held);
        assert!(text.contains(says), "{text:?} does not say {says:?}");
    }
}

/// New files may repair it, even if more workers are away than allowed.
#[test]
fn a_worker_that_is_not_ready_is_begun_although_no_other_one_may_be() {
    let mut world = World::new(&patch(), 1);
    for name in ["w-3", "w-4"] {
        world.worker(name).node.as_mut().unwrap().is_ready = false;
    }
    let status = world.pass();
    let names = status.machines.iter().map(|entry| entry.name.as_str());
    assert!(names.eq(["w-3"]), "{status:?}");
}

/// A Node stays Ready for most of a minute after its kubelet has fallen silent.
#[test]
fn others_follow_once_the_first_worker_has_stayed_ready() {
    let mut world = World::new(&patch(), 2);
    let status = world.passes(3);
    let mut steps = status.machines.iter().map(|entry| entry.step);
    assert!(steps.all(|step| step == WorkerStep::Settle), "{status:?}");
    world.worker("w-1").node.as_mut().unwrap().is_ready = false;
    world.passes(100);
    assert_eq!(world.changed, ["w-1", "w-2"]);
    world.facts.now += Duration::from_secs(900);
    assert_eq!(world.pass().phase, RolloutPhase::Failed);
    assert_eq!(world.changed, ["w-1", "w-2"]);
}

/// As if the status was lost meanwhile.
#[test]
fn a_worker_that_is_being_changed_counts_whoever_has_begun_it() {
    let (phase, text) = World::held(|facts| {
        facts.most = 1;
        let worker = &mut facts.workers[1];
        worker.obstacle = Some("its agent is at work: restart kubelet".to_owned().into());
        worker.last = Ok(Some(RestartProgress {
            name: "an earlier one".to_owned(),
            step: Some("restart kubelet".to_owned()),
            failed: None,
        }));
    });
    assert_eq!(phase, RolloutPhase::Held);
    assert!(text.contains("being changed: w-2;"), "{text}");
}

#[test]
fn an_agent_that_takes_nothing_fails_only_if_somebody_has_watched_it() {
    for (watched, phase) in [(3600, RolloutPhase::Failed), (10, RolloutPhase::Rolling)] {
        let mut world = World::new(&patch(), 1);
        world.pass();
        world.facts.recorded.machines[0].message = Some("its disk is full".to_owned());
        world.facts.now += Duration::from_secs(700);
        world.facts.watched = Duration::from_secs(watched);
        let Decision { record, acts, .. } = next(&world.facts);
        let record = record.unwrap();
        assert_eq!((record.phase, acts), (phase, Vec::new()), "{watched}");
    }
}
