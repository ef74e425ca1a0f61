//! Arguments, environment variables and volumes of a component, and free-form configuration.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::EnvVar;

use super::known_flags::{is_flag_name, known_gates};
use super::{Checker, absolute_path, allowed_args};
use crate::bounds::Bound;
use crate::crd::{self, Arg, Check, HostPathMount};
use crate::domain::{self, show};
use crate::manifests::{ArgOwner, env_source_faults, overlay, static_pods_fault};
use crate::versions::misfits;

/// Checks the user's additions to a static pod.
pub fn component(
    checker: &mut Checker,
    path: &str,
    owner: ArgOwner,
    given: Option<&crd::Component>,
) -> domain::Component {
    let Some(given) = given else {
        return domain::Component::default();
    };
    let at = format!("{path}.extraArgs");
    let extra_args = args(checker, &at, owner, given.extra_args.as_ref());
    allowed_args(checker, &at, owner, &extra_args);
    domain::Component {
        extra_args,
        extra_envs: env_vars(
            checker,
            &format!("{path}.extraEnvs"),
            given.extra_envs.as_ref(),
        ),
        extra_volumes: volumes(
            checker,
            &format!("{path}.extraVolumes"),
            given.extra_volumes.as_ref(),
        ),
    }
}

/// Checks arguments, and names each as its program does, so that whatever follows can compare names. Repeats are allowed
/// and keep their order.
pub fn args(
    checker: &mut Checker,
    path: &str,
    owner: ArgOwner,
    given: Option<&Vec<Arg>>,
) -> Vec<Arg> {
    let mut args = given.cloned().unwrap_or_default();
    for (index, arg) in args.iter_mut().enumerate() {
        let name = owner.flag_name(&arg.name);
        if !is_flag_name(&name) {
            let message = format!(
                "{} is not a flag name; write it without leading dashes and without '=', for \
                 example audit-log-path",
                show(&arg.name)
            );
            checker.invalid(format!("{path}[{index}].name"), message);
        }
        if arg.value.chars().any(char::is_control) {
            let message = format!(
                "the value of {} holds control characters; write it on one line",
                show(&arg.name)
            );
            checker.invalid(format!("{path}[{index}].value"), message);
        }
        arg.name = name;
    }
    args
}

/// Checks environment variables of a static pod, which cannot refer to other objects.
pub fn env_vars(checker: &mut Checker, path: &str, given: Option<&Vec<EnvVar>>) -> Vec<EnvVar> {
    let given = given.cloned().unwrap_or_default();
    for (index, env) in given.iter().enumerate() {
        let at = format!("{path}[{index}]");
        let printable = |b: u8| (b' '..=b'~').contains(&b) && b != b'=';
        if env.name.is_empty() || !env.name.bytes().all(printable) {
            let message = format!(
                "{} is not the name of a variable; use printable ASCII without '='",
                show(&env.name)
            );
            checker.invalid(format!("{at}.name"), message);
        }
        let Some(source) = &env.value_from else {
            continue;
        };
        if env.value.as_ref().is_some_and(|value| !value.is_empty()) {
            let message = format!("{} has both value and valueFrom; keep one", show(&env.name));
            checker.invalid(&at, message);
        }
        if source.secret_key_ref.is_some()
            || source.config_map_key_ref.is_some()
            || source.file_key_ref.is_some()
        {
            let message = format!(
                "{} reads a Secret, ConfigMap or volume file, which a static pod cannot; use \
                 value, or a file of machineConfig.files and an extra volume",
                show(&env.name)
            );
            checker.invalid(format!("{at}.valueFrom"), message);
        }
        for fault in env_source_faults(source) {
            checker.invalid(format!("{at}.valueFrom{}", fault.part), fault.to_string());
        }
    }
    given
}

fn volumes(
    checker: &mut Checker,
    path: &str,
    given: Option<&Vec<HostPathMount>>,
) -> Vec<HostPathMount> {
    let given = given.cloned().unwrap_or_default();
    let mut names = BTreeSet::new();
    let mut mounts = BTreeSet::new();
    for (index, volume) in given.iter().enumerate() {
        let at = format!("{path}[{index}]");
        let label_ok = volume.name.len() <= 63
            && !volume.name.contains('.')
            && domain::dns_subdomain(&volume.name).is_ok();
        if !label_ok {
            let message = format!(
                "{} is not a volume name; use at most 63 lower-case letters, digits and '-'",
                show(&volume.name)
            );
            checker.invalid(format!("{at}.name"), message);
        }
        if !names.insert(volume.name.as_str()) {
            let message = format!(
                "{} is the name of two volumes; rename one",
                show(&volume.name)
            );
            checker.invalid(format!("{at}.name"), message);
        }
        let host_path = without_slash(&volume.host_path);
        absolute_path(checker, &format!("{at}.hostPath"), host_path);
        let mount_path = format!("{at}.mountPath");
        if absolute_path(checker, &mount_path, without_slash(&volume.mount_path))
            && volume.mount_path.contains(':')
        {
            let message = format!(
                "{} holds ':'; choose another path",
                show(&volume.mount_path)
            );
            checker.invalid(&mount_path, message);
        }
        if !mounts.insert(without_slash(&volume.mount_path)) {
            let message = format!(
                "{} is mounted twice; change one of the mount paths",
                show(&volume.mount_path)
            );
            checker.invalid(&mount_path, message);
        }
    }
    given
}

/// Removes a trailing slash, which Kubernetes' guides put after folders.
fn without_slash(path: &str) -> &str {
    match path.strip_suffix('/') {
        None | Some("") => path,
        Some(folder) => folder,
    }
}

/// Checks free-form configuration of a component. `apiVersion` and `kind` are optional, but must match what the operator
/// renders. Feature gates have to exist in the release.
pub fn free_form(
    checker: &mut Checker,
    path: &str,
    api_version: &str,
    kind: &str,
    given: Option<&crd::FreeForm>,
) -> BTreeMap<String, serde_json::Value> {
    let given = given.map(crd::FreeForm::fields).transpose();
    let mut config = match given {
        Ok(given) => given.unwrap_or_default(),
        Err(error) => {
            checker.invalid(path, format!("cannot be read: {error}; correct it"));
            return BTreeMap::new();
        }
    };
    let limit = Bound::FreeFormValues.limit();
    if config.values().map(domain::values).sum::<usize>() > limit {
        let message = format!("has more than {limit} values, which no {kind} needs; shorten it");
        checker.invalid(path, message);
        return BTreeMap::new();
    }
    let limit = Bound::FreeFormDepth.limit();
    let too_deep = |(_, value): &(&String, &serde_json::Value)| domain::depth(value) >= limit;
    if let Some((key, _)) = config.iter().find(too_deep) {
        let message = format!(
            "is nested deeper than {limit} levels, which no field of {kind} is; correct it"
        );
        checker.invalid(format!("{path}.{key}"), message);
    }
    for (key, expected) in [("apiVersion", api_version), ("kind", kind)] {
        // Removed from the result, so that a renderer can merge the rest into its own object.
        match config.remove(key) {
            None => {}
            Some(serde_json::Value::String(text)) if text == expected => {}
            Some(other) => {
                let message = format!(
                    "{} is not supported; leave it out or write {expected}",
                    show(&other.to_string())
                );
                checker.invalid(format!("{path}.{key}"), message);
            }
        }
    }
    for misfit in misfits(kind, &config) {
        checker.fails(
            Check::Settings,
            format!("{path}.{}", misfit.field),
            misfit.message,
        );
    }
    let gates = config.get("featureGates");
    known_gates(checker, &format!("{path}.featureGates"), gates);
    config
}

/// Checks `spec.kubelet`.
pub fn kubelet(checker: &mut Checker, given: Option<&crd::Kubelet>) -> domain::Kubelet {
    let Some(given) = given else {
        return domain::Kubelet::default();
    };
    let path = "spec.kubelet.extraArgs";
    let owner = ArgOwner::Kubelet;
    let extra_args = args(checker, path, owner, given.extra_args.as_ref());
    allowed_args(checker, path, owner, &extra_args);
    let path = "spec.kubelet.config";
    let (api_version, kind) = ("kubelet.config.k8s.io/v1beta1", "KubeletConfiguration");
    let config = free_form(checker, path, api_version, kind, given.config.as_ref());
    domain::Kubelet { config, extra_args }
}

/// Checks that a kubelet looks for static pods where Seedbed writes them. An empty path stands for the default.
pub fn finds_static_pods(checker: &mut Checker, kubelet: &domain::Kubelet) {
    let field = kubelet.config.get("staticPodPath");
    let path = field.and_then(serde_json::Value::as_str);
    let given = path.filter(|path| !path.is_empty());
    if let Some(fault) = given.and_then(static_pods_fault) {
        checker.invalid("spec.kubelet.config.staticPodPath", fault);
    }
    args_find_static_pods(checker, "spec.kubelet.extraArgs", &kubelet.extra_args);
}

/// Like [`finds_static_pods`], for a kubelet's arguments, which override its configuration.
pub fn args_find_static_pods(checker: &mut Checker, path: &str, args: &[Arg]) {
    for (index, arg) in args.iter().enumerate() {
        if arg.name == "pod-manifest-path"
            && let Some(fault) = static_pods_fault(&arg.value)
        {
            checker.invalid(format!("{path}[{index}]"), format!("{}: {fault}", arg.name));
        }
    }
}

/// Overrides the kubelet settings `below` with those `above`: fields one by one, arguments by name.
pub fn lay_over(below: &mut domain::Kubelet, above: domain::Kubelet) {
    let mut config: serde_json::Value = std::mem::take(&mut below.config).into_iter().collect();
    overlay(&mut config, &above.config.into_iter().collect());
    if let serde_json::Value::Object(fields) = config {
        below.config = fields.into_iter().collect();
    }
    let own = &above.extra_args;
    below
        .extra_args
        .retain(|arg| !own.iter().any(|own| own.name == arg.name));
    below.extra_args.extend(above.extra_args);
}

/// Checks `kubeletExtraArgs` of the machine called `name`.
pub(crate) fn own_kubelet_args(
    checker: &mut Checker,
    path: &str,
    name: &str,
    given: Option<&Vec<Arg>>,
) -> Vec<Arg> {
    let args = args(checker, path, ArgOwner::Kubelet, given);
    allowed_args(checker, path, ArgOwner::Kubelet, &args);
    checker.accept_repeats(path, |_, arg| {
        arg.name == "hostname-override" && arg.value == name
    });
    args
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn folders_may_end_with_a_slash_and_are_mounted_once() {
        let check = |paths: [&str; 2]| {
            let volume = |path: &str| {
                let name = format!("volume-{}", path.len());
                json!({"name": name, "hostPath": "/srv/logs/", "mountPath": path})
            };
            let given = serde_json::from_value(json!(paths.map(volume))).unwrap();
            let mut checker = Checker::default();
            volumes(&mut checker, "f", Some(&given));
            let problems = checker.finish().0;
            problems.iter().map(ToString::to_string).collect::<Vec<_>>()
        };
        assert_eq!(check(["/var/log/audit/", "/"]), [""; 0]);
        let found = check(["/var/log/audit", "/var/log/audit/"]);
        assert!(
            found.len() == 1 && found[0].contains("is mounted twice"),
            "{found:?}"
        );
    }
}
