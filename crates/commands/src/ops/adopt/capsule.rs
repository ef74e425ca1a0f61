//! Packs the keys and members of a kubeadm cluster for a seed. Pure.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::ResourceExt;
use seedbed_clients::capsule::{Capsule, Owner};
use seedbed_core::crd::{Founding, FoundingMember, Ledger, MemberSlot};
use seedbed_core::membership::LedgerRecord;
use seedbed_core::objects::kept::Kept;
use seedbed_core::objects::ledger_backup::BackupRecord;
use seedbed_core::objects::names;
use seedbed_core::objects::secrets::SecretMaker;

use super::Result;
use super::review::Review;
use crate::ops::manifest::Manifest;

/// What a seed would know of this cluster if it had made it.
pub(super) fn capsule(manifest: &Manifest, review: &Review) -> Result<Capsule> {
    let (object, control_plane) = (&manifest.control_planes[0], review.control_plane());
    let name = &control_plane.name;
    let maker = SecretMaker {
        name,
        namespace: &control_plane.namespace,
        label: names::LABEL_CONTROL_PLANE,
        owner: &OwnerReference::default(),
    };
    let keys = review.keys.0.iter();
    let mut secrets: Vec<Secret> = keys
        .map(|(secret, data)| maker.pki_secret(secret, data.clone()))
        .collect();
    for (machine, contents) in &review.rendered[0].machines {
        let config = contents.assemble(control_plane.size_budget_bytes)?;
        secrets.push(maker.machine_config(
            names::worker_config(name, machine),
            machine,
            &config,
            None,
        ));
    }
    let secrets: BTreeMap<_, _> = secrets.into_iter().map(|it| (it.name_any(), it)).collect();
    let kept = Kept::default().following(object, &secrets, &[], ledger(review)?);

    let mut capsule = Capsule::new(Owner::ControlPlane(Box::new(object.clone())));
    (capsule.summary, capsule.ledger, capsule.secrets) = (kept.summary, kept.ledger, kept.secrets);
    capsule.summary.has_run = true;
    capsule.node_pools.clone_from(&manifest.node_pools);
    capsule.user_secrets = manifest.secrets.values().cloned().collect();
    capsule.user_config_maps = manifest.config_maps.values().cloned().collect();
    Ok(capsule)
}

/// All members are founders that have started, so no machine config ever founds etcd again.
fn ledger(review: &Review) -> serde_json::Result<Option<String>> {
    let Some((cluster, ids)) = &review.members else {
        return Ok(None);
    };
    let members = review.founding.members.iter();
    let founders = members.clone().map(|member| FoundingMember {
        name: member.name.clone(),
        peer_url: member.peer_url.clone(),
    });
    let slots = members.zip(ids).map(|(member, id)| MemberSlot {
        machine: member.machine.clone(),
        member_id: Some(id.to_string()),
        started: true,
        ..MemberSlot::default()
    });
    let founding = Founding {
        token: review.founding.token.clone(),
        members: founders.collect(),
    };
    let record = BackupRecord {
        ledger: Some(Ledger {
            founding: Some(founding.clone()),
            slots: slots.collect(),
            ..Ledger::default()
        }),
        founding: LedgerRecord {
            founding,
            cluster_id: Some(cluster.to_string()),
        },
        lost_revision: None,
    };
    serde_json::to_string(&record).map(Some)
}
