//! Configuration and flags of the kubelet (kubeadm `phases/kubelet`, `componentconfigs`).

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::api::core::v1::Taint;
use serde_json::{Map, Value, json};

use super::ManifestError;
use super::args::{BaseArgs, command_args};
use super::faults::Fault;
use super::parse_go_bool;
use super::patches::patched_configuration;
use super::setting_rules::kubelet_faults;
use super::settings::{Settings, overrides};
use crate::crd::{Arg, Check, PatchTarget};
use crate::domain::{ControlPlane, EtcdCluster, IgnoredChecks, Machine, Patch, Profile, Worker};
use crate::machine::STATIC_PODS;
use crate::versions::{ArgumentOrder, release, supported_minors};

/// Name of the serving certificate and key that Seedbed issues for control-plane kubelets, in the certificates directory.
pub(super) const SERVING_CERTIFICATE: &str = "kubelet";

/// kubeadm's feature gate that puts the container runtime's socket into a file on the machine. When it is off, the socket
/// is an argument of the kubelet and an annotation of the Node.
pub const LOCAL_CRI_SOCKET: &str = "NodeLocalCRISocket";

/// The settings of one kubelet, on any kind of machine.
#[derive(Clone, Copy)]
pub(crate) struct Host<'a> {
    /// `None`: the operating system's hostname is the Node's name.
    pub(super) name: Option<&'a str>,
    hostname: Option<&'a str>,
    pub(super) cri_socket: &'a str,
    resolv_conf: Option<&'a str>,
    pub(super) extra_args: &'a [Arg],
    /// Taints that the Node registers with.
    register_with: &'a [Taint],
    pub(super) patches: &'a [Arc<Patch>],
    /// It starts static pods of Seedbed, and nobody approves its requests for serving certificates.
    pub(super) is_control_plane: bool,
}

impl Host<'_> {
    fn is_patched(&self) -> bool {
        let mut targets = self.patches.iter().map(|patch| patch.target);
        targets.any(|target| target == PatchTarget::KubeletConfiguration)
    }
}

impl<'a> From<&'a Machine> for Host<'a> {
    /// Taints of control planes are set through the API, as in kubeadm.
    fn from(machine: &'a Machine) -> Self {
        Self {
            name: Some(machine.name.as_str()),
            hostname: machine.hostname.as_deref(),
            cri_socket: &machine.cri_socket,
            resolv_conf: machine.resolv_conf.as_deref(),
            extra_args: &machine.kubelet_extra_args,
            register_with: &[],
            patches: &machine.patches,
            is_control_plane: true,
        }
    }
}

impl<'a> From<&'a Worker> for Host<'a> {
    fn from(worker: &'a Worker) -> Self {
        Self {
            name: worker.name.as_ref().map(|name| name.as_str()),
            hostname: worker.hostname.as_deref(),
            cri_socket: &worker.cri_socket,
            resolv_conf: worker.resolv_conf.as_deref(),
            extra_args: &worker.kubelet_extra_args,
            register_with: &worker.taints,
            patches: &worker.patches,
            is_control_plane: false,
        }
    }
}

/// The configuration that all kubelets of the cluster share, as in ConfigMap `kubelet-config`: kubeadm's defaults,
/// overridden by the user's fields. Settings of a single machine (`containerRuntimeEndpoint`, `resolvConf`) are not in it
/// unless the user has set them there.
pub fn kubelet_configuration(control_plane: &ControlPlane) -> Result<Value, ManifestError> {
    let mut config = defaults(control_plane)?;
    overlay_all(&mut config, &control_plane.kubelet.config);
    // Users cannot change this: kubeadm cannot tell an explicit false from an absent field, and sets true.
    config["rotateCertificates"] = Value::Bool(true);
    config["apiVersion"] = "kubelet.config.k8s.io/v1beta1".into();
    config["kind"] = "KubeletConfiguration".into();
    Ok(config)
}

/// `/var/lib/kubelet/config.yaml` of one machine.
pub(super) fn machine_configuration(
    control_plane: &ControlPlane,
    host: Host<'_>,
) -> Result<Value, ManifestError> {
    let mut config = kubelet_configuration(control_plane)?;
    if let Value::Object(fields) = &mut config {
        add_security(fields, control_plane, host);
    }
    if let Some(resolv_conf) = host.resolv_conf {
        config["resolvConf"] = resolv_conf.into();
    }
    let minors = [control_plane.version.minor];
    let mut patched = patched_configuration(config, host.patches, &minors, host.is_control_plane)?;
    if host.is_patched() {
        check_patched(control_plane, host, &patched)?;
    }
    if !control_plane.is_gate_off(LOCAL_CRI_SOCKET) {
        // kubeadm applies the instance configuration after the user's patches.
        patched["containerRuntimeEndpoint"] = host.cri_socket.into();
    }
    Ok(patched)
}

/// Checks a configuration that patches have changed. `resolve` has checked the others, by [`unpatched_faults`].
fn check_patched(
    control_plane: &ControlPlane,
    host: Host<'_>,
    file: &Value,
) -> Result<(), ManifestError> {
    let order = release(control_plane.version)?.argument_order;
    let shared = overrides(&control_plane.kubelet.extra_args, order);
    let own = overrides(host.extra_args, order);
    let faults = kubelet_faults(&Settings {
        file,
        overrides: &[&shared, &own],
    });
    let first = faults.first().map(ToString::to_string);
    let judged = IgnoredChecks::of(host.patches).judge(Check::Settings, first);
    judged.map_err(|fault| ManifestError::KubeletSettings { fault })
}

/// The faults of the first of these machines whose kubelet does not start, each with its path below `spec`. Machines whose
/// kubelet has patches are left out: a patch may repair a fault, and is applied only when they are rendered.
pub(crate) fn unpatched_faults<'a, M: Into<Host<'a>>>(
    control_plane: &ControlPlane,
    machines: impl IntoIterator<Item = M>,
) -> Vec<Fault> {
    let Ok(order) = release(control_plane.version).map(|release| release.argument_order) else {
        // That is reported elsewhere.
        return Vec::new();
    };
    // No rule depends on what Seedbed adds to the user's fields.
    let file: Value = control_plane.kubelet.config.clone().into_iter().collect();
    let shared = overrides(&control_plane.kubelet.extra_args, order);
    let of_all = kubelet_faults(&Settings {
        file: &file,
        overrides: &[&shared],
    });
    for machine in machines {
        let host: Host<'a> = machine.into();
        let own = overrides(host.extra_args, order);
        if host.is_patched() || (own.is_empty() && of_all.is_empty()) {
            continue;
        }
        let mut faults = kubelet_faults(&Settings {
            file: &file,
            overrides: &[&shared, &own],
        });
        for fault in &mut faults {
            fault.part = match host.name {
                Some(name) if !of_all.contains(fault) => format!(".machines[{name}]"),
                _ => ".kubelet".to_owned(),
            };
        }
        if !faults.is_empty() {
            return faults;
        }
    }
    Vec::new()
}

/// Whether the kubelet of this control-plane machine signs its own serving certificate, which nobody can verify.
pub fn signs_itself(control_plane: &ControlPlane, machine: &Machine) -> bool {
    let Ok(config) = machine_configuration(control_plane, machine.into()) else {
        // That is reported elsewhere.
        return false;
    };
    let own = config["tlsCertFile"].as_str().unwrap_or_default();
    let shared = &control_plane.kubelet.extra_args;
    let mut args = machine.kubelet_extra_args.iter().chain(shared);
    let has_flag = args.any(|arg| match arg.name.as_str() {
        "rotate-server-certificates" => parse_go_bool(&arg.value) == Some(true),
        "tls-cert-file" => !arg.value.is_empty(),
        _ => false,
    });
    config["serverTLSBootstrap"] != true && own.is_empty() && !has_flag
}

/// Whether the kubelet of this control-plane machine serves the certificate that Seedbed issues, after all patches and arguments.
pub(crate) fn serves_issued_certificate(control_plane: &ControlPlane, machine: &Machine) -> bool {
    let issued = format!(
        "{}/{SERVING_CERTIFICATE}.crt",
        control_plane.certificates_dir
    );
    let shared = &control_plane.kubelet.extra_args;
    let mut args = machine.kubelet_extra_args.iter().chain(shared);
    !args.any(|arg| arg.name == "tls-cert-file")
        && machine_configuration(control_plane, machine.into())
            .is_ok_and(|config| config["tlsCertFile"] == issued)
}

/// Whether the kubelet insists on kernel settings that it otherwise makes itself, by its `setting` and its arguments. After a
/// change it runs on with those of its predecessor, and fails only at the next boot.
pub(super) fn protects_kernel(setting: &Value, shared: &[Arg], host: Host<'_>) -> bool {
    let flag = shared
        .iter()
        .chain(host.extra_args)
        .rfind(|arg| arg.name == "protect-kernel-defaults");
    flag.map_or(*setting == true, |flag| {
        parse_go_bool(&flag.value) == Some(true)
    })
}

/// Adds the security settings that depend on the machine. The user's own fields take precedence.
fn add_security(config: &mut Map<String, Value>, control_plane: &ControlPlane, host: Host<'_>) {
    if control_plane.profile >= Profile::Hardened && control_plane.os_preparation {
        config
            .entry("protectKernelDefaults")
            .or_insert(Value::Bool(true));
    }
    if host.is_control_plane
        && control_plane.issues_kubelet_certificates()
        && !config.contains_key("tlsCertFile")
    {
        let pair = format!("{}/{SERVING_CERTIFICATE}", control_plane.certificates_dir);
        config.insert("serverTLSBootstrap".to_owned(), false.into());
        config.insert("tlsCertFile".to_owned(), format!("{pair}.crt").into());
        config.insert("tlsPrivateKeyFile".to_owned(), format!("{pair}.key").into());
    }
}

/// `/var/lib/kubelet/config.yaml` of a machine that runs static pods without an API server, as in kubeadm's guide to such
/// machines: the kubelet listens on loopback only and authenticates nobody. The user's fields override these.
pub(super) fn standalone_configuration(
    cluster: &EtcdCluster,
    host: Host<'_>,
) -> Result<Value, ManifestError> {
    let mut config = json!({
        "address": "127.0.0.1",
        "authentication": {
            "anonymous": {"enabled": false},
            "webhook": {"enabled": false},
        },
        "authorization": {"mode": "AlwaysAllow"},
        "cgroupDriver": "systemd",
        "healthzBindAddress": "127.0.0.1",
        "healthzPort": 10248,
        "readOnlyPort": 0,
        "staticPodPath": STATIC_PODS,
    });
    overlay_all(&mut config, &cluster.kubelet.config);
    config["apiVersion"] = "kubelet.config.k8s.io/v1beta1".into();
    config["kind"] = "KubeletConfiguration".into();
    if let Some(resolv_conf) = host.resolv_conf {
        config["resolvConf"] = resolv_conf.into();
    }
    // The kubelet's release is unknown.
    let mut patched = patched_configuration(config, host.patches, &supported_minors(), true)?;
    patched["containerRuntimeEndpoint"] = host.cri_socket.into();
    Ok(patched)
}

fn overlay_all(config: &mut Value, user: &BTreeMap<String, Value>) {
    if let Value::Object(fields) = config {
        for (name, value) in user {
            overlay(fields.entry(name).or_insert(Value::Null), value);
        }
    }
}

/// `/var/lib/kubelet/instance-config.yaml`: settings of this machine that `kubeadm upgrade node` keeps when it rewrites
/// `config.yaml`.
pub(super) fn instance_config_file(host: Host<'_>) -> String {
    format!("containerRuntimeEndpoint: {}\n", go_quote(host.cri_socket))
}

/// `/var/lib/kubelet/kubeadm-flags.env`: a variable that the drop-in passes to the kubelet. `shared` are the user's
/// arguments for all machines, `base` those that kubeadm of this release sets.
pub(super) fn flags_file(
    shared: &[Arg],
    mut base: BaseArgs,
    host: Host<'_>,
    order: ArgumentOrder,
) -> String {
    if let (Some(name), Some(hostname)) = (host.name, host.hostname)
        && name != hostname
    {
        base.push(("hostname-override", name.to_owned()));
    }
    if !host.register_with.is_empty() {
        let taints: Vec<String> = host.register_with.iter().map(taint).collect();
        base.push(("register-with-taints", taints.join(",")));
    }
    // A machine's own argument replaces the shared one of the same name, which replaces a default.
    let own = host.extra_args;
    let shared = shared.iter();
    let shared = shared.filter(|arg: &&Arg| !own.iter().any(|o| o.name == arg.name));
    let args = command_args(order, base, shared.chain(own));
    format!("KUBELET_KUBEADM_ARGS={}\n", go_quote(&args.join(" ")))
}

/// `key=value:effect`, or `key:effect` without a value (`Taint.ToString`).
fn taint(taint: &Taint) -> String {
    match taint.value.as_deref().unwrap_or_default() {
        "" => format!("{}:{}", taint.key, taint.effect),
        value => format!("{}={value}:{}", taint.key, taint.effect),
    }
}

/// Go's serializer writes the zero values. For the kubelet, each means its default.
fn defaults(control_plane: &ControlPlane) -> Result<Value, ManifestError> {
    Ok(json!({
        "authentication": {
            "anonymous": {"enabled": false},
            "webhook": {"cacheTTL": "0s", "enabled": true},
            "x509": {"clientCAFile": format!("{}/ca.crt", control_plane.certificates_dir)},
        },
        "authorization": {
            "mode": "Webhook",
            "webhook": {"cacheAuthorizedTTL": "0s", "cacheUnauthorizedTTL": "0s"},
        },
        "cgroupDriver": "systemd",
        "clusterDNS": [dns_address(control_plane)?],
        "clusterDomain": control_plane.dns_domain,
        "containerRuntimeEndpoint": "",
        "cpuManagerReconcilePeriod": "0s",
        "crashLoopBackOff": {},
        "evictionPressureTransitionPeriod": "0s",
        "fileCheckFrequency": "0s",
        "healthzBindAddress": "127.0.0.1",
        "healthzPort": 10248,
        "httpCheckFrequency": "0s",
        "imageMaximumGCAge": "0s",
        "imageMinimumGCAge": "0s",
        "logging": {
            "flushFrequency": 0,
            "options": {
                "json": {"infoBufferSize": "0"},
                "text": {"infoBufferSize": "0"},
            },
            "verbosity": 0,
        },
        "memorySwap": {},
        "nodeStatusReportFrequency": "0s",
        "nodeStatusUpdateFrequency": "0s",
        "runtimeRequestTimeout": "0s",
        "shutdownGracePeriod": "0s",
        "shutdownGracePeriodCriticalPods": "0s",
        "staticPodPath": STATIC_PODS,
        "streamingConnectionIdleTimeout": "0s",
        "syncFrequency": "0s",
        "volumeStatsAggPeriod": "0s",
    }))
}

/// The tenth address of the first service range (kubeadm `GetDNSIP`).
pub(crate) fn dns_address(control_plane: &ControlPlane) -> Result<String, ManifestError> {
    let range = control_plane.service_cidrs.first();
    range
        .and_then(|range| range.nth_address(10))
        .map(|address| address.to_string())
        .ok_or_else(|| ManifestError::NoDnsAddress {
            range: range.map(ToString::to_string).unwrap_or_default(),
        })
}

/// Overrides a default with the user's value: objects field by field, anything else whole. Null and an empty string do
/// not override a default, as in Go's defaulting.
#[doc(hidden)]
pub fn overlay(default: &mut Value, user: &Value) {
    match (default, user) {
        (Value::Object(fields), Value::Object(given)) => {
            for (name, value) in given {
                overlay(fields.entry(name).or_insert(Value::Null), value);
            }
        }
        (Value::String(default), Value::String(given))
            if given.is_empty() && !default.is_empty() => {}
        (default, Value::Null) if !default.is_null() => {}
        (default, user) => *default = user.clone(),
    }
}

/// Go's `%q`, with which kubeadm writes these files.
fn go_quote(text: &str) -> String {
    let mut quoted = String::with_capacity(text.len() + 2);
    quoted.push('"');
    for c in text.chars() {
        match c {
            '"' => quoted.push_str("\\\""),
            '\\' => quoted.push_str("\\\\"),
            '\x07' => quoted.push_str("\\a"),
            '\x08' => quoted.push_str("\\b"),
            '\x0c' => quoted.push_str("\\f"),
            '\n' => quoted.push_str("\\n"),
            '\r' => quoted.push_str("\\r"),
            '\t' => quoted.push_str("\\t"),
            '\x0b' => quoted.push_str("\\v"),
            c if c < ' ' || c == '\x7f' => quoted.push_str(&format!("\\x{:02x}", u32::from(c))),
            c if c.is_control() => quoted.push_str(&format!("\\u{:04x}", u32::from(c))),
            c => quoted.push(c),
        }
    }
    quoted.push('"');
    quoted
}
