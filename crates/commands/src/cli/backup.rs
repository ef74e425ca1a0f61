//! `seedbed backup`: asks the operator for a backup, and lists, verifies and downloads those in a store.

use std::error::Error;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand};
use futures::TryStreamExt;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{DynamicObject, Patch, PatchParams};
use kube::{Api, Client, ResourceExt};
use seedbed_clients::backup::{self, Cause, File, LATEST, Manifest, Store};
use seedbed_clients::kube_ext::guarded::Guarded;
use seedbed_clients::kube_ext::read::get_opt;
use seedbed_core::crd::{ControlPlane, EtcdCluster};
use seedbed_core::domain::size_in_words;
use seedbed_core::domain::{parse_go_duration, rfc3339};
use seedbed_core::objects::names;
use seedbed_core::pki::{Ca, secret_names};
use seedbed_diagnosis::span;
use seedbed_operator::planners::why_idle;
use serde_json::json;

use super::args::{SiteArgs, SshConfig, StoreArgs};
use super::reason;
use super::seed::{self, Owner};
use super::wrap::plain_for_stdout;
use crate::context::Context;
use crate::deliver::Ssh;
use crate::ops::inventory::Inventory;
use crate::ops::wait::{Wait, Waiter};
use crate::ops::{backups, identity};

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
    Now(Now),
    /// List the backups in the store, newest first.
    List {
        #[command(flatten)]
        cluster: Cluster,
        #[command(flatten)]
        store: StoreArgs,
        #[command(flatten)]
        ssh: SshConfig,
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

/// Take a backup, and wait for it.
///
/// The operator puts it into the store. With --output, this command takes it over SSH instead, even if backups are disabled, and
/// `seedbed restore --backup` reads that directory.
#[derive(Args)]
struct Now {
    /// Name of a ControlPlane, or else of an EtcdCluster. Default: the only ControlPlane.
    #[arg(conflicts_with = "files")]
    name: Option<String>,
    /// Namespace. Default: the current context's, or else the only one that fits.
    #[arg(short, long, conflicts_with = "files")]
    namespace: Option<String>,
    /// Manifest of a cluster that manages itself, in place of a kubeconfig. Can be given several times.
    #[arg(short, long = "file", value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Directory on this computer for the backup, which is encrypted.
    #[arg(short, long, value_name = "DIR")]
    output: Option<PathBuf>,
    /// How long to wait for the operator. It goes on afterwards.
    #[arg(long, default_value = "15m", value_parser = parse_go_duration)]
    timeout: Duration,
    #[command(flatten)]
    site: SiteArgs,
}

#[derive(Args)]
struct Cluster {
    /// Name of a ControlPlane, or else of an EtcdCluster. Default: the only ControlPlane.
    name: Option<String>,
    /// Namespace. Default: that in the manifest, or the current context's, or else the only one that fits.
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
    /// File with an identity of age, or the delivery's SSH key, that can decrypt it; "-" reads standard input.
    #[arg(short, long, value_name = "FILE")]
    identity: Option<PathBuf>,
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    ssh: SshConfig,
}

pub(super) async fn backup(
    context: &Context,
    args: Backup,
    out: &mut impl Write,
) -> Result<(), Box<dyn Error>> {
    let text = match args.action {
        Action::Now(args) => Box::pin(now(context, args)).await?,
        Action::List {
            cluster,
            store,
            ssh,
        } => list(context, &open(&cluster, &store, &ssh.open(context)?).await?).await?,
        Action::Verify(chosen) => verify(&chosen, &chosen.ssh.open(context)?).await?,
        Action::Download { chosen, output } => {
            download(&chosen, &chosen.ssh.open(context)?, &output).await?
        }
    };
    Ok(writeln!(out, "{}", plain_for_stdout(&text))?)
}

/// The EtcdCluster that has the data, and the machines of its members.
async fn etcd_cluster(
    client: &Client,
    namespace: &str,
    name: &str,
) -> Result<(EtcdCluster, Inventory), Box<dyn Error>> {
    let (found, owner) = match seed::required_owner(client, namespace, name).await? {
        Owner::EtcdCluster(found) => (found, None),
        Owner::ControlPlane(object) => {
            let name = object.spec.etcd_cluster(name);
            let name = name.ok_or("Seedbed takes no backups of an etcd that it does not manage")?;
            let found = seed::find(client, namespace, name).await?;
            let found =
                found.ok_or_else(|| format!("EtcdCluster {namespace}/{name} is not there yet"))?;
            (
                found,
                object
                    .spec
                    .has_stacked_etcd()
                    .then(|| Inventory::of_control_plane(&object)),
            )
        }
    };
    let inventory = owner.unwrap_or_else(|| Inventory::of_etcd_cluster(&found));
    Ok((EtcdCluster::clone(&found), inventory))
}

async fn open(cluster: &Cluster, args: &StoreArgs, ssh: &Ssh) -> Result<Store, Box<dyn Error>> {
    let (name, namespace) = (cluster.name.as_deref(), cluster.namespace.as_deref());
    if let Some(store) = args.open(name, namespace, ssh).await? {
        return Ok(store);
    }
    let (client, namespace, name) = seed::choose(&ssh.context, name, namespace).await?;
    let (etcd, inventory) = etcd_cluster(&client, &namespace, &name).await?;
    let (secrets, name) = (
        Api::<Secret>::namespaced(client, &namespace),
        etcd.name_any(),
    );
    let read = async |name: &str| {
        Ok(get_opt(&secrets, name)
            .await
            .map_err(|error| reason(&error))?)
    };
    let store = backups::open(
        etcd.spec.backups().as_ref(),
        (&namespace, &name),
        &inventory.hosts,
        ssh,
        read,
    )
    .await?;
    let ca = read(&secret_names::ca(&name, Ca::Etcd)).await?;
    Ok(store.of(ca.as_ref().and_then(backup::Owner::of)))
}

async fn now(context: &Context, args: Now) -> Result<String, Box<dyn Error>> {
    let take = async |client: &Client, namespace: &str, name: &str, ssh: &Ssh| match &args.output {
        Some(folder) => take_here(client, (namespace, name), ssh, folder).await,
        None => request(context, client, (namespace, name), args.timeout).await,
    };
    if !args.files.is_empty() {
        let site = args.site.open(context, &args.files, None)?;
        let client = site.connect().await?.1.client().await?;
        return take(&client, site.namespace(), site.name(), &site.ssh).await;
    }
    let (client, namespace, name) =
        seed::choose(context, args.name.as_deref(), args.namespace.as_deref()).await?;
    take(&client, &namespace, &name, &args.site.ssh.open(context)?).await
}

async fn take_here(
    client: &Client,
    (namespace, name): (&str, &str),
    ssh: &Ssh,
    folder: &Path,
) -> Result<String, Box<dyn Error>> {
    let (etcd, inventory) = etcd_cluster(client, namespace, name).await?;
    let taken = backups::take(
        (client, &etcd),
        (ssh, &inventory.hosts),
        Cause::Request,
        folder,
    )
    .await?;
    let noted = json!({"metadata": {"annotations": {names::ANNOTATION_BACKUP_DOWNLOADED: rfc3339(taken.time())}}});
    let api = Api::<DynamicObject>::namespaced_with(client.clone(), namespace, &inventory.resource);
    let patched = api
        .patch_metadata(
            &inventory.name,
            &PatchParams::default(),
            &Patch::Merge(noted),
        )
        .await;
    patched.map_err(|error| reason(&error))?;
    let (size, revision) = (size_in_words(taken.bytes()), taken.origin.revision);
    Ok(format!(
        "Backup {} is in {}: revision {revision}, {size}.",
        taken.name,
        folder.display()
    ))
}

/// Has the operator take a backup.
async fn request(
    context: &Context,
    client: &Client,
    (namespace, name): (&str, &str),
    timeout: Duration,
) -> Result<String, Box<dyn Error>> {
    let hint = format!("See seedbed status {name} -n {namespace}, and whether the operator runs.");
    let failed = |error: Box<dyn Error>| Wait::Failed(error.to_string());
    // The EtcdCluster takes the backups, and gets the spec from its ControlPlane.
    let passed_on = async || match seed::find::<ControlPlane>(client, namespace, name)
        .await
        .map_err(failed)?
    {
        Some(object)
            if object.status.as_ref().and_then(|it| it.observed_generation)
                != object.metadata.generation =>
        {
            Err(Wait::For("the operator to read the last change".to_owned()))
        }
        _ => Ok(()),
    };
    Waiter::new(context, name, timeout.min(PASSING_ON))
        .diagnosing(client, namespace, name)
        .hint(&hint)
        .until(passed_on)
        .await?;
    let (etcd, _) = etcd_cluster(client, namespace, name).await?;
    let name = etcd.name_any();
    if etcd.spec.backups().is_none() {
        return Err(backups::unset(namespace, &name).into());
    } else if let Some(why) = why_idle(&etcd) {
        return Err(format!("the operator takes no backup of {namespace}/{name}: {why}").into());
    }
    let request = format!("{:016x}", rand::random::<u64>());
    let patch = json!({"metadata": {"annotations": {names::ANNOTATION_BACKUP_REQUESTED: request}}});
    let api: Api<Guarded<EtcdCluster>> = Api::namespaced(client.clone(), namespace);
    let patched = api
        .patch(&name, &PatchParams::default(), &Patch::Merge(patch))
        .await;
    patched.map_err(|error| reason(&error))?;
    let answered = async || {
        let found = seed::find::<EtcdCluster>(client, namespace, &name)
            .await
            .map_err(failed)?;
        let found =
            found.ok_or_else(|| Wait::Failed("the EtcdCluster has been deleted".to_owned()))?;
        // If somebody has asked after us, their backup will do.
        let asked = found.annotations().get(names::ANNOTATION_BACKUP_REQUESTED);
        let row = found
            .status
            .as_ref()
            .and_then(|status| status.backup.clone());
        row.filter(|row| asked.is_some() && row.request.as_ref() == asked)
            .ok_or_else(|| Wait::For("the operator to take the backup".to_owned()))
    };
    let row = Waiter::new(context, &name, timeout)
        .diagnosing(client, namespace, &name)
        .hint(&hint)
        .until(answered)
        .await?;
    if let Some(failure) = row.failure {
        return Err(format!("the backup has failed: {failure}").into());
    }
    let size = size_in_words(row.bytes.unwrap_or_default().unsigned_abs());
    let (last, revision) = (
        row.last.unwrap_or_default(),
        row.revision.unwrap_or_default(),
    );
    let missing = row
        .missing_on
        .map(|why| format!("\nIt is missing on {why}"))
        .unwrap_or_default();
    Ok(format!(
        "Backup {last} is stored: revision {revision}, {size}.{missing}"
    ))
}

async fn list(context: &Context, store: &Store) -> Result<String, Box<dyn Error>> {
    let entries = store.entries().await?;
    if entries.is_empty() {
        return Ok(format!("There is no backup in {}.", store.location()));
    }
    let row = |[name, age, revision, size, version, cause]: [&str; 6]| {
        format!("{name:24}  {age:7}  {revision:>12}  {size:>10}  {version:7}  {cause}")
    };
    let now = context.clock.now();
    let rows = entries.iter().map(|(name, entry)| match entry {
        Ok(manifest) => row([
            &name.to_string(),
            &span(now, manifest.time()),
            &manifest.origin.revision.to_string(),
            &size_in_words(manifest.bytes()),
            &manifest.origin.etcd_version,
            &format!("{:?}", manifest.origin.cause),
        ]),
        Err(damage) => format!("{name}  {damage}"),
    });
    let head = row(["BACKUP", "AGE", "REVISION", "SIZE", "ETCD", "CAUSE"]);
    Ok([head]
        .into_iter()
        .chain(rows)
        .collect::<Vec<_>>()
        .join("\n"))
}

async fn find(chosen: &Chosen, ssh: &Ssh) -> Result<(Store, Manifest), Box<dyn Error>> {
    let store = open(&chosen.cluster, &chosen.store, ssh).await?;
    let manifest = store.find(&chosen.backup).await?;
    Ok((store, manifest))
}

async fn verify(chosen: &Chosen, ssh: &Ssh) -> Result<String, Box<dyn Error>> {
    let identities = chosen
        .identity
        .as_deref()
        .map(|path| identity::read(&ssh.context, Some(path)))
        .transpose()?;
    let (store, manifest) = find(chosen, ssh).await?;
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
    let size = size_in_words(manifest.database.bytes);
    Ok(format!(
        "Backup {name} is intact: it decrypts to the cluster's keys and a database of {size} with revision {revision}."
    ))
}

async fn download(chosen: &Chosen, ssh: &Ssh, output: &Path) -> Result<String, Box<dyn Error>> {
    let identities = chosen
        .identity
        .as_deref()
        .map(|path| identity::read(&ssh.context, Some(path)))
        .transpose()?;
    let (store, manifest) = find(chosen, ssh).await?;
    let name = manifest.name;
    let whole = |bytes: &[u8]| -> backup::Content {
        Box::pin(futures::stream::iter([Ok(bytes.to_vec().into())]))
    };
    let Some(identities) = identities else {
        let folder = output.join(name.to_string());
        for file in [File::Capsule, File::Snapshot, File::Manifest] {
            save(&folder, file.name(), store.sealed(&manifest, file)).await?;
        }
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
