//! `seedbed move`: takes a cluster's keys, ledger and objects to another seed.

use std::io::Write;
use std::path::PathBuf;

use clap::builder::Resettable;
use clap::{ArgGroup, Args, Id};
use seedbed_clients::backup::LATEST;
use seedbed_clients::capsule::Capsule;
use seedbed_core::crd::EtcdCluster;

use super::args::{SshConfig, StoreArgs};
use super::manifest::{self, Manifest};
use super::wrap::plain_for_stdout;
use crate::context::Context;
use crate::ops::commit::documents::{self, Documents};
use crate::ops::identity::{self, Recipient};
use crate::ops::seed::Seed;
use crate::ops::transfer::{Origin, Source, check, transfer};
use crate::ops::{Result, backups, stored, told};

const OPERATOR_IS_OFF: &str =
    "The earlier operator must be off for good: two would work against each other.";
const FILES: &str = "Manifest whose objects replace the saved ones. The state directory of `seedbed up` needs it. With \
    --from-backup, it says where the backups are. The key of a bucket is in its Secret, or in AWS_ACCESS_KEY_ID and \
    AWS_SECRET_ACCESS_KEY. Can be given several times";

/// Move a cluster to another seed, or save and restore what a seed knows of it.
///
/// Takes a ControlPlane with its NodePools, or a dedicated EtcdCluster, with keys, membership record, and the Secrets and
/// ConfigMaps that they refer to. No machine restarts, and none has to run. You can interrupt it, and run it again.
///
/// The current kubeconfig names the seed that has the cluster; with --from-directory or --from-backup, the one that gets it.
#[derive(Args)]
#[command(
    override_usage = "seedbed move [OPTIONS] <NAME> <--to-* or --from-*>\n       seedbed move [OPTIONS] --from-backup -f <FILE>"
)]
#[command(group(ArgGroup::new("way").required(true)))]
#[command(group(ArgGroup::new("from").args(["from_directory", "from_backup"])))]
#[command(mut_arg("files", |files| files.requires("from").help(FILES)))]
#[command(mut_arg("directory", |directory| {
    let with_files = directory.conflicts_with(Resettable::<Id>::Reset);
    with_files.conflicts_with_all(["to_kubeconfig", "to_directory", "from_directory"])
}))]
pub(super) struct Move {
    /// Name of the ControlPlane or EtcdCluster. Default with --from-backup and --file: each one in the files.
    #[arg(required_unless_present_all = ["from_backup", "files"])]
    name: Option<String>,

    /// Its namespace. Default: that of the current context, or the one that it had when it was saved.
    #[arg(short, long)]
    namespace: Option<String>,

    /// Move it to the seed of this kubeconfig. The old seed keeps its objects, and no longer acts on them.
    #[arg(long, value_name = "FILE", group = "way")]
    to_kubeconfig: Option<PathBuf>,

    /// Its namespace in the seed that gets it. Default: the same.
    #[arg(long, value_name = "NAMESPACE", conflicts_with = "to_directory")]
    to_namespace: Option<String>,

    /// Save an encrypted copy as DIR/NAME.capsule.age. The seed goes on managing the cluster.
    #[arg(long, value_name = "DIR", group = "way")]
    to_directory: Option<PathBuf>,

    /// Public key of age that can decrypt that copy. Can be given several times. Default: that of
    /// ~/.config/seedbed/identity.txt, which is made if it is missing.
    #[arg(long = "recipient", value_name = "KEY", conflicts_with_all = ["from", "to_kubeconfig"])]
    recipients: Vec<Recipient>,

    /// Take it from such a directory, or from the state directory of `seedbed up`.
    #[arg(long, value_name = "DIR", group = "way")]
    from_directory: Option<PathBuf>,

    /// Take it from a backup: the one with this name, or else the latest.
    #[arg(long, value_name = "BACKUP", group = "way", num_args = 0..=1, default_missing_value = LATEST)]
    from_backup: Option<String>,

    /// File with the identity of age, or the delivery's SSH key, that decrypts the directory or the backup. Default:
    /// ~/.config/seedbed/identity.txt.
    #[arg(long, value_name = "FILE", requires = "from")]
    identity: Option<PathBuf>,

    /// Confirm that no operator manages the cluster any more, instead of being asked, or of waiting for that operator.
    #[arg(long, conflicts_with = "to_directory")]
    source_is_off: bool,

    /// With --from-directory or --from-backup: the same.
    #[arg(short, long, requires = "from")]
    yes: bool,

    #[command(flatten)]
    store: StoreArgs,

    #[command(flatten)]
    ssh: SshConfig,
}

pub(super) async fn move_cluster(
    context: &Context,
    args: Move,
    out: &mut impl Write,
) -> Result<()> {
    let Some(name) = &args.name else {
        return Box::pin(all_from_backups(context, &args, out)).await;
    };
    let here = Seed::current(context, args.namespace.clone()).await?;
    if (args.to_directory.is_some() || args.to_kubeconfig.is_some())
        && let Some(warning) = check::after_restore(here.get(name).await?.as_ref())
    {
        context.say(name, warning);
    }
    let said = if let Some(folder) = &args.to_directory {
        let capsule = here.capsule(name).await?;
        let path = stored::write(
            &capsule,
            folder,
            &identity::or_own(context, args.recipients)?,
        )?;
        format!("{} has the keys and specs of {name}.\n", path.display())
    } else if let Some(kubeconfig) = &args.to_kubeconfig {
        let namespace = args.to_namespace.as_ref().unwrap_or(&here.namespace);
        let target = Seed::of(context, kubeconfig, "--to-kubeconfig", namespace)?;
        let source = Source {
            seed: &here,
            is_off: args.source_is_off,
        };
        Box::pin(transfer(
            here.capsule(name).await?,
            Origin::Seed(source),
            &target,
        ))
        .await?
    } else {
        let files = &args.store.files;
        let given = (!files.is_empty())
            .then(|| manifest::as_written(files))
            .transpose()?;
        Box::pin(from_stored(
            &args,
            name,
            given,
            here,
            args.source_is_off || args.yes,
        ))
        .await?
    };
    Ok(write!(out, "{}", plain_for_stdout(&said))?)
}

/// Takes each cluster in the files, after one question, and goes on after one has failed.
async fn all_from_backups(context: &Context, args: &Move, out: &mut impl Write) -> Result<()> {
    if args.from_backup.as_deref() != Some(LATEST) {
        return Err(
            "a backup is of one cluster; give its NAME, or --from-backup without a value".into(),
        );
    }
    let clusters = Documents::new(&documents::read(&args.store.files)?)?.manifests()?;
    let names = Vec::from_iter(clusters.iter().map(|(name, _)| name.as_str())).join(", ");
    if clusters.is_empty() {
        return Err(
            "the files have no ControlPlane or EtcdCluster; give those of your clusters".into(),
        );
    }
    let here = Seed::current(context, args.namespace.clone()).await?;
    let question = format!("This gives {names} to {here}. {OPERATOR_IS_OFF} Go on?");
    context.confirm(&question, args.source_is_off || args.yes)?;
    let (count, mut failed) = (clusters.len(), Vec::new());
    for (name, given) in clusters {
        let here = Seed::current(context, args.namespace.clone()).await?;
        match Box::pin(from_stored(args, &name, Some(given), here, true)).await {
            Ok(said) => write!(out, "{}", plain_for_stdout(&said))?,
            Err(error) => {
                context.say(&name, &format!("is not moved: {}", told(&*error)));
                failed.push(name);
            }
        }
    }
    match failed.is_empty() {
        true => Ok(()),
        false => Err(format!(
            "{} of {count} clusters are not moved: {}; correct that, and run this again",
            failed.len(),
            failed.join(", ")
        )
        .into()),
    }
}

async fn from_stored(
    args: &Move,
    name: &String,
    given: Option<Manifest>,
    mut target: Seed,
    has_agreed: bool,
) -> Result<String> {
    let identities = identity::read(&target.context, args.identity.as_deref())?;
    let mut capsule = match &args.from_directory {
        Some(folder) => stored::read(folder, name, &identities, given.as_ref())?,
        None => {
            let ssh = args.ssh.open(&target.context)?;
            let store = match given.as_ref().filter(|_| args.store.directory.is_none()) {
                Some(given) => {
                    Some(backups::of_manifest(given, name, args.namespace.as_deref(), &ssh).await?)
                }
                None => {
                    args.store
                        .open(Some(name), args.namespace.as_deref(), &ssh)
                        .await?
                }
            };
            let store = store.ok_or("--from-backup needs -f or --directory to find the backups")?;
            let backup = store
                .find(args.from_backup.as_deref().unwrap_or(LATEST))
                .await?;
            Capsule::from_bytes(&store.capsule(&backup, &identities).await?)?
        }
    };
    let saved = capsule.owner.metadata().clone();
    if saved.name.as_ref() != Some(name) {
        let other = saved.name.unwrap_or_default();
        return Err(format!("these are the keys of {other:?}, not of {name:?}").into());
    }
    if let Some(given) = &given {
        stored::replace_objects(&mut capsule, given.clone());
    }
    let namespaces = [&args.to_namespace, &args.namespace, &saved.namespace];
    if let Some(namespace) = namespaces.into_iter().flatten().next() {
        target.namespace.clone_from(namespace);
    }
    // Nobody should be asked before the seed is known to have Seedbed's kinds.
    target.get::<EtcdCluster>(name).await?;
    let risk = match capsule.hosted_in {
        Some(_) => {
            "No other seed may manage it any more. Its own operator is held once its API answers."
        }
        None => OPERATOR_IS_OFF,
    };
    let warning = format!("This gives {name} to {target}. {risk}");
    target.context.confirm_name(&warning, name, has_agreed)?;
    Box::pin(transfer(capsule, Origin::Stored(given.as_ref()), &target)).await
}
