//! Which objects an owner gets back after a restore of the seed has dropped all owner references. Pure.
//!
//! Anybody can write labels, so they count only at a person's request, and only on objects that are older than the request.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::ResourceExt;

use super::names::ANNOTATION_RECLAIM;
use super::owner::controller_of;

/// What to do about an object that has lost its owner. It continues a sentence.
pub const ADVICE: &str = "if the seed was restored, or --cascade=orphan has left it, annotate the objects in this namespace: \
                          kubectl annotate seedbed --all --overwrite seedbed.dev/reclaim=$(date -u +%FT%TZ)";

/// The time of the request. One from before the object was created has come out of a backup, and is nobody's decision now.
pub fn requested(owner: &impl ResourceExt) -> Option<Timestamp> {
    let time = owner
        .annotations()
        .get(ANNOTATION_RECLAIM)?
        .trim()
        .parse()
        .ok()?;
    was_created_by(owner.meta(), time).then_some(time)
}

/// Whether a request of this `time` covers an object that has the owner's labels.
pub fn covers(time: Timestamp, object: &ObjectMeta) -> bool {
    controller_of(object).is_none() && was_created_by(object, time)
}

fn was_created_by(object: &ObjectMeta, time: Timestamp) -> bool {
    let created = object.creation_timestamp.as_ref();
    created.is_some_and(|created| created.0 <= time)
}
