//! Brings back a cluster that manages itself, with nothing but SSH and its keys.
//!
//! The command gets one API server running, and the cluster's own operator does the rest. `survey` asks the machines, and
//! `diagnosis` says what is wrong. `renew` replaces expired certificates. `etcd` founds etcd anew with the operator's planner and
//! the `agents`, from a survivor or a backup, on a machine that `founder` may have to set up. `hand_over` then tells
//! the operator, and `nodes` the rest of Kubernetes. The `journal` has what a person has agreed to.

mod agents;
pub(crate) mod diagnosis;
mod etcd;
mod founder;
mod hand_over;
mod journal;
mod nodes;
mod renew;
mod survey;
mod versions;

use std::cell::OnceCell;
use std::time::Duration;

use self::agents::Tunnels;
use self::diagnosis::{Diagnosis, Finding, OwnRestore};
use self::hand_over::HandOver;
use self::journal::Journal;
use self::survey::Survey;
use super::Result;
use super::cluster::Cluster;
use super::keys::Keys;
use super::site::Site;
use super::source::Source;
use super::state::KEYS;
use super::wait::{Wait, Waiter};
use crate::backup::LATEST;
use crate::crd::RestorePlan;
use crate::deliver::Options;
use crate::pki::inventory::OperatorIdentity;
use crate::reporter::{confirm, confirm_name, say, step};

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
    let (name, mut rescue) = (site.name(), Box::pin(Rescue::begin(site, request)).await?);
    let mut journal = Journal::open(&site.state)?;
    rescue.survey.check_turn(&journal)?;

    if journal.restore.is_none() && !rescue.survey.expired_on().is_empty() {
        let question = format!(
            "Certificates have expired on {}. Renew them, and restart what uses them?",
            rescue.survey.expired_on().join(", ")
        );
        confirm(&question, request.has_agreed)?;
        step(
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
        confirm_name("", name, request.has_agreed)?;
        journal.restore = Some(approved);
    }
    step("lock the machines", journal.save(&rescue)).await?;

    if let Some(approved) = &journal.restore {
        etcd::replace(&rescue, approved).await?;
    }
    step(
        "tell the agents of new certificates",
        renew::confirm(&rescue, &journal),
    )
    .await?;
    let hand_over = HandOver::begin(&rescue, &journal).await?;
    if let Some(approved) = &journal.restore
        && !hand_over.is_recorded(approved).await?
    {
        step("fence the lost Nodes", nodes::fence(&rescue, approved)).await?;
        step("put the present keys back", hand_over.keep_keys()).await?;
        step("bring the objects up to date", hand_over.update(approved)).await?;
        step("record the new cluster", hand_over.record(approved)).await?;
    }
    step(
        "wait for the operator and the machines",
        hand_over.complete(),
    )
    .await?;
    if let Some(approved) = &journal.restore {
        step("lift the fence", nodes::unfence(&rescue, approved)).await?;
        if approved.backup().is_some() {
            step(
                "restart the network plugin",
                nodes::restart_network(&rescue),
            )
            .await?;
        }
    }
    site.state.add_recipients(&[], &site.manifest)?;
    let save = async |client| site.state.refresh(&client, name, site.namespace()).await;
    step("save the keys", rescue.cluster.wait(name, save)).await?;
    journal.end(&rescue).await?;
    Ok(journal.restore.map(|approved| approved.plan))
}

/// Whether a rescue from this state directory has begun, and has not ended.
pub(crate) fn is_under_way(site: &Site) -> bool {
    site.state.file(journal::FILE).exists()
}

/// Why a cluster has no API. Changes nothing.
pub(crate) async fn diagnose(
    site: &Site,
    cluster: &Cluster<'_>,
    ca_pem: &str,
) -> Result<Diagnosis> {
    let survey = Survey::take(site, ca_pem, &[]).await?;
    let mut diagnosis = Diagnosis::of(&survey, false);
    // Without the identity, the rest is still worth knowing.
    if let Ok(keys) = site.keys().await {
        diagnosis.note_still_on(&Tunnels::new(site, &keys, &survey)?.still_on().await);
    }
    diagnosis.note_restore(
        survey.check_turn(&Journal::open(&site.state)?).err(),
        is_under_way(site).then(|| match site.state.is_locked() {
            true => OwnRestore::Running,
            false => OwnRestore::Interrupted,
        }),
    );
    if matches!(diagnosis.finding, Finding::NoApi | Finding::NoContact) {
        diagnosis.note_causes(&cluster.causes().await);
    }
    Ok(diagnosis)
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
        let mut access = keys.client(OperatorIdentity::WorkloadAdmin)?;
        let mut survey = Survey::take(site, &access.ca_pem, request.lost).await?;
        // Without a server of the cluster, only the backup can tell that the keys have been rotated since they were saved.
        if survey.servers().all(|server| server.own().is_none())
            && let Ok(source) =
                Source::find(site, Some(&keys), request.backup.unwrap_or(LATEST)).await
            && keys.take_newer(&source.keys(site))
        {
            keys = site.present(keys).await?;
            access = keys.client(OperatorIdentity::WorkloadAdmin)?;
            survey = Survey::take(site, &access.ca_pem, request.lost).await?;
        }
        let diagnosis = Diagnosis::of(&survey, false);
        if let Finding::Foreign | Finding::Unreachable = diagnosis.finding {
            return Err(format!("nothing was restored with {}: {diagnosis}", keys.source).into());
        }
        site.state.lock()?;
        Ok(Self {
            cluster: site.cluster(&access).await?,
            source: OnceCell::new(),
            site,
            request,
            keys,
            survey,
        })
    }

    async fn diagnose(&self) -> Diagnosis {
        Diagnosis::of(&self.survey, self.cluster.ready().await.is_ok())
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
        if let Err(why) = Waiter::new(site.name(), START).hint("").until(again).await {
            say(site.name(), &why);
        }
    }

    /// What to ask the user. `None`: the certificates were all that was wrong.
    async fn plan(&self, journal: &Journal) -> Result<Option<journal::Approved>> {
        let mut diagnosis = self.diagnose().await;
        let backup = match (diagnosis.finding, self.request.backup) {
            (_, Some(backup)) => Some(backup),
            (Finding::LostQuorum, None) => None,
            (Finding::NoSurvivor, None) => Some(LATEST),
            (Finding::Healthy | Finding::NoApi, None) if !journal.renewed.is_empty() => {
                return Ok(None);
            }
            (finding, None) => {
                if finding != Finding::Healthy {
                    diagnosis.note_causes(&self.cluster.causes().await);
                }
                return Err(format!("nothing was restored: {diagnosis}").into());
            }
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
