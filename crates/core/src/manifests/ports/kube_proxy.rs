//! Where kube-proxy listens on every machine, with the patches of its DaemonSet applied.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};

use serde_json::Value;

use super::{EVERYWHERE, LOOPBACK, Move, Socket};
use crate::crd::{Arg, PatchTarget};
use crate::domain::{Cidr, ControlPlane, elements};
use crate::manifests::args::last_value;
use crate::manifests::parse_go_bool;
use crate::manifests::patches::{Outcome, flags_of, named};
use crate::versions::{Component, image};

/// Name of the program, its container, and the volume with its configuration.
const NAME: &str = "kube-proxy";

/// Its sockets, as far as they are certain. `daemon_set` renders its DaemonSet with an image, without patches.
pub(super) fn sockets(cluster: &ControlPlane, daemon_set: fn(&str) -> Value) -> Vec<Socket> {
    let proxy = &cluster.kube_proxy;
    if proxy.disabled {
        return Vec::new();
    }
    if proxy.patches.is_empty() {
        return configured(cluster);
    }
    let rendered = daemon_set(&image(cluster, Component::KubeProxy).unwrap_or_default());
    let outcome = Outcome::of(rendered, PatchTarget::KubeProxyDaemonSet, &proxy.patches);
    let (before, after) = (pod_spec(&outcome.before), pod_spec(&outcome.after));
    let Some(flags) = flags_of(after, NAME).filter(|_| runs_everywhere(before, after)) else {
        return Vec::new();
    };
    // With a file, kube-proxy ignores the flags that say where it listens.
    match last_value(&flags, "config") {
        Some(file) if is_same_file(before, after, file) => configured(cluster),
        Some(_) => Vec::new(),
        None => of_flags(&outcome, &flags),
    }
}

fn pod_spec(daemon_set: &Value) -> &Value {
    &daemon_set["spec"]["template"]["spec"]
}

/// Whether patches leave no way to keep the pod off a machine.
fn runs_everywhere(before: &Value, after: &Value) -> bool {
    let placing = [
        "nodeName",
        "nodeSelector",
        "runtimeClassName",
        "schedulerName",
        "schedulingGates",
        "topologySpreadConstraints",
    ];
    let is_as_before = |field: &str| after[field].is_null() || after[field] == before[field];
    let is_required = |kind: &str| {
        !after["affinity"][kind]["requiredDuringSchedulingIgnoredDuringExecution"].is_null()
    };
    let is_kept = |one: &Value| elements(&after["tolerations"]).any(|kept| kept == one);
    placing.into_iter().all(is_as_before)
        && !["nodeAffinity", "podAffinity", "podAntiAffinity"]
            .into_iter()
            .any(is_required)
        && elements(&before["tolerations"]).all(is_kept)
}

/// Whether `file` is still the configuration that Seedbed renders.
fn is_same_file(before: &Value, after: &Value, file: &str) -> bool {
    let rendered = flags_of(before, NAME).unwrap_or_default();
    last_value(&rendered, "config") == Some(file)
        && mount_of(before, file) == mount_of(after, file)
        && named(&before["volumes"], NAME) == named(&after["volumes"], NAME)
}

/// The innermost mount that contains a file.
fn mount_of<'a>(spec: &'a Value, file: &str) -> Option<&'a Value> {
    let mounts = elements(&named(&spec["containers"], NAME)?["volumeMounts"]);
    let around = mounts.filter_map(|mount| {
        let path = mount["mountPath"].as_str()?;
        file.starts_with(path).then_some((path.len(), mount))
    });
    Some(around.max_by_key(|(length, _)| *length)?.1)
}

/// The sockets that the flags of a kube-proxy without a file name.
fn of_flags(outcome: &Outcome<'_>, flags: &[Arg]) -> Vec<Socket> {
    let must_bind = last_value(flags, "bind-address-hard-fail").and_then(parse_go_bool);
    let socket = |flag: &'static str, old_flag: &str, port: u16| {
        // The deprecated flag may change the port, or turn it off.
        let given = last_value(flags, flag).filter(|_| last_value(flags, old_flag).is_none())?;
        let at = place(given, port)?;
        let patch = outcome.cause(&|daemon_set| {
            let so_far = flags_of(pod_spec(daemon_set), NAME).unwrap_or_default();
            last_value(&so_far, flag) == Some(given)
        });
        Some(Socket {
            moved: patch.map(|patch| Move {
                patch,
                flag,
                from: None,
            }),
            is_optional: must_bind != Some(true),
            ..Socket::new(NAME, flag, at.ip(), at.port())
        })
    };
    let health = socket("healthz-bind-address", "healthz-port", 10256);
    let metrics = socket("metrics-bind-address", "metrics-port", 10249);
    health.into_iter().chain(metrics).collect()
}

/// The sockets that follow from `kubeProxy.config`.
fn configured(cluster: &ControlPlane) -> Vec<Socket> {
    let config = &cluster.kube_proxy.config;
    let text = |field: &str| config.get(field)?.as_str().filter(|text| !text.is_empty());
    let is_ipv6 = match text("bindAddress") {
        Some(address) => address.contains(':'),
        None => cluster.service_cidrs.first().is_some_and(Cidr::is_ipv6),
    };
    let local = if is_ipv6 {
        IpAddr::V6(Ipv6Addr::LOCALHOST)
    } else {
        LOOPBACK
    };
    let mut all = Vec::new();
    for (field, address, port) in [
        ("healthzBindAddress", EVERYWHERE, 10256),
        ("metricsBindAddress", local, 10249),
    ] {
        let given = text(field);
        let at = given.map_or(Some(SocketAddr::new(address, port)), |given| {
            place(given, port)
        });
        all.extend(at.map(|at| Socket {
            path: given.map(|_| "spec.kubeProxy.config".to_owned()),
            is_optional: config.get("bindAddressHardFail") != Some(&Value::Bool(true)),
            ..Socket::new(NAME, field, at.ip(), at.port())
        }));
    }
    all
}

/// Parses an address with a fixed port, or without one, which means `port`.
fn place(text: &str, port: u16) -> Option<SocketAddr> {
    let without_port = text.parse().map(|address| SocketAddr::new(address, port));
    let at: SocketAddr = without_port.or_else(|_| text.parse()).ok()?;
    (at.port() != 0).then_some(at)
}
