//! `seedbed plan`: what a manifest would change, and how far the rollout of a change is.

mod commit;

use std::collections::BTreeSet;
use std::error::Error;
use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use clap::Args;
use seedbed_core::builtin;
use seedbed_core::crd::{ControlPlane, NodePool};
use seedbed_core::resolve::control_plane::Resolved;
use seedbed_core::resolve::fields::newer_programs;
use seedbed_core::versions::fixed_etcd;
use seedbed_core::versions::{KUBELETS_BEHIND, images};
use seedbed_diagnosis::Outcome;
use serde_json::{Value, json};

use super::manifest;
use super::output::{Answer, Output, Text, Title, Tone, with_markdown};
use super::seed::{self, Owner};
use crate::context::Context;
use crate::ops::apply::Unnoted;
use crate::ops::commit::ChangeKind;
use crate::ops::compare::stored;
use crate::ops::plan::{NO_WAY_BACK, View, exit_code, outcome, resolved, text};
use crate::ops::review::{Change, Seen};
use crate::ops::state::State;

/// Show how a change reaches running machines, and what clients notice.
///
/// For a ControlPlane, an EtcdCluster on its own machines or a NodePool, it shows what each machine runs and gets, which one is
/// next, what the rollout waits for, and how to approve it.
///
/// With --file, it shows each field that the manifest changes, and then the same as if you had applied it. For a control plane, it also shows the Kubernetes
/// versions on the way, and the images that machines pull for them. Nothing is written; `seedbed diff` shows everything else
/// that would change.
///
/// Uses the current kubeconfig. docs/upgrades.md explains the rules.
///
/// With --old, it needs no cluster: it compares two sets of files with any number of clusters, as for a pull request, and
/// assumes healthy machines. It then exits with 0, with 1 for a change that --fail-on names, or with 2 if the seed would refuse one.
///
/// Exit code: 0 when every machine is up to date; 1 while machines are changed or wait for a maintenance window, or the plan
/// has to be approved; 2 when the change failed on a machine, when another problem blocks the rollout, or when the
/// object cannot be read.
#[derive(Args)]
#[command(mut_arg("output", with_markdown))]
pub(super) struct Plan {
    /// Name of a ControlPlane, EtcdCluster or NodePool. If a NodePool has the name of its ControlPlane, both are shown.
    /// Default: the only cluster; with --file, all in the manifest, and the NodePools of its ControlPlanes.
    name: Option<String>,

    /// Manifest with the object as it is to be. Can be given several times; "-" reads standard input.
    #[arg(short, long = "file", alias = "filename", value_name = "FILE")]
    files: Vec<PathBuf>,

    /// File or directory with the objects as they were. Can be given several times, and --file then takes directories, too.
    #[arg(long, value_name = "FILE", requires = "files", conflicts_with_all = ["name", "namespace"])]
    old: Vec<PathBuf>,

    /// With --old: exit with 1 if a change is of one of these kinds, separated by commas.
    #[arg(long, value_name = "KIND", value_delimiter = ',', requires = "old")]
    fail_on: Vec<ChangeKind>,

    /// Namespace. Default: the current context's, or else the only one that fits.
    #[arg(short, long)]
    namespace: Option<String>,

    /// Keep running, and show each change and the rollout's progress.
    #[arg(short, long, conflicts_with = "files")]
    watch: bool,

    #[command(flatten)]
    output: Output,
}

/// Prints the plan. The exit code is the highest of all objects shown.
pub(super) async fn plan(
    context: &Context,
    args: Plan,
    out: &mut impl Write,
) -> Result<ExitCode, Box<dyn Error>> {
    if !args.old.is_empty() {
        let answer = commit::answer(
            [&args.old, &args.files],
            &args.fail_on,
            args.output.is_markdown(),
            context.clock.now(),
        )?;
        return args.output.print(&answer, out);
    } else if args.output.is_markdown() {
        return Err("--output markdown needs --old; add that, or choose json or yaml".into());
    } else if !args.files.is_empty() {
        return args.output.print(&of_manifest(context, &args).await?, out);
    }
    let (client, namespace, name) =
        seed::choose(context, args.name.as_deref(), args.namespace.as_deref()).await?;
    let name = &name;
    let read = async || {
        let owner = seed::owner_of_machines(&client, &namespace, name).await?;
        let pool: Option<Arc<NodePool>> = seed::find(&client, &namespace, name).await?;
        let control_plane = match &owner {
            Some(Owner::ControlPlane(object)) => Some(&**object),
            _ => None,
        };
        let newer = newer(control_plane, pool.as_deref());
        let owner = owner.map(|owner| match owner {
            Owner::ControlPlane(object) => View::from(&*object),
            Owner::EtcdCluster(object) => View::from(&*object),
        });
        let views = owner.into_iter().chain(pool.as_deref().map(View::from));
        let answer = answer("", &views.collect::<Vec<_>>());
        let mut answer = answer.ok_or_else(|| seed::nothing(name, &namespace))?;
        answer.text.push(&newer);
        Ok(answer)
    };
    args.output.show(args.watch, read, out).await
}

/// A line for each program and built-in addon of which Seedbed knows a newer release.
fn newer<'a>(
    control_planes: impl IntoIterator<Item = &'a ControlPlane>,
    pools: impl IntoIterator<Item = &'a NodePool>,
) -> String {
    let mut notes = BTreeSet::new();
    for ControlPlane { spec, .. } in control_planes {
        notes.extend(newer_programs(spec.machine_config.as_ref()));
        notes.extend(builtin::newer(spec));
        let tag = spec
            .etcd
            .as_ref()
            .and_then(|etcd| etcd.image_tag.as_deref());
        if let Some(tag) = tag
            && let Some(fixed) = fixed_etcd(tag)
        {
            notes.insert(format!(
                "spec.etcd.imageTag is {tag}, which has known flaws; remove it, or set {fixed}"
            ));
        }
    }
    for pool in pools {
        notes.extend(newer_programs(pool.spec.machine_config.as_ref()));
    }
    notes.into_iter().map(|note| note + "\n").collect()
}

/// `None` without any object.
fn answer(review: &str, views: &[View]) -> Option<Answer> {
    let mut all = Text::default();
    all.push(review);
    for view in views {
        all.push_headed(outcome(view).tone(), &text(view));
    }
    Some(Answer {
        code: views.iter().map(exit_code).max()?,
        text: all,
        data: json!({"items": views.iter().map(View::data).collect::<Value>()}),
        progress: views.iter().map(View::progress_line).collect(),
    })
}

/// How a manifest would change running machines.
async fn of_manifest(context: &Context, args: &Plan) -> Result<Answer, Box<dyn Error>> {
    let mut given = manifest::as_written(&args.files)?;
    given.check_builtins()?;
    let client = stored::reach(context, &mut given, args.namespace.clone()).await?;
    let change = Change::read(&client, &given, Unnoted::Go).await?;
    let seen = State::of_kubeconfig(context)
        .filter(|state| {
            given
                .names()
                .contains(&format!("ControlPlane {}", state.cluster()))
        })
        .and_then(|state| state.seen());
    let review = change.review(&seen.unwrap_or_else(|| Seen::last_applied(&change.old)));
    let (name, new) = (&args.name, &change.new);
    let views = change.rollouts(name.as_deref(), context.clock.now())?;
    let mut later = String::new();
    for object in &new.control_planes {
        if views.iter().any(|view| view.title == Title::of(object)) {
            later += &releases(&resolved(object, new)?);
        }
    }
    let Some(mut answer) = answer(&review.to_string(), &views) else {
        let name = name
            .as_ref()
            .map_or_else(String::new, |name| format!(" {name:?}"));
        let why = format!("the files have no ControlPlane{name}, nor an EtcdCluster or a NodePool");
        return Err(why.into());
    };
    answer.text.push(&later);
    answer
        .text
        .push(&newer(&new.control_planes, &new.node_pools));
    answer.data["upgrade"] = json!(later.trim_end());
    answer.data["review"] = review.data();
    if review.machines.departures.has_drain {
        answer.code = answer.code.max(Outcome::of_plan(None, false).exit_code());
    }
    if let Some(why) = &review.held {
        answer
            .text
            .push_headed(Tone::Critical, &format!("held: {why}\n"));
        answer.code = Outcome::ActionNeeded.exit_code();
    }
    Ok(answer)
}

/// The releases of an upgrade, which kubelets each one allows, and the images and kubelets that
/// machines lack. Empty without an upgrade to another minor release.
fn releases(resolved: &Resolved) -> String {
    let versions = &resolved.versions;
    if versions.later.is_empty() {
        return String::new();
    }
    let mut text = "releases that all machines get, one after another:\n".to_owned();
    for step in &versions.later {
        let oldest = step.version.minor.saturating_sub(KUBELETS_BEHIND);
        text += &format!("  {step}, with kubelets of v1.{oldest} or later\n");
    }
    text += &format!("  {NO_WAY_BACK}\nimages that machines pull for that:\n");
    let known = images(&resolved.control_plane).unwrap_or_default();
    let new = resolved.images().into_iter();
    for image in new.filter(|image| !known.contains(image)) {
        text += &format!("  {image}\n");
    }
    let source = resolved.control_plane.kubelet_source.as_ref();
    if let Some(source) = source.filter(|_| resolved.control_plane.restarts_in_place) {
        text += &match source.address(versions.wanted, "{architecture}") {
            Some(from) => format!("kubelets that they fetch after the last release:\n  {from}\n"),
            None => format!(
                "kubelets to install after the last release: {}\n",
                versions.wanted
            ),
        };
    }
    text
}

#[cfg(test)]
mod tests {
    use seedbed_core::resolve::control_plane::{Inputs, resolve};
    use serde_json::{Value, json};

    use super::*;
    use crate::minimal;

    #[test]
    fn an_upgrade_is_told_with_its_releases_and_images() {
        let told = |runs: &str, source: Value| {
            let object: ControlPlane = minimal::three_machines(json!({
                "spec": {
                    "agent": {"enabled": true, "image": "registry.example.net/seedbed:0.1.0"},
                    "kubelet": {"source": source},
                    "rollout": {"strategy": "InPlace"},
                },
                "status": {"version": runs},
            }));
            releases(&resolve(&object, &Inputs::default()).unwrap())
        };
        let text = told("v1.35.12", json!({"url": {}}));
        for line in [
            "\n  v1.36.8 with etcd 3.6.18-0, with kubelets of v1.33 or later\n",
            "\n  v1.37.1 with etcd 3.7.5-0, with kubelets of v1.34 or later\n  no way back: for etcd, ",
            "\n  registry.k8s.io/kube-apiserver:v1.36.8\n",
            "\n  registry.k8s.io/etcd:3.7.5-0\n",
            "\n  https://dl.k8s.io/release/v1.37.1/bin/linux/{architecture}/kubelet\n",
        ] {
            assert!(text.contains(line), "{text}");
        }
        assert!(!text.contains("kube-apiserver:v1.35.12"), "{text}");
        let text = told("v1.36.8", json!({"url": {}}));
        let (steps, _) = text.split_once("images that ").unwrap();
        let page = include_str!("../../../../docs/upgrades.md");
        assert!(page.contains(steps), "docs/upgrades.md lacks\n{text}");
        let text = told("v1.35.12", json!({"manual": {}}));
        let install = "kubelets to install after the last release: v1.37.1\n";
        assert!(text.ends_with(install), "{text}");
        assert_eq!(told("v1.37.1", Value::Null), "");
    }
}
