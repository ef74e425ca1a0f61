//! Which keyspace each ControlPlane gets, and the calls to etcd for its user, its role and its keys.

#[path = "../../../../../tests/support/etcd_access.rs"]
mod etcd_access;
mod every_order;

use std::collections::{BTreeMap, BTreeSet};

use seedbed_core::domain::Permission;

use self::etcd_access::AuthStore as Etcd;
use super::*;

const UIDS: [&str; 3] = ["a-uid", "b-uid", "c-uid"];

fn referrer(uid: &str, created: i64, published: bool) -> Referrer {
    Referrer {
        uid: uid.to_owned(),
        name: format!("cp-{uid}"),
        created,
        published,
        user: None,
    }
}

fn seen(referrers: Vec<Referrer>, access: Option<Access>) -> KeyspaceFacts {
    KeyspaceFacts {
        referrers,
        access,
        ..KeyspaceFacts::default()
    }
}

/// How many of this many ControlPlanes get a record, for the table of bounds.
pub fn recorded_of(referrers: usize) -> usize {
    let all = (0..referrers).map(|n| referrer(&format!("uid-{n}"), 0, false));
    let plan = plan(&[], &seen(all.collect(), Some(Access::default())));
    assert_eq!(
        plan.records.len() == referrers,
        plan.awaited.iter().all(|text| !text.contains("room for"))
    );
    plan.records.len()
}

impl Etcd {
    /// Whether a user may write a key.
    fn may_write(&self, user: &str, key: &str) -> bool {
        let access = &self.access;
        if !access.enabled {
            return true;
        }
        let key = key.as_bytes();
        let roles = access.users.get(user).into_iter().flatten();
        let mut grants = roles.flat_map(|role| access.roles.get(role).into_iter().flatten());
        grants.any(|grant| {
            grant.permission != Permission::Read
                && (grant.key == key
                    || (grant.key.as_slice() <= key && key < grant.range_end.as_slice()))
        })
    }
}

#[test]
fn etcd_asks_for_users_only_when_every_record_has_its_own() {
    let all: Vec<Referrer> = UIDS.iter().map(|uid| referrer(uid, 0, false)).collect();
    let mut etcd = Etcd::default();
    let mut records = Vec::new();
    let mut enabled = None;
    for look in 0..5 {
        let plan = plan(&records, &seen(all.clone(), Some(etcd.access.clone())));
        if plan.calls.contains(&AccessCall::Enable) {
            assert_eq!(plan.calls, [AccessCall::Enable]);
            for uid in UIDS {
                let user = Keyspace::of(uid).unwrap().user;
                assert!(etcd.access.users[&user].contains(&user), "{user}");
                assert_eq!(
                    etcd.access.roles[&user],
                    Keyspace::of(uid).unwrap().grants()
                );
            }
            enabled = Some(look);
        }
        records = plan.records;
        for call in &plan.calls {
            etcd.make(call).unwrap();
        }
    }
    assert_eq!(enabled, Some(1));
    assert!(records.iter().all(|record| record.ready));
}

/// A control plane that is older than keyspaces keeps its keys and its user. A second one is reported.
#[test]
fn exactly_one_keeps_the_keys_of_no_prefix() {
    let both = vec![referrer("b-uid", 20, true), referrer("a-uid", 10, true)];
    let unread = plan(&[], &seen(both.clone(), None));
    assert!(unread.records.is_empty(), "etcd may know better");
    let access = Access {
        filled: BTreeSet::from(["/registry".to_owned()]),
        ..Access::default()
    };
    let plan_of = |records: &[Record]| plan(records, &seen(both.clone(), Some(access.clone())));
    let first = plan_of(&[]);
    let row = &first.records[0];
    assert_eq!(first.records.len(), 1);
    assert_eq!(
        (row.uid.as_str(), row.prefix.as_str(), row.user.as_str()),
        ("a-uid", "/registry", "kube-apiserver-etcd-client")
    );
    let text = first.conflicts.join("; ");
    assert!(
        text.contains("cp-a-uid") && text.contains("cp-b-uid"),
        "{text}"
    );
    assert_eq!(plan_of(&first.records).records.len(), 1);
}

/// Otherwise the status would advise to delete keys with which the second one still runs.
#[test]
fn who_is_left_of_two_takes_over_the_keys_of_no_prefix() {
    let without = Keyspace::without_prefix();
    let access = Access {
        enabled: true,
        filled: BTreeSet::from([without.prefix.clone()]),
        ..Access::default()
    };
    let both = vec![referrer("a-uid", 10, true), referrer("b-uid", 20, true)];
    let records = plan(&[], &seen(both, Some(access.clone()))).records;
    for phase in [
        KeyspacePhase::Active,
        KeyspacePhase::Orphaned,
        KeyspacePhase::Removing,
    ] {
        let mut records = records.clone();
        records[0].phase = phase;
        let left = KeyspaceFacts {
            confirmed: "a-uid".to_owned(),
            ..seen(vec![referrer("b-uid", 20, true)], Some(access.clone()))
        };
        let after = plan(&records, &left);
        let rows = after.records.iter();
        let rows: Vec<_> = rows
            .map(|row| (row.uid.as_str(), row.prefix.as_str(), row.phase))
            .collect();
        assert_eq!(rows, [("b-uid", "/registry", KeyspacePhase::Active)]);
        assert!(after.conflicts.is_empty(), "{:?}", after.conflicts);
        assert!(after.notes.is_empty(), "{:?}", after.notes);
    }
}

/// The record is lost, but etcd knows the user: the ControlPlane was started with keys of its own.
#[test]
fn a_lost_record_is_made_again_by_what_etcd_has() {
    let own = Keyspace::of("a-uid").unwrap();
    let access = Access {
        users: BTreeMap::from([(own.user.clone(), BTreeSet::new())]),
        ..Access::default()
    };
    let found = plan(&[], &seen(vec![referrer("a-uid", 0, true)], Some(access)));
    assert_eq!(found.records[0].prefix, own.prefix);
}

/// Otherwise the status would say that they share their keys, and that one of them has to go.
#[test]
fn in_an_etcd_that_was_made_anew_everybody_has_their_own_keys() {
    let both = vec![referrer("a-uid", 10, true), referrer("b-uid", 20, true)];
    let asked = question(&[], &both).keyspaces.into_iter();
    let asked: Vec<String> = asked.map(|keyspace| keyspace.prefix).collect();
    assert_eq!(asked, ["/a-uid", "/b-uid", "/registry"]);
    // In the second case, the first one is older than keyspaces, and the API servers of both have already written.
    for (filled, expected) in [
        (vec![], ["/a-uid", "/b-uid"]),
        (vec!["/registry", "/b-uid"], ["/registry", "/b-uid"]),
    ] {
        let access = Access {
            filled: filled.into_iter().map(str::to_owned).collect(),
            ..Access::default()
        };
        let found = plan(&[], &seen(both.clone(), Some(access)));
        assert!(found.conflicts.is_empty(), "{:?}", found.conflicts);
        let prefixes = found.records.iter().map(|row| row.prefix.as_str());
        assert!(prefixes.eq(expected), "{:?}", found.records);
    }
}

#[test]
fn a_control_plane_that_is_made_anew_inherits_nothing() {
    let old = plan(&[], &seen(vec![referrer("a-uid", 0, false)], None)).records;
    let new = Referrer {
        name: "cp-a-uid".to_owned(),
        ..referrer("b-uid", 0, false)
    };
    let after = plan(&old, &seen(vec![new], None));
    let rows: Vec<_> = after
        .records
        .iter()
        .map(|row| (row.prefix.as_str(), row.phase))
        .collect();
    assert_eq!(
        rows,
        [
            ("/a-uid", KeyspacePhase::Orphaned),
            ("/b-uid", KeyspacePhase::Active)
        ]
    );
    assert!(
        after.notes[0].contains("delete-keyspace=a-uid"),
        "{:?}",
        after.notes
    );
}

#[test]
fn keys_in_use_are_never_deleted_by_a_confirmation() {
    let all = vec![referrer("a-uid", 0, false)];
    let records = plan(&[], &seen(all.clone(), None)).records;
    let access = Access {
        filled: BTreeSet::from(["/a-uid".to_owned()]),
        ..Access::default()
    };
    let confirmed = KeyspaceFacts {
        confirmed: "a-uid, unknown".to_owned(),
        ..seen(all, Some(access))
    };
    let after = plan(&records, &confirmed);
    assert_eq!(after.records[0].phase, KeyspacePhase::Active);
    assert!(
        after.notes[0].contains("delete it first"),
        "{:?}",
        after.notes
    );
}

/// In such an etcd, a user can watch every key that sorts after its own first one.
#[test]
fn nobody_shares_an_etcd_that_does_not_keep_users_apart() {
    let leaky = |referrers| KeyspaceFacts {
        leaky: Some("3.7.0".to_owned()),
        ..seen(referrers, Some(Access::default()))
    };
    let (first, second) = (referrer("a-uid", 1, false), referrer("b-uid", 2, false));
    let alone = plan(&[], &leaky(vec![first.clone()]));
    assert_eq!(alone.records.len(), 1);
    assert!(alone.awaited.iter().all(|text| !text.contains("3.7.0")));
    let both = plan(&alone.records, &leaky(vec![first.clone(), second.clone()]));
    assert_eq!(both.records.len(), 1);
    let text = both.awaited.join("; ");
    assert!(
        text.contains("cp-b-uid") && text.contains("3.7.5"),
        "{text}"
    );
    // No member says which version it runs.
    let silent = seen(vec![first.clone(), second.clone()], None);
    assert_eq!(plan(&alone.records, &silent).records.len(), 1);
    let patched = plan(
        &alone.records,
        &seen(vec![first.clone(), second.clone()], Some(Access::default())),
    );
    assert_eq!(patched.records.len(), 2);
    let told = plan(&patched.records, &leaky(vec![first, second]))
        .notes
        .join("; ");
    assert!(told.contains("read each other's keys"), "{told}");
}

/// An edited record must not lead to the keys of others.
#[test]
fn an_edited_record_does_nothing() {
    for prefix in ["", "/", "/b-uid"] {
        let record = Record {
            uid: "a-uid".to_owned(),
            control_plane: "a".to_owned(),
            prefix: prefix.to_owned(),
            user: "root".to_owned(),
            phase: KeyspacePhase::Removing,
            ready: true,
            confirmed_too_early: None,
            taken_back_by: None,
        };
        let access = Access {
            enabled: true,
            revision: 1,
            filled: BTreeSet::from([prefix.to_owned()]),
            users: BTreeMap::from([(ROOT.to_owned(), BTreeSet::from([ROOT.to_owned()]))]),
            roles: BTreeMap::from([(ROOT.to_owned(), BTreeSet::new())]),
        };
        let plan = plan(&[record], &seen(Vec::new(), Some(access)));
        assert_eq!((plan.calls.len(), plan.conflicts.len()), (0, 1), "{plan:?}");
    }
}

/// Permissions and roles that somebody has added are revoked.
#[test]
fn more_than_its_keys_is_taken_away() {
    let own = Keyspace::of("a-uid").unwrap();
    let records = plan(&[], &seen(vec![referrer("a-uid", 0, false)], None)).records;
    let mut etcd = Etcd::default();
    for call in calls(&records, &etcd.access.clone()) {
        etcd.make(&call).unwrap();
    }
    let more = Grant {
        key: vec![0],
        range_end: vec![0],
        permission: Permission::ReadWrite,
    };
    etcd.access.roles.get_mut(&own.user).unwrap().insert(more);
    etcd.access
        .users
        .get_mut(&own.user)
        .unwrap()
        .insert(ROOT.to_owned());
    for call in calls(&records, &etcd.access.clone()) {
        etcd.make(&call).unwrap();
    }
    assert_eq!(etcd.access.roles[&own.user], own.grants());
    assert_eq!(
        etcd.access.users[&own.user],
        BTreeSet::from([own.user.clone()])
    );
}

/// Plans and calls until nothing is left to do.
fn settled(mut records: Vec<Record>, referrer: &Referrer, etcd: &mut Etcd) -> Vec<Record> {
    for _ in 0..8 {
        let facts = seen(vec![referrer.clone()], Some(etcd.access.clone()));
        let plan = plan(&records, &facts);
        for call in &plan.calls {
            etcd.make(call).unwrap();
        }
        records = plan.records;
    }
    records
}

#[test]
fn keys_go_to_the_control_plane_that_has_their_certificates() {
    let named = |uid: &str, user: Option<&str>| Referrer {
        name: "prod".to_owned(),
        user: user.map(str::to_owned),
        ..referrer(uid, 0, user.is_some())
    };
    let uses = |records: &[Record]| -> Vec<_> {
        let records = records.iter();
        let active = records.filter(|record| record.phase == KeyspacePhase::Active && record.ready);
        let uses = active.map(|record| (holder(record).to_owned(), record.prefix.clone()));
        uses.collect()
    };
    let of = |uid: &str, prefix: &str| [(uid.to_owned(), prefix.to_owned())];
    let (mut etcd, user) = (Etcd::default(), Keyspace::of("a").unwrap().user);
    let first = settled(Vec::new(), &named("a", None), &mut etcd);
    etcd.access.filled.insert("/a".to_owned());
    let second = settled(first, &named("b", None), &mut etcd);
    assert_eq!(uses(&second), of("b", "/b"), "the name gives no keys");

    let stranger = Referrer {
        name: "other".to_owned(),
        ..named("c", Some(&user))
    };
    let stolen = settled(second.clone(), &stranger, &mut etcd.clone());
    assert_eq!(uses(&stolen), of("c", "/c"));

    let mut written = etcd.clone();
    written.access.filled.insert("/b".to_owned());
    let both = settled(second.clone(), &named("b", Some(&user)), &mut written);
    assert_eq!((uses(&both), both.len()), (of("b", "/a").into(), 2));
    assert!(written.access.filled.contains("/b"), "keys were deleted");

    let back = settled(second, &named("b", Some(&user)), &mut etcd);
    assert_eq!((uses(&back), back.len()), (of("b", "/a").into(), 1));
    assert_eq!(settled(back.clone(), &named("b", None), &mut etcd), back);
    assert!(etcd.may_write(&user, "/a/x") && etcd.access.filled.contains("/a"));
    // Also if the ledger was lost.
    assert_eq!(
        settled(Vec::new(), &named("b", Some(&user)), &mut etcd),
        back
    );
}
