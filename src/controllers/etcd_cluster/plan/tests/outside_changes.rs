//! Changes that others have made to etcd: a member that nobody recorded, a store that has gone back, a removal by hand.

use seedbed_core::domain::Access;

use super::super::Members;
use super::super::keyspaces::{KeyspaceFacts, Referrer};
use super::*;

fn is_frozen(plan: &Plan) -> bool {
    matches!(plan.members, Members::Frozen(..))
}

/// I8: a member that nobody recorded freezes everything, and is never removed.
#[test]
fn a_stranger_freezes() {
    let alien = ListedMember {
        id: MemberId(77),
        name: "alien".to_owned(),
        peer_urls: vec!["https://198.18.0.99:2380".to_owned()],
        client_urls: vec!["https://198.18.0.99:2379".to_owned()],
        is_learner: false,
    };
    // While `kubeadm join --control-plane` fetches etcd's image.
    let joining = ListedMember {
        name: String::new(),
        client_urls: Vec::new(),
        is_learner: true,
        ..alien.clone()
    };
    for (stranger, silent) in [(alien, vec!["cp-3"]), (joining, Vec::new())] {
        let mut world = World::new();
        world.rounds(3);
        world.listed.push(stranger);
        world.silent = silent;
        for _ in 0..40 {
            let plan = world.round();
            assert!(is_frozen(&plan) && World::made(&plan).is_none());
        }
        assert!(world.pending().is_none());
    }
}

/// I9: the status keeps the newest revision, so that an operator that starts later notices a rollback, too. A new
/// revision alone is no reason to write.
#[test]
fn a_store_that_has_gone_back_is_remembered_until_it_is_accepted() {
    let mut world = World::new();
    world.rounds(6);
    let settled = world.cluster.clone();
    world.revision = 5_000;
    world.rounds(3);
    assert_eq!(world.cluster, settled, "a revision that moves is no news");
    let reason = |world: &World| {
        let conditions = world.object().status.unwrap().conditions;
        let stalled = conditions.into_iter().find(|c| c.type_ == "Stalled");
        stalled.unwrap().reason
    };
    world.revision = 4_000;
    world.silent = vec!["cp-3"];
    for restarted in [false, true] {
        if restarted {
            world.history = History::default();
        }
        let plan = world.rounds(40);
        assert!(is_frozen(&plan) && World::made(&plan).is_none());
        assert_eq!(reason(&world), "RolledBack");
        assert_eq!(world.object().status.unwrap().lost_revision, Some(5_000));
    }
    world.cluster["metadata"]["annotations"] = json!({"seedbed.dev/accept-rollback": "5000"});
    world.silent.clear();
    world.rounds(2);
    assert_eq!(reason(&world), "NotStalled");
    let status = world.object().status.unwrap();
    assert_eq!((status.revision, status.lost_revision), (Some(4_000), None));
    world.revision = 3_000;
    world.round();
    assert_eq!(reason(&world), "RolledBack", "it was accepted once");
}

/// I10: if somebody else removes a member, its slot goes, and its ID is never used again.
#[test]
fn a_member_that_somebody_removed_is_buried() {
    let mut world = World::new();
    world.rounds(3);
    world.listed.retain(|member| member.id != MemberId(3));
    world.silent = vec!["cp-3"];
    world.rounds(2);
    let ledger = world.object().status.unwrap().ledger.unwrap();
    assert_eq!(ledger.tombstones, ["3"]);
    assert_eq!(ledger.slots.len(), 2);
}

/// Clusters with the same CA accept the operator as root. If one of them is not shared, its own API servers have no users, and
/// enabling authentication would lock them out.
#[test]
fn nobodys_users_are_changed_while_another_cluster_answers() {
    let mut world = World::new();
    world.rounds(3);
    let mut observed = world.observed();
    let referrer = Referrer {
        uid: "a-uid".to_owned(),
        name: "a".to_owned(),
        created: 0,
        published: false,
        user: None,
    };
    observed.keyspaces = Some(KeyspaceFacts {
        referrers: vec![referrer],
        access: Some(Access::default()),
        ..KeyspaceFacts::default()
    });
    let mut calls = |observed: &Observed| {
        let plan = plan(observed, &mut world.history, at(world.now));
        plan.keyspaces.map_or(0, |keyspaces| keyspaces.calls.len())
    };
    assert!(calls(&observed) > 0);
    let reinstalled = observed.views.members[0].answer.as_mut().unwrap();
    reinstalled.cluster_id = ClusterId(0xd);
    assert_eq!(calls(&observed), 0);
}
