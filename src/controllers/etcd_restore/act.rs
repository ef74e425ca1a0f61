//! Takes the steps of a restore. Each may be repeated.

use futures::future::try_join_all;
use kube::api::PostParams;
use kube::{Api, ResourceExt};

use super::observe::Observed;
use super::plan::{new_ids, token};
use super::status::Progress;
use super::{IDLE, WAITING, source, steps};
use crate::controllers::FIELD_MANAGER;
use crate::controllers::error::{Error, Stop};
use crate::controllers::etcd_cluster::plan::restored::refounded;
use crate::controllers::etcd_cluster::probe::endpoint;
use crate::controllers::write_status::{Fence, write_status};
use crate::crd::{EtcdCluster, RestoreMachine, RestorePlan};
use crate::domain::{Keyspace, peer_url};
use crate::machine::restore::{ROUTE, RestoreOrder, RestoreTask, Staging};
use crate::manifests::ArgOwner;
use crate::objects::{ledger, names};

type Done = Result<(), Stop<String>>;

/// Asks the agent of a machine for a task, on the member that it has just reported.
pub async fn order(observed: &Observed<'_>, machine: &str, task: RestoreTask) -> Done {
    let seen = observed.machines.iter().find(|seen| seen.name == machine);
    let member = seen.and_then(|seen| seen.report.as_ref().ok()?.member.clone());
    let (Some(seen), Some(member)) = (seen, member) else {
        return Err(Error::Bug(format!("{machine} has reported no member")).into());
    };
    let order = RestoreOrder {
        restore: observed.restore.uid().unwrap_or_default(),
        member,
        task,
    };
    let body = serde_json::to_vec(&order).map_err(|error| Error::Bug(error.to_string()))?;
    let answer = observed
        .call(&seen.address, http::Request::post(ROUTE).body(body))
        .await;
    answer
        .map(drop)
        .map_err(|why| Stop::At(format!("{machine}: {why}")))
}

pub async fn stop(observed: &Observed<'_>, machines: &[String]) -> Done {
    let orders = machines
        .iter()
        .map(|machine| order(observed, machine, RestoreTask::Stop));
    try_join_all(orders).await.map(drop)
}

/// Stops lost machines that come back with their old data, before two of them can form a quorum.
pub async fn stop_returned(observed: &Observed<'_>, plan: &RestorePlan) -> Progress {
    for (seen, report) in steps::unstopped(plan, &observed.machines) {
        if !report.is_busy && order(observed, &seen.name, RestoreTask::Stop).await.is_ok() {
            tracing::info!(
                machine = seen.name,
                "stopping a member of the cluster that was replaced"
            );
        }
    }
    Progress::Watching(if observed.machines.is_empty() {
        IDLE
    } else {
        WAITING
    })
}

/// Sets or removes the annotation with which the EtcdCluster leaves its members alone.
pub async fn hold(observed: &Observed<'_>, holds: bool) -> Done {
    let mut cluster = observed.cluster.clone();
    let (annotations, key) = (cluster.annotations_mut(), names::ANNOTATION_RESTORING);
    annotations.remove(key);
    annotations.extend(holds.then(|| (key.to_owned(), observed.restore.name_any())));
    if !holds && observed.cluster.spec.backup.is_some() {
        // Earlier backups have the ledger of the old cluster.
        let request = observed.restore.uid().unwrap_or_default();
        annotations.insert(names::ANNOTATION_BACKUP_REQUESTED.to_owned(), request);
    }
    // It would let members of the old cluster take the ledger back.
    annotations.remove(names::ANNOTATION_ACCEPT_CLUSTER);
    let api: Api<EtcdCluster> = observed.context.api(&cluster);
    let parameters = PostParams {
        field_manager: Some(FIELD_MANAGER.to_owned()),
        ..PostParams::default()
    };
    let written = api
        .replace(&cluster.name_any(), &parameters, &cluster)
        .await;
    Ok(written
        .map(drop)
        .map_err(Error::api("annotating the EtcdCluster"))?)
}

pub async fn stage(observed: &Observed<'_>, plan: &RestorePlan, founder: &RestoreMachine) -> Done {
    let backup = observed.restore.spec.source.backup.as_ref();
    if let Some(backup) = backup {
        source::send(observed, backup, &plan.source, founder).await?;
    }
    let status = observed.cluster.status.as_ref();
    let seen = status.and_then(|status| status.revision.max(status.lost_revision));
    let staging = Staging {
        is_sent: backup.is_some(),
        peer_url: peer_url(&founder.address),
        token: token(observed.restore),
        seen_revision: seen.unwrap_or_default(),
    };
    order(observed, &founder.name, RestoreTask::Stage(staging)).await
}

/// Writes the new cluster into the status of the EtcdCluster, whose controller copies it into the ledger ConfigMap.
pub async fn record(observed: &Observed<'_>, plan: &RestorePlan, founder: &RestoreMachine) -> Done {
    let (cluster, context) = (&observed.cluster, observed.context);
    let ids = new_ids(&token(observed.restore), &founder.address);
    let why = format!("EtcdRestore {} is approved", observed.restore.name_any());
    let status = refounded(cluster, plan, founder, ids, why, context.clock.now());
    write_status(
        cluster,
        None,
        &(status, Vec::new()),
        Fence::ResourceVersion,
        context,
    )
    .await?;
    Ok(())
}

/// Disarms the alarms of old members, which came with the data. After a backup, also deletes all bootstrap tokens, because any of
/// them may have been revoked since. NodePools create those again that they need.
pub async fn finish(observed: &Observed<'_>, founder: &RestoreMachine) -> Done {
    let etcd = observed.context.connect(&observed.cluster).await?;
    let member = endpoint(&peer_url(&founder.address));
    let failed = |error: crate::etcd::EtcdError| Stop::At(error.to_string());
    etcd.disarm_all(&member).await.map_err(failed)?;
    let Some(backup) = &observed.restore.spec.source.backup else {
        return Ok(());
    };
    for prefix in prefixes(observed) {
        let tokens = format!(
            "{}/secrets/kube-system/bootstrap-token-",
            prefix.trim_end_matches('/')
        );
        etcd.delete_prefix(&member, &tokens).await.map_err(failed)?;
    }
    Ok(source::forget_identity(observed, backup).await?)
}

/// `--etcd-prefix` of every control plane that uses the cluster.
fn prefixes(observed: &Observed<'_>) -> Vec<String> {
    let api_server = observed
        .control_plane
        .as_ref()
        .and_then(|of| of.spec.api_server.as_ref());
    let arguments = api_server
        .into_iter()
        .flat_map(|of| of.extra_args.iter().flatten());
    let own =
        arguments.filter(|argument| ArgOwner::ApiServer.flag_name(&argument.name) == "etcd-prefix");
    let own = own.map(|argument| format!("/{}", argument.value.trim_start_matches('/')));
    let shared = ledger::founded(Some(&observed.cluster))
        .into_iter()
        .flat_map(|of| &of.keyspaces);
    let shared = shared.map(|keyspace| keyspace.prefix.clone());
    own.chain(shared)
        .chain([Keyspace::without_prefix().prefix])
        .collect()
}
