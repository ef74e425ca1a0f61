//! Brings back a cluster that manages itself, with nothing but SSH and its keys.
//!
//! The command gets one API server running, and the cluster's own operator does the rest. `survey` asks the machines, and
//! `outage` passes that to the diagnosis. `renew` replaces expired certificates. `plan` chooses a survivor or a
//! backup, and `etcd` founds etcd anew from that with the `agents`, on a machine that `founder` may have to set up. `hand_over` then tells
//! the operator, and `nodes` the rest of Kubernetes. `approval` asks a person, and the `journal` has what they have agreed to.
//! `running` keeps an old manifest or backup from taking machines back.

mod agents;
mod approval;
mod etcd;
mod founder;
mod hand_over;
mod journal;
mod nodes;
pub(crate) mod outage;
mod plan;
mod renew;
mod running;
mod survey;
mod versions;

use std::cell::OnceCell;
use std::time::Duration;

use seedbed_clients::backup::LATEST;
use seedbed_core::domain::whole_seconds;
use seedbed_core::pki::inventory::OperatorIdentity;
use seedbed_diagnosis::probes::{Outage, Restore};
use seedbed_diagnosis::{Cause, Finding, Shell, of_outage};

pub(crate) use self::approval::Proposal;
use self::hand_over::HandOver;
use self::journal::Journal;
use self::outage::Rows;
use self::survey::Survey;
use super::cluster::Cluster;
use super::keys::Keys;
use super::seed::Run;
use super::site::Site;
use super::source::Source;
use super::state::{KEYS, State};
use super::steps::{self, Step};
use super::wait::{Wait, Waiter};
use super::{Result, full_etcd};
use crate::deliver::Options;

/// How long etcd may take to start with new certificates.
const START: Duration = Duration::from_secs(180);

pub(crate) struct Request<'a> {
    /// The name of a backup, or a directory.
    pub backup: Option<&'a str>,
    pub lost: &'a [String],
    pub has_agreed: bool,
    pub options: &'a Options,
}

/// What all steps work with.
struct Rescue<'a> {
    site: &'a Site,
    request: &'a Request<'a>,
    keys: Keys,
    survey: Survey,
    cluster: Cluster<'a>,
    source: OnceCell<Source>,
}

pub(crate) struct Restored {
    /// `None`: new certificates were enough.
    pub proposal: Option<Proposal>,
    /// Machines that run, and do not serve yet.
    pub not_back: Vec<String>,
}

/// `show` gets the proposal before the user is asked.
pub(crate) async fn restore(
    site: &Site,
    request: &Request<'_>,
    show: impl FnOnce(&Proposal) -> Result<()>,
) -> Result<Restored> {
    let context = &site.context;
    let mut rescue = Box::pin(Rescue::begin(site, request)).await?;
    let mut journal = Journal::open(&site.state, site.context.clock.now())?;
    rescue.survey.check_turn(&journal)?;
    let resume = approval::resume(&rescue, &mut journal).await?;

    if journal.restore.is_none() && !rescue.survey.expired_on().is_empty() {
        let question = format!(
            "Certificates have expired on {}. Renew them, and restart what uses them?",
            rescue.survey.expired_on().join(", ")
        );
        context.confirm(&question, request.has_agreed)?;
        context
            .step(
                "renew the certificates",
                renew::renew(&rescue, &mut journal),
            )
            .await?;
    }
    if journal.restore.is_none() && !journal.renewed.is_empty() {
        rescue.await_etcd().await;
    }
    if journal.restore.is_none() {
        journal.restore = Box::pin(rescue.plan(&journal)).await?;
        journal.begun = whole_seconds(context.clock.now());
    }
    let proposal = Box::pin(approval::get(&rescue, &mut journal, resume, show)).await?;
    let has_new_manifest = proposal.as_ref().is_some_and(|it| it.has_new_manifest);
    let not_back = Box::pin(carry_out(&rescue, &journal, has_new_manifest)).await?;
    Ok(Restored { proposal, not_back })
}

/// Withdraws a restore that has stopped no member. Needs only SSH. Returns whether there was one.
pub(crate) async fn abort(site: &Site) -> Result<bool> {
    site.state.lock()?;
    let mut journal = Journal::open(&site.state, site.context.clock.now())?;
    let restore = Shell::without_api(&site.flags).restore();
    let was_approved = match &journal.restore {
        Some(approved) if !approved.is_withdrawable.get() => {
            return Err(format!(
                "the restore from {} may have stopped members of etcd, so it cannot be withdrawn. Finish it, or add --backup to \
                 restore another backup in its place: {restore}",
                approved.plan.source
            )
            .into());
        }
        approved => approved.is_some(),
    };
    journal.withdraw(site).await?;
    if !journal.renewed.is_empty() {
        let text = format!("the renewal of its certificates is not finished; run {restore}");
        site.context.say(site.name(), &text);
    }
    Ok(was_approved)
}

/// Does what a person has agreed to. Returns the machines that are not back.
async fn carry_out(
    rescue: &Rescue<'_>,
    journal: &Journal,
    has_new_manifest: bool,
) -> Result<Vec<String>> {
    let Rescue { site, cluster, .. } = rescue;
    let context = &site.context;
    context
        .step("lock the machines", journal.save(rescue))
        .await?;
    if let Some(approved) = &journal.restore {
        etcd::replace(rescue, journal, approved).await?;
    }
    let confirm = renew::confirm(rescue, journal);
    context
        .step("tell the agents of new certificates", confirm)
        .await?;
    let hand_over = HandOver::begin(rescue, journal).await?;
    // A database that was full before the outage still is.
    let mut steps = vec![
        Step::new("make room in etcd", full_etcd::make_room(site, cluster)),
        Step::new("bring the image", hand_over.bring_image()).only_if(journal.restore.is_some()),
    ];
    if let Some(approved) = &journal.restore
        && !hand_over.is_recorded(approved).await?
    {
        steps.extend([
            Step::new("fence the lost Nodes", nodes::fence(rescue, approved)),
            Step::new("put the present keys back", hand_over.keep_keys()),
            Step::new("bring the objects up to date", hand_over.update(approved)),
            Step::new("record the new cluster", hand_over.record(approved)),
        ]);
    } else if has_new_manifest {
        steps.push(Step::new("apply the manifest", hand_over.update_specs()));
    }
    steps.push(Step::new(
        "wait for the operator and the machines",
        hand_over.complete(),
    ));
    if let Some(approved) = &journal.restore {
        steps.extend([
            Step::new("lift the fence", nodes::unfence(rescue, approved)),
            Step::new("restart the network plugin", nodes::restart_network(rescue))
                .only_if(approved.backup().is_some()),
        ]);
    }
    steps::run(context, Run::Real, steps).await?;
    site.state.add_recipients(context, &[], &site.manifest)?;
    context.step("save the keys", site.save(cluster)).await?;
    let not_back = hand_over.not_back().await?;
    journal.end(site).await?;
    Ok(not_back)
}

/// The rescue that has begun from this state directory, and has not ended.
pub(crate) fn under_way(state: &State) -> Option<Restore> {
    state.file(journal::FILE).exists().then_some(())?;
    match state.is_locked() {
        true => Some(Restore::Running),
        false => (!is_left_over(state)).then_some(Restore::Interrupted),
    }
}

/// Whether this directory has a restore that was interrupted before it changed anything.
pub(crate) fn is_left_over(state: &State) -> bool {
    let journal = state
        .file(journal::FILE)
        .exists()
        .then(|| Journal::open(state, jiff::Timestamp::UNIX_EPOCH).ok())
        .flatten();
    let approved = journal
        .filter(|it| it.renewed.is_empty())
        .and_then(|it| it.restore);
    approved.is_some_and(|it| it.is_withdrawable.get())
}

/// Why a cluster has no API. Changes nothing.
pub(crate) async fn diagnose(
    site: &Site,
    cluster: &Cluster<'_>,
    ca_pem: &str,
) -> Result<(Option<Finding>, Rows)> {
    let (survey, symptoms) =
        futures::join!(Survey::take(site, ca_pem, &[]), cluster.symptoms(false));
    let survey = survey?;
    let other = survey
        .check_turn(&Journal::open(&site.state, survey.now)?)
        .err();
    let outage = Outage {
        restore: other.map(Restore::Other).or(under_way(&site.state)),
        symptoms,
        ..survey.outage()
    };
    Ok((
        of_outage(&outage, &Shell::without_api(&site.flags)),
        survey.rows(),
    ))
}

impl<'a> Rescue<'a> {
    async fn begin(site: &'a Site, request: &'a Request<'a>) -> Result<Self> {
        if site.control_plane.etcd.stacked().is_none() || site.control_plane.agent.is_none() {
            return Err("this needs stacked etcd and agents, as seedbed init writes them; otherwise see docs/disaster-recovery.md".into());
        }
        let mut keys = match request.backup.filter(|_| !site.state.file(KEYS).exists()) {
            Some(backup) => {
                let source = Source::find(site, None, backup).await?;
                let mut keys = source.keys(site);
                source.add_newer_keys(site, &mut keys).await;
                site.present(keys).await?
            }
            None => site.keys().await?,
        };
        let mut access = keys.client(OperatorIdentity::WorkloadAdmin, site.context.clock.now())?;
        let mut survey = Survey::take(site, &access.ca_pem, request.lost).await?;
        // Without a server of the cluster, only backups can tell that the keys have been rotated since they were saved.
        if survey.servers().all(|server| server.own().is_none())
            && let Ok(source) =
                Source::find(site, Some(&keys), request.backup.unwrap_or(LATEST)).await
            && source.add_newer_keys(site, &mut keys).await
        {
            keys = site.present(keys).await?;
            access = keys.client(OperatorIdentity::WorkloadAdmin, site.context.clock.now())?;
            survey = Survey::take(site, &access.ca_pem, request.lost).await?;
        }
        if let Some(finding) = of_outage(&survey.outage(), &Shell::without_api(&site.flags))
            && matches!(finding.cause, Cause::Foreign | Cause::Unreachable)
        {
            return Err(format!(
                "nothing was restored with {}:\n\n{finding}{}",
                keys.source,
                survey.rows()
            )
            .into());
        }
        site.state.lock()?;
        let mut cluster = site.cluster(&access).await?;
        cluster.is_restoring = true;
        Ok(Self {
            cluster,
            source: OnceCell::new(),
            site,
            request,
            keys,
            survey,
        })
    }

    /// Says what is wrong with a cluster that a restore would not help.
    async fn refusal(&self, mut outage: Outage) -> String {
        outage.symptoms = self.cluster.symptoms(outage.has_api).await;
        if let Some(finding) = of_outage(&outage, &Shell::without_api(&self.site.flags)) {
            return format!("nothing was restored:\n\n{finding}{}", self.survey.rows());
        }
        let findings = Box::pin(self.cluster.findings(true)).await;
        let findings = Vec::from_iter(findings.iter().map(|it| format!("\n{it}"))).concat();
        format!(
            "nothing was restored: etcd has a quorum, and the API answers. To go back to older data, add --backup latest.\n{findings}"
        )
    }

    /// Asks the machines again until etcd has a quorum, if enough of them are there.
    async fn await_etcd(&mut self) {
        let (site, survey) = (self.site, &mut self.survey);
        let again = async || {
            *survey = survey
                .again(site)
                .await
                .map_err(|error| Wait::Failed(error.to_string()))?;
            match survey.could_have_quorum() && !survey.has_quorum() {
                true => Err(Wait::For("etcd to start".to_owned())),
                false => Ok(()),
            }
        };
        if let Err(why) = Waiter::new(&site.context, site.name(), START)
            .hint("")
            .until(again)
            .await
        {
            site.context.say(site.name(), &why);
        }
    }

    /// What to ask the user. `None`: the certificates were all that was wrong.
    async fn plan(&self, journal: &Journal) -> Result<Option<journal::Approved>> {
        let outage = Outage {
            has_api: self.cluster.ready().await.is_ok(),
            ..self.survey.outage()
        };
        let cause = of_outage(&outage, &Shell::without_api(&self.site.flags)).map(|it| it.cause);
        let backup = match (cause, self.request.backup) {
            (_, Some(backup)) => Some(backup),
            (Some(Cause::LostQuorum), None) => None,
            (Some(Cause::NoSurvivor), None) => Some(LATEST),
            (None | Some(Cause::NoApi), None) if !journal.renewed.is_empty() => return Ok(None),
            (_, None) => return Err(self.refusal(outage).await.into()),
        };
        Box::pin(plan::plan(self, backup)).await.map(Some)
    }

    /// Opens a backup that is to be restored, and reads it to its end.
    async fn find_backup(&self, wanted: &str) -> Result<Source> {
        if self.keys.is_behind {
            return Err(format!(
                "nothing was restored: a rotation has begun, and its new keys are neither in {} nor in a backup. Restore \
                 without --backup first, or save them: {}",
                self.keys.source,
                Shell::without_api(&self.site.flags).refresh().unwrap_or_default()
            )
            .into());
        }
        Source::find(self.site, Some(&self.keys), wanted).await
    }

    /// The backup of a plan. `None`: it has a survivor.
    async fn source(&self, approved: &journal::Approved) -> Result<Option<&Source>> {
        if let Some(name) = approved.backup().filter(|_| self.source.get().is_none()) {
            let found = Source::open(
                self.site,
                Some(&self.keys),
                approved.directory.as_deref(),
                name,
            )
            .await?;
            self.source.get_or_init(|| found);
        }
        Ok(self.source.get())
    }
}
