//! Takes over a cluster that kubeadm has made, while it runs.
//!
//! `survey` reads the machines into `found`, and `api` asks the cluster. The pure middle follows: `draft` writes a manifest, `review`
//! renders a manifest with the cluster's `keys` and compares each file by the rules in `meaning`, and `obstacles` judges the rest.
//! `take_over` lists the steps that change anything: `revive` renews expired certificates, `marks` labels the Nodes, and `capsule` packs
//! the keys. `undo` is the way back.

mod api;
mod capsule;
mod draft;
mod findings;
pub mod found;
mod keys;
mod marks;
pub mod meaning;
mod obstacles;
mod review;
mod revive;
mod survey;
mod take_over;
#[cfg(test)]
mod tests;
mod undo;

use std::io;
use std::path::{Path, PathBuf};

use self::api::Workload;
use self::draft::Draft;
use self::findings::Findings;
use self::review::Review;
use self::survey::Survey;
pub(crate) use self::take_over::take_over;
pub(crate) use self::undo::undo;
use super::Result;
use super::identity::Recipient;
use super::manifest::Manifest;
use crate::context::Context;
use crate::deliver::{Options, Ssh};

const COMPARING: &str = "comparing the cluster with the manifest";

/// Where to look for a cluster, and what to call it.
pub(crate) struct Look<'a> {
    pub hosts: &'a [String],
    /// For the other Nodes.
    pub ssh_user: Option<&'a str>,
    /// Workers to leave out.
    pub without: &'a [String],
    pub name: &'a str,
    pub namespace: &'a str,
}

pub(crate) struct Request<'a> {
    /// Its kubeconfig. `None`: the cluster becomes its own seed.
    pub seed: Option<&'a Path>,
    pub state: Option<PathBuf>,
    pub recipients: &'a [Recipient],
    pub has_agreed: bool,
    pub options: &'a Options,
}

/// Has the manifest printed even if something stands in the way, because the fix may be an edit of it.
pub(crate) async fn look(
    args: &Look<'_>,
    ssh: &Ssh,
    print: impl FnOnce(&str) -> io::Result<()>,
) -> Result<()> {
    let (survey, workload) = Survey::discover(args, ssh).await?;
    let stored = match &workload {
        Some(workload) => workload.stored().await?,
        None => api::Stored::default(),
    };
    let (machines, mut findings) = (&survey.machines, Findings::default());
    let mut draft = Draft::new(args.name, args.namespace, machines, &stored)?;
    let reviewed = async {
        draft.fit(ssh.context.clock.now())?;
        for addon in api::ADDONS {
            draft.spare(addon, workload.as_ref()).await?;
        }
        examine(
            &ssh.context,
            &mut draft.manifest()?,
            &survey,
            workload.as_ref(),
        )
        .await
    };
    match ssh
        .context
        .show_if_slow(args.name, COMPARING, reviewed)
        .await
    {
        Ok(review) => findings = review.findings,
        Err(error) => findings.obstacle("the manifest", super::told(&*error)),
    }
    print(&draft.text()?)?;
    findings.notes.splice(..0, draft.notes);
    findings.tell(&ssh.context)?;
    let next = "nothing was changed. Review the manifest, and then run: seedbed adopt -f FILE";
    ssh.context.say(args.name, next);
    Ok(())
}

/// Compares a manifest with the machines, and with what the cluster's API says.
async fn examine(
    context: &Context,
    manifest: &mut Manifest,
    survey: &Survey,
    workload: Option<&Workload>,
) -> Result<Review> {
    let mut review = Review::new(manifest, &survey.machines, context.clock.now())?;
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
