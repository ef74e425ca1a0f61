//! `seedbed deliver`: sets up machines that run already, from their Secrets in the seed.

use std::error::Error;
use std::path::PathBuf;
use std::rc::Rc;

use clap::Args;
use kube::Api;
use seedbed_clients::own_image;

use super::args::SshConfig;
use super::inventory::Inventory;
use super::seed;
use crate::context::Context;
use crate::deliver::{Delivery, Options, Program, Target};
use crate::ops::delivery::Watcher;

/// Set up running machines over SSH.
///
/// Checks all machines, and then runs the script of each one's machine config there (spec.machineConfig.format: Script). A machine
/// that is set up stays as it is, except that it gets its agent if it lacks one, and a worker without a Node joins
/// again. Uses the current kubeconfig, and your own ssh with its configuration. The user on the machines is root, or has sudo.
#[derive(Args)]
pub(super) struct Deliver {
    /// Name of a ControlPlane, or else of an EtcdCluster, or else of a NodePool. Default: the only cluster, without its workers.
    name: Option<String>,

    /// Machines of its spec. Default: all but spares.
    #[arg(value_name = "MACHINE")]
    machines: Vec<String>,

    /// Keep setting up and repairing all machines of the namespace, and report on their objects. The chart's delivery runs this.
    #[arg(long, conflicts_with_all = ["name", "check", "again", "ignore", "ask_sudo_password"])]
    watch: bool,

    /// With --watch: the private key that ssh logs in with. It can open the backups of clusters that name no recipients.
    #[arg(
        long,
        value_name = "FILE",
        default_value = "/ssh/key",
        requires = "watch"
    )]
    ssh_key: PathBuf,

    /// Only check the machines.
    #[arg(long)]
    check: bool,

    /// Do not ask before connecting. Whoever can edit the object decides where your SSH key is used, and what runs there.
    #[arg(short, long)]
    yes: bool,

    #[command(flatten)]
    options: Options,

    #[command(flatten)]
    ssh: SshConfig,

    /// Namespace. Default: the current context's, or else the only one that fits.
    #[arg(short, long)]
    namespace: Option<String>,
}

pub(super) async fn deliver(context: &Context, args: Deliver) -> Result<(), Box<dyn Error>> {
    if args.watch {
        return watch(context, args).await;
    }
    let (client, namespace, name) =
        seed::choose(context, args.name.as_deref(), args.namespace.as_deref()).await?;
    let inventory = Inventory::find(&client, &namespace, &name).await?;
    let secrets = Api::namespaced(client, &namespace);
    let mut targets: Vec<Target> = Vec::new();
    for name in &args.machines {
        if targets.iter().all(|target| target.host.name != *name) {
            let host = inventory.host(name)?;
            targets.push(inventory.awaited_target(context, &secrets, host).await?);
        }
    }
    for host in inventory.hosts.iter().filter(|_| args.machines.is_empty()) {
        match inventory.target(&secrets, host).await? {
            Some(target) => targets.push(target),
            None => context.say(&host.name, "has no machine config, and is left out"),
        }
    }
    if targets.is_empty() {
        let (title, name) = (&inventory.title, &inventory.arguments);
        return Err(format!(
            "no listed machine of {title} has a machine config; see seedbed status {name}"
        )
        .into());
    }
    if args.options.binary.is_some() && targets.iter().all(|it| it.own_image().is_none()) {
        context.say("warning", "--binary has no effect, because no agent of these machines runs from an image that is made of one");
    }
    for Target { host, .. } in &targets {
        context.say(&host.name, &format!("ssh {}", host.destination));
    }
    context.confirm("Log in to these machines, and become root?", args.yes)?;
    let ssh = args.ssh.open(context)?;
    let delivery = Delivery::check(&ssh, &targets, &args.options).await?;
    if args.check {
        delivery.describe();
        return Ok(());
    }
    for host in delivery.run().await? {
        inventory.rejoined(context, &secrets, host).await?;
    }
    Ok(())
}

async fn watch(context: &Context, args: Deliver) -> Result<(), Box<dyn Error>> {
    let (client, namespace) = seed::connect(context, args.namespace).await?;
    let mut program = Program::read(args.options.binary.as_deref())?;
    if let Some(image) = own_image::get().or_else(own_image::from_environment) {
        program.stand_in_for(image);
    }
    let watcher = Watcher {
        context,
        client,
        namespace,
        program: Rc::new(program),
        ssh_key: &args.ssh_key,
        open_ssh: &|context| args.ssh.open(context),
    };
    Box::pin(watcher.run()).await;
    Ok(())
}
