//! What a cluster keeps while its servers come and go.

use std::collections::BTreeSet;

use crate::user::{UP, User, with_cluster};

fn backups(user: &User, machine: &str) -> BTreeSet<String> {
    let world = user.world();
    let agent = world.machines[machine].agent.as_ref().unwrap();
    agent.backups.listing().into_keys().collect()
}

#[test]
fn the_backups_outlive_all_servers_that_were_there_when_they_were_taken() {
    with_cluster(async |user| {
        for _ in 0..2 {
            user.succeeds("backup now").await;
        }
        let history = backups(user, "cp-1");
        assert!(history.len() >= 9, "{history:?}");
        for (old, new) in [(1, 5), (2, 6), (3, 7)] {
            user.edit(&format!("name: cp-{old}"), &format!("name: cp-{new}"));
            let address = |number| format!("address: 198.18.0.1{number}");
            user.edit(&address(old), &address(new));
            user.succeeds(UP).await;
            user.waits(90).await;
            let kept = backups(user, &format!("cp-{new}"));
            assert!(
                kept.is_superset(&history),
                "cp-{new} has {kept:?} of {history:?}"
            );
        }
    });
}
