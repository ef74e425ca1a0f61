//! `seedbed backup`: asks the operator for a backup, and lists, verifies and downloads those in a store.

mod source;

use std::error::Error;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand};
use futures::TryStreamExt;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client, ResourceExt};
use serde_json::json;

pub(super) use self::source::{StoreArgs, identities, identity_text};
use super::seed::{self, Owner};
use super::{printable, reason};
use crate::backup::{self, File, LATEST, Manifest, Store};
use crate::controllers::backups::{in_words, why_idle};
use crate::crd::{ControlPlane, EtcdCluster};
use crate::domain::{parse_go_duration, rfc3339};
use crate::kube_ext::guarded::Guarded;
use crate::kube_ext::read::get_opt;
use crate::objects::names;
use crate::pki::{Ca, secret_names};

const POLL: Duration = Duration::from_millis(250);
/// Longest wait for the operator to read a change.
const PASSING_ON: Duration = Duration::from_secs(60);

/// Take, list, verify and download backups.
///
/// Uses the current kubeconfig to find the store, unless --file or --directory is given.
#[derive(Args)]
pub(super) struct Backup {
    #[command(subcommand)]
    action: Action,
}

#[derive(Subcommand)]
enum Action {
    /// Have the operator take a backup, and wait for it.
    Now {
        #[command(flatten)]
        cluster: Cluster,
        /// How long to wait. The operator goes on afterwards.
        #[arg(long, default_value = "15m", value_parser = parse_go_duration)]
        timeout: Duration,
    },
    /// List the backups in the store, newest first.
    List {
        #[command(flatten)]
        cluster: Cluster,
        #[command(flatten)]
        store: StoreArgs,
    },
    /// Read a backup, and compare it with its manifest.
    ///
    /// With --identity, also decrypts it, and checks etcd's own hash of the database.
    Verify(Chosen),
    /// Copy a backup into a directory.
    ///
    /// With --identity, writes snapshot.db and capsule.json, decrypted. Without it, writes the backup's folder as it is, which
    /// --directory reads.
    Download {
        #[command(flatten)]
        chosen: Chosen,
        /// Directory to write to.
        #[arg(short, long, value_name = "DIRECTORY", default_value = ".")]
        output: PathBuf,
    },
}

#[derive(Args)]
struct Cluster {
    /// Name of a ControlPlane, or else of an EtcdCluster.
    name: String,
    /// Namespace. Default: the current context's, or that in the manifest.
    #[arg(short, long)]
    namespace: Option<String>,
}

#[derive(Args)]
struct Chosen {
    #[command(flatten)]
    cluster: Cluster,
    /// Name of the backup.
    #[arg(long, default_value = LATEST)]
    backup: String,
    /// File with an identity of age that can decrypt it; "-" reads standard input.
    #[arg(short, long, value_name = "FILE")]
    identity: Option<PathBuf>,
    #[command(flatten)]
    store: StoreArgs,
}

pub(super) async fn backup(args: Backup, out: &mut impl Write) -> Result<(), Box<dyn Error>> {
    let text = match args.action {
        Action::Now { cluster, timeout } => now(&cluster, timeout).await?,
        Action::List { cluster, store } => list(&open(&cluster, &store).await?).await?,
        Action::Verify(chosen) => verify(&chosen).await?,
        Action::Download { chosen, output } => download(&chosen, &output).await?,
    };
    Ok(writeln!(out, "{}", printable(&text))?)
}

/// The EtcdCluster that has the data.
async fn etcd_cluster(cluster: &Cluster) -> Result<(Client, EtcdCluster), Box<dyn Error>> {
    let (client, namespace) = seed::connect(cluster.namespace.clone()).await?;
    let found = match seed::required_owner(&client, &namespace, &cluster.name).await? {
        Owner::EtcdCluster(found) => found,
        Owner::ControlPlane(object) => {
            let name = object.spec.etcd_cluster(&cluster.name);
            let name = name.ok_or("Seedbed takes no backups of an etcd that it does not manage")?;
            let found = seed::find(&client, &namespace, name).await?;
            found.ok_or_else(|| format!("EtcdCluster {namespace}/{name} is not there yet"))?
        }
    };
    Ok((client, EtcdCluster::clone(&found)))
}

async fn open(cluster: &Cluster, args: &StoreArgs) -> Result<Store, Box<dyn Error>> {
    if let Some(store) = args.open(&cluster.name, cluster.namespace.as_deref())? {
        return Ok(store);
    }
    let (client, etcd) = etcd_cluster(cluster).await?;
    let (namespace, name) = (etcd.namespace().unwrap_or_default(), etcd.name_any());
    let bucket = source::bucket(etcd.spec.backup.as_ref(), &namespace, &name)?;
    let secrets: Api<Secret> = Api::namespaced(client, &namespace);
    let read = async |name: &str| {
        get_opt(&secrets, name)
            .await
            .map_err(|error| reason(&error))
    };
    let secret = match &bucket.secret_name {
        Some(name) => read(name).await?,
        None => None,
    };
    let ca = read(&secret_names::ca(&name, Ca::Etcd)).await?;
    let store = Store::bucket(
        &bucket,
        &source::credentials(secret.as_ref())?,
        &namespace,
        &name,
    )?;
    Ok(store.of(ca.as_ref().and_then(backup::Owner::of)))
}

/// Waits until the operator has passed the last change of a ControlPlane on to its EtcdCluster, which takes the backups.
async fn passed_on(cluster: &Cluster) -> Result<(), Box<dyn Error>> {
    let (client, namespace) = seed::connect(cluster.namespace.clone()).await?;
    while let Some(object) = seed::find::<ControlPlane>(&client, &namespace, &cluster.name).await? {
        let status = object.status.as_ref();
        if status.and_then(|status| status.observed_generation) == object.metadata.generation {
            break;
        }
        tokio::time::sleep(POLL).await;
    }
    Ok(())
}

async fn now(cluster: &Cluster, timeout: Duration) -> Result<String, Box<dyn Error>> {
    let unread =
        "the operator has not read the last change of the ControlPlane; see whether it runs";
    let passed = tokio::time::timeout(timeout.min(PASSING_ON), passed_on(cluster)).await;
    passed.map_err(|_| unread)??;
    let (client, etcd) = etcd_cluster(cluster).await?;
    let (namespace, name) = (etcd.namespace().unwrap_or_default(), etcd.name_any());
    if etcd.spec.backup.is_none() {
        return Err(source::unset(&namespace, &name).into());
    } else if let Some(why) = why_idle(&etcd) {
        return Err(format!("the operator takes no backup of {namespace}/{name}: {why}").into());
    }
    let request = format!("{:016x}", rand::random::<u64>());
    let patch = json!({"metadata": {"annotations": {names::ANNOTATION_BACKUP_REQUESTED: request}}});
    let api: Api<Guarded<EtcdCluster>> = Api::namespaced(client.clone(), &namespace);
    let patched = api
        .patch(&name, &PatchParams::default(), &Patch::Merge(patch))
        .await;
    patched.map_err(|error| reason(&error))?;
    let answered = async {
        loop {
            tokio::time::sleep(POLL).await;
            let found = seed::find::<EtcdCluster>(&client, &namespace, &name).await?;
            let found = found.ok_or("the EtcdCluster has been deleted")?;
            // If somebody has asked after us, their backup will do.
            let asked = found.annotations().get(names::ANNOTATION_BACKUP_REQUESTED);
            let row = found
                .status
                .as_ref()
                .and_then(|status| status.backup.as_ref());
            if let Some(row) = row.filter(|row| asked.is_some() && row.request.as_ref() == asked) {
                return Ok::<_, Box<dyn Error>>(row.clone());
            }
        }
    };
    let late = |_| {
        format!(
            "there is no backup yet; see seedbed status {name} -n {namespace}, and whether the operator runs"
        )
    };
    let row = tokio::time::timeout(timeout, answered)
        .await
        .map_err(late)??;
    if let Some(failure) = row.failure {
        return Err(format!("the backup has failed: {failure}").into());
    }
    let size = in_words(row.bytes.unwrap_or_default().unsigned_abs());
    let (last, revision) = (
        row.last.unwrap_or_default(),
        row.revision.unwrap_or_default(),
    );
    Ok(format!(
        "Backup {last} is stored: revision {revision}, {size}."
    ))
}

async fn list(store: &Store) -> Result<String, Box<dyn Error>> {
    let entries = store.entries().await?;
    if entries.is_empty() {
        return Ok(format!("There is no backup in {}.", store.location()));
    }
    let row = |[name, time, revision, size, version, cause]: [&str; 6]| {
        format!("{name:24}  {time:20}  {revision:>12}  {size:>10}  {version:7}  {cause}")
    };
    let rows = entries.iter().map(|(name, entry)| match entry {
        Ok(manifest) => row([
            &name.to_string(),
            &rfc3339(manifest.time()),
            &manifest.origin.revision.to_string(),
            &in_words(manifest.bytes()),
            &manifest.origin.etcd_version,
            &format!("{:?}", manifest.origin.cause),
        ]),
        Err(damage) => format!("{name}  {damage}"),
    });
    let head = row(["BACKUP", "TIME", "REVISION", "SIZE", "ETCD", "CAUSE"]);
    Ok([head]
        .into_iter()
        .chain(rows)
        .collect::<Vec<_>>()
        .join("\n"))
}

async fn find(chosen: &Chosen) -> Result<(Store, Manifest), Box<dyn Error>> {
    let store = open(&chosen.cluster, &chosen.store).await?;
    let manifest = store.find(&chosen.backup).await?;
    Ok((store, manifest))
}

async fn verify(chosen: &Chosen) -> Result<String, Box<dyn Error>> {
    let identities = chosen.identity.as_deref().map(identities).transpose()?;
    let (store, manifest) = find(chosen).await?;
    let (name, revision) = (manifest.name, manifest.origin.revision);
    let Some(identities) = identities else {
        for file in [File::Capsule, File::Snapshot] {
            store
                .sealed(&manifest, file)
                .try_for_each(async |_| Ok(()))
                .await?;
        }
        return Ok(format!(
            "Backup {name} has the sizes and hashes of its manifest. Give --identity to check what is in it, too."
        ));
    };
    store.capsule(&manifest, &identities).await?;
    store
        .snapshot(&manifest, &identities)
        .try_for_each(async |_| Ok(()))
        .await?;
    let size = in_words(manifest.database.bytes);
    Ok(format!(
        "Backup {name} is intact: it decrypts to the cluster's keys and a database of {size} with revision {revision}."
    ))
}

async fn download(chosen: &Chosen, output: &Path) -> Result<String, Box<dyn Error>> {
    let identities = chosen.identity.as_deref().map(identities).transpose()?;
    let (store, manifest) = find(chosen).await?;
    let name = manifest.name;
    let whole = |bytes: &[u8]| -> backup::Content {
        Box::pin(futures::stream::iter([Ok(bytes.to_vec().into())]))
    };
    let Some(identities) = identities else {
        let folder = output.join(name.to_string());
        for file in [File::Capsule, File::Snapshot] {
            save(&folder, file.name(), store.sealed(&manifest, file)).await?;
        }
        save(&folder, File::Manifest.name(), whole(&manifest.to_json())).await?;
        return Ok(format!("Backup {name} is in {}.", folder.display()));
    };
    let capsule = store.capsule(&manifest, &identities).await?;
    save(
        output,
        "snapshot.db",
        store.snapshot(&manifest, &identities),
    )
    .await?;
    save(output, "capsule.json", whole(&capsule)).await?;
    Ok(format!(
        "Backup {name} is in snapshot.db and capsule.json in {}. They hold all Secrets and keys of the cluster, decrypted.",
        output.display()
    ))
}

/// Writes a file that only its owner can read. It gets its name once it is complete and checked, and replaces no other.
async fn save(
    folder: &Path,
    name: &str,
    mut content: backup::Content,
) -> Result<(), Box<dyn Error>> {
    let path = folder.join(name);
    let failed = |error: std::io::Error| format!("cannot write {}: {error}", path.display());
    if path.exists() {
        return Err(format!(
            "{} exists; remove it, or give another --output",
            path.display()
        )
        .into());
    }
    std::fs::create_dir_all(folder).map_err(failed)?;
    let mut file = tempfile::NamedTempFile::new_in(folder).map_err(failed)?;
    while let Some(part) = content.try_next().await? {
        file.write_all(&part).map_err(failed)?;
    }
    file.as_file().sync_all().map_err(failed)?;
    file.persist_noclobber(&path)
        .map_err(|refused| failed(refused.error))?;
    Ok(())
}
