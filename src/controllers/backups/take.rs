//! The job that reads the store, takes a backup if one is due, and deletes old ones.

use std::path::PathBuf;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use jiff::SignedDuration;
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::core::v1::Secret;
use kube::api::PostParams;
use kube::{Api, Client, Resource, ResourceExt};
use seedbed_clients::backup::{
    Cause, Credentials, Error, Folder, Manifest, Name, Origin, Owner, Store, default_recipients,
    retention, within,
};
use seedbed_clients::capsule::Capsule;
use seedbed_clients::kube_ext::call::reason;
use seedbed_clients::kube_ext::owner::controller_of;
use seedbed_clients::kube_ext::read::get_opt;
use seedbed_core::bounds::Bound;
use seedbed_core::conditions::EventReason;
use seedbed_core::crd::{self, AvailableBackup, BackupStatus, EtcdCluster};
use seedbed_core::domain::size_in_words;
use seedbed_core::domain::{rfc3339, untrusted};
use seedbed_core::objects::kept;
use seedbed_core::objects::names::ANNOTATION_IDENTITY;
use seedbed_core::pki::{Ca, secret_names};
use seedbed_core::resolve::backup::{Bucket, Policy, resolve};
use zeroize::Zeroizing;

use super::plan::{self, Order, Outcome};
use super::{Job, Reach, agents, endpoint};
use crate::write_status::count;

/// Variable with the path of the volume. Like the next one, the chart sets it, and no tenant can.
const VOLUME: &str = "SEEDBED_BACKUP_VOLUME";
/// Variable with the namespaces that may use the operator's own credentials, separated by commas.
const AMBIENT: &str = "SEEDBED_BACKUP_AMBIENT_NAMESPACES";
/// A backup from further in the future was taken under a wrong clock. It must not stop the schedule until then.
const SKEW: SignedDuration = SignedDuration::from_mins(10);
/// How long one job goes on copying earlier backups. New backups wait meanwhile, also those of other clusters.
const CATCH_UP: Duration = Duration::from_secs(60);

pub type Opened = (Store, Policy, Owner);

pub fn api<K>(client: &Client, cluster: &EtcdCluster) -> Api<K>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>,
{
    Api::namespaced(client.clone(), &cluster.namespace().unwrap_or_default())
}

pub fn seed(what: &str) -> impl FnOnce(kube::Error) -> Error {
    move |error| Error::Cluster(format!("cannot read {what}: {}", reason(&error)))
}

/// Opens the store with the credentials as they are now.
pub async fn open(
    reach: &Reach,
    cluster: &EtcdCluster,
    spec: &crd::Backup,
) -> Result<Opened, Error> {
    let (policy, secrets) = (resolve(spec)?, api::<Secret>(&reach.client, cluster));
    let (namespace, name) = (cluster.namespace().unwrap_or_default(), cluster.name_any());
    let ca = secret_names::ca(&name, Ca::Etcd);
    let found = get_opt(&secrets, &ca).await.map_err(seed("the etcd CA"))?;
    let owner = found.as_ref().and_then(Owner::of);
    let owner = owner.ok_or_else(|| Error::Cluster(format!("there is no CA in Secret {ca}")))?;
    if let Some(found) = found {
        record_identity(&secrets, found).await;
    }
    if spec.machines.is_some() {
        let store = Store::machines(agents::replicas(reach, cluster).await?, &name);
        return Ok((store.of(Some(owner)), policy, owner));
    }
    let credentials = match &policy.bucket {
        Some(bucket) => Some((
            bucket.clone(),
            credentials(&secrets, bucket, &namespace).await?,
        )),
        None => None,
    };
    // Both read files, and a volume may hang.
    let opening = tokio::task::spawn_blocking(move || match credentials {
        Some((bucket, credentials)) => Store::bucket(&bucket, &credentials, &namespace, &name),
        None => on_volume(&namespace, &name),
    });
    let store = opening.await.map_err(std::io::Error::other)??;
    Ok((store.of(Some(owner)), policy, owner))
}

/// The same, with the default recipients in the policy if the spec names none.
pub async fn open_for_writing(
    reach: &Reach,
    cluster: &EtcdCluster,
    spec: &crd::Backup,
) -> Result<Opened, Error> {
    let (store, mut policy, owner) = open(reach, cluster, spec).await?;
    if policy.recipients.is_empty() {
        policy.recipients = Box::pin(default_recipients(&reach.client, cluster)).await?;
    }
    Ok((store, policy, owner))
}

/// Writes down the identity that backups go by, unless the CA is the user's. The next job tries again.
async fn record_identity(secrets: &Api<Secret>, mut ca: Secret) {
    let is_due = controller_of(&ca.metadata).is_some()
        && !ca.annotations().contains_key(ANNOTATION_IDENTITY);
    if let Some(identity) = kept::identity(&ca).filter(|_| is_due) {
        ca.annotations_mut()
            .insert(ANNOTATION_IDENTITY.to_owned(), identity);
        let _ = secrets
            .replace(&ca.name_any(), &PostParams::default(), &ca)
            .await;
    }
}

async fn credentials(
    secrets: &Api<Secret>,
    bucket: &Bucket,
    namespace: &str,
) -> Result<Credentials, Error> {
    let wrong =
        |fault: &str| Error::Setup(format!("spec.backup.s3.credentialsSecretName: {fault}"));
    let Some(name) = &bucket.secret_name else {
        let allowed = std::env::var(AMBIENT).unwrap_or_default();
        return match allowed.split(',').any(|allowed| allowed == namespace) {
            true => Credentials::ambient(),
            false => Err(wrong(
                "is not set; name a Secret, or have this namespace listed in the chart's backup.ambientCredentialNamespaces",
            )),
        };
    };
    let found = get_opt(secrets, name)
        .await
        .map_err(seed("the credentials"))?;
    Credentials::of_secret(&found.ok_or_else(|| {
        wrong(&format!(
            "there is no Secret {name}; create it with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
        ))
    })?)
}

/// Nothing in a spec is part of the path, and the API server allows neither a slash in these names nor `..`.
fn on_volume(namespace: &str, name: &str) -> Result<Store, Error> {
    let root = std::env::var_os(VOLUME).filter(|root| !root.is_empty());
    let root = root.ok_or_else(|| {
        let fault = "spec.backup.volume: the operator has no volume; set backup.volume.claimName in the chart's values";
        Error::Setup(fault.to_owned())
    })?;
    let path = PathBuf::from(root).join(namespace).join(name);
    let made = std::fs::create_dir_all(&path);
    made.map_err(|error| Error::Store(format!("cannot create {}: {error}", path.display())))?;
    Store::directory(path, Some(namespace), name)
}

/// The rows of the newest backups. A manifest never changes, so only those are read that are not `known`.
async fn available(
    store: &Store,
    folders: &[&Folder],
    known: &[AvailableBackup],
) -> Result<Vec<AvailableBackup>, Error> {
    let mut rows = Vec::new();
    let mut unknown = Vec::new();
    for folder in folders.iter().take(BackupStatus::MOST_AVAILABLE) {
        let name = folder.name.to_string();
        match known.iter().find(|row| row.name == name) {
            Some(row) => rows.push(row.clone()),
            None => unknown.push(Folder::clone(folder)),
        }
    }
    let entries = store.described(unknown).await?;
    let manifests = entries.into_iter().filter_map(|(_, entry)| entry.ok());
    rows.extend(manifests.map(|manifest| AvailableBackup {
        name: manifest.name.to_string(),
        time: rfc3339(manifest.time()),
        revision: manifest.origin.revision,
        cause: manifest.origin.cause,
    }));
    // Names begin with the time.
    rows.sort_by(|one, other| other.name.cmp(&one.name));
    Ok(rows)
}

fn said(error: &Error) -> String {
    untrusted(&error.to_string(), Bound::RowMessage.limit())
}

impl Job {
    pub(super) async fn back_up(self, mut order: Order) -> Outcome {
        let endpoint = order.spec.s3.as_ref().and_then(|s3| s3.endpoint.as_deref());
        let namespace = self.cluster.namespace().unwrap_or_default();
        // The machines of one cluster are no bottleneck for another.
        let machines = order
            .spec
            .machines
            .as_ref()
            .map(|_| self.cluster.name_any());
        let server = machines.as_deref().or(endpoint).unwrap_or_default();
        let turn = self.turns.wait(&namespace, server).await;
        let mut row = plan::stored_row(&self.cluster).cloned().unwrap_or_default();
        let done = within(
            Bound::BackupMilliseconds,
            "the backup",
            Box::pin(self.carry_out(&order, &mut row)),
        )
        .await;
        // A request is answered first. The next job goes on with the newcomers.
        if done.is_ok() && order.request.is_none() && order.upgrade.is_none() {
            let copied = Box::pin(self.catch_up(&mut order));
            if let Err(error) = within(Bound::BackupMilliseconds, "the copy", copied).await {
                tracing::warn!(error = said(&error), "earlier backups are not copied yet");
            }
        }
        drop(turn);
        row.failure = done.err().as_ref().map(said);
        row.request = order.request.clone().or(row.request);
        if let Some(failure) = &row.failure {
            let event = EventReason::BackupNotTaken.event(failure.clone());
            self.events.publish(&self.cluster, &event).await;
        }
        Outcome::Backup(Box::new((order, row)))
    }

    async fn carry_out(&self, order: &Order, row: &mut BackupStatus) -> Result<(), Error> {
        if order.spec.machines.is_some() && order.holders.is_empty() && order.request.is_none() {
            return Ok(());
        }
        let opened = open_for_writing(&self.reach, &self.cluster, &order.spec).await?;
        let (store, policy, _) = &opened;
        let (folders, newest) = self.survey(&opened, order, row).await?;
        let Some(cause) = plan::cause(order, policy, newest.as_ref(), self.reach.clock.now())
        else {
            return Ok(());
        };
        let cluster = self.live().await?;
        // Other conditions say that etcd is down, or has yet to start. This one does so once a backup is overdue.
        if cause == Cause::Schedule && plan::source(&self.views(&cluster).await, cause).is_none() {
            return Ok(());
        }
        let new = self.take(&cluster, &opened, &folders, cause).await?.name;
        row.before_upgrade = order.upgrade.clone().or(row.before_upgrade.take());
        let (folders, newest) = self.survey(&opened, order, row).await?;
        if newest.is_none_or(|newest| newest.name < new) {
            let location = store.location();
            return Err(Error::Store(format!(
                "{location} has taken backup {new}, and does not have it; see its log"
            )));
        }
        let mut expired = retention::expired(&folders, new, policy.retention, &policy.zone);
        if !expired.is_empty() {
            let kept = store.safeguards(&folders).await?;
            expired.retain(|name| !kept.contains(name));
        }
        let deleted = stream::iter(expired.clone())
            .map(Ok)
            .try_for_each_concurrent(4, |name| async move {
                match (self.reach.may_write)() {
                    true => store.delete(name).await,
                    false => Ok(()),
                }
            });
        row.retention_failure = deleted.await.err().as_ref().map(said);
        if !expired.is_empty() {
            self.survey(&opened, order, row).await?;
        }
        Ok(())
    }

    /// Gives the newcomers the earlier backups, which would otherwise go with the last of the machines that have them. Leaves
    /// those in `order` that are not done.
    async fn catch_up(&self, order: &mut Order) -> Result<(), Error> {
        if order.newcomers.is_empty() {
            return Ok(());
        }
        let (store, ..) = open(&self.reach, &self.cluster, &order.spec).await?;
        let (clock, mut outcome) = (&self.reach.clock, Ok(()));
        let end = clock.monotonic() + CATCH_UP;
        for machine in order.newcomers.clone() {
            match store.catch_up(&machine, || clock.monotonic() < end).await {
                Ok(true) => order.newcomers.retain(|other| *other != machine),
                other => outcome = outcome.and(other.map(drop)),
            }
        }
        outcome
    }

    /// Writes into `row` what the store holds. Returns its folders, and the newest complete backup of this cluster.
    async fn survey(
        &self,
        (store, policy, _): &Opened,
        order: &Order,
        row: &mut BackupStatus,
    ) -> Result<(Vec<Folder>, Option<Manifest>), Error> {
        let (folders, now) = (store.folders().await?, self.reach.clock.now());
        let is_own = |folder: &&Folder| {
            folder.is_whole()
                && store.is_own(folder.name)
                && folder.name.time.duration_since(now) < SKEW
        };
        let own: Vec<&Folder> = folders.iter().filter(is_own).collect();
        let (mut newest, mut damaged) = (None, 0);
        for folder in &own {
            match store.manifest(folder).await {
                Err(Error::Damaged(..)) => damaged += 1,
                found => {
                    newest = Some(found?);
                    break;
                }
            }
        }
        let found = newest.as_ref();
        row.missing_on = match found {
            Some(found) => store
                .spread(found)
                .await?
                .map(|why| untrusted(&why, Bound::RowMessage.limit())),
            None => None,
        };
        row.last = found.map(|found| found.name.to_string());
        row.last_time = found.map(|found| rfc3339(found.time()));
        row.revision = found.map(|found| found.origin.revision);
        row.bytes = found.and_then(|found| found.bytes().try_into().ok());
        row.next = plan::due(order, policy, found).map(rfc3339);
        row.count = Some(count(own.len() - damaged));
        let needs_seed = order.spec.recipients.is_empty()
            && found.is_some_and(|found| found.origin.recipients.len() == 1);
        row.needs_seed = needs_seed.then_some(true);
        row.available = available(store, &own[damaged..], &row.available).await?;
        Ok((folders, newest))
    }

    /// Takes a backup, under a name that none of `folders` has.
    pub(super) async fn take(
        &self,
        cluster: &EtcdCluster,
        (store, policy, owner): &Opened,
        folders: &[Folder],
        cause: Cause,
    ) -> Result<Manifest, Error> {
        let views = self.views(cluster).await;
        let (view, answer) = plan::source(&views, cause).ok_or_else(|| {
            Error::Cluster(
                "no member of etcd can give a snapshot; see condition EtcdHealthy".to_owned(),
            )
        })?;
        self.log_start("Backup", Some(&view.name));
        let (cluster_id, member) = (answer.cluster_id.to_string(), endpoint(&view.peer_url));
        let known = cluster
            .status
            .as_ref()
            .and_then(|status| status.cluster_id.as_ref());
        if cause != Cause::Restore && known.is_some_and(|known| *known != cluster_id) {
            return Err(Error::Cluster(format!(
                "{} is a member of another cluster; see condition EtcdHealthy",
                view.name
            )));
        }
        let capsule = Box::pin(Capsule::gather(&self.reach.client, cluster)).await;
        let capsule =
            capsule.map_err(|error| Error::Cluster(format!("cannot gather the keys: {error}")))?;
        let capsule = Zeroizing::new(capsule.to_bytes());
        let origin = Origin {
            cause,
            namespace: cluster.namespace().unwrap_or_default(),
            cluster: cluster.name_any(),
            cluster_id,
            etcd_version: answer.version.clone(),
            revision: self.etcd.space(&member).await?.revision,
            recipients: policy.recipients.clone(),
        };
        let mut name = Name::new(self.reach.clock.now(), *owner);
        while folders.iter().any(|folder| folder.name == name) {
            name.time += SignedDuration::from_secs(1);
        }
        let snapshot = self.etcd.snapshot(&member);
        let manifest = store
            .write((name, origin), &capsule, snapshot, &self.reach.may_write)
            .await?;
        let (size, revision) = (size_in_words(manifest.bytes()), manifest.origin.revision);
        let note = format!(
            "backup {name} of {} is in {}: revision {revision}, {size}",
            view.name,
            store.location()
        );
        self.events
            .publish(cluster, &EventReason::BackupTaken.event(note))
            .await;
        Ok(manifest)
    }
}
