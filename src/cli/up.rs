//! `seedbed up`: from servers with SSH to a cluster that runs Seedbed and manages itself.

use std::io::Write;
use std::path::PathBuf;

use clap::Args;

use super::args::{Files, SiteArgs};
use crate::deliver::Options;
use crate::ops::identity::Recipient;
use crate::ops::{self, Result};

/// Make a cluster that manages itself, from servers with SSH.
///
/// FILE has one ControlPlane with its NodePools, Secrets and ConfigMaps, as `seedbed init` prints them. Needs no seed, and no registry
/// for Seedbed: the machines make its image from this binary.
///
/// You can interrupt it, and run it again at any time. It then applies FILE, sets up new machines, and gives the cluster this
/// build of Seedbed, unless Helm has taken the installation over.
#[derive(Args)]
pub(super) struct Up {
    #[command(flatten)]
    manifests: Files,

    /// Public key of age that can decrypt the copy of the keys. It is remembered, and can be given several times. Default: that
    /// of ~/.config/seedbed/identity.txt, which is made if nobody else could decrypt it.
    #[arg(long = "recipient", value_name = "KEY")]
    recipients: Vec<Recipient>,

    /// File with the identity that opens that copy, if the kubeconfig is lost or has expired. Default:
    /// ~/.config/seedbed/identity.txt.
    #[arg(long, value_name = "FILE")]
    identity: Option<PathBuf>,

    #[command(flatten)]
    options: Options,

    #[command(flatten)]
    pub site: SiteArgs,
}

pub(super) async fn up(args: Up, out: &mut impl Write) -> Result<()> {
    let site = args.site.open(&args.manifests.files, args.identity)?;
    Box::pin(ops::up::up(&site, &args.recipients, &args.options)).await?;
    Ok(write!(
        out,
        "{}",
        site.state.summary(site.name(), site.namespace())
    )?)
}
