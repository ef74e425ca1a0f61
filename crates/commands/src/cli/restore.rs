//! `seedbed restore`: has a seed restore a cluster, or rescues one that manages itself.

use std::io::Write;
use std::path::PathBuf;

use clap::Args;
use seedbed_core::crd::{RestorePlan, RestoreRole};
use seedbed_diagnosis::Shell;
use seedbed_operator::planners::restore::plan::OUTAGE;

use super::args::SiteArgs;
use super::seed;
use super::wrap::plain_for_stdout;
use crate::context::Context;
use crate::deliver::Options;
use crate::ops::rescue::{self, Proposal, Request};
use crate::ops::site::Site;
use crate::ops::{Result, argument, restore};

/// Repair a lost quorum, or go back to a backup.
///
/// Shows a plan, and stops nothing until you agree. Without --backup, a new etcd cluster starts with the newest data: that of a
/// surviving member, or the newest backup. Old data is moved aside, and machines that still run join again. If you interrupt the command,
/// run it again: it plans and asks anew until a member has stopped, and goes on after that.
///
/// With --file, for a cluster that manages itself, it needs only SSH, the state directory and your identity. It then also renews
/// expired certificates, and sets up blank servers. Otherwise it uses the
/// current kubeconfig, which is that of the seed.
#[derive(Args)]
pub(super) struct Restore {
    /// Name of a ControlPlane, or else of an EtcdCluster. Default: the only cluster.
    #[arg(conflicts_with = "files")]
    name: Option<String>,

    /// Namespace. Default: the current context's, or else the only one that fits.
    #[arg(short, long, conflicts_with = "files")]
    namespace: Option<String>,

    /// Manifest of a cluster that manages itself. Can be given several times.
    #[arg(short, long = "file", value_name = "FILE")]
    files: Vec<PathBuf>,

    /// Restore this backup, or the `latest`. With --file, also a directory of `seedbed backup now --output`.
    #[arg(long, value_name = "NAME|DIR")]
    backup: Option<String>,

    /// File with the age identity that opens the backup and the keys. A seed has it until the restore ends. Default:
    /// the seed's own, or with --file ~/.config/seedbed/identity.txt.
    #[arg(long, value_name = "FILE")]
    identity: Option<PathBuf>,

    /// A machine that must not become the first member. With --file, it has to be off. May be repeated.
    #[arg(long, value_name = "MACHINE")]
    lost: Vec<String>,

    /// Approve the plan without asking. This confirms that unreachable machines are off.
    #[arg(short, long)]
    yes: bool,

    /// Withdraw a restore that was interrupted before it stopped a member, and delete what it has prepared.
    #[arg(long, requires = "files", conflicts_with_all = ["backup", "lost"])]
    abort: bool,

    #[command(flatten)]
    pub site: SiteArgs,

    #[command(flatten)]
    options: Options,
}

pub(super) async fn restore(context: &Context, args: Restore, out: &mut impl Write) -> Result<()> {
    if !args.files.is_empty() {
        let site = args
            .site
            .open(context, &args.files, args.identity.clone())?;
        if args.abort {
            return print(
                out,
                match Box::pin(rescue::abort(&site)).await? {
                    true => {
                        "The restore is withdrawn. It has changed none of the cluster's data.\n"
                    }
                    false => "This state directory has no restore to withdraw.\n",
                },
            );
        }
        let request = Request {
            backup: args.backup.as_deref(),
            lost: &args.lost,
            has_agreed: args.yes,
            options: &args.options,
        };
        let show = |proposal: &Proposal| print(out, &proposed(site.name(), proposal));
        let done = Box::pin(rescue::restore(&site, &request, show)).await?;
        return print(out, &rescued(&site, &done));
    }
    let Options {
        ignore,
        again,
        binary,
    } = &args.options;
    if args.site.ssh.is_given() || !ignore.is_empty() || *again || binary.is_some() {
        context.say("warning", "without --file, no machine is reached over SSH, so the options for that have no effect");
    }
    let (client, namespace, name) =
        &seed::choose(context, args.name.as_deref(), args.namespace.as_deref()).await?;
    let request = restore::Request {
        context,
        cluster: name,
        backup: args.backup.as_deref(),
        identity: args.identity.as_deref(),
        lost: &args.lost,
        has_agreed: args.yes,
    };
    let show = |plan: &RestorePlan| print(out, &format!("\n{}\n", described(name, plan, false)));
    let to_do = Box::pin(restore::restore(client, namespace, &request, show)).await?;
    let to_do: Vec<String> = to_do.iter().map(|text| format!("  - {text}\n")).collect();
    let text = format!(
        "\n{name} is restored.\n\n  seedbed status {name} -n {namespace}\n\nLeft for you:\n{}\n",
        to_do.concat()
    );
    print(out, &text)
}

fn print(out: &mut impl Write, text: &str) -> Result<()> {
    Ok(out.write_all(plain_for_stdout(text).as_bytes())?)
}

fn proposed(cluster: &str, proposal: &Proposal) -> String {
    let mut text = described(cluster, &proposal.plan, true) + "\n";
    if !proposal.review.is_empty() {
        text += &format!(
            "\nThe manifest is applied afterwards, and changes this:\n\n{}",
            proposal.review.to_string().trim_end()
        );
        text.push('\n');
    }
    let approved = proposal
        .approved
        .map(|time| format!("This restore was approved at {time}, and has not finished."));
    for note in proposal.warnings.iter().chain(&approved) {
        text += &format!("\n{note}\n");
    }
    text
}

/// What to say at the end of a rescue.
fn rescued(site: &Site, done: &rescue::Restored) -> String {
    let kubeconfig = site.state.file("kubeconfig");
    let kubeconfig = std::path::absolute(&kubeconfig).unwrap_or(kubeconfig);
    let mut text = format!(
        "\n{} is back, and manages itself.\n\n  export KUBECONFIG={}\n  seedbed status\n",
        site.name(),
        argument(&kubeconfig),
    );
    let shell = Shell::without_api(&site.flags);
    let up = shell.up().unwrap_or_default();
    if !done.not_back.is_empty() {
        text += &format!(
            "\nNot back yet: {}. To repair that:\n\n  {up}\n",
            done.not_back.join(", ")
        );
    }
    let Some(Proposal {
        plan, revives_keys, ..
    }) = &done.proposal
    else {
        return text;
    };
    let off = plan
        .machines
        .iter()
        .filter(|row| row.role == RestoreRole::Off);
    let (former, off): (Vec<_>, Vec<_>) = off.partition(|row| row.name == row.address);
    let [former, off] = [former, off].map(|rows| {
        rows.iter()
            .map(|row| &*row.name)
            .collect::<Vec<_>>()
            .join(", ")
    });
    let to_do = [
        revives_keys.then(|| format!("Revoked keys work again. Reset the workers that have newer ones, and run {}", shell.rotate())),
        (!off.is_empty()).then(|| format!("Turn on {off} one at a time, and they join by themselves. Or replace them in the manifest, and run {up}")),
        (!former.is_empty()).then(|| format!("Erase {former} before you turn them on again.")),
        plan.source_time.as_ref().map(|time| format!("Check volumes, load balancers and credentials that have changed since {time}.")),
        site.control_plane.etcd.stacked().map(|etcd| format!("Once you are sure of the result, delete the old data on each server: {}/member.*", etcd.data_dir)),
    ];
    text.push_str("\nLeft for you:\n");
    text.extend(
        to_do
            .into_iter()
            .flatten()
            .map(|line| format!("  - {line}\n")),
    );
    text
}

/// A plan, for the person who approves it. `sets_up`: the command sets up a new founder itself.
fn described(cluster: &str, plan: &RestorePlan, sets_up: bool) -> String {
    let source = match &plan.source_time {
        Some(time) => format!("backup {}, taken at {time}", plan.source),
        None => format!("the data on {}", plan.source),
    };
    let width = plan
        .machines
        .iter()
        .map(|one| one.name.len())
        .max()
        .unwrap_or(0);
    let rows = plan.machines.iter().map(|machine| {
        let what = match machine.role {
            RestoreRole::Founder => "starts the new cluster",
            RestoreRole::NewFounder if sets_up => "is set up, and starts the new cluster",
            RestoreRole::NewFounder => {
                "MUST BE OFF; starts the new cluster once you have installed it again"
            }
            RestoreRole::Rejoins => "stops, then joins the new cluster",
            RestoreRole::Off => {
                "MUST BE OFF or erased: unreachable machines may still serve the old cluster"
            }
        };
        format!("  {:width$}  {what}\n", machine.name)
    });
    format!(
        "Restore of {cluster}\n\n  Source: {source} (revision {})\n  Lost:   {}\n\n{}\n\
         {OUTAGE} Old data is moved aside, not deleted.",
        plan.revision,
        plan.expected_loss,
        rows.collect::<String>()
    )
}
