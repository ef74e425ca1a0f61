//! `seedbed reset`: takes a machine out of its cluster, and removes Kubernetes from it.

use std::error::Error;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{Patch, PatchParams};
use kube::{Api, ResourceExt};
use serde_json::json;
use tokio::time::sleep;

use super::inventory::{Inventory, SshConfig, ask};
use super::{manifest, seed};
use crate::deliver::{self, Host, say};
use crate::domain::show;
use crate::objects::{names, release};

/// Longer than a drain takes by default.
const RELEASE_SECONDS: u32 = 30 * 60;

/// Take a machine out of its cluster, and erase Kubernetes on it.
///
/// Has the operator remove the machine's etcd member and Node, and waits for that. Then it deletes the machine's keys, settings and
/// etcd data over SSH. Programs, images and mounted volumes stay. You are asked to type the machine's name.
#[derive(Args)]
pub(super) struct Reset {
    /// Name of a ControlPlane, or else of an EtcdCluster, or else of a NodePool.
    name: String,

    /// A machine of its spec.
    machine: String,

    /// Afterwards let the machine join again, for seedbed deliver.
    #[arg(long = "return")]
    returns: bool,

    /// Erase the machine without telling any operator, whatever cluster it is in. If etcd needs its member, quorum is lost.
    #[arg(long, requires = "file", conflicts_with = "returns")]
    force: bool,

    /// With --force: the manifest that has the object.
    #[arg(short, long, value_name = "FILE", requires = "force")]
    file: Option<PathBuf>,

    #[command(flatten)]
    ssh: SshConfig,

    /// Namespace. Default: the current context's.
    #[arg(short, long)]
    namespace: Option<String>,
}

pub(super) async fn reset(args: Reset) -> Result<(), Box<dyn Error>> {
    let (inventory, secrets) = match args.file {
        Some(file) => (of_manifest(file, &args.name)?, None),
        None => {
            let (client, namespace) = seed::connect(args.namespace).await?;
            let inventory = Inventory::find(&client, &namespace, &args.name).await?;
            (inventory, Some(Api::namespaced(client, &namespace)))
        }
    };
    let host = inventory.host(&args.machine)?;
    let (name, destination) = (&host.name, &host.destination);
    let question = format!("This erases Kubernetes on `ssh {destination}`. To go on, type {name}:");
    if ask(&question)? != *name {
        return Err("nothing was done; type the machine's name".into());
    }
    // Before the cluster loses the machine.
    let ssh = args.ssh.open()?;
    let session = deliver::identified(&ssh, host).await?;
    if let Some(secrets) = &secrets {
        released(&inventory, secrets, host).await?;
    }
    let folders = inventory.folders.each_ref().map(String::as_str);
    let erased = deliver::erase(&session, folders).await;
    erased.map_err(|error| format!("{name}: {error}"))?;
    say(name, "is erased; a reboot clears its packet filter, too");
    if let Some(secrets) = secrets.as_ref().filter(|_| args.returns) {
        request(&inventory, secrets, host, None).await?;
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

/// Requests the release of a machine, and waits for it.
async fn released(inventory: &Inventory, api: &Api<Secret>, host: &Host) -> Result<(), String> {
    let (object, name) = (&inventory.arguments, &host.name);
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
        Some(_) => request(inventory, api, host, Some("seedbed reset")).await?,
    }
    say(
        name,
        &format!("waiting for its release; seedbed explain {object} says what that waits for"),
    );
    for _ in 0..RELEASE_SECONDS {
        // The API may be away for a moment, if it is that of the same cluster.
        if let Ok(Some(secret)) = inventory.secret(api, host).await
            && release::is_released(&secret)
        {
            return Ok(());
        }
        sleep(Duration::from_secs(1)).await;
    }
    Err(format!(
        "{name} is not released yet, and was not erased; run this again, or remove {} from its Secret to keep it",
        names::ANNOTATION_RELEASE_REQUESTED
    ))
}

/// Sets the request on a machine's Secret; `None` removes it.
async fn request(
    inventory: &Inventory,
    api: &Api<Secret>,
    host: &Host,
    why: Option<&str>,
) -> Result<(), String> {
    let patch = json!({"metadata": {"annotations": {names::ANNOTATION_RELEASE_REQUESTED: why}}});
    let (name, params) = (inventory.secret_name(host), PatchParams::default());
    let mut last = String::new();
    // The machine may have had the virtual IP.
    for _ in 0..15 {
        match api
            .patch_metadata(&name, &params, &Patch::Merge(&patch))
            .await
        {
            Ok(_) => return Ok(()),
            Err(kube::Error::Api(status)) if status.code < 500 => return Err(status.message),
            Err(error) => last = super::reason(&error),
        }
        sleep(Duration::from_secs(2)).await;
    }
    Err(format!("cannot annotate Secret {name}: {last}"))
}
