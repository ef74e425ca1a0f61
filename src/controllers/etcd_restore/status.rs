//! The status of a restore: its phase, its plan, and what is left for people.

use std::time::Duration;

use jiff::Timestamp;
use kube::ResourceExt;
use seedbed_clients::kube_ext::events::EventSpec;
use seedbed_core::conditions::{Conditions, READY, RECONCILING, Reason, STALLED};
use seedbed_core::crd::{
    EtcdRestore, EtcdRestoreStatus, RestorePhase, RestorePlan, RestoreRecovery, RestoreRole,
};
use seedbed_core::objects::names::ANNOTATION_APPROVE;

use super::{FAILED, WAITING, WORKING, recovery};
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
    /// The new cluster answers.
    Replaced,
    Recovering {
        recovery: RestoreRecovery,
        awaited: String,
    },
    Completed {
        recovery: RestoreRecovery,
        to_do: Vec<String>,
        pause: Duration,
    },
    /// It has completed, and its status stays as it is.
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
        Progress::Held(_, pause) | Progress::Completed { pause, .. } => pause,
        Progress::Proposed(_) | Progress::Recovering { .. } => WAITING,
        Progress::Approved(_) | Progress::Prepared(_) => Duration::ZERO,
        Progress::Inspecting | Progress::Working(_) | Progress::Replaced => WORKING,
    };
    let said = status(restore, progress, context.clock.now());
    // An approval that was withdrawn meanwhile must not count.
    let fence = if restore.phase().has_begun() {
        Fence::Uid
    } else {
        Fence::ResourceVersion
    };
    write_status(restore, restore.status.as_ref(), &said, fence, context).await?;
    Ok(pause)
}

/// The status of the EtcdRestore that `seedbed restore -f` leaves behind, so that the operator stops old members that come back.
pub fn of_finished_rescue(
    restore: &EtcdRestore,
    plan: &RestorePlan,
    now: Timestamp,
) -> EtcdRestoreStatus {
    let rows = plan.machines.iter();
    let off = rows.filter(|row| row.role == RestoreRole::Off);
    let off = Vec::from_iter(off.map(|row| row.name.as_str()));
    EtcdRestoreStatus {
        plan: Some(plan.clone()),
        to_do: recovery::to_do(&off, &RestoreRecovery::default()),
        ..status(restore, Progress::Watching(Duration::ZERO), now).0
    }
}

/// The new status, and events about what has changed.
fn status(
    restore: &EtcdRestore,
    progress: Progress,
    now: Timestamp,
) -> (EtcdRestoreStatus, Vec<EventSpec>) {
    let mut status = restore.status.clone().unwrap_or_default();
    let mut conditions = Conditions::unknown(&[READY, RECONCILING, STALLED]);
    conditions.set(RECONCILING, false, Reason::Idle, "");
    conditions.set(STALLED, false, Reason::NotStalled, "");
    match advance(restore, &mut status, progress, now) {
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
    now: Timestamp,
) -> Option<(Reason, String)> {
    let phase = restore.phase();
    let working = |text: &str| Some((Reason::Restoring, text.to_owned()));
    let (phase, said) = match progress {
        Progress::Inspecting => (
            RestorePhase::Planning,
            working("checking the data of the survivors"),
        ),
        Progress::Proposed(plan) => {
            let (namespace, name) = (restore.namespace().unwrap_or_default(), restore.name_any());
            let command = format!(
                "read status.plan, then approve it, which takes the API down: kubectl -n {namespace} annotate \
                 etcdrestores.seedbed.dev {name} {ANNOTATION_APPROVE}={} --overwrite",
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
        Progress::Held(why, _) if phase.has_begun() => (phase, Some((Reason::RestoreHeld, why))),
        Progress::Held(why, _) => (RestorePhase::Blocked, Some((Reason::RestoreHeld, why))),
        Progress::Replaced => {
            let notes = std::mem::take(&mut status.to_do);
            let plan = status.plan.as_ref();
            status.recovery = plan.map(|plan| recovery::begin(plan, notes, now));
            (RestorePhase::Recovering, working("the new cluster runs"))
        }
        Progress::Recovering { recovery, awaited } => {
            status.recovery = Some(recovery);
            (phase, working(&format!("waiting for {awaited}")))
        }
        Progress::Completed {
            recovery, to_do, ..
        } => {
            status.recovery = Some(recovery);
            status.to_do = to_do;
            (RestorePhase::Completed, None)
        }
        Progress::Watching(_) => (RestorePhase::Completed, None),
    };
    status.phase = Some(phase);
    said
}
