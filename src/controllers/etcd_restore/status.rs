//! The status of a restore: its phase, its plan, and what is left for people.

use std::time::Duration;

use jiff::Timestamp;
use kube::ResourceExt;
use seedbed_clients::kube_ext::events::EventSpec;
use seedbed_core::conditions::{Conditions, READY, RECONCILING, Reason, STALLED};
use seedbed_core::crd::{EtcdRestore, EtcdRestoreStatus, RestorePhase, RestorePlan, RestoreRole};
use seedbed_core::objects::names::ANNOTATION_APPROVE;

use super::{FAILED, WAITING, WORKING};
use crate::context::Context;
use crate::error::Error;
use crate::write_status::{Fence, write_status};

/// The outcome of one reconcile.
pub enum Progress {
    Inspecting,
    Proposed(RestorePlan),
    Approved(RestorePlan),
    /// What happens now.
    Working(String),
    /// Old members may stop. Has what a person should know about their backup.
    Prepared(Option<String>),
    /// What a person has to do, and when to look again.
    Held(String, Duration),
    Completed,
    /// It has completed earlier.
    Watching(Duration),
}

/// Writes the status. Returns when to reconcile again.
pub async fn write(
    restore: &EtcdRestore,
    progress: Progress,
    context: &Context,
) -> Result<Duration, Error> {
    let pause = match progress {
        Progress::Watching(pause) => return Ok(pause),
        // Its cluster may be gone by now, which is no fault of the restore.
        Progress::Held(..) if restore.phase() == RestorePhase::Completed => return Ok(FAILED),
        Progress::Held(_, pause) => pause,
        Progress::Proposed(_) => WAITING,
        Progress::Approved(_) | Progress::Prepared(_) => Duration::ZERO,
        Progress::Inspecting | Progress::Working(_) | Progress::Completed => WORKING,
    };
    let said = status(restore, progress, context.clock.now());
    // An approval that was withdrawn meanwhile must not count.
    let fence = if restore.phase().is_under_way() {
        Fence::Uid
    } else {
        Fence::ResourceVersion
    };
    write_status(restore, restore.status.as_ref(), &said, fence, context).await?;
    Ok(pause)
}

/// The new status, and events about what has changed.
pub fn status(
    restore: &EtcdRestore,
    progress: Progress,
    now: Timestamp,
) -> (EtcdRestoreStatus, Vec<EventSpec>) {
    let mut status = restore.status.clone().unwrap_or_default();
    let mut conditions = Conditions::unknown(&[READY, RECONCILING, STALLED]);
    conditions.set(RECONCILING, false, Reason::Idle, "");
    conditions.set(STALLED, false, Reason::NotStalled, "");
    match advance(restore, &mut status, progress) {
        Some((Reason::Restoring, text)) => {
            conditions.set(RECONCILING, true, Reason::Restoring, text)
        }
        Some((reason, text)) => conditions.set(STALLED, true, reason, text),
        None => {}
    }
    conditions.set_ready(&[]);
    let events = conditions.events(&status.conditions);
    status.observed_generation = restore.metadata.generation;
    status.conditions = conditions.merged(&status.conditions, status.observed_generation, now);
    (status, events)
}

/// Sets phase, plan and notes. Returns why the restore is not ready.
fn advance(
    restore: &EtcdRestore,
    status: &mut EtcdRestoreStatus,
    progress: Progress,
) -> Option<(Reason, String)> {
    let (phase, working) = (restore.phase(), |text: &str| {
        Some((Reason::Restoring, text.to_owned()))
    });
    let (phase, said) = match progress {
        Progress::Inspecting => (
            RestorePhase::Planning,
            working("checking the data of the survivors"),
        ),
        Progress::Proposed(plan) => {
            let (namespace, name) = (restore.namespace().unwrap_or_default(), restore.name_any());
            let command = format!(
                "read status.plan, then approve it: kubectl -n {namespace} annotate etcdrestores.seedbed.dev {name} \
                 {ANNOTATION_APPROVE}={} --overwrite",
                plan.hash
            );
            status.plan = Some(plan);
            (
                RestorePhase::AwaitingApproval,
                Some((Reason::AwaitingApproval, command)),
            )
        }
        Progress::Approved(plan) => {
            status.plan = Some(plan);
            (RestorePhase::Preparing, working("preparing the data"))
        }
        Progress::Working(text) => (phase, working(&text)),
        Progress::Prepared(note) => {
            status.to_do.extend(note);
            (RestorePhase::Replacing, working("stopping the old cluster"))
        }
        Progress::Held(why, _) if phase.is_under_way() => (phase, Some((Reason::RestoreHeld, why))),
        Progress::Held(why, _) => (RestorePhase::Blocked, Some((Reason::RestoreHeld, why))),
        Progress::Completed | Progress::Watching(_) => {
            status.to_do.extend(status.plan.iter().flat_map(to_do));
            (RestorePhase::Completed, None)
        }
    };
    status.phase = Some(phase);
    said
}

fn to_do(plan: &RestorePlan) -> Vec<String> {
    let off = plan
        .machines
        .iter()
        .filter(|machine| machine.role == RestoreRole::Off);
    let off: Vec<&str> = off.map(|machine| machine.name.as_str()).collect();
    let lost = (!off.is_empty()).then(|| {
        format!(
            "Reinstall or replace {}, or turn them on again one at a time. Keep this EtcdRestore until then: it stops old \
             members that come back.",
            off.join(", ")
        )
    });
    let after_backup = [
        "Restart the kubelet on every worker. It may run pods that the cluster no longer knows, or have lost its Node.",
        "Check volumes, load balancers and credentials that were created, deleted or revoked after the backup.",
        "Create bootstrap tokens of your own again. Seedbed has deleted all, and creates those of NodePools.",
    ];
    let after_backup = after_backup.iter().filter(|_| plan.source_time.is_some());
    let aside = "Once you are sure of the result, delete the old data: member.* in etcd's data directory on each machine.";
    lost.into_iter()
        .chain(after_backup.chain([&aside]).map(|text| (*text).to_owned()))
        .collect()
}
