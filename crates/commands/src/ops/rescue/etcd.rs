//! Founds etcd anew. The operator's planner chooses each step; here it gets its facts from the machines instead of a seed.

use std::future::ready;
use std::time::Duration;

use futures::future::join_all;
use kube::Api;
use seedbed_clients::agent::orders::{self, Agents, OrderError, order};
use seedbed_clients::agent::{AgentClient, AgentError, RefusalCause};
use seedbed_clients::backup::Cause;
use seedbed_core::crd::{EtcdCluster, RestoreMachine, RestorePlan};
use seedbed_core::domain::{ClusterId, MemberId, peer_url};
use seedbed_core::machine::restore::{RestoreReport, RestoreTask, Staging};
use seedbed_core::membership::machine_and_generation;
use seedbed_operator::planners::restore::SKIPPED_GENERATIONS;
use seedbed_operator::planners::restore::plan::{self, Seen, new_ids, token};
use seedbed_operator::planners::restore::steps::{self, Facts, Step};
use tokio::time::timeout;

use super::agents::{PROBE, Tunnels};
use super::journal::{self, Approved, Journal};
use super::{Rescue, founder};
use crate::ops::cluster::TIMEOUT;
use crate::ops::files::{private_folder, write_file};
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
pub(super) struct Observed<'a> {
    pub tunnels: Tunnels<'a>,
    pub uid: String,
    pub machines: Vec<Seen>,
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
    pub(super) async fn ask_again(&mut self) {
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
        self.plan.backup()
    }

    fn token(&self) -> String {
        token(&self.uid)
    }

    pub(super) fn ids(&self) -> Result<(ClusterId, MemberId), String> {
        Ok(new_ids(&self.token(), &self.founder()?.address))
    }
}

pub(super) fn unasked(name: &str, address: &str, member: Option<String>) -> Seen {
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
    let tunnels = &observed.tunnels;
    let prefixes = approved
        .backup()
        .map(|_| orders::prefixes(None, Some(rescue.site.object())));
    Ok(orders::tidy(
        &*tunnels.etcd,
        &tunnels.member(&approved.founder()?.address).await?,
        prefixes,
    )
    .await?)
}
