//! Machines that are reimaged while etcd is elsewhere.

use super::*;

/// This many outdated machines without etcd members, and a machine that serves later.
fn elsewhere(count: usize) -> Facts {
    let mut facts = outdated();
    facts.machines.truncate(count);
    facts.replicas = count;
    facts.is_etcd_elsewhere = true;
    facts
}

/// Takes the machine out, as the operator does.
fn take_out(facts: &mut Facts, name: &str) {
    let mut machines = facts.machines.iter_mut();
    let machine = machines.find(|machine| machine.name == name).unwrap();
    (machine.running, machine.has_booted) = (Running::Nothing, false);
    machine.wanted.clear();
}

/// The machine that was taken out last.
fn last<'a>(facts: &'a mut Facts, left: &[String]) -> &'a mut Serving {
    let mut machines = facts.machines.iter_mut();
    let machine = machines.find(|machine| Some(&machine.name) == left.last());
    machine.unwrap()
}

/// The spare stays where it is, and the next machine waits until the one before serves again.
#[test]
fn machines_without_members_leave_and_come_back_one_after_another() {
    for count in [1, 2, 3] {
        let (mut facts, mut left) = (elsewhere(count), Vec::new());
        for _ in 0..40 {
            let Decision { record, act } = next(&facts);
            facts.recorded = record.unwrap();
            match act {
                Some(Act::Release { machine, .. }) => {
                    facts.requested.insert(machine);
                }
                Some(Act::TakeOut { machine, .. }) => {
                    take_out(&mut facts, &machine);
                    left.push(machine);
                }
                Some(other) => panic!("{other:?}"),
                None => {}
            }
            let message = facts.recorded.message.clone().unwrap_or_default();
            if facts.recorded.phase == RolloutPhase::AwaitingApproval {
                assert_eq!(count, 1, "{message}");
                assert!(message.contains("the API is away"), "{message}");
                facts = approved(&facts);
            } else if message.starts_with("erase ") {
                facts.requested.clear();
                "new".clone_into(&mut last(&mut facts, &left).wanted);
            } else if message.starts_with("boot ") {
                let machine = last(&mut facts, &left);
                let secret = format!("Secret prod-{}", machine.name);
                assert!(message.ends_with(&secret), "{message}");
                *machine = serving(&machine.name, "new");
            }
            let is_away = |machine: &Serving| machine.running == Running::Nothing;
            let is_away = facts.machines.iter().any(is_away);
            facts.unsettled = is_away.then(|| "a machine is away".to_owned());
        }
        assert_eq!(left, ["cp-1", "cp-2", "cp-3"][..count]);
        assert_eq!(facts.recorded.phase, RolloutPhase::Idle);
    }
}

#[test]
fn a_machine_stays_while_another_api_server_does_not_answer() {
    let mut facts = recorded(&asked(&elsewhere(3)));
    let machine = "cp-1".to_owned();
    assert_eq!(next(&facts).act, Some(Act::TakeOut { machine }));
    facts.machines[2].is_ready = false;
    let Decision { record, act } = next(&facts);
    assert_eq!(act, None);
    let message = record.unwrap().message.unwrap();
    assert_eq!(message, "cp-1 stays until cp-3 serves again");
}

/// `replicas` was lowered after the release was requested.
#[test]
fn a_machine_that_has_become_the_only_one_leaves_only_if_somebody_agrees() {
    let mut facts = recorded(&asked(&elsewhere(3)));
    facts.machines.truncate(1);
    let Decision { record, act } = next(&facts);
    assert_eq!(act, None);
    facts.recorded = record.unwrap();
    assert_eq!(facts.recorded.phase, RolloutPhase::AwaitingApproval);
    assert!(next(&approved(&facts)).act.is_some());
}

/// Its kubelet still runs from the old disk, and has registered again.
#[test]
fn a_node_that_comes_back_too_early_is_deleted_again() {
    let mut facts = recorded(&asked(&elsewhere(3)));
    take_out(&mut facts, "cp-1");
    assert_eq!(next(&facts).act, None);
    facts.machines[0].running = Running::Unknown;
    let act = next(&facts).act;
    assert!(matches!(act, Some(Act::TakeOut { .. })), "{act:?}");
}

#[test]
fn a_release_that_is_cancelled_is_not_repeated_unasked() {
    let mut facts = recorded(&asked(&elsewhere(3)));
    facts.requested.clear();
    let Decision { record, act } = next(&facts);
    assert_eq!(act, None);
    let record = record.unwrap();
    assert_eq!(record.phase, RolloutPhase::AwaitingApproval);
    assert!(record.message.unwrap().contains("was taken back"));
}
