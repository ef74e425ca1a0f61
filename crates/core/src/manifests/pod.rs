//! What static pods have in common (kubeadm `util/staticpod`).

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;

use k8s_openapi::api::core::v1::{
    Container, ContainerPort, EnvVar, HTTPGetAction, Pod, PodSecurityContext, PodSpec, PodStatus,
    Probe, ResourceRequirements, SeccompProfile, Volume, VolumeMount,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::Value;

use super::patches::patched_pod;
use super::{ArgOwner, ManifestError, written};
use crate::domain::{Patch, Profile};
use crate::yaml::to_yaml;

/// Name of the container port that probes refer to (1.34 and later).
const PROBE_PORT: &str = "probe-port";

/// Priority of class `system-node-critical`.
const NODE_CRITICAL: i32 = 2_000_001_000;

/// A component's probes, with kubeadm's timing.
pub(super) struct Probes {
    /// `None`: the kubelet uses the pod's IP address.
    pub host: Option<String>,
    pub port: u16,
    pub scheme: &'static str,
    pub liveness: &'static str,
    pub readiness: Option<&'static str>,
    pub startup: &'static str,
}

/// A static pod of the control plane.
pub(super) struct StaticPod {
    /// Name of the component, its container and its binary.
    pub name: &'static str,
    pub image: String,
    /// Arguments after the binary's name.
    pub args: Vec<String>,
    pub annotation: Option<(&'static str, String)>,
    pub envs: Vec<EnvVar>,
    pub probes: Probes,
    /// Resource requests by resource.
    pub requests: &'static [(&'static str, &'static str)],
    pub volumes: Vec<Volume>,
    pub mounts: Vec<VolumeMount>,
}

impl StaticPod {
    pub(super) fn into_pod(self) -> Pod {
        let container = Container {
            name: self.name.to_owned(),
            image: Some(self.image),
            image_pull_policy: Some("IfNotPresent".to_owned()),
            command: Some(
                std::iter::once(self.name.to_owned())
                    .chain(self.args)
                    .collect(),
            ),
            env: (!self.envs.is_empty()).then_some(self.envs),
            ports: Some(vec![ContainerPort {
                name: Some(PROBE_PORT.to_owned()),
                container_port: self.probes.port.into(),
                protocol: Some("TCP".to_owned()),
                ..ContainerPort::default()
            }]),
            liveness_probe: Some(self.probes.liveness()),
            readiness_probe: self.probes.readiness(),
            startup_probe: Some(self.probes.startup()),
            resources: Some(ResourceRequirements {
                requests: Some(quantities(self.requests)),
                ..ResourceRequirements::default()
            }),
            volume_mounts: Some(self.mounts),
            ..Container::default()
        };
        let mut pod = static_pod(container, self.volumes);
        pod.metadata.annotations = self
            .annotation
            .map(|(name, value)| BTreeMap::from([(name.to_owned(), value)]));
        pod
    }
}

/// A static pod with one container, which has the same name, in the host's network.
pub(super) fn static_pod(container: Container, volumes: Vec<Volume>) -> Pod {
    let labels = [
        ("component", container.name.as_str()),
        ("tier", "control-plane"),
    ];
    let labels = labels.map(|(key, value)| (key.to_owned(), value.to_owned()));
    Pod {
        metadata: ObjectMeta {
            name: Some(container.name.clone()),
            namespace: Some("kube-system".to_owned()),
            labels: Some(labels.into()),
            ..ObjectMeta::default()
        },
        spec: Some(PodSpec {
            containers: vec![container],
            host_network: Some(true),
            priority: Some(NODE_CRITICAL),
            priority_class_name: Some("system-node-critical".to_owned()),
            security_context: Some(PodSecurityContext {
                seccomp_profile: Some(SeccompProfile {
                    type_: "RuntimeDefault".to_owned(),
                    ..SeccompProfile::default()
                }),
                ..PodSecurityContext::default()
            }),
            volumes: Some(volumes),
            ..PodSpec::default()
        }),
        // Go's serializer writes an empty status.
        status: Some(PodStatus::default()),
    }
}

/// Quantities by resource name, for example `("cpu", "10m")`.
pub(super) fn quantities(amounts: &[(&str, &str)]) -> BTreeMap<String, Quantity> {
    let amounts = amounts.iter();
    amounts
        .map(|(name, amount)| ((*name).to_owned(), Quantity((*amount).to_owned())))
        .collect()
}

impl Probes {
    fn liveness(&self) -> Probe {
        Probe {
            initial_delay_seconds: Some(10),
            period_seconds: Some(10),
            failure_threshold: Some(8),
            ..self.probe(self.liveness)
        }
    }

    /// No initial delay, so that infrastructure checks see at once that the pod is ready.
    fn readiness(&self) -> Option<Probe> {
        self.readiness.map(|path| Probe {
            period_seconds: Some(1),
            failure_threshold: Some(3),
            ..self.probe(path)
        })
    }

    /// 24 failures, 10 s apart: kubeadm's `controlPlaneComponentHealthCheck` of 4 minutes.
    fn startup(&self) -> Probe {
        Probe {
            initial_delay_seconds: Some(10),
            period_seconds: Some(10),
            failure_threshold: Some(24),
            ..self.probe(self.startup)
        }
    }

    fn probe(&self, path: &str) -> Probe {
        Probe {
            timeout_seconds: Some(15),
            http_get: Some(HTTPGetAction {
                host: self.host.clone(),
                path: Some(path.to_owned()),
                port: IntOrString::String(PROBE_PORT.to_owned()),
                scheme: Some(self.scheme.to_owned()),
                ..HTTPGetAction::default()
            }),
            ..Probe::default()
        }
    }
}

/// The probe's host for a bind address; `None` for the unspecified address, which cannot be dialled (kubeadm
/// `getProbeAddress`).
pub(super) fn probe_host(bind_address: &str) -> Option<String> {
    (!matches!(bind_address, "" | "0.0.0.0" | "::")).then(|| bind_address.to_owned())
}

/// Environment variables in the form of [`normal_env`], sorted by name. Of several with the same name, the last wins
/// (kubeadm `MergeKubeadmEnvVars`).
pub fn merge_envs(envs: &[EnvVar]) -> Vec<EnvVar> {
    let by_name: BTreeMap<&str, &EnvVar> =
        envs.iter().map(|env| (env.name.as_str(), env)).collect();
    by_name.into_values().map(normal_env).collect()
}

/// A variable with the API server's defaults, and without the fields that Go's serializer omits.
pub fn normal_env(env: &EnvVar) -> EnvVar {
    let mut env = env.clone();
    env.value = env.value.filter(|value| !value.is_empty());
    if let Some(source) = &mut env.value_from {
        if let Some(field) = &mut source.field_ref {
            field.api_version.get_or_insert_with(|| "v1".to_owned());
        }
        if let Some(resource) = &mut source.resource_field_ref {
            resource
                .divisor
                .get_or_insert_with(|| Quantity("0".to_owned()));
        }
    }
    env
}

/// The pod as a machine gets it: with the component's patches, and with volumes for the files that it writes. `minor` and
/// `kubernetes` are those of [`patched_pod`].
pub(super) fn completed(
    pod: &Pod,
    component: ArgOwner,
    minor: Option<u32>,
    kubernetes: Option<u32>,
    patches: &[Arc<Patch>],
    profile: Profile,
) -> Result<Value, ManifestError> {
    let target = component.patch_target();
    let mut completed = if patches.iter().any(|patch| patch.target == target) {
        patched_pod(pod, component, minor, kubernetes, patches)?
    } else {
        serde_json::to_value(pod)?
    };
    // That profile promises kubeadm's files.
    if profile != Profile::Kubeadm {
        written::mount_folders(&mut completed, component);
    }
    Ok(completed)
}

/// The manifest of a [`completed`] pod, as YAML.
pub(super) fn to_manifest(pod: &Value) -> Result<String, ManifestError> {
    let text = to_yaml(pod)?;
    Ok(with_bare_addresses(&text))
}

/// Removes the quotes around IPv4 addresses, because Go writes none and `kubeadm upgrade diff` would show every address.
/// [`to_yaml`] adds them for YAML 1.1 parsers that read addresses as numbers.
fn with_bare_addresses(text: &str) -> String {
    let (mut bare, mut rest) = (String::with_capacity(text.len()), text);
    // Few lines end in a quote.
    while let Some(quote) = memchr::memmem::find(rest.as_bytes(), b"\"\n") {
        let start = rest[..quote].rfind('\n').map_or(0, |end| end + 1);
        let line = &rest[start..=quote];
        bare.push_str(&rest[..start]);
        match quoted_address(line) {
            Some((key, address)) => bare.extend([key, ": ", address, "\n"]),
            None => bare.extend([line, "\n"]),
        }
        rest = &rest[quote + 2..];
    }
    bare + rest
}

/// Key and address of a line whose value is a quoted IPv4 address.
fn quoted_address(line: &str) -> Option<(&str, &str)> {
    let (key, address) = line.strip_suffix('"')?.split_once(": \"")?;
    address.parse::<Ipv4Addr>().ok()?;
    Some((key, address))
}
