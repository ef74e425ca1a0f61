//! From servers with SSH to a cluster that runs Seedbed and manages itself.
//!
//! No temporary cluster is needed. `founding` renders the machines from keys in a folder, as `seedbed render` does, and hands these
//! to the operator as the copy from which it takes back a running cluster.

mod founding;

use seedbed_core::workload::addon;

use self::founding::Founding;
use super::completion::{complete, is_script};
use super::identity::Recipient;
use super::manifest::Manifest;
use super::operator::Operator;
use super::site::Site;
use super::state::KEYS;
use super::{Result, objects};
use crate::crd::RolloutStrategy;
use crate::deliver::{self, Options, Program};
use crate::domain::{CaKeyPlacement, ControlPlane};
use crate::machine_config::script::Needs;
use crate::reporter::step;

pub(crate) async fn up(site: &Site, recipients: &[Recipient], options: &Options) -> Result<()> {
    let Site {
        manifest,
        state,
        ssh,
        hosts,
        ..
    } = site;
    let (name, namespace) = (site.name(), site.namespace());
    let program = Program::read(options.binary.as_deref())?;
    let resolved = resolve(manifest, &program.image)?;
    state.lock()?;
    let founding = is_new(site)
        .await?
        .then(|| Founding::new(state, manifest, &resolved));
    let founding = founding.transpose()?;
    let access = match &founding {
        Some(founding) => founding.access()?,
        None => site.access().await?,
    };
    state.add_recipients(recipients, manifest)?;

    if let Some(founding) = &founding {
        step(
            "set up the founders",
            founding.deliver(ssh, hosts, manifest.uses_vxlan(), options),
        )
        .await?;
    }
    let cluster = site.cluster(&access).await?;
    let operator = Operator::new(&resolved, &program);
    let is_due = operator.is_due(&cluster).await?;
    if is_due && founding.is_none() {
        step(
            "bring the image",
            deliver::bring_image(ssh, &site.hosts_with_agents(), &program),
        )
        .await?;
    }
    if is_due {
        step("define the kinds", operator.prepare(&cluster, state)).await?;
    }
    step("apply the manifest", cluster.apply_manifest(manifest)).await?;
    if let Some(founding) = &founding {
        step("hand over the keys", founding.hand_over(&cluster)).await?;
    }
    if is_due {
        step("install the operator", operator.install(&cluster)).await?;
    }
    let save = async |client| state.refresh(&client, name, namespace).await;
    step("save the keys", cluster.wait(name, save)).await?;
    let founders = founding.map(Founding::into_founders).unwrap_or_default();
    step(
        "set up the other machines",
        complete(&cluster, manifest, founders, ssh, options),
    )
    .await?;
    // The copy has the members that have just joined, too.
    Ok(cluster.wait(name, save).await?)
}

/// Whether the cluster has yet to get its keys from here. New keys are only made if no machine runs a cluster.
async fn is_new(site: &Site) -> Result<bool> {
    if site.state.is_founding() {
        return Ok(true);
    } else if site.state.kubeconfig().is_some() || site.state.file(KEYS).exists() {
        return Ok(false);
    }
    let needs = Needs::default();
    let answers = deliver::ask(&site.ssh, site.servers().iter().map(|host| (host, &needs))).await?;
    Ok(!answers.iter().any(|(_, facts)| facts.is("agent")))
}

/// Resolves the control plane, whose agents get this `image`. Refuses what could not manage itself.
fn resolve(manifest: &Manifest, image: &str) -> Result<ControlPlane> {
    let object = &manifest.control_planes[0];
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
        for (name, content) in manifest.addons() {
            addon::objects(&content).map_err(|error| format!("spec.addons[{name}] {error}"))?;
        }
        return Ok(resolved);
    };
    Err(wrong.into())
}
