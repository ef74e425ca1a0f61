//! Which machines lack new certificates or other reloadable files, according to this reconcile.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;

use crate::controllers::control_plane::live::Live;
use crate::crd::EtcdCluster;
use crate::domain::{ControlPlane, Machine, NodeName};
use crate::objects::ledger::{has_booted, is_healthy};
use crate::pki::policy::expires_soon;
use crate::rollout::{Known, Reloadable, newest_shown};

/// The serving machines. `etcd` is the control plane's own EtcdCluster, and `expiries` has the stored certificates. For the
/// other arguments see `MachineAnswers::reloadable`.
pub fn machines(
    restarts: bool,
    control_plane: &ControlPlane,
    etcd: Option<&EtcdCluster>,
    live: &Live,
    expiries: &BTreeMap<String, Timestamp>,
    now: Timestamp,
    time: Duration,
) -> Vec<Reloadable> {
    let is_stacked = control_plane.etcd.stacked().is_some();
    let machine = |machine: &Machine| {
        let name = &machine.name;
        let (is_ready, is_healthy) = (live.is_ready(name), is_healthy(etcd, name));
        let known = Known {
            name,
            has_booted: !is_stacked || has_booted(etcd, name),
            serves: is_ready || is_healthy,
            is_whole: is_ready && (is_healthy || !is_stacked),
            newest: newest_shown(&control_plane.name, name, expiries),
            validity: control_plane.leaf_validity,
        };
        live.answers.reloadable(&known, restarts, now, time)
    };
    control_plane.machines.iter().map(machine).collect()
}

/// Whether a machine uses a certificate that is about to expire, and gets the next one only by a restart or by being reimaged.
/// Agents replace all other certificates.
pub fn is_emergency(
    control_plane: &ControlPlane,
    machine: &NodeName,
    live: &Live,
    expiries: &BTreeMap<String, Timestamp>,
    now: Timestamp,
) -> bool {
    let used = match live.answers.account(machine) {
        Some(account) => account.expires,
        None => {
            let newest = newest_shown(&control_plane.name, machine, expiries);
            let shown = live.answers.served.get(machine).copied();
            shown.filter(|shown| newest.is_some_and(|newest| *shown < newest))
        }
    };
    used.is_some_and(|used| expires_soon(used, control_plane.leaf_validity, now))
}

#[cfg(test)]
mod tests {
    use jiff::SignedDuration;
    use serde_json::json;

    use super::*;
    use crate::machine::{Account, Deviation, Impact, LackingFile};
    use crate::minimal;
    use crate::pki::fixture;
    use crate::rollout::{Attempt, MachineAnswers};
    use crate::workload::Readiness;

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
            let (control_plane, name) = (fixture::with_agents(1), "cp-1".parse().unwrap());
            is_emergency(&control_plane, &name, &self.live, &stored(), at(today))
        }

        fn machine(&self, today: i64) -> Reloadable {
            let control_plane = fixture::with_agents(1);
            let etcd: EtcdCluster = minimal::etcd_cluster(json!({"status": {
                "members": [{"name": "cp-1", "machine": "cp-1", "healthy": self.healthy}],
                "ledger": {"founding": {"token": "t", "members": []},
                           "slots": [{"machine": "cp-1", "generation": 0, "started": self.started}]},
            }}));
            let (etcd, now) = (Some(&etcd), at(today));
            let (live, restarts) = (&self.live, self.restarts);
            machines(restarts, &control_plane, etcd, live, &stored(), now, NOW).remove(0)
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
}
