//! `EtcdRestore`: founds an etcd cluster anew on one machine, from a surviving member or from a backup. The other machines then
//! join it as learners, like any machine whose member was removed.
//!
//! `plan` proposes what a person approves, `steps` says what is next after that, and `recovery` when the cluster is back. They are
//! pure. Each step is derived from what the seed and the agents have stored, so that any of them may die at any point.
//! `seedbed restore -f` shares the first two.

mod act;
mod kubelets;
mod later_member;
mod loss;
mod observe;
#[doc(hidden)]
pub mod plan;
mod propose;
mod recover;
mod recovery;
mod source;
#[doc(hidden)]
pub mod status;
#[doc(hidden)]
pub mod steps;

use std::sync::Arc;
use std::time::Duration;

use kube::ResourceExt;
use seedbed_clients::agent::orders::{self, OrderError};
use seedbed_core::crd::{EtcdRestore, RestorePlan};
use seedbed_core::machine::restore::RestoreTask;

use self::observe::Observed;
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
/// Requeue time while agents that have to restart their kubelets do not answer.
const KUBELETS_PENDING: Duration = Duration::from_secs(30);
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
            (phase, Some(plan)) if phase.has_replaced() => {
                Ok(recover::follow(&observed, plan).await?)
            }
            (phase, Some(plan)) if phase.is_under_way() => go_on(&observed, plan).await,
            (_, plan) => propose::propose(&observed, plan).await,
        }
    };
    let progress = match permit.while_waiting(Box::pin(work)).await {
        Ok(progress) => progress,
        Err(Stop::At(why)) => Progress::Held(why, WAITING),
        Err(Stop::Failed(error)) => return Err(error),
    };
    status::write(&restore, progress, context).await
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
        Step::Finish => match act::finish(observed, plan, facts.founder).await {
            Ok(()) => return Ok(Progress::Replaced),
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
