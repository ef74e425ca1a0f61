//! Asks for the restart of an only server, which the operator leaves to a person because the API is away meanwhile.

use std::time::Duration;

use kube::api::{Patch, PatchParams};
use kube::{Api, ResourceExt};
use seedbed_core::crd::{ControlPlane, RolloutApproval, RolloutPhase};
use seedbed_core::objects::names::ANNOTATION_APPROVE;
use seedbed_core::rollout::{ONLY_MACHINE, question_in};
use serde_json::json;
use tokio::time::sleep;

use crate::ops::Result;
use crate::ops::cluster::Cluster;
use crate::ops::site::Site;

const PAUSE: Duration = Duration::from_secs(1);

/// Approves such plans while `work` runs. An upgrade has several, and the user is asked once.
pub(super) async fn approving(
    site: &Site,
    cluster: &Cluster<'_>,
    has_agreed: bool,
    work: impl Future<Output = Result<()>>,
) -> Result<()> {
    let approve = async {
        let mut has_agreed = has_agreed;
        loop {
            sleep(PAUSE).await;
            let Ok(client) = cluster.ready().await else {
                continue;
            };
            let api = Api::<ControlPlane>::namespaced(client, site.namespace());
            let Some((question, hash)) = api
                .get(site.name())
                .await
                .ok()
                .as_ref()
                .and_then(open_question)
            else {
                continue;
            };
            site.context.say(site.name(), &question);
            let asked = site.context.confirm(
                &format!("Restart the only server of {} now?", site.name()),
                has_agreed,
            );
            asked.map_err(|_| "the manifest is applied, and the restart waits for approval; run this again and answer y, or add --yes")?;
            has_agreed = true;
            let approval =
                Patch::Merge(json!({"metadata": {"annotations": {ANNOTATION_APPROVE: hash}}}));
            // After a failure, the question is still open.
            let _ = api
                .patch_metadata(site.name(), &PatchParams::default(), &approval)
                .await;
        }
    };
    match site.object().spec.replicas {
        1 => tokio::select! {
            done = Box::pin(work) => done,
            declined = approve => declined,
        },
        _ => Box::pin(work).await,
    }
}

/// The question and the hash of a plan that waits for it. `approval: Manual` may be there for somebody else to answer.
fn open_question(object: &ControlPlane) -> Option<(String, String)> {
    let approval = object
        .spec
        .rollout
        .as_ref()
        .and_then(|rollout| rollout.approval);
    let status = object
        .status
        .as_ref()
        .filter(|status| status.observed_generation == object.metadata.generation)?;
    let rollout = status
        .rollout
        .as_ref()
        .filter(|rollout| rollout.phase == RolloutPhase::AwaitingApproval)?;
    let (question, plan) = (
        question_in(rollout.message.as_ref()?),
        rollout.plan.as_ref()?,
    );
    let is_open = question.contains(ONLY_MACHINE)
        && approval != Some(RolloutApproval::Manual)
        && object.annotations().get(ANNOTATION_APPROVE) != Some(&plan.hash);
    is_open.then(|| (question.to_owned(), plan.hash.clone()))
}
