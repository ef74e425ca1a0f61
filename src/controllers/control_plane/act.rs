//! Keeps a copy of the keys, pauses and resumes the EtcdCluster, releases machines, and reads the marks on machine configs.

use std::collections::BTreeMap;
use std::sync::Arc;

use kube::api::PostParams;
use kube::{Api, ResourceExt};
use seedbed_clients::kube_ext::owner;
use seedbed_core::crd::{ControlPlane, EtcdCluster};
use seedbed_core::domain::NodeName;
use seedbed_core::objects::ledger_backup::ledger_text;
use seedbed_core::objects::marks::Mark;
use seedbed_core::objects::{names, release};

use super::etcd::resumed;
use super::memory;
use super::observe::{Observed, etcd_cluster};
use crate::backups::upgrade_of_control_plane;
use crate::context::Context;
use crate::error::Error;
use crate::kept;
use crate::machine_secrets::release_machine;
use crate::owned_secrets;

/// Brings the copy of keys and ledger up to date. Returns the object, whose status names the copy.
pub async fn keep(observed: &mut Observed, context: &memory::Context<'_>) -> Arc<ControlPlane> {
    let (object, etcd) = (&*observed.object, observed.etcd.as_ref());
    let own = etcd.filter(|etcd| owner::is_controlled_by(&etcd.metadata, object));
    let (seen, memory) = (&context.secret_indexes.control_planes, &context.memory.kept);
    let written = kept::keep(object, own.and_then(ledger_text), seen, memory, context).await;
    if let Some(written) = written {
        observed.object = Arc::new(written);
    }
    Arc::clone(&observed.object)
}

/// Resumes the EtcdCluster with its ControlPlane, even if the ControlPlane's spec is wrong: etcd members still need care.
pub async fn resume_etcd(
    object: &ControlPlane,
    cluster: &mut Option<EtcdCluster>,
    context: &Context,
) -> Result<(), Error> {
    if let Some(resumed) = resumed(object, cluster.as_ref()) {
        let api: Api<EtcdCluster> = context.api(object);
        let stored = api
            .replace(&resumed.name_any(), &PostParams::default(), &resumed)
            .await;
        *cluster = Some(stored.map_err(Error::api("resuming the EtcdCluster"))?);
    }
    Ok(())
}

/// Tells the ControlPlane's own EtcdCluster which minor release comes next, so that it takes a backup first.
pub async fn announce_upgrade(
    object: &ControlPlane,
    cluster: &mut Option<EtcdCluster>,
    context: &Context,
) -> Result<(), Error> {
    let (key, release) = (
        seedbed_core::objects::names::ANNOTATION_UPGRADING_TO,
        upgrade_of_control_plane(object),
    );
    let own = cluster
        .as_mut()
        .filter(|etcd| owner::is_controlled_by(&etcd.metadata, object));
    if let Some(etcd) = own.filter(|etcd| etcd.annotations().get(key) != release.as_ref()) {
        etcd.annotations_mut().remove(key);
        etcd.annotations_mut()
            .extend(release.map(|release| (key.to_owned(), release)));
        let api: Api<EtcdCluster> = context.api(object);
        let stored = api
            .replace(&etcd.name_any(), &PostParams::default(), etcd)
            .await;
        *etcd = stored.map_err(Error::api("announcing an upgrade to the EtcdCluster"))?;
    }
    Ok(())
}

/// Pauses the EtcdCluster with its ControlPlane. Apart from the status, a pause writes nothing else.
pub async fn pause_etcd(object: &ControlPlane, context: &Context) -> Result<(), Error> {
    let Some(mut cluster) = etcd_cluster(object, context).await? else {
        return Ok(());
    };
    if cluster.spec.paused == Some(true) || !owner::is_controlled_by(&cluster.metadata, object) {
        return Ok(());
    }
    cluster.spec.paused = Some(true);
    let api: Api<EtcdCluster> = context.api(object);
    let paused = api
        .replace(&cluster.name_any(), &PostParams::default(), &cluster)
        .await;
    paused
        .map(drop)
        .map_err(Error::api("pausing the EtcdCluster"))
}

/// Clears the Secrets of released machines. Reads the ledger again before that: a machine may have got an etcd member while its
/// Node was being deleted.
pub async fn release(
    object: &ControlPlane,
    machines: &[NodeName],
    context: &Context,
) -> Result<(), Error> {
    if machines.is_empty() {
        return Ok(());
    }
    // An EtcdCluster that `clusterRef` names has its members on other machines.
    let cluster = etcd_cluster(object, context).await?;
    let cluster = cluster.filter(|found| owner::is_controlled_by(&found.metadata, object));
    let is_member = |machine: &NodeName| {
        let cluster = cluster.as_ref();
        cluster.is_some_and(|cluster| release::has_member(cluster, machine))
    };
    let gone = machines.iter().filter(|machine| !is_member(machine));
    for machine in gone {
        let note = format!("machine {machine} has no etcd member and no Node any more");
        release_machine(object, machine, note, context).await?;
    }
    Ok(())
}

/// The marks on machine-config Secrets, by machine. They come from the watch; `None` until it has listed all Secrets. While a
/// machine is being changed, they are read live: a request that the watch has not delivered yet would look withdrawn.
pub async fn marks(
    object: &ControlPlane,
    context: &Context,
) -> Result<Option<BTreeMap<String, Mark>>, Error> {
    let uid = object.uid().unwrap_or_default();
    let status = object.status.as_ref();
    let changing = status.and_then(|status| status.rollout.as_ref()?.machine.as_ref());
    if changing.is_none() {
        let seen = &context.secret_indexes.control_planes;
        let seen = seen.marks(&object.namespace().unwrap_or_default(), &uid);
        return Ok(seen);
    }
    let configs = names::machine_config_selector(&object.name_any());
    let marks = owned_secrets::marks(object, &configs, &uid, context).await?;
    Ok(Some(marks))
}
