//! The spec that was last published for a ControlPlane, and the previous one. Pure.

use std::sync::Arc;

use k8s_openapi::api::core::v1::Secret;
use seedbed_clients::own_image::{self, HasAgent as _};
use seedbed_core::crd::{ControlPlane, ControlPlaneSpec, ControlPlaneStatus};
use seedbed_core::domain::{self, Problem};
use seedbed_core::objects::names;
use seedbed_core::resolve::control_plane::{
    Inputs, ReferencedData, Resolved, futile, known_version, resolve,
};
use seedbed_core::rollout::wave::agent_image;

use super::observe::Observed;
use super::plan::upgrade::record;
use crate::published_spec::{Previous, PublishedSpec, Snapshot, Uptake};

/// The write that records the observed spec as published, if it is not on record yet.
pub fn update(
    observed: &Observed,
    resolved: &Resolved,
    contents: &ReferencedData,
) -> Option<(Secret, Option<Secret>)> {
    let object = &*observed.object;
    let mut snapshot = Snapshot::new(object, &object.spec, contents);
    snapshot.versions = Some(record(&resolved.versions.now));
    let labels = names::labels(&resolved.control_plane.name, None, names::CONTENT_SPEC);
    let uptake = Uptake::of_control_plane(object);
    PublishedSpec::of(object, &observed.secrets).update(&snapshot, &uptake, labels)
}

/// The same observation with the spec that was last published. `None`: there is none.
pub fn last(observed: &Observed) -> Option<Observed> {
    let object = &*observed.object;
    let last = PublishedSpec::of(object, &observed.secrets).last()?;
    let (restored, contents) = last.restore(object);
    Some(Observed {
        object: Arc::new(restored),
        secrets: observed.secrets.clone(),
        etcd: observed.etcd.clone(),
        contents,
        adopted: None,
        expiries: observed.expiries.clone(),
    })
}

/// The control plane as its machines run it, with the current inventory, while the plan for the current spec is not approved.
pub fn previous(observed: &Observed) -> Option<Previous<domain::ControlPlane>> {
    let object = &*observed.object;
    let uptake = Uptake::of_control_plane(object);
    PublishedSpec::of(object, &observed.secrets).previous(&uptake, |mut snapshot| {
        snapshot.spec.machines.clone_from(&object.spec.machines);
        snapshot.spec.replicas = object.spec.replicas;
        resolve_snapshot(snapshot, observed).map(|(_, resolved)| resolved)
    })
}

/// The object with the spec that was last published, and what that resolved to then.
pub fn last_resolved(observed: &Observed) -> Option<(ControlPlane, domain::ControlPlane)> {
    let last = PublishedSpec::of(&*observed.object, &observed.secrets).last()?;
    resolve_snapshot(last, observed)
}

/// What the observed spec adds of settings that cannot work.
pub fn newly_futile(observed: &Observed, resolved: &Resolved) -> Vec<Problem> {
    let object = &*observed.object;
    let image = own_image::get().filter(|_| object.is_self_hosted());
    let found = futile::settings(&object.spec, &resolved.control_plane, image.as_deref());
    // A cluster that was adopted, moved or restored runs already, although this seed has published nothing for it.
    let runs = known_version(object).is_some();
    futile::introduces(found.clone(), || match last_resolved(observed) {
        Some((last, resolved)) => futile::settings(&last.spec, &resolved, image.as_deref()),
        None if runs => found,
        None => Vec::new(),
    })
}

fn resolve_snapshot(
    mut snapshot: Snapshot<ControlPlaneSpec>,
    observed: &Observed,
) -> Option<(ControlPlane, domain::ControlPlane)> {
    let versions = snapshot.versions.take()?;
    let (mut object, contents) = snapshot.restore(&*observed.object);
    object.status = Some(ControlPlaneStatus {
        version: Some(versions.version.clone()),
        published: Some(versions),
        ..ControlPlaneStatus::default()
    });
    let mut resolved = resolve(
        &object.with_image(agent_image(&object, None)),
        &Inputs { contents },
    )
    .ok()?;
    resolved.follow(&object, observed.etcd.as_ref());
    Some((object, resolved.control_plane))
}
