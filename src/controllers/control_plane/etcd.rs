//! The EtcdCluster that a stacked ControlPlane owns, or that `clusterRef` names: its desired spec, and what follows from its
//! ledger. Pure.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use kube::ResourceExt;
use seedbed_clients::kube_ext::owner;
use seedbed_clients::workload::Origin;
use seedbed_core::conditions::STALLED;
use seedbed_core::crd::{self, EtcdCluster, EtcdClusterSpec, LeavingStage as Stage};
use seedbed_core::domain::{self, EtcdCredentials, KubeVersion, NodeName};
use seedbed_core::machine::Wanted;
use seedbed_core::objects::secrets::etcd_user;
use seedbed_core::objects::{ledger, names};
use seedbed_core::pki::{Ca, secret_names};
use seedbed_core::resolve::control_plane::choose_serving;
use seedbed_core::versions::{Release, release};

use super::plan::removal;
use crate::etcd_cluster::{announcements_are_over, shared};
use crate::machine_secrets::plan::Revisions;

/// The desired EtcdCluster. The founding machines come first, even if they have been replaced since: an order that followed the
/// ledger would cause a write for every change of membership.
pub fn desired(
    object: &crd::ControlPlane,
    resolved: &domain::ControlPlane,
    owner: OwnerReference,
) -> EtcdCluster {
    let spec = &object.spec;
    let stacked = spec.etcd.clone().unwrap_or_default();
    let members = resolved.etcd.stacked();
    let image = members.and_then(|members| members.image.rsplit_once(':'));
    // A tag that the user has set goes into `image_tag` instead.
    let version = match (&stacked.image_tag, image) {
        (None, Some((_, tag))) => tag.split('-').next().unwrap_or(tag),
        _ => release(resolved.version).map_or("", Release::etcd_version),
    };
    let mut cluster = EtcdCluster::new(
        &resolved.name,
        EtcdClusterSpec {
            version: version.to_owned(),
            size: spec.replicas,
            machines: founders_first(spec, resolved),
            image_repository: stacked
                .image_repository
                .or_else(|| spec.image_repository.clone()),
            image_tag: stacked.image_tag,
            data_dir: stacked.data_dir,
            extra_args: stacked.extra_args,
            extra_envs: stacked.extra_envs,
            server_cert_sans: stacked.server_cert_sans,
            peer_cert_sans: stacked.peer_cert_sans,
            certificates: spec
                .certificates
                .clone()
                .map(|given| seedbed_core::crd::Certificates {
                    rotation: None,
                    extend_cas_after: None,
                    ..given
                }),
            node_loss: stacked.node_loss,
            kubelet: None,
            patches: None,
            machine_config: None,
            // The ControlPlane manages the agents and rollouts of its machines.
            agent: None,
            rollout: None,
            backup: spec.backups(),
            ignore_checks: spec.ignore_checks.clone(),
            paused: spec.paused,
        },
    );
    cluster.metadata = ObjectMeta {
        name: Some(resolved.name.clone()),
        namespace: Some(resolved.namespace.clone()),
        labels: Some(names::labels(&resolved.name, None, "etcd-cluster")),
        annotations: announced(object, resolved),
        owner_references: Some(vec![owner]),
        ..ObjectMeta::default()
    };
    cluster
}

fn founders_first(
    spec: &crd::ControlPlaneSpec,
    resolved: &domain::ControlPlane,
) -> Vec<crd::Machine> {
    let known = resolved.machines.iter().chain(&resolved.spares);
    let known: BTreeMap<&str, &domain::Machine> = known
        .map(|machine| (machine.name.as_str(), machine))
        .collect();
    let inventory = spec.machines.iter();
    let inventory: Vec<domain::Machine> = inventory
        .filter_map(|machine| {
            known
                .get(machine.name.as_str())
                .map(|found| (*found).clone())
        })
        .collect();
    let founders = choose_serving(&inventory, usize::try_from(spec.replicas).unwrap_or(0));
    let (first, rest): (Vec<_>, Vec<_>) = spec
        .machines
        .iter()
        .cloned()
        .enumerate()
        .partition(|(index, _)| founders.contains(index));
    first
        .into_iter()
        .chain(rest)
        .map(|(_, machine)| machine)
        .collect()
}

/// Annotations that tell the EtcdCluster which machines a person has reimaged, which one a rollout gives up, which ones are
/// drained, and how long an API server takes to stop.
fn announced(
    object: &crd::ControlPlane,
    resolved: &domain::ControlPlane,
) -> Option<BTreeMap<String, String>> {
    let reimaged = object.annotations().get(names::ANNOTATION_REIMAGED);
    let reimaged = reimaged.map(|machines| (names::ANNOTATION_REIMAGED, machines.as_str()));
    let given_up = given_up(object).map(|machine| (names::ANNOTATION_GIVEN_UP, machine));
    let delay = removal::delay(&object.spec, resolved).map(|delay| format!("{}s", delay.as_secs()));
    let delay = delay
        .as_deref()
        .map(|delay| (names::ANNOTATION_REMOVAL_DELAY, delay));
    let drained = drained(object);
    let drained = drained
        .as_deref()
        .map(|machines| (names::ANNOTATION_DRAINED, machines));
    let marks = [reimaged, given_up, drained, delay].into_iter().flatten();
    let announced = marks.map(|(key, value)| (key.to_owned(), value.to_owned()));
    let announced: BTreeMap<String, String> = announced.collect();
    (!announced.is_empty()).then_some(announced)
}

/// [`crd::RolloutStatus::given_up`] of a ControlPlane.
fn given_up(object: &crd::ControlPlane) -> Option<&str> {
    object.status.as_ref()?.rollout.as_ref()?.given_up()
}

/// The machines whose members wait for nothing any more. `None`: no API server has ever been ready, so there are no pods to move.
fn drained(object: &crd::ControlPlane) -> Option<String> {
    let status = object
        .status
        .as_ref()
        .filter(|status| status.version.is_some())?;
    let drained = status.out_of_service.iter().filter(|row| {
        let is_empty = matches!(row.stage, Stage::Drained | Stage::Deleting | Stage::Deleted);
        is_empty && row.member.is_some()
    });
    Some(Vec::from_iter(drained.map(|row| row.name.as_str())).join(","))
}

/// Whether the ControlPlane's own EtcdCluster, if it has one, knows what the status says: which member a rollout gives up, and
/// which machines are drained.
pub fn knows_status(object: &crd::ControlPlane, etcd: Option<&EtcdCluster>) -> bool {
    let own = etcd.filter(|etcd| owner::is_controlled_by(&etcd.metadata, object));
    own.is_none_or(|etcd| {
        let announced = |key: &str| etcd.annotations().get(key).map(String::as_str);
        announced(names::ANNOTATION_GIVEN_UP) == given_up(object)
            && announced(names::ANNOTATION_DRAINED) == drained(object).as_deref()
    })
}

/// What each machine joins with: the machine configs of this `release`. With stacked etcd, only machines with a member do.
/// `wanted` has the machines with an agent.
pub fn origins(
    etcd: Option<&EtcdCluster>,
    release: KubeVersion,
    revisions: &Revisions,
    wanted: &BTreeMap<NodeName, Wanted>,
) -> BTreeMap<String, Origin> {
    let boot_revision = |machine: &str| {
        let mut wanted = wanted.iter();
        let found = wanted.find(|(name, _)| name.as_str() == machine);
        found.and_then(|(_, wanted)| wanted.boot_revision.clone())
    };
    let ledger = ledger::founded(etcd);
    let origin = |(machine, revision): (&String, &String)| {
        let slot = match ledger {
            Some(ledger) => Some(ledger::slot(ledger, machine)?),
            None => None,
        };
        let origin = Origin {
            revision: revision.clone(),
            release,
            runs: None,
            boot_revision: boot_revision(machine),
            generation: slot.map(|slot| slot.generation),
            has_started: slot.is_some_and(|slot| slot.started),
        };
        Some((machine.clone(), origin))
    };
    revisions.iter().filter_map(origin).collect()
}

/// The stored EtcdCluster with the spec and annotations of the desired one; `None` if it has them already.
pub fn restored(stored: &EtcdCluster, desired: EtcdCluster) -> Option<EtcdCluster> {
    let wanted = desired.annotations();
    let mut annotations = stored.annotations().clone();
    for key in [
        names::ANNOTATION_REIMAGED,
        names::ANNOTATION_GIVEN_UP,
        names::ANNOTATION_DRAINED,
        names::ANNOTATION_REMOVAL_DELAY,
    ] {
        // Somebody may have announced a machine on the EtcdCluster itself. That stays until the members are replaced, and is
        // then removed, so that the same machine can be announced again.
        let may_go = key != names::ANNOTATION_REIMAGED || announcements_are_over(stored);
        match wanted.get(key) {
            Some(value) => drop(annotations.insert(key.to_owned(), value.clone())),
            None if may_go => drop(annotations.remove(key)),
            None => {}
        }
    }
    if stored.spec == desired.spec && *stored.annotations() == annotations {
        return None;
    }
    let mut restored = EtcdCluster {
        spec: desired.spec,
        ..stored.clone()
    };
    *restored.annotations_mut() = annotations;
    Some(restored)
}

/// The ControlPlane's own EtcdCluster with its pause lifted; `None` if it is not paused.
pub fn resumed(object: &crd::ControlPlane, etcd: Option<&EtcdCluster>) -> Option<EtcdCluster> {
    let own = etcd.filter(|etcd| owner::is_controlled_by(&etcd.metadata, object));
    let mut resumed = own.filter(|etcd| etcd.spec.paused == Some(true))?.clone();
    resumed.spec.paused = object.spec.paused;
    Some(resumed)
}

/// What a ControlPlane waits for if its certificates in `secrets` are those of an earlier one, for people. With certificates of
/// another user, its running API servers would be locked out of their keys.
pub fn awaited_keys(
    control_plane: &domain::ControlPlane,
    etcd: Option<&EtcdCluster>,
    secrets: &BTreeMap<String, Secret>,
) -> Option<String> {
    let EtcdCredentials::Issued { cluster, keyspace } = &control_plane.etcd.external()?.credentials
    else {
        return None;
    };
    let own = &keyspace.as_ref()?.user;
    let user = etcd_user(secrets.values()).filter(|user| user != own)?;
    let mut records = ledger::founded(etcd)?.keyspaces.iter();
    let is_earlier = match records.find(|record| record.user == user) {
        Some(record) => record.control_plane == control_plane.name,
        None => domain::Keyspace::uid_of(&user).is_some(),
    };
    is_earlier.then(|| {
        format!(
            "EtcdCluster {cluster:?} to give it the keys of user {user}, which its machines run with; condition \
             KeyspacesReady there says what it waits for"
        )
    })
}

/// Names another ControlPlane that uses the same keys, for people. Both were started before keyspaces existed.
pub fn shares_keys(
    object: &crd::ControlPlane,
    etcd: Option<&EtcdCluster>,
    was_published: bool,
) -> Option<String> {
    let etcd = etcd.filter(|_| was_published)?;
    let uid = object.uid().unwrap_or_default();
    if ledger::keyspace(etcd, &uid).is_some() {
        return None;
    }
    let mut others = ledger::founded(Some(etcd))?.keyspaces.iter();
    let without = domain::Keyspace::without_prefix();
    let other = others.find(|other| other.prefix == without.prefix)?;
    Some(shared(&object.name_any(), &other.control_plane))
}

/// What a ControlPlane waits for before it can use its EtcdCluster, for people. `was_published`: its machines may have booted.
pub fn awaited(
    object: &crd::ControlPlane,
    control_plane: &domain::ControlPlane,
    etcd: Option<&EtcdCluster>,
    was_published: bool,
) -> Option<String> {
    let external = control_plane.etcd.external()?;
    let EtcdCredentials::Issued { cluster, keyspace } = &external.credentials else {
        return None;
    };
    let namespace = &control_plane.namespace;
    match etcd {
        None if was_published => Some(format!(
            "EtcdCluster {cluster:?}, which is not there any more: the machines run on with what they \
             have, but nobody looks after its members, and no certificate can be issued; restore it \
             and Secret {} from a backup, into namespace {namespace:?}",
            secret_names::ca(cluster, Ca::Etcd)
        )),
        None => Some(format!(
            "EtcdCluster {cluster:?}, which does not exist in namespace {namespace:?}; create it there: \
             a reference never leaves its namespace"
        )),
        Some(etcd) if external.endpoints.is_empty() => {
            let status = etcd.status.as_ref();
            let mut said = status.into_iter().flat_map(|status| &status.conditions);
            let stalled = said.find(|said| said.type_ == STALLED && said.status == "True");
            let why = match stalled {
                Some(stalled) => format!("it is stalled: {}", stalled.message),
                // Machine configs are published only after a founder has answered, so somebody has recreated this EtcdCluster.
                None if was_published => "it is not the one that has the keys of this control plane, and its machines may \
                     still run that one: do not boot them, but restore that one with its Secrets and its ledger from a \
                     backup"
                    .to_owned(),
                None => "set up its machines, or turn them on".to_owned(),
            };
            Some(format!("EtcdCluster {cluster:?} to be founded; {why}"))
        }
        Some(etcd) => {
            let uid = object.uid().unwrap_or_default();
            let record = ledger::keyspace(etcd, &uid).filter(|_| keyspace.is_some());
            let ready = record.is_some_and(|record| record.ready || was_published);
            (!ready).then(|| {
                format!(
                    "EtcdCluster {cluster:?} to record its keys and to make its user; condition \
                     KeyspacesReady there says what it waits for"
                )
            })
        }
    }
}

#[cfg(test)]
mod tests;
