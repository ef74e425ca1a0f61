//! Nodes that are cordoned or drained before their kubelets restart.

use jiff::SignedDuration;

use super::in_place::in_place;
use super::*;
use crate::machine::RestartProgress;

/// Three machines whose kubelets have to restart. The first one is on record, and this is happening to its Node.
fn draining(how: Drain) -> Facts {
    let mut facts = in_place();
    for machine in &mut facts.machines {
        let found = InPlace {
            kubelet: vec!["restart kubelet".to_owned()],
            ..InPlace::default()
        };
        machine.in_place = Ok(found.after(Some(how)));
    }
    let facts = recorded(&recorded(&facts));
    assert_eq!(facts.recorded.step, Some(RolloutStep::Drain));
    facts
}

/// The same once its pods have left.
fn drained(how: Drain) -> Facts {
    let facts = draining(how);
    let mut done = next(&facts);
    done.note_drain(Ok(()), facts.now);
    let recorded = done.record.unwrap();
    assert_eq!(recorded.step, Some(RolloutStep::Kubelet));
    Facts { recorded, ..facts }
}

/// Not earlier, because no etcd member can be replaced while a window is open.
#[test]
fn a_window_is_asked_for_when_pods_have_left() {
    let facts = draining(Drain::Evict);
    let steps = &facts.recorded.plan.as_ref().unwrap().machines[0].steps;
    assert_eq!(*steps, ["drain", "restart kubelet"]);
    let mut waits = next(&facts);
    let expected = Act::Drain {
        machine: "cp-1".to_owned(),
        how: Drain::Evict,
        since: facts.now,
    };
    assert_eq!(waits.act, Some(expected));
    waits.note_drain(Err("default/db-0 has a budget".to_owned()), facts.now);
    let said = waits.record.unwrap();
    assert_eq!(said.step, Some(RolloutStep::Drain));
    let message = said.message.unwrap();
    assert_eq!(message, "cp-1 is being drained: default/db-0 has a budget");

    let Some(Act::AskForWindow { machine, .. }) = next(&drained(Drain::Evict)).act else {
        panic!("no window is asked for");
    };
    assert_eq!(machine, "cp-1");
}

/// The same as for workers. Time without an operator does not count.
/// The drain itself knows whether a budget is final.
#[test]
fn the_clock_ends_no_drain_that_can_go_on() {
    let mut late = draining(Drain::Evict);
    late.now += SignedDuration::from_secs(9000);
    late.watched = Duration::from_secs(9000);
    assert!(matches!(next(&late).act, Some(Act::Drain { .. })));
}

/// The agent of a machine does not answer, or no API server shows its Node.
const SILENT: [fn(&mut Serving); 2] = [
    |machine| machine.in_place = Err("nothing listens".to_owned()),
    |machine| {
        let in_place = machine.in_place.as_mut().unwrap();
        (in_place.kubelet, in_place.drain) = (Vec::new(), None);
        machine.running = Running::Nothing;
    },
];

#[test]
fn pods_do_not_come_back_because_somebody_is_silent_for_a_moment() {
    let empty = drained(Drain::Evict);
    let Some(Act::AskForWindow { machine, change }) = next(&empty).act else {
        panic!("no window is asked for");
    };
    let mut in_window = empty.clone();
    in_window.windows.insert(machine.clone(), change.clone());
    in_window.open_window = Some((machine, change));
    let states = [draining(Drain::Evict), empty, in_window];
    for silence in SILENT {
        for mut facts in states.clone() {
            silence(&mut facts.machines[0]);
            let waits = next(&facts);
            assert_eq!(waits.act, None);
            assert_eq!(waits.record.unwrap().machine.as_deref(), Some("cp-1"));
            facts.now += SignedDuration::from_mins(16);
            assert_ne!(record(&facts).machine.as_deref(), Some("cp-1"));
        }
    }
}

/// Only its Node says which kubelet a machine runs, and a request for it may take too long.
#[test]
fn a_kubelet_that_has_restarted_does_so_once_although_its_node_is_not_seen() {
    let mut facts = drained(Drain::Evict);
    let Some(Act::AskForWindow { machine, change }) = next(&facts).act else {
        panic!("no window is asked for");
    };
    facts.windows.insert(machine, change.clone());
    facts.machines[0].in_place.as_mut().unwrap().last = Some(RestartProgress {
        name: change,
        step: None,
        failed: None,
    });
    let [_, hide] = SILENT;
    hide(&mut facts.machines[0]);
    let waits = next(&facts);
    assert_eq!(waits.act, None);
    assert_eq!(waits.record.unwrap().machine.as_deref(), Some("cp-1"));
}

/// At the end of a drain, pods are deleted whatever their budgets say.
#[test]
fn no_pods_are_sent_away_once_another_machine_has_failed() {
    let mut facts = draining(Drain::Evict);
    facts.machines[1].is_ready = false;
    facts.unsettled = Some("cp-2: nothing listens".to_owned());
    let held = next(&facts);
    assert_eq!(held.act, None);
    let said = held.record.unwrap();
    assert_eq!((said.phase, said.machine), (RolloutPhase::Held, None));
    assert_eq!(said.message, facts.unsettled);
}

/// The drain may have taken longer than the maintenance window, and would again in the next one. A Node that is only cordoned
/// still has its pods, and can wait.
#[test]
fn a_machine_without_its_pods_is_finished_after_its_maintenance_window() {
    for (how, machine) in [(Drain::Evict, Some("cp-1")), (Drain::Cordon, None)] {
        let mut facts = drained(how);
        facts.closed = closed();
        // The leader is drained as well: leadership moves before the window for its restart opens.
        facts.machines[0].leads = true;
        assert_eq!(record(&facts).machine.as_deref(), machine, "{how:?}");
    }
}

#[test]
fn what_is_not_wanted_any_more_is_not_waited_for() {
    let mut facts = draining(Drain::Evict);
    for machine in &mut facts.machines {
        machine.in_place.as_mut().unwrap().drain = None;
    }
    assert_eq!(record(&facts).step, Some(RolloutStep::Kubelet));
    facts.strategy = RolloutStrategy::OnBoot;
    assert_eq!(next(&facts), Decision::default());
}
