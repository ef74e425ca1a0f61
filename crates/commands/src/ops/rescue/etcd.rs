//! Founds etcd anew. The operator's planner decides; here it gets its facts from the machines instead of a seed.

use std::collections::BTreeSet;
use std::future::ready;
use std::time::Duration;

use futures::future::join_all;
use kube::{Api, ResourceExt};
use seedbed_clients::agent::orders::{self, Agents, OrderError, order};
use seedbed_clients::agent::{AgentClient, AgentError, RefusalCause};
use seedbed_clients::backup::Cause;
use seedbed_core::crd::{
    ControlPlane, EtcdCluster, EtcdRestore, EtcdRestoreSpec, RestoreMachine, RestorePlan,
    RestoreRole, RestoreSource, RestoredBackup, RestoredCluster, RestoredKind, Survivors,
};
use seedbed_core::domain::{ClusterId, MemberId, peer_url};
use seedbed_core::json_text;
use seedbed_core::machine::restore::{RestoreReport, RestoreTask, Staging};
use seedbed_core::membership::{machine_and_generation, member_name};
use seedbed_core::versions::etcd_minor;
use seedbed_operator::planners::restore::SKIPPED_GENERATIONS;
use seedbed_operator::planners::restore::plan::{self, Proposal, Seen, new_ids, token};
use seedbed_operator::planners::restore::steps::{self, Facts, Step};
use serde_json::json;
use tokio::time::timeout;

use super::agents::{PROBE, Tunnels};
use super::journal::{self, Approved, Journal};
use super::{Rescue, founder};
use crate::ops::cluster::TIMEOUT;
use crate::ops::files::{private_folder, write_file};
use crate::ops::source::Source;
use crate::ops::wait::{Wait, Waiter};
use crate::ops::{Result, argument, backups, told};

/// How long each step waits for machines that a person has said are off.
const GLANCE: Duration = Duration::from_millis(700);
/// How often a step may fail, because an agent restarts or is too busy to answer.
const RETRIES: usize = 2;
/// Pause after an agent has refused an order because of a rollout, which it then takes back.
const RESTARTING: Duration = Duration::from_secs(10);

fn is_restarting(error: &(dyn std::error::Error + 'static)) -> bool {
    matches!(
        error.downcast_ref(),
        Some(OrderError::Agent(
            _,
            AgentError::Refused {
                cause: RefusalCause::Busy,
                ..
            }
        ))
    )
}

/// The machines of one restore, as they have just answered.
struct Observed<'a> {
    tunnels: Tunnels<'a>,
    uid: String,
    machines: Vec<Seen>,
}

impl Agents for Observed<'_> {
    fn uid(&self) -> String {
        self.uid.clone()
    }

    fn reported(&self, machine: &str) -> Option<(&str, &RestoreReport)> {
        let seen = self.machines.iter().find(|seen| seen.name == machine)?;
        Some((&seen.address, seen.report.as_ref().ok()?))
    }

    async fn agent(&self, address: &str) -> Result<AgentClient, AgentError> {
        self.tunnels.agent(address).await
    }
}

impl Observed<'_> {
    async fn ask_again(&mut self) {
        let (tunnels, uid) = (&self.tunnels, &self.uid);
        let ask = async |seen: &mut Seen| {
            let has_ssh = tunnels.has_ssh(&seen.address);
            let limit = if has_ssh { 2 * PROBE } else { GLANCE };
            seen.report = match timeout(limit, tunnels.report(&seen.address, uid)).await {
                Ok(report) => report.map_err(String::from),
                Err(_) => Err("its agent does not answer".to_owned()),
            };
            // It only matters where no agent can stop it.
            seen.runs_etcd =
                has_ssh && seen.report.is_err() && tunnels.revision(&seen.address).await.is_some();
        };
        join_all(self.machines.iter_mut().map(ask)).await;
    }
}

/// The object that a seed would have for this restore.
pub(super) fn object(cluster: &str, uid: &str, backup: Option<&str>) -> EtcdRestore {
    let backup = backup.map(|name| RestoredBackup {
        name: name.to_owned(),
        identity_secret_name: "none".to_owned(),
    });
    let spec = EtcdRestoreSpec {
        cluster_ref: RestoredCluster {
            kind: RestoredKind::ControlPlane,
            name: cluster.to_owned(),
        },
        source: RestoreSource {
            survivors: backup.is_none().then_some(Survivors {}),
            backup,
        },
        lost_machines: Vec::new(),
    };
    let mut object = EtcdRestore::new(
        &format!("{cluster}-{}", uid.chars().take(8).collect::<String>()),
        spec,
    );
    object.metadata.uid = Some(uid.to_owned());
    object
}

/// Its EtcdCluster, as far as the planner needs it. It has no ledger, and no healthy member.
fn stacked(object: &ControlPlane) -> serde_json::Result<EtcdCluster> {
    let spec =
        json!({"version": "", "size": object.spec.replicas, "machines": object.spec.machines});
    Ok(EtcdCluster::new(
        &object.name_any(),
        json_text::from_value(&spec)?,
    ))
}

/// The highest generation among the members of a plan, and so many more that no forgotten member has had the next.
pub(super) fn unused_generation(plan: &RestorePlan) -> i64 {
    let generations = plan
        .machines
        .iter()
        .filter_map(|row| machine_and_generation(row.member.as_ref()?));
    i64::from(
        generations
            .map(|(_, generation)| generation)
            .max()
            .unwrap_or(0),
    ) + SKIPPED_GENERATIONS
}

impl Approved {
    pub(super) fn founder(&self) -> Result<&RestoreMachine, String> {
        plan::founder(&self.plan)
            .ok_or_else(|| format!("{} has no founder; delete it", journal::FILE))
    }

    pub(super) fn backup(&self) -> Option<&str> {
        self.plan.source_time.as_ref().map(|_| &*self.plan.source)
    }

    fn token(&self) -> String {
        token(&object("", &self.uid, None))
    }

    pub(super) fn ids(&self) -> Result<(ClusterId, MemberId), String> {
        Ok(new_ids(&self.token(), &self.founder()?.address))
    }
}

/// What to ask a person. Survivors read their databases for it, and nothing else changes.
pub(super) async fn plan(rescue: &Rescue<'_>, source: Option<&Source>) -> Result<Approved> {
    let Rescue { site, survey, .. } = rescue;
    let mut tunnels = Tunnels::new(site, &rescue.keys, survey)?;
    if let Some(source) = source.filter(|_| survey.members().is_empty()) {
        tunnels.add_former(source.capsule.summary.addresses.values().cloned());
    }
    let still_on = tunnels.still_on().await;
    if !still_on.is_empty() {
        return Err(format!("nothing was restored: the other machines still reach {}; turn that off, or let this computer reach it over SSH", still_on.join(", ")).into());
    }
    let marked: BTreeSet<String> = tunnels.away.iter().map(|(name, _)| name.clone()).collect();
    let mut observed = Observed {
        machines: old_members(rescue, &tunnels),
        uid: format!("{:032x}", rand::random::<u128>()),
        tunnels,
    };
    let restore = object(site.name(), &observed.uid, None);
    let cluster = stacked(site.object())?;
    let propose = async || {
        observed.ask_again().await;
        let source = source.map_or(plan::Source::Survivors, |source| plan::Source::Backup {
            name: source.manifest.name.to_string(),
            time: source.manifest.time(),
            revision: source.manifest.origin.revision,
        });
        match plan::propose(&restore, &cluster, &observed.machines, &marked, source) {
            Proposal::Plan(plan) => Ok(*plan),
            // Its agent may be starting.
            Proposal::Blocked(why) => Err(Wait::Blocked(why)),
            Proposal::Inspect {
                failure: Some(why), ..
            } => Err(Wait::Failed(why)),
            Proposal::Inspect { due, .. } => {
                for machine in due {
                    order(&observed, &machine, RestoreTask::Inspect)
                        .await
                        .map_err(|error| Wait::Because(error.to_string()))?;
                }
                Err(Wait::For("the survivors to check their data".to_owned()))
            }
        }
    };
    let mut plan = Waiter::new(&site.context, site.name(), TIMEOUT)
        .until(propose)
        .await?;
    let cluster_id = survey.own_servers().find_map(|facts| facts.cluster_id);
    plan.old_cluster_id = cluster_id.map(|id| id.to_string()).unwrap_or_default();
    let founder = plan::founder(&plan).ok_or("the plan has no founder")?;
    let member = first_member(&plan, founder);
    let live = observed.machines.iter().filter(|seen| seen.is_on);
    let live = join_all(live.map(|seen| observed.tunnels.revision(&seen.address))).await;
    let mut seen_revision = live.into_iter().flatten().max().unwrap_or(0);
    if let Some(Source { manifest, .. }) = source {
        check_release(rescue, founder, &manifest.origin.etcd_version)?;
        // So that no two restores of one backup repeat a revision, even if nothing is left of the first.
        let since = survey.now.as_millisecond() - manifest.time().as_millisecond();
        seen_revision = seen_revision.max(plan.revision.saturating_add(since));
    }
    Ok(Approved {
        directory: source.and_then(|source| source.directory.clone()),
        asked: rescue.request.backup.map(str::to_owned),
        manifest: None,
        is_withdrawable: true.into(),
        uid: observed.uid,
        plan,
        member,
        seen_revision,
    })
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

fn unasked(name: &str, address: &str, member: Option<String>) -> Seen {
    Seen {
        name: name.to_owned(),
        address: address.to_owned(),
        member,
        has_started: false,
        runs_etcd: false,
        is_on: false,
        report: Err(String::new()),
    }
}

fn check_release(
    rescue: &Rescue<'_>,
    founder: &RestoreMachine,
    made_by: &str,
) -> Result<(), String> {
    let machine = rescue
        .survey
        .servers()
        .find(|one| one.host.name == founder.name);
    match machine.and_then(|one| one.own()?.etcd_tag.as_deref()) {
        Some(runs) if etcd_minor(runs).is_some_and(|runs| Some(runs) < etcd_minor(made_by)) => {
            Err(format!(
                "the backup is of etcd {made_by}, which the older etcd on {} cannot read; choose an older backup",
                founder.name
            ))
        }
        _ => Ok(()),
    }
}

/// Takes the steps of a plan until the new cluster serves.
pub(super) async fn replace(
    rescue: &Rescue<'_>,
    journal: &Journal,
    approved: &Approved,
) -> Result<()> {
    let (site, founder) = (rescue.site, approved.founder()?);
    let tunnels = Tunnels::new(site, &rescue.keys, &rescue.survey)?;
    let seen = |row: &RestoreMachine| Seen {
        is_on: tunnels.has_ssh(&row.address),
        ..unasked(
            &row.name,
            &row.address,
            (row == founder).then(|| approved.member.clone()),
        )
    };
    let machines = approved.plan.machines.iter().map(seen).collect();
    let (uid, mut taken) = (approved.uid.clone(), Vec::new());
    let mut observed = Observed {
        tunnels,
        uid,
        machines,
    };
    let (mut failures, mut waited) = (0, Duration::ZERO);
    loop {
        let decide = async || next_step(rescue, approved, &mut observed, &taken).await;
        let waiter = Waiter::new(&site.context, site.name(), TIMEOUT);
        let (words, next) = waiter
            .explained(decide, async |is_overdue| {
                rescue.cluster.findings(is_overdue).await
            })
            .await?;
        if !matches!(next, Step::Stage | Step::BackUp) && approved.is_withdrawable.replace(false) {
            journal.save(rescue).await?;
        }
        match &next {
            Step::BackUp => {
                site.context
                    .step("back up the old cluster", back_up(rescue, approved))
                    .await?
            }
            // The ledger is in the data, so it is written once the API is back.
            Step::Record => {
                site.context
                    .step("set up the founder", founder::deliver(rescue, approved))
                    .await?
            }
            Step::Finish => {
                return site
                    .context
                    .step("tidy the new cluster", tidy(rescue, approved, &observed))
                    .await;
            }
            _ => {
                site.context.say(site.name(), &words);
                let done = carry_out(rescue, approved, &observed, &next).await;
                // The API may be down by now, so do not leave. The next report tells whether the order has arrived.
                if done.as_ref().is_err_and(|error| is_restarting(&**error)) && waited < TIMEOUT {
                    tokio::time::sleep(RESTARTING).await;
                    waited += RESTARTING;
                    continue;
                } else if done.is_err() && failures < RETRIES {
                    failures += 1;
                    continue;
                }
                site.context.step(&words, ready(done)).await?;
            }
        }
        taken.push(next);
    }
}

/// Asks the machines, and returns what to do now, also in words. This run has `taken` some steps already.
async fn next_step(
    rescue: &Rescue<'_>,
    approved: &Approved,
    observed: &mut Observed<'_>,
    taken: &[Step],
) -> Result<(String, Step), Wait> {
    let (founder, (new, _)) = (
        approved.founder().map_err(Wait::Failed)?,
        approved.ids().map_err(Wait::Failed)?,
    );
    observed.ask_again().await;
    let has_started = observed
        .machines
        .iter()
        .any(|seen| seen.own().is_some_and(|it| it.is_started));
    let mut serves = false;
    if has_started {
        let member = observed
            .tunnels
            .member(&founder.address)
            .await
            .map_err(Wait::Because)?;
        let answer = observed.tunnels.etcd.probe(&member).await;
        serves = answer.is_ok_and(|answer| answer.cluster_id == new && answer.leads());
    }
    let is_recorded = has_started || taken.contains(&Step::Record);
    let facts = Facts {
        plan: &approved.plan,
        founder,
        machines: &observed.machines,
        // There is nothing to hold or release: the operator stops with its API, and then sees another cluster ID.
        is_held: !is_recorded,
        is_backed_up: taken.contains(&Step::BackUp),
        is_recorded,
        serves,
        cluster: rescue.site.name(),
        record: &rescue.site.state.file(journal::FILE).display().to_string(),
    };
    let next = steps::next(&facts);
    match (
        facts.failure(&next).filter(|_| taken.contains(&next)),
        &next,
    ) {
        (Some(why), _) => Err(Wait::Failed(format!(
            "{why}\nRun the same command again once that is solved."
        ))),
        (_, Step::Wait(_)) => Err(Wait::Because(next.words(&facts))),
        (_, Step::Held(why)) => Err(Wait::Blocked(why.clone())),
        _ => Ok((next.words(&facts), next)),
    }
}

async fn carry_out(
    rescue: &Rescue<'_>,
    approved: &Approved,
    observed: &Observed<'_>,
    next: &Step,
) -> Result<()> {
    let (site, founder) = (rescue.site, approved.founder()?);
    let task = match next {
        Step::Stop(machines) => return Ok(orders::stop(observed, machines).await?),
        Step::Start => RestoreTask::Start,
        _ => {
            if let Some(source) = rescue.source(approved).await? {
                let snapshot = source.store.snapshot(&source.manifest, site.identities()?);
                orders::send(observed, snapshot, founder).await?;
            }
            RestoreTask::Stage(Staging {
                is_sent: approved.backup().is_some(),
                peer_url: peer_url(&founder.address),
                token: approved.token(),
                seen_revision: approved.seen_revision,
            })
        }
    };
    Ok(order(observed, &founder.name, task).await?)
}

/// Saves a cluster that still serves into the state directory. A failure holds nothing: the old data stays on the machines.
async fn back_up(rescue: &Rescue<'_>, approved: &Approved) -> Result<()> {
    let (site, Ok(client)) = (rescue.site, rescue.cluster.ready().await) else {
        return Ok(());
    };
    let folder = site.state.file("backups");
    let taken = async {
        private_folder(&folder)?;
        write_file(&folder.join(".gitignore"), 0o600, b"*\n")?;
        let cluster = Api::<EtcdCluster>::namespaced(client.clone(), site.namespace())
            .get(site.name())
            .await?;
        let hosts: Vec<_> = rescue
            .survey
            .servers()
            .filter(|one| one.own().is_some())
            .map(|one| one.host.clone())
            .collect();
        backups::take(
            (&client, &cluster),
            (&site.ssh, &hosts),
            Cause::Restore,
            &folder,
        )
        .await
    };
    let note = match taken.await {
        Ok(taken) => format!(
            "to undo this restore, give --backup {}",
            argument(&folder.join(taken.name.to_string()))
        ),
        Err(error) => format!(
            "keep the old data on {} for now, because it has no backup: {}",
            approved.founder()?.name,
            told(&*error)
        ),
    };
    site.context.say(site.name(), &note);
    Ok(())
}

async fn tidy(rescue: &Rescue<'_>, approved: &Approved, observed: &Observed<'_>) -> Result<()> {
    let (tunnels, stacked) = (&observed.tunnels, stacked(rescue.site.object())?);
    let prefixes = approved
        .backup()
        .map(|_| orders::prefixes(&stacked, Some(rescue.site.object())));
    Ok(orders::tidy(
        &*tunnels.etcd,
        &tunnels.member(&approved.founder()?.address).await?,
        prefixes,
    )
    .await?)
}
