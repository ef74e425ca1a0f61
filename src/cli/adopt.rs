//! `seedbed adopt`: takes over a cluster that kubeadm has made, while it runs.
//!
//! `survey` reads the machines into `found`, and `api` asks the cluster. The pure middle follows: `draft` writes a manifest, `review`
//! renders a manifest with the cluster's `keys` and compares each file by the rules in `meaning`, and `obstacles` judges the rest.
//! Only `take_over` and `undo` change anything, with the `.sh` files.

mod api;
mod draft;
mod findings;
#[doc(hidden)]
pub mod found;
mod keys;
#[doc(hidden)]
pub mod meaning;
mod obstacles;
mod review;
mod survey;
mod take_over;
#[cfg(test)]
mod tests;
mod undo;

use std::io::Write;
use std::path::PathBuf;

use clap::Args;

use self::api::Workload;
use self::draft::Draft;
use self::findings::Findings;
use self::review::Review;
use self::survey::Survey;
use super::args::SshConfig;
use super::manifest::{self, Manifest};
use crate::deliver::{Options, Ssh};
use crate::ops::Result;
use crate::ops::identity::Recipient;
use crate::runtime::clock::Clock;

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

    /// User for SSH on Nodes that are no HOST. Default: that of the first HOST.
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
    ssh: SshConfig,
}

pub(super) async fn adopt(args: Adopt, out: &mut impl Write) -> Result<()> {
    let ssh = args.ssh.open()?;
    if args.files.is_empty() {
        return Box::pin(look(&args, &ssh, out)).await;
    }
    let mut manifest = manifest::as_written(&args.files)?;
    manifest.set_namespace(&manifest.namespace().unwrap_or_else(|| "default".to_owned()));
    obstacles::of_manifest(&manifest)?;
    let said = match args.undo {
        true => Box::pin(undo::undo(&args, &manifest, &ssh)).await?,
        false => Box::pin(take_over::take_over(&args, manifest, &ssh)).await?,
    };
    Ok(write!(out, "{}", super::printable(&said))?)
}

/// Prints the manifest even if something stands in the way, because the fix may be an edit of it.
async fn look(args: &Adopt, ssh: &Ssh, out: &mut impl Write) -> Result<()> {
    let (survey, workload) = Survey::discover(args, ssh).await?;
    let stored = match &workload {
        Some(workload) => workload.stored().await?,
        None => api::Stored::default(),
    };
    let (machines, mut findings) = (&survey.machines, Findings::default());
    let mut draft = Draft::new(&args.name, &args.namespace, machines, &stored)?;
    let reviewed = async {
        draft.fit(Clock::system().now())?;
        for addon in api::ADDONS {
            draft.spare(addon, workload.as_ref()).await?;
        }
        examine(&mut draft.manifest()?, &survey, workload.as_ref()).await
    };
    match reviewed.await {
        Ok(review) => findings = review.findings,
        Err(error) => findings.obstacle("the manifest", super::told(&*error)),
    }
    out.write_all(draft.text()?.as_bytes())?;
    findings.notes.splice(..0, draft.notes);
    findings.tell()?;
    let next = "nothing was changed. Review the manifest, and then run: seedbed adopt -f FILE";
    crate::reporter::say(&args.name, next);
    Ok(())
}

/// Compares a manifest with the machines, and with what the cluster's API says.
async fn examine(
    manifest: &mut Manifest,
    survey: &Survey,
    workload: Option<&Workload>,
) -> Result<Review> {
    let mut review = Review::new(manifest, &survey.machines, Clock::system().now())?;
    match workload {
        Some(workload) => workload.check(&survey.machines, &mut review).await?,
        None if review.has_expired() => {}
        None => review.findings.obstacle(
            "the API",
            "no API server is ready, although no certificate has expired; see journalctl -u kubelet on a machine",
        ),
    }
    Ok(review)
}

impl Adopt {
    pub(super) fn has_manifest(&self) -> bool {
        !self.files.is_empty()
    }
}
