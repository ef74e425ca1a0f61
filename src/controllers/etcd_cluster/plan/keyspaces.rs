//! Plans which keys each ControlPlane has in an etcd that several of them share, and the changes of
//! users, roles and keys that follow. Pure.
//!
//! A keyspace is recorded before its user is created, and authentication is enabled only once every recorded keyspace has a
//! user. When a ControlPlane is gone, everything stays until a person confirms the deletion. Then the user goes first, so that
//! machines that still run cannot write, then the keys, the role, and finally the record.

use std::collections::BTreeSet;

use seedbed_core::bounds::Bound;
use seedbed_core::crd::{Keyspace as Record, KeyspacePhase};
use seedbed_core::domain::{Access, AccessCall, AccessQuestion, Grant, Keyspace, ROOT};

/// A ControlPlane that refers to the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Referrer {
    pub uid: String,
    pub name: String,
    /// When it was created, in Unix seconds.
    pub created: i64,
    /// Its machines may have booted.
    pub published: bool,
    /// The user that its stored certificates name; `None` if they were not read.
    pub user: Option<String>,
}

/// What the plan is based on, besides the records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyspaceFacts {
    pub referrers: Vec<Referrer>,
    /// Value of the annotation that confirms the deletion of keyspaces.
    pub confirmed: String,
    /// What etcd has; `None`: not read in this reconcile.
    pub access: Option<Access>,
    /// Why it could not be read.
    pub unread: Option<String>,
    /// Version of a member that lets users read each other's keys.
    pub leaky: Option<String>,
}

/// The next state of the keyspaces, and how to get there.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    pub records: Vec<Record>,
    /// Calls to make in etcd once the records are stored. Each may be repeated.
    pub calls: Vec<AccessCall>,
    /// ControlPlanes that have the same keys, and records that somebody has edited, for people.
    pub conflicts: Vec<String>,
    /// What is waited for.
    pub awaited: Vec<String>,
    /// Keys of ControlPlanes that are gone, and confirmations without effect, for people.
    pub notes: Vec<String>,
}

/// Decides about records and the next calls.
pub fn plan(recorded: &[Record], seen: &KeyspaceFacts) -> Plan {
    let mut plan = Plan::default();
    let confirmed: BTreeSet<&str> = confirmed(&seen.confirmed).collect();
    let handed_over = handed_over(recorded, &seen.referrers);
    for record in &handed_over {
        let takes_back = |other: &Record| other.taken_back_by.as_ref() == Some(&record.uid);
        let is_replaced = record.taken_back_by.is_none() && handed_over.iter().any(takes_back);
        plan.keep(record, is_replaced, seen, &confirmed);
    }
    plan.admit(seen);
    plan.report_left();
    if let Some(version) = seen.leaky.as_ref().filter(|_| plan.in_use() > 1) {
        plan.notes.push(format!(
            "the ControlPlanes that share it can read each other's keys, because members run etcd {version}: set \
             spec.version to 3.7.5, 3.6.18 or a later patch release"
        ));
    }
    for uid in confirmed {
        plan.refuse(uid, recorded);
    }
    match &seen.access {
        Some(access) => {
            plan.calls = calls(&plan.records, access);
            for record in &mut plan.records {
                record.ready = is_ready(record, access);
            }
        }
        None => plan.awaited.extend(seen.unread.clone()),
    }
    for record in &plan.records {
        if record.phase != KeyspacePhase::Removing && !record.ready {
            let name = &record.control_plane;
            let text = format!("user and role of ControlPlane {name:?} in etcd");
            plan.awaited.push(text);
        }
    }
    plan
}

/// The records, with the keys of earlier ControlPlanes given to those that have their certificates: they have taken the
/// running cluster back, or were restored under another UID. The name alone gives nobody any keys.
fn handed_over(recorded: &[Record], referrers: &[Referrer]) -> Vec<Record> {
    let mut records = recorded.to_vec();
    for one in referrers {
        let Some(user) = &one.user else { continue };
        // It uses the keys of one user only.
        for other in records.iter_mut().filter(|record| record.user != *user) {
            other.taken_back_by.take_if(|uid| *uid == one.uid);
        }
        let is_full = records.len() >= Bound::Keyspaces.limit();
        match records.iter_mut().find(|record| record.user == *user) {
            Some(record) => {
                let is_left = record.control_plane == one.name
                    && record.phase != KeyspacePhase::Removing
                    && referrers.iter().all(|other| other.uid != holder(record));
                if is_left {
                    record.taken_back_by = Some(one.uid.clone());
                }
            }
            // The ledger is older than the certificates, or the EtcdCluster is new.
            None => {
                let earlier = Keyspace::uid_of(user).filter(|uid| *uid != one.uid && !is_full);
                let earlier = earlier.filter(|uid| records.iter().all(|it| it.uid != *uid));
                records.extend(earlier.and_then(|uid| {
                    Some(Record {
                        taken_back_by: Some(one.uid.clone()),
                        ..new_record(uid, &one.name, Keyspace::of(uid)?)
                    })
                }));
            }
        }
    }
    records
}

/// UID of the ControlPlane that used the keys of a record last.
pub fn holder(record: &Record) -> &str {
    record.taken_back_by.as_ref().unwrap_or(&record.uid)
}

fn new_record(uid: &str, control_plane: &str, keyspace: Keyspace) -> Record {
    Record {
        uid: uid.to_owned(),
        taken_back_by: None,
        control_plane: control_plane.to_owned(),
        prefix: keyspace.prefix,
        user: keyspace.user,
        phase: KeyspacePhase::Active,
        ready: false,
        confirmed_too_early: None,
    }
}

/// The UIDs that an annotation names.
fn confirmed(value: &str) -> impl Iterator<Item = &str> {
    let uids = value.split([',', ' ']).filter(|uid| !uid.is_empty());
    uids.take(Bound::Keyspaces.limit())
}

/// What to read from etcd to plan with these records.
pub fn question(records: &[Record], referrers: &[Referrer]) -> AccessQuestion {
    let recorded = records.iter().map(|record| record.user.clone());
    let own = referrers.iter().filter_map(|one| Keyspace::of(&one.uid));
    let own = own.map(|keyspace| keyspace.user);
    let removed = records.iter();
    let removed = removed.filter(|record| record.phase == KeyspacePhase::Removing);
    let unrecorded = || referrers.iter().filter(|one| one.published);
    let running = unrecorded().filter_map(|one| Keyspace::of(&one.uid));
    let without_prefix = unrecorded().next().map(|_| Keyspace::without_prefix());
    AccessQuestion {
        names: recorded.chain(own).chain([ROOT.to_owned()]).collect(),
        keyspaces: removed
            .filter_map(keyspace)
            .chain(running)
            .chain(without_prefix)
            .collect(),
    }
}

/// The keyspace of a record; `None` if somebody has edited the record.
pub fn keyspace(record: &Record) -> Option<Keyspace> {
    Keyspace::recorded(&record.uid, &record.prefix).filter(|known| known.user == record.user)
}

impl Plan {
    /// Updates a record, or drops it if everything else is deleted. `is_replaced`: its ControlPlane has taken other keys back.
    fn keep(
        &mut self,
        record: &Record,
        is_replaced: bool,
        seen: &KeyspaceFacts,
        confirmed: &BTreeSet<&str>,
    ) {
        let mut record = record.clone();
        let referrer = seen.referrers.iter().find(|one| one.uid == holder(&record));
        let refers = referrer.is_some() && !is_replaced;
        // Only for a published referrer is etcd asked whether there are keys.
        let access = seen
            .access
            .as_ref()
            .filter(|_| referrer.is_some_and(|one| one.published));
        let is_empty = access.is_some_and(|access| !access.filled.contains(&record.prefix));
        let is_confirmed = confirmed.contains(record.uid.as_str());
        // A confirmation that was given while the keys were in use never takes effect.
        let too_early = is_confirmed && (refers || record.confirmed_too_early == Some(true));
        record.confirmed_too_early = too_early.then_some(true);
        record.phase = match record.phase {
            KeyspacePhase::Removing => KeyspacePhase::Removing,
            _ if refers => KeyspacePhase::Active,
            _ if is_replaced && is_empty => KeyspacePhase::Removing,
            // The status has to report a keyspace as orphaned before it can be removed.
            KeyspacePhase::Orphaned if is_confirmed && !too_early => KeyspacePhase::Removing,
            KeyspacePhase::Active | KeyspacePhase::Orphaned => KeyspacePhase::Orphaned,
        };
        if keyspace(&record).is_none() {
            self.conflicts.push(format!(
                "status.ledger.keyspaces[{}]: prefix {:?} and user {:?} were never made for this \
                 UID; put back what was there",
                record.uid, record.prefix, record.user
            ));
        }
        let gone = seen.access.as_ref().is_some_and(|is| is_gone(&record, is));
        if record.phase != KeyspacePhase::Removing || !gone {
            self.records.push(record);
        }
    }

    /// Reports the keys of ControlPlanes that are gone.
    fn report_left(&mut self) {
        for record in &self.records {
            let (name, prefix, uid) = (&record.control_plane, &record.prefix, &record.uid);
            match record.phase {
                KeyspacePhase::Active => {}
                KeyspacePhase::Orphaned => self.notes.push(format!(
                    "keys under {prefix} are left of ControlPlane {name:?}, which is gone; to delete them: {}\
                     annotate this object: seedbed.dev/delete-keyspace={uid}",
                    if record.confirmed_too_early == Some(true) {
                        "take the annotation away that was made while they were in use, then "
                    } else {
                        ""
                    }
                )),
                KeyspacePhase::Removing => self.awaited.push(format!(
                    "keys of ControlPlane {name:?} under {prefix} to be deleted"
                )),
            }
        }
    }

    /// Number of keyspaces whose ControlPlane exists.
    fn in_use(&self) -> usize {
        let records = self.records.iter();
        records
            .filter(|record| record.phase == KeyspacePhase::Active)
            .count()
    }

    /// Creates records for ControlPlanes without one, the oldest first.
    fn admit(&mut self, seen: &KeyspaceFacts) {
        let known = |plan: &Self, uid: &str| {
            let mut records = plan.records.iter();
            records.any(|record| record.uid == uid || holder(record) == uid)
        };
        let mut new: Vec<&Referrer> = seen.referrers.iter().collect();
        new.retain(|one| !known(self, &one.uid));
        new.sort_by_key(|one| (one.created, &one.name));
        for one in new {
            let Some(own) = Keyspace::of(&one.uid) else {
                continue;
            };
            if self.records.len() >= Bound::Keyspaces.limit() {
                self.awaited.push(format!(
                    "room for ControlPlane {:?}: {} ControlPlanes are the most; delete keyspaces that are \
                     left, or refer to another EtcdCluster",
                    one.name,
                    Bound::Keyspaces.limit()
                ));
                continue;
            }
            // A ControlPlane that runs already keeps the keys that it has.
            let joins = self.in_use() > 0 && !one.published;
            if let Some(version) = seen.leaky.as_ref().filter(|_| joins) {
                self.awaited.push(format!(
                    "members of etcd 3.7.5, 3.6.18 or a later patch release for ControlPlane {:?}: those of {version} let a \
                     control plane read the keys of others; raise spec.version",
                    one.name
                ));
                continue;
            }
            if joins && seen.access.is_none() {
                let name = &one.name;
                let text = format!("etcd, to tell whether ControlPlane {name:?} may share it");
                self.awaited.push(text);
                continue;
            }
            let keyspace = if one.published {
                let Some(access) = &seen.access else {
                    let name = &one.name;
                    let text = format!("etcd, to tell which keys ControlPlane {name:?} has");
                    self.awaited.push(text);
                    continue;
                };
                started_with(own, access)
            } else {
                own
            };
            let has_same = |record: &Record| record.prefix == keyspace.prefix;
            let mut others = self.records.iter().filter(|record| has_same(record));
            if let Some(other) = others.find(|record| record.phase == KeyspacePhase::Active) {
                self.conflicts.push(shared(&one.name, &other.control_plane));
                continue;
            }
            // The other one is gone, but this one still runs with the keys that both had.
            self.records.retain(|record| !has_same(record));
            self.records.push(new_record(&one.uid, &one.name, keyspace));
        }
    }

    /// Reports a confirmation without effect.
    fn refuse(&mut self, uid: &str, recorded: &[Record]) {
        let Some(record) = recorded.iter().find(|record| record.uid == uid) else {
            return;
        };
        let now = self.records.iter().find(|record| record.uid == uid);
        if now.is_some_and(|now| now.phase == KeyspacePhase::Active) {
            self.notes.push(format!(
                "seedbed.dev/delete-keyspace names {uid}, but ControlPlane {:?} uses these keys: delete it \
                 first",
                record.control_plane
            ));
        }
    }
}

/// The keyspace with which a ControlPlane was started, if its record is lost: `own`, which follows from its UID, or the one
/// without a prefix. A new etcd has no keys at all, so nobody was started without a prefix there.
fn started_with(own: Keyspace, access: &Access) -> Keyspace {
    let without_prefix = Keyspace::without_prefix();
    let is_known = access.users.contains_key(&own.user) || access.filled.contains(&own.prefix);
    match is_known || !access.filled.contains(&without_prefix.prefix) {
        true => own,
        false => without_prefix,
    }
}

/// Says that two ControlPlanes have the same keys, because both were started without a prefix.
pub fn shared(name: &str, other: &str) -> String {
    format!(
        "ControlPlanes {name:?} and {other:?} were both started without --etcd-prefix, so that each reads and \
         writes the state of the other; delete the one that you can do without, after saving what you need \
         from it, delete the Secret in its status.kept, and create it again: it then gets keys of its own"
    )
}

/// Whether only the record of a keyspace is left.
fn is_gone(record: &Record, access: &Access) -> bool {
    let user = access.users.contains_key(&record.user);
    let role = access.roles.contains_key(&record.user);
    !user && !role && !access.filled.contains(&record.prefix)
}

/// Whether its API servers have access to their own keys, and to no others.
fn is_ready(record: &Record, access: &Access) -> bool {
    let mut missing = Vec::new();
    if let Some(keyspace) = keyspace(record) {
        user(
            &mut missing,
            access,
            &keyspace.user,
            Some(&keyspace.grants()),
        );
        return access.enabled && missing.is_empty();
    }
    false
}

/// The next calls. A later plan is based on what etcd has by then, so it sees whether a call without an answer took effect.
fn calls(records: &[Record], access: &Access) -> Vec<AccessCall> {
    if records.is_empty() && !access.enabled {
        return Vec::new();
    }
    let mut calls = Vec::new();
    user(&mut calls, access, ROOT, None);
    let (removing, kept): (Vec<_>, Vec<_>) = records
        .iter()
        .partition(|record| record.phase == KeyspacePhase::Removing);
    let mut whole = true;
    for record in &kept {
        match keyspace(record) {
            Some(keyspace) => user(&mut calls, access, &keyspace.user, Some(&keyspace.grants())),
            None => whole = false,
        }
    }
    if !calls.is_empty() || !whole {
        return calls;
    }
    if !access.enabled {
        return vec![AccessCall::Enable];
    }
    let is_kept = |prefix: &str| kept.iter().any(|record| record.prefix == prefix);
    for record in removing {
        let Some(keyspace) = keyspace(record).filter(|one| !is_kept(&one.prefix)) else {
            continue;
        };
        let name = keyspace.user.clone();
        if access.users.contains_key(&name) {
            calls.push(AccessCall::DeleteUser(name));
        } else if access.filled.contains(&keyspace.prefix) {
            calls.push(AccessCall::DeleteKeys(keyspace));
        } else if access.roles.contains_key(&name) {
            calls.push(AccessCall::DeleteRole(name));
        }
    }
    calls
}

/// Sets up a user and the role of the same name. The role comes first, so that the user never has fewer
/// permissions than it needs, nor more.
fn user(
    calls: &mut Vec<AccessCall>,
    access: &Access,
    name: &str,
    wanted: Option<&BTreeSet<Grant>>,
) {
    let role = access.roles.get(name);
    if role.is_none() {
        calls.push(AccessCall::AddRole(name.to_owned()));
    }
    let none = BTreeSet::new();
    let (has, nothing) = (role.unwrap_or(&none), BTreeSet::new());
    // etcd knows the role of root by its name, and it needs no permission.
    if let Some(wanted) = wanted {
        // Granting the same range again replaces its permission, so it need not be revoked.
        let again = |grant: &&Grant| {
            let same =
                |other: &Grant| (&other.key, &other.range_end) == (&grant.key, &grant.range_end);
            !wanted.iter().any(same)
        };
        calls.extend(
            has.difference(wanted)
                .filter(again)
                .map(|grant| AccessCall::Revoke {
                    role: name.to_owned(),
                    grant: grant.clone(),
                }),
        );
        calls.extend(wanted.difference(has).map(|grant| AccessCall::Grant {
            role: name.to_owned(),
            grant: grant.clone(),
        }));
    }
    let roles = access.users.get(name);
    if roles.is_none() {
        calls.push(AccessCall::AddUser(name.to_owned()));
    }
    let roles = roles.unwrap_or(&nothing);
    let others = roles.iter().filter(|role| *role != name);
    calls.extend(others.map(|role| AccessCall::TakeRole {
        user: name.to_owned(),
        role: role.clone(),
    }));
    if !roles.contains(name) {
        calls.push(AccessCall::GiveRole {
            user: name.to_owned(),
            role: name.to_owned(),
        });
    }
}

#[cfg(test)]
pub mod tests;
