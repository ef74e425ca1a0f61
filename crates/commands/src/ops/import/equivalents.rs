//! Settings that a ControlPlane has in another form than kubeadm.

use std::time::Duration;

use seedbed_core::crd::{Arg, ControlPlaneSpec, Patch};
use seedbed_core::domain::{Cidr, CidrError, parse_go_duration, show};
use seedbed_core::machine::BOOTSTRAP_KUBECONFIG;
use seedbed_core::manifests::ArgOwner;
use seedbed_core::versions::{DEFAULT_REPOSITORY, etcd_minor};

use super::defaults::Defaults;
use super::documents::{Document, all};

/// `failureThreshold` of the startup probes that Seedbed renders.
const STARTUP_FAILURES: u128 = 24;
/// kubeadm's default of `controlPlaneComponentHealthCheck`.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(240);

/// Replaces values that Seedbed refuses by the nearest ones that it takes.
pub(super) fn replace_refused(spec: &mut ControlPlaneSpec, notes: &mut Vec<String>) {
    build_metadata(&mut spec.version, notes);
    if let Some(network) = &mut spec.network {
        host_bits("podCIDRs", network.pod_cidrs.as_mut(), notes);
        host_bits("serviceCIDRs", network.service_cidrs.as_mut(), notes);
    }
    leaf_validity(spec, notes);
    own_credentials(spec, notes);
    // Another repository may lack kubeadm's tags. There the old tag stays, and `resolve` asks for a new one.
    if let Some(etcd) = &mut spec.etcd
        && etcd
            .image_repository
            .as_deref()
            .is_none_or(|own| own == DEFAULT_REPOSITORY)
        && let Some(tag) = etcd
            .image_tag
            .take_if(|tag| etcd_minor(tag.as_str()) == Some(5))
    {
        notes.push(format!(
            "spec.etcd.imageTag: {} is left out, because Seedbed needs etcd 3.6 or later; members get the etcd of \
             spec.version",
            show(&tag)
        ));
    }
}

/// Leaves out arguments that name other files of kubeadm for a purpose for which Seedbed has its own.
fn own_credentials(spec: &mut ControlPlaneSpec, notes: &mut Vec<String>) {
    let mut remove = |path: &str, args: &mut Option<Vec<Arg>>, ends: &[(&str, &str)], why: &str| {
        let is_meant = |arg: &mut Arg| {
            ends.iter()
                .any(|(name, end)| arg.name == *name && arg.value.ends_with(end))
        };
        for arg in args
            .iter_mut()
            .flat_map(|args| args.extract_if(.., is_meant))
        {
            notes.push(format!("{path}: {}: not needed, {why}", arg.name));
        }
        args.take_if(|args| args.is_empty());
    };
    let is_stacked = spec.has_stacked_etcd();
    if let Some(api_server) = spec.api_server.as_mut().filter(|_| is_stacked) {
        let ends = [
            ("etcd-certfile", "/etcd/server.crt"),
            ("etcd-keyfile", "/etcd/server.key"),
        ];
        let why = "API servers have a client certificate of their own";
        remove(
            "spec.apiServer.extraArgs",
            &mut api_server.extra_args,
            &ends,
            why,
        );
    }
    for machine in &mut spec.machines {
        let path = format!("spec.machines[{}].kubeletExtraArgs", machine.name);
        let (ends, why) = (
            [("bootstrap-kubeconfig", BOOTSTRAP_KUBECONFIG)],
            "the machine gets its certificate in its user data",
        );
        remove(&path, &mut machine.kubelet_extra_args, &ends, why);
    }
}

fn build_metadata(version: &mut String, notes: &mut Vec<String>) {
    let Some(plus) = version.find('+') else {
        return;
    };
    // An image tag cannot have a plus sign.
    let tag = show(&version.replace('+', "_"));
    version.truncate(plus);
    notes.push(format!(
        "spec.version: build metadata is left out, so images have tag {} instead of {tag}; give them that tag in your \
         registry, too",
        show(version)
    ));
}

fn host_bits(field: &str, ranges: Option<&mut Vec<String>>, notes: &mut Vec<String>) {
    for range in ranges.into_iter().flatten() {
        if let Err(CidrError::HostBits { given, fixed }) = range.parse::<Cidr>() {
            notes.push(format!(
                "spec.network.{field}: {given} is written as {fixed}, which is the same range"
            ));
            *range = fixed;
        }
    }
}

fn leaf_validity(spec: &mut ControlPlaneSpec, notes: &mut Vec<String>) {
    let Some(certificates) = &mut spec.certificates else {
        return;
    };
    let defaults = Defaults::new();
    let leaf = defaults.effective(
        "certificates.leafValidity",
        certificates.leaf_validity.as_ref(),
    );
    let ca = defaults.effective("certificates.caValidity", certificates.ca_validity.as_ref());
    if let Some((leaf, ca)) = leaf.zip(ca)
        && let (Ok(of_leaf), Ok(of_ca)) = (parse_go_duration(&leaf), parse_go_duration(&ca))
        && of_leaf > of_ca
    {
        notes.push(format!(
            "spec.certificates.leafValidity: is {ca} like caValidity instead of {leaf}, because no certificate is valid \
             after its CA has expired"
        ));
        certificates.leaf_validity = Some(ca);
    }
}

/// The longest timeout that kubeadm writes into the startup probes of any machine.
fn longest_timeout(documents: &[Document]) -> Option<Duration> {
    let given = |document: &Document, pointer: &str| -> Option<Duration> {
        parse_go_duration(document.fields.pointer(pointer)?.as_str()?).ok()
    };
    let of_machine = "/timeouts/controlPlaneComponentHealthCheck";
    // It counts for `kubeadm init` only.
    let of_v1beta3 = all(documents, "ClusterConfiguration")
        .find_map(|cluster| given(cluster, "/apiServer/timeoutForControlPlane"));
    let inits =
        all(documents, "InitConfiguration").map(|init| given(init, of_machine).or(of_v1beta3));
    let joins = all(documents, "JoinConfiguration")
        .filter(|join| !join.fields["controlPlane"].is_null())
        .map(|join| given(join, of_machine));
    let timeouts = inits
        .chain(joins)
        .map(|timeout| timeout.unwrap_or(DEFAULT_TIMEOUT));
    timeouts.chain(of_v1beta3).max()
}

/// Patches for the timeout that kubeadm writes into startup probes. Each machine has its own there; all get the longest.
pub(super) fn startup_probes(
    spec: &mut ControlPlaneSpec,
    documents: &[Document],
    notes: &mut Vec<String>,
) {
    // The kubelet probes every ten seconds.
    let failures = longest_timeout(documents).map(|timeout| timeout.as_millis().div_ceil(10_000));
    let Some(failures) = failures.filter(|failures| *failures != STARTUP_FAILURES) else {
        return;
    };
    let is_stacked = spec
        .etcd
        .as_ref()
        .is_none_or(|etcd| etcd.external.is_none());
    let owners = [
        ArgOwner::ApiServer,
        ArgOwner::ControllerManager,
        ArgOwner::Scheduler,
    ];
    let owners = owners
        .into_iter()
        .chain(is_stacked.then_some(ArgOwner::Etcd));
    let patches = owners.map(|owner| Patch {
        target: owner.patch_target(),
        patch_type: None,
        patch: format!(
            "spec: {{containers: [{{name: {}, startupProbe: {{failureThreshold: {failures}}}}}]}}",
            owner.program()
        ),
    });
    spec.patches.get_or_insert_default().extend(patches);
    notes.push(format!(
        "spec.patches: startupProbe.failureThreshold of static pods is {failures}, as kubeadm derives it from its timeout"
    ));
}
