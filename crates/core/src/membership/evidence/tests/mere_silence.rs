//! Silence that is not enough: another member sees the silent one, too few answer, or a voter was removed a short time ago.

use super::*;
use crate::membership::{Progress, plan};

/// A NotReady or missing Node only shows that its kubelet is silent, which means nothing while etcd answers. Nodes are not
/// consulted.
#[test]
fn a_silent_machine_whose_member_answers_is_not_lost() {
    let mut scene = Scene::dark();
    scene.silent.clear();
    let facts = scene.rounds(15, 2 * TIMEOUT);
    assert_eq!(loss(&facts), None);
    assert!(facts.member(MemberId(THIRD)).unwrap().healthy());
}

#[test]
fn a_silent_member_whose_machine_answers_is_not_lost() {
    let mut scene = Scene::dark();
    scene.machines.insert(name(THIRD), true);
    let facts = scene.rounds(15, 2 * TIMEOUT);
    assert_eq!(loss(&facts), None);
    assert!(!facts.member(MemberId(THIRD)).unwrap().healthy());
}

#[test]
fn what_the_leader_sees_is_not_lost_whatever_others_see() {
    let mut scene = Scene::dark();
    scene.sees.insert(1, BTreeSet::from([THIRD]));
    assert_eq!(
        loss(&scene.rounds(15, 2 * TIMEOUT)),
        None,
        "the leader sees it"
    );
    // A follower's view may be minutes old, and does not count if the leader has one.
    scene.sees = BTreeMap::from([(1, BTreeSet::new()), (2, BTreeSet::from([THIRD]))]);
    assert!(is_silence(&scene.round(2 * TIMEOUT + 15)));
    // Without the leader's view, one member that sees it is enough to keep it.
    scene.sees.remove(&1);
    assert_eq!(loss(&scene.round(2 * TIMEOUT + 30)), None);
    scene.sees.insert(2, BTreeSet::new());
    assert!(is_silence(&scene.round(2 * TIMEOUT + 45)));
    // No view at all is no evidence.
    scene.sees.clear();
    assert_eq!(loss(&scene.round(2 * TIMEOUT + 60)), None);
}

/// A time in the future comes from a wrong clock. It counts for an hour from now, not for ever.
#[test]
fn a_removal_in_the_future_holds_for_an_hour() {
    let mut scene = Scene::dark();
    scene.ledger.last_loss_removal = Some(moment(1_000_000));
    scene.rounds(15, 2 * TIMEOUT);
    assert!(!is_silence(&scene.round(3_599)));
    assert!(
        !is_silence(&scene.rounds(3_600, 3_601)),
        "the watch was interrupted"
    );
    assert!(is_silence(&scene.rounds(3_615, 3_660)));
}

#[test]
fn a_seed_that_reaches_no_majority_learns_nothing_about_anybody() {
    let mut scene = Scene::dark();
    scene.rounds(15, TIMEOUT);
    let all = scene.clone();
    scene.silence(1);
    scene.silence(2);
    scene.machines = (1..=3).map(|member| (name(member), false)).collect();
    let facts = scene.rounds(TIMEOUT, 3 * TIMEOUT);
    assert_eq!(facts.members, None, "nobody gave a list");
    (scene.silent, scene.machines) = (all.silent, all.machines);
    scene.sees = all.sees;
    let back = 3 * TIMEOUT + 15;
    assert_eq!(loss(&scene.rounds(back, back + TIMEOUT - 1)), None);
    assert!(is_silence(&scene.round(back + TIMEOUT)));
}

#[test]
fn answers_older_than_ten_seconds_decide_nothing() {
    let mut scene = Scene::dark();
    scene.rounds(15, TIMEOUT);
    scene.took = 11;
    let facts = scene.round(TIMEOUT + 15);
    assert_eq!(facts.members, None);
    assert_eq!(plan(&facts).step, None);
}

#[test]
fn one_voter_an_hour_unless_they_fell_silent_together() {
    let mut scene = Scene::dark();
    scene.ledger.last_loss_removal = Some(moment(10));
    let facts = scene.rounds(15, 15 + TIMEOUT);
    let Some(Loss::Silent { too_soon, .. }) = loss(&facts) else {
        panic!("{facts:?}");
    };
    assert!(too_soon.is_some_and(|why| why.contains("one an hour")));
    scene.ledger.last_loss_removal = Some(moment(20));
    assert!(
        is_silence(&scene.round(30 + TIMEOUT)),
        "silent since before that"
    );
    scene.ledger.last_loss_removal = Some(moment(10));
    assert!(
        is_silence(&scene.rounds(45 + TIMEOUT, 3_610)),
        "an hour later"
    );
}

#[test]
fn a_learner_that_never_started_is_not_lost_by_silence() {
    let mut scene = Scene::dark();
    scene.learner = Some(THIRD);
    scene.ledger.members[2].guarded = false;
    assert!(
        is_silence(&scene.rounds(15, 15 + TIMEOUT)),
        "it has started"
    );
    let mut scene = Scene::dark();
    scene.learner = Some(THIRD);
    let mut list = list_of(&scene);
    list[2].name.clear();
    list[2].client_urls.clear();
    assert!(list[2].unstarted());
    // The same answers, with a list in which it has not started.
    for second in (15..=15 + TIMEOUT).step_by(15) {
        let facts = unstarted(&mut scene, second, &list);
        assert_eq!(loss(&facts), None);
    }
}

/// It answers nobody while it receives the database.
#[test]
fn a_learner_has_more_time_for_a_larger_database() {
    for (bytes, seconds) in [(1 << 20, 300), (2 << 30, 812), (i64::MAX, 2_348)] {
        let mut scene = Scene::new();
        scene.db_size_bytes = bytes;
        scene.learner = Some(THIRD);
        scene.silence(THIRD);
        scene.machines.insert(name(THIRD), true);
        let progress = |facts: &Facts| facts.member(MemberId(THIRD)).unwrap().progress;
        let before = progress(&scene.rounds(0, seconds - 1));
        assert_eq!(before, Progress::Progressing, "{bytes}");
        let after = progress(&scene.round(seconds));
        assert_eq!(after, Progress::Stalled, "{bytes}");
    }
}

/// Members that are too busy for a linearizable read give it no data either. If it were removed as soon as they answer,
/// the next one would begin anew.
#[test]
fn a_learner_has_its_time_while_there_is_a_majority() {
    let mut scene = Scene::new();
    scene.learner = Some(THIRD);
    scene.silence(THIRD);
    scene.machines.insert(name(THIRD), true);
    scene.rounds(0, 60);
    let before = scene.silent.clone();
    scene.silent.extend([1, 2]);
    assert_eq!(scene.rounds(75, 900).members, None);
    scene.silent = before;
    let progress = |facts: &Facts| facts.member(MemberId(THIRD)).unwrap().progress;
    assert_eq!(progress(&scene.rounds(915, 1_139)), Progress::Progressing);
    assert_eq!(progress(&scene.round(1_140)), Progress::Stalled);
}

/// It may come back so late that its learner is removed before etcd has started.
#[test]
fn a_machine_that_comes_back_to_a_waiting_learner_gets_one_more_attempt() {
    let came_back = |facts: Facts| facts.goal.machine(&name(THIRD)).unwrap().came_back;
    let mut scene = Scene::dark();
    scene.learner = Some(THIRD);
    let mut waiting = list_of(&scene);
    waiting[2].name.clear();
    waiting[2].client_urls.clear();
    assert!(!came_back(unstarted(&mut scene, 15, &waiting)));
    scene.machines.insert(name(THIRD), true);
    unstarted(&mut scene, 30, &waiting);
    assert!(came_back(unstarted(&mut scene, 45, &waiting[..2])));
    // The next learner uses that attempt up.
    unstarted(&mut scene, 60, &waiting);
    assert!(!came_back(unstarted(&mut scene, 75, &waiting[..2])));
}

fn list_of(scene: &Scene) -> Vec<ListedMember> {
    scene.answer(1).members.unwrap()
}

fn unstarted(scene: &mut Scene, second: u64, list: &[ListedMember]) -> Facts {
    let view = |member: u64| MemberView {
        name: name(member),
        machine: name(member),
        peer_url: url(member),
        answer: if member == THIRD {
            Err("no answer".to_owned())
        } else {
            let answer = scene.answer(member);
            Ok(Answer {
                members: Ok(list.to_vec()),
                ..answer
            })
        },
    };
    let views = MemberViews {
        members: (1..=3).map(view).collect(),
    };
    let sees = BTreeMap::from([(MemberId(1), BTreeSet::from([MemberId(2)]))]);
    evidence(
        &ProbeRound {
            asked_at: moment(second),
            now: moment(second),
            goal: scene.goal.clone(),
            ledger: &scene.ledger,
            pending: None,
            called_at: None,
            views: &views,
            machines: &scene.machines,
            sees: &sees,
            loss_timeout: Duration::from_secs(TIMEOUT),
            snapshot_verified_at: None,
            accepted_rollback: None,
        },
        &mut scene.history,
    )
}
