//! `seedbed diff`: what a changed manifest changes, file by file on machines and object by object in the new cluster.
//!
//! `ops::compare` renders both sides, `text` compares two texts, and `report` describes what differs where.

mod report;
mod text;

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;

use super::machines::Rendered;
use super::manifest::{self, Manifest, title};
use crate::context::Context;
use crate::ops::commit::documents::{self, Documents};
use crate::ops::commit::refusals;
use crate::ops::compare::{SideError, sides, stored};
use crate::ops::{input, objects, plan};

/// Show what a changed manifest changes on machines and in the new cluster.
///
/// Compares FILE with the same objects in the seed, and with everything there that depends on them: a changed
/// ControlPlane can change the machines of its NodePools. With --old, it compares two manifests and needs no
/// cluster. Nothing is written. A field that FILE does not have counts as not set.
///
/// Prints a unified diff for each file of a machine and each object of the new cluster. Machines on which the
/// same lines change are listed together. Private keys, tokens, passwords and the content of Secrets are masked; for a
/// certificate, you see what it is for. The last line names the machines that have to boot again to get the change.
/// Others get it from their agents while they run, as `seedbed plan` shows.
///
/// Not compared is what only the first boot reads, such as the initial members of etcd, and what only the operator
/// reads, such as drain.timeout: `kubectl diff` shows that.
///
/// Some fields cannot be changed once an object exists, such as network.serviceCIDRs. With --old, this command says so.
/// Otherwise, `seedbed plan` does.
///
/// Exits with 0 if nothing differs, 1 if something does, and 2 on an error.
#[derive(Args)]
pub(super) struct Diff {
    #[command(flatten)]
    manifests: super::args::Files,

    /// Manifest or directory to compare with, instead of the seed. Can be given several times.
    #[arg(long, value_name = "FILE")]
    old: Vec<PathBuf>,

    /// Namespace in the seed of objects that name none. Default: the current context's.
    #[arg(short, long, conflicts_with = "old")]
    namespace: Option<String>,
}

/// Prints the differences; the exit code says whether there are any.
pub(super) async fn diff(
    context: &Context,
    args: Diff,
    out: &mut impl Write,
) -> Result<ExitCode, Box<dyn Error>> {
    let report = if args.old.is_empty() {
        let mut new = manifest::read(&args.manifests.files)?;
        let client = stored::reach(context, &mut new, args.namespace).await?;
        let mut old = stored::read(&client, &mut new).await?;
        old.default_agent_images();
        new.default_agent_images();
        compare(&old, &new, &[])?
    } else {
        let ((old, old_documents), (new, new_documents)) =
            (read(&args.old)?, read(&args.manifests.files)?);
        let objects = new_documents
            .clusters()
            .flat_map(|cluster| new_documents.objects_of(cluster));
        compare(
            &old,
            &new,
            &refusals::of_objects(&old_documents, &new_documents, objects),
        )?
    };
    out.write_all(report.as_bytes())?;
    Ok(ExitCode::from(u8::from(!report.is_empty())))
}

fn read(paths: &[PathBuf]) -> Result<(Manifest, Documents), Box<dyn Error>> {
    let found = documents::read(paths)?;
    let mut manifest = manifest::of_documents(
        found.clone(),
        &Vec::from_iter(paths.iter().map(|path| input::name(path))),
    )?;
    manifest.default_agent_images();
    Ok((manifest, Documents::new(&found)?))
}

/// A line for each addon that differs. Its content may be from a Secret, so that is not shown.
fn addons(old: &Manifest, new: &Manifest) -> String {
    let mut text = String::new();
    for object in &new.control_planes {
        let [before, after] = [old, new].map(|side| {
            let mut own = side.clone();
            own.control_planes
                .retain(|other| other.metadata.name == object.metadata.name);
            let contents = BTreeMap::from_iter(
                own.addons()
                    .map(|(name, content)| (name.to_owned(), content)),
            );
            own.control_planes.first().map(|_| contents)
        });
        for (before, after) in before.iter().zip(&after) {
            for name in BTreeSet::from_iter(before.keys().chain(after.keys())) {
                let what = match (before.get(name), after.get(name)) {
                    (Some(_), None) => "is no longer applied, and its objects stay",
                    (None, _) => "is new",
                    (old, new) if old != new => "changes, and is applied again",
                    _ => continue,
                };
                text += &format!("{}: addon {name} {what}\n", title(object));
            }
        }
    }
    text
}

/// A line for each pool whose workers get another kubelet, which is none of their files.
fn kubelets(old: &Manifest, new: &Manifest) -> String {
    let [old, new] = [old, new].map(|side| {
        objects::resolve(&plan::once_upgraded(side))
            .map(|objects| objects.node_pools)
            .unwrap_or_default()
    });
    let lines = new.iter().filter_map(|pool| {
        let (before, after) = (
            old.iter()
                .find(|old| old.name == pool.name)?
                .cluster
                .version,
            pool.cluster.version,
        );
        (before != after).then(|| {
            format!(
                "NodePool {}: its kubelets go from {before} to {after}\n",
                pool.name
            )
        })
    });
    lines.collect()
}

/// Describes the differences for people; empty if there are none. `refusals` say why the seed would not take them.
fn compare(old: &Manifest, new: &Manifest, refusals: &[String]) -> Result<String, SideError> {
    let [before, after] = sides(old, new)?;
    let known = surplus(old, &before);
    let mut leaving = surplus(new, &after);
    leaving.retain(|object, count| known.get(object) != Some(count));
    Ok(report::report(
        [&before, &after],
        &leaving,
        addons(old, new) + &kubelets(old, new),
        refusals,
    ))
}

/// How many more machines with an etcd member each object has than its spec asks for. Which ones
/// leave depends on their state at that time.
fn surplus(manifest: &Manifest, rendered: &[Rendered]) -> BTreeMap<String, usize> {
    let control_planes = manifest.control_planes.iter();
    let control_planes = control_planes.map(|one| (title(one), one.spec.replicas));
    let etcd_clusters = manifest.etcd_clusters.iter();
    let etcd_clusters = etcd_clusters.map(|one| (title(one), one.spec.size));
    let wanted: BTreeMap<String, i32> = control_planes.chain(etcd_clusters).collect();
    let surplus = rendered.iter().filter_map(|object| {
        let title = object.title();
        let wanted = usize::try_from(*wanted.get(&title)?).ok()?;
        let more = object.machines.len().checked_sub(wanted)?;
        (more > 0).then_some((title, more))
    });
    surplus.collect()
}

#[cfg(test)]
mod tests;
