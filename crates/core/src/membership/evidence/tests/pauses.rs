//! How long a change has to be over before the next one (I20), and an answer good before it counts (A.2).

use super::*;

/// Whether a step may follow a round at this second, in which `leader` leads.
fn may_go_on(scene: &mut Scene, leader: u64, second: u64) -> bool {
    scene.leader = leader;
    scene.round(second).unsettled.is_none()
}

#[test]
fn a_pause_lasts_for_its_time_and_for_two_more_rounds() {
    // The members are seen for the first time.
    let mut scene = Scene::new();
    let quick = [0, 3, 6, 9, 10].map(|second| may_go_on(&mut scene, 1, second));
    assert_eq!(quick, [false, false, false, false, true]);
    let mut scene = Scene::new();
    let slow = [0, 15, 30].map(|second| may_go_on(&mut scene, 1, second));
    assert_eq!(slow, [false, false, true]);
    // Another member leads, and nobody has asked for that.
    let other = [45, 60, 74, 75].map(|second| may_go_on(&mut scene, 2, second));
    assert_eq!(other, [false, false, false, true]);
    let (from, to) = (MemberId(2), MemberId(1));
    let step = Step::MoveLeader { from, to };
    scene.pending = Some(Operation { step });
    assert!(may_go_on(&mut scene, 1, 90), "Seedbed has asked for it");
    scene.pending = None;
    scene.silence(THIRD);
    assert!(may_go_on(&mut scene, 1, 105));
    scene.silent.clear();
    let why = scene.round(120).unsettled.unwrap();
    assert!(why.ends_with("as cp-3 has just come back"), "{why}");
    let back = [135, 150].map(|second| may_go_on(&mut scene, 1, second));
    assert_eq!(back, [false, true]);
}

#[test]
fn a_member_is_healthy_after_two_good_answers_five_seconds_apart() {
    let mut scene = Scene::new();
    let is_healthy = |second| {
        let facts = scene.round(second);
        facts.member(MemberId(THIRD)).unwrap().healthy()
    };
    assert_eq!([0, 4, 5].map(is_healthy), [false, false, true]);
}
