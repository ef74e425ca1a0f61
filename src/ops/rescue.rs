//! Brings back a cluster that manages itself, with nothing but SSH and its keys.
//!
//! The command gets one API server running, and the cluster's own operator does the rest. `survey` asks the machines, and
//! `outage` passes that to the diagnosis. `renew` replaces expired certificates. `etcd` founds etcd anew with the operator's planner and
//! the `agents`, from a survivor or a backup, on a machine that `founder` may have to set up. `hand_over` then tells
//! the operator, and `nodes` the rest of Kubernetes. The `journal` has what a person has agreed to.

mod agents;
mod etcd;
mod founder;
mod hand_over;
mod journal;
mod nodes;
pub(crate) mod outage;
mod renew;
mod survey;
mod versions;

use std::cell::OnceCell;
use std::time::Duration;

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
use crate::backup::LATEST;
use crate::crd::RestorePlan;
use crate::deliver::Options;
use crate::pki::inventory::OperatorIdentity;
use crate::report::diagnosis::{Cause, Finding, Shell, of_outage};
use crate::report::probes::{Outage, Restore};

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

/// Returns the plan that was carried out. `None`: new certificates were enough. `show` gets a plan before the user is asked.
pub(crate) async fn restore(
    site: &Site,
    request: &Request<'_>,
    show: impl FnOnce(&RestorePlan) -> Result<()>,
) -> Result<Option<RestorePlan>> {
    let context = &site.context;
    let (name, mut rescue) = (site.name(), Box::pin(Rescue::begin(site, request)).await?);
    let mut journal = Journal::open(&site.state, site.context.clock.now())?;
    rescue.survey.check_turn(&journal)?;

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
    if journal.restore.is_none()
        && let Some(approved) = Box::pin(rescue.plan(&journal)).await?
    {
        show(&approved.plan)?;
        context.confirm_name("", name, request.has_agreed)?;
        journal.restore = Some(approved);
    }
    Box::pin(carry_out(&rescue, &journal)).await?;
    Ok(journal.restore.map(|approved| approved.plan))
}

/// Does what a person has agreed to.
async fn carry_out(rescue: &Rescue<'_>, journal: &Journal) -> Result<()> {
    let Rescue { site, cluster, .. } = rescue;
    let context = &site.context;
    context
        .step("lock the machines", journal.save(rescue))
        .await?;
    if let Some(approved) = &journal.restore {
        etcd::replace(rescue, approved).await?;
    }
    let confirm = renew::confirm(rescue, journal);
    context
        .step("tell the agents of new certificates", confirm)
        .await?;
    let hand_over = HandOver::begin(rescue, journal).await?;
    // A database that was full before the outage still is.
    let mut steps = vec![Step::new(
        "make room in etcd",
        full_etcd::make_room(site, cluster),
    )];
    if let Some(approved) = &journal.restore
        && !hand_over.is_recorded(approved).await?
    {
        steps.extend([
            Step::new("fence the lost Nodes", nodes::fence(rescue, approved)),
            Step::new("put the present keys back", hand_over.keep_keys()),
            Step::new("bring the objects up to date", hand_over.update(approved)),
            Step::new("record the new cluster", hand_over.record(approved)),
        ]);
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
    let (name, namespace) = (site.name(), site.namespace());
    let save = async |client| site.state.refresh(&client, name, namespace).await;
    context
        .step("save the keys", cluster.wait(name, save))
        .await?;
    journal.end(rescue).await
}

/// The rescue that has begun from this state directory, and has not ended.
pub(crate) fn under_way(state: &State) -> Option<Restore> {
    state
        .file(journal::FILE)
        .exists()
        .then(|| match state.is_locked() {
            true => Restore::Running,
            false => Restore::Interrupted,
        })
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
                site.present(Source::find(site, None, backup).await?.keys(site))
                    .await?
            }
            None => site.keys().await?,
        };
        let mut access = keys.client(OperatorIdentity::WorkloadAdmin, site.context.clock.now())?;
        let mut survey = Survey::take(site, &access.ca_pem, request.lost).await?;
        // Without a server of the cluster, only the backup can tell that the keys have been rotated since they were saved.
        if survey.servers().all(|server| server.own().is_none())
            && let Ok(source) =
                Source::find(site, Some(&keys), request.backup.unwrap_or(LATEST)).await
            && keys.take_newer(&source.keys(site))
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
        let source = match backup {
            Some(backup) => {
                let found = Source::find(self.site, Some(&self.keys), backup).await?;
                Some(self.source.get_or_init(|| found))
            }
            None => None,
        };
        etcd::plan(self, source).await.map(Some)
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
