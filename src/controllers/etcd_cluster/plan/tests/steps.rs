//! Membership steps from their record to the ledger, and the pauses before, between and after them.

use seedbed_core::membership::{Facts, Operation};

use super::super::inputs::{operation, pending};
use super::*;

/// I5, I13: a step is recorded, made, verified by the list of members, and entered into the ledger.
#[test]
fn a_lost_member_is_removed_and_replaced_step_by_step() {
    let mut world = World::new();
    world.rounds(3);
    world.silent = vec!["cp-2"];
    // The default of nodeLoss.timeout is five minutes.
    let before = world.rounds(19);
    assert!(World::made(&before).is_none() && world.pending().is_none());
    let since = world.object().status.unwrap().members[1]
        .silent_since
        .clone();
    assert!(since.is_some(), "the timer outlives the operator");

    let removal = (0..6).find_map(|_| World::made(&world.round())).unwrap();
    assert!(
        matches!(
            removal,
            Step::Remove {
                id: MemberId(2),
                ..
            }
        ),
        "{removal}"
    );
    let recorded = world.pending().unwrap();
    assert_eq!(
        (recorded.attempts, recorded.automatic),
        (Some(1), Some(true))
    );

    // The call took effect.
    world.listed.retain(|member| member.id != MemberId(2));
    world.round();
    let ledger = world.object().status.unwrap().ledger.unwrap();
    assert!(world.pending().is_none());
    assert_eq!(ledger.tombstones, ["2"]);
    assert!(ledger.slots.iter().all(|slot| slot.machine != "cp-2"));
    assert!(ledger.last_replacement.is_some());
    assert_eq!(ledger.joins[0].attempts, 2, "its machine has one attempt");

    // The spare that was never a member comes before the machine that was lost.
    let addition = (0..6).find_map(|_| World::made(&world.round())).unwrap();
    let Step::AddLearner {
        machine,
        name,
        peer_url,
    } = addition
    else {
        panic!("{addition}");
    };
    assert_eq!((machine.as_str(), name.as_str()), ("cp-4", "cp-4_1"));
    world.listed.push(ListedMember {
        id: MemberId(9),
        name: String::new(),
        peer_urls: vec![peer_url],
        client_urls: Vec::new(),
        is_learner: true,
    });
    world.round();
    let slot = world
        .object()
        .status
        .unwrap()
        .ledger
        .unwrap()
        .slots
        .pop()
        .unwrap();
    assert_eq!(slot.member_id.as_deref(), Some("9"));
    assert_eq!((slot.generation, slot.started), (1, false));

    // It starts, but is promoted only once its machine config refuses an empty disk.
    let learner = world.listed.last_mut().unwrap();
    learner.name = "cp-4_1".to_owned();
    learner.client_urls = vec![url(4)];
    assert!((0..6).all(|_| World::made(&world.round()).is_none()));
    let kept = Mark {
        keeps_data_of: Some("cp-4_1".to_owned()),
        ..Mark::default()
    };
    world.marks.insert("cp-4".to_owned(), kept);
    let promotion = (0..6).find_map(|_| World::made(&world.round())).unwrap();
    assert!(
        matches!(
            promotion,
            Step::Promote {
                id: MemberId(9),
                ..
            }
        ),
        "{promotion}"
    );
    let promoted = |world: &World| {
        let ledger = world.object().status.unwrap().ledger.unwrap();
        let slots = ledger.slots.iter();
        slots.map(|slot| slot.promoted).collect::<Vec<_>>()
    };
    assert_eq!(promoted(&world), [None; 3], "it is a learner yet");
    world.listed.last_mut().unwrap().is_learner = false;
    world.rounds(3);
    assert_eq!(promoted(&world), [None, None, Some(true)]);
    let status = world.object().status.unwrap();
    let condition = |kind: &str| status.conditions.iter().find(|c| c.type_ == kind).unwrap();
    assert_eq!(condition("MembershipSettled").status, "True", "{status:#?}");
    assert_eq!(condition("EtcdHealthy").status, "True");
    assert_eq!(condition("OddMembers").status, "True");
    let steps: Vec<&str> = status
        .decisions
        .iter()
        .map(|row| row.step.as_str())
        .collect();
    assert!(steps.len() >= 6 && steps.len() <= 20, "{steps:#?}");
}

/// A step that only waits for time is taken at once: requeue times end with the timers of A.5 and
/// I20, however long nothing has changed.
#[test]
fn the_next_look_comes_when_a_timer_ends() {
    const LONG: Duration = Duration::from_secs(3_600);
    let mut world = World::new();
    let pause = |plan: &Plan| plan.pause(LONG).as_secs();
    assert_eq!(pause(&world.rounds(1)), 5, "the second sample of all");
    assert_eq!(pause(&world.rounds(3)), 15, "the period of a whole cluster");
    world.silent.push("cp-3");
    assert_eq!(pause(&world.round()), 15, "30 s would be enough for others");
    assert_eq!(pause(&world.after(23)), 7, "they are over");
    assert_eq!(pause(&world.rounds(17)), 15);
    let plan = world.after(10);
    assert_eq!(pause(&plan), 12, "300 s of silence are over");
    assert_eq!(World::made(&plan), None);
    let plan = world.after(12);
    assert!(matches!(World::made(&plan), Some(Step::Remove { .. })));
    world.listed.retain(|member| member.id != MemberId(3));
    world.silent.clear();
    let plan = world.after(1);
    assert_eq!(world.pending(), None, "verified");
    assert_eq!(pause(&plan), 10, "the pause after it");
    assert_eq!(pause(&world.after(4)), 6);
    let plan = world.after(6);
    assert!(matches!(World::made(&plan), Some(Step::AddLearner { .. })));
}

/// A founder that has never answered has no ID on record. Its removal has to clear its slot all the same, or
/// `--initial-cluster` of every later member would name it.
#[test]
fn a_founder_that_never_started_leaves_no_slot() {
    let mut world = World::new();
    let slot = &mut world.cluster["status"]["ledger"]["slots"][2];
    slot.as_object_mut().unwrap().remove("memberID");
    slot["started"] = json!(false);
    world.listed[2].client_urls.clear();
    world.marks.remove("cp-3");
    world.silent = vec!["cp-3"];
    let removal = (0..40).find_map(|_| World::made(&world.round())).unwrap();
    assert_eq!(removal.kind(), "Remove", "{removal}");
    world.listed.retain(|member| member.id != MemberId(3));
    world.round();
    let ledger = world.object().status.unwrap().ledger.unwrap();
    assert!(world.pending().is_none());
    assert_eq!(ledger.tombstones, ["3"]);
    assert!(
        ledger.slots.iter().all(|slot| slot.machine != "cp-3"),
        "{ledger:?}"
    );
}

/// With a large database and a slow network, the snapshot for a second voter is never verified. Users who give
/// up on it still get rid of the learner.
#[test]
fn a_learner_that_nobody_wants_any_more_goes_without_a_snapshot() {
    let mut world = World::new();
    world.listed.remove(1);
    world.listed[1].is_learner = true;
    let slots = &mut world.cluster["status"]["ledger"]["slots"];
    slots.as_array_mut().unwrap().remove(1);
    let wants_snapshot = |plan: &Plan| plan.members.membership().unwrap().wants_snapshot;
    assert!(wants_snapshot(&world.rounds(4)));
    let conditions = world.object().status.unwrap().conditions;
    let mut conditions = conditions.iter();
    let settled = conditions.find(|c| c.type_ == "MembershipSettled").unwrap();
    let why = "the last snapshot could not be verified: it is too large";
    assert!(settled.message.contains(why), "{}", settled.message);
    world.cluster["spec"]["size"] = json!(1);
    let mut plans = (0..4).map(|_| world.round());
    let removal = plans.find(|plan| World::made(plan).is_some()).unwrap();
    let step = World::made(&removal).unwrap();
    assert_eq!(step.kind(), "Remove", "{step}");
    assert!(!wants_snapshot(&removal), "it would come first");
}

/// I23: a window is open as soon as it is on record. Until it is closed, no member is replaced, however long one is away.
#[test]
fn a_window_is_open_until_nobody_asks_for_it() {
    let mut world = World::new();
    world.rounds(3);
    let ask = |world: &mut World, why: &str| {
        let mark = Mark {
            window_requested: Some(why.to_owned()),
            ..guarded("cp-3").1
        };
        world.marks.insert("cp-3".to_owned(), mark);
    };
    ask(&mut world, "new kernel");
    let plan = world.round();
    assert_eq!(World::made(&plan), None, "nothing is asked of etcd");
    let recorded = world.pending().unwrap();
    let said = (recorded.kind.as_str(), recorded.machine.as_deref());
    assert_eq!(said, ("Window", Some("cp-3")));
    world.silent.push("cp-3");
    world.rounds(30);
    assert_eq!(world.pending(), Some(recorded));
    // The message does not list every step that waits for the window.
    let said = world.object().status.unwrap().conditions;
    let settled = said.iter().find(|c| c.type_ == "MembershipSettled");
    let message = &settled.unwrap().message;
    assert!(!message.contains("holds"), "{message}");
    world.silent.clear();
    world.rounds(2);
    ask(&mut world, "new disk");
    world.round();
    assert_eq!(world.pending(), None);
    let is_open = |world: &mut World| {
        world.round();
        let pending = world.pending();
        pending.is_some_and(|pending| pending.reason.as_deref() == Some("new disk"))
    };
    assert!((0..4).any(|_| is_open(&mut world)));
}

/// Each attempt is a write, so the pauses grow, whether etcd refuses the change or it has no effect.
#[test]
fn a_call_that_does_nothing_is_tried_again_after_a_pause() {
    for refuses in [false, true] {
        let mut world = World::new();
        world.refuses = refuses;
        world.rounds(3);
        world.lose("cp-2");
        world.silent = vec!["cp-2"];
        let first = (0..8).find_map(|_| World::made(&world.round()));
        assert!(matches!(first, Some(Step::Remove { .. })), "{first:?}");
        let mut pauses = Vec::new();
        for tries in 2..=5 {
            let mut rounds = 1;
            while World::made(&world.round()).is_none() {
                rounds += 1;
            }
            assert_eq!(world.pending().unwrap().attempts, Some(tries));
            pauses.push(rounds);
        }
        assert!(pauses.is_sorted() && pauses[0] < pauses[3], "{pauses:?}");
    }
}

#[test]
fn operations_survive_being_recorded() {
    let facts = Facts {
        next_generation: 7,
        ..Facts::default()
    };
    let (id, to) = (MemberId(0xabc), MemberId(0xdef));
    let machine = "cp-4".to_owned();
    let steps = [
        Step::AddLearner {
            machine: machine.clone(),
            name: "cp-4_7".to_owned(),
            peer_url: url(4),
        },
        Step::Promote {
            id,
            machine: machine.clone(),
        },
        Step::MoveLeader { from: id, to },
        Step::Remove {
            id,
            machine: Some(machine.clone()),
            why: "it is lost".to_owned(),
        },
        Step::Window {
            id,
            machine,
            why: "new kernel".to_owned(),
        },
        Step::Remove {
            id,
            machine: None,
            why: "it is lost".to_owned(),
        },
    ];
    for step in steps {
        let stored = pending(&step, &facts, "because", Timestamp::UNIX_EPOCH);
        let json = serde_json::to_value(&stored).unwrap();
        let read: PendingOperation = serde_json::from_value(json).unwrap();
        assert_eq!(operation(&read), Ok(Operation { step }));
    }
    let unknown = PendingOperation {
        kind: "Defragment".to_owned(),
        ..Default::default()
    };
    assert!(operation(&unknown).unwrap_err().contains("Defragment"));
}
