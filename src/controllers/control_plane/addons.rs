//! Applies `spec.addons` to the workload cluster, after everything that keeps the cluster alive.
//!
//! The status has the hash of what was applied, so a user's addon that stays as it is costs the workload cluster no request. The
//! missing objects of a built-in addon return. A reconcile spends little time here, and the next one goes on where it has ended.

mod flannel;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use seedbed_clients::kube_ext::call::with_causes;
use seedbed_clients::workload::{AddonClient, Presence, desired_objects};
use seedbed_core::builtin;
use seedbed_core::conditions::EventReason;
use seedbed_core::crd::{Addon, AddonPolicy, AddonStatus};
use seedbed_core::domain::sha256_hex;
use seedbed_core::resolve::fields::{Content, source_references};
use seedbed_core::workload::addon::{self, AddonObject};
use tokio::time::timeout;
use zeroize::Zeroizing;

use super::addon_rows::{PENDING, stored_rows};
use super::live::Live;
use super::memory::AddonAttempt;
use super::published::Published;
use crate::references;
use crate::write_status::count;

/// Not that of kubeadm's objects, so that people can tell where a field is from.
const FIELD_MANAGER: &str = "seedbed/addons";
/// For all addons in one reconcile.
const TIME: Duration = Duration::from_secs(12);
/// The longest pause before objects that were refused are tried again.
const LONGEST_PAUSE: Duration = Duration::from_secs(60);
/// How often the objects of a built-in addon are looked for, and how often while its pods are not among the cluster's components.
const PERIOD: Duration = Duration::from_secs(270);
const RETRY: Duration = Duration::from_secs(25);
/// Most refused objects that a message names.
const NAMED: usize = 3;

/// Applies what has changed. `etcd_cluster_id` is that of the etcd with the cluster's data. Returns the row of each addon.
pub async fn apply(
    published: &Published<'_>,
    live: &Live,
    etcd_cluster_id: Option<&str>,
) -> Vec<AddonStatus> {
    let (object, context) = (published.object, published.context);
    let mut rows = stored_rows(object);
    let client = (!rows.is_empty()).then(|| live.client(published));
    let Some(Ok(client)) = client else {
        return rows;
    };
    let (memory, now) = (&context.memory.addons, context.clock.monotonic());
    let before = memory.get(now, Duration::MAX).unwrap_or_default();
    let mut attempts: Vec<AddonAttempt> = (rows.iter())
        .map(|row| before.get(&row.name).cloned().unwrap_or_default())
        .collect();
    let mut client = AddonClient::new(client, FIELD_MANAGER);
    let addons = object.spec.enabled_addons();
    let all = async {
        for ((addon, row), attempt) in addons.zip(&mut rows).zip(&mut attempts) {
            // A cluster that manages itself gets this status back with its objects.
            if let Some(id) = etcd_cluster_id.filter(|_| !live.is_self_hosted)
                && row
                    .etcd_cluster_id
                    .replace(id.to_owned())
                    .is_some_and(|before| before != id)
            {
                row.message = Some(PENDING.to_owned());
                *attempt = AddonAttempt::default();
            }
            if let Err(why) = apply_one(published, live, &mut client, addon, row, attempt).await {
                row.message = Some(why);
            } else if row.message.is_none()
                && let Err(why) = restore(published, live, &mut client, addon, row, attempt).await
            {
                tracing::warn!(
                    addon = addon.name,
                    why,
                    "cannot look after the objects of a built-in addon"
                );
            }
            context.release_reservation();
        }
    };
    if timeout(TIME, all).await.is_err() {
        tracing::info!("the next reconcile goes on with the addons");
    }
    let names = rows.iter().map(|row| row.name.clone());
    memory.put(Arc::new(names.zip(attempts).collect()), now);
    rows
}

async fn apply_one(
    published: &Published<'_>,
    live: &Live,
    client: &mut AddonClient,
    addon: &Addon,
    row: &mut AddonStatus,
    attempt: &mut AddonAttempt,
) -> Result<(), String> {
    let (policy, clock) = (addon.policy.unwrap_or_default(), &published.context.clock);
    if policy == AddonPolicy::Once && row.hash.is_some() {
        row.message = None;
        return Ok(());
    }
    let (hash, content) = hashed(published, addon).await?;
    // With a message, other content may have been applied in part since.
    if row.hash.as_ref() == Some(&hash) && row.message.is_none() {
        return Ok(());
    }
    if attempt.hash != hash || row.message.is_none() {
        row.message = Some(PENDING.to_owned());
    }
    if attempt.hash != hash {
        *attempt = AddonAttempt {
            hash: hash.clone(),
            ..AddonAttempt::default()
        };
    }
    let late = match &attempt.unfinished {
        Some((index, write)) => match write.clone().now_or_never() {
            Some(outcome) => Some((*index, outcome)),
            None => return Ok(()),
        },
        None => None,
    };
    if clock.monotonic() < attempt.not_before {
        return Ok(());
    }
    // Also if the time runs out, so that a webhook that hangs does not slow down each reconcile, or starve later addons.
    let pause = Duration::from_secs(2_u64.saturating_pow(attempt.failures));
    attempt.not_before = clock.monotonic() + pause.min(LONGEST_PAUSE);
    attempt.failures += 1;
    flannel::refuse_second_plugin(published, live, addon).await?;
    let objects = objects(published, &content).await?;
    if addon.builtin.is_some() && row.hash.is_none() && attempt.applied.is_empty() {
        refuse_foreign(client, &objects).await?;
        flannel::refuse_public_addresses(&published.object.spec, addon, client, &objects).await?;
    }
    if write_objects(client, addon, &objects, late, row, attempt).await {
        (row.hash, row.objects, row.message) = (Some(hash), Some(count(objects.len())), None);
        attempt.checked = Some(clock.monotonic());
        // Its pods are about to change.
        published.context.memory.system.forget();
    }
    Ok(())
}

/// Writes the objects that `attempt` has not applied, and notes refusals in `row`. `late` has the index and the outcome of a
/// write from an earlier reconcile. Returns whether all are applied.
async fn write_objects(
    client: &mut AddonClient,
    addon: &Addon,
    objects: &[AddonObject],
    late: Option<(usize, Result<(), String>)>,
    row: &mut AddonStatus,
    attempt: &mut AddonAttempt,
) -> bool {
    let policy = addon.policy.unwrap_or_default();
    let is_secret = (addon.content_from.iter()).any(|from| from.secret_key_ref.is_some());
    let mut refused = Vec::new();
    for (index, object) in objects.iter().enumerate() {
        if attempt.applied.contains(&index) {
            continue;
        }
        let outcome = match &late {
            Some((of, outcome)) if *of == index => outcome.clone(),
            _ => match client.begin(object, policy, is_secret).await {
                // Kept, because an API server drops a write when its client leaves: a slow one would never end.
                Ok(write) => attempt.unfinished.insert((index, write)).1.clone().await,
                Err(why) => Err(why),
            },
        };
        attempt.unfinished = None;
        match outcome {
            Ok(()) => {
                attempt.applied.insert(index);
                (attempt.failures, attempt.not_before) = (0, Duration::ZERO);
            }
            Err(why) => {
                refused.extend((refused.len() < NAMED).then(|| format!("{object}: {why}")));
                row.message = Some(refused.join("; "));
            }
        }
    }
    refused.is_empty()
}

/// Another installation would lose its rights or its settings to ours, and removing the addon would not give them back.
async fn refuse_foreign(client: &mut AddonClient, objects: &[AddonObject]) -> Result<(), String> {
    for object in objects {
        if client.presence(object).await? == Presence::Foreign {
            return Err(format!(
                "{object} belongs to another installation, so nothing was applied; uninstall that, or disable this addon"
            ));
        }
    }
    Ok(())
}

/// Creates the missing objects of a built-in addon that is applied, and leaves edits of the others alone.
async fn restore(
    published: &Published<'_>,
    live: &Live,
    client: &mut AddonClient,
    addon: &Addon,
    row: &mut AddonStatus,
    attempt: &mut AddonAttempt,
) -> Result<(), String> {
    let (context, now) = (published.context, published.context.clock.monotonic());
    let Some(builtin) = addon
        .builtin
        .as_ref()
        .filter(|_| addon.policy != Some(AddonPolicy::Once))
    else {
        return Ok(());
    };
    let mut components = live.system.components.iter();
    let has_pods = components
        .any(|one| (&*one.namespace, &*one.name) == (builtin::NAMESPACE, builtin.name.as_str()));
    if attempt
        .checked
        .is_some_and(|last| now < last + if has_pods { PERIOD } else { RETRY })
    {
        return Ok(());
    }
    attempt.checked = Some(now);
    let (_, content) = hashed(published, addon).await?;
    for object in objects(published, &content).await? {
        if client.presence(&object).await? == Presence::Missing {
            // The user may have deleted it in favour of another plugin. With a message, the addon is applied anew once it can be.
            if let Err(why) = flannel::refuse_second_plugin(published, live, addon).await {
                row.message = Some(why);
                *attempt = AddonAttempt::default();
                return Ok(());
            }
            client
                .begin(&object, AddonPolicy::OnChange, false)
                .await?
                .await?;
            let note = format!(
                "restored {object}; to do without it, first disable the addon {}",
                addon.name
            );
            let event = EventReason::ObjectsRestored.event(note);
            context.events.publish(&**published.object, &event).await;
            context.memory.system.forget();
        }
    }
    Ok(())
}

/// The hash for the status, and the content.
async fn hashed(
    published: &Published<'_>,
    addon: &Addon,
) -> Result<(String, Zeroizing<Vec<u8>>), String> {
    let (mut hash, content) = if let Some(builtin) = &addon.builtin {
        let rendered = builtin::render(&published.object.spec, builtin)?;
        (
            sha256_hex(rendered.inputs),
            rendered.text.into_bytes().into(),
        )
    } else {
        let content = content(published, addon).await?;
        (sha256_hex(&*content), content)
    };
    hash.truncate(16);
    Ok((hash, content))
}

async fn content(published: &Published<'_>, addon: &Addon) -> Result<Zeroizing<Vec<u8>>, String> {
    let sources = addon.content_from.iter().flat_map(source_references);
    let reference = match (&addon.content, &sources.collect::<Vec<_>>()[..]) {
        (Some(text), []) => return Ok(text.clone().into_bytes().into()),
        (None, [reference]) => reference.clone(),
        _ => {
            return Err(
                "must have exactly one of builtin, content, secretKeyRef and configMapKeyRef"
                    .to_owned(),
            );
        }
    };
    let (object, context) = (&**published.object, published.context);
    let read = references::contents(object, [reference.clone()].into(), context).await;
    match read
        .map_err(|error| with_causes(&error))?
        .remove(&reference)
    {
        Some(Content::Found(bytes)) => Ok(bytes),
        Some(Content::Refused(refusal)) => Err(format!("{reference} {refusal}")),
        None => Err(format!(
            "{reference} does not exist in this namespace; create it, or change contentFrom"
        )),
    }
}

/// Parses an addon. Refuses one with an object that Seedbed makes itself, because both would write it for ever.
async fn objects(published: &Published<'_>, content: &[u8]) -> Result<Vec<AddonObject>, String> {
    let (object, context) = (&**published.object, published.context);
    let (control_plane, trust) = (&published.resolved.control_plane, &published.found.trust);
    let held = context.hold(object, addon::BYTES);
    held.map_err(|error| with_causes(&error))?;
    let parse = || {
        let objects = addon::objects(content).map_err(|error| error.to_string())?;
        let own = desired_objects(control_plane, &trust.ca_pem, trust.signs).unwrap_or_default();
        let own: BTreeSet<String> = own.iter().map(ToString::to_string).collect();
        match objects.iter().find(|one| own.contains(&one.to_string())) {
            Some(one) => Err(format!(
                "{one} is made by Seedbed; remove it and use spec.patches, or set spec.coreDNS.disabled or spec.kubeProxy.disabled"
            )),
            None => Ok(objects),
        }
    };
    context.load.compute(object, parse).await
}
