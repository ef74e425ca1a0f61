//! Whether a cluster may leave one seed and enter another. Pure. Errors are for people.

use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt;
use seedbed_clients::capsule::{Capsule, Owner};
use seedbed_core::conditions::{MEMBERSHIP_SETTLED, QUORUM_HEALTHY, is_true};
use seedbed_core::crd::EtcdCluster;
use seedbed_core::membership::LedgerRecord;
use seedbed_core::objects::hold::Hold;
use seedbed_core::objects::kept::{self, Keyed};
use seedbed_core::objects::ledger::is_restored;
use seedbed_core::objects::names::{ANNOTATION_MOVED_TO, ANNOTATION_RESTORING, LEDGER_KEY};
use serde::Serialize;
use serde_json::json;

/// What a seed has under the name of the cluster that is to come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Place {
    /// Nothing, or an object that waits for its keys.
    Free,
    /// A held object of this cluster, from before it moved away, or from a run that was interrupted.
    Stale,
    /// An earlier run has brought the cluster.
    Arrived,
}

/// Refuses a capsule from which an operator would make a new cluster.
pub(crate) fn is_complete(capsule: &Capsule) -> Result<(), String> {
    let has_members = match &capsule.owner {
        Owner::ControlPlane(object) => object.spec.has_stacked_etcd(),
        Owner::EtcdCluster(_) => true,
    };
    let is_published = capsule.secrets.iter().any(kept::is_machine_config);
    match is_published && (capsule.ledger.is_some() || !has_members) {
        true => Ok(()),
        false => Err(
            "it has no machine configs or no ledger, so there is nothing to move; see seedbed status".to_owned(),
        ),
    }
}

/// Whether a ledger ConfigMap has the founding of the cluster in a capsule.
pub(crate) fn has_founding(ledger: &ConfigMap, capsule: &Capsule) -> bool {
    let founding = |text: Option<&String>| {
        let record = serde_json::from_str::<LedgerRecord>(text?);
        Some(record.ok()?.founding)
    };
    let found = founding(ledger.data.as_ref().and_then(|data| data.get(LEDGER_KEY)));
    found.is_some() && found == founding(capsule.ledger.as_ref())
}

/// `found` has the name of the cluster, and `is_same` if it has its keys, too.
pub(crate) fn place<K: Keyed>(
    found: &K,
    paused: Option<bool>,
    is_same: bool,
) -> Result<Place, String> {
    match (Hold::of(found, paused), found.has_run(), is_same) {
        _ if found.meta().deletion_timestamp.is_some() => Err("is being deleted; wait for that"),
        (None | Some(Hold::Paused), _, true) => Ok(Place::Arrived),
        (Some(_), _, true) => Ok(Place::Stale),
        (Some(_), false, false) => Ok(Place::Free),
        (_, true, false) => Err("is another cluster; choose another namespace"),
        (None, false, false) => Err(
            "has begun a new cluster with other keys; boot no machine from it, and delete it, or set its spec.paused",
        ),
    }
    .map_err(str::to_owned)
}

/// Refuses a source that is out of date, and one whose cluster the target manages, too. `target` is the object there.
pub(crate) fn source<K: ResourceExt>(
    object: &K,
    target: Option<&K>,
    place: Place,
) -> Result<(), String> {
    // If the cluster has moved on from there, both are out of date.
    let target = target.filter(|target| !matches!(Hold::of_move(*target), Some(Hold::Moved(_))));
    let target = target.and_then(K::uid);
    match Hold::of_move(object) {
        Some(Hold::Moved(to)) if target.is_some_and(|uid| to.contains(&uid)) => Ok(()),
        Some(hold) => Err(format!("is not up to date: {}", hold.message())),
        None if place == Place::Arrived => Err(format!(
            "is managed by the other seed, too, or both are the same seed; annotate the one that is out of date with \
             {ANNOTATION_MOVED_TO}=elsewhere, and move the cluster there from the other"
        )),
        None => Ok(()),
    }
}

/// Refuses to leave a step half done that the operator can still finish. Without a quorum it cannot.
pub(crate) fn is_at_rest(
    objects: &[impl Serialize],
    etcd: Option<&EtcdCluster>,
) -> Result<(), String> {
    let has_quorum = etcd.is_none_or(|etcd| is_true(&conditions(etcd), QUORUM_HEALTHY));
    let is_rolling = |object| json!(object)["status"]["rollout"]["phase"] == "Rolling";
    let status = etcd.and_then(|etcd| etcd.status.as_ref());
    let is_pending = status.is_some_and(|status| status.pending_operation.is_some());
    let is_restoring =
        etcd.is_some_and(|etcd| etcd.annotations().contains_key(ANNOTATION_RESTORING));
    match is_restoring || (has_quorum && (is_pending || objects.iter().any(is_rolling))) {
        true => Err(
            "is changing its machines or members; wait until seedbed status says that it is done"
                .to_owned(),
        ),
        false => Ok(()),
    }
}

/// A warning while machines are missing since a restore. Only its EtcdRestore stops their old members, and that stays behind.
pub(crate) fn after_restore(etcd: Option<&EtcdCluster>) -> Option<&'static str> {
    let is_settled = is_true(&conditions(etcd?), MEMBERSHIP_SETTLED);
    (is_restored(etcd) && !is_settled).then_some(
        "warning: not all machines have joined since the restore, and another seed will not stop their old members; \
         reinstall them, or let them join first",
    )
}

/// The conditions of an object of any of our kinds.
pub(crate) fn conditions(object: &impl Serialize) -> Vec<Condition> {
    serde_json::from_value(json!(object)["status"]["conditions"].take()).unwrap_or_default()
}
