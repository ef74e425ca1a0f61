//! Settings that cannot do what they are for. Earlier releases took them, so a cluster that has one must not stall: callers refuse
//! only those that a change [`introduces`].

use std::collections::BTreeSet;
use std::path::Path;

use crate::crd::{Check, ControlPlaneSpec, PatchTarget};
use crate::domain::{Component, ControlPlane, Problem, Profile, show};
use crate::manifests::{ArgOwner, Unmounted, unmounted_outputs};
use crate::resolve::fields::Checker;
use crate::workload::pod_check::is_local;
use crate::yaml;

const ARGUMENTS: &str = "spec.apiServer.extraArgs";

/// `operator_image` is that of an operator that runs in this cluster.
pub fn settings(
    spec: &ControlPlaneSpec,
    control_plane: &ControlPlane,
    operator_image: Option<&str>,
) -> Vec<Problem> {
    let mut checker = Checker::default();
    checker.ignore(spec.ignore_checks.as_ref());
    let api_server = &control_plane.api_server.component;
    let given = |name: &str| {
        api_server
            .extra_arg(name)
            .is_some_and(|arg| !arg.value.is_empty())
    };
    let mut patches = control_plane
        .machines
        .iter()
        .flat_map(|machine| &machine.patches);
    // A patch may add the other half.
    if !patches.any(|patch| patch.target == PatchTarget::KubeApiserver) {
        let backend = ["audit-log-path", "audit-webhook-config-file"]
            .into_iter()
            .find(|name| given(name));
        let message = match (backend, given("audit-policy-file")) {
            (Some(backend), false) => Some(format!("{backend} is set, but without audit-policy-file nothing is logged; add a policy")),
            (None, true) => Some("audit-policy-file is set, but nothing is logged without audit-log-path; add that, or \"-\" for standard output".to_owned()),
            _ => None,
        };
        message
            .into_iter()
            .for_each(|message| checker.fails(Check::FlagCombinations, ARGUMENTS, message));
    }
    let plugins = api_server
        .extra_args
        .iter()
        .filter(|arg| arg.name == "enable-admission-plugins");
    if plugins
        .flat_map(|arg| arg.value.split(','))
        .any(|plugin| plugin.trim() == "AlwaysPullImages")
        && operator_image.is_some_and(is_local)
    {
        let message = "enable-admission-plugins has AlwaysPullImages, but the operator's image is in no registry, so no operator could \
            start again; remove the plugin, or first push the image and let Helm take the operator over, as docs/servers.md says";
        checker.fails(Check::FlagCombinations, ARGUMENTS, message);
    }
    check_api_versions(&mut checker, control_plane);
    for (path, message) in lost_outputs(control_plane) {
        checker.fails(Check::Mounts, path, message);
    }
    checker.finish().0
}

fn check_api_versions(checker: &mut Checker, control_plane: &ControlPlane) {
    let api_server = &control_plane.api_server.component;
    let files = [
        (api_server, "audit-policy-file", "audit.k8s.io/v1"),
        (
            &control_plane.scheduler,
            "config",
            "kubescheduler.config.k8s.io/v1",
        ),
    ];
    for (component, flag, wanted) in files {
        if let Some((path, found)) =
            api_version(control_plane, component, flag).filter(|(_, found)| found != wanted)
        {
            let message = format!(
                "has apiVersion {}, with which the program that reads it as {flag} does not start; write {wanted}",
                show(&found)
            );
            checker.fails(
                Check::FlagValues,
                format!("spec.machineConfig.files[{path}]"),
                message,
            );
        }
    }
}

/// The field and a message for each file that a component would write into its container. No message names a machine, or
/// adding one would introduce a problem.
fn lost_outputs(control_plane: &ControlPlane) -> BTreeSet<(&'static str, String)> {
    let machines = control_plane.machines.iter().chain(&control_plane.spares);
    // Rendering reports the patches that fail.
    let files =
        machines.flat_map(|machine| unmounted_outputs(control_plane, machine).unwrap_or_default());
    let problem = |(owner, file): (ArgOwner, Unmounted)| {
        let (path, mount) = match owner {
            ArgOwner::Etcd => ("spec.etcd.extraArgs", "a patch"),
            _ => (ARGUMENTS, "spec.apiServer.extraVolumes"),
        };
        let other = if control_plane.profile == Profile::Kubeadm {
            ""
        } else {
            ", or choose a file in /var/log"
        };
        let message = format!(
            "{} names {}, which is in no volume, so it is lost with the container; mount its folder with {mount}{other}",
            file.flag,
            show(&file.path)
        );
        (path, message)
    };
    files.map(problem).collect()
}

/// The `problems` that the cluster has not had `before`.
pub fn introduces(
    mut problems: Vec<Problem>,
    before: impl FnOnce() -> Vec<Problem>,
) -> Vec<Problem> {
    if !problems.is_empty() {
        let before = before();
        problems.retain(|problem| !before.contains(problem));
    }
    problems
}

/// The path and the `apiVersion` of the user's file that a flag names.
fn api_version<'a>(
    control_plane: &'a ControlPlane,
    component: &Component,
    flag: &str,
) -> Option<(&'a str, String)> {
    let named = Path::new(&component.extra_arg(flag)?.value);
    let around = component
        .extra_volumes
        .iter()
        .filter(|volume| named.starts_with(&volume.mount_path));
    let on_machine = match around.max_by_key(|volume| volume.mount_path.len()) {
        Some(volume) => {
            Path::new(&volume.host_path).join(named.strip_prefix(&volume.mount_path).ok()?)
        }
        None => named.to_owned(),
    };
    let file = control_plane
        .files
        .iter()
        .find(|file| Path::new(&file.path) == on_machine)?;
    let documents = yaml::documents(str::from_utf8(&file.content).ok()?, yaml::bounded()).ok()?;
    Some((
        &file.path,
        documents.first()?["apiVersion"].as_str()?.to_owned(),
    ))
}
