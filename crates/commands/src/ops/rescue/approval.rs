//! Shows a person what a restore does, and asks. An approval covers one request.

use jiff::Timestamp;
use seedbed_core::crd::RestorePlan;
use seedbed_core::domain::{rfc3339, sha256_hex};
use seedbed_core::machine::keys::is_ahead;
use seedbed_core::machine::programs::numbers;
use seedbed_core::pki::inventory::OperatorIdentity;
use seedbed_core::pki::share_a_key;
use serde_json::json;

use super::journal::{Journal, Resume};
use super::survey::Machine;
use super::{Rescue, running, versions};
use crate::deliver::{Program, REPOSITORY};
use crate::ops::apply::Unnoted;
use crate::ops::manifest::Manifest;
use crate::ops::review::{Change, Review, Seen};
use crate::ops::source::Source;
use crate::ops::{Result, stored};

/// What a person is shown.
pub(crate) struct Proposal {
    pub plan: RestorePlan,
    /// When an earlier run has had it approved.
    pub approved: Option<Timestamp>,
    /// The manifest has changed since then.
    pub(super) has_new_manifest: bool,
    /// What the manifest changes, which follows a backup.
    pub review: Review,
    pub warnings: Vec<String>,
    /// Keys that a rotation has replaced are in use again afterwards.
    pub revives_keys: bool,
}

/// Decides about the restore that the `journal` has from an earlier run, and withdraws it unless it goes on.
pub(super) async fn resume(rescue: &Rescue<'_>, journal: &mut Journal) -> Result<Resume> {
    let Rescue { site, survey, .. } = rescue;
    let Some(approved) = &journal.restore else {
        return Ok(Resume::PlanAgain);
    };
    // Its new cluster may have served for weeks, and now have an outage of its own.
    let new = approved.ids().ok().map(|ids| ids.0);
    let has_failed_since = survey
        .own_servers()
        .any(|facts| new.is_some() && facts.cluster_id == new)
        && !survey.could_have_quorum();
    let resume = match has_failed_since {
        true => Resume::Replace,
        false => journal.resume(rescue.request.backup, survey.now),
    };
    let (source, time) = (&approved.plan.source, rfc3339(journal.begun));
    let earlier = format!("the restore from {source}, approved at {time},");
    match resume {
        Resume::GoOn | Resume::Ask => {}
        Resume::PlanAgain => {
            site.context.say(
                site.name(),
                &format!("{earlier} has stopped nothing, and is withdrawn"),
            );
            journal.withdraw(site).await?;
        }
        Resume::Replace => {
            site.context.say(
                site.name(),
                &format!("{earlier} has not finished; this plan would take its place"),
            );
            // Its file stays until that plan is approved.
            journal.restore = None;
        }
    }
    Ok(resume)
}

/// Shows the restore in the `journal`, and asks unless an earlier approval covers it. `None`: there is no restore.
pub(super) async fn get(
    rescue: &Rescue<'_>,
    journal: &mut Journal,
    resume: Resume,
    show: impl FnOnce(&Proposal) -> Result<()>,
) -> Result<Option<Proposal>> {
    let Some(approved) = &mut journal.restore else {
        return Ok(None);
    };
    let site = rescue.site;
    let hash = approved.backup().map(|_| hash(&site.manifest));
    let goes_on = matches!(resume, Resume::GoOn | Resume::Ask);
    let mut proposal = Proposal {
        plan: approved.plan.clone(),
        approved: goes_on.then_some(journal.begun),
        has_new_manifest: goes_on && approved.manifest != hash,
        review: Review::default(),
        warnings: Vec::new(),
        revives_keys: false,
    };
    let is_covered = resume == Resume::GoOn && !proposal.has_new_manifest;
    if !is_covered && let Some(source) = rescue.source(approved).await? {
        Box::pin(add_review(rescue, source, &mut proposal)).await?;
        proposal.warnings.extend(of_build(rescue, source)?);
        add_keys(rescue, &mut proposal).await?;
    }
    show(&proposal)?;
    site.context
        .confirm_name("", site.name(), is_covered || rescue.request.has_agreed)?;
    approved.manifest = hash;
    if resume == Resume::Replace {
        approved.is_withdrawable.set(false);
    }
    Ok(Some(proposal))
}

/// Secrets are left out, because the journal is on every server.
fn hash(manifest: &Manifest) -> String {
    sha256_hex(
        json!([
            manifest.control_planes,
            manifest.node_pools,
            manifest.config_maps
        ])
        .to_string(),
    )
}

/// Compares the manifest with the cluster, or with the backup while the cluster has no API.
async fn add_review(rescue: &Rescue<'_>, source: &Source, proposal: &mut Proposal) -> Result<()> {
    let Rescue { site, cluster, .. } = rescue;
    let mut manifest = site.manifest.clone();
    manifest
        .skipped
        .iter()
        .for_each(|text| site.context.say("warning", text));
    let object = &mut manifest.control_planes[0];
    versions::raise(object, &rescue.survey);
    object.status = None;
    if object.spec.version != site.object().spec.version {
        let version = &object.spec.version;
        proposal.warnings.push(format!(
            "The cluster stays at {version}; write that into the manifest."
        ));
    }
    proposal
        .warnings
        .extend(running::keep_programs(rescue, &mut manifest).await);
    let live = match cluster.ready().await {
        Ok(client) => Box::pin(Change::read(&client, &manifest, Unnoted::Stay))
            .await
            .ok(),
        Err(_) => None,
    };
    proposal.review = match live {
        Some(change) => site.review(&change),
        None => {
            let mut change = Change::offline(stored::objects(&source.capsule), &manifest);
            change.drop_unreferenced();
            change.review(&Seen::default())
        }
    };
    match proposal
        .review
        .held
        .take()
        .filter(|_| rescue.survey.own_servers().next().is_some())
    {
        Some(why) => Err(format!("nothing was restored: {why}").into()),
        None => Ok(()),
    }
}

/// Blank servers can only get this build of Seedbed, whichever the backup has.
fn of_build(rescue: &Rescue<'_>, source: &Source) -> Result<Option<String>> {
    let theirs = source.capsule.summary.agent_image.as_deref();
    let tag = |image: &str| {
        Some(
            image
                .strip_prefix(REPOSITORY)?
                .strip_prefix(':')?
                .to_owned(),
        )
    };
    let Some(theirs) = theirs
        .and_then(tag)
        .filter(|_| rescue.survey.servers().any(Machine::is_blank))
    else {
        return Ok(None);
    };
    let ours =
        tag(&Program::read(rescue.request.options.binary.as_deref())?.image).unwrap_or_default();
    if numbers(&theirs) > numbers(&ours) {
        return Err(format!(
            "nothing was restored: the backup is of Seedbed {theirs}, and this binary is the earlier release {ours}; use the later one"
        )
        .into());
    }
    let is_replaced = theirs != ours && rescue.survey.own_servers().next().is_none();
    Ok(is_replaced
        .then(|| format!("The backup has Seedbed {theirs}. The cluster gets this build, {ours}.")))
}

/// Without a server of the cluster, nothing proves that the keys are its last ones. A worker may lie, so it only raises a warning.
async fn add_keys(rescue: &Rescue<'_>, proposal: &mut Proposal) -> Result<()> {
    let Rescue {
        site, keys, survey, ..
    } = rescue;
    if survey.own_servers().next().is_some() {
        return Ok(());
    }
    let mut witnesses = Vec::new();
    for host in &site.hosts {
        if is_ahead(&site.steps(std::slice::from_ref(host)).await, &keys.steps()) {
            witnesses.push(host.name.clone());
        }
    }
    let own = keys.client(OperatorIdentity::WorkloadAdmin, survey.now)?;
    let saved = site
        .state
        .kubeconfig()
        .filter(|it| !share_a_key(&it.ca_pem, &own.ca_pem));
    witnesses.extend(saved.map(|_| "the state directory's kubeconfig".to_owned()));
    let source = &keys.source;
    proposal.revives_keys = !witnesses.is_empty();
    proposal.warnings.push(match proposal.revives_keys {
        true => format!(
            "REVOKED KEYS RETURN. The keys were rotated after {source} was written, as {} can tell. Credentials from before \
             that rotation will work again. If you have a newer keys.age or backup, use that.",
            witnesses.join(" and ")
        ),
        false => format!(
            "No server is left to confirm that {source} and this backup have the newest keys. If the keys were rotated since, \
             credentials from before that rotation will work again."
        ),
    });
    Ok(())
}
