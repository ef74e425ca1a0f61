//! Patches, applied as kubeadm applies them: last, and in order.
//!
//! `strategic` merges. `pod_spec`, `validation` and `command_line` check that the patched pod runs.
//! `static_pod`, `extra_args_only` and `addon` refuse changes that patches must not make.
//! `outcome` is for checks that compare several patched objects.

mod addon;
mod command_line;
mod extra_args_only;
mod outcome;
mod pod_spec;
mod quantity;
mod static_pod;
mod strategic;
mod validation;

use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::ManifestError;
use super::forbidden::static_pods_fault;
use super::known_flags::{gate_faults, in_every_release};
use crate::bounds::Bound;
use crate::crd::{Check, PatchTarget};
use crate::domain::{IgnoredChecks, Patch, PatchChange, json_len, show, unknown_fields, untrusted};
use crate::versions::misfits;

pub use addon::{patched_daemon_set, patched_deployment};
pub(super) use outcome::{Outcome, flags_of, named};
pub use quantity::canonical as canonical_quantity;
pub(super) use static_pod::patched_pod;
pub use strategic::{MERGE_KEYS, MergeKeys, strategic_merge};

const API_VERSION: &str = "kubelet.config.k8s.io/v1beta1";
const KIND: &str = "KubeletConfiguration";

/// A kubelet's configuration with its patches applied. `minors` are the minor releases that may read it. If the kubelet
/// `starts_static_pods` of Seedbed, it must look for them where Seedbed writes their manifests.
pub(super) fn patched_configuration(
    config: Value,
    patches: &[Arc<Patch>],
    minors: &[u32],
    starts_static_pods: bool,
) -> Result<Value, ManifestError> {
    let ignored = IgnoredChecks::of(patches);
    let (bytes, limit) = (json_len(&config), Bound::KubeletConfigurationBytes.limit());
    if bytes > limit {
        return Err(ManifestError::KubeletConfigurationTooLarge { bytes, limit });
    }
    patched(
        config,
        PatchTarget::KubeletConfiguration,
        patches,
        |_, config| {
            if config["apiVersion"] != API_VERSION || config["kind"] != KIND {
                return Err(format!(
                    "the result is no {KIND} of {API_VERSION} any more; correct or remove it"
                ));
            }
            let fields = config.as_object().into_iter().flatten();
            let misfit = misfits(KIND, fields).into_iter().next();
            let misfit = misfit.map(|misfit| format!("{}: {}", misfit.field, misfit.message));
            ignored.judge(Check::Settings, misfit)?;
            let path = config["staticPodPath"].as_str().unwrap_or_default();
            if starts_static_pods && let Some(fault) = static_pods_fault(path) {
                return Err(format!("staticPodPath: {fault}"));
            }
            let gates = config.get("featureGates");
            for fault in in_every_release(minors, |minor| gate_faults(minor, gates)) {
                let fault = format!("featureGates{}: {fault}", fault.part);
                ignored.judge(Check::FeatureGates, Some(fault))?;
            }
            Ok(config.clone())
        },
    )
}

/// Applies the patches of `target` to `document`. `read` gets the document before and after all patches, and returns its
/// final form or a fault. Without patches, the document is returned as it is.
///
/// # Errors
/// Names the patch that cannot be applied, or that causes the fault.
fn patched(
    document: Value,
    target: PatchTarget,
    patches: &[Arc<Patch>],
    read: impl Fn(&Value, &Value) -> Result<Value, String>,
) -> Result<Value, ManifestError> {
    let patches = patches.iter().map(|patch| &**patch);
    let patches: Vec<&Patch> = patches.filter(|patch| patch.target == target).collect();
    let Some(last) = patches.last() else {
        return Ok(document);
    };
    let (count, limit) = (patches.len(), Bound::PatchDocuments.limit());
    if count > limit {
        let fault = format!("it is one of {count}, {limit} are allowed; write some of them as one");
        return Err(refused(last, fault));
    }
    // An operation may shift a whole list, and every machine of a pool applies all of them.
    let operations = patches.iter().map(|patch| match &patch.change {
        PatchChange::Json(operations) => operations.len(),
        _ => 0,
    });
    let (count, limit) = (operations.sum::<usize>(), Bound::PatchOperations.limit());
    if count > limit {
        let fault = format!(
            "with it there are {count} operations, {limit} are allowed; write some as type Strategic"
        );
        return Err(refused(last, fault));
    }
    let read = |patched: &Value| read(&document, patched);
    let fault = match read(&changed(document.clone(), &patches)?) {
        Ok(read) => return Ok(read),
        Err(fault) => fault,
    };
    // A later patch may repair an earlier one, so only the final fault counts. Find the patch that causes it by bisection.
    let (mut without, mut with) = (0, patches.len());
    while with - without > 1 {
        let middle = without.midpoint(with);
        let found = read(&changed(document.clone(), &patches[..middle])?);
        if found.is_err_and(|found| found == fault) {
            with = middle;
        } else {
            without = middle;
        }
    }
    let cause = patches[without];
    let lists = ["/spec/containers", "/spec/template/spec/containers"];
    let replaces = matches!(cause.change, PatchChange::Merge(_))
        && lists.into_iter().any(|list| cause.change.sets(list));
    let hint = match replaces {
        true => ". Type Merge replaces all containers; to change fields of one, use type Strategic",
        false => "",
    };
    Err(refused(cause, fault + hint))
}

fn refused(patch: &Patch, fault: String) -> ManifestError {
    ManifestError::Patch {
        path: patch.field().to_owned(),
        target: patch.target,
        fault,
    }
}

/// Applies patches, and checks only the size of the result.
fn changed(mut document: Value, patches: &[&Patch]) -> Result<Value, ManifestError> {
    let mut results = 0;
    for patch in patches {
        let (keys, bound): (&MergeKeys, _) = match patch.target {
            // Upstream, none of its lists has a merge key.
            PatchTarget::KubeletConfiguration => (&[], Bound::KubeletConfigurationBytes),
            _ => (MERGE_KEYS, Bound::PatchedObjectBytes),
        };
        match &patch.change {
            PatchChange::Strategic(change) => {
                let merged = strategic_merge(document, change, keys);
                document = merged.map_err(|fault| refused(patch, untrusted(&fault, 512)))?;
            }
            PatchChange::Merge(change) => json_patch::merge(&mut document, change),
            PatchChange::Json(operations) => {
                json_patch::patch(&mut document, operations).map_err(|error| {
                    let fault = untrusted(&error.to_string(), 512);
                    refused(patch, format!("{fault}; correct or remove it"))
                })?;
            }
        }
        // Checked after every patch, so that none is applied to a document that is too large already.
        let (bytes, limit) = (json_len(&document), bound.limit());
        if bytes > limit {
            let fault = format!(
                "with it there are {bytes} bytes, {limit} are allowed; remove what is not needed"
            );
            return Err(refused(patch, fault));
        }
        // Each patch traverses the whole document again, for every machine of a pool.
        results += bytes;
        let limit = Bound::PatchResultsBytes.limit();
        if results > limit {
            let fault = format!(
                "with it the results of all patches have {results} bytes together, {limit} are allowed; \
                 write some of them as one"
            );
            return Err(refused(patch, fault));
        }
    }
    Ok(document)
}

/// Parses `value` as its type.
///
/// # Errors
/// A field of the wrong type, or an unknown one, which kubeadm would drop silently.
fn typed<T: Serialize + DeserializeOwned>(value: &Value) -> Result<T, String> {
    let object: T = serde_path_to_error::deserialize(value).map_err(|error| {
        let (path, error) = (error.path().to_string(), error.inner().to_string());
        format!(
            "{} is wrong: {}; correct it",
            show(&path),
            untrusted(&error, 512)
        )
    })?;
    let known = serde_json::to_value(&object).map_err(|error| error.to_string())?;
    match unknown_fields("", value, &known).first() {
        None => Ok(object),
        Some(field) if field.is_list => {
            let path = show(&field.path);
            Err(format!("{path} is a list; write it as a mapping"))
        }
        Some(field) => {
            let path = show(&field.path);
            Err(format!(
                "there is no field {path}; check its spelling and place"
            ))
        }
    }
}

/// Checks that patches leave these `fields`, given as JSON pointers, as they are rendered, and name no other type.
fn stays(rendered: &Value, value: &Value, fields: &[&str]) -> Result<(), String> {
    for field in ["apiVersion", "kind"] {
        if let (Some(own), Some(given)) = (rendered[field].as_str(), value[field].as_str())
            && own != given
        {
            return Err(format!(
                "{field} is {}, but the target has {own}; a patch changes only its target, so correct or remove it",
                show(given)
            ));
        }
    }
    let mut fields = fields.iter();
    match fields.find(|field| rendered.pointer(field) != value.pointer(field)) {
        None => Ok(()),
        Some(field) => {
            let field = field.trim_start_matches('/').replace('/', ".");
            Err(format!(
                "{field} is not for patches to change; leave it as it is"
            ))
        }
    }
}
