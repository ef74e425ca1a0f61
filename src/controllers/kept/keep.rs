//! Keeps the copy of an object's keys and ledger up to date.

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use kube::api::PostParams;
use kube::{Api, ResourceExt};
use seedbed_clients::kube_ext::owner::is_controlled_by;
use seedbed_clients::kube_ext::read::get_opt;
use seedbed_clients::own_image;
use seedbed_core::bounds::Bound;
use seedbed_core::crd::KeptStatus;
use seedbed_core::domain::untrusted;
use seedbed_core::objects::kept::{self, Kept};
use sha2::{Digest as _, Sha256};

use super::{Memory, Stored};
use crate::context::{Context, ObjectContext};
use crate::error::{Error, ErrorClass};
use crate::owned_secrets::{self, owner_reference};
use crate::secret_index::SecretIndex;
use crate::write_status::{Fence, write_status};

/// A copy is read again after this time, because somebody may have deleted it.
const PERIOD: Duration = Duration::from_secs(3600);
/// The same if it could not be written or differs from a Secret, or if no watch tells when Secrets change.
const SHORT_PERIOD: Duration = Duration::from_secs(30);

/// An attempt to bring the copy up to date.
pub(super) struct Attempt {
    /// SHA-256 of all that the copy follows.
    inputs: [u8; 32],
    /// The copy, or why it cannot be written, for people.
    outcome: Result<Written, String>,
}

/// A copy that is up to date.
struct Written {
    name: String,
    /// Names of the Secrets that have lost a key which the copy still has.
    overwritten: Vec<String>,
}

impl Written {
    fn notes(&self) -> impl Iterator<Item = String> {
        self.overwritten.iter().map(|secret| {
            format!(
                "Secret {secret} has lost a key outside a rotation; delete it to get the key back from Secret {copy}, or delete \
                 Secret {copy} to give that key up",
                copy = self.name
            )
        })
    }
}

/// Brings the copy up to date, once machines may have booted, and names it in the status. Returns the object if that has changed
/// it. Makes no request while nothing changes. `ledger` is the text of its ledger ConfigMap, and `seen` has its Secrets.
///
/// Call it before anything is published for this ledger and this status. A failure never keeps the cluster from being managed.
pub(crate) async fn keep<K: Stored>(
    object: &K,
    ledger: Option<String>,
    seen: &SecretIndex,
    memory: &Memory,
    context: &Context,
) -> Option<K> {
    let kept = async {
        match attempt(object, ledger, seen, memory, context).await? {
            Some(attempt) => Box::pin(report(object, &attempt, memory, context)).await,
            None => Ok(None),
        }
    };
    kept.await.unwrap_or_else(|error: Error| {
        // The object may have been changed or deleted meanwhile.
        if error.class() != ErrorClass::Conflict && !error.is_not_found() {
            let (namespace, name) = (object.namespace(), object.name_any());
            tracing::warn!(namespace, name, %error, "the copy of the keys was not brought up to date");
        }
        None
    })
}

/// The last attempt if it still holds, or else a new one. `None`: there is nothing to keep.
async fn attempt<K: Stored>(
    object: &K,
    ledger: Option<String>,
    seen: &SecretIndex,
    memory: &Memory,
    context: &Context,
) -> Result<Option<Arc<Attempt>>, Error> {
    let uid = object.uid().unwrap_or_default();
    let secrets = seen.of(&object.namespace().unwrap_or_default(), &uid);
    let mut indexed = secrets.iter().flatten();
    if secrets.is_some() && indexed.all(|(_, secret)| secret.mark.is_none()) {
        return Ok(None);
    }
    let mut hash = Sha256::new();
    let versions = secrets.iter().flatten().map(|(_, secret)| &secret.version);
    for part in versions
        .flat_map(|(uid, version)| [uid, version])
        .chain([&ledger])
    {
        hash.update(part.as_deref().unwrap_or_default());
    }
    let status = (object.has_run(), object.versions());
    hash.update(format!("{:?}", (object.meta().generation, status)));
    let inputs = hash.finalize().into();

    let now = context.clock.monotonic();
    let holds = |last: &Arc<Attempt>| {
        // The way out of an overwritten key may be to delete the copy, which no watch reports.
        let is_settled = |copy: &Written| copy.overwritten.is_empty();
        let lasts = last.outcome.as_ref().is_ok_and(is_settled) && secrets.is_some();
        last.inputs == inputs && (lasts || memory.kept.age(now) < SHORT_PERIOD)
    };
    if let Some(last) = memory.kept.unless_due(now, PERIOD, object).filter(holds) {
        return Ok(Some(last));
    }
    let outcome = match Box::pin(write(object, ledger, memory, context)).await {
        Ok(None) => return Ok(None),
        Ok(Some(written)) => Ok(written),
        Err(Error::Occupied { secret, .. }) => Err(format!(
            "Secret {secret} has the name of the copy, and Seedbed has not made it; delete it"
        )),
        // Such as a quota, or a Secret that is too large.
        Err(error) if matches!(error.class(), ErrorClass::Forbidden | ErrorClass::Bug) => {
            Err(untrusted(&error.to_string(), Bound::RowMessage.limit()))
        }
        Err(error) => return Err(error),
    };
    let attempt = Arc::new(Attempt { inputs, outcome });
    memory.kept.put(Arc::clone(&attempt), now);
    Ok(Some(attempt))
}

/// Writes the copy if it differs. `None` if no machine config is published, or the object is gone.
async fn write<K: Stored>(
    object: &K,
    ledger: Option<String>,
    memory: &Memory,
    context: &Context,
) -> Result<Option<Written>, Error> {
    let api: Api<Secret> = context.api(object);
    // The memory that it reserves for these Secrets is free again on return.
    let reading = ObjectContext::new(context, &());
    let mut owned = owned_secrets::all(object, K::LABEL, &reading).await?;
    owned.retain(|_, secret| is_controlled_by(&secret.metadata, object));
    // Asked after the list: the garbage collector may have begun to delete the Secrets.
    if !owned.values().any(kept::is_machine_config) || context.still_wanted(object).await?.is_none()
    {
        return Ok(None);
    }
    let mut brought = Vec::new();
    for name in kept::authority_names(object) {
        if !owned.contains_key(&name) {
            let found = get_opt(&api, &name).await;
            brought.extend(found.map_err(Error::api("reading a CA"))?);
        }
    }
    let stored = own_copy(object, &api).await?;
    let before = stored.as_ref().and_then(Kept::read).unwrap_or_default();
    let overwritten = before.overwritten(&owned);
    let mut now = before.following(object, &owned, &brought, ledger);
    memory.note_keys(&now);
    now.summary.agent_image = own_image::get();
    let data = now.data().map_err(|error| Error::Bug(error.to_string()))?;
    let params = PostParams::default();
    let stored = if let Some(stored) = stored {
        stored
    } else {
        let copy = kept::unsealed(object, owner_reference(object)?, data.clone());
        let created = api.create(&params, &copy).await;
        created.map_err(Error::api("creating the copy of the keys"))?
    };
    let desired = Secret {
        data: Some(data),
        ..kept::sealed(stored.clone(), object)
    };
    let name = stored.name_any();
    if desired != stored {
        let replaced = api.replace(&name, &params, &desired).await;
        replaced.map_err(Error::api("writing the copy of the keys"))?;
    }
    Ok(Some(Written { name, overwritten }))
}

/// The copy that `object` has taken over, or else the one that it has begun.
pub(super) async fn own_copy<K: Stored>(
    object: &K,
    api: &Api<Secret>,
) -> Result<Option<Secret>, Error> {
    let read = async |name: &str| {
        let found = get_opt(api, name).await;
        found.map_err(Error::api("reading the copy of the keys"))
    };
    let name = kept::name(object);
    let named = object.kept().and_then(|kept| kept.secret_name.as_ref());
    if let Some(other) = named.filter(|named| **named != name)
        && let Some(copy) = read(other).await?
        && kept::is_held_by(&copy, object)
    {
        return Ok(Some(copy));
    }
    match read(&name).await? {
        Some(found)
            if !kept::is_held_by(&found, object) && !is_controlled_by(&found.metadata, object) =>
        {
            let kind = K::kind(&()).into_owned();
            Err(Error::Occupied { secret: name, kind })
        }
        found => Ok(found),
    }
}

/// Writes `status.kept` if it differs.
async fn report<K: Stored>(
    object: &K,
    attempt: &Attempt,
    memory: &Memory,
    context: &Context,
) -> Result<Option<K>, Error> {
    let before = object.kept().cloned().unwrap_or_default();
    let failure = attempt.outcome.as_ref().err();
    let failure = failure.map(|why| format!("a deletion may lose the keys: {why}"));
    let earlier = memory.earlier.get(Duration::ZERO, Duration::MAX);
    let earlier = earlier.iter().flat_map(|earlier| earlier.notes(object));
    let written = attempt.outcome.as_ref().ok();
    let overwritten = written.into_iter().flat_map(Written::notes);
    let notes: Vec<String> = failure
        .into_iter()
        .chain(overwritten)
        .chain(earlier)
        .collect();
    let kept = KeptStatus {
        secret_name: written.map(|copy| copy.name.clone()).or(before.secret_name),
        message: (!notes.is_empty()).then(|| notes.join("; ")),
        ..before
    };
    let stored = object.stored_status();
    let Some(mut status) = stored.filter(|_| object.kept() != Some(&kept)).cloned() else {
        return Ok(None);
    };
    *K::fields(&mut status).2 = Some(kept);
    let said = (status, Vec::new());
    write_status(object, stored, &said, Fence::ResourceVersion, context).await
}
