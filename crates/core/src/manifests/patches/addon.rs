//! Applies patches to CoreDNS and kube-proxy.

use std::sync::Arc;

use k8s_openapi::api::apps::v1::{DaemonSet, Deployment};
use k8s_openapi::api::core::v1::{PodSpec, PodTemplateSpec};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::pod_spec::{check, distinct, normalize, stays_itself};
use super::validation::validate;
use super::{patched, stays, typed};
use crate::crd::{Check, PatchTarget};
use crate::domain::{IgnoredChecks, Patch, show};
use crate::manifests::ManifestError;

/// Fields that an API server does not let anyone change, or that other objects rely on.
const FIXED: [&str; 5] = [
    "/metadata/name",
    "/metadata/namespace",
    "/spec/selector",
    "/spec/template/metadata/labels/k8s-app",
    "/status",
];

/// Deployment `coredns` with its patches applied, for this minor release of Kubernetes.
pub fn patched_deployment(
    object: Value,
    minor: u32,
    patches: &[Arc<Patch>],
) -> Result<Value, ManifestError> {
    let target = PatchTarget::CoreDnsDeployment;
    with_patches(object, target, minor, patches, |object: &mut Deployment| {
        &mut object.spec.template
    })
}

/// DaemonSet `kube-proxy` with its patches applied, for this minor release of Kubernetes.
pub fn patched_daemon_set(
    object: Value,
    minor: u32,
    patches: &[Arc<Patch>],
) -> Result<Value, ManifestError> {
    let target = PatchTarget::KubeProxyDaemonSet;
    with_patches(object, target, minor, patches, |object: &mut DaemonSet| {
        &mut object.spec.template
    })
}

fn with_patches<T: Serialize + DeserializeOwned>(
    object: Value,
    target: PatchTarget,
    minor: u32,
    patches: &[Arc<Patch>],
    template: fn(&mut T) -> &mut PodTemplateSpec,
) -> Result<Value, ManifestError> {
    let ignored = IgnoredChecks::of(patches);
    patched(object, target, patches, |rendered, value| {
        stays(rendered, value, &FIXED)?;
        let (mut before, mut after): (T, T) = (typed(rendered)?, typed(value)?);
        let (before, spec) = (&template(&mut before).spec, &mut template(&mut after).spec);
        let (Some(before), Some(spec)) = (before, spec) else {
            return Err("spec.template.spec is gone; keep it".to_owned());
        };
        stays_itself(before, spec)?;
        ignored.judge(Check::PatchedPods, check(before, spec).err())?;
        normalize(spec)?;
        // Server-side apply identifies a port by its number and protocol.
        let ports = spec
            .containers
            .iter_mut()
            .flat_map(|container| &mut container.ports);
        for port in ports.flatten() {
            port.protocol.get_or_insert_with(|| "TCP".to_owned());
        }
        ignored.judge(Check::PatchedPods, can_be_applied(spec).err())?;
        let mut value = serde_json::to_value(&after).map_err(|error| error.to_string())?;
        ignored.judge(Check::PatchedPods, validate(&value, Some(minor)).err())?;
        // Go omits these zeros, too.
        if let Some(fields) = value["spec"].as_object_mut() {
            fields.retain(|field, value| {
                let is_zero = *value == 0 || *value == false;
                !(is_zero && ["minReadySeconds", "paused"].contains(&field.as_str()))
            });
        }
        Ok(value)
    })
}

/// Checks for duplicates in lists that server-side apply merges by key. It refuses them, but `create`, which kubeadm
/// uses, does not.
fn can_be_applied(spec: &PodSpec) -> Result<(), String> {
    let aliases = spec.host_aliases.iter().flatten();
    distinct("in hostAliases, ip", aliases.map(|alias| &*alias.ip))?;
    let secrets = spec.image_pull_secrets.iter().flatten();
    distinct("in imagePullSecrets, name", secrets.map(|one| &*one.name))?;
    let containers = spec.containers.iter();
    for container in containers.chain(spec.init_containers.iter().flatten()) {
        let what = format!("in container {}", show(&container.name));
        let ports = container.ports.iter().flatten();
        let ports = ports.map(|port| {
            let protocol = port.protocol.as_deref().unwrap_or("TCP");
            format!("{}/{protocol}", port.container_port)
        });
        let ports: Vec<String> = ports.collect();
        distinct(&format!("{what}, port"), ports.iter().map(String::as_str))?;
        for rule in container.restart_policy_rules.iter().flatten() {
            let lists = rule.exit_codes.iter().flat_map(|codes| &codes.values);
            let codes: Vec<String> = lists.flatten().map(i32::to_string).collect();
            distinct(
                &format!("{what}, exit code"),
                codes.iter().map(String::as_str),
            )?;
        }
        let variables = container.env.iter().flatten();
        distinct(
            &format!("{what}, variable"),
            variables.map(|env| &*env.name),
        )?;
    }
    Ok(())
}
