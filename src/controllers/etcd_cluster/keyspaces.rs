//! The keyspaces of an EtcdCluster that ControlPlanes share. Reads who refers to it and what etcd grants them, and makes the
//! calls that `plan::keyspaces` decides on.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ListMeta, ObjectMeta, Time};
use kube::api::ListParams;
use kube::core::{PartialObjectMeta, PartialObjectMetaExt as _, Request};
use kube::{Resource, ResourceExt};
use seedbed_clients::etcd::MemberEndpoint;
use seedbed_clients::kube_ext::guarded::OBJECTS_PER_PAGE;
use seedbed_clients::kube_ext::owner;
use seedbed_core::bounds::Bound;
use seedbed_core::conditions::Reason;
use seedbed_core::crd::{ControlPlane, EtcdCluster, Ledger};
use seedbed_core::domain::{AccessCall, sha256_hex, untrusted};
use seedbed_core::objects::names;
use seedbed_core::objects::secrets::etcd_user;
use seedbed_core::versions::etcd_keeps_users_apart;
use serde::Deserialize;

use super::memory::Context;
use super::observed::Observed;
use super::plan::Plan;
use super::plan::keyspaces::{KeyspaceFacts, Referrer, holder, question};
use crate::error::Error;
use crate::etcd_cluster::probe::endpoint;
use crate::fair_limit::Permit;
use crate::owned_secrets::{self, metadata};

/// Users and roles that were in order are read again after this time, because somebody may change them.
const PERIOD: Duration = Duration::from_secs(300);

/// The part of a ControlPlane that says where its keys are. Everything else is skipped: an object that
/// our types cannot parse has keys, too.
#[derive(Debug, Deserialize)]
struct Outline {
    metadata: OutlineMeta,
    #[serde(default)]
    spec: OutlineSpec,
    #[serde(default)]
    status: OutlineStatus,
}

#[derive(Debug, Default, Deserialize)]
struct OutlineStatus {
    #[serde(default)]
    conditions: Vec<OutlineCondition>,
}

#[derive(Debug, Deserialize)]
struct OutlineCondition {
    #[serde(default)]
    reason: String,
}

/// Leaves out managed fields, which may be nested as deep as the object.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct OutlineMeta {
    name: Option<String>,
    uid: Option<String>,
    creation_timestamp: Option<Time>,
}

#[derive(Debug, Default, Deserialize)]
struct OutlineSpec {
    etcd: Option<OutlineEtcd>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct OutlineEtcd {
    cluster_ref: Option<OutlineReference>,
}

#[derive(Debug, Deserialize)]
struct OutlineReference {
    name: String,
}

#[derive(Debug, Deserialize)]
struct Page {
    #[serde(default)]
    metadata: ListMeta,
    items: Vec<Outline>,
}

/// Reads who refers to the cluster, and what etcd grants them, unless that was in order recently.
pub async fn seen(
    observed: &Observed,
    ledger: &Ledger,
    permit: &mut Permit,
    context: &Context<'_>,
) -> Result<KeyspaceFacts, Error> {
    let cluster = &observed.cluster;
    let confirmed = cluster.annotations().get(names::ANNOTATION_DELETE_KEYSPACE);
    let mut versions = observed.views.answers().map(|(_, answer)| &answer.version);
    let mut seen = KeyspaceFacts {
        leaky: versions
            .find(|version| !etcd_keeps_users_apart(version))
            .cloned(),
        referrers: referrers(cluster, ledger, context).await?,
        confirmed: confirmed.cloned().unwrap_or_default(),
        ..KeyspaceFacts::default()
    };
    let concerns_nobody = seen.referrers.is_empty() && ledger.keyspaces.is_empty();
    if concerns_nobody || is_in_order(ledger, &seen, context) {
        return Ok(seen);
    }
    let (Some(etcd), Some(through)) = (context.etcd(), through(observed)) else {
        let why = observed.unasked.as_deref();
        seen.unread = Some(
            why.unwrap_or("an etcd member that follows a leader")
                .to_owned(),
        );
        return Ok(seen);
    };
    let question = question(&ledger.keyspaces, &seen.referrers);
    match permit.while_waiting(etcd.access(&through, &question)).await {
        Ok(access) => seen.access = Some(access),
        Err(error) => {
            let text = format!("etcd to say who may do what: {error}");
            seen.unread = Some(untrusted(&text, Bound::UntrustedMessage.limit()));
        }
    }
    Ok(seen)
}

/// Makes the calls of the plan, in order. Returns whether to reconcile again at once. `stored` is the object
/// with the records that are stored now.
pub async fn carry_out(
    observed: &Observed,
    plan: &Plan,
    stored: &EtcdCluster,
    permit: &mut Permit,
    context: &Context<'_>,
) -> Result<bool, Error> {
    let (Some(seen), Some(wanted)) = (&observed.keyspaces, &plan.keyspaces) else {
        return Ok(false);
    };
    let ledger = stored.status.as_ref();
    let ledger = ledger.and_then(|status| status.ledger.as_ref());
    let Some(ledger) = ledger.filter(|ledger| ledger.keyspaces == wanted.records) else {
        return Ok(true);
    };
    compact(observed, seen, stored, permit, context).await?;
    if wanted.calls.is_empty() {
        if seen.access.is_some() && wanted.awaited.is_empty() {
            let fingerprint = Arc::new(fingerprint(ledger, seen));
            let now = context.clock.monotonic();
            context.memory.access.put(fingerprint, now);
        }
        return Ok(false);
    }
    let (Some(etcd), Some(through)) = (context.etcd(), through(observed)) else {
        return Ok(false);
    };
    for call in &wanted.calls {
        let made = permit
            .while_waiting(etcd.change_access(&through, call))
            .await;
        let error = made.as_ref().err().map(ToString::to_string);
        tracing::info!(
            namespace = stored.namespace(),
            name = stored.name_any(),
            ?call,
            error,
            "changed who may do what in etcd"
        );
        if made.is_err() {
            // The call may have taken effect. The next reconcile sees that.
            return Ok(false);
        }
    }
    Ok(true)
}

/// Compacts revisions that are older than a few minutes, as API servers do if they have permission. Members compact by
/// themselves if their machine config says so; this is for members that booted before that.
async fn compact(
    observed: &Observed,
    seen: &KeyspaceFacts,
    stored: &EtcdCluster,
    permit: &mut Permit,
    context: &Context<'_>,
) -> Result<(), Error> {
    let Some(access) = seen.access.as_ref().filter(|access| access.enabled) else {
        return Ok(());
    };
    let now = context.clock.monotonic();
    let probes = &context.memory.probes;
    let earlier = probes.earlier_revision(access.revision, now, PERIOD);
    let Some(call) = earlier.map(AccessCall::Compact) else {
        return Ok(());
    };
    let (Some(etcd), Some(through)) = (context.etcd(), through(observed)) else {
        return Ok(());
    };
    if let Err(error) = permit
        .while_waiting(etcd.change_access(&through, &call))
        .await
    {
        // Usually because the members have already done so.
        tracing::debug!(name = stored.name_any(), %error, "etcd was not compacted");
    }
    Ok(())
}

/// Whether users and roles recently matched exactly these records.
fn is_in_order(ledger: &Ledger, seen: &KeyspaceFacts, context: &Context<'_>) -> bool {
    let known = context.memory.access.get(context.clock.monotonic(), PERIOD);
    known.is_some_and(|known| *known == fingerprint(ledger, seen))
}

fn fingerprint(ledger: &Ledger, seen: &KeyspaceFacts) -> String {
    let referrers = seen.referrers.iter();
    let uids: BTreeSet<_> = referrers.map(|one| (&one.uid, &one.user)).collect();
    let all = format!("{:?}", (&ledger.keyspaces, uids, &seen.confirmed));
    sha256_hex(all)
}

/// A voter that follows a leader, according to its own answer in this round.
fn through(observed: &Observed) -> Option<MemberEndpoint> {
    let mut answers = observed.views.answers();
    let found = answers.find(|(_, answer)| {
        !answer.is_learner && answer.leader.is_some() && answer.members.is_ok()
    });
    found.map(|(view, _)| endpoint(&view.peer_url))
}

/// The ControlPlanes that refer to the cluster.
async fn referrers(
    cluster: &EtcdCluster,
    ledger: &Ledger,
    context: &Context<'_>,
) -> Result<Vec<Referrer>, Error> {
    let (namespace, name) = (cluster.namespace().unwrap_or_default(), cluster.name_any());
    let path = ControlPlane::url_path(&(), Some(&namespace));
    let mut referrers = Vec::new();
    let mut next = String::new();
    loop {
        let mut params = ListParams::default().limit(OBJECTS_PER_PAGE);
        if !next.is_empty() {
            params = params.continue_token(&next);
        }
        let request = Request::new(&path).list(&params);
        let request = request.map_err(|error| Error::Bug(error.to_string()))?;
        let page: Page = context
            .client
            .request(request)
            .await
            .map_err(Error::api("listing the ControlPlanes"))?;
        for one in page.items {
            let reference = one.spec.etcd.and_then(|etcd| etcd.cluster_ref);
            if reference.is_none_or(|reference| reference.name != name) {
                continue;
            }
            let uid = one.metadata.uid.clone().unwrap_or_default();
            let known = ledger.keyspaces.iter().any(|record| holder(record) == uid);
            let mut conditions = one.status.conditions.iter();
            let waits = conditions.any(|said| said.reason == Reason::AwaitingEtcdCluster.as_str());
            // The status only says when to look: it may be copied from another ControlPlane.
            let published = (waits || !known) && published(cluster, &one.metadata, context).await?;
            let user = if published {
                Box::pin(user(cluster, &one.metadata, context)).await?
            } else {
                None
            };
            referrers.push(Referrer {
                name: one.metadata.name.clone().unwrap_or_default(),
                created: created(&one.metadata),
                published,
                user,
                uid,
            });
        }
        next = page.metadata.continue_.unwrap_or_default();
        if next.is_empty() {
            return Ok(referrers);
        }
    }
}

fn created(metadata: &OutlineMeta) -> i64 {
    let created = metadata.creation_timestamp.as_ref();
    created.map_or(0, |time| time.0.as_second())
}

/// Whether a machine config of this ControlPlane is stored, so that it may already run without a recorded keyspace.
async fn published(
    cluster: &EtcdCluster,
    control_plane: &OutlineMeta,
    context: &Context<'_>,
) -> Result<bool, Error> {
    let name = control_plane.name.clone().unwrap_or_default();
    let configs = names::machine_config_selector(&name);
    let uid = control_plane.uid.as_deref().unwrap_or_default();
    let owned = |found: PartialObjectMeta<Secret>| {
        owner::is_controlled_by_uid(&found.metadata, uid).then_some(())
    };
    let found = metadata(cluster, &configs, owned, context).await?;
    Ok(!found.is_empty())
}

/// The etcd user that the certificates of this ControlPlane name.
async fn user(
    cluster: &EtcdCluster,
    control_plane: &OutlineMeta,
    context: &Context<'_>,
) -> Result<Option<String>, Error> {
    let metadata = ObjectMeta {
        name: control_plane.name.clone(),
        namespace: cluster.namespace(),
        uid: control_plane.uid.clone(),
        ..ObjectMeta::default()
    };
    let owner = metadata.into_response_partial::<ControlPlane>();
    let secrets = owned_secrets::all(&owner, names::LABEL_CONTROL_PLANE, context).await;
    context.release_reservation();
    Ok(etcd_user(secrets?.values()))
}
