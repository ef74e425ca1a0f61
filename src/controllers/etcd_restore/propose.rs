//! Makes the plan of a restore from what answers now, and notes an approval of exactly that plan.

use std::collections::BTreeSet;

use kube::ResourceExt;
use seedbed_clients::agent::orders::{self, Agents};
use seedbed_core::conditions::{QUORUM_HEALTHY, is_true, serves_unseen};
use seedbed_core::crd::RestorePlan;
use seedbed_core::machine::restore::RestoreTask;
use seedbed_core::objects::{ledger, names};

use super::observe::{self, Observed};
use super::plan::{self, NewestBackup, Proposal, Situation, Source};
use super::status::Progress;
use super::{FAILED, source};
use crate::error::Stop;

/// `before` is the plan in the status.
pub async fn propose(
    observed: &Observed<'_>,
    before: Option<&RestorePlan>,
) -> Result<Progress, Stop<String>> {
    source::expire_identity(observed).await?;
    observe::check_turn(observed).await?;
    let owner = observed.control_plane.as_ref();
    let status = owner.and_then(|object| object.status.as_ref());
    if status.is_some_and(|status| serves_unseen(&status.conditions)) {
        return Err(Stop::At(plan::WOULD_SPLIT.to_owned()));
    }
    let lost = observe::lost_machines(observed).await?;
    let proposal = match Box::pin(proven_proposal(observed, &lost, before)).await {
        // A whole backup may have been read for it.
        Err(Stop::At(why)) => return Ok(Progress::Held(why, FAILED)),
        other => other?,
    };
    match proposal {
        Proposal::Blocked(why) => Err(Stop::At(why)),
        Proposal::Inspect { due, failure } => {
            for machine in due {
                // An agent that has not taken the order gets it again.
                let _ = orders::order(observed, &machine, RestoreTask::Inspect).await;
            }
            Ok(failure.map_or(Progress::Inspecting, |why| Progress::Held(why, FAILED)))
        }
        Proposal::Plan(plan) => {
            let annotations = observed.restore.annotations();
            if annotations.get(names::ANNOTATION_APPROVE) == Some(&plan.hash) {
                Ok(Progress::Approved(*plan))
            } else {
                Ok(Progress::Proposed(*plan))
            }
        }
    }
}

/// A proposal whose backup, if it has one, has been read to its end: now, or for the plan `before`.
async fn proven_proposal(
    observed: &Observed<'_>,
    lost: &BTreeSet<String>,
    before: Option<&RestorePlan>,
) -> Result<Proposal, Stop<String>> {
    let wanted = match &observed.restore.spec.source.backup {
        Some(backup) => Source::Backup(source::named(observed, &backup.name, before).await?),
        None => Source::Newest(source::newest(observed).await),
    };
    let proposal = proposal_for(observed, lost, &wanted);
    let chosen = match &proposal {
        Proposal::Plan(plan) => plan.backup(),
        _ => None,
    };
    let Some(name) = chosen.filter(|_| chosen != before.and_then(RestorePlan::backup)) else {
        return Ok(proposal);
    };
    match (source::verify(observed, name).await, wanted) {
        (Err(Stop::At(why)), Source::Newest(NewestBackup::Found(backup))) => {
            let without = Source::Newest(NewestBackup::Unusable { backup, why });
            Ok(proposal_for(observed, lost, &without))
        }
        (capsule, _) => {
            source::catch_up(observed, &capsule?).await?;
            source::check_release(observed, name).await?;
            Ok(proposal)
        }
    }
}

fn proposal_for(observed: &Observed<'_>, lost: &BTreeSet<String>, source: &Source) -> Proposal {
    let cluster = &observed.cluster;
    let status = cluster.status.as_ref();
    let has_quorum = status.is_some_and(|status| is_true(&status.conditions, QUORUM_HEALTHY));
    let voters = ledger::founded(Some(cluster)).map_or(0, |ledger| ledger::voters(ledger).count());
    let cluster_id = status.and_then(|status| status.cluster_id.as_deref());
    plan::propose(&Situation {
        uid: &observed.uid(),
        cluster_id: cluster_id.unwrap_or_default(),
        machines: &observed.machines,
        listed: &cluster.spec.machines,
        lost,
        voters_with_quorum: has_quorum.then_some(voters),
        seen_revision: status.and_then(|status| status.revision),
        source,
    })
}
