//! `seedbed render`: writes what the operator would publish into a folder, without a cluster.
//!
//! It uses the operator's own functions. The files here only keep certificates and keys in a folder (`pki_folder`),
//! write the output (`output`, `files`) and describe what has changed since the last run (`change`).

mod change;
mod downloads;
mod ignored;
mod output;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::error::Error;
use std::io::Write;
use std::path::{Path, PathBuf};

use clap::Args;
use output::{Output, PKI, RenderedMachine, RenderedObject};
use seedbed_clients::own_image;
use seedbed_core::builtin;
use seedbed_core::domain::ControlPlane;
use seedbed_core::machine_config::Contents;
use seedbed_core::pki::secret_names;
use seedbed_core::tokens::Token;
use seedbed_core::yaml::to_block_yaml;
use serde_json::{Value, json};

use super::machines::{self, Holder, PLACEHOLDER, RenderError, Rendered};
use super::manifest::{self, Manifest};
use super::objects::{self, Objects};
use crate::context::Context;
use crate::ops::files::hide_from_git;
use crate::ops::manifest::title;
use crate::ops::pki_folder::PkiFolder;
use crate::ops::warnings;

/// Write the files and the user data of every machine, without a cluster.
///
/// FILE has ControlPlanes, EtcdClusters and NodePools of one namespace, and the Secrets and ConfigMaps that they
/// refer to. Give the ControlPlane of each NodePool, and each EtcdCluster that a ControlPlane refers to.
///
/// OUTPUT/MACHINE/ has the machine's files, each at its path on the machine and with its mode, but no special bits.
/// OUTPUT/MACHINE.json has the same files in one document, each with its owner, its hash and what has to be restarted
/// when it changes. OUTPUT/MACHINE.user-data is the user data to boot the machine from. With the same certificates,
/// initial etcd members and cluster token, it is byte for byte what the operator publishes.
/// OUTPUT/workload-objects.yaml has the objects that the operator creates in the new cluster, with the built-in addons.
/// With spec.preset, OUTPUT/expanded.yaml is the object with all that the preset supplies.
/// The next run lists what has changed.
///
/// With several objects, each has a directory of its own in OUTPUT, such as controlplane-NAME. A machine whose
/// name is taken there, such as "pki", gets an underscore: OUTPUT/pki_/.
///
/// The user data of a NodePool has "render.placeholdertoken" where the operator puts a bootstrap token. Replace it
/// before you boot a machine from it.
///
/// The directory given by --pki keeps certificates and keys. Render creates what is missing there and uses
/// what exists, so a second run writes the same bytes. The layout is that of the Secrets: NAME-ca, NAME-etcd
/// and NAME-proxy with tls.crt and tls.key, NAME-agent with those of the agents' CA, NAME-sa with the service-account
/// keys, NAME-encryption with the key for Secrets in etcd (profile Hardened), NAME-MACHINE-certs, and NAME-kubeconfig
/// with the administrators' kubeconfig in "value". To use your own CAs, put them there first, or give their Secrets
/// in FILE. With tls.crt alone, render
/// writes what you have to sign to NAME-ca-csr and so on; put the certificates into the directory of the CA.
/// NAME-founding.json has the initial members of the etcd cluster and its token; for an EtcdCluster it is
/// NAME-etcd-ledger.json. Once it exists, render never creates CAs again.
///
/// The output has private keys, so render creates directories with mode 0700, and hides them from Git.
#[derive(Args)]
pub(super) struct Render {
    #[command(flatten)]
    manifests: super::args::Files,

    /// Output directory: new, empty, or written by render for the same objects.
    #[arg(
        short,
        long,
        value_name = "OUTPUT",
        required_unless_present = "downloads"
    )]
    output: Option<PathBuf>,

    /// Write nothing, and list every image, URL and checksum that a mirror needs.
    #[arg(long, conflicts_with_all = ["output", "pki"])]
    downloads: bool,

    /// Directory of certificates and keys. Default: OUTPUT/pki.
    #[arg(long, value_name = "PKI")]
    pki: Option<PathBuf>,
}

/// Renders the objects, and prints what was written.
pub(super) fn render(
    context: &Context,
    args: &Render,
    out: &mut impl Write,
) -> Result<(), Box<dyn Error>> {
    let written = manifest::as_written(&args.manifests.files)?;
    let mut manifest = written.clone();
    manifest.default_agent_images();
    let objects = objects::resolve(&manifest)?;
    manifest.check_builtins()?;
    let Some(path) = &args.output else {
        return Ok(
            out.write_all(super::printable(&downloads::list(&manifest, objects)?).as_bytes())?
        );
    };
    let output = Output::open(path, names(&objects))?;
    let pki_path = args.pki.clone().unwrap_or_else(|| path.join(PKI));
    let (pki, now) = (PkiFolder::open(&pki_path)?, context.clock.now());
    if args.pki.is_some() {
        hide_from_git(&pki_path, &key_folders(&objects))?;
    }
    pki.take_provided(&manifest)?;
    let token: Token = PLACEHOLDER.parse()?;
    let of_cas = RefCell::new(BTreeSet::new());
    let keys = |of: Holder<'_>| {
        let keys = pki.complete(of, now);
        keys.inspect(|keys| of_cas.borrow_mut().extend(keys.warning(of)))
    };
    let rendered = machines::render(&objects, keys, Some(&token))?;
    let mut warned = warned(&manifest, &objects, &rendered);
    let again = |objects: &Objects| machines::render(objects, keys, Some(&token)).err();
    let of_checks = ignored::warnings(&manifest, again);
    for warning in of_cas.take().into_iter().chain(of_checks) {
        warned += &format!("warning: {warning}\n");
    }
    let is_alone = rendered.len() == 1;
    let rendered = rendered
        .into_iter()
        .map(|object| placed(object, &written, is_alone));
    let rendered = rendered.collect::<Result<Vec<_>, _>>()?;
    let mut said = String::new();
    for object in &rendered {
        for machine in &object.machines {
            let config = &machine.config;
            said += &format!(
                "{}: revision {}, {} files, {} bytes of user data\n{}",
                object.path_of(machine),
                config.revision,
                config.files.len(),
                config.user_data.len(),
                output.change(object, machine)?
            );
        }
        if let Some(path) = object.expanded_path() {
            said += &format!("{path}: the object with what its preset supplies\n");
        }
    }
    said += &warned;
    output.write(&rendered)?;
    out.write_all(super::printable(&said).as_bytes())?;
    Ok(write_next_steps(&objects, &pki_path, out)?)
}

fn write_next_steps(objects: &Objects, pki: &Path, out: &mut impl Write) -> std::io::Result<()> {
    for control_plane in &objects.control_planes {
        let path = kubeconfig(pki, control_plane);
        writeln!(out, "kubeconfig: {}", path.display())?;
    }
    for pool in &objects.node_pools {
        writeln!(
            out,
            "NodePool {}: replace {PLACEHOLDER} by a bootstrap token, such as one of `kubeadm token create`",
            pool.name
        )?;
    }
    Ok(())
}

/// A line for each warning about the objects.
fn warned(manifest: &Manifest, objects: &Objects, rendered: &[Rendered]) -> String {
    let mut found = warnings::of_objects(objects, rendered);
    let agents = objects.control_planes.iter().map(|of| &of.agent);
    let agents = agents.chain(objects.etcd_clusters.iter().map(|of| &of.agent));
    let agents = agents.chain(objects.node_pools.iter().map(|of| &of.cluster.agent));
    let (unknown, variable) = (manifest::UNKNOWN_IMAGE, own_image::VARIABLE);
    if agents.flatten().any(|agent| agent.image == unknown) {
        found.push(format!(
            "{unknown} stands for the image of agents; to boot from these files, set {variable} or spec.agent.image"
        ));
    }
    found.extend(warnings::unexpanded(manifest));
    found.extend(
        warnings::futile(manifest, objects, None)
            .iter()
            .map(ToString::to_string),
    );
    found
        .iter()
        .flat_map(|one| ["warning: ", one, "\n"])
        .collect()
}

/// Assembles the user data of an object's machines. A single object has no folder of its own in the output.
fn placed(
    object: Rendered,
    manifest: &Manifest,
    is_alone: bool,
) -> Result<RenderedObject, Box<dyn Error>> {
    let budget = object.size_budget_bytes;
    let machine = |(name, contents): (String, Contents)| match contents.assemble(budget) {
        Ok(config) => Ok(RenderedMachine {
            name,
            config,
            spec: contents.machine,
        }),
        Err(source) => Err(RenderError::Machine {
            machine: name,
            source,
        }),
    };
    let documents = object.workload_objects.iter();
    let mut documents: Vec<String> = documents
        .map(|object| to_block_yaml(&object.object))
        .collect::<Result<_, _>>()?;
    let mut owners = manifest.control_planes.iter();
    if let Some(owner) = owners.find(|it| title(*it) == object.title()) {
        for (_, builtin) in builtin::all(&owner.spec) {
            documents.push(builtin::render(&owner.spec, builtin)?.text);
        }
    }
    Ok(RenderedObject {
        expanded: expanded(manifest, &object.title())
            .map(|it| to_block_yaml(&it))
            .transpose()?,
        folder: match is_alone {
            true => String::new(),
            false => format!("{}-{}", object.kind.to_lowercase(), object.name),
        },
        machines: object
            .machines
            .into_iter()
            .map(machine)
            .collect::<Result<_, _>>()?,
        workload_objects: (!documents.is_empty()).then(|| documents.join("---\n")),
    })
}

/// The object with this title and all that a preset supplies. `None`: no preset supplies anything.
fn expanded(manifest: &Manifest, wanted: &str) -> Option<Value> {
    let find = |manifest: &Manifest| {
        let control_planes = manifest
            .control_planes
            .iter()
            .map(|it| (title(it), json!(it)));
        let pools = manifest.node_pools.iter().map(|it| (title(it), json!(it)));
        let found = control_planes
            .chain(pools)
            .find(|(title, _)| title == wanted);
        found.map(|(_, object)| object)
    };
    find(&manifest.expanded()).filter(|expanded| Some(expanded) != find(manifest).as_ref())
}

/// Kind, namespace and name of each object.
fn names(objects: &Objects) -> BTreeSet<String> {
    let name = |kind: &str, namespace: &str, name: &str| format!("{kind} {namespace}/{name}");
    let etcd_clusters = objects.etcd_clusters.iter();
    let control_planes = objects.control_planes.iter();
    let node_pools = objects.node_pools.iter();
    etcd_clusters
        .map(|of| name("EtcdCluster", &of.namespace, &of.name))
        .chain(control_planes.map(|of| name("ControlPlane", &of.namespace, &of.name)))
        .chain(node_pools.map(|of| name("NodePool", &of.namespace, &of.name)))
        .collect()
}

/// Git's patterns for the objects' keys. The user's directory may have other files, which Git should see.
fn key_folders(objects: &Objects) -> Vec<String> {
    let control_planes = objects.control_planes.iter().map(|of| &of.name);
    let etcd_clusters = objects.etcd_clusters.iter().map(|of| &of.name);
    let names = control_planes.chain(etcd_clusters);
    names.map(|name| format!("/{name}-*/")).collect()
}

fn kubeconfig(pki: &Path, control_plane: &ControlPlane) -> PathBuf {
    pki.join(secret_names::kubeconfig(&control_plane.name))
        .join(secret_names::VALUE)
}
