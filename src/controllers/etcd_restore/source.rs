//! The backups that a restore reads and takes.

use futures::TryStreamExt;
use jiff::SignedDuration;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{DeleteParams, Patch, PatchParams};
use kube::{Api, ResourceExt};
use seedbed_clients::agent::orders;
use seedbed_clients::backup::{self, Identities, Manifest, Store};
use seedbed_clients::capsule::Capsule;
use seedbed_clients::kube_ext::owner::controller_of;
use seedbed_clients::kube_ext::read::get_opt;
use seedbed_core::bounds::Bound;
use seedbed_core::crd::{ControlPlane, RestoreMachine, RestorePlan, RestoredBackup};
use seedbed_core::domain::KubeVersion;
use seedbed_core::objects::kept::Keyed;
use seedbed_core::resolve::control_plane::known_version;
use seedbed_core::versions::etcd_minor;
use serde_json::json;

use super::not_taken;
use super::observe::Observed;
use super::plan::Source;
use crate::backups;
use crate::error::{Error, Stop};

/// Key of the identity in its Secret.
const IDENTITY: &str = "identity";
/// How long the identity stays in the seed for a restore that nobody approves.
const UNAPPROVED: SignedDuration = SignedDuration::from_mins(30);

/// The backup of the plan so far, or else the wanted one once it has been read to its end. So `latest` is settled once.
///
/// # Errors
/// Why it cannot be restored, for people.
pub async fn proven(
    observed: &Observed<'_>,
    backup: &RestoredBackup,
    before: Option<&RestorePlan>,
) -> Result<Source, Stop<String>> {
    if let Some(plan) = before
        && let Some(time) = plan.source_time.as_ref().and_then(|time| time.parse().ok())
    {
        let (name, revision) = (plan.source.clone(), plan.revision);
        return Ok(Source::Backup {
            name,
            time,
            revision,
        });
    }
    let (store, manifest, identities) = open(observed, backup, &backup.name).await?;
    let capsule = store
        .capsule(&manifest, &identities)
        .await
        .map_err(unusable)?;
    catch_up(observed, &capsule).await?;
    let mut content = store.snapshot(&manifest, &identities);
    let (name, made_by, runs) = (
        manifest.name,
        &manifest.origin.etcd_version,
        &observed.cluster.spec.version,
    );
    if etcd_minor(made_by) > etcd_minor(runs) {
        return Err(Stop::At(format!(
            "backup {name} is of etcd {}, which the cluster's etcd {runs} cannot read; choose an older backup, or set the \
             version that the cluster had then",
            seedbed_core::domain::show(made_by)
        )));
    }
    while content.try_next().await.map_err(unusable)?.is_some() {}
    Ok(Source::Backup {
        name: name.to_string(),
        time: name.time,
        revision: manifest.origin.revision,
    })
}

/// Gives a ControlPlane the release that wrote a backup, if it knows only an earlier one: its keys may be from before an upgrade,
/// and no machine may be left to tell.
async fn catch_up(observed: &Observed<'_>, capsule: &[u8]) -> Result<(), Stop<String>> {
    let (Some(object), Ok(capsule)) = (&observed.control_plane, Capsule::from_bytes(capsule))
    else {
        return Ok(());
    };
    let saved = ControlPlane::status_with(capsule.summary.versions);
    let version = saved
        .version
        .as_ref()
        .and_then(|version| version.parse::<KubeVersion>().ok());
    let is_later = |version: &KubeVersion| {
        known_version(object).is_some_and(|known| known.minor < version.minor)
    };
    let Some(version) = version.filter(is_later) else {
        return Ok(());
    };
    let patch =
        Patch::Merge(json!({"status": {"version": saved.version, "published": saved.published}}));
    let api: Api<ControlPlane> = observed.context.api(object);
    let written = api
        .patch_status(&object.name_any(), &PatchParams::default(), &patch)
        .await;
    written.map_err(Error::api("writing the version of a backup"))?;
    Err(Stop::At(format!(
        "the backup is of Kubernetes {version}; the plan follows once the ControlPlane has taken that version"
    )))
}

/// Sends the snapshot of the backup `name` to the founder's agent.
pub async fn send(
    observed: &Observed<'_>,
    backup: &RestoredBackup,
    name: &str,
    founder: &RestoreMachine,
) -> Result<(), Stop<String>> {
    let (store, manifest, identities) = open(observed, backup, name).await?;
    let content = store.snapshot(&manifest, &identities);
    orders::send(observed, content, founder)
        .await
        .map_err(not_taken)
}

async fn open(
    observed: &Observed<'_>,
    backup: &RestoredBackup,
    name: &str,
) -> Result<(Store, Manifest, Identities), Stop<String>> {
    let (cluster, secret) = (&observed.cluster, &backup.identity_secret_name);
    let store = backups::store(observed.context, cluster)
        .await
        .map_err(unusable)?;
    let none = || {
        Stop::At(format!(
            "{} has no spec.backup; set it to where its backups are",
            cluster.name_any()
        ))
    };
    let store = store.ok_or_else(none)?;
    let data = identity(observed, backup)
        .await?
        .and_then(|found| found.data?.remove(IDENTITY));
    let lacks = || {
        Stop::At(format!(
            "there is no Secret {secret} with the key {IDENTITY}; create it: kubectl create secret generic {secret} \
             --from-file={IDENTITY}=FILE"
        ))
    };
    let identities = Identities::parse(&String::from_utf8_lossy(&data.ok_or_else(lacks)?.0));
    let identities = identities.map_err(|error| Stop::At(format!("Secret {secret}: {error}")))?;
    let manifest = store.find(name).await.map_err(unusable)?;
    Ok((store, manifest, identities))
}

fn unusable(error: backup::Error) -> Stop<String> {
    Stop::At(seedbed_core::domain::untrusted(
        &error.to_string(),
        Bound::UntrustedMessage.limit(),
    ))
}

async fn identity(
    observed: &Observed<'_>,
    backup: &RestoredBackup,
) -> Result<Option<Secret>, Error> {
    let found = get_opt(
        &observed.context.api(observed.restore),
        &backup.identity_secret_name,
    )
    .await;
    found.map_err(Error::api("reading the identity of a backup"))
}

/// Deletes the Secret with the identity, if it was created for this restore.
pub async fn forget_identity(
    observed: &Observed<'_>,
    backup: &RestoredBackup,
) -> Result<(), Error> {
    let owner = identity(observed, backup).await?;
    let owner = owner.and_then(|secret| Some(controller_of(&secret.metadata)?.uid.clone()));
    if owner.is_some() && owner == observed.restore.uid() {
        let api: Api<Secret> = observed.context.api(observed.restore);
        let deleted = api
            .delete(&backup.identity_secret_name, &DeleteParams::default())
            .await;
        deleted.map_err(Error::api("deleting the identity of a backup"))?;
    }
    Ok(())
}

/// The same once the restore has waited too long for its approval, as it does if the command that made it was killed.
pub async fn expire_identity(
    observed: &Observed<'_>,
    backup: &RestoredBackup,
) -> Result<(), Error> {
    let (created, now) = (
        observed.restore.creation_timestamp(),
        observed.context.clock.now(),
    );
    match created.is_some_and(|created| now.duration_since(created.0) > UNAPPROVED) {
        true => forget_identity(observed, backup).await,
        false => Ok(()),
    }
}

/// Backs up the old cluster, if it can. A failure holds nothing: the old data stays on the machines. Returns a note for people.
pub async fn back_up(observed: &Observed<'_>) -> Option<String> {
    let (cluster, context) = (&observed.cluster, observed.context);
    if cluster.spec.backup.is_none() || !observed.machines.iter().any(|machine| machine.runs_etcd) {
        return None;
    }
    let taken = match context.connect(cluster).await {
        Ok(etcd) => backups::before_restore(context, cluster, etcd)
            .await
            .map_err(|error| error.to_string()),
        Err(Stop::At(why)) => Err(why),
        Err(Stop::Failed(error)) => Err(error.to_string()),
    };
    match taken {
        Ok(taken) => {
            taken.map(|taken| format!("To undo this restore, restore backup {}.", taken.name))
        }
        Err(why) => {
            let why = seedbed_core::domain::untrusted(&why, Bound::RowMessage.limit());
            Some(format!(
                "Keep the old data for now, because it has no backup: {why}"
            ))
        }
    }
}
