//! Every order of events on a small etcd, with an operator that may die after each call.

use std::collections::HashSet;

use super::*;

/// The ControlPlanes, the stored records, and etcd.
#[derive(Clone, Debug, Default)]
struct World {
    present: BTreeMap<&'static str, bool>,
    confirmed: BTreeSet<&'static str>,
    records: Vec<Record>,
    etcd: Etcd,
    /// How many more events there may be.
    events: u8,
}

impl World {
    fn seen(&self) -> KeyspaceFacts {
        let referrers = self.present.iter();
        let referrers = referrers.map(|(uid, published)| referrer(uid, 0, *published));
        let confirmed: Vec<&str> = self.confirmed.iter().copied().collect();
        KeyspaceFacts {
            confirmed: confirmed.join(","),
            ..seen(referrers.collect(), Some(self.etcd.access.clone()))
        }
    }

    fn key(&self) -> String {
        format!("{self:?}")
    }

    /// Every state that may come next. The operator stores the records and then makes some of the calls, because it may die
    /// after any of them. The next reconcile sees what was confirmed meanwhile.
    fn next(&self) -> Vec<Self> {
        let mut worlds = Vec::new();
        let plan = plan(&self.records, &self.seen());
        for made in 0..=plan.calls.len() {
            let mut next = self.clone();
            next.records.clone_from(&plan.records);
            for call in &plan.calls[..made] {
                harmless(&next, call);
                next.etcd
                    .make(call)
                    .expect("planned on what etcd has just said");
                invariants(&next);
            }
            worlds.push(next);
        }
        if self.events > 0 {
            for uid in UIDS {
                let mut next = self.clone();
                next.events -= 1;
                match self.present.get(uid) {
                    Some(_) => drop(next.present.remove(uid)),
                    // UIDs are never reused.
                    None if self.records.iter().any(|record| record.uid == uid) => {
                        next.confirmed.insert(uid);
                    }
                    None => drop(next.present.insert(uid, false)),
                }
                worlds.push(next);
            }
        }
        // API servers with access write keys.
        let mut written = self.clone();
        for record in &self.records {
            if record.ready
                && self
                    .etcd
                    .may_write(&record.user, &format!("{}/a", record.prefix))
            {
                written.etcd.access.filled.insert(record.prefix.clone());
            }
        }
        worlds.push(written);
        worlds
    }
}

/// No call takes anything from a keyspace that is not being removed.
fn harmless(world: &World, call: &AccessCall) {
    let kept = world.records.iter();
    let mut kept = kept.filter(|record| record.phase != KeyspacePhase::Removing);
    let hit = match call {
        AccessCall::DeleteUser(name) | AccessCall::DeleteRole(name) => {
            kept.any(|record| record.user == *name)
        }
        AccessCall::DeleteKeys(keyspace) => kept.any(|record| record.prefix == keyspace.prefix),
        AccessCall::TakeRole { user, role } => user == role,
        _ => false,
    };
    assert!(!hit, "{call:?} in {world:#?}");
}

fn invariants(world: &World) {
    let mut prefixes = HashSet::new();
    for record in &world.records {
        assert!(prefixes.insert(&record.prefix), "{world:#?}");
        let kept = record.phase != KeyspacePhase::Removing;
        if world.etcd.access.enabled && kept && record.ready {
            let key = format!("{}/pods/a", record.prefix);
            assert!(world.etcd.may_write(&record.user, &key), "{world:#?}");
        }
        for other in &world.records {
            let key = format!("{}/pods/a", other.prefix);
            let may = world.etcd.may_write(&record.user, &key);
            let own = record.uid == other.uid;
            assert!(!world.etcd.access.enabled || own || !may, "{world:#?}");
        }
    }
}

/// Without further events, every keyspace becomes ready, and those whose deletion was confirmed are gone.
fn settles(world: &World) {
    let mut world = world.clone();
    for _ in 0..12 {
        let plan = plan(&world.records, &world.seen());
        world.records.clone_from(&plan.records);
        for call in &plan.calls {
            world
                .etcd
                .make(call)
                .expect("planned on what etcd has just said");
        }
    }
    for uid in world.present.keys() {
        let record = world.records.iter().find(|record| record.uid == *uid);
        assert!(record.is_some_and(|record| record.ready), "{world:#?}");
    }
    for uid in &world.confirmed {
        let left = world.records.iter().any(|record| record.uid == *uid);
        let used = world.present.contains_key(uid);
        let keyspace = Keyspace::of(uid).unwrap();
        let access = &world.etcd.access;
        let filled = access.filled.contains(&keyspace.prefix);
        let known =
            access.users.contains_key(&keyspace.user) || access.roles.contains_key(&keyspace.user);
        assert!(used || !(left || filled || known), "{world:#?}");
    }
}

#[test]
fn in_every_order_with_a_crash_after_every_call_nobody_loses_keys_or_access() {
    let mut waiting = vec![World {
        events: 4,
        ..World::default()
    }];
    let mut known = HashSet::new();
    while let Some(world) = waiting.pop() {
        if !known.insert(world.key()) {
            continue;
        }
        invariants(&world);
        settles(&world);
        waiting.extend(world.next());
    }
    assert!(known.len() > 500, "{} states", known.len());
}
