//! What holds or ends a rollout in place, one case at a time.

use jiff::SignedDuration;

use super::*;
use crate::machine::RestartProgress;

/// Machines whose API servers have to restart with a new argument.
pub(super) fn in_place() -> Facts {
    let mut facts = outdated();
    facts.strategy = RolloutStrategy::InPlace;
    for machine in &mut facts.machines {
        let step = "restart kube-apiserver".to_owned();
        machine.in_place = Ok(InPlace {
            steps: vec![step],
            ..InPlace::default()
        });
    }
    facts
}

/// Seedbed does not fall back to another strategy.
#[test]
fn what_no_agent_can_bring_holds_the_plan_before_its_first_machine() {
    type Change = fn(&mut Serving);
    let cases: [(&str, Change); 3] = [
        ("cp-3: waiting for it to join", |machine| {
            machine.has_booted = false;
            machine.in_place.as_mut().unwrap().obstacle = Some("etcd.yaml is missing".to_owned());
        }),
        ("cp-3: choose Reprovision for /etc/motd", |machine| {
            machine.in_place = Ok(InPlace {
                obstacle: Some("choose Reprovision for /etc/motd".to_owned()),
                ..InPlace::default()
            });
        }),
        ("cp-3: nothing listens", |machine| {
            machine.in_place = Err("nothing listens".to_owned());
        }),
    ];
    assert_eq!(record(&in_place()).step, Some(RolloutStep::Pull));
    for (why, change) in cases {
        let mut facts = in_place();
        change(&mut facts.machines[2]);
        let said = record(&facts);
        assert_eq!((said.phase, said.machine), (RolloutPhase::Held, None));
        assert_eq!(said.message.as_deref(), Some(why));
    }
}

/// By then, the static pods of all machines are new. Nothing else waits for the kubelet.
#[test]
fn a_kubelet_that_somebody_installs_is_asked_for_at_the_end() {
    let mut facts = in_place();
    for machine in &mut facts.machines[1..] {
        machine.in_place.as_mut().unwrap().awaited_kubelet = Some("v1.37.1".parse().unwrap());
    }
    assert_eq!(record(&facts).step, Some(RolloutStep::Pull));
    for machine in &mut facts.machines {
        machine.running = Running::Revision(machine.wanted.clone());
        machine.in_place.as_mut().unwrap().steps.clear();
    }
    let said = record(&facts);
    assert_eq!((said.phase, &said.plan), (RolloutPhase::Held, &None));
    let why = said.message.unwrap();
    assert!(
        why.starts_with("install kubelet v1.37.1 on cp-2, cp-3; "),
        "{why}"
    );
    assert_eq!(said.settled_generation, facts.generation);
    // The next release would leave these kubelets behind, so it waits for the same.
    let next = UpgradeStep {
        version: "v1.37.1".parse().unwrap(),
        etcd: None,
    };
    facts.upgrade = Some(Upgrade {
        next,
        left: Vec::new(),
        held: Some("upgrade those of cp-2, cp-3".to_owned().into()),
    });
    assert_eq!(record(&facts).message, Some(why));
    facts.upgrade = None;
    facts.strategy = RolloutStrategy::Reprovision;
    assert_eq!(record(&facts).phase, RolloutPhase::Idle, "images bring it");
    // A kubelet that is installed restarts, even if other machines have none yet.
    facts.strategy = RolloutStrategy::InPlace;
    let first = facts.machines[0].in_place.as_mut().unwrap();
    first.kubelet = vec!["restart kubelet".to_owned()];
    assert_eq!(record(&facts).machine.as_deref(), Some("cp-1"));
}

/// Controller managers and schedulers read the certificates in their kubeconfigs only when they start.
#[test]
fn renewed_certificates_wait_for_nobody_unless_everything_does() {
    let mut facts = in_place();
    facts.recorded.settled_generation = facts.generation;
    assert_eq!(record(&facts).phase, RolloutPhase::AwaitingApproval);
    for machine in &mut facts.machines {
        machine.in_place.as_mut().unwrap().only_renews = true;
    }
    assert_eq!(record(&facts).phase, RolloutPhase::Rolling);
    let mut one = facts.clone();
    one.machines.truncate(1);
    one.replicas = 1;
    assert_eq!(record(&one).phase, RolloutPhase::Rolling);
    one.approval = RolloutApproval::Manual;
    assert_eq!(record(&one).phase, RolloutPhase::AwaitingApproval);
    let other = facts.machines[1].in_place.as_mut().unwrap();
    other.only_renews = false;
    assert_eq!(record(&facts).phase, RolloutPhase::AwaitingApproval);
}

/// It is down already, so restarts interrupt nothing.
#[test]
fn the_only_machine_is_put_right_at_any_time_and_without_a_question() {
    let mut facts = in_place();
    facts.machines.truncate(1);
    facts.machines[0].is_ready = false;
    (facts.replicas, facts.closed) = (1, closed());
    assert_eq!(record(&facts).phase, RolloutPhase::AwaitingApproval);
    facts.is_down = true;
    let facts = recorded(&recorded(&facts));
    assert_eq!(facts.recorded.step, Some(RolloutStep::Restart));
    assert!(matches!(next(&facts).act, Some(Act::AskForWindow { .. })));
    let manual = Facts {
        approval: RolloutApproval::Manual,
        ..facts
    };
    assert_eq!(record(&manual).phase, RolloutPhase::AwaitingApproval);
}

/// They neither void an approval that waits for its window nor retry a failed change.
#[test]
fn certificates_that_are_reloaded_make_no_other_plan() {
    let mut facts = in_place();
    (facts.approval, facts.closed) = (RolloutApproval::Manual, closed());
    let mut facts = recorded(&approved(&facts));
    assert_eq!(facts.recorded.phase, RolloutPhase::AwaitingWindow);
    for machine in &mut facts.machines {
        machine.wanted = "renewed".to_owned();
    }
    assert_eq!(record(&facts), facts.recorded);
    (facts.approval, facts.approved) = (RolloutApproval::Automatic, None);
    let plan = facts.recorded.plan.as_mut().unwrap();
    plan.taken_back = Some("cp-1".to_owned());
    plan.failure = Some("etcd has not answered".to_owned());
    assert_eq!(record(&facts).phase, RolloutPhase::Failed);
    // The spec was corrected.
    facts.machines[0].lasting = "newer".to_owned();
    assert_eq!(record(&facts).phase, RolloutPhase::AwaitingWindow);
}

/// The last step of an upgrade was approved for its static pods, and the spec now stays at the release before.
#[test]
fn an_approval_does_not_count_for_what_interrupts_more() {
    let mut facts = in_place();
    facts.approval = RolloutApproval::Manual;
    let mut facts = recorded(&approved(&facts));
    assert_eq!(facts.recorded.phase, RolloutPhase::Rolling);
    for machine in &mut facts.machines {
        let in_place = machine.in_place.as_mut().unwrap();
        in_place.kubelet = vec!["restart kubelet and all static pods".to_owned()];
    }
    assert_eq!(record(&facts).phase, RolloutPhase::AwaitingApproval);
    assert_eq!(record(&approved(&facts)).phase, RolloutPhase::Rolling);
}

/// As above, but the window was requested before. Without another plan, its Node would not be drained.
#[test]
fn a_kubelet_does_not_restart_with_more_than_was_planned() {
    let kubelets = |facts: &mut Facts, step: &str| {
        for machine in &mut facts.machines {
            let in_place = machine.in_place.as_mut().unwrap();
            in_place.steps.clear();
            in_place.kubelet = vec![step.to_owned()];
        }
    };
    let mut facts = in_place();
    kubelets(&mut facts, "restart kubelet");
    let mut facts = recorded(&recorded(&facts));
    let Some(Act::AskForWindow { machine, change }) = next(&facts).act else {
        panic!("no window is asked for");
    };
    facts.windows.insert(machine.clone(), change.clone());
    facts.open_window = Some((machine, change));
    assert!(matches!(next(&facts).act, Some(Act::Restart { .. })));
    kubelets(&mut facts, "restart kubelet and all static pods");
    let next = next(&facts);
    assert!(matches!(next.act, Some(Act::CloseWindow { .. })));
    assert_eq!(next.record.unwrap().step, Some(RolloutStep::Pull));
}

/// Renewing them restarts pods, so the plan still needs approval.
#[test]
fn who_is_asked_is_told_which_certificates_expire_meanwhile() {
    let mut facts = in_place();
    facts.approval = RolloutApproval::Manual;
    let manual = "spec.rollout.approval is Manual; approve with: ";
    assert!(record(&facts).message.unwrap().starts_with(manual));
    for machine in &mut facts.machines[..2] {
        machine.is_emergency = true;
    }
    facts.machines[0].leads = true;
    facts.closed = closed();
    let said = record(&facts);
    assert_eq!(said.phase, RolloutPhase::AwaitingApproval);
    let message = said.message.unwrap();
    let expected = "certificates on cp-1, cp-2 have expired or are about to, and only this plan brings the next ones: ";
    assert!(
        message.starts_with(&format!("{expected}{manual}")),
        "{message}"
    );
    assert_eq!(record(&approved(&facts)).phase, RolloutPhase::Rolling);
    facts.approval = RolloutApproval::Automatic;
    facts.unsettled = Some("etcd: a learner is on its way".to_owned());
    let message = record(&facts).message.unwrap();
    assert_eq!(message, format!("{expected}etcd: a learner is on its way"));
}

#[test]
fn images_are_on_all_machines_before_the_first_one_restarts() {
    let mut facts = recorded(&in_place());
    facts.unprepared = Some("cp-2: the image cannot be pulled".to_owned());
    for _ in 0..2 {
        let said = record(&facts);
        assert_eq!(said.step, Some(RolloutStep::Pull));
        assert_eq!(said.message, facts.unprepared);
        facts.recorded = said;
    }
    facts.unprepared = None;
    assert_eq!(record(&facts).step, Some(RolloutStep::Restart));
}

/// Its agent may be silent because the machine is dead, or may lack disk space.
#[test]
fn a_machine_that_does_not_end_fails_the_rollout_after_a_while() {
    let asked = recorded(&recorded(&in_place()));
    let Some(Act::AskForWindow { machine, change }) = next(&asked).act else {
        panic!("no window is asked for");
    };
    let at_work = |failed: Option<&str>| InPlace {
        last: Some(RestartProgress {
            name: change.clone(),
            step: Some("restart etcd".to_owned()),
            failed: failed.map(str::to_owned),
        }),
        ..InPlace::default()
    };
    for (in_place, why) in [
        (Err("nothing listens".to_owned()), "nothing listens"),
        (
            Ok(at_work(None)),
            "restart etcd has taken longer than its window",
        ),
        (
            Ok(at_work(Some("it has crashed"))),
            "it has crashed; its old files are not all back",
        ),
    ] {
        let mut facts = asked.clone();
        facts.windows.insert(machine.clone(), change.clone());
        facts.open_window = Some((machine.clone(), change.clone()));
        assert!(matches!(next(&facts).act, Some(Act::Restart { .. })));
        facts.machines[0].in_place = in_place;
        let waits = next(&facts);
        assert_eq!(
            (waits.act, waits.record.unwrap().phase),
            (None, RolloutPhase::Rolling)
        );
        facts.now += SignedDuration::from_mins(31);
        let failed = next(&facts);
        assert!(matches!(failed.act, Some(Act::CloseWindow { .. })));
        let said = failed.record.unwrap();
        assert_eq!((said.phase, said.machine), (RolloutPhase::Failed, None));
        let message = said.message.unwrap();
        let expected = format!("cp-1 was not changed: {why}");
        assert!(message.contains(&expected), "{message}");
    }
}

/// No kubelet may be newer than any API server that it talks to.
#[test]
fn kubelets_follow_once_all_static_pods_are_new() {
    let mut facts = in_place();
    for machine in &mut facts.machines {
        let in_place = machine.in_place.as_mut().unwrap();
        in_place.kubelet = vec!["restart kubelet".to_owned()];
    }
    let steps = record(&facts).plan.unwrap().machines.remove(0).steps;
    assert_eq!(steps, ["restart kube-apiserver", "restart kubelet"]);
    for (index, next) in ["cp-2", "cp-3", "cp-1"].into_iter().enumerate() {
        let machine = &mut facts.machines[index];
        machine.in_place.as_mut().unwrap().steps.clear();
        machine.running = Running::Revision("new".to_owned());
        assert_eq!(record(&facts).machine.as_deref(), Some(next));
    }
    let mut facts = recorded(&recorded(&facts));
    assert_eq!(facts.recorded.step, Some(RolloutStep::Kubelet));
    let Some(Act::AskForWindow { change, .. }) = next(&facts).act else {
        panic!("no window is asked for");
    };
    assert!(change.contains("kubelet"), "{change}");
    // A reimaged machine has the kubelet of its image.
    facts.strategy = RolloutStrategy::Reprovision;
    assert_eq!(record(&facts).phase, RolloutPhase::Idle);
}

/// The Node reports the new kubelet a moment later than the agent.
#[test]
fn a_kubelet_that_has_restarted_has_time_to_say_so() {
    let mut facts = in_place();
    for machine in &mut facts.machines {
        let in_place = machine.in_place.as_mut().unwrap();
        in_place.kubelet = std::mem::take(&mut in_place.steps);
    }
    let mut facts = recorded(&recorded(&facts));
    let Some(Act::AskForWindow { machine, change }) = next(&facts).act else {
        panic!("no window is asked for");
    };
    facts.windows.insert(machine, change.clone());
    facts.machines[0].in_place.as_mut().unwrap().last = Some(RestartProgress {
        name: change,
        step: None,
        failed: None,
    });
    assert_eq!(record(&facts).phase, RolloutPhase::Rolling);
    let mut late = facts.clone();
    late.now += SignedDuration::from_mins(16);
    let message = record(&late).message.unwrap();
    assert!(message.contains("its kubelet does not run"), "{message}");
    facts.machines[0].in_place.as_mut().unwrap().kubelet.clear();
    assert!(matches!(next(&facts).act, Some(Act::CloseWindow { .. })));
}
