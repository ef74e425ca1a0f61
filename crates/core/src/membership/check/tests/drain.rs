//! I24, and the machine whose drain is asked for.

use super::*;
use crate::crd::AwaitedDrain;
use crate::membership::Drains;

fn with_drains(mut facts: Facts, awaited: Option<&str>, done: &[&str]) -> Facts {
    facts.goal.drains = Some(Drains {
        awaited: awaited.map(|machine| AwaitedDrain {
            machine: machine.to_owned(),
            requested: false,
        }),
        done: done.iter().map(|name| (*name).to_owned()).collect(),
    });
    facts
}

fn awaited_machine(facts: &Facts) -> Option<String> {
    awaited_drain(facts).map(|awaited| awaited.machine)
}

fn five_for_three() -> Facts {
    facts(3, (1..=5).map(voter).collect())
}

#[test]
fn i24_a_healthy_voter_goes_only_after_its_drain() {
    let undrained = with_drains(five_for_three(), None, &[]);
    assert_eq!(
        check(&remove(5), &undrained).unwrap_err().by,
        Invariant::Drain
    );
    assert_eq!(awaited_machine(&undrained).as_deref(), Some("cp-5"));
    let drained = with_drains(five_for_three(), Some("cp-5"), &["cp-5"]);
    assert_eq!(check(&remove(5), &drained), Ok(()));
    assert_eq!(check(&remove(5), &five_for_three()), Ok(()), "no Nodes");
}

#[test]
fn i24_never_holds_a_repair() {
    let corrupt = Member {
        loss: Some(Loss::Corrupt),
        ..voter(3)
    };
    for broken in [dead(3), corrupt] {
        let members = vec![voter(1), voter(2), broken, voter(4), voter(5)];
        let facts = with_drains(facts(3, members), Some("cp-5"), &[]);
        let step = plan(&facts).step;
        assert!(
            matches!(
                step,
                Some(Step::Remove {
                    id: MemberId(3),
                    ..
                })
            ),
            "{step:?}"
        );
    }
}

#[test]
fn a_drain_is_not_asked_for_before_the_replacement_votes_or_while_a_member_is_down() {
    let leaving = Member {
        leaving: Some("its machine was taken out".to_owned()),
        ..voter(3)
    };
    let awaited = |members| awaited_machine(&with_drains(facts(3, members), Some("cp-3"), &[]));
    assert_eq!(
        awaited(vec![voter(1), voter(2), leaving.clone(), learner(4)]),
        None
    );
    assert_eq!(
        awaited(vec![voter(1), dead(2), leaving.clone(), voter(4)]),
        None
    );
    let replaced = awaited(vec![voter(1), voter(2), leaving, voter(4)]);
    assert_eq!(replaced.as_deref(), Some("cp-3"));
}

/// Otherwise the pods would move back, and those of another machine away.
#[test]
fn a_drain_that_has_begun_outlasts_a_new_leader_and_a_new_operator() {
    let mut facts = with_drains(five_for_three(), Some("cp-5"), &[]);
    facts.leader = Some(MemberId(5));
    assert_eq!(awaited_machine(&facts).as_deref(), Some("cp-5"));
    for member in facts.members.iter_mut().flatten() {
        member.health = Health::Unconfirmed;
    }
    assert_eq!(awaited_machine(&facts).as_deref(), Some("cp-5"));
    facts.members = None;
    assert_eq!(awaited_machine(&facts).as_deref(), Some("cp-5"));
}

#[test]
fn a_machine_whose_request_is_taken_back_stays_even_if_it_is_last_in_the_inventory() {
    let leaving = Member {
        leaving: Some("its release is requested".to_owned()),
        ..voter(4)
    };
    let members = vec![voter(1), voter(2), voter(3), leaving];
    let awaited = awaited_drain(&with_drains(facts(3, members), None, &[]));
    assert!(
        awaited
            .as_ref()
            .is_some_and(|drain| drain.machine == "cp-4")
    );
    let mut taken_back = facts(3, (1..=4).map(voter).collect());
    taken_back.goal.drains = Some(Drains {
        awaited,
        done: Vec::new(),
    });
    assert_eq!(awaited_machine(&taken_back).as_deref(), Some("cp-3"));
}
