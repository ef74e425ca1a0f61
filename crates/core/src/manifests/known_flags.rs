//! Arguments and feature gates with which a program of a given release does not start.

use std::collections::BTreeMap;

use serde_json::Value;

use super::faults::Fault;
use super::flag_texts::unfit_text;
use super::flag_values::{pairs, wanted};
use super::{ArgOwner, parse_go_bool};
use crate::crd::{Arg, Check};
use crate::domain::{is_label_value, is_qualified_name, show};
use crate::versions::{self, UnknownFlag};

/// The flag for feature gates: `Name=true,Other=false`.
const FEATURE_GATES: &str = "feature-gates";

/// Flags whose entries may lack `=` and a value. Their type, component-base's `ConfigurationMap`, calls itself
/// `mapStringString` like others that need both.
const MAPS_OF_KEYS: [&str; 2] = ["node-labels", "runtime-config"];

/// Flags whose value is a list of names: the table of these names in `versions`, and what to call one in a message.
const NAMES: [(ArgOwner, &str, &str, &str); 4] = [
    (
        ArgOwner::ApiServer,
        "authorization-mode",
        "authorization-mode",
        "a mode of authorization",
    ),
    (
        ArgOwner::ApiServer,
        "disable-admission-plugins",
        "admission-plugin",
        "an admission plugin",
    ),
    (
        ArgOwner::ApiServer,
        "enable-admission-plugins",
        "admission-plugin",
        "an admission plugin",
    ),
    (
        ArgOwner::ControllerManager,
        "controllers",
        "controller",
        "a controller",
    ),
];

/// Old names of arguments that every member has, and what to write since etcd 3.6. It does not start with both.
const OLD_NAMES_OF_ETCD: [(&str, &str); 2] = [
    (
        "experimental-initial-corrupt-check",
        "feature-gates=InitialCorruptCheck=true",
    ),
    (
        "experimental-watch-progress-notify-interval",
        "watch-progress-notify-interval",
    ),
];

/// Reserved labels that a kubelet may set on its Node (`IsKubeletLabel` of k8s.io/kubelet), besides those below
/// `kubelet.kubernetes.io` and `node.kubernetes.io`.
const KUBELET_LABELS: [&str; 10] = [
    "beta.kubernetes.io/arch",
    "beta.kubernetes.io/instance-type",
    "beta.kubernetes.io/os",
    "failure-domain.beta.kubernetes.io/region",
    "failure-domain.beta.kubernetes.io/zone",
    "kubernetes.io/arch",
    "kubernetes.io/hostname",
    "kubernetes.io/os",
    "topology.kubernetes.io/region",
    "topology.kubernetes.io/zone",
];

/// The faults that the newest of these releases finds, unless one of the releases finds none. Without any release, there
/// are none.
pub(crate) fn in_every_release(minors: &[u32], faults: impl Fn(u32) -> Vec<Fault>) -> Vec<Fault> {
    let mut releases = minors.iter().rev().map(|minor| faults(*minor));
    let newest = releases.next().unwrap_or_default();
    match releases.any(|faults| faults.is_empty()) {
        true => Vec::new(),
        false => newest,
    }
}

/// Why the program of this minor release does not start with an argument.
pub(crate) fn flag_faults(owner: ArgOwner, minor: u32, arg: &Arg) -> Vec<Fault> {
    let release = release(owner, minor);
    let (name, value) = (arg.name.as_str(), arg.value.as_str());
    let kind = match versions::flag_type(owner.program(), minor, name) {
        Ok(kind) => kind,
        Err(unknown) => {
            let what = format!("a flag of {release}");
            return vec![refusal(".name", &arg.name, &what, owner, unknown)];
        }
    };
    // Feature gates are checked one by one.
    let kind = kind.filter(|_| name != FEATURE_GATES && !MAPS_OF_KEYS.contains(&name));
    let mut faults = Vec::new();
    if let Some(wanted) = kind.and_then(|kind| wanted(kind, value)) {
        let what = format!(
            "{} is not a value that {} of {release} takes",
            show(value),
            arg.name
        );
        faults.push(Fault::new(".value", what, format!("write {wanted}")));
    }
    faults.extend(unfit_text(owner, minor, name, value));
    faults.extend(unknown_names(owner, minor, name, value));
    faults.extend(match (owner, name) {
        (ArgOwner::ApiServer, "runtime-config") => unknown_apis(minor, value),
        (ArgOwner::Kubelet, "node-labels") => wrong_labels(value),
        (ArgOwner::Etcd, FEATURE_GATES) => gates_of_etcd(minor, value),
        (ArgOwner::Etcd, name) => old_name(name, &release).into_iter().collect(),
        (_, FEATURE_GATES) => gates_of_a_list(minor, value),
        _ => Vec::new(),
    });
    faults
}

/// The check that finds this fault of the flag `name`.
pub(crate) fn flag_check(name: &str, fault: &Fault) -> Check {
    match (name, fault.part.as_str()) {
        (_, ".name") => Check::FlagNames,
        (FEATURE_GATES, _) => Check::FeatureGates,
        _ => Check::FlagValues,
    }
}

fn old_name(name: &str, release: &str) -> Option<Fault> {
    let (_, new) = OLD_NAMES_OF_ETCD.iter().find(|(old, _)| *old == name)?;
    let what = format!(
        "{} is an old name, and {release} does not start with it beside the new one, which Seedbed sets",
        show(name)
    );
    let fix = format!("write {new} instead, or remove it");
    Some(Fault::new(".name", what, fix))
}

/// Like [`flag_faults`], for a word on a command line. Without `=`, its value may be the next word, so only the name is
/// checked.
pub(super) fn word_faults(owner: ArgOwner, minor: u32, word: &str) -> Vec<Fault> {
    let flag = word.trim_start_matches('-');
    let (name, value) = flag.split_once('=').unwrap_or((flag, ""));
    let arg = Arg {
        name: owner.flag_name(name),
        value: value.to_owned(),
    };
    let mut faults = flag_faults(owner, minor, &arg);
    faults.retain(|fault| flag.contains('=') || fault.part == ".name");
    if name.contains(' ') {
        let fix = "write = instead of the space between name and value";
        return faults
            .into_iter()
            .map(|fault| fault.with_fix(fix))
            .collect();
    }
    faults
}

fn gates_of_etcd(minor: u32, value: &str) -> Vec<Fault> {
    let faults = pairs(value).filter_map(|gate| {
        let (name, value) = gate.split_once('=').unwrap_or((gate, ""));
        let (name, value) = (name.trim(), value.trim());
        if parse_go_bool(value).is_none() {
            return Some(no_bool(".value", name, value));
        }
        let unknown = versions::flag_type("etcd-gate", minor, name).err()?;
        let what = format!("a feature gate of {}", release(ArgOwner::Etcd, minor));
        Some(refusal(".value", name, &what, ArgOwner::Etcd, unknown))
    });
    faults.collect()
}

fn gates_of_a_list(minor: u32, value: &str) -> Vec<Fault> {
    let gates = pairs(value).map(|gate| {
        let (name, value) = gate.split_once('=').unwrap_or((gate, ""));
        // Since 1.32 a gate may be set for one component: `kube:Name=true`.
        let name = name.rsplit_once(':').map_or(name, |(_, name)| name);
        (name.trim(), value.trim())
    });
    let faults = gates.clone();
    let faults = faults.filter_map(|(name, value)| gate_fault(".value", minor, name, value));
    let set = gates.filter_map(|(name, value)| Some((name, parse_go_bool(value)?)));
    faults
        .chain(lacking_gates(".value", minor, &set.collect()))
        .collect()
}

/// Why a program of this release does not start with these `featureGates` in its configuration file. Unlike an unknown
/// field, an unknown gate is fatal.
pub(crate) fn gate_faults(minor: u32, gates: Option<&Value>) -> Vec<Fault> {
    let gates = gates.and_then(Value::as_object).into_iter().flatten();
    // Values of the wrong type are reported with those of the other fields.
    let gates = gates.filter_map(|(name, value)| Some((name.as_str(), value.as_bool()?)));
    let gates: BTreeMap<&str, bool> = gates.collect();
    let faults = gates
        .iter()
        .filter_map(|(name, on)| gate_fault(&format!("[{name}]"), minor, name, &on.to_string()));
    faults.chain(lacking_gates("", minor, &gates)).collect()
}

/// Gates that are on while one that they depend on is off. Each list of gates has to be complete in itself.
fn lacking_gates(part: &str, minor: u32, set: &BTreeMap<&str, bool>) -> Vec<Fault> {
    let lacking = versions::lacking_gates(minor, set).into_iter();
    let faults = lacking.map(|(gate, other)| {
        let what = format!("{gate} needs {other}, which is off, in Kubernetes v1.{minor}");
        let fix = format!("set {other} to true here, or {gate} to false");
        Fault::new(part, what, fix)
    });
    faults.collect()
}

fn gate_fault(part: &str, minor: u32, name: &str, value: &str) -> Option<Fault> {
    let Some(wanted) = parse_go_bool(value) else {
        return Some(no_bool(part, name, value));
    };
    let lock = versions::gate_lock(minor, name);
    fits_lock(
        part,
        (name, wanted),
        &format!("Kubernetes v1.{minor}"),
        lock,
    )
}

fn no_bool(part: &str, name: &str, value: &str) -> Fault {
    let what = format!("{} has the value {}", show(name), show(value));
    Fault::new(part, what, "write true or false")
}

/// Why kubeadm of this release refuses one of its own feature gates.
pub(crate) fn kubeadm_gate_fault(minor: u32, name: &str, enabled: bool) -> Option<Fault> {
    let lock = versions::kubeadm_gate_lock(minor, name);
    let is_of_components = lock.is_err() && versions::gate_lock(minor, name).is_ok();
    let fault = fits_lock("", (name, enabled), &format!("kubeadm v1.{minor}"), lock)?;
    Some(match is_of_components {
        true => fault.with_fix(
            "it is one of Kubernetes: write it into featureGates of kubelet.config and kubeProxy.config, and into feature-gates \
             of the components' extraArgs",
        ),
        false => fault,
    })
}

/// Checks a gate against `lock`: the value that a release locks it to, if any, or that the release does not know it.
fn fits_lock(
    part: &str,
    (name, wanted): (&str, bool),
    release: &str,
    lock: Result<Option<bool>, UnknownFlag>,
) -> Option<Fault> {
    match lock {
        Err(unknown) => {
            let what = format!("a feature gate of {release}");
            Some(refusal(part, name, &what, ArgOwner::Kubelet, unknown))
        }
        Ok(Some(locked)) if locked != wanted => {
            let what = format!("{} is always {locked} in {release}", show(name));
            Some(Fault::new(part, what, "remove it"))
        }
        Ok(_) => None,
    }
}

/// Names in a list that this release does not know.
fn unknown_names(owner: ArgOwner, minor: u32, flag: &str, value: &str) -> Vec<Fault> {
    let mut flags = NAMES.iter();
    let named = flags.find(|(of, name, ..)| (*of, *name) == (owner, flag));
    let Some((_, _, names, what)) = named.filter(|_| !value.is_empty()) else {
        return Vec::new();
    };
    let what = format!("{what} of {}", release(owner, minor));
    let given = value.split(',').filter_map(|name| match owner {
        // `*` stands for all controllers that are on by default, and `-name` turns one off.
        ArgOwner::ControllerManager if name == "*" => None,
        ArgOwner::ControllerManager => Some(name.strip_prefix('-').unwrap_or(name)),
        _ => Some(name),
    });
    let faults = given.filter_map(|name| {
        if name == "AlwaysAllow" {
            let what = "AlwaysAllow turns anonymous requests off, the kubelet's probes included";
            return Some(Fault::new(".value", what, "write Node,RBAC"));
        }
        let unknown = versions::flag_type(names, minor, name).err()?;
        // Older than the table, and no misspelling of PodSecurity.
        if (*names, name) == ("admission-plugin", "PodSecurityPolicy") {
            let gone = format!("{} is not {what} (v1.25 has dropped it)", show(name));
            let fix = "remove it, and label namespaces for PodSecurity, which is on by default";
            return Some(Fault::new(".value", gone, fix));
        }
        Some(refusal(".value", name, &what, owner, unknown))
    });
    faults.collect()
}

/// APIs that this release does not have. Entries look like `apps/v1=true` or `apps/v1/deployments=false`, and have no
/// group for the core API.
fn unknown_apis(minor: u32, value: &str) -> Vec<Fault> {
    let faults = pairs(value).filter_map(|entry| {
        let (name, enabled) = entry.split_once('=').unwrap_or((entry, "true"));
        let (name, enabled) = (name.trim(), enabled.trim());
        if !enabled.is_empty() && parse_go_bool(enabled).is_none() {
            return Some(no_bool(".value", name, enabled));
        }
        let api = match name.strip_prefix("api/") {
            Some("all" | "ga" | "beta" | "alpha" | "legacy") => return None,
            Some(core) => core,
            None => name,
        };
        let api = match api.rsplit_once('/') {
            Some((version, _resource)) if version == "v1" || version.contains('/') => version,
            _ => api,
        };
        let unknown = versions::flag_type("api", minor, api).err()?;
        let what = format!("an API of {}", release(ArgOwner::ApiServer, minor));
        let fault = refusal(".value", api, &what, ArgOwner::ApiServer, unknown);
        // Only API servers that have the API can delete its objects.
        let has_objects = unknown.dropped_after.is_some_and(|last| {
            let mut dropped = versions::dropped_resources(last + 1).iter();
            dropped.any(|[_, version, group]| api.split_once('/') == Some((*group, *version)))
        });
        Some(match has_objects {
            true => fault.with_fix(&format!("delete its objects first, then {}", fix(unknown))),
            false => fault,
        })
    });
    faults.collect()
}

/// Labels with which a kubelet does not start, because they are invalid or it must not set them (`ValidateKubeletFlags`).
fn wrong_labels(value: &str) -> Vec<Fault> {
    let faults = pairs(value).filter_map(|label| {
        let (key, value) = label.split_once('=').unwrap_or((label, ""));
        let (key, value) = (key.trim(), value.trim());
        let namespace = key.split_once('/').map_or("", |(namespace, _)| namespace);
        let is_below = |domain: &str| {
            let rest = namespace.strip_suffix(domain);
            rest.is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
        };
        let is_reserved = is_below("kubernetes.io") || is_below("k8s.io");
        let is_kubelets = is_below("kubelet.kubernetes.io") || is_below("node.kubernetes.io");
        if is_reserved && !is_kubelets && !KUBELET_LABELS.contains(&key) {
            let what = format!("{} is a label that no kubelet may give its Node", show(key));
            let fix = "write it into the field labels, and Seedbed puts it on";
            return Some(Fault::new(".value", what, fix));
        }
        let fits = is_qualified_name(key) && is_label_value(value);
        (!fits).then(|| {
            let what = format!("{} is not a label", show(&format!("{key}={value}")));
            Fault::new(".value", what, "write it as example.net/name=value")
        })
    });
    faults.collect()
}

fn release(owner: ArgOwner, minor: u32) -> String {
    format!("{} {}", owner.program(), version(owner, minor))
}

fn version(owner: ArgOwner, minor: u32) -> String {
    match owner {
        ArgOwner::Etcd => format!("3.{minor}"),
        _ => format!("v1.{minor}"),
    }
}

fn refusal(part: &str, name: &str, what: &str, owner: ArgOwner, unknown: UnknownFlag) -> Fault {
    let history = match (unknown.dropped_after, unknown.since) {
        (Some(last), _) => format!(" ({} has dropped it)", version(owner, last + 1)),
        (None, Some(first)) => format!(" ({} is the first that has it)", version(owner, first)),
        (None, None) => String::new(),
    };
    Fault::new(
        part,
        format!("{} is not {what}{history}", show(name)),
        fix(unknown),
    )
}

fn fix(unknown: UnknownFlag) -> String {
    match (unknown.advice, unknown.instead) {
        (Some(advice), _) => advice.to_owned(),
        (None, Some(name)) => format!("write {name} instead, or remove it"),
        (None, None) => "remove it".to_owned(),
    }
}
