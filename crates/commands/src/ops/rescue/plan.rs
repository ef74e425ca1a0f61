//! Has the operator's planner propose a restore, with facts from the machines instead of a seed.

use std::collections::BTreeSet;

use futures::future::join_all;
use seedbed_clients::agent::orders::order;
use seedbed_clients::backup::LATEST;
use seedbed_core::crd::{RestoreMachine, RestorePlan, RestoreRole};
use seedbed_core::machine::restore::RestoreTask;
use seedbed_core::membership::member_name;
use seedbed_core::versions::etcd_minor;
use seedbed_operator::planners::restore::plan::{self, NewestBackup, Proposal, Seen, Situation};

use super::Rescue;
use super::agents::Tunnels;
use super::etcd::{Observed, unasked, unused_generation};
use super::journal::Approved;
use crate::ops::cluster::TIMEOUT;
use crate::ops::source::Source;
use crate::ops::wait::{Wait, Waiter};
use crate::ops::{Result, told};

/// What to ask a person: the restore of this `backup`, or else of the newest data. Survivors read their databases for it, and
/// nothing else changes.
pub(super) async fn plan(rescue: &Rescue<'_>, backup: Option<&str>) -> Result<Approved> {
    let Rescue { site, survey, .. } = rescue;
    let named = match backup {
        Some(backup) => Some(rescue.find_backup(backup).await?),
        None => None,
    };
    let mut observed = observe(rescue, named.as_ref()).await?;
    let (plan, source) = match named {
        Some(source) => {
            let wanted = plan::Source::Backup((&source.manifest).into());
            let plan = propose(rescue, &mut observed, &wanted).await?;
            check_release(rescue, &plan, &source)?;
            (plan, Some(source))
        }
        None => Box::pin(of_newest(rescue, &mut observed)).await?,
    };
    let source = source.map(|source| rescue.source.get_or_init(|| source));
    let live = observed.machines.iter().filter(|seen| seen.is_on);
    let live = join_all(live.map(|seen| observed.tunnels.revision(&seen.address))).await;
    let mut seen_revision = live.into_iter().flatten().max().unwrap_or(0);
    if let Some(Source { manifest, .. }) = source {
        // So that no two restores of one backup repeat a revision, even if nothing is left of the first.
        let since = survey.now.as_millisecond() - manifest.time().as_millisecond();
        seen_revision = seen_revision.max(plan.revision.saturating_add(since));
    }
    let founder = plan::founder(&plan)
        .ok_or_else(|| format!("the plan for {} has no founder", site.name()))?;
    Ok(Approved {
        directory: source.and_then(|source| source.directory.clone()),
        asked: rescue.request.backup.map(str::to_owned),
        manifest: None,
        is_withdrawable: true.into(),
        uid: observed.uid,
        member: first_member(&plan, founder),
        plan,
        seen_revision,
    })
}

async fn observe<'a>(rescue: &'a Rescue<'a>, backup: Option<&Source>) -> Result<Observed<'a>> {
    let Rescue { site, survey, .. } = rescue;
    let mut tunnels = Tunnels::new(site, &rescue.keys, survey)?;
    if let Some(backup) = backup.filter(|_| survey.members().is_empty()) {
        tunnels.add_former(backup.capsule.summary.addresses.values().cloned());
    }
    let still_on = tunnels.still_on().await;
    if !still_on.is_empty() {
        return Err(format!(
            "nothing was restored: the other machines still reach {}; turn that off, or let this computer reach it over SSH",
            still_on.join(", ")
        )
        .into());
    }
    Ok(Observed {
        machines: old_members(rescue, &tunnels),
        uid: format!("{:032x}", rand::random::<u128>()),
        tunnels,
    })
}

/// The plan for a survivor, or for the newest backup if that has more and can be restored.
async fn of_newest(
    rescue: &Rescue<'_>,
    observed: &mut Observed<'_>,
) -> Result<(RestorePlan, Option<Source>)> {
    let wanted = plan::Source::Newest(newest_backup(rescue).await);
    let plan = propose(rescue, observed, &wanted).await?;
    let (Some(_), plan::Source::Newest(NewestBackup::Found(backup))) = (plan.backup(), wanted)
    else {
        return Ok((plan, None));
    };
    let opened = rescue.find_backup(&backup.name).await;
    let checked = opened.and_then(|source| check_release(rescue, &plan, &source).map(|()| source));
    let why = match checked {
        Ok(source) => return Ok((plan, Some(source))),
        Err(error) => told(&*error),
    };
    let without = plan::Source::Newest(NewestBackup::Unusable { backup, why });
    Ok((propose(rescue, observed, &without).await?, None))
}

async fn newest_backup(rescue: &Rescue<'_>) -> NewestBackup {
    if rescue.site.object().spec.backups().is_none() {
        return NewestBackup::None;
    }
    match rescue.site.backups().await {
        Ok(store) => store.of(rescue.keys.owner()).find(LATEST).await.into(),
        Err(error) => NewestBackup::Unknown(told(&*error)),
    }
}

/// Asks the planner until it has a plan.
async fn propose(
    rescue: &Rescue<'_>,
    observed: &mut Observed<'_>,
    source: &plan::Source,
) -> Result<RestorePlan> {
    let Rescue { site, survey, .. } = rescue;
    let away = observed.tunnels.away.iter();
    let lost = BTreeSet::from_iter(away.map(|(name, _)| name.clone()));
    let cluster_id = survey.own_servers().find_map(|facts| facts.cluster_id);
    let cluster_id = cluster_id.map(|id| id.to_string()).unwrap_or_default();
    let attempt = async || {
        observed.ask_again().await;
        let proposal = plan::propose(&Situation {
            uid: &observed.uid,
            cluster_id: &cluster_id,
            machines: &observed.machines,
            listed: &site.object().spec.machines,
            lost: &lost,
            // The diagnosis has refused a cluster with a quorum, and its status is in the data.
            voters_with_quorum: None,
            seen_revision: None,
            source,
        });
        match proposal {
            Proposal::Plan(plan) => Ok(*plan),
            // Its agent may be starting.
            Proposal::Blocked(why) => Err(Wait::Blocked(why)),
            Proposal::Inspect {
                failure: Some(why), ..
            } => Err(Wait::Failed(why)),
            Proposal::Inspect { due, .. } => {
                for machine in due {
                    order(&*observed, &machine, RestoreTask::Inspect)
                        .await
                        .map_err(|error| Wait::Because(error.to_string()))?;
                }
                Err(Wait::For("the survivors to check their data".to_owned()))
            }
        }
    };
    let waiter = Waiter::new(&site.context, site.name(), TIMEOUT);
    Ok(waiter.until(attempt).await?)
}

/// A survivor keeps its name.
fn first_member(plan: &RestorePlan, founder: &RestoreMachine) -> String {
    match (founder.role, &founder.member) {
        (RestoreRole::Founder, Some(member)) => member.clone(),
        _ => member_name(&founder.name, unused_generation(plan).unsigned_abs() + 1),
    }
}

/// The servers with their members: what they say themselves, or else what a survivor says of them.
fn old_members(rescue: &Rescue<'_>, tunnels: &Tunnels<'_>) -> Vec<Seen> {
    let listed = rescue.survey.members();
    let answering = rescue.survey.servers().filter_map(|machine| {
        let member = machine.facts()?.member_name.clone();
        Some(Seen {
            has_started: member.is_some(),
            is_on: !machine.is_blank(),
            ..unasked(&machine.host.name, &machine.address(), member)
        })
    });
    let away = tunnels.away.iter().map(|(name, address)| {
        let member = listed
            .iter()
            .find(|one| one.address().is_some_and(|own| own.to_string() == *address));
        let name_of_member = member
            .map(|one| one.name.clone())
            .filter(|name| !name.is_empty());
        Seen {
            has_started: listed.is_empty() || member.is_some(),
            ..unasked(name, address, name_of_member)
        }
    });
    answering.chain(away).collect()
}

/// Checks that the founder's etcd can read a backup.
fn check_release(rescue: &Rescue<'_>, plan: &RestorePlan, source: &Source) -> Result<()> {
    let made_by = &source.manifest.origin.etcd_version;
    let founder = plan::founder(plan).map_or("", |founder| &founder.name);
    let machine = rescue.survey.servers().find(|one| one.host.name == founder);
    let runs = machine.and_then(|one| etcd_minor(one.own()?.etcd_tag.as_deref()?));
    if runs.is_some() && runs < etcd_minor(made_by) {
        return Err(format!(
            "the backup is of etcd {made_by}, which the older etcd on {founder} cannot read; choose an older backup"
        )
        .into());
    }
    Ok(())
}
