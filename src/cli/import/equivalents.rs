//! Settings that a ControlPlane has in another form than kubeadm.

use super::defaults::Defaults;
use super::documents::{Document, all};
use crate::crd::{ControlPlaneSpec, Patch};
use crate::domain::{Cidr, CidrError, parse_go_duration, show};
use crate::manifests::ArgOwner;
use crate::versions::etcd_minor;

/// `failureThreshold` of the startup probes that Seedbed renders.
const STARTUP_FAILURES: u128 = 24;

/// Replaces values that Seedbed refuses by the nearest ones that it takes.
pub(super) fn replace_refused(spec: &mut ControlPlaneSpec, notes: &mut Vec<String>) {
    build_metadata(&mut spec.version, notes);
    if let Some(network) = &mut spec.network {
        host_bits("podCIDRs", network.pod_cidrs.as_mut(), notes);
        host_bits("serviceCIDRs", network.service_cidrs.as_mut(), notes);
    }
    leaf_validity(spec, notes);
    if let Some(etcd) = &mut spec.etcd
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

/// Patches for the timeout that kubeadm writes into startup probes. Each machine has its own there; all get the longest given.
pub(super) fn startup_probes(
    spec: &mut ControlPlaneSpec,
    documents: &[Document],
    notes: &mut Vec<String>,
) {
    let of_machine = "/timeouts/controlPlaneComponentHealthCheck";
    let joins = all(documents, "JoinConfiguration");
    let machines = joins
        .filter(|join| !join.fields["controlPlane"].is_null())
        .chain(all(documents, "InitConfiguration"))
        .map(|document| document.fields.pointer(of_machine));
    let of_v1beta3 = all(documents, "ClusterConfiguration")
        .map(|document| document.fields.pointer("/apiServer/timeoutForControlPlane"));
    let timeouts = machines.chain(of_v1beta3);
    let timeouts = timeouts.filter_map(|timeout| parse_go_duration(timeout?.as_str()?).ok());
    // The kubelet probes every ten seconds.
    let failures = timeouts
        .max()
        .map(|timeout| timeout.as_millis().div_ceil(10_000));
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
