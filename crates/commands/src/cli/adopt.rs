//! `seedbed adopt`: takes over a cluster that kubeadm has made, while it runs.

use std::io::Write;
use std::path::PathBuf;

use clap::Args;

use super::args::SshConfig;
use super::wrap::plain_for_stdout;
use crate::context::Context;
use crate::deliver::Options;
use crate::ops::adopt::{self, Look, Request};
#[doc(hidden)]
pub use crate::ops::adopt::{found, meaning};
use crate::ops::identity::Recipient;
use crate::ops::{Result, manifest};

/// Take over a running kubeadm cluster, without restarting anything.
///
/// Without --file it only looks: it reads the machines over SSH, prints a manifest that describes them as they are, and lists
/// what stands in the way. With --file it compares once more, asks, stores the keys in the seed, and gives each machine its agent.
/// You can interrupt it, and run it again.
#[derive(Args)]
pub(super) struct Adopt {
    /// Machines of the cluster: host, user@host or aliases of your SSH configuration. One of the control plane is enough while the API
    /// answers: other Nodes are reached at their addresses. Default: the Nodes of the current kubeconfig's cluster.
    #[arg(value_name = "HOST", conflicts_with = "files")]
    hosts: Vec<String>,

    /// User for SSH on Nodes not listed as HOST. Default: that of the first HOST.
    #[arg(long, value_name = "USER", conflicts_with = "files")]
    ssh_user: Option<String>,

    /// Leave this worker out. Can be given several times.
    #[arg(long, value_name = "NODE", conflicts_with = "files")]
    without: Vec<String>,

    /// Name of the ControlPlane.
    #[arg(long, default_value = "prod", conflicts_with = "files")]
    name: String,

    /// Namespace of the objects.
    #[arg(short, long, default_value = "clusters", conflicts_with = "files")]
    namespace: String,

    /// Adopt the cluster with this manifest. Can be given several times.
    #[arg(short, long = "file", alias = "filename", value_name = "FILE")]
    files: Vec<PathBuf>,

    /// Kubeconfig of the seed that is to manage it. Default: the cluster becomes its own seed, as with `seedbed up`.
    #[arg(long, value_name = "FILE", requires = "files")]
    seed: Option<PathBuf>,

    /// Give the cluster back to kubeadm: remove what Seedbed has added to the machines, the cluster and the seed.
    #[arg(long, requires = "files")]
    undo: bool,

    /// Do not ask.
    #[arg(short, long, requires = "files")]
    yes: bool,

    /// Without --seed: directory for the kubeconfig and the encrypted copy of the keys. Default: NAME.seedbed.
    #[arg(long, value_name = "DIR", requires = "files", conflicts_with = "seed")]
    state: Option<PathBuf>,

    /// Public key of age that can decrypt that copy. Can be given several times. Default: that of
    /// ~/.config/seedbed/identity.txt, which is made if it is missing.
    #[arg(
        long = "recipient",
        value_name = "KEY",
        requires = "files",
        conflicts_with = "seed"
    )]
    recipients: Vec<Recipient>,

    #[command(flatten)]
    options: Options,

    #[command(flatten)]
    pub ssh: SshConfig,
}

pub(super) async fn adopt(context: &Context, args: Adopt, out: &mut impl Write) -> Result<()> {
    let ssh = args.ssh.open(context)?;
    if args.files.is_empty() {
        let look = Look {
            hosts: &args.hosts,
            ssh_user: args.ssh_user.as_deref(),
            without: &args.without,
            name: &args.name,
            namespace: &args.namespace,
        };
        return Box::pin(adopt::look(&look, &ssh, |text| {
            out.write_all(text.as_bytes())
        }))
        .await;
    }
    let mut manifest = manifest::as_written(&args.files)?;
    manifest.set_namespace(&manifest.namespace().unwrap_or_else(|| "default".to_owned()));
    let request = Request {
        seed: args.seed.as_deref(),
        state: args.state,
        recipients: &args.recipients,
        has_agreed: args.yes,
        options: &args.options,
    };
    let said = if args.undo {
        Box::pin(adopt::undo(&request, &manifest, &ssh)).await?
    } else {
        Box::pin(adopt::take_over(&request, manifest, &ssh)).await?
    };
    Ok(write!(out, "{}", plain_for_stdout(&said))?)
}

impl Adopt {
    pub(super) fn has_manifest(&self) -> bool {
        !self.files.is_empty()
    }
}
