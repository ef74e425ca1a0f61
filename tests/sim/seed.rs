//! The seed: the objects of one namespace, its garbage collector, and what the transcript says about writes to it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use seedbed::objects::names;
use seedbed::pki::KeyPair;
use seedbed::tokens::PoolTokens;
use serde_json::Value;

use crate::api::{Failure, Request, Response, respond};
use crate::status_rules;
use crate::store::{Change, Id, Object, Store, items};
use crate::transcript::{Entry, Log};
use crate::world::World;

pub const NAMESPACE: &str = "clusters";

/// The kinds that scripts can name. The garbage collector goes through them in this order.
pub const KINDS: [&str; 6] = [
    "ControlPlane",
    "NodePool",
    "EtcdCluster",
    "EtcdRestore",
    "ConfigMap",
    "Secret",
];

/// Actions of events that repeat a condition or a step of the transcript.
const ACTIONS_TOLD_ELSEWHERE: [&str; 3] = ["Diagnosing", "Reconciling", "ChangingMembership"];

/// Reasons of events that repeat a request to an agent or a workload cluster.
const REASONS_TOLD_ELSEWHERE: [&str; 7] = [
    "ApiServerStopped",
    "EditsOverwritten",
    "FilesReplaced",
    "JoinGranted",
    "JoinRefused",
    "MachineReleased",
    "NodeDeleted",
];

#[derive(Clone, Default)]
pub struct Seed {
    pub store: Store,
    /// Deleted objects, for restoring them as from a backup.
    pub deleted: BTreeMap<Id, Arc<Object>>,
    /// The garbage collector is stopped.
    pub keeps_garbage: bool,
    /// CAs whose keys are not in the seed, by the Secret with the certificate.
    pub elsewhere: BTreeMap<String, KeyPair>,
}

pub fn id(kind: &'static str, name: &str) -> Id {
    Id::new(kind, NAMESPACE, name)
}

impl Seed {
    pub fn get(&self, kind: &'static str, name: &str) -> Option<Arc<Object>> {
        self.store.get(&id(kind, name))
    }

    /// Notes that an object was deleted.
    pub fn back_up(&mut self, gone: Arc<Object>) {
        // Keep what the operator had written, not a copy that was restored without an owner.
        if !owners(&gone).is_empty() || !self.deleted.contains_key(&gone.id) {
            self.deleted.insert(gone.id.clone(), gone);
        }
    }

    /// Deletes objects whose owners are gone, unless the garbage collector is stopped.
    pub fn collect_garbage(&mut self, log: &mut Log) {
        while let Some(garbage) = self.garbage().filter(|_| !self.keeps_garbage) {
            for object in garbage {
                self.store.delete(&object.id);
                log.write("deletes", &object.id, String::new());
                self.back_up(object);
            }
        }
    }

    fn garbage(&self) -> Option<Vec<Arc<Object>>> {
        let all = || KINDS.into_iter().flat_map(|kind| self.store.all(kind));
        let uids: BTreeSet<&str> = all().filter_map(|one| one.text("/metadata/uid")).collect();
        let is_gone = |owner: &Value| !uids.contains(owner["uid"].as_str().unwrap_or_default());
        let garbage =
            all().filter(|one| !owners(one).is_empty() && owners(one).iter().all(is_gone));
        Some(garbage.cloned().collect::<Vec<_>>()).filter(|garbage| !garbage.is_empty())
    }
}

fn owners(object: &Object) -> &[Value] {
    items(&object["metadata"]["ownerReferences"])
}

/// Answers a request of the operator. Panics if it writes a status that breaks a rule that pipelines rely on.
pub fn serve(world: &mut World, request: &Request) -> Result<Response, Failure> {
    match world
        .secret_writes_left
        .as_mut()
        .filter(|_| request.writes())
    {
        Some(0) => {
            return Err(Failure(
                500,
                "InternalError",
                "the operator has died".to_owned(),
            ));
        }
        Some(left) if request.id.kind == "Secret" => *left -= 1,
        _ => {}
    }
    if !request.writes() {
        return request.read(&mut world.seed.store);
    }
    if request.id.kind == "Event" {
        let field = |name: &str| request.body[name].as_str().unwrap_or_default();
        let (action, reason) = (field("action"), field("reason"));
        if field("type") == "Warning" {
            world.warnings.push(format!("{reason}: {}", field("note")));
        }
        if reason == "BackupTaken" {
            // Its size depends on random keys.
            let (what, _) = field("note").split_once(": revision").unwrap();
            world.log.push(Entry::Event(what.to_owned()));
        } else if !ACTIONS_TOLD_ELSEWHERE.contains(&action)
            && !REASONS_TOLD_ELSEWHERE.contains(&reason)
        {
            world
                .log
                .push(Entry::Event(format!("event {reason}: {}", field("note"))));
        }
        return Ok(respond(200, request.body.to_string()));
    }
    let change = request.write(&mut world.seed.store, world.clock.now())?;
    match (&change.before, &change.after) {
        // A command has emptied the status.
        (_, Some(after))
            if request.subresource.is_some() && after["status"] == serde_json::json!({}) => {}
        (Some(before), Some(after)) if request.subresource.is_some() => {
            let broken = status_rules::broken(after);
            assert!(broken.is_empty(), "{broken:?} in {:#}", after.json());
            world.log.status(before, after, &world.seed.store);
        }
        (Some(gone), None) => {
            world.log.write("deletes", &gone.id, String::new());
            world.seed.back_up(Arc::clone(gone));
        }
        (before, Some(after)) => {
            note_tokens(&change, &mut world.log);
            world.log.put(before.as_deref(), after);
        }
        (None, None) => {}
    }
    if request.subresource.is_none() {
        world.seed.collect_garbage(&mut world.log);
    }
    Ok(request.written(&change))
}

/// If the tokens of a pool were written, notes new tokens and granted requests.
fn note_tokens(change: &Change, log: &mut Log) {
    let tokens = |side: &Option<Arc<Object>>| {
        let secret = side
            .as_ref()
            .filter(|one| one.label(names::LABEL_CONTENT) == Some(names::CONTENT_TOKENS));
        let stored = secret.and_then(|secret| secret.data("tokens.json"));
        stored
            .and_then(|text| PoolTokens::read(&text).ok())
            .unwrap_or_default()
    };
    let (before, after) = (tokens(&change.before), tokens(&change.after));
    let known = before
        .0
        .values()
        .flat_map(|slot| slot.approval.iter().chain(slot.admitted.values()));
    let known: Vec<&String> = known.map(|granted| &granted.uid).collect();
    for (name, slot) in &after.0 {
        log.note_token(slot.current.id(), name);
        let granted = slot.approval.iter().chain(slot.admitted.values());
        for granted in granted.filter(|granted| !known.contains(&&granted.uid)) {
            log.say(format!(
                "records {} for the token of {name}",
                granted.request
            ));
        }
    }
}
