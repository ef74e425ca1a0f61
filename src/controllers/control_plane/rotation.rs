//! Takes a rotation to its next phase once every machine has followed. `pki::rotation` decides which edit that is.

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use kube::{Client, ResourceExt};
use seedbed_clients::kube_ext::call::CallError;
use seedbed_clients::kube_ext::read::get;
use seedbed_clients::workload::network_plugin;
use seedbed_clients::workload::rotation::{distrust, legacy_tokens, trusts_front_proxy};
use seedbed_core::conditions::EventReason;
use seedbed_core::crd::EtcdCluster;
use seedbed_core::domain::{ControlPlane, rfc3339, untrusted};
use seedbed_core::machine::keys;
use seedbed_core::objects::{kept, names};
use seedbed_core::pki::rotation::steps::Next;
use seedbed_core::pki::rotation::{Edit, Key, Phase, Record, first_encryption_key, secret};
use seedbed_core::pki::secret_names::PkiSecret;

use super::live::{Followed, Live};
use super::memory::Context;
use super::observe::Observed;
use super::plan::maker;
use super::plan::rotation::{self, Hold};
use super::published::Published;
use crate::backups;
use crate::error::{Error, Stop};
use crate::following::{self, Workers};
use crate::machine_secrets::plan::Blocked;
use crate::owned_secrets::{OwnedSecrets, owner_reference};

/// A kubelet that restarts gives its pods new tokens, and clients read theirs again within a minute.
const NEW_TOKENS: Duration = Duration::from_secs(75);
/// The same if it may have asked an API server that still had the old key.
const RENEWED_TOKENS: Duration = Duration::from_secs(3600);
/// How long one reconcile rewrites objects.
const REWRITING: Duration = Duration::from_secs(10);

/// Makes the key with which a running cluster begins to encrypt, if that is due.
pub async fn begin_encryption(
    control_plane: &ControlPlane,
    observed: &mut Observed,
    context: &Context<'_>,
) -> Result<(), Stop<Blocked>> {
    if !rotation::begins_encryption(control_plane, &observed.secrets).map_err(Stop::At)? {
        return Ok(());
    }
    let owner = &owner_reference(&*observed.object)?;
    let data =
        first_encryption_key(context.clock.now()).map_err(|error| Error::Bug(error.to_string()))?;
    let desired = maker(control_plane, owner).pki_secret(&PkiSecret::Encryption, data);
    let api = context.api(&*observed.object);
    let created = OwnedSecrets { api, owner }
        .create(&desired, |_| false)
        .await?;
    observed.secrets.insert(created.name_any(), created);
    Ok(())
}

/// `cluster` is the ID of the etcd cluster with its data. `None`: that is not known yet.
pub async fn follow(
    published: &Published<'_>,
    live: &Live,
    cluster: Option<&str>,
) -> Result<Followed, Error> {
    let (object, stored, context) = (published.object, &published.found.keys, published.context);
    let lagging = rotation::lagging(&published.resolved.control_plane, live);
    let steps = Some(stored.steps()).filter(|_| lagging.is_none());
    let awaits_copy = rotation::awaits_copy(object, stored, live);
    let spec = object.spec.certificates.clone().unwrap_or_default();
    let next = cluster.and_then(|cluster| stored.next(&spec, cluster, context.clock.now()));
    let Some(next) = next else {
        return Ok(Followed {
            status: None,
            steps,
            awaits_copy,
        });
    };
    let held = match next.edit {
        Edit::Trust | Edit::Extend => rotation::may_begin(&next, published.resolved, live),
        Edit::CleanAgain => Ok(()),
        _ => may_go_on(published, live, &next, lagging).await,
    };
    let (phase, hold) = match held {
        Ok(()) => match write(published, &next).await {
            Ok(()) => (
                next.edit.phase().unwrap_or(rotation::phase(stored)),
                Hold::For("the next step".to_owned()),
            ),
            Err(Stop::At(why)) => (Phase::Pending, Hold::Refused(why)),
            Err(Stop::Failed(error)) => return Err(error),
        },
        Err(hold) => (rotation::phase(stored), hold),
    };
    Ok(Followed {
        status: Some(hold.status(phase, stored, next.keys)),
        steps,
        awaits_copy,
    })
}

impl From<CallError> for Hold {
    fn from(error: CallError) -> Self {
        Self::For(format!("an API server: {error}"))
    }
}

async fn may_go_on(
    published: &Published<'_>,
    live: &Live,
    next: &Next,
    lagging: Option<String>,
) -> Result<(), Hold> {
    let (object, stored, context) = (published.object, &published.found.keys, published.context);
    if rotation::awaits_copy(object, stored, live) {
        request_backup(published, false).await;
        let backup = object.spec.backups().map_or("", |_| "the next backup, or ");
        return Err(Hold::For(format!(
            "a copy of the new keys outside the cluster: {backup}seedbed kubeconfig -f FILE"
        )));
    }
    lagging.map(Hold::For).map_or(Ok(()), Err)?;
    let given = object
        .status
        .as_ref()
        .and_then(|it| it.published.as_ref()?.keys.as_ref());
    if given != Some(&stored.steps()) {
        return Err(Hold::For("the workers".to_owned()));
    }
    let client = live.client(published).map_err(Hold::For)?;
    let workers = following::workers(object, &client, context)
        .await
        .map_err(Hold::For)?;
    workers.awaited.clone().map(Hold::For).map_or(Ok(()), Err)?;
    match next.edit {
        Edit::Switch => may_switch(published, next, &client).await,
        Edit::Retire => may_retire(published, next, &client, &workers).await,
        _ => {
            clean(published, next, &client).await?;
            purge(published).await
        }
    }
}

async fn may_switch(published: &Published<'_>, next: &Next, client: &Client) -> Result<(), Hold> {
    let stored = &published.found.keys;
    if next.keys.contains(&Key::FrontProxyCa)
        && !trusts_front_proxy(client, &stored.in_use[&Key::FrontProxyCa].pins).await?
    {
        return Err(Hold::For(
            "aggregated APIs to learn of the new CA".to_owned(),
        ));
    }
    Ok(())
}

async fn may_retire(
    published: &Published<'_>,
    next: &Next,
    client: &Client,
    workers: &Workers,
) -> Result<(), Hold> {
    let (object, stored, context) = (published.object, &published.found.keys, published.context);
    let (mut tokens, mut plugins) = (Vec::new(), Vec::new());
    if next.keys.contains(&Key::ServiceAccount) {
        let (since, now) = (&context.memory.switched, context.clock.monotonic());
        let step = stored.in_use[&Key::ServiceAccount].record.step;
        if since.get(now, Duration::MAX).as_deref() != Some(&step) {
            since.put(Arc::new(step), now);
        }
        let is_local = published.resolved.control_plane.has_local_kubelets();
        if since.age(now) < if is_local { NEW_TOKENS } else { RENEWED_TOKENS } {
            return Err(Hold::For("pods to read their new tokens".to_owned()));
        }
        tokens = legacy_tokens(client).await?;
        plugins = network_plugin::installers(client).await?;
    }
    rotation::may_retire(
        object,
        stored,
        &next.keys,
        workers.left_out.as_deref(),
        &tokens,
        &plugins,
    )
}

/// Removes what is left of older keys in the cluster's data.
async fn clean(published: &Published<'_>, next: &Next, client: &Client) -> Result<(), Hold> {
    let (stored, context) = (&published.found.keys, published.context);
    let retired = next
        .keys
        .iter()
        .flat_map(|key| stored.in_use[key].record.retired.clone());
    if !distrust(client, &retired.collect::<Vec<_>>()).await? {
        return Err(Hold::For(
            "aggregated APIs to forget the old CAs".to_owned(),
        ));
    } else if !next.keys.contains(&Key::Encryption) {
        return Ok(());
    }
    let (memory, began) = (&context.memory.rewrite, context.clock.monotonic());
    let pass = (
        stored.in_use[&Key::Encryption].record.step,
        next.edit.clone(),
    );
    let known = memory
        .get(began, Duration::MAX)
        .filter(|known| known.0 == pass);
    let (mut rewrite, mut outcome) = (
        known.map(|known| known.1.clone()).unwrap_or_default(),
        Ok(()),
    );
    while outcome.is_ok() && !rewrite.is_done() && context.clock.monotonic() < began + REWRITING {
        outcome = rewrite.advance(client).await;
    }
    memory.put(Arc::new((pass, rewrite.clone())), began);
    let why = outcome
        .err()
        .map(|why| format!("; {}", untrusted(&why, 600)))
        .unwrap_or_default();
    match rewrite.is_done() {
        true => Ok(()),
        false => Err(Hold::For(format!(
            "Secrets and ConfigMaps to be rewritten, {} so far{why}",
            rewrite.count
        ))),
    }
}

/// Has etcd forget its history. That still has the old keys of a cluster that manages itself, and what the old key has encrypted.
async fn purge(published: &Published<'_>) -> Result<(), Hold> {
    let stored = &published.found.keys;
    let Some(etcd) = published
        .etcd
        .filter(|_| rotation::phase(stored) == Phase::Retiring)
    else {
        return Ok(());
    };
    let since = stored.under_way().map(|(_, record)| record.since).max();
    let request = rfc3339(since.unwrap_or_default());
    let has = |key| etcd.annotations().get(key) == Some(&request);
    if has(names::ANNOTATION_PURGED) {
        return Ok(());
    } else if !has(names::ANNOTATION_PURGE_REQUESTED) {
        annotate(published, etcd, names::ANNOTATION_PURGE_REQUESTED, &request).await;
    }
    Err(Hold::For(
        "etcd to be compacted and defragmented, which needs all members to be healthy; the events of the EtcdCluster show a failure"
            .to_owned(),
    ))
}

/// Asks for a backup with the keys as they are now. Another request that is open does as well, unless this one `is_last`: that
/// backup may have begun before the old keys were gone.
async fn request_backup(published: &Published<'_>, is_last: bool) {
    let Some(etcd) = published
        .etcd
        .filter(|_| published.object.spec.backups().is_some())
    else {
        return;
    };
    let own = match is_last {
        true => format!("rotated-{}", published.context.clock.now().as_second()),
        false => format!("keys-{}", keys::version(&published.found.keys.steps())),
    };
    let open = etcd.annotations().get(names::ANNOTATION_BACKUP_REQUESTED);
    let answered = etcd
        .status
        .as_ref()
        .and_then(|it| it.backup.as_ref()?.request.as_ref());
    if is_last || open.is_none() || (open == answered && open != Some(&own)) {
        annotate(published, etcd, names::ANNOTATION_BACKUP_REQUESTED, &own).await;
    }
}

async fn annotate(published: &Published<'_>, etcd: &EtcdCluster, key: &str, value: &str) {
    if let Err(error) = backups::annotate(&published.context.client, etcd, key, value).await {
        tracing::warn!(%error, key, "cannot annotate the EtcdCluster");
    }
}

/// Makes the edit in each Secret that still has the record on which it was decided.
async fn write(published: &Published<'_>, next: &Next) -> Result<(), Stop<String>> {
    let (object, context, spec) = (
        published.object,
        published.context,
        &published.resolved.control_plane,
    );
    let owner = &owner_reference(&**object)?;
    let secrets = OwnedSecrets {
        api: context.api(&**object),
        owner,
    };
    // The watch may be late with these writes.
    context.memory.in_order.forget();
    for key in next.keys.iter().copied() {
        let name = secret(key).name(&spec.name);
        let known = &published.found.keys.in_use[&key];
        let mut stored: Secret = get(&secrets.api, &name)
            .await
            .map_err(Error::api("reading a key"))?;
        // Backups and moves know a cluster by the first keys of its CAs.
        let identity = kept::identity(&stored)
            .map(|identity| (names::ANNOTATION_IDENTITY.to_owned(), identity));
        stored.annotations_mut().extend(identity);
        let data = stored.data.take().unwrap_or_default();
        if Record::read(&data).unwrap_or_default() != known.record {
            continue;
        }
        let (edit, settings, now) = (
            next.edit.clone(),
            (spec.into(), known.made),
            context.clock.now(),
        );
        let edited = context.load.make_keys(&spec.namespace, move || {
            edit.apply((key, &name), &data, settings, now)
        });
        stored.data = Some(
            edited
                .await
                .map_err(Error::from)?
                .map_err(|error| Stop::At(error.to_string()))?,
        );
        secrets.replace(&stored).await?;
    }
    if let Edit::Finish(_) = next.edit {
        request_backup(published, true).await;
    }
    let note = rotation::note(next);
    context
        .events
        .publish(&**object, &EventReason::KeysRotated.event(note))
        .await;
    Ok(())
}
