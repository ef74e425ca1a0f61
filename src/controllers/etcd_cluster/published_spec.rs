//! The spec that was last published for an EtcdCluster on its own machines, and the previous one. Pure.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;
use seedbed_clients::own_image::HasAgent as _;
use seedbed_core::crd::EtcdCluster;
use seedbed_core::domain;
use seedbed_core::objects::names;
use seedbed_core::resolve::etcd_cluster::resolve;
use seedbed_core::resolve::fields::ReferencedData;

use crate::published_spec::{Previous, PublishedSpec, Snapshot, Uptake};

/// How far the machines are with what was last published.
pub fn uptake(object: &EtcdCluster) -> Uptake {
    let status = object.status.as_ref();
    Uptake::of_machines(
        object,
        object.spec.rollout.as_ref(),
        status.and_then(|status| status.observed_generation),
        status.and_then(|status| status.rollout.as_ref()),
        status.map_or(&[], |status| &status.machines),
    )
}

/// The write that records the spec as published, if it is not on record yet.
pub fn update(
    object: &EtcdCluster,
    contents: &ReferencedData,
    secrets: &BTreeMap<String, Secret>,
) -> Option<(Secret, Option<Secret>)> {
    let snapshot = Snapshot::new(object, &object.spec, contents);
    let (label, name) = (names::LABEL_ETCD_CLUSTER, object.name_any());
    let labels = names::labels_under(label, &name, None, names::CONTENT_SPEC);
    PublishedSpec::of(object, secrets).update(&snapshot, &uptake(object), labels)
}

/// The cluster as its machines run it, with the current inventory, while the plan for the current spec is not approved.
pub fn previous(
    object: &EtcdCluster,
    secrets: &BTreeMap<String, Secret>,
) -> Option<Previous<domain::EtcdCluster>> {
    PublishedSpec::of(object, secrets).previous(&uptake(object), |snapshot| {
        let (mut previous, contents) = snapshot.restore(object);
        previous.spec.machines.clone_from(&object.spec.machines);
        previous.spec.size = object.spec.size;
        resolve(&previous.with_own_image(), &contents).ok()
    })
}
