//! What may be a mistake in a manifest, but works on some machines, so that nothing refuses it. Pure.

mod pods;
mod templates;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use seedbed_core::crd::HostPathMount;
use seedbed_core::domain::{ControlPlane, EtcdCredentials, Kubelet, Problem, Workers, show};
use seedbed_core::machine::MachineSpec;
use seedbed_core::manifests::read_by;
use seedbed_core::resolve::control_plane::futile;
use seedbed_core::versions::{newer_patch_note, unlisted_fields};
use seedbed_core::workload::addon::AddonObject;
use serde_json::Value;
pub(crate) use templates::{is_template, templates};

use super::machines::Rendered;
use super::manifest::{Manifest, title};
use super::objects::Objects;

/// The path of the kubelet's settings in a spec, and the kind of its configuration file.
pub(crate) const KUBELET: (&str, &str) = ("spec.kubelet.config", "KubeletConfiguration");
/// The same for kube-proxy.
pub(crate) const KUBE_PROXY: (&str, &str) = ("spec.kubeProxy.config", "KubeProxyConfiguration");

/// A line for each warning about a control plane or a pool.
pub(crate) fn of_objects(objects: &Objects, rendered: &[Rendered]) -> Vec<String> {
    let mut lines = Vec::new();
    for of in &objects.control_planes {
        let own = rendered
            .iter()
            .filter(|one| one.kind == "ControlPlane" && one.name == of.name);
        let machines = own.flat_map(|one| &one.machines);
        let machines: Vec<_> = machines.map(|(_, contents)| &contents.machine).collect();
        for warning in warnings(of, &machines) {
            lines.push(format!("ControlPlane {}: {warning}", of.name));
        }
    }
    for pool in &objects.node_pools {
        let workers = match &pool.workers {
            Workers::Listed(workers) => workers.iter().collect(),
            // It stands for several.
            Workers::Open { worker, .. } => vec![worker; 2],
        };
        let sockets = workers.iter().map(|worker| worker.cri_socket.as_str());
        let shared = of_each_machine(&pool.cluster.kubelet, sockets.collect());
        for warning in shared
            .into_iter()
            .chain(unknown_settings(KUBELET, &pool.cluster.kubelet.config))
        {
            lines.push(format!("NodePool {}: {warning}", pool.name));
        }
    }
    lines
}

/// The settings of the control planes that cannot work. `operator_image` is that of an operator that runs in them.
pub(crate) fn futile(
    manifest: &Manifest,
    objects: &Objects,
    operator_image: Option<&str>,
) -> Vec<Problem> {
    let both = manifest.control_planes.iter().zip(&objects.control_planes);
    both.flat_map(|(object, resolved)| {
        let problems = futile::settings(&object.spec, resolved, operator_image).into_iter();
        problems.map(|problem| Problem {
            path: format!("ControlPlane {}: {}", resolved.name, problem.path),
            ..problem
        })
    })
    .collect()
}

/// A line for each template in the specs.
pub(crate) fn unexpanded(manifest: &Manifest) -> Vec<String> {
    let control_planes = manifest
        .control_planes
        .iter()
        .map(|of| (title(of), templates(&of.spec)));
    let etcd_clusters = manifest
        .etcd_clusters
        .iter()
        .map(|of| (title(of), templates(&of.spec)));
    let node_pools = manifest
        .node_pools
        .iter()
        .map(|of| (title(of), templates(&of.spec)));
    let mut lines = Vec::new();
    for (object, problems) in control_planes.chain(etcd_clusters).chain(node_pools) {
        lines.extend(
            problems
                .iter()
                .map(|problem| format!("{object}: {problem}")),
        );
    }
    lines
}

/// What to say of an object that [`addon::objects`](seedbed_core::workload::addon::objects) leaves out.
pub(crate) fn hook(object: &AddonObject) -> String {
    format!("{object} is left out, because it is a Helm hook for a deletion, a rollback or a test")
}

/// The namespaces of these objects that neither they nor Kubernetes create. `helm template` prints no Namespace.
pub(crate) fn lacking_namespaces(objects: &[AddonObject]) -> BTreeSet<&str> {
    let created = objects.iter().filter(|one| one.kind == "Namespace");
    let mut present = vec!["default", "kube-system", "kube-public", "kube-node-lease"];
    present.extend(created.map(|one| &*one.name));
    let used = objects.iter().filter_map(|one| one.namespace.as_deref());
    used.filter(|name| !present.contains(name)).collect()
}

/// The warnings about a control plane with these rendered machines.
fn warnings(control_plane: &ControlPlane, machines: &[&MachineSpec]) -> Vec<String> {
    let mut found = Vec::new();
    let newer = newer_patch_note(control_plane.version);
    found.extend(newer.map(|note| format!("spec.version: {note}")));
    let components = [
        ("apiServer", &control_plane.api_server.component),
        ("controllerManager", &control_plane.controller_manager),
        ("scheduler", &control_plane.scheduler),
    ];
    let components =
        components.map(|(field, of)| (field, &of.extra_args[..], &of.extra_volumes[..]));
    let etcd = control_plane.etcd.stacked();
    let etcd = etcd.map(|members| ("etcd", &members.extra_args[..], &[][..]));
    for (field, args, volumes) in components.into_iter().chain(etcd) {
        for (arg, file) in args
            .iter()
            .flat_map(|arg| read_by(arg).map(move |file| (arg, file)))
        {
            if let Some(path) = on_machine(control_plane, volumes, file)
                && !machines.iter().all(|machine| may_write(machine, &path))
            {
                found.push(format!(
                    "spec.{field}.extraArgs: {} needs {}, which neither Seedbed nor spec.machineConfig writes; unless the \
                     machines' image has it, correct the path or add it to spec.machineConfig.files",
                    arg.name,
                    show(&path.to_string_lossy())
                ));
            }
        }
    }
    found.extend(external_etcd(control_plane, machines));
    let sockets = control_plane
        .machines
        .iter()
        .map(|machine| machine.cri_socket.as_str());
    found.extend(of_each_machine(&control_plane.kubelet, sockets.collect()));
    found.extend(unknown_settings(KUBELET, &control_plane.kubelet.config));
    found.extend(unknown_settings(
        KUBE_PROXY,
        &control_plane.kube_proxy.config,
    ));
    // Parsing manifests takes time, and those without patches get no warning.
    let is_patched = control_plane
        .machines
        .iter()
        .any(|one| !one.patches.is_empty());
    if is_patched {
        for warning in machines.iter().copied().flat_map(pods::warnings) {
            if !found.contains(&warning) {
                found.push(warning);
            }
        }
    }
    found
}

/// The warnings about settings of all kubelets that belong to each machine. `sockets` has the container runtime's of each.
fn of_each_machine(kubelet: &Kubelet, sockets: Vec<&str>) -> Vec<String> {
    let text = |field: &str| {
        kubelet
            .config
            .get(field)?
            .as_str()
            .filter(|text| !text.is_empty())
    };
    let mut found = Vec::new();
    let is_same = |one: &str, other: &str| {
        one.replace("/var/run/", "/run/") == other.replace("/var/run/", "/run/")
    };
    if let Some(given) = text("containerRuntimeEndpoint")
        && let Some(own) = sockets.iter().find(|own| !is_same(own, given))
    {
        found.push(format!(
            "spec.kubelet.config.containerRuntimeEndpoint: is {}, but a machine's own socket replaces it, here {own}; set \
             machines[].criSocket",
            show(given)
        ));
    }
    let has_id = text("providerID").is_some()
        || kubelet
            .extra_args
            .iter()
            .any(|arg| arg.name == "provider-id");
    if has_id && sockets.len() > 1 {
        let warning = "spec.kubelet: gives all Nodes one provider ID; remove it, and set machines[].providerID";
        found.push(warning.to_owned());
    }
    found
}

/// The warnings about fields that a component ignores, unless they are of a later release.
pub(crate) fn unknown_settings(
    (path, kind): (&str, &str),
    config: &BTreeMap<String, Value>,
) -> Vec<String> {
    let mut found = Vec::new();
    for (field, nearest) in unlisted_fields(kind, config) {
        let fix = match nearest {
            Some(name) => format!("write {name} instead, or remove it"),
            None => "check its spelling and place".to_owned(),
        };
        found.push(format!(
            "{path}: {} is no field of {kind} that Seedbed knows, and is passed on as it is; {fix}",
            show(&field)
        ));
    }
    found
}

/// The warnings about files for an external etcd that machines do not get.
fn external_etcd(control_plane: &ControlPlane, machines: &[&MachineSpec]) -> Vec<String> {
    let external = control_plane.etcd.external();
    let Some(etcd) = external.filter(|etcd| matches!(etcd.credentials, EtcdCredentials::Given(_)))
    else {
        return Vec::new();
    };
    let client = etcd.client.as_ref();
    let mut found = Vec::new();
    for (field, file) in [
        ("caFile", etcd.ca_file.as_ref()),
        ("certFile", client.map(|files| &files.certificate)),
        ("keyFile", client.map(|files| &files.key)),
    ] {
        if let Some(path) = file
            && !machines
                .iter()
                .all(|machine| may_write(machine, Path::new(path)))
        {
            found.push(format!(
                "spec.etcd.external.{field}: is {}, which neither Seedbed nor spec.machineConfig writes; unless the \
                 machines' image has it, set secretName, or add it to spec.machineConfig.files",
                show(path)
            ));
        }
    }
    found
}

/// Where a container's file is on the machine. `None`: in a folder that the operating system fills, or that a patch mounts.
fn on_machine(
    control_plane: &ControlPlane,
    volumes: &[HostPathMount],
    file: &str,
) -> Option<PathBuf> {
    let file = Path::new(file);
    let around = volumes
        .iter()
        .filter(|volume| file.starts_with(&volume.mount_path));
    match around.max_by_key(|volume| volume.mount_path.len()) {
        Some(volume) => {
            let below = file.strip_prefix(&volume.mount_path).ok()?;
            Some(Path::new(&volume.host_path).iter().chain(below).collect())
        }
        None => file
            .starts_with(&control_plane.certificates_dir)
            .then(|| file.to_owned()),
    }
}

/// Whether the machine gets this file, or has a command that names it.
fn may_write(machine: &MachineSpec, path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let mut commands = machine.pre_commands.iter().chain(&machine.post_commands);
    machine
        .files
        .iter()
        .any(|file| Path::new(&file.path) == path)
        || commands.any(|command| command.contains(&*name))
}
