//! `seedbed up`: from servers with SSH to a cluster that runs Seedbed and manages itself.
//!
//! No temporary cluster is needed. `founding` renders the machines from keys in a folder, as `seedbed render` does, and hands these
//! to the operator as the copy from which it takes back a running cluster. `operator` installs it, `completion` sets up further
//! machines, `cluster` reaches the API, `causes` explains a long wait, and `state` is what stays on this computer. Each step looks
//! first, so the command can be repeated.

mod causes;
pub(super) mod cluster;
mod completion;
mod founding;
pub(super) mod operator;
pub(super) mod state;

use std::error::Error;
use std::io::Write;
use std::path::PathBuf;

use clap::Args;
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use memchr::memmem;
use seedbed_core::workload::addon;

use self::cluster::{Cluster, Wait};
use self::completion::{is_script, of_status};
use self::founding::Founding;
use self::operator::Operator;
use self::state::State;
use super::inventory::{Inventory, SshConfig};
use super::kubeconfig::Access;
use super::manifest::{self, Manifest};
use super::objects;
use crate::crd::{ControlPlane, ControlPlaneStatus, RolloutStrategy};
use crate::deliver::{Options, Program};
use crate::domain::{self, CaKeyPlacement};
use crate::resolve::fields::{Content, source_references};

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
    manifests: manifest::Files,

    /// Directory for the kubeconfig and the encrypted copy of the keys. Default: NAME.seedbed.
    #[arg(long, value_name = "DIR")]
    state: Option<PathBuf>,

    /// Public key of age that can decrypt that copy. Can be given several times. Default: that of
    /// ~/.config/seedbed/identity.txt, which is made if it is missing.
    #[arg(long = "recipient", value_name = "KEY")]
    recipients: Vec<state::Recipient>,

    #[command(flatten)]
    options: Options,

    #[command(flatten)]
    ssh: SshConfig,
}

pub(super) async fn up(args: Up, out: &mut impl Write) -> Result<(), Box<dyn Error>> {
    let mut manifest = manifest::as_written(&args.manifests.files)?;
    let namespace = manifest.namespace().unwrap_or_else(|| "default".to_owned());
    manifest.set_namespace(&namespace);
    let program = Program::read(args.options.binary.as_deref())?;
    let resolved = resolve(&manifest, &program.image)?;
    let name = &resolved.name;
    let state = State::open(
        args.state
            .unwrap_or_else(|| format!("{name}.seedbed").into()),
    )?;
    let (recipients, ssh) = (state::recipients(args.recipients)?, args.ssh.open()?);
    let mut hosts = Inventory::of_control_plane(&manifest.control_planes[0]).hosts;
    let pools = manifest.node_pools.iter();
    hosts.extend(pools.flat_map(|pool| Inventory::of_pool(pool, None).hosts));

    let (founding, access) = match state.access()? {
        Some(access) => (None, access),
        None => {
            let founding = Founding::new(&state, &manifest, &resolved)?;
            let vxlan = uses_vxlan(&manifest);
            founding.deliver(&ssh, &hosts, vxlan, &args.options).await?;
            let access = founding.access()?;
            (Some(founding), access)
        }
    };
    let cluster = Cluster::reach(&resolved, &access, &ssh, &hosts).await?;
    let operator = Operator::new(&resolved, &program);
    let is_due = operator.is_due(&cluster).await?;
    if is_due {
        operator
            .prepare(&cluster, &manifest, &ssh, founding.is_some())
            .await?;
        state.write("values.yaml", operator.values().as_bytes())?;
    }
    cluster.apply_manifest(&manifest).await?;
    if let Some(founding) = &founding {
        founding.hand_over(&cluster).await?;
    }
    if is_due {
        operator.install(&cluster).await?;
    }

    let copy = cluster.wait(name, async |client| {
        let api = Api::<ControlPlane>::namespaced(client.clone(), &namespace);
        let kept = |status: &ControlPlaneStatus| {
            let kept = status.kept.as_ref().filter(|_| status.version.is_some());
            kept?.secret_name.clone()
        };
        let copy = of_status(&api.get(name).await?, kept)?;
        let secrets = Api::<Secret>::namespaced(client, &namespace);
        Ok((
            secrets.get(&copy).await?,
            Access::read(&secrets, name).await.map_err(Wait::For)?,
        ))
    });
    let (copy, access) = copy.await?;
    let founders = founding.map(Founding::into_founders).unwrap_or_default();
    state.keep(&copy, &access, &recipients)?;
    completion::complete(&cluster, &manifest, founders, &ssh, &args.options).await?;
    Ok(write!(out, "{}", state.summary(name, &namespace))?)
}

/// Resolves the control plane, whose agents get this `image`. Refuses what could not manage itself.
fn resolve(manifest: &Manifest, image: &str) -> Result<domain::ControlPlane, Box<dyn Error>> {
    let ([object], []) = (&manifest.control_planes[..], &manifest.etcd_clusters[..]) else {
        return Err(
            "give one ControlPlane and no EtcdCluster; apply others to this cluster once it runs"
                .into(),
        );
    };
    let mut with_image = manifest.clone();
    with_image.give_agents(image);
    let resolved = objects::resolve(&with_image)?.control_planes.remove(0);
    let strategy = object
        .spec
        .rollout
        .as_ref()
        .and_then(|rollout| rollout.strategy);
    let wrong = if resolved.agent.is_none() {
        "spec.agent.enabled is not set, so the cluster could not change its own machines; set it"
    } else if !is_script(object.spec.machine_config.as_ref()) {
        "spec.machineConfig.format is not Script, which machines need that run already; set it"
    } else if resolved.ca_keys_on_nodes == CaKeyPlacement::None {
        "spec.certificates.caKeysOnNodes is None, but a cluster that manages itself has its keys in its own etcd; remove it"
    } else if object.spec.replicas == 1 && strategy == Some(RolloutStrategy::Reprovision) {
        "spec.rollout.strategy is Reprovision, which would take the only machine from under the operator; choose InPlace"
    } else {
        check_addons(manifest)?;
        return Ok(resolved);
    };
    Err(wrong.into())
}

/// Finds the mistakes in addons that show without a cluster.
fn check_addons(manifest: &Manifest) -> Result<(), String> {
    for (name, content) in addons(manifest) {
        addon::objects(&content).map_err(|error| format!("spec.addons[{name}] {error}"))?;
    }
    Ok(())
}

/// Whether an addon is Flannel with its usual backend.
fn uses_vxlan(manifest: &Manifest) -> bool {
    addons(manifest).any(|(_, content)| memmem::find(&content, br#""Type": "vxlan""#).is_some())
}

/// Name and content of each addon. Content that is not in the manifest may come later.
fn addons(manifest: &Manifest) -> impl Iterator<Item = (&str, Vec<u8>)> {
    let all = manifest.control_planes[0].spec.addons.iter().flatten();
    all.filter_map(|addon| {
        let references = addon.content_from.iter().flat_map(source_references);
        let read = manifest.contents(references.collect());
        match (&addon.content, read.values().next()) {
            (Some(text), _) => Some((&*addon.name, text.clone().into_bytes())),
            (None, Some(Content::Found(bytes))) => Some((&*addon.name, bytes.to_vec())),
            (None, _) => None,
        }
    })
}
