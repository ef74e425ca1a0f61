//! Takes the steps of a restore. Each may be repeated.

use kube::api::PostParams;
use kube::{Api, ResourceExt};
use seedbed_clients::agent::orders::{Agents, order, prefixes, tidy};
use seedbed_core::crd::{EtcdCluster, RestoreMachine, RestorePlan};
use seedbed_core::domain::peer_url;
use seedbed_core::machine::restore::{RestoreTask, Staging};
use seedbed_core::objects::names;

use super::observe::Observed;
use super::plan::{new_ids, token};
use super::recovery::may_delete_old_data;
use super::{not_taken, source, steps};
use crate::FIELD_MANAGER;
use crate::error::{Error, Stop};
use crate::etcd_cluster::plan::restored::refounded;
use crate::etcd_cluster::probe::endpoint;
use crate::write_status::{Fence, write_status};

type Done = Result<(), Stop<String>>;

/// Stops lost machines that come back with their old data, before two of them can form a quorum.
pub async fn stop_returned(observed: &Observed<'_>, plan: &RestorePlan) {
    for (seen, report) in steps::unstopped(plan, &observed.machines) {
        if !report.is_busy && order(observed, &seen.name, RestoreTask::Stop).await.is_ok() {
            tracing::info!(
                machine = seen.name,
                "stopping a member of the cluster that was replaced"
            );
        }
    }
}

/// Has the machines that have joined the new cluster delete their old data, if a person has asked for that. Returns those that
/// have done so.
pub async fn delete_old_data<'a>(observed: &'a Observed<'_>) -> Vec<&'a str> {
    let mut done = Vec::new();
    // An order would make an agent forget what it has done for a later restore.
    let annotations = observed.cluster.annotations();
    if annotations.contains_key(names::ANNOTATION_RESTORING) {
        return done;
    }
    for seen in &observed.machines {
        let is_due = seen.has_started && may_delete_old_data(observed.restore, &seen.name);
        match seen.own().filter(|_| is_due) {
            Some(report) if report.is_discarded => done.push(seen.name.as_str()),
            Some(report) if !report.is_busy => {
                let ordered = order(observed, &seen.name, RestoreTask::Discard).await;
                let failure = ordered.err().map(|error| error.to_string());
                if let Some(why) = failure.as_ref().or(report.failed.as_ref()) {
                    tracing::warn!(machine = seen.name, why, "the old data is not deleted yet");
                }
            }
            _ => {}
        }
    }
    done
}

/// Sets or removes the annotation with which the EtcdCluster leaves its members alone.
pub async fn hold(observed: &Observed<'_>, holds: bool) -> Done {
    let mut cluster = observed.cluster.clone();
    let (annotations, key) = (cluster.annotations_mut(), names::ANNOTATION_RESTORING);
    annotations.remove(key);
    annotations.extend(holds.then(|| (key.to_owned(), observed.restore.name_any())));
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
    if let Some(backup) = plan.backup() {
        source::send(observed, backup, founder).await?;
    }
    let status = observed.cluster.status.as_ref();
    let seen = status.and_then(|status| status.revision.max(status.lost_revision));
    let staging = Staging {
        is_sent: plan.backup().is_some(),
        peer_url: peer_url(&founder.address),
        token: token(&observed.uid()),
        seen_revision: seen.unwrap_or_default(),
    };
    order(observed, &founder.name, RestoreTask::Stage(staging))
        .await
        .map_err(not_taken)
}

/// Writes the new cluster into the status of the EtcdCluster, whose controller copies it into the ledger ConfigMap.
pub async fn record(observed: &Observed<'_>, plan: &RestorePlan, founder: &RestoreMachine) -> Done {
    let (cluster, context) = (&observed.cluster, observed.context);
    let ids = new_ids(&token(&observed.uid()), &founder.address);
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

/// Removes what must not come back with old data.
pub async fn finish(observed: &Observed<'_>, plan: &RestorePlan, founder: &RestoreMachine) -> Done {
    let etcd = observed.context.connect(&observed.cluster).await?;
    let prefixes = plan
        .backup()
        .map(|_| prefixes(Some(&observed.cluster), observed.control_plane.as_ref()));
    let tidied = tidy(&*etcd, &endpoint(&peer_url(&founder.address)), prefixes).await;
    tidied.map_err(|error| Stop::At(error.to_string()))
}
