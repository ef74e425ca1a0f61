//! Restarts in place that are interrupted by people, clocks, a restored seed, or an operator that was away.

use jiff::SignedDuration;

use super::in_place::in_place;
use super::*;
use crate::machine::{RestartProgress, virtual_ip};

/// The first machine has requested its window. Also returns the name of its change.
fn asked() -> (Facts, String) {
    let mut facts = recorded(&recorded(&in_place()));
    let Some(Act::AskForWindow { machine, change }) = next(&facts).act else {
        panic!("no window is asked for");
    };
    assert_eq!(machine, "cp-1");
    facts.windows.insert(machine, change.clone());
    (facts, change)
}

/// Sets what the agent of a machine reports about a change.
fn tells(facts: &mut Facts, machine: usize, change: &str, step: Option<&str>) {
    let in_place = facts.machines[machine].in_place.as_mut().unwrap();
    in_place.last = Some(RestartProgress {
        name: change.to_owned(),
        step: step.map(str::to_owned),
        failed: None,
    });
}

fn close(machine: &str) -> Option<Act> {
    let machine = machine.to_owned();
    Some(Act::CloseWindow { machine })
}

/// Otherwise membership changes would wait for it for ever.
#[test]
fn a_window_that_no_record_knows_is_closed() {
    let (mut facts, change) = asked();
    facts.recorded = RolloutStatus::default();
    facts.unsettled = Some("etcd: a window is open".to_owned());
    tells(&mut facts, 0, &change, Some("restart etcd"));
    assert_eq!(next(&facts).act, None, "its agent is at work");
    tells(&mut facts, 0, &change, None);
    assert_eq!(next(&facts).act, close("cp-1"));
    facts.strategy = RolloutStrategy::OnBoot;
    assert_eq!(next(&facts).act, close("cp-1"));
    let theirs = "plan b of Tuesday".to_owned();
    facts.windows.insert("cp-1".to_owned(), theirs);
    assert_eq!(next(&facts).act, None);
}

#[test]
fn no_machine_begins_while_the_agent_of_another_is_at_work() {
    let mut facts = in_place();
    tells(&mut facts, 2, "an earlier change", Some("restart etcd"));
    let said = record(&facts);
    assert_eq!((said.phase, said.machine), (RolloutPhase::Held, None));
    let message = said.message.unwrap();
    assert_eq!(message, "cp-3 has yet to finish: restart etcd");
    tells(&mut facts, 2, "an earlier change", None);
    assert_eq!(record(&facts).phase, RolloutPhase::Rolling);
}

/// The rollout leaves that request alone. Where etcd is elsewhere, it would ask for a window of its own again and again.
#[test]
fn no_machine_begins_while_somebody_restarts_one_by_hand() {
    let mut facts = in_place();
    let theirs = "a new kernel".to_owned();
    facts.windows.insert("cp-2".to_owned(), theirs);
    let said = record(&facts);
    assert_eq!((said.phase, said.machine), (RolloutPhase::Held, None));
    let message = said.message.unwrap();
    assert!(
        message.starts_with("Secret prod-cp-2 has the annotation "),
        "{message}"
    );
}

/// No etcd member can be replaced while a window is open.
#[test]
fn a_window_is_given_back_when_another_machine_fails() {
    let (mut facts, change) = asked();
    facts.open_window = Some(("cp-1".to_owned(), change));
    assert!(matches!(next(&facts).act, Some(Act::Restart { .. })));
    facts.machines[2].is_ready = false;
    facts.unsettled = Some("cp-3: nothing listens".to_owned());
    let held = next(&facts);
    assert_eq!(held.act, close("cp-1"));
    assert_eq!(held.record.unwrap().message, facts.unsettled);
}

/// For example, that machine lost power during its change, and is back now.
#[test]
fn a_window_is_given_back_when_the_agent_of_another_machine_goes_on() {
    let (mut facts, change) = asked();
    facts.open_window = Some(("cp-1".to_owned(), change));
    tells(&mut facts, 2, "an earlier change", Some("restart etcd"));
    let held = next(&facts);
    assert_eq!(held.act, close("cp-1"));
    let message = held.record.unwrap().message.unwrap();
    assert_eq!(message, "cp-3 has yet to finish: restart etcd");
}

/// The previous leader failed after the window had opened, and is back.
#[test]
fn a_window_is_given_back_when_its_machine_has_become_the_leader() {
    let (mut facts, change) = asked();
    facts.open_window = Some(("cp-1".to_owned(), change));
    facts.machines[0].leads = true;
    let given_back = next(&facts);
    assert_eq!(given_back.act, close("cp-1"));
    let said = given_back.record.unwrap();
    assert_eq!(said.machine.as_deref(), Some("cp-2"));
    // A single machine always leads.
    facts.machines.truncate(1);
    facts.approved = facts.recorded.plan.clone().map(|plan| plan.hash);
    assert!(matches!(next(&facts).act, Some(Act::Restart { .. })));
}

/// The agent would still be at work when the window ends after 15 minutes.
#[test]
fn no_machine_begins_when_its_window_is_about_to_end() {
    let (mut facts, change) = asked();
    facts.open_window = Some(("cp-1".to_owned(), change));
    facts.now += SignedDuration::from_mins(4);
    assert!(matches!(next(&facts).act, Some(Act::Restart { .. })));
    facts.now += SignedDuration::from_mins(2);
    assert_eq!(next(&facts).act, close("cp-1"));
}

#[test]
fn a_window_stays_open_until_its_machine_has_restarted() {
    let (mut facts, change) = asked();
    tells(&mut facts, 0, &change, Some("restart etcd"));
    assert_eq!(next(&facts).act, None);
    // The annotation was removed, or the Secret deleted.
    facts.windows.clear();
    let machine = "cp-1".to_owned();
    assert_eq!(
        next(&facts).act,
        Some(Act::AskForWindow { machine, change })
    );
}

/// All machines may have been off as well. Their agents continue by themselves.
#[test]
fn no_machine_fails_because_the_operator_was_away() {
    type Change = fn(&mut Facts, &str);
    let cases: [Change; 3] = [
        |facts, _| facts.machines[0].in_place = Err("nothing listens".to_owned()),
        |facts, change| tells(facts, 0, change, Some("restart etcd")),
        |facts, change| {
            tells(facts, 0, change, None);
            facts.machines[0].in_place.as_mut().unwrap().steps.clear();
            facts.machines[0].is_ready = false;
        },
    ];
    for (case, change) in cases.into_iter().enumerate() {
        let (mut facts, name) = asked();
        change(&mut facts, &name);
        facts.now += SignedDuration::from_hours(72);
        facts.watched = Duration::ZERO;
        let waits = next(&facts);
        let phase = waits.record.unwrap().phase;
        assert_eq!((waits.act, phase), (None, RolloutPhase::Rolling), "{case}");
        facts.watched = Duration::from_secs(600);
        assert_eq!(next(&facts).act, close("cp-1"), "{case}");
    }
}

/// Otherwise it would be asked again in one window after another, and no lost member could be replaced meanwhile.
#[test]
fn an_agent_that_refuses_its_change_fails_the_rollout() {
    let (mut facts, _) = asked();
    facts.recorded.message = Some("cp-1: its agent refuses: the disk is full".to_owned());
    facts.now += SignedDuration::from_mins(4);
    assert_eq!(record(&facts).phase, RolloutPhase::Rolling);
    facts.now += SignedDuration::from_mins(2);
    let failed = next(&facts);
    assert_eq!(failed.act, close("cp-1"));
    let said = failed.record.unwrap();
    assert_eq!(said.phase, RolloutPhase::Failed);
    let message = said.message.unwrap();
    let expected = "cp-1 was not changed: its agent refuses: the disk is full";
    assert!(message.contains(expected), "{message}");
}

/// It lost power for hours in the middle of its change.
#[test]
fn a_machine_that_is_back_with_its_change_fails_the_rollout_no_longer() {
    let (mut facts, change) = asked();
    let before = facts.machines[0].in_place.clone();
    facts.machines[0].in_place = Err("nothing listens".to_owned());
    facts.now += SignedDuration::from_mins(16);
    let mut facts = recorded(&facts);
    assert_eq!(facts.recorded.phase, RolloutPhase::Failed);
    // Its agent has lost its notes, or is at work.
    facts.machines[0].in_place = before;
    assert_eq!(record(&facts).phase, RolloutPhase::Failed);
    tells(&mut facts, 0, &change, Some("restart etcd"));
    assert_eq!(record(&facts).phase, RolloutPhase::Failed);
    let mut reverted = facts.clone();
    tells(&mut reverted, 0, &change, None);
    let in_place = reverted.machines[0].in_place.as_mut().unwrap();
    in_place.last.as_mut().unwrap().failed = Some("etcd has not answered".to_owned());
    assert_eq!(record(&reverted).phase, RolloutPhase::Failed);
    // It never got its files.
    tells(&mut facts, 0, &change, None);
    assert_eq!(record(&facts).machine.as_deref(), Some("cp-1"));
    // It was reinstalled, because its etcd member had been replaced. Its agent knows of no change.
    facts.machines[0] = serving("cp-1", "new");
    assert_eq!(record(&facts).machine.as_deref(), Some("cp-2"));
    tells(&mut facts, 0, &change, None);
    assert_eq!(record(&facts).machine.as_deref(), Some("cp-2"));
}

/// It would refuse them again.
#[test]
fn an_agent_that_has_refused_its_change_is_not_asked_again_by_itself() {
    let (mut facts, _) = asked();
    facts.recorded.message = Some("cp-1: its agent refuses: the disk is full".to_owned());
    facts.now += SignedDuration::from_mins(6);
    let mut facts = recorded(&facts);
    tells(&mut facts, 0, "an earlier change", None);
    assert_eq!(record(&facts).phase, RolloutPhase::Failed);
    // No API server shows its Node for a moment.
    facts.machines[0].running = Running::Nothing;
    assert_eq!(record(&facts).phase, RolloutPhase::Failed);
}

/// For example, its machine rebooted while it was waiting for the window.
#[test]
fn an_agent_that_was_silent_has_refused_nothing() {
    let (mut facts, _) = asked();
    let silent = Err("nothing listens".to_owned());
    let in_place = std::mem::replace(&mut facts.machines[0].in_place, silent);
    facts.now += SignedDuration::from_mins(4);
    facts.recorded = record(&facts);
    facts.machines[0].in_place = in_place;
    facts.now += SignedDuration::from_mins(2);
    let goes_on = next(&facts);
    assert_eq!(goes_on.act, close("cp-1"));
    assert_eq!(goes_on.record.unwrap().phase, RolloutPhase::Rolling);
}

/// Otherwise the record would not expire before that time.
#[test]
fn a_record_of_the_future_is_an_old_one() {
    let (mut facts, _) = asked();
    facts.now -= SignedDuration::from_hours(24);
    assert_eq!(next(&facts).act, close("cp-1"));
}

/// The backup has no status, and machines run changes that are not in it.
#[test]
fn a_restored_spec_reaches_no_machine_before_a_person_agrees() {
    let mut facts = in_place();
    facts.recorded = RolloutStatus::default();
    assert_eq!(record(&facts).phase, RolloutPhase::Rolling);
    facts.generation = Some(1);
    let said = record(&facts);
    assert_eq!(said.phase, RolloutPhase::AwaitingApproval);
    let message = said.message.unwrap();
    assert!(message.contains("nobody has changed the spec"), "{message}");
}

/// The spec has changed before the rollout that moved the clients.
#[test]
fn an_old_virtual_ip_is_taken_down_without_a_question_halfway() {
    let mut facts = in_place();
    facts.recorded.settled_generation = facts.generation;
    for machine in &mut facts.machines {
        let due = machine.in_place.as_mut().unwrap();
        due.steps.push(format!("remove {}", virtual_ip::SETTINGS));
        due.kubelet = vec!["restart kubelet".to_owned()];
    }
    facts.recorded = record(&facts);
    assert_eq!(facts.recorded.phase, RolloutPhase::Rolling);
    facts.machines[0].in_place.as_mut().unwrap().steps.clear();
    assert_eq!(record(&facts).phase, RolloutPhase::Rolling);
}

/// The backup has its annotation as well.
#[test]
fn an_approval_from_a_backup_takes_no_machine_back() {
    let mut facts = in_place();
    facts.approval = RolloutApproval::Manual;
    let mut facts = approved(&facts);
    assert_eq!(record(&facts).phase, RolloutPhase::Rolling);
    // All machines ran that plan, and run something newer now.
    facts.recorded.settled_generation = facts.generation;
    assert_eq!(record(&facts).phase, RolloutPhase::AwaitingApproval);
}

#[test]
fn after_an_approval_is_withdrawn_no_other_machine_begins() {
    let (mut facts, change) = asked();
    // The same as if it had never been approved.
    facts.approval = RolloutApproval::Manual;
    tells(&mut facts, 0, &change, Some("restart etcd"));
    assert_eq!(record(&facts).machine.as_deref(), Some("cp-1"));
    facts.machines[0] = serving("cp-1", "new");
    tells(&mut facts, 0, &change, None);
    let said = record(&facts);
    let expected = (RolloutPhase::AwaitingApproval, None);
    assert_eq!((said.phase, said.machine), expected);
}

/// Approval may have become necessary while it waited: the spec asks for it now, or the API of the only machine is back.
#[test]
fn a_machine_that_waits_for_its_window_begins_only_while_nobody_has_to_agree() {
    let (mut facts, change) = asked();
    facts.open_window = Some(("cp-1".to_owned(), change));
    let begins = |facts: &Facts| matches!(next(facts).act, Some(Act::Restart { .. }));
    assert!(begins(&facts));
    facts.approval = RolloutApproval::Manual;
    let withdrawn = next(&facts);
    assert_eq!(withdrawn.act, close("cp-1"));
    let phase = withdrawn.record.unwrap().phase;
    assert_eq!(phase, RolloutPhase::AwaitingApproval);
    assert!(begins(&approved(&facts)));

    facts.approval = RolloutApproval::Automatic;
    facts.machines.truncate(1);
    facts.is_down = true;
    assert!(begins(&facts));
    facts.is_down = false;
    assert_eq!(next(&facts).act, close("cp-1"));
}

/// Otherwise it would give up its window, and the pods that had to leave it would come back.
#[test]
fn a_machine_waits_for_its_window_although_another_agent_is_silent_for_a_moment() {
    let (mut facts, _) = asked();
    let still_waits = |facts: &Facts| {
        let next = next(facts);
        assert_eq!(next.act, None);
        assert_eq!(next.record.unwrap().machine.as_deref(), Some("cp-1"));
    };
    let silent = &mut facts.machines[2];
    silent.running = Running::Unknown;
    silent.in_place = Err("nothing listens".to_owned());
    still_waits(&facts);
    // Renewed certificates need no approval.
    facts.recorded.settled_generation = facts.generation;
    for machine in &mut facts.machines[..2] {
        machine.in_place.as_mut().unwrap().only_renews = true;
    }
    still_waits(&facts);
}

/// The corrected spec has to reach it first, because no other machine may begin while it is down.
#[test]
fn a_machine_that_does_not_answer_is_put_right_first() {
    let mut facts = in_place();
    facts.machines[2].is_ready = false;
    assert_eq!(record(&facts).machine.as_deref(), Some("cp-3"));
    facts.strategy = RolloutStrategy::Reprovision;
    assert_eq!(record(&facts).machine.as_deref(), Some("cp-1"));
}

/// They get new certificates one after another, and only while all others answer. So each would wait for the other for ever.
#[test]
fn a_machine_that_does_not_answer_waits_for_no_files_of_others() {
    let mut facts = in_place();
    let lacks = |machine: &mut Serving| {
        let in_place = machine.in_place.as_mut().unwrap();
        in_place.obstacle = Some("it has yet to take new certificates".to_owned());
    };
    facts.machines[..2].iter_mut().for_each(lacks);
    assert_eq!(record(&facts).phase, RolloutPhase::Held);
    facts.machines[2].is_ready = false;
    assert_eq!(record(&facts).machine.as_deref(), Some("cp-3"));
    lacks(&mut facts.machines[2]);
    assert_eq!(record(&facts).phase, RolloutPhase::Held);
}
