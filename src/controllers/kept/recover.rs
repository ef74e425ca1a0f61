//! Recreates a deleted CA or key from the object's own copy.

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;
use seedbed_clients::kube_ext::read::get_opt;
use seedbed_core::conditions::EventReason;
use seedbed_core::objects::kept::Kept;

use super::keep::own_copy;
use super::{Memory, Stored};
use crate::context::Context;
use crate::error::Error;
use crate::owned_secrets::{OwnedSecrets, owner_reference};

/// Recreates the keys that the copy has and `secrets` lack, and adds them there. Makes no request while none is missing.
///
/// Call it with the very Secrets that a plan is made from. A watch may be late, and the plan would make a new CA for agents.
pub(crate) async fn recover<K: Stored>(
    object: &K,
    secrets: &mut BTreeMap<String, Secret>,
    memory: &Memory,
    context: &Context,
) -> Result<(), Error> {
    let may_lack_one = match memory.keys.get(Duration::ZERO, Duration::MAX) {
        Some(names) => names.iter().any(|name| !secrets.contains_key(name)),
        None => object.kept().is_some_and(|kept| kept.secret_name.is_some()),
    };
    if may_lack_one {
        Box::pin(recreate(object, secrets, memory, context)).await?;
    }
    Ok(())
}

async fn recreate<K: Stored>(
    object: &K,
    secrets: &mut BTreeMap<String, Secret>,
    memory: &Memory,
    context: &Context,
) -> Result<(), Error> {
    let owner = owner_reference(object)?;
    let owned = OwnedSecrets {
        api: context.api(object),
        owner: &owner,
    };
    let copy = match own_copy(object, &owned.api).await {
        // The status says that a foreign Secret has the name of the copy.
        Err(Error::Occupied { .. }) => None,
        found => found?,
    };
    let kept = copy.as_ref().and_then(Kept::read).unwrap_or_default();
    memory.note_keys(&kept);
    let copy_name = copy.map(|copy| copy.name_any()).unwrap_or_default();
    for key in kept.keys() {
        let name = key.name_any();
        if secrets.contains_key(&name) {
            continue;
        }
        // The plan deals with a Secret that is foreign, or has lost its labels.
        let found = get_opt(&owned.api, &name).await;
        if found.map_err(Error::api("reading a key"))?.is_some() {
            continue;
        }
        // The garbage collector deletes the keys of an object that is gone.
        if context.still_wanted(object).await?.is_none() {
            return Ok(());
        }
        let mut secret = key.clone();
        secret.metadata.owner_references = Some(vec![owner.clone()]);
        let created = owned.create_or_replace(secret, None).await?;
        let note = format!("Secret {name} was deleted, and is back from Secret {copy_name}");
        let event = EventReason::KeyRecovered.event(note);
        context.events.publish(object, &event).await;
        secrets.insert(name, created);
    }
    Ok(())
}
