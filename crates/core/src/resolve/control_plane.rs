//! Resolves a ControlPlane: applies every default, or reports every problem.
//!
//! Pure. CEL refuses most mistakes when an object is applied. Everything is checked again here, because an object may be
//! older than a rule, and because CEL cannot express some rules.

mod arguments;
mod components;
#[doc(hidden)]
pub mod endpoint;
mod etcd;
mod failover;
mod feature_gates;
#[doc(hidden)]
pub mod follow;
#[doc(hidden)]
pub mod futile;
mod keys;
mod machines;
mod network;
mod patches;
mod profile;
mod rollout;
mod version;
mod virtual_ip;

use std::collections::{BTreeMap, BTreeSet};

use kube::ResourceExt;

pub use crate::resolve::fields::{ContentKind, ContentRef, ReferencedData, content_references};
pub use machines::choose_serving;
pub use profile::shutdown_delay;
pub use version::{Versions, known_version};

use crate::crd;
use crate::domain::{self, CaKeyPlacement, Problem, Profile};
use crate::manifests::repeats;
use crate::resolve::fields;
use crate::resolve::fields::Checker;
use crate::versions::{DEFAULT_REPOSITORY, images};

/// What [`resolve`] needs besides the object.
#[derive(Default)]
pub struct Inputs {
    /// Contents of the keys that [`references`] lists, without those that do not exist.
    pub contents: ReferencedData,
}

/// The resolved control plane, and the defaults that were applied.
#[derive(Clone, Debug)]
pub struct Resolved {
    /// The control plane that everything is rendered from.
    pub control_plane: domain::ControlPlane,
    /// The versions that its machines get until they run `spec.version`.
    pub versions: Versions,
    /// The control plane at each later step, in the order of `versions.later`. Without the user's files.
    pub later: Vec<domain::ControlPlane>,
    /// How changes reach running machines.
    pub rollout: domain::Rollout,
    /// The defaults by field path without `spec.`, for `status.resolved`.
    pub defaults: BTreeMap<String, String>,
}

impl Resolved {
    /// Every image that the cluster needs until its machines run `spec.version`.
    pub fn images(&self) -> Vec<String> {
        let releases = std::iter::once(&self.control_plane).chain(&self.later);
        let mut all = Vec::new();
        for image in releases.flat_map(|release| images(release).unwrap_or_default()) {
            if !all.contains(&image) {
                all.push(image);
            }
        }
        all
    }
}

/// The keys of Secrets and ConfigMaps to read before [`resolve`].
pub fn references(spec: &crd::ControlPlaneSpec) -> BTreeSet<ContentRef> {
    let mut references = content_references(spec.machine_config.as_ref());
    references.extend(etcd::references(spec.etcd.as_ref()));
    references
}

/// Applies every default and checks every value.
///
/// # Errors
/// Every problem of the spec, never an empty list.
pub fn resolve(object: &crd::ControlPlane, inputs: &Inputs) -> Result<Resolved, Vec<Problem>> {
    let now = resolve_for(object, inputs, None)?;
    // Find what a later release would refuse before the first machine is changed.
    let later = now.versions.later.iter().map(|step| {
        let versions = Versions {
            now: step.clone(),
            later: Vec::new(),
            ..now.versions
        };
        let later = resolve_for(object, inputs, Some(versions))?;
        Ok(domain::ControlPlane {
            files: Vec::new(),
            ..later.control_plane
        })
    });
    let later = later.collect::<Result<Vec<_>, Vec<Problem>>>()?;
    Ok(Resolved { later, ..now })
}

/// Resolves the control plane for these versions. `None`: for those that its machines get now.
fn resolve_for(
    object: &crd::ControlPlane,
    inputs: &Inputs,
    mut versions: Option<Versions>,
) -> Result<Resolved, Vec<Problem>> {
    let mut checker = Checker::default();
    checker.ignore(object.spec.ignore_checks.as_ref());
    note_preset(&mut checker, &object.spec);
    checker.shares_etcd = object
        .spec
        .etcd
        .iter()
        .any(|etcd| etcd.cluster_ref.is_some());
    let mut resolved = control_plane(&mut checker, object, inputs, &mut versions);
    checker.accept_repeats("spec", |owner, arg| match &resolved {
        Some(found) => repeats::control_plane_has(found, owner, arg),
        // The spec is refused for something else, and that comes first.
        None => repeats::may_repeat(arg),
    });
    if let Some(control_plane) = &mut resolved {
        endpoint::complete(&mut checker, object, control_plane);
        failover::complete(&mut checker, &object.spec, control_plane);
        let config = object.spec.machine_config.as_ref();
        let source = control_plane.kubelet_source.as_ref();
        let script = fields::installation(&mut checker, config, source, control_plane.version);
        control_plane.files.extend(script);
        profile::complete(control_plane);
        profile::verify_kubelets(control_plane);
        profile::check(&mut checker, control_plane);
        keys::complete(&mut checker, &object.spec, control_plane);
        arguments::check(&mut checker, control_plane);
        fields::finds_static_pods(&mut checker, &control_plane.kubelet);
        components::check_settings(&mut checker, control_plane);
        patches::check(&mut checker, control_plane);
    }
    let (backup, is_stacked) = (object.spec.backup.as_ref(), object.spec.has_stacked_etcd());
    super::backup::check(&mut checker, backup, is_stacked, object.spec.has_agent());
    let rollout = rollout::rollout(&mut checker, &object.spec);
    keys::check_kubeconfigs(&mut checker, &object.spec);
    let concluded = checker.conclude(resolved.zip(versions.clone()));
    let concluded = concluded.map_err(|problems| match &versions {
        Some(versions) => version::on_the_way(problems, versions, |other| {
            let resolved = resolve_for(object, inputs, Some(other));
            resolved.err().unwrap_or_default()
        }),
        None => problems,
    });
    let ((control_plane, versions), defaults) = concluded?;
    Ok(Resolved {
        control_plane,
        versions,
        later: Vec::new(),
        rollout,
        defaults,
    })
}

/// Notes what the preset supplies, apart from what each machine has alike.
fn note_preset(checker: &mut Checker, spec: &crd::ControlPlaneSpec) {
    let supplied = spec.supplied.fields();
    for (path, value) in supplied.filter(|(path, _)| !path.starts_with("machines.")) {
        let text = value
            .as_str()
            .map_or_else(|| value.to_string(), str::to_owned);
        checker.note_default(&format!("spec.{path}"), &text);
    }
}

fn control_plane(
    checker: &mut Checker,
    object: &crd::ControlPlane,
    inputs: &Inputs,
    versions: &mut Option<Versions>,
) -> Option<domain::ControlPlane> {
    let spec = &object.spec;
    let name = fields::object_name(checker, object.metadata.name.as_deref());
    let cluster_name = cluster_name(checker, spec.cluster_name.as_deref(), &name);
    let versions = version::versions(checker, object, versions);
    let image_repository = image_repository(checker, spec.image_repository.as_deref());
    let patches = machines::patches(checker, spec);
    let inventory = machines::inventory(checker, spec, &patches);
    let (controller_manager, scheduler) = components::controllers(checker, spec);
    let network = network::network(checker, spec, &inventory, &controller_manager);
    let endpoint = network::endpoint(checker, spec, &network, &inventory);
    let profile = profile::profile(checker, spec.profile);
    let certificates = fields::certificates(checker, spec.certificates.as_ref());
    let ca_keys_on_nodes = ca_keys_on_nodes(checker, spec.certificates.as_ref(), profile);
    let feature_gates = feature_gates::feature_gates(checker, spec, certificates.key_algorithm);
    let api_server = components::api_server(checker, spec.api_server.as_ref());
    let around = etcd::Surroundings {
        tag: versions.and_then(|versions| versions.now.etcd.as_deref()),
        image_repository: &image_repository,
        certificates_dir: &certificates.directory,
        contents: &inputs.contents,
        api_server_args: &api_server.component.extra_args,
    };
    let etcd = etcd::etcd(checker, spec.etcd.as_ref(), &around);
    let (kubelet, source) = fields::node_kubelet(checker, spec.kubelet.as_ref(), spec.has_agent());
    let kube_proxy = components::kube_proxy(checker, spec.kube_proxy.as_ref(), &patches);
    let core_dns = components::core_dns(checker, spec.core_dns.as_ref(), &patches);
    let config = machine_config(checker, spec, inputs);
    let agent = fields::agent(checker, spec.agent.as_ref(), &inventory);
    let listed = spec.machines.len();
    let (machines, spares) = fields::split(checker, "replicas", spec.replicas, listed, inventory)?;
    Some(domain::ControlPlane {
        name,
        namespace: object.namespace().unwrap_or_else(|| "default".to_owned()),
        cluster_name,
        version: versions?.now.version,
        endpoint,
        machines,
        spares,
        initial_machine: None,
        pod_cidrs: network.pod_cidrs,
        service_cidrs: network.service_cidrs,
        dns_domain: network.dns_domain,
        etcd: etcd?,
        api_server,
        controller_manager,
        scheduler,
        kubelet,
        kubelet_source: source,
        kube_proxy,
        core_dns,
        agent,
        key_algorithm: certificates.key_algorithm,
        leaf_validity: certificates.validity?.0,
        ca_validity: certificates.validity?.1,
        renewal_requested: fields::renewal_requested(object),
        restarts_in_place: rollout::is_in_place(spec),
        overwrites_edits: rollout::overwrites_edits(spec),
        certificates_dir: certificates.directory,
        ca_keys_on_nodes,
        profile,
        feature_gates,
        image_repository,
        user_data_format: config.format,
        blocks_metadata: blocks_metadata(spec, config.format),
        files: config.files,
        pre_commands: config.pre_commands,
        post_commands: config.post_commands,
        os_preparation: config.os_preparation,
        size_budget_bytes: config.size_budget_bytes,
    })
}

fn machine_config(
    checker: &mut Checker,
    spec: &crd::ControlPlaneSpec,
    inputs: &Inputs,
) -> fields::MachineConfigFields {
    let given = spec.machine_config.as_ref();
    fields::machine_config(checker, "spec.machineConfig", given, &inputs.contents)
}

/// A script comes over SSH, so no metadata service has it.
fn blocks_metadata(spec: &crd::ControlPlaneSpec, format: crd::MachineConfigFormat) -> bool {
    let is_allowed = spec.firewall.unwrap_or_default().allow_metadata_service == Some(true);
    format != crd::MachineConfigFormat::Script && !is_allowed
}

fn image_repository(checker: &mut Checker, given: Option<&str>) -> String {
    let path = "spec.imageRepository";
    let given = given.map(str::to_owned);
    let repository = checker.or_default(path, given, DEFAULT_REPOSITORY.to_owned());
    fields::image_repository(checker, path, &repository);
    repository
}

fn cluster_name(checker: &mut Checker, given: Option<&str>, object: &str) -> String {
    let path = "spec.clusterName";
    match given {
        Some("") => checker.invalid(path, "is empty; write a name or leave it out"),
        Some(name) => {
            fields::label_value(checker, path, name);
        }
        None => {}
    }
    checker.or_default(path, given.map(str::to_owned), object.to_owned())
}

fn ca_keys_on_nodes(
    checker: &mut Checker,
    given: Option<&crd::Certificates>,
    profile: Profile,
) -> CaKeyPlacement {
    let path = "spec.certificates.caKeysOnNodes";
    match (given.and_then(|given| given.ca_keys_on_nodes), profile) {
        (Some(crd::CaKeysOnNodes::All), _) => CaKeyPlacement::All,
        (Some(crd::CaKeysOnNodes::ClusterCa), _) => CaKeyPlacement::ClusterCa,
        (Some(crd::CaKeysOnNodes::None), _) => CaKeyPlacement::None,
        (None, Profile::Kubeadm) => {
            checker.note_default(path, &"All");
            CaKeyPlacement::All
        }
        (None, Profile::Standard | Profile::Hardened) => {
            checker.note_default(path, &"ClusterCA");
            CaKeyPlacement::ClusterCa
        }
    }
}

#[cfg(test)]
mod tests;
