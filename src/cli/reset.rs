//! `seedbed reset`: takes a machine out of its cluster, and removes Kubernetes from it.

use std::error::Error;
use std::fmt::Debug;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{DynamicObject, Patch, PatchParams};
use kube::{Api, Client, Resource, ResourceExt};
use serde::de::DeserializeOwned;
use serde_json::json;

use super::args::SshConfig;
use super::inventory::Inventory;
use super::{manifest, seed};
use crate::controllers::etcd_cluster::machines_in;
use crate::deliver::{self, Host};
use crate::domain::show;
use crate::objects::{names, release};
use crate::ops::wait::{Wait, Waiter};
use crate::reporter::{confirm_name, say};

/// Longer than a drain takes by default.
const RELEASE: Duration = Duration::from_mins(30);

/// Take a machine out of its cluster, and erase Kubernetes on it.
///
/// Has the operator remove the machine's etcd member and Node, and waits for that. Then it deletes the machine's keys, settings,
/// etcd data and backups over SSH. Binaries, images and mounted volumes stay. You are asked to type the machine's name.
#[derive(Args)]
pub(super) struct Reset {
    // With clap's `allow_missing_positional`, no flag could stand between these two.
    /// A machine of the only cluster. With MACHINE: a ControlPlane, EtcdCluster or NodePool.
    name: String,

    /// A machine of that object.
    machine: Option<String>,

    /// Afterwards let the machine join again, for seedbed deliver. Without a spare, etcd is one member short until then.
    #[arg(long = "return")]
    returns: bool,

    /// Erase the machine without telling any operator, whatever cluster it is in. If etcd needs its member, quorum is lost.
    #[arg(long, requires_all = ["machine", "file"], conflicts_with = "returns")]
    force: bool,

    /// With --force: the manifest that has the object.
    #[arg(short, long, value_name = "FILE", requires = "force")]
    file: Option<PathBuf>,

    /// Do not ask.
    #[arg(short, long)]
    yes: bool,

    #[command(flatten)]
    ssh: SshConfig,

    /// Namespace. Default: the current context's, or else the only one that fits.
    #[arg(short, long)]
    namespace: Option<String>,
}

pub(super) async fn reset(args: Reset) -> Result<(), Box<dyn Error>> {
    let (object, machine) = match &args.machine {
        Some(machine) => (Some(args.name.as_str()), machine),
        None => (None, &args.name),
    };
    let (inventory, seed) = match args.file.zip(object) {
        Some((file, name)) => (of_manifest(file, name)?, None),
        None => {
            let (client, namespace, name) = seed::choose(object, args.namespace.as_deref()).await?;
            let inventory = Inventory::find(&client, &namespace, &name).await?;
            let seed = Requests::new(client, &namespace, &inventory);
            (inventory, Some(seed))
        }
    };
    let host = inventory.host(machine)?;
    let (name, destination) = (&host.name, &host.destination);
    let gives_up = args.returns && inventory.lacks_spare;
    if gives_up && inventory.hosts.len() == 1 {
        return Err(
            format!("{name} has etcd's only member; add a spare to spec.machines first").into(),
        );
    }
    if gives_up {
        say(
            name,
            "has no spare: etcd is one member short until it is back",
        );
    }
    let mut warning = format!(
        "This erases Kubernetes on {name} of {} ({destination}), with any etcd data and backups there.",
        inventory.name
    );
    if args.force {
        warning += " If etcd needs its member, quorum is lost.";
    }
    confirm_name(&warning, name, args.yes)?;
    // Before the cluster loses the machine.
    let ssh = args.ssh.open()?;
    let identity = match &seed {
        Some(seed) => inventory.identity(&seed.secrets).await?,
        None => None,
    };
    let session = deliver::identified(&ssh, host, identity).await?;
    if let Some(seed) = &seed {
        released(&inventory, seed, host, gives_up).await?;
    }
    let folders = inventory.folders.each_ref().map(String::as_str);
    let erased = deliver::erase(&session, folders).await;
    erased.map_err(|error| format!("{name}: {error}"))?;
    say(name, "is erased; a reboot clears its packet filter, too");
    if let Some(seed) = seed.as_ref().filter(|_| args.returns) {
        if gives_up {
            seed.announce(&inventory, host, false).await?;
        }
        seed.request(&inventory, host, None).await?;
        let object = &inventory.arguments;
        say(
            name,
            &format!("may join again: seedbed deliver {object} {name}"),
        );
    }
    Ok(())
}

fn of_manifest(file: PathBuf, name: &str) -> Result<Inventory, Box<dyn Error>> {
    let manifest = manifest::as_written(&[file])?;
    let control_planes = manifest.control_planes.iter();
    let pools = manifest.node_pools.iter().map(|pool| {
        let cluster = &pool.spec.control_plane_ref.name;
        Inventory::of_pool(
            pool,
            control_planes.clone().find(|it| it.name_any() == *cluster),
        )
    });
    let mut all = (control_planes.clone().map(Inventory::of_control_plane))
        .chain(
            manifest
                .etcd_clusters
                .iter()
                .map(Inventory::of_etcd_cluster),
        )
        .chain(pools);
    let missing = || {
        format!(
            "the file has no object {}, but {}",
            show(name),
            manifest.names().join(", ")
        )
    };
    Ok(all
        .find(|inventory| inventory.name == name)
        .ok_or_else(missing)?)
}

/// Requests the release of a machine, and waits for it. With `gives_up`, its member goes although no other takes its place.
async fn released(
    inventory: &Inventory,
    seed: &Requests,
    host: &Host,
    gives_up: bool,
) -> Result<(), String> {
    let (object, name, api) = (&inventory.arguments, &host.name, &seed.secrets);
    match inventory.secret(api, host).await? {
        Some(secret) if release::is_released(&secret) => return Ok(()),
        // Without its Secret, nothing says that a machine does not serve.
        None => {
            return Err(format!(
                "{name} has no Secret; if it serves in no cluster, add --force -f FILE"
            ));
        }
        Some(_) if !inventory.releases => {
            return Err(format!(
                "with etcd elsewhere, Seedbed releases no machine; delete the Node {name}, and add --force -f FILE"
            ));
        }
        Some(_) => seed.request(inventory, host, Some("seedbed reset")).await?,
    }
    if gives_up {
        seed.announce(inventory, host, true).await?;
    } else if inventory.lacks_spare {
        say(
            name,
            "keeps a healthy member until a spare has taken over: add one to spec.machines, or run this with --return",
        );
    }
    let is_released = async || match inventory.secret(api, host).await {
        Ok(Some(secret)) if release::is_released(&secret) => Ok(()),
        // The API may be away for a moment, if it is that of the same cluster.
        _ => Err(Wait::For(format!(
            "its release; seedbed explain {object} says what that waits for"
        ))),
    };
    let hint = format!(
        "It was not erased. Run this again, or remove {} from its Secret to keep it",
        names::ANNOTATION_RELEASE_REQUESTED
    );
    let done = Waiter::new(name, RELEASE)
        .hint(&hint)
        .until(is_released)
        .await;
    if done.is_err() && gives_up {
        seed.announce(inventory, host, false).await?;
    }
    done
}

/// The objects whose annotations tell the operator about a reset.
struct Requests {
    secrets: Api<Secret>,
    owners: Api<DynamicObject>,
}

impl Requests {
    fn new(client: Client, namespace: &str, inventory: &Inventory) -> Self {
        Self {
            secrets: Api::namespaced(client.clone(), namespace),
            owners: Api::namespaced_with(client, namespace, &inventory.resource),
        }
    }

    /// Sets the request on a machine's Secret; `None` removes it.
    async fn request(
        &self,
        inventory: &Inventory,
        host: &Host,
        why: Option<&str>,
    ) -> Result<(), String> {
        let (name, key) = (
            inventory.secret_name(host),
            names::ANNOTATION_RELEASE_REQUESTED,
        );
        let done = annotate(&self.secrets, &name, key, |_| why.map(str::to_owned)).await;
        done.map_err(|error| format!("cannot annotate Secret {name}: {error}"))
    }

    /// Adds a machine to those that are reimaged, or takes it off. Their members go without a replacement.
    async fn announce(
        &self,
        inventory: &Inventory,
        host: &Host,
        is_reimaged: bool,
    ) -> Result<(), String> {
        let change = |named: &str| {
            let others = machines_in(named).filter(|name| *name != host.name);
            let all: Vec<_> = others.chain(is_reimaged.then_some(&*host.name)).collect();
            (!all.is_empty()).then(|| all.join(","))
        };
        let key = names::ANNOTATION_REIMAGED;
        let done = annotate(&self.owners, &inventory.name, key, change).await;
        done.map_err(|error| format!("cannot annotate {}: {error}", inventory.title))
    }
}

/// Changes an annotation. A missing one counts as empty, and `None` removes it.
async fn annotate<K: Resource + Clone + Debug + DeserializeOwned>(
    api: &Api<K>,
    name: &str,
    key: &str,
    change: impl Fn(&str) -> Option<String>,
) -> Result<(), String> {
    let attempt = async || {
        let stored = api.get_metadata(name).await?.metadata.annotations;
        let value = change(
            stored
                .unwrap_or_default()
                .get(key)
                .map_or("", String::as_str),
        );
        let patch = Patch::Merge(json!({"metadata": {"annotations": {key: value}}}));
        api.patch_metadata(name, &PatchParams::default(), &patch)
            .await
    };
    // The machine may have had the virtual IP.
    let patiently = async || match attempt().await {
        Err(kube::Error::Api(status)) if status.code < 500 => Err(Wait::Failed(status.message)),
        done => Ok(done.map(drop)?),
    };
    Waiter::new(name, Duration::from_secs(60))
        .until(patiently)
        .await
}
