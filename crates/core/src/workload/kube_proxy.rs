//! kube-proxy as kubeadm's `addon/kube-proxy` phase makes it.

use serde_json::{Value, json};

use super::config_maps::{checksum, generated};
use super::desired::{BuildError, Desired, Stage};
use super::rbac::{cluster_role_binding, config_map_readers, group, service_account};
use crate::domain::ControlPlane;
use crate::machine::FAST_FAILOVER;
use crate::manifests::{overlay, patched_daemon_set, pod_ranges};
use crate::tokens::format::KUBEADM_GROUP;
use crate::versions::{self, Component};
use crate::yaml::to_yaml;

/// Annotation of kube-proxy's pods with the hash of their configuration.
const CONFIG_HASH: &str = "seedbed.dev/config-hash";

/// The merge patch that says of kubeadm's DaemonSet that its pods run with the `desired` configuration. It annotates the
/// DaemonSet itself, because an annotation of the pods would restart them. `None`: this is another object.
pub fn running_config(desired: &Value) -> Option<Value> {
    let hash = desired
        .pointer("/spec/template/metadata/annotations")?
        .get(CONFIG_HASH)?;
    Some(json!({"metadata": {"annotations": {CONFIG_HASH: hash}}}))
}

/// Leaves the hash out of the pods of `object` for as long as those of `live` are known to run with that configuration.
pub fn keep_running_pods(object: &mut Value, live: &Value) {
    let hash = |metadata: &Value| metadata["annotations"].get(CONFIG_HASH).cloned();
    let Some(pods) = object.pointer_mut("/spec/template/metadata") else {
        return;
    };
    let is_adopted = hash(&live["spec"]["template"]["metadata"]).is_none();
    if is_adopted && hash(pods).is_some_and(|wanted| hash(&live["metadata"]) == Some(wanted)) {
        let mut without = json!({"annotations": {CONFIG_HASH: null}});
        if pods["annotations"]
            .as_object()
            .is_some_and(|all| all.len() == 1)
        {
            without["annotations"].take();
        }
        json_patch::merge(pods, &without);
    }
}

/// ServiceAccount, rights, configuration and DaemonSet.
pub(super) fn objects(control_plane: &ControlPlane) -> Result<Vec<Desired>, BuildError> {
    let image = versions::image(control_plane, Component::KubeProxy)?;
    let config = config_map(control_plane)?;
    let patches = &control_plane.kube_proxy.patches;
    let minor = control_plane.version.minor;
    let mut daemon_set = kube_proxy_daemon_set(&image);
    if control_plane
        .files
        .iter()
        .any(|file| file.path == FAST_FAILOVER)
        && let Value::Array(env) =
            &mut daemon_set["spec"]["template"]["spec"]["containers"][0]["env"]
    {
        // Its watch may lead through the dead server. By default, it would first ping that after 30 s.
        env.push(json!({"name": "HTTP2_READ_IDLE_TIMEOUT_SECONDS", "value": "5"}));
    }
    let mut daemon_set = patched_daemon_set(daemon_set, minor, patches)?;
    // kube-proxy reads its configuration only at start, and does not notice a changed ConfigMap (kubernetes#132949).
    daemon_set["spec"]["template"]["metadata"]["annotations"][CONFIG_HASH] =
        json!(checksum(&config.object));
    let mut objects = vec![
        Desired::new(
            Stage::Foundation,
            json!({
                "apiVersion": "v1",
                "kind": "ServiceAccount",
                "metadata": {"name": "kube-proxy", "namespace": "kube-system"},
            }),
        ),
        cluster_role_binding(
            Stage::Foundation,
            "kubeadm:node-proxier",
            "system:node-proxier",
            &[service_account("kube-proxy")],
        ),
        config,
        Desired::new(Stage::Addons, daemon_set),
    ];
    objects.extend(config_map_readers(
        "kube-system",
        "kube-proxy",
        "kube-proxy",
        &[group(KUBEADM_GROUP)],
    ));
    Ok(objects)
}

fn config_map(control_plane: &ControlPlane) -> Result<Desired, BuildError> {
    let endpoint = control_plane.node_endpoint().ok_or(BuildError::NoMachine)?;
    let config = to_yaml(&kube_proxy_configuration(control_plane)?)?;
    let kubeconfig = format!(
        "apiVersion: v1
kind: Config
clusters:
- cluster:
    certificate-authority: /var/run/secrets/kubernetes.io/serviceaccount/ca.crt
    server: https://{endpoint}
  name: default
contexts:
- context:
    cluster: default
    namespace: default
    user: default
  name: default
current-context: default
users:
- name: default
  user:
    tokenFile: /var/run/secrets/kubernetes.io/serviceaccount/token"
    );
    let object = json!({
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {
            "labels": {"app": "kube-proxy"},
            "name": "kube-proxy",
            "namespace": "kube-system",
        },
        // kubeadm's template leaves no newline at the end, and the hash is over these bytes.
        "data": {"config.conf": config.trim_end(), "kubeconfig.conf": kubeconfig},
    });
    Ok(match control_plane.kube_proxy.config.is_empty() {
        true => generated(object, &["/data/config.conf"]),
        false => Desired::new(Stage::Foundation, object),
    })
}

/// `KubeProxyConfiguration`: the zero values that Go writes, the user's fields over them, then
/// kubeadm's defaults where a field is still empty.
pub fn kube_proxy_configuration(control_plane: &ControlPlane) -> Result<Value, BuildError> {
    let first = control_plane
        .machines
        .first()
        .ok_or(BuildError::NoMachine)?;
    let mut config = zero_configuration();
    for (field, value) in &control_plane.kube_proxy.config {
        if field != "apiVersion" && field != "kind" {
            overlay(&mut config[field.as_str()], value);
        }
    }
    let bind_address = if first.address.is_ipv6() {
        "::"
    } else {
        "0.0.0.0"
    };
    let pod_cidrs = pod_ranges(control_plane);
    let mode = versions::release(control_plane.version)?.kube_proxy_mode;
    let defaults = [
        ("/bindAddress", bind_address),
        ("/clusterCIDR", pod_cidrs.as_str()),
        (
            "/clientConnection/kubeconfig",
            "/var/lib/kube-proxy/kubeconfig.conf",
        ),
        ("/mode", mode),
    ];
    for (pointer, default) in defaults {
        if let Some(value) = config.pointer_mut(pointer)
            && value == ""
        {
            *value = json!(default);
        }
    }
    Ok(config)
}

/// `kubeproxy.config.k8s.io/v1alpha1` as Go serialises an empty value (kube-proxy 1.37).
fn zero_configuration() -> Value {
    json!({
        "apiVersion": "kubeproxy.config.k8s.io/v1alpha1",
        "bindAddress": "",
        "bindAddressHardFail": false,
        "clientConnection": {
            "acceptContentTypes": "", "burst": 0, "contentType": "", "kubeconfig": "", "qps": 0,
        },
        "clusterCIDR": "",
        "configSyncPeriod": "0s",
        "conntrack": {
            "maxPerCore": null, "min": null, "tcpBeLiberal": false,
            "tcpCloseWaitTimeout": null, "tcpEstablishedTimeout": null,
            "udpStreamTimeout": "0s", "udpTimeout": "0s",
        },
        "detectLocal": {"bridgeInterface": "", "interfaceNamePrefix": ""},
        "detectLocalMode": "",
        "enableProfiling": false,
        "healthzBindAddress": "",
        "hostnameOverride": "",
        "iptables": {
            "localhostNodePorts": null, "masqueradeAll": false, "masqueradeBit": null,
            "minSyncPeriod": "0s", "syncPeriod": "0s",
        },
        "ipvs": {
            "excludeCIDRs": null, "minSyncPeriod": "0s", "scheduler": "", "strictARP": false,
            "syncPeriod": "0s", "tcpFinTimeout": "0s", "tcpTimeout": "0s", "udpTimeout": "0s",
        },
        "kind": "KubeProxyConfiguration",
        "logging": {
            "flushFrequency": 0,
            "options": {"json": {"infoBufferSize": "0"}, "text": {"infoBufferSize": "0"}},
            "verbosity": 0,
        },
        "metricsBindAddress": "",
        "mode": "",
        "nftables": {
            "masqueradeAll": false, "masqueradeBit": null,
            "minSyncPeriod": "0s", "syncPeriod": "0s",
        },
        "nodePortAddresses": null,
        "oomScoreAdj": null,
        "portRange": "",
        "showHiddenMetricsForVersion": "",
        "winkernel": {
            "enableDSR": false, "forwardHealthCheckVip": false, "networkName": "",
            "rootHnsEndpointName": "", "sourceVip": "",
        },
    })
}

/// The DaemonSet without patches.
pub(crate) fn kube_proxy_daemon_set(image: &str) -> Value {
    json!({
        "apiVersion": "apps/v1",
        "kind": "DaemonSet",
        "metadata": {
            "labels": {"k8s-app": "kube-proxy"},
            "name": "kube-proxy",
            "namespace": "kube-system",
        },
        "spec": {
            "selector": {"matchLabels": {"k8s-app": "kube-proxy"}},
            "template": {
                "metadata": {"labels": {"k8s-app": "kube-proxy"}},
                "spec": pod_spec(image),
            },
            "updateStrategy": {"type": "RollingUpdate"},
        },
    })
}

fn pod_spec(image: &str) -> Value {
    json!({
        "containers": [{
            "command": [
                "/usr/local/bin/kube-proxy",
                "--config=/var/lib/kube-proxy/config.conf",
                "--hostname-override=$(NODE_NAME)",
            ],
            "env": [{
                "name": "NODE_NAME",
                "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}},
            }],
            "image": image,
            "imagePullPolicy": "IfNotPresent",
            "name": "kube-proxy",
            "securityContext": {"privileged": true},
            "volumeMounts": [
                {"mountPath": "/var/lib/kube-proxy", "name": "kube-proxy"},
                {"mountPath": "/run/xtables.lock", "name": "xtables-lock"},
                {"mountPath": "/lib/modules", "name": "lib-modules", "readOnly": true},
            ],
        }],
        "hostNetwork": true,
        "nodeSelector": {"kubernetes.io/os": "linux"},
        "priorityClassName": "system-node-critical",
        "serviceAccountName": "kube-proxy",
        "tolerations": [{"operator": "Exists"}],
        "volumes": [
            {"configMap": {"name": "kube-proxy"}, "name": "kube-proxy"},
            {
                "hostPath": {"path": "/run/xtables.lock", "type": "FileOrCreate"},
                "name": "xtables-lock",
            },
            {"hostPath": {"path": "/lib/modules"}, "name": "lib-modules"},
        ],
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pki::fixture::control_plane;

    #[test]
    fn kube_proxy_restarts_when_its_configuration_changes_and_only_then() {
        let template = |control_plane: &ControlPlane| {
            let objects = objects(control_plane).unwrap();
            let mut sets = objects.iter().filter(|object| object.kind() == "DaemonSet");
            sets.next().unwrap().object["spec"]["template"].clone()
        };
        let mut control_plane = control_plane(1);
        let before = template(&control_plane);
        control_plane.dns_domain = "corp.example".to_owned();
        assert_eq!(template(&control_plane), before);
        let config = [("nodePortAddresses".to_owned(), json!(["primary"]))];
        control_plane.kube_proxy.config = config.into();
        assert_ne!(template(&control_plane), before);
    }
}
