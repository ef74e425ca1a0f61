//! Seedbed's defaults, so that fields which have them can be left out.

use std::collections::BTreeMap;

use seedbed_clients::workload::kube_proxy_configuration;
use seedbed_core::crd::{ControlPlane, ControlPlaneSpec, Endpoint, Machine, Profile};
use seedbed_core::domain::parse_go_duration;
use seedbed_core::manifests::{kubelet_configuration, overlay};
use seedbed_core::resolve::control_plane::{Inputs, Resolved, resolve};
use seedbed_core::versions::DEFAULT_VERSION;
use serde_json::Value;

/// An address for documentation (RFC 5737), which no machine has.
const ADDRESS: &str = "192.0.2.1";

/// Defaults by the path of their field without `spec.`, as `resolve` names them.
pub(super) struct Defaults(BTreeMap<String, String>);

impl Defaults {
    pub(super) fn new() -> Self {
        let resolved = resolved(plain());
        Self(
            resolved
                .map(|resolved| resolved.defaults)
                .unwrap_or_default(),
        )
    }

    /// Whether this value is the field's default.
    pub(super) fn has(&self, field: &str, value: &str) -> bool {
        self.0.get(field).is_some_and(|default| default == value)
    }

    /// The value, or else the field's default.
    pub(super) fn effective<T: ToString>(&self, field: &str, value: Option<T>) -> Option<String> {
        let given = value.map(|value| value.to_string());
        given.or_else(|| self.0.get(field).cloned())
    }

    /// The value, unless it is the default.
    pub(super) fn beyond<T: ToString>(&self, field: &str, value: Option<T>) -> Option<T> {
        value.filter(|value| !self.has(field, &value.to_string()))
    }

    /// Like [`Self::beyond`], for durations: `8760h0m0s` equals `8760h`.
    pub(super) fn beyond_duration(&self, field: &str, value: Option<String>) -> Option<String> {
        let default = self.0.get(field).map(|default| parse_go_duration(default));
        value.filter(|value| Some(parse_go_duration(value)) != default)
    }
}

/// KubeletConfiguration and KubeProxyConfiguration as Seedbed writes them for a cluster with this
/// version, network and certificate directory; null if they cannot be written.
pub(super) fn component_configurations(spec: &ControlPlaneSpec) -> (Value, Value) {
    let services = spec.network.as_ref().and_then(|network| {
        let ranges = network.service_cidrs.as_ref()?;
        ranges.first().cloned()
    });
    // A machine's address has to be of the same family as the services'.
    let address = match services {
        Some(range) if range.contains(':') => "2001:db8::1",
        _ => ADDRESS,
    };
    let like = |version: String| ControlPlaneSpec {
        version,
        network: spec.network.clone(),
        certificates: spec.certificates.clone(),
        machines: vec![machine("plain".to_owned(), address.to_owned())],
        ..plain()
    };
    // The user's version or network may be invalid, which is reported elsewhere.
    let candidates = [like(spec.version.clone()), like(plain().version), plain()];
    let Some(resolved) = candidates.into_iter().find_map(resolved) else {
        return (Value::Null, Value::Null);
    };
    let control_plane = &resolved.control_plane;
    (
        kubelet_configuration(control_plane).unwrap_or_default(),
        kube_proxy_configuration(control_plane).unwrap_or_default(),
    )
}

/// The part of `given` that changes something when it is laid over `written`, as the renderers do.
pub(super) fn difference(written: &Value, given: &Value) -> Option<Value> {
    let mut changed = written.clone();
    overlay(&mut changed, given);
    if changed == *written {
        return None;
    }
    let (Value::Object(written), Value::Object(given)) = (written, given) else {
        return Some(given.clone());
    };
    let field = |(name, given): (&String, &Value)| {
        let written = written.get(name).unwrap_or(&Value::Null);
        Some((name.clone(), difference(written, given)?))
    };
    Some(Value::Object(given.iter().filter_map(field).collect()))
}

fn resolved(spec: ControlPlaneSpec) -> Option<Resolved> {
    resolve(&ControlPlane::new("plain", spec), &Inputs::default()).ok()
}

/// The shortest valid spec with profile Kubeadm.
fn plain() -> ControlPlaneSpec {
    ControlPlaneSpec {
        preset: None,
        supplied: seedbed_core::crd::Supplied::default(),
        version: DEFAULT_VERSION.to_string(),
        endpoint: Some(Endpoint {
            host: "api.example.net".to_owned(),
            port: None,
            virtual_ip: None,
            node_local: None,
        }),
        machines: vec![machine("plain".to_owned(), ADDRESS.to_owned())],
        ..empty()
    }
}

/// A spec with profile Kubeadm and nothing else.
pub(super) fn empty() -> ControlPlaneSpec {
    ControlPlaneSpec {
        preset: None,
        supplied: seedbed_core::crd::Supplied::default(),
        version: String::new(),
        cluster_name: None,
        endpoint: None,
        replicas: 1,
        machines: Vec::new(),
        network: None,
        etcd: None,
        api_server: None,
        controller_manager: None,
        scheduler: None,
        kubelet: None,
        kube_proxy: None,
        core_dns: None,
        addons: None,
        exclude_from_load_balancers: None,
        agent: None,
        taints: None,
        patches: None,
        certificates: None,
        profile: Some(Profile::Kubeadm),
        image_repository: None,
        feature_gates: None,
        machine_config: None,
        rollout: None,
        backup: None,
        pod_check: None,
        firewall: None,
        fast_failover: None,
        kubeconfigs: None,
        encryption: None,
        ignore_checks: None,
        paused: None,
    }
}

/// A machine with only a name and an address.
pub(super) fn machine(name: String, address: String) -> Machine {
    Machine {
        name,
        address,
        failure_domain: None,
        external_address: None,
        provider_id: None,
        ssh: None,
        hostname: None,
        cri_socket: None,
        labels: None,
        taints: None,
        ca_directories: None,
        resolv_conf: None,
        kubelet_extra_args: None,
        patches: None,
        bind_port: None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn what_is_written_anyway_is_left_out() {
        let (kubelet, kube_proxy) = component_configurations(&plain());
        let given = json!({
            "clusterDNS": ["10.96.0.10"],
            "cgroupDriver": "",
            "logging": {"flushFrequency": 0, "verbosity": 2},
            "maxPods": 0,
            "staticPodPath": null,
        });
        let left = json!({"logging": {"verbosity": 2}, "maxPods": 0});
        assert_eq!(difference(&kubelet, &given), Some(left));
        for written in [kubelet, kube_proxy] {
            assert!(written.is_object());
            assert_eq!(difference(&written, &written), None);
        }
    }

    #[test]
    fn defaults_are_those_of_resolve() {
        let defaults = Defaults::new();
        let some = |text: &str| Some(text.to_owned());
        assert_eq!(defaults.beyond("machines[].bindPort", Some(6443)), None);
        assert_eq!(defaults.beyond("endpoint.port", Some(443)), Some(443));
        let field = "certificates.leafValidity";
        assert_eq!(defaults.beyond_duration(field, some("8760h0m0s")), None);
        for other in ["24h", "forever"] {
            assert_eq!(defaults.beyond_duration(field, some(other)), some(other));
        }
    }
}
