//! Which machines get new certificates or other reloadable files.

use std::time::Duration;

use jiff::SignedDuration;
use seedbed_clients::workload::Readiness;
use seedbed_core::machine::{Account, Deviation, Impact, LackingFile};
use seedbed_core::rollout::{Attempt, MachineAnswers, Reloadable};
use serde_json::json;

use super::*;
use crate::minimal;

const NOW: Duration = Duration::from_secs(1000);

fn at(day: i64) -> Timestamp {
    Timestamp::UNIX_EPOCH + SignedDuration::from_hours(24 * day)
}

/// Certificates that are valid until day 300.
fn stored() -> BTreeMap<String, Timestamp> {
    [("prod-cp-1-certs/apiserver.crt".to_owned(), at(300))].into()
}

/// A machine with these certificates.
struct World {
    live: Live,
    started: bool,
    healthy: bool,
    restarts: bool,
}

impl World {
    fn new() -> Self {
        let name: NodeName = "cp-1".parse().unwrap();
        Self {
            live: Live {
                api_servers: [(name.clone(), Some(Readiness::Ready))].into(),
                answers: MachineAnswers {
                    agents: [(name.clone(), Ok(Account::default()))].into(),
                    served: [(name, at(300))].into(),
                    ..MachineAnswers::default()
                },
                ..Live::default()
            },
            started: true,
            healthy: true,
            restarts: false,
        }
    }

    /// Puts an older certificate on its disk.
    fn lacks(&mut self) {
        let path = "/etc/kubernetes/pki/apiserver.crt";
        let account = self.live.answers.agents.values_mut().next().unwrap();
        let account = account.as_mut().unwrap();
        account.lacking.push(LackingFile::old(path));
        let deviation = Deviation::changed(path, Impact::Reload, false);
        account.deviations.push(deviation);
    }

    /// Has it serve a certificate that is valid until this day.
    fn shows(&mut self, day: i64) {
        let served = &mut self.live.answers.served;
        served.insert("cp-1".parse().unwrap(), at(day));
    }

    fn is_emergency(&self, today: i64) -> bool {
        self.with_group(|group| {
            let facts = group.quorum_facts(&self.live.answers, false, at(today));
            facts.machines[0].is_emergency
        })
    }

    fn machine(&self, today: i64) -> Reloadable {
        let (answers, now) = (&self.live.answers, (at(today), NOW));
        self.with_group(|group| group.reloadable(answers, self.restarts, now).remove(0))
    }

    fn with_group<T>(&self, decide: impl FnOnce(&MachineGroup<'_>) -> T) -> T {
        let object = minimal::control_plane(json!({}));
        let resolved = resolve(&object, &Inputs::default()).unwrap();
        let etcd: EtcdCluster = minimal::etcd_cluster(json!({"status": {
            "members": [{"name": "cp-1", "machine": "cp-1", "healthy": self.healthy}],
            "ledger": {"founding": {"token": "t", "members": []},
                       "slots": [{"machine": "cp-1", "generation": 0, "started": self.started}]},
        }}));
        let configs = (&stored(), &BTreeMap::new());
        decide(&group(&object, &resolved, Some(&etcd), &self.live, configs))
    }
}

/// `is_behind`, `is_whole` and `expires_soon` of a machine after this change.
fn seen(change: impl FnOnce(&mut World), today: i64) -> (bool, bool, bool) {
    let mut world = World::new();
    change(&mut world);
    let machine = world.machine(today);
    (machine.is_behind, machine.is_whole, machine.expires_soon)
}

#[test]
fn a_machine_is_whole_once_it_shows_what_it_has() {
    let given = |world: &mut World, seconds| {
        let attempt = Attempt::new(NOW - Duration::from_secs(seconds), None);
        let attempts = &mut world.live.answers.attempts;
        attempts.insert("cp-1".parse().unwrap(), attempt);
    };
    assert_eq!(seen(|_| (), 100), (false, true, false));
    assert_eq!(seen(|world| world.shows(200), 100), (false, false, false));
    let old = |world: &mut World| {
        world.lacks();
        world.shows(200);
    };
    assert_eq!(seen(old, 100), (true, true, false));
    // In the last tenth of a year.
    assert_eq!(seen(old, 170), (true, true, true));
    let taking = |world: &mut World| {
        old(world);
        given(world, 10);
    };
    assert_eq!(seen(taking, 100), (false, false, false));
    let refuses = |world: &mut World| {
        old(world);
        given(world, 40);
    };
    assert_eq!(seen(refuses, 100), (true, true, false));
    let is_silent = |world: &mut World| world.live.answers.agents.clear();
    assert_eq!(seen(is_silent, 100), (false, false, false));
    assert_eq!(
        seen(|world| world.healthy = false, 100),
        (false, false, false)
    );
}

/// A restart may take half an hour, or never end.
#[test]
fn what_is_about_to_expire_does_not_wait_for_a_restart() {
    let restarts = |world: &mut World| {
        world.lacks();
        world.shows(200);
        world.restarts = true;
    };
    assert_eq!(seen(restarts, 100), (false, true, false));
    assert_eq!(seen(restarts, 170), (true, true, true));
}

/// An earlier installation answers until the machine has booted for its new member.
#[test]
fn a_machine_that_is_to_be_reinstalled_is_left_alone() {
    let change = |world: &mut World| {
        world.lacks();
        world.started = false;
    };
    assert_eq!(seen(change, 100), (false, true, false));
}

/// An emergency does not wait for a maintenance window. A certificate that agents replace without a restart is none.
#[test]
fn only_a_certificate_that_nobody_else_replaces_is_an_emergency() {
    let mut world = World::new();
    world.shows(200);
    assert!(!world.is_emergency(199), "its agent brings the next one");
    let mut account = world.live.answers.agents.pop_first().unwrap().1.unwrap();
    assert!(!world.is_emergency(160));
    assert!(world.is_emergency(170), "it has no agent");
    assert!(world.is_emergency(201), "it has expired");
    world.shows(300);
    assert!(!world.is_emergency(299), "there is no newer one yet");
    account.expires = Some(at(200));
    let name = "cp-1".parse().unwrap();
    world.live.answers.agents.insert(name, Ok(account));
    assert!(!world.is_emergency(160));
    assert!(world.is_emergency(170), "a static pod uses it");
}
