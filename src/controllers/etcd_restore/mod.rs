//! `EtcdRestore`: founds an etcd cluster anew on one machine, from a surviving member or from a backup. The other machines then
//! join it as learners, like any machine whose member was removed.
//!
//! `plan` proposes what a person approves, and `steps` says what is next after that. Both are pure. Each step is derived from
//! what the seed and the agents have stored, so that any of them may die at any point. `seedbed restore -f` shares both.

mod act;
mod observe;
#[doc(hidden)]
pub mod plan;
mod source;
#[doc(hidden)]
pub mod status;
#[doc(hidden)]
pub mod steps;

use std::sync::Arc;
use std::time::Duration;

use kube::ResourceExt;
use seedbed_clients::agent::orders::{self, OrderError};
use seedbed_core::conditions::serves_unseen;
use seedbed_core::crd::{EtcdRestore, RestorePhase, RestorePlan};
use seedbed_core::machine::restore::RestoreTask;
use seedbed_core::objects::names;

use self::observe::Observed;
use self::plan::{Proposal, Source};
use self::status::Progress;
use self::steps::Step;
use super::error::{Error, Stop};
use super::etcd_cluster::memory::Context;
use super::fair_limit::Permit;

/// Deadline of one reconcile, which may send a whole snapshot.
pub const DEADLINE: Duration = Duration::from_hours(2);

/// Requeue time while agents work.
const WORKING: Duration = Duration::from_secs(1);
/// Requeue time while a person or a machine is awaited.
const WAITING: Duration = Duration::from_secs(3);
/// Requeue time after a step has failed, which may have read a whole backup.
const FAILED: Duration = Duration::from_secs(15);
/// Requeue time when nothing is left to do.
const IDLE: Duration = Duration::from_hours(24);

/// Reconciles one EtcdRestore. Returns when to do so again.
pub async fn reconcile(
    watched: Arc<EtcdRestore>,
    permit: &mut Permit,
    context: &Context<'_>,
) -> Result<Duration, Error> {
    // The phase decides what may stop, so it never comes from a cache.
    let restore = observe::object(&watched, context).await?;
    let work = async {
        let observed = observe::observe(&restore, context).await?;
        let plan = restore.status.as_ref().and_then(|said| said.plan.as_ref());
        match (restore.phase(), plan) {
            (RestorePhase::Completed, Some(plan)) => Ok(act::stop_returned(&observed, plan).await),
            (phase, Some(plan)) if phase.is_under_way() => go_on(&observed, plan).await,
            (_, plan) => propose(&observed, plan).await,
        }
    };
    let progress = match permit.while_waiting(Box::pin(work)).await {
        Ok(progress) => progress,
        Err(Stop::At(why)) => Progress::Held(why, WAITING),
        Err(Stop::Failed(error)) => return Err(error),
    };
    status::write(&restore, progress, context).await
}

/// Makes the plan anew from what answers now, and notes an approval of exactly that plan.
async fn propose(
    observed: &Observed<'_>,
    before: Option<&RestorePlan>,
) -> Result<Progress, Stop<String>> {
    let restore = observed.restore;
    if let Some(backup) = &restore.spec.source.backup {
        source::expire_identity(observed, backup).await?;
    }
    observe::check_turn(observed).await?;
    let status = observed
        .control_plane
        .as_ref()
        .and_then(|object| object.status.as_ref());
    if status.is_some_and(|status| serves_unseen(&status.conditions)) {
        return Err(Stop::At(plan::WOULD_SPLIT.to_owned()));
    }
    let source = match &restore.spec.source.backup {
        None => Source::Survivors,
        Some(backup) => match source::proven(observed, backup, before).await {
            Ok(source) => source,
            Err(Stop::At(why)) => return Ok(Progress::Held(why, FAILED)),
            Err(failed) => return Err(failed),
        },
    };
    let marks = observe::lost_marks(observed).await?;
    match plan::propose(
        restore,
        &observed.cluster,
        &observed.machines,
        &marks,
        source,
    ) {
        Proposal::Blocked(why) => Err(Stop::At(why)),
        Proposal::Inspect { due, failure } => {
            for machine in due {
                // An agent that has not taken the order gets it again.
                let _ = orders::order(observed, &machine, RestoreTask::Inspect).await;
            }
            Ok(failure.map_or(Progress::Inspecting, |why| Progress::Held(why, FAILED)))
        }
        Proposal::Plan(plan) => {
            let approval = restore.annotations().get(names::ANNOTATION_APPROVE);
            Ok(match approval == Some(&plan.hash) {
                true => Progress::Approved(*plan),
                false => Progress::Proposed(*plan),
            })
        }
    }
}

fn not_taken(error: OrderError) -> Stop<String> {
    Stop::At(error.to_string())
}

/// Takes the next step of an approved plan.
async fn go_on(observed: &Observed<'_>, plan: &RestorePlan) -> Result<Progress, Stop<String>> {
    let facts = observe::facts(observed, plan).await?;
    let step = steps::next(&facts);
    let (said, failure) = (step.words(&facts), facts.failure(&step));
    let (restore, context) = (observed.restore, observed.context);
    if context
        .memory
        .driver
        .logged
        .is_new(format!("{step:?}"), context.clock.monotonic())
    {
        tracing::info!(
            namespace = restore.namespace(),
            name = restore.name_any(),
            ?step,
            "chose the next step of a restore"
        );
    }
    let done = match &step {
        Step::Held(why) => return Err(Stop::At(why.clone())),
        Step::Wait(_) => Ok(()),
        Step::Hold => act::hold(observed, true).await,
        Step::Release => act::hold(observed, false).await,
        Step::Stage => act::stage(observed, plan, facts.founder).await,
        Step::BackUp => return Ok(Progress::Prepared(source::back_up(observed).await)),
        Step::Stop(machines) => orders::stop(observed, machines).await.map_err(not_taken),
        Step::Record => act::record(observed, plan, facts.founder).await,
        Step::Start => orders::order(observed, &facts.founder.name, RestoreTask::Start)
            .await
            .map_err(not_taken),
        Step::Finish => match act::finish(observed, facts.founder).await {
            Ok(()) => return Ok(Progress::Completed),
            failed => failed,
        },
    };
    match (done, failure) {
        (Err(Stop::Failed(error)), _) => Err(error.into()),
        (Err(Stop::At(why)), _) if step == Step::Stage => Ok(Progress::Held(why, FAILED)),
        (Err(Stop::At(why)), _) => Ok(Progress::Working(format!("{said}: {why}"))),
        (Ok(()), Some(why)) => Ok(Progress::Held(why, FAILED)),
        (Ok(()), None) => Ok(Progress::Working(said)),
    }
}
