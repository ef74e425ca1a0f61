//! Reads the machines of a cluster over SSH, and writes to them.

use std::fmt::Write;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures::{StreamExt, TryStreamExt, stream};
use k8s_openapi::api::core::v1::Node;
use kube::ResourceExt;
use seedbed_core::bounds::Bound;
use seedbed_core::domain::{shell_word, show};
use seedbed_core::machine::{KUBELET_FILES, NodeFile};

use super::api::{self, Workload};
use super::found::{Found, LOOK, READ};
use super::meaning::PACKAGED_DROP_IN;
use super::{Look, Result, obstacles};
use crate::deliver::{Host, Session, Ssh};
use crate::ops::inventory::Inventory;
use crate::ops::manifest::Manifest;
use crate::ops::{connect, told};

/// Machines that are read, or written to, at the same time.
pub(super) const AT_ONCE: usize = 16;
/// A mounted folder with more files is no set of settings.
const FOLDER_FILES: &str = "32";
/// Most files and folders that are read because a machine names them.
const INPUTS: usize = 128;

#[derive(Default)]
pub(super) struct Survey {
    pub machines: Vec<Found>,
    /// In the same order.
    pub sessions: Vec<Session>,
}

/// The machines of a manifest, by object. Those of the control plane come first.
pub(super) fn inventories(manifest: &Manifest) -> Vec<Inventory> {
    let object = &manifest.control_planes[0];
    let pools = manifest
        .node_pools
        .iter()
        .map(|pool| Inventory::of_pool(pool, Some(object)));
    [Inventory::of_control_plane(object)]
        .into_iter()
        .chain(pools)
        .collect()
}

impl Survey {
    /// The given hosts, and the other Nodes of their cluster.
    pub(super) async fn discover(args: &Look<'_>, ssh: &Ssh) -> Result<(Self, Option<Workload>)> {
        let mut survey = Self::default();
        let hosts: Vec<_> = args.hosts.iter().map(|host| (None, host.clone())).collect();
        survey.read(ssh, &hosts, &[]).await?;
        let nodes = match survey.workload(ssh).await? {
            Some(workload) => Some(api::nodes(&workload.client).await?),
            None if args.hosts.is_empty() => {
                let listed =
                    async { api::nodes(&connect::connect(&ssh.context, None).await?.0).await };
                let or_else = |error: Box<dyn std::error::Error>| {
                    format!("{}; or give the machines as HOST", told(&*error))
                };
                Some(listed.await.map_err(or_else)?)
            }
            None => None,
        };
        if let Some(nodes) = nodes {
            obstacles::of_nodes(&nodes)?;
            let is_node = |name: &&String| nodes.iter().any(|node| node.name_any() == **name);
            if let Some(name) = args.without.iter().find(|name| !is_node(name)) {
                let name = show(name);
                return Err(format!("--without: {name} is no Node; see kubectl get nodes").into());
            }
            let first = args.hosts.first().and_then(|host| host.rsplit_once('@'));
            let user = args.ssh_user.or(first.map(|(user, _)| user));
            let user = user.map_or_else(String::new, |user| format!("{user}@"));
            let others = nodes.iter().filter(|node| {
                let name = node.name_any();
                !args.without.contains(&name) && survey.machines.iter().all(|it| it.name != name)
            });
            let others: Vec<_> = others
                .map(|node| (Some(node.name_any()), format!("{user}{}", address(node))))
                .collect();
            let hint = |error: Box<dyn std::error::Error>| {
                format!(
                    "{}\nGive that machine as a HOST, or leave a worker out with --without.",
                    told(&*error)
                )
            };
            survey.read(ssh, &others, &[]).await.map_err(hint)?;
        }
        obstacles::of_machines(&survey.machines)?;
        let workload = survey.workload(ssh).await?;
        Ok((survey, workload))
    }

    /// The machines of a manifest, with the files that it names.
    pub(super) async fn of(manifest: &Manifest, ssh: &Ssh) -> Result<Self> {
        let hosts = inventories(manifest).into_iter().flat_map(|it| it.hosts);
        let hosts: Vec<_> = hosts
            .map(
                |Host {
                     name, destination, ..
                 }| (Some(name), destination),
            )
            .collect();
        let pools = manifest
            .node_pools
            .iter()
            .map(|pool| &pool.spec.machine_config);
        let configs = pools
            .chain([&manifest.control_planes[0].spec.machine_config])
            .flatten();
        let paths: Vec<&str> = configs
            .flat_map(|it| it.files.iter().flatten())
            .map(|it| &*it.path)
            .collect();
        let mut survey = Self::default();
        survey.read(ssh, &hosts, &paths).await?;
        Ok(survey)
    }

    /// Connects to one machine after another, so that a person can answer prompts. Each has its destination, and may have a name.
    async fn read(
        &mut self,
        ssh: &Ssh,
        hosts: &[(Option<String>, String)],
        paths: &[&str],
    ) -> Result<()> {
        let mut asked = Vec::new();
        for (name, destination) in hosts {
            let failed =
                move |why: String| format!("{}: {why}", name.as_ref().unwrap_or(destination));
            let session = ssh
                .connect(destination)
                .await
                .map_err(|error| failed(told(&error)))?;
            asked.push(async move {
                let about = name.as_ref().unwrap_or(destination);
                let found = ssh
                    .context
                    .show_if_slow(
                        about,
                        "reading its files",
                        read(&session, destination, paths),
                    )
                    .await
                    .map_err(|error| failed(told(&*error)))?;
                match name.as_ref().is_none_or(|name| *name == found.name) {
                    true => Ok((found, session)),
                    false => Err(failed(format!(
                        "{destination} is another machine, {}; correct its destination",
                        show(&found.name)
                    ))),
                }
            });
        }
        let read: Vec<_> = stream::iter(asked).buffered(AT_ONCE).try_collect().await?;
        for (found, session) in read {
            self.machines.push(found);
            self.sessions.push(session);
        }
        Ok(())
    }

    /// `None`: no API server is ready.
    pub(super) async fn workload(&self, ssh: &Ssh) -> Result<Option<Workload>> {
        Workload::open(&self.machines, &self.sessions, ssh).await
    }

    /// Runs the calls for each machine that has some. A truncated script runs nothing, because its last line makes them.
    pub(super) async fn write(&self, scripts: Vec<Option<String>>, what: &str) -> Result<()> {
        let all = self
            .each()
            .zip(scripts)
            .filter_map(|((found, session), calls)| {
                let script = format!(
                    "{}\nmain() {{\n:\n{}}}\nmain </dev/null\n",
                    include_str!("write.sh"),
                    calls?
                );
                Some(async move {
                    session.context.say(&found.name, what);
                    let done = session.run("exec sh", &[], script.as_bytes()).await;
                    done.map(drop).map_err(|error| {
                        format!(
                            "{}: {error}\nRun the same command again once that is solved.",
                            found.name
                        )
                    })
                })
            });
        Ok(stream::iter(all)
            .buffer_unordered(AT_ONCE)
            .try_collect()
            .await?)
    }

    pub(super) fn each(&self) -> impl Iterator<Item = (&Found, &Session)> {
        self.machines.iter().zip(&self.sessions)
    }
}

async fn read(session: &Session, destination: &str, paths: &[&str]) -> Result<Found> {
    let most = Bound::MachineSpecFiles.limit().to_string();
    let usual = [
        &[&*most, "/etc/kubernetes", PACKAGED_DROP_IN][..],
        &KUBELET_FILES,
    ]
    .concat();
    let mut found = Found::new(destination, &session.run(LOOK, &usual, &[]).await?)?;

    let mut more = found.inputs();
    more.insert(found.certificates_dir());
    more.extend(
        found.kubelet_config()["authentication"]["x509"]["clientCAFile"]
            .as_str()
            .map(str::to_owned),
    );
    let more = more
        .iter()
        .map(String::as_str)
        .take(INPUTS)
        .chain(paths.iter().copied());
    let more = more.filter(|path| path.starts_with('/') && !path.starts_with("/etc/kubernetes/"));
    let arguments: Vec<&str> = [FOLDER_FILES].into_iter().chain(more).collect();
    if arguments.len() > 1 {
        found.add(&session.run(READ, &arguments, &[]).await?)?;
    }
    Ok(found)
}

fn address(node: &Node) -> String {
    let mut addresses = node
        .status
        .iter()
        .flat_map(|it| it.addresses.iter().flatten());
    let own = addresses.find(|it| it.type_ == "InternalIP");
    own.map_or_else(|| node.name_any(), |it| it.address.clone())
}

/// A call of this function of `write.sh` for each file.
pub(super) fn calls(function: &str, files: &[NodeFile]) -> String {
    files.iter().fold(String::new(), |mut text, file| {
        let (path, content) = (shell_word(&file.path), STANDARD.encode(&*file.content));
        let _ = writeln!(text, "{function} {:o} {path} '{content}'", file.mode);
        text
    })
}
