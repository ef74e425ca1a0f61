//! The backups that a restore reads and takes.

use futures::TryStreamExt;
use jiff::SignedDuration;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{DeleteParams, Patch, PatchParams};
use kube::{Api, ResourceExt};
use seedbed_clients::agent::orders;
use seedbed_clients::backup::{
    self, Identities, LATEST, Manifest, Store, identities_in, seed_identity,
};
use seedbed_clients::capsule::Capsule;
use seedbed_clients::kube_ext::read::get_opt;
use seedbed_core::bounds::Bound;
use seedbed_core::crd::{ControlPlane, RestoreMachine, RestorePlan};
use seedbed_core::domain::KubeVersion;
use seedbed_core::objects::backup_keys::IDENTITY;
use seedbed_core::objects::kept::Keyed;
use seedbed_core::objects::owner::controller_of;
use seedbed_core::resolve::control_plane::known_version;
use seedbed_core::versions::etcd_minor;
use serde_json::json;
use zeroize::Zeroizing;

use super::not_taken;
use super::observe::Observed;
use super::plan::{Backup, NewestBackup};
use crate::backups;
use crate::error::{Error, Stop};

const GIVE_IDENTITY: &str = "Put a recipient's identity into a Secret, and name it as identitySecretName in a new EtcdRestore, \
    or run seedbed restore --identity";
/// How long the identity stays in the seed for a restore that nobody approves.
const UNAPPROVED: SignedDuration = SignedDuration::from_mins(30);

/// The backup with this `name`. Once a plan has it, `latest` stays that one.
///
/// # Errors
/// Why there is none, for people.
pub async fn named(
    observed: &Observed<'_>,
    name: &str,
    before: Option<&RestorePlan>,
) -> Result<Backup, Stop<String>> {
    if let Some(plan) = before
        && let Some(time) = plan.source_time.as_ref().and_then(|time| time.parse().ok())
    {
        return Ok(Backup {
            name: plan.source.clone(),
            time,
            revision: plan.revision,
        });
    }
    let found = store(observed).await?.find(name).await;
    Ok(Backup::from(&found.map_err(unusable)?))
}

pub async fn newest(observed: &Observed<'_>) -> NewestBackup {
    match backups::store(observed.context, &observed.cluster).await {
        Ok(Some(store)) => store.find(LATEST).await.into(),
        Ok(None) => NewestBackup::None,
        Err(error) => NewestBackup::Unknown(error.to_string()),
    }
}

/// Reads a backup to its end. Returns its capsule.
///
/// # Errors
/// Why it cannot be restored, for people.
pub async fn verify(
    observed: &Observed<'_>,
    name: &str,
) -> Result<Zeroizing<Vec<u8>>, Stop<String>> {
    let (store, manifest, identities) = open(observed, name).await?;
    let capsule = store.capsule(&manifest, &identities).await;
    let capsule = capsule.map_err(|error| match error {
        backup::Error::OtherRecipients(_) => Stop::At(format!("{error}. {GIVE_IDENTITY}")),
        other => unusable(other),
    })?;
    let mut content = store.snapshot(&manifest, &identities);
    while content.try_next().await.map_err(unusable)?.is_some() {}
    Ok(capsule)
}

/// Checks that the cluster's etcd can read a backup.
pub async fn check_release(observed: &Observed<'_>, name: &str) -> Result<(), Stop<String>> {
    let manifest = store(observed).await?.find(name).await.map_err(unusable)?;
    let made_by = &manifest.origin.etcd_version;
    let runs = &observed.cluster.spec.version;
    if etcd_minor(made_by) > etcd_minor(runs) {
        return Err(Stop::At(format!(
            "backup {name} is of etcd {}, which the cluster's etcd {runs} cannot read; choose an older backup, or set the \
             version that the cluster had then",
            seedbed_core::domain::show(made_by)
        )));
    }
    Ok(())
}

/// Gives a ControlPlane the release that wrote a backup, if it knows only an earlier one: its keys may be from before an upgrade,
/// and no machine may be left to tell.
pub async fn catch_up(observed: &Observed<'_>, capsule: &[u8]) -> Result<(), Stop<String>> {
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
    name: &str,
    founder: &RestoreMachine,
) -> Result<(), Stop<String>> {
    let (store, manifest, identities) = open(observed, name).await?;
    let content = store.snapshot(&manifest, &identities);
    orders::send(observed, content, founder)
        .await
        .map_err(not_taken)
}

async fn store(observed: &Observed<'_>) -> Result<Store, Stop<String>> {
    let store = backups::store(observed.context, &observed.cluster).await;
    store.map_err(unusable)?.ok_or_else(|| {
        Stop::At(format!(
            "the backups of {} are disabled; set spec.backup to where they are",
            observed.cluster.name_any()
        ))
    })
}

async fn open(
    observed: &Observed<'_>,
    name: &str,
) -> Result<(Store, Manifest, Identities), Stop<String>> {
    let store = store(observed).await?;
    let identities = identities(observed).await?;
    let manifest = store.find(name).await.map_err(unusable)?;
    Ok((store, manifest, identities))
}

/// Those in the Secret that the restore names, or else the seed's own.
async fn identities(observed: &Observed<'_>) -> Result<Identities, Stop<String>> {
    let Some(name) = observed.restore.spec.source.identity_secret_name() else {
        let own = Box::pin(seed_identity(&observed.context.client, &observed.cluster)).await;
        let lacks = || Stop::At(format!("the seed cannot open this backup. {GIVE_IDENTITY}"));
        return own.map_err(unusable)?.ok_or_else(lacks);
    };
    let secret = given_identity(observed).await?.ok_or_else(|| {
        Stop::At(format!(
            "there is no Secret {name}; create it: kubectl create secret generic {name} --from-file={IDENTITY}=FILE"
        ))
    })?;
    identities_in(&secret).map_err(unusable)
}

fn unusable(error: backup::Error) -> Stop<String> {
    Stop::At(seedbed_core::domain::untrusted(
        &error.to_string(),
        Bound::UntrustedMessage.limit(),
    ))
}

async fn given_identity(observed: &Observed<'_>) -> Result<Option<Secret>, Error> {
    let Some(name) = observed.restore.spec.source.identity_secret_name() else {
        return Ok(None);
    };
    let found = get_opt(&observed.context.api(observed.restore), name).await;
    found.map_err(Error::api("reading the identity of a backup"))
}

/// Deletes the Secret with the identity, if it was created for this restore.
pub async fn forget_identity(observed: &Observed<'_>) -> Result<(), Error> {
    // `seedbed restore` sets no `blockOwnerDeletion`, which would take another right. Whoever forges this owner loses only the Secret.
    let uid = observed.restore.uid().unwrap_or_default();
    let is_for_this_restore =
        |secret: &Secret| controller_of(&secret.metadata).is_some_and(|owner| owner.uid == uid);
    if let Some(secret) = given_identity(observed).await?.filter(is_for_this_restore) {
        let api: Api<Secret> = observed.context.api(observed.restore);
        let deleted = api
            .delete(&secret.name_any(), &DeleteParams::default())
            .await;
        deleted.map_err(Error::api("deleting the identity of a backup"))?;
    }
    Ok(())
}

/// The same once the restore has waited too long for its approval, as it does if the command that made it was killed.
pub async fn expire_identity(observed: &Observed<'_>) -> Result<(), Error> {
    let created = observed.restore.creation_timestamp();
    let now = observed.context.clock.now();
    if created.is_some_and(|created| now.duration_since(created.0) > UNAPPROVED) {
        forget_identity(observed).await?;
    }
    Ok(())
}

/// Backs up the old cluster, if it can. A failure holds nothing: the old data stays on the machines. Returns a note for people.
pub async fn back_up(observed: &Observed<'_>) -> Option<String> {
    let (cluster, context) = (&observed.cluster, observed.context);
    if cluster.spec.backups().is_none()
        || !observed.machines.iter().any(|machine| machine.runs_etcd)
    {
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
