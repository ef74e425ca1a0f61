//! Answers that contradict earlier ones or each other: a store that has gone back, and members that lie.

use super::*;
use crate::membership::plan;
use crate::membership::verdict::Freeze;

/// I9: a majority runs on older disks that were restored. A member with newer data cannot start, and must not be removed for
/// that.
#[test]
fn a_store_that_has_gone_back_freezes_until_somebody_accepts_it() {
    let gone_back = |facts: &Facts| matches!(facts.frozen, Some(Freeze::RolledBack(_)));
    let mut scene = Scene::dark();
    scene.revision = 5_000;
    assert!(!gone_back(&scene.round(15)));
    scene.revision = 4_000;
    let facts = scene.round(30);
    let Some(Freeze::RolledBack(why)) = &facts.frozen else {
        panic!("not noticed");
    };
    assert!(
        why.contains("at revision 5000") && why.contains("accept-rollback=5000"),
        "{why}"
    );
    // The store moves on past its old revision, and the third member stays silent.
    scene.revision = 6_500;
    let facts = scene.rounds(45, 2 * TIMEOUT);
    assert!(gone_back(&facts) && plan(&facts).step.is_none());
    // An operator that starts later reads it from the status.
    scene.history = History::default();
    scene.ledger.revision = Some(6_500);
    scene.ledger.lost_revision = Some(5_000);
    assert!(gone_back(&scene.round(2 * TIMEOUT + 15)));
    for (accepted, frozen) in [(4_999, true), (5_000, false)] {
        scene.accepted_rollback = Some(accepted);
        assert_eq!(
            gone_back(&scene.round(2 * TIMEOUT + 30)),
            frozen,
            "{accepted}"
        );
    }
    // One acceptance is for one loss only.
    scene.ledger.lost_revision = None;
    assert!(!gone_back(&scene.round(2 * TIMEOUT + 45)));
    scene.revision = 4_400;
    assert!(gone_back(&scene.round(2 * TIMEOUT + 60)));
}

/// One member that lies about the revision, or about the health of another, changes nothing.
#[test]
fn what_one_member_says_alone_is_not_believed() {
    for claim in [0, i64::MAX] {
        let mut scene = Scene::new();
        scene.revision = 5_000;
        scene.round(0);
        scene.liar = Some((THIRD, claim));
        let facts = scene.rounds(15, 60);
        assert_eq!(facts.frozen, None, "{claim}");
        scene.liar = None;
        scene.silence(THIRD);
        assert_eq!(
            scene.rounds(75, 120).frozen,
            None,
            "{claim}: the lie has a lasting effect"
        );
        // Nor can it hide a real loss.
        scene.silent.clear();
        scene.liar = Some((THIRD, claim));
        scene.revision = 4_000;
        assert!(scene.round(135).frozen.is_some(), "{claim}");
    }
    let mut scene = Scene::new();
    scene.errors = alarms("memberID:2 alarm:CORRUPT ");
    scene.liar = Some((THIRD, 80));
    let facts = scene.rounds(0, 60);
    assert_eq!(facts.member(MemberId(2)).unwrap().loss, None);
}

/// Otherwise a member that lists only itself would have the others removed from the ledger while they are off.
#[test]
fn who_answers_alone_removes_nobody() {
    for others in [vec![2, 3], vec![3]] {
        let mut scene = Scene::new();
        scene.round(0);
        others.iter().for_each(|other| scene.silence(*other));
        scene.usurper = Some(1);
        scene.liar = Some((1, i64::MAX));
        let facts = scene.rounds(15, 60);
        assert!(facts.frozen.is_some(), "{others:?}");
        // It has no lasting effect once they are back.
        scene.silent.clear();
        (scene.usurper, scene.liar) = (None, None);
        assert_eq!(scene.rounds(75, 120).frozen, None, "{others:?}");
    }
    // A person has made a new cluster from the survivor, and confirms that the others are lost.
    let mut scene = Scene::new();
    scene.round(0);
    scene.usurper = Some(1);
    for other in [2, 3] {
        scene.silence(other);
        scene.candidate(other).marks.lost = Some("burnt".to_owned());
    }
    let facts = scene.rounds(15, 60);
    assert_eq!((facts.frozen, facts.departed.len()), (None, 2));
}

/// The files of all machines have the address that the ledger records.
#[test]
fn a_member_with_another_address_stops_everything_and_the_message_says_what_to_do() {
    let mut scene = Scene::new();
    scene.ledger.members[2].peer_url = url(9);
    let facts = scene.rounds(0, 60);
    let Some(Freeze::IdentityMismatch(why)) = &facts.frozen else {
        panic!("not noticed");
    };
    let advice = format!(
        "records {}, which it has for life: put that back with",
        url(9)
    );
    assert!(why.contains(&advice), "{why}");
    assert!(why.starts_with("cp-3 lists member"), "{why}");
    assert_eq!(plan(&facts).step, None);
}
