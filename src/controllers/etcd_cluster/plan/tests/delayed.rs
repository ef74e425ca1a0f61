//! The removal of a working voter waits for the API server on its machine to stop.

use super::*;

/// A cluster of three that is to shrink, whose API servers take this long to stop. The first removal is on record.
fn shrinking(delay: &str) -> World {
    let mut world = World::new();
    world.cluster["metadata"]["annotations"] = json!({"seedbed.dev/removal-delay": delay});
    world.rounds(3);
    world.cluster["spec"]["size"] = json!(1);
    assert_eq!(World::made(&world.after(1)), None);
    assert!(world.pending().unwrap().is_delayed());
    world
}

fn seconds_until_the_call(world: &mut World) -> Option<u64> {
    (1..1000).find(|_| World::made(&world.after(1)).is_some())
}

#[test]
fn the_call_follows_the_record_after_the_delay() {
    for (delay, seconds) in [("30s", 30), ("1000h", 300)] {
        let mut world = shrinking(delay);
        assert_eq!(seconds_until_the_call(&mut world), Some(seconds));
        assert_eq!(world.pending().unwrap().attempts, Some(1));
    }
}

/// The first one may have died before it told the agent.
#[test]
fn another_operator_waits_anew() {
    let mut world = shrinking("30s");
    world.after(15);
    world.history = History::default();
    let seconds = seconds_until_the_call(&mut world).unwrap();
    assert!((30..60).contains(&seconds), "{seconds}");
}

#[test]
fn a_record_from_the_future_holds_nothing_up() {
    let mut world = shrinking("30s");
    world.cluster["status"]["pendingOperation"]["startedAt"] = json!("2100-01-01T00:00:00Z");
    assert!(seconds_until_the_call(&mut world).unwrap() <= 30);
}

#[test]
fn the_member_stays_if_another_fails_or_the_spec_changes_meanwhile() {
    let changes: [fn(&mut World); 2] = [
        |world| world.silent = vec!["cp-2"],
        |world| world.cluster["spec"]["size"] = json!(3),
    ];
    for change in changes {
        let mut world = shrinking("30s");
        change(&mut world);
        assert!((1..180).all(|_| World::made(&world.after(1)).is_none()));
        assert!(world.pending().is_some(), "its API server may be away");
        world.after(1);
        assert_eq!(world.pending(), None);
    }
}

#[test]
fn a_voter_that_misses_a_probe_does_not_start_it_anew() {
    let mut world = shrinking("30s");
    world.silent = vec!["cp-2"];
    world.after(5);
    world.silent.clear();
    assert_eq!(seconds_until_the_call(&mut world), Some(25));
}

#[test]
fn a_repair_does_not_wait_for_the_api_server() {
    let mut world = shrinking("300s");
    world.silent = vec!["cp-2"];
    world.lose("cp-2");
    assert!(seconds_until_the_call(&mut world).unwrap() < 100);
    assert_eq!(world.pending().unwrap().machine.unwrap(), "cp-2");
}

#[test]
fn a_lost_member_is_removed_without_delay() {
    let mut world = World::new();
    world.cluster["metadata"]["annotations"] = json!({"seedbed.dev/removal-delay": "30s"});
    world.rounds(3);
    world.silent = vec!["cp-2"];
    world.lose("cp-2");
    let recorded = (0..30).find_map(|_| {
        world.round();
        world.pending()
    });
    assert_eq!(recorded.unwrap().attempts, Some(1));
}
