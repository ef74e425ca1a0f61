//! `seedbed up`: from servers with SSH to a cluster that runs Seedbed and manages itself.

use std::cell::RefCell;
use std::io::Write;
use std::path::PathBuf;

use clap::builder::Resettable;
use clap::{Args, Id};

use super::args::SiteArgs;
use super::wrap::plain_for_stdout;
use crate::context::Context;
use crate::deliver::Options;
use crate::ops::Result;
use crate::ops::identity::Recipient;
use crate::ops::seed::Run;
use crate::ops::up::{self, Request};

/// Make a cluster that manages itself, from servers with SSH.
///
/// FILE has one ControlPlane with its NodePools, Secrets and ConfigMaps, as `seedbed init` prints them. Needs no seed, and no registry
/// for Seedbed: the machines make its image from this binary.
///
/// You can interrupt it, and run it again at any time. It then repairs what machines have lost, shows what FILE changes, applies it,
/// sets up new machines,
/// and gives the cluster this build of Seedbed, unless the cluster has a newer one or Helm has taken the installation over.
#[derive(Args)]
#[command(mut_arg("state", |state| state.requires(Resettable::<Id>::Reset)))]
pub(super) struct Up {
    /// Manifest with the objects. Can be given several times; "-" reads standard input.
    #[arg(
        short,
        long = "file",
        alias = "filename",
        value_name = "FILE",
        default_value = "cluster.yaml"
    )]
    files: Vec<PathBuf>,

    /// Public key of age that can decrypt the copy of the keys. It is remembered, and can be given several times. Default: that
    /// of ~/.config/seedbed/identity.txt, which is made if nobody else could decrypt it.
    #[arg(long = "recipient", value_name = "KEY")]
    recipients: Vec<Recipient>,

    /// File with the identity that opens that copy, if the kubeconfig is lost or has expired. Default:
    /// ~/.config/seedbed/identity.txt.
    #[arg(long, value_name = "FILE")]
    identity: Option<PathBuf>,

    /// Run all checks, and show what would change. Changes nothing.
    #[arg(long)]
    check: bool,

    /// Agree to removals, downgrades and the other changes that are marked with "!", and to the restart of an only server.
    /// Without a terminal, these need this flag.
    #[arg(short, long)]
    yes: bool,

    #[command(flatten)]
    options: Options,

    #[command(flatten)]
    pub site: SiteArgs,
}

pub(super) async fn up(context: &Context, args: Up, out: &mut impl Write) -> Result<()> {
    let site = args.site.open(context, &args.files, args.identity)?;
    let run = if args.check { Run::Dry } else { Run::Real };
    let out = RefCell::new(out);
    let show = |text: &str| {
        Ok(out
            .borrow_mut()
            .write_all(plain_for_stdout(text).as_bytes())?)
    };
    let request = Request {
        recipients: &args.recipients,
        options: &args.options,
        run,
        has_agreed: args.yes,
        show: &show,
    };
    Box::pin(up::up(&site, &request)).await?;
    match run {
        Run::Dry => show("All checks have passed. Nothing was changed.\n"),
        Run::Real => show(&site.state.take_summary(site.name())),
    }
}
