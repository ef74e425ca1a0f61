//! Checks that a patched pod can run, and writes it as the API does.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{Container, PodSpec, Probe, ResourceRequirements, Volume};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde::Serialize;
use serde_json::Value;

use super::quantity::canonical;
use crate::domain::show;
use crate::manifests::env_source_faults;

/// The fields of a probe that say how to probe.
const HANDLERS: [&str; 4] = ["exec", "grpc", "httpGet", "tcpSocket"];

/// Checks that the pod still has the component's container, at the address where others expect it.
pub(super) fn stays_itself(rendered: &PodSpec, spec: &PodSpec) -> Result<(), String> {
    component(rendered, spec)?;
    if rendered.host_network == Some(true) && spec.host_network != Some(true) {
        let fault = "hostNetwork has to stay true: others expect it at the machine's address";
        return Err(format!("{fault}; leave it as it is"));
    }
    Ok(())
}

/// Checks for what patches can break: names that are missing or not unique, and alternatives that were merged together.
///
/// # Errors
/// What is wrong, and the fix.
pub(super) fn check(rendered: &PodSpec, spec: &PodSpec) -> Result<(), String> {
    let own = component(rendered, spec)?;
    let volumes = spec.volumes.iter().flatten();
    let names = distinct("volume name", volumes.clone().map(|volume| &*volume.name))?;
    for volume in volumes {
        let what = format!("volume {}", show(&volume.name));
        one_of(&what, volume, |field| field != "name")?;
    }
    let containers = spec.containers.iter();
    let containers = containers.chain(spec.init_containers.iter().flatten());
    distinct("container name", containers.clone().map(|one| &*one.name))?;
    for container in containers {
        check_container(container, &own.name, &names)?;
    }
    Ok(())
}

/// The component's own container, which is the first one that is rendered.
pub(super) fn component<'a>(
    rendered: &PodSpec,
    spec: &'a PodSpec,
) -> Result<&'a Container, String> {
    let name = rendered
        .containers
        .first()
        .map(|container| &*container.name);
    let mut containers = spec.containers.iter();
    let found = containers.find(|container| Some(&*container.name) == name);
    found.ok_or_else(|| {
        let name = name.unwrap_or_default();
        format!("container {name}, the component itself, is gone; keep it, under this name")
    })
}

/// `own` is the name of the component's container.
fn check_container(
    container: &Container,
    own: &str,
    volumes: &BTreeSet<&str>,
) -> Result<(), String> {
    let what = format!("container {}", show(&container.name));
    if container.image.as_deref().unwrap_or_default().is_empty() {
        // A patch with a wrong name adds a container.
        return Err(if container.name == own {
            format!("{what} has no image; add it")
        } else {
            format!(
                "{what} has no image; add it, or use the name {own} to change the existing container"
            )
        });
    }
    let mounts = container.volume_mounts.iter().flatten();
    let paths = mounts.clone().map(|mount| &*mount.mount_path);
    distinct(&format!("in {what}, mountPath"), paths)?;
    for mount in mounts {
        if !volumes.contains(&*mount.name) {
            let name = show(&mount.name);
            return Err(format!(
                "{what} mounts volume {name}, which is not there; add the volume"
            ));
        }
    }
    for env in container.env.iter().flatten() {
        let both = env.value.iter().any(|value| !value.is_empty()) && env.value_from.is_some();
        if env.name.is_empty() || both {
            return Err(format!(
                "variable {} of {what} needs a name, and value or valueFrom; set the other to null",
                show(&env.name)
            ));
        }
        let mut faults = env.value_from.iter().flat_map(env_source_faults);
        if let Some(fault) = faults.next() {
            let (name, part) = (show(&env.name), &fault.part);
            return Err(format!(
                "variable {name} of {what}: valueFrom{part}: {fault}"
            ));
        }
    }
    for probe in probes(container) {
        one_of(&format!("a probe of {what}"), probe, |field| {
            HANDLERS.contains(&field)
        })?;
        probed_port(&what, container, probe)?;
    }
    Ok(())
}

/// Checks that a probe's port still has its name. Patches merge ports by number, so they can rename it.
fn probed_port(what: &str, container: &Container, probe: &Probe) -> Result<(), String> {
    let http = probe.http_get.iter().map(|get| &get.port);
    let mut ports = http.chain(probe.tcp_socket.iter().map(|socket| &socket.port));
    let is_named = |name: &str| {
        let mut ports = container.ports.iter().flatten();
        ports.any(|port| port.name.as_deref() == Some(name))
    };
    let missing = ports.find_map(|port| match port {
        // A number that is written as text has another fix, which `validation` names.
        IntOrString::String(name) if name.parse::<u16>().is_err() && !is_named(name) => Some(name),
        _ => None,
    });
    match missing {
        None => Ok(()),
        Some(name) => Err(format!(
            "a probe of {what} asks at port {0}, and no port has this name; call the port {0}",
            show(name)
        )),
    }
}

/// The probes that a container has.
pub(super) fn probes(container: &Container) -> impl Iterator<Item = &Probe> {
    let Container {
        liveness_probe,
        readiness_probe,
        startup_probe,
        ..
    } = container;
    [liveness_probe, readiness_probe, startup_probe]
        .into_iter()
        .flatten()
}

/// Checks that names are unique and not empty, and returns them.
pub(super) fn distinct<'a>(
    what: &str,
    names: impl Iterator<Item = &'a str>,
) -> Result<BTreeSet<&'a str>, String> {
    let mut seen = BTreeSet::new();
    for name in names {
        if name.is_empty() {
            return Err(format!("{what} is empty; write it"));
        }
        if !seen.insert(name) {
            return Err(format!("{what} {} is there twice; change one", show(name)));
        }
    }
    Ok(seen)
}

/// Checks that at most one of the fields that `choices` accepts is set.
fn one_of(what: &str, given: &impl Serialize, choices: fn(&str) -> bool) -> Result<(), String> {
    let Ok(Value::Object(fields)) = serde_json::to_value(given) else {
        return Ok(());
    };
    let set: Vec<&str> = fields
        .keys()
        .map(String::as_str)
        .filter(|field| choices(field))
        .collect();
    if set.len() < 2 {
        return Ok(());
    }
    let set = set.join(" and ");
    Err(format!(
        "{what} has {set}, of which it may have one; set the other to null"
    ))
}

/// Writes quantities as the API does, and omits the zero values that Go omits.
///
/// # Errors
/// An amount that is not a quantity.
pub(super) fn normalize(spec: &mut PodSpec) -> Result<(), String> {
    for field in [
        &mut spec.host_ipc,
        &mut spec.host_network,
        &mut spec.host_pid,
    ] {
        leave_out_zero(field);
    }
    leave_out_zero(&mut spec.priority_class_name);
    for toleration in spec.tolerations.iter_mut().flatten() {
        for field in [
            &mut toleration.effect,
            &mut toleration.key,
            &mut toleration.operator,
            &mut toleration.value,
        ] {
            leave_out_zero(field);
        }
    }
    resources(spec.resources.as_mut())?;
    for (name, amount) in spec.overhead.iter_mut().flatten() {
        quantity(name, amount)?;
    }
    for volume in spec.volumes.iter_mut().flatten() {
        if let Some(directory) = &mut volume.empty_dir {
            leave_out_zero(&mut directory.medium);
            if let Some(limit) = &mut directory.size_limit {
                quantity("sizeLimit", limit)?;
            }
        }
        if let Some(share) = &mut volume.nfs {
            leave_out_zero(&mut share.read_only);
        }
        if let Some(image) = &mut volume.image {
            leave_out_zero(&mut image.pull_policy);
        }
        divisors(volume)?;
    }
    let containers = spec.containers.iter_mut();
    for container in containers.chain(spec.init_containers.iter_mut().flatten()) {
        normalize_container(container)?;
    }
    Ok(())
}

fn divisors(volume: &mut Volume) -> Result<(), String> {
    let sources = volume.projected.iter_mut().flat_map(|all| &mut all.sources);
    let projected = sources
        .flatten()
        .filter_map(|one| one.downward_api.as_mut());
    let own = volume
        .downward_api
        .iter_mut()
        .flat_map(|all| &mut all.items);
    let lists = own.chain(projected.flat_map(|all| &mut all.items));
    for file in lists.flatten() {
        let field = file.resource_field_ref.as_mut();
        if let Some(divisor) = field.and_then(|field| field.divisor.as_mut()) {
            quantity("divisor", divisor)?;
        }
    }
    Ok(())
}

fn normalize_container(container: &mut Container) -> Result<(), String> {
    resources(container.resources.as_mut())?;
    for field in [
        &mut container.stdin,
        &mut container.stdin_once,
        &mut container.tty,
    ] {
        leave_out_zero(field);
    }
    for env in container.env.iter_mut().flatten() {
        leave_out_zero(&mut env.value);
        let source = env.value_from.as_mut();
        if let Some(field) = source.and_then(|source| source.resource_field_ref.as_mut()) {
            let zero = || Quantity("0".to_owned());
            quantity("divisor", field.divisor.get_or_insert_with(zero))?;
        }
    }
    for mount in container.volume_mounts.iter_mut().flatten() {
        leave_out_zero(&mut mount.read_only);
        leave_out_zero(&mut mount.sub_path);
        leave_out_zero(&mut mount.sub_path_expr);
    }
    for port in container.ports.iter_mut().flatten() {
        leave_out_zero(&mut port.host_port);
    }
    let probes = [
        &mut container.liveness_probe,
        &mut container.readiness_probe,
        &mut container.startup_probe,
    ];
    for probe in probes.into_iter().flatten() {
        leave_out_zero(&mut probe.initial_delay_seconds);
    }
    Ok(())
}

fn resources(given: Option<&mut ResourceRequirements>) -> Result<(), String> {
    let amounts = given
        .into_iter()
        .flat_map(|given| [&mut given.limits, &mut given.requests]);
    for (name, amount) in amounts.flatten().flatten() {
        quantity(name, amount)?;
    }
    Ok(())
}

fn quantity(what: &str, amount: &mut Quantity) -> Result<(), String> {
    let Some(text) = canonical(&amount.0) else {
        let examples = match what {
            "cpu" => "500m or 2",
            "divisor" => "1m or 1Mi",
            _ if what.contains('/') => "1 or 2",
            _ => "512Mi or 2Gi",
        };
        return Err(format!(
            "{} is {}, which is no quantity; write it as {examples}",
            show(what),
            show(&amount.0)
        ));
    };
    amount.0 = text;
    Ok(())
}

/// An API server does not store zero values, so this field would always seem to be missing.
fn leave_out_zero<T: Default + PartialEq>(field: &mut Option<T>) {
    field.take_if(|value| *value == T::default());
}
