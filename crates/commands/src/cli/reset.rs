//! `seedbed reset`: takes a machine out of its cluster, and removes Kubernetes from it.

use std::error::Error;
use std::path::PathBuf;

use clap::Args;
use kube::ResourceExt;
use seedbed_core::domain::show;

use super::args::SshConfig;
use super::inventory::Inventory;
use super::{manifest, seed};
use crate::context::Context;
use crate::ops::reset::{self, Requests};

/// Take a machine out of its cluster, and erase Kubernetes on it.
///
/// Has the operator drain the machine and remove its etcd member and Node, and waits for that. Then it deletes the machine's keys,
/// settings, etcd data and backups over SSH. Binaries, images and mounted volumes stay. You are asked to type the machine's name.
/// This also works for a machine that has left spec.machines, while status.outOfService has it.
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

    /// For a machine that has left spec.machines: where SSH reaches it. Default: its last address, with the other machines' login.
    #[arg(long, value_name = "[USER@]HOST", conflicts_with = "force")]
    destination: Option<String>,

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

pub(super) async fn reset(context: &Context, args: Reset) -> Result<(), Box<dyn Error>> {
    let (object, machine) = match &args.machine {
        Some(machine) => (Some(args.name.as_str()), machine),
        None => (None, &args.name),
    };
    let (inventory, seed) = match args.file.zip(object) {
        Some((file, name)) => {
            if args.namespace.is_some() || context.names_a_cluster() {
                context.say("warning", "--force asks no seed, so --namespace, --kubeconfig and --context have no effect");
            }
            (of_manifest(file, name)?, None)
        }
        None => {
            let (client, namespace, name) =
                seed::choose(context, object, args.namespace.as_deref()).await?;
            let inventory = Inventory::find(&client, &namespace, &name).await?;
            let seed = Requests::new(context, client, &namespace, &inventory);
            (inventory, Some(seed))
        }
    };
    let request = reset::Reset {
        inventory: &inventory,
        machine,
        destination: args.destination.as_deref(),
        seed,
        returns: args.returns,
        has_agreed: args.yes,
    };
    reset::reset(context, request, || args.ssh.open(context)).await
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
