//! Applies patches to a static pod, and refuses changes that patches must not make.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use k8s_openapi::api::core::v1::{Container, Pod, PodSpec};
use serde_json::Value;

use super::command_line::{has_variable, starts, unambiguous, words};
use super::pod_spec::{check, component, normalize, stays_itself};
use super::validation::validate;
use super::{patched, stays, typed};
use crate::crd::{Arg, Check};
use crate::domain::{IgnoredChecks, Patch, show};
use crate::manifests::ManifestError;
use crate::manifests::known_flags::{flag_check, in_every_release, word_faults};
use crate::manifests::{ArgOwner, ForbiddenArg, forbidden_arg, forbidden_env};

/// Fields that refer to API objects. The kubelet refuses a static pod with any of them (`HasAPIObjectReference`).
const REFERENCES: [&str; 17] = [
    "azureFile",
    "clusterTrustBundle",
    "configMap",
    "configMapKeyRef",
    "configMapRef",
    "csi",
    "ephemeral",
    "glusterfs",
    "imagePullSecrets",
    "persistentVolumeClaim",
    "podCertificate",
    "resourceClaims",
    "secret",
    "secretKeyRef",
    "secretRef",
    "serviceAccountName",
    "serviceAccountToken",
];

/// Refused only in patches: `extraArgs` may set it for the user's own etcd, and with an EtcdCluster Seedbed sets it.
static KEYS: ForbiddenArg = ForbiddenArg {
    owner: ArgOwner::ApiServer,
    name: "etcd-prefix",
    harmless: None,
    why: "below another prefix the API server finds none of the cluster's objects; where etcd is your own, set it in \
          apiServer.extraArgs",
};

/// Volume with the data of an etcd member.
const ETCD_DATA: &str = "etcd-data";

/// `pod` as JSON, with its component's patches applied. `minor` is the component's minor release, and `kubernetes`
/// that of the kubelet, if known.
pub(in crate::manifests) fn patched_pod(
    pod: &Pod,
    owner: ArgOwner,
    minor: Option<u32>,
    kubernetes: Option<u32>,
    patches: &[Arc<Patch>],
) -> Result<Value, ManifestError> {
    let ignored = &IgnoredChecks::of(patches);
    patched(
        serde_json::to_value(pod)?,
        owner.patch_target(),
        patches,
        |rendered, value| {
            stays(
                rendered,
                value,
                &["/metadata/name", "/metadata/namespace", "/status"],
            )?;
            let mut patched: Pod = typed(value)?;
            let (Some(rendered), Some(spec)) = (&pod.spec, &mut patched.spec) else {
                return Err("spec is gone; keep it".to_owned());
            };
            stays_itself(rendered, spec)?;
            ignored.judge(Check::PatchedPods, check(rendered, spec).err())?;
            let (before, after) = (component(rendered, rendered)?, component(rendered, spec)?);
            arguments(owner, before, after, ignored)?;
            unambiguous(owner, minor, after)?;
            known(owner, minor, before, after, ignored)?;
            if owner == ArgOwner::Etcd {
                keeps_data(rendered, spec)?;
            }
            // A fault of the pod itself may be the reason that the component does not start, so it comes first.
            let started = starts(owner, before, after, ignored);
            normalize(spec)?;
            let value = serde_json::to_value(&patched).map_err(|error| error.to_string())?;
            ignored.judge(Check::PatchedPods, validate(&value, kubernetes).err())?;
            let refers = reference(&value["spec"]).map(|field| {
                format!(
                    "{field} refers to an object of the API, which a static pod cannot; use a file of \
                     machineConfig.files and a hostPath volume"
                )
            });
            ignored.judge(Check::PatchedPods, refers)?;
            started.map(|()| value)
        },
    )
}

/// Checks that patches neither add, change nor remove flags and variables that users must not set.
fn arguments(
    owner: ArgOwner,
    before: &Container,
    after: &Container,
    ignored: &IgnoredChecks,
) -> Result<(), String> {
    let (rendered, patched) = (flags(owner, before), flags(owner, after));
    // It is unknown here whether other control planes have their keys in the same etcd.
    let check = |entry: &ForbiddenArg| entry.check(true);
    for (flag, entry) in &patched {
        if !rendered.contains_key(flag) {
            let fault = format!("{} must not be set: {}", show(flag), entry.why);
            ignored.judge(check(entry), Some(fault))?;
        }
    }
    for (flag, entry) in &rendered {
        if !patched.contains_key(flag) {
            let fault = format!(
                "{} must not be taken away: {}. To add arguments use extraArgs, or type JSON and path \
                 /spec/containers/0/command/-",
                show(flag),
                entry.why
            );
            ignored.judge(check(entry), Some(fault))?;
        }
    }
    for env in after.env.iter().flatten() {
        if let Some(entry) = forbidden_env(owner, env) {
            return Err(format!(
                "{} must not be set: {}",
                show(&env.name),
                entry.why
            ));
        }
    }
    Ok(())
}

/// Checks that the component can start with the flags that patches add.
fn known(
    owner: ArgOwner,
    minor: Option<u32>,
    before: &Container,
    after: &Container,
    ignored: &IgnoredChecks,
) -> Result<(), String> {
    let rendered: Vec<&String> = words(before).collect();
    let mut all = words(after).peekable();
    while let Some(word) = all.next() {
        if !word.starts_with('-') || rendered.contains(&word) {
            continue;
        }
        // The value may be the next word.
        let whole = match all.next_if(|next| !next.starts_with('-')) {
            Some(value) if !word.contains('=') => format!("{word}={value}"),
            _ => word.clone(),
        };
        let flag = match whole.split_once('=') {
            Some((name, value)) if has_variable(value) => name,
            _ => whole.as_str(),
        };
        let faults = in_every_release(minor.as_slice(), |minor| word_faults(owner, minor, flag));
        let name = flag.split('=').next().unwrap_or_default();
        let name = owner.flag_name(name.trim_start_matches('-'));
        for fault in faults {
            ignored.judge(flag_check(&name, &fault), Some(fault.to_string()))?;
        }
    }
    Ok(())
}

/// The flags on a command line that `extraArgs` must not set.
fn flags(owner: ArgOwner, container: &Container) -> BTreeMap<&str, &'static ForbiddenArg> {
    let flags = words(container).filter(|word| word.starts_with('-'));
    let refused = flags.filter_map(|flag| {
        let (name, value) = flag.split_once('=').unwrap_or((flag, "true"));
        let arg = Arg {
            name: owner.flag_name(name.trim_start_matches('-')),
            value: value.to_owned(),
        };
        let is_keys = owner == KEYS.owner && arg.name == KEYS.name;
        let entry = forbidden_arg(owner, &arg).or(is_keys.then_some(&KEYS))?;
        Some((flag.as_str(), entry))
    });
    refused.collect()
}

/// Checks that an etcd member's data stays where the guard looks for it. A member that comes back with less than it has
/// acknowledged can destroy the cluster's data (I9).
fn keeps_data(rendered: &PodSpec, spec: &PodSpec) -> Result<(), String> {
    let volume = |spec: &PodSpec| {
        let mut volumes = spec.volumes.iter().flatten();
        volumes.find(|volume| volume.name == ETCD_DATA).cloned()
    };
    let mounts = |container: &Container| container.volume_mounts.clone().unwrap_or_default();
    let before = mounts(component(rendered, rendered)?);
    let after = mounts(component(rendered, spec)?);
    let Some(data) = before.iter().find(|mount| mount.name == ETCD_DATA) else {
        return Ok(());
    };
    let hides =
        |path: &str| path != data.mount_path && Path::new(path).starts_with(&data.mount_path);
    if volume(rendered) == volume(spec)
        && after.contains(data)
        && !after.iter().any(|mount| hides(&mount.mount_path))
    {
        return Ok(());
    }
    Err(format!(
        "etcd's data must stay in {}, where Seedbed guards it; leave volume {ETCD_DATA} and its \
         mount alone, and set etcd.dataDir",
        data.mount_path
    ))
}

/// The first field that refers to an API object.
fn reference(value: &Value) -> Option<&str> {
    match value {
        Value::Object(fields) => fields.iter().find_map(|(field, value)| {
            let refers = REFERENCES.contains(&&**field) && *value != Value::Array(Vec::new());
            refers.then_some(&**field).or_else(|| reference(value))
        }),
        Value::Array(elements) => elements.iter().find_map(reference),
        _ => None,
    }
}
