//! Control planes to compare with the real kubeadm, each with other settings.
#![allow(dead_code, reason = "each test takes its part")]

// Targets include this file with `#[path]`, so Rust would look for its modules in the wrong folder.
#[path = "sample_configs/usual.rs"]
mod usual;

use std::path::Path;

use seedbed::domain::{ControlPlane, Etcd, InitialCluster, InitialClusterState, Member};
use seedbed::resolve::control_plane::{Inputs, resolve};
use serde_json::{Value, json};

use crate::minimal;

/// A resolved control plane, and the name of its settings.
pub struct Sample {
    pub name: String,
    pub control_plane: ControlPlane,
}

/// The initial etcd cluster, founded by all machines together.
pub fn founding(control_plane: &ControlPlane) -> InitialCluster {
    if control_plane.etcd.stacked().is_none() {
        return InitialCluster::of_nobody();
    }
    InitialCluster {
        token: "prod-3f1b2c".to_owned(),
        members: control_plane.machines.iter().map(Member::founder).collect(),
        state: InitialClusterState::New,
    }
}

/// The name that kubeadm finds for this machine; a node of another name gets `--hostname-override`.
pub fn hostname() -> String {
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname").expect("the hostname");
    name.trim().to_lowercase()
}

/// Every sample, in profile Kubeadm.
pub fn kubeadm_samples() -> Vec<Sample> {
    kubeadm_samples_of(minimal::VERSION)
}

/// The same for another release of Kubernetes.
pub fn kubeadm_samples_of(version: &str) -> Vec<Sample> {
    let hostname = hostname();
    let samples = [
        ("defaults", one_machine(json!({}))),
        (
            "rsa",
            one_machine(json!({"certificates": {"keyAlgorithm": "RSA-2048"}})),
        ),
        (
            "p384",
            one_machine(json!({"certificates": {"keyAlgorithm": "ECDSA-P384"}})),
        ),
        ("name-is-hostname", named(one_machine(json!({})), &hostname)),
        ("three-machines", three_machines(json!({}))),
        ("pod-subnet", three_machines(pod_subnet())),
        ("extra-args", three_machines(extra_args())),
        ("authorization-config", one_machine(authorization_config())),
        ("volumes-and-envs", three_machines(volumes_and_envs())),
        ("cert-sans", three_machines(cert_sans())),
        ("ports", ports()),
        ("kubelet-config", three_machines(kubelet_config())),
        ("images", three_machines(images())),
        ("names-and-folders", three_machines(names_and_folders())),
        ("machine-settings", machine_settings()),
        ("feature-gates", one_machine(feature_gates(version))),
        ("ipv6", ipv6()),
        ("dual-stack", dual_stack(false)),
        ("dual-stack-ipv6-first", dual_stack(true)),
        ("external-etcd", three_machines(external_etcd())),
        (
            "external-etcd-plain",
            one_machine(json!({"etcd": {"external": {
                "endpoints": ["http://198.18.0.41:2379"],
            }}})),
        ),
        (
            "external-etcd-guide",
            one_machine(json!({"etcd": {"external": {
                "endpoints": ["https://198.18.0.41:2379"],
                "caFile": "/etc/kubernetes/pki/etcd/ca.crt",
                "certFile": "/etc/kubernetes/pki/apiserver-etcd-client.crt",
                "keyFile": "/etc/kubernetes/pki/apiserver-etcd-client.key",
            }}})),
        ),
    ];
    samples
        .into_iter()
        .chain(usual::samples())
        .map(|(name, object)| (name, resolved(object, &hostname, version)))
        .chain([("etcd-by-reference", by_reference(&hostname, version))])
        .map(|(name, control_plane)| Sample {
            name: name.to_owned(),
            control_plane,
        })
        .collect()
}

/// A control plane of one machine with these patches.
pub fn patched(patches: &Value, version: &str) -> ControlPlane {
    let object = one_machine(json!({"patches": patches}));
    resolved(object, &hostname(), version)
}

/// Resolves an object in profile Kubeadm. kubeadm finds the hostname and the folders of CA certificates by itself. Our machines
/// have to state them, so they get those of this machine.
pub fn resolved(mut object: Value, hostname: &str, version: &str) -> ControlPlane {
    object["spec"]["version"] = version.into();
    object["spec"]["profile"] = "Kubeadm".into();
    let folders: Vec<&str> = [
        "/etc/pki/ca-trust",
        "/etc/pki/tls/certs",
        "/etc/ca-certificates",
        "/usr/share/ca-certificates",
        "/usr/local/share/ca-certificates",
    ]
    .into_iter()
    .filter(|folder| Path::new(folder).exists())
    .collect();
    for machine in machines(&mut object) {
        machine["hostname"] = hostname.into();
        machine["caDirectories"] = json!(folders);
    }
    let object = serde_json::from_value(object).expect("a ControlPlane");
    resolve(&object, &Inputs::default())
        .unwrap_or_else(|problems| panic!("{problems:#?}"))
        .control_plane
}

fn one_machine(spec: Value) -> Value {
    minimal::control_plane(json!({"spec": spec}))
}

fn three_machines(spec: Value) -> Value {
    minimal::three_machines(json!({"spec": spec}))
}

fn named(mut object: Value, name: &str) -> Value {
    object["spec"]["machines"][0]["name"] = name.into();
    object
}

fn pod_subnet() -> Value {
    json!({"network": {
        "podCIDRs": ["198.18.64.0/18"],
        "serviceCIDRs": ["198.19.0.0/16"],
        "dnsDomain": "prod.example",
    }})
}

/// Repeated names, empty values, names that sort before and after the defaults, and arguments that change probes.
fn extra_args() -> Value {
    json!({
        "apiServer": {"extraArgs": [
            {"name": "service-account-issuer", "value": "https://issuer.example.net"},
            {"name": "v", "value": "3"},
            {"name": "service-account-issuer", "value": "https://kubernetes.default.svc.cluster.local"},
            {"name": "audit-log-path", "value": ""},
            {"name": "authorization-mode", "value": "RBAC,Node"},
            {"name": "allow-privileged", "value": "true"},
        ]},
        "controllerManager": {"extraArgs": [
            {"name": "bind-address", "value": "127.0.0.9"},
            {"name": "bind-address", "value": "0.0.0.0"},
            {"name": "controllers", "value": "*"},
        ]},
        "scheduler": {"extraArgs": [
            {"name": "bind-address", "value": "198.18.0.99"},
            {"name": "feature-gates", "value": "AllAlpha=false,CPUManagerPolicyAlphaOptions=true"},
        ]},
        "etcd": {"extraArgs": [
            {"name": "listen-metrics-urls", "value": "http://0.0.0.0:2399,https://127.0.0.1:2381"},
            {"name": "advertise-client-urls", "value": "https://198.18.0.50:2379"},
            {"name": "quota-backend-bytes", "value": "8589934592"},
            {"name": "strict-reconfig-check", "value": "true"},
        ]},
        "kubelet": {"extraArgs": [
            {"name": "v", "value": "4"},
            {"name": "node-labels", "value": "a=b"},
            {"name": "node-labels", "value": "c=d"},
            {"name": "image-credential-provider-config", "value": "/etc/kubernetes/credentials.yaml"},
        ]},
    })
}

fn authorization_config() -> Value {
    let path = "/etc/kubernetes/authz.yaml";
    json!({"apiServer": {
        "extraArgs": [{"name": "authorization-config", "value": path}],
        "extraVolumes": [{"name": "authorization", "hostPath": path, "mountPath": path}],
    }})
}

fn volumes_and_envs() -> Value {
    let component = json!({
        "extraVolumes": [
            {"name": "zone", "hostPath": "/srv/zone", "mountPath": "/zone"},
            {"name": "audit", "hostPath": "/srv/audit", "mountPath": "/audit",
             "readOnly": true, "pathType": "DirectoryOrCreate"},
            {"name": "kubeconfig", "hostPath": "/srv/kubernetes", "mountPath": "/etc/kubernetes",
             "readOnly": false, "pathType": "Directory"},
            {"name": "ca-certs", "hostPath": "/srv/certs", "mountPath": "/etc/ssl/certs"},
        ],
        "extraEnvs": [
            {"name": "ZONE", "value": "a"},
            {"name": "EMPTY", "value": ""},
            {"name": "ADDRESS", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}},
            {"name": "ZONE", "value": "b"},
            {"name": "LIMIT", "valueFrom": {"resourceFieldRef": {"resource": "limits.cpu"}}},
        ],
    });
    json!({
        "apiServer": component,
        "controllerManager": component,
        "scheduler": component,
        "etcd": {"extraEnvs": component["extraEnvs"]},
    })
}

fn cert_sans() -> Value {
    json!({
        "apiServer": {"certSANs": [
            "z.example.net", "*.apps.example.net", "198.18.0.200", "fd00::1", "a.example.net",
            "198.18.0.200", "a.example.net",
        ]},
        "etcd": {
            "serverCertSANs": ["etcd.example.net", "198.18.0.201"],
            "peerCertSANs": ["peer.example.net", "127.0.0.1"],
        },
    })
}

fn ports() -> Value {
    let mut object = three_machines(json!({
        "endpoint": {"host": "198.18.0.100", "port": 8443},
    }));
    for machine in machines(&mut object) {
        machine["bindPort"] = 7443.into();
    }
    object
}

fn machines(object: &mut Value) -> &mut [Value] {
    let machines = object["spec"]["machines"].as_array_mut();
    machines.expect("machines")
}

fn kubelet_config() -> Value {
    json!({"kubelet": {"config": {
        "cgroupDriver": "cgroupfs",
        "failCgroupV1": false,
        "failSwapOn": false,
        "rotateCertificates": false,
        "nodeStatusUpdateFrequency": "10m",
        "containerRuntimeEndpoint": "unix:///run/other.sock",
        "clusterDNS": ["198.18.0.53", "198.18.0.54"],
        "clusterDomain": "other.example",
        "authentication": {"anonymous": {"enabled": true}},
        "authorization": {"webhook": {"cacheAuthorizedTTL": "30s"}},
        "evictionHard": {"memory.available": "100Mi", "nodefs.available": "10%"},
        "logging": {"format": "json", "verbosity": 3, "options": {"json": {"infoBufferSize": "64Ki"}}},
        "featureGates": {"TopologyManagerPolicyAlphaOptions": true},
        "healthzPort": 10249,
        "maxPods": 64,
        "memorySwap": {"swapBehavior": "LimitedSwap"},
        "registerWithTaints": [{"key": "a", "effect": "NoSchedule"}],
        "resolvConf": "/etc/resolv.kubelet",
        "serverTLSBootstrap": true,
        "systemReserved": {"cpu": "100m"},
        "tlsMinVersion": "VersionTLS13",
        "unknownToThisKubelet": {"kept": true},
    }}})
}

fn images() -> Value {
    json!({
        "imageRepository": "images.example.net/k8s",
        "etcd": {"imageRepository": "images.example.net/etcd", "imageTag": "3.7.3-0"},
        "coreDNS": {"imageRepository": "registry.k8s.io", "imageTag": "v1.14.7"},
    })
}

fn names_and_folders() -> Value {
    json!({
        "clusterName": "yes",
        "certificates": {
            "directory": "/srv/kubernetes/pki",
            "leafValidity": "2160h",
            "caValidity": "43800h",
        },
        "etcd": {"dataDir": "/srv/etcd"},
        "taints": [],
    })
}

fn machine_settings() -> Value {
    let mut object = three_machines(json!({
        "taints": [{"key": "example.net/own", "value": "x", "effect": "PreferNoSchedule"}],
        "kubelet": {"extraArgs": [{"name": "v", "value": "2"}, {"name": "max-pods", "value": "50"}]},
    }));
    let [_, second, third] = machines(&mut object) else {
        panic!("three machines");
    };
    second["criSocket"] = "unix:///run/crio/crio.sock".into();
    second["kubeletExtraArgs"] =
        json!([{"name": "node-ip", "value": "198.18.0.12"}, {"name": "v", "value": "5"}]);
    third["taints"] = json!([]);
    object
}

/// kubeadm's own feature gates of a release, each with the value that changes most.
fn feature_gates(version: &str) -> Value {
    let gates: &[(&str, bool)] = match version.get(..5) {
        Some("v1.34") => &[
            ("ControlPlaneKubeletLocalMode", false),
            ("NodeLocalCRISocket", false),
            ("PublicKeysECDSA", true),
            ("WaitForAllControlPlaneComponents", true),
        ],
        Some("v1.35") => &[
            ("ControlPlaneKubeletLocalMode", true),
            ("NodeLocalCRISocket", false),
            ("PublicKeysECDSA", true),
        ],
        Some("v1.36") => &[("NodeLocalCRISocket", true), ("PublicKeysECDSA", true)],
        _ => &[],
    };
    let gates = gates.iter().chain(&[("RootlessControlPlane", false)]);
    let gate = |(name, enabled): &(&str, bool)| json!({"name": name, "enabled": enabled});
    json!({
        "endpoint": {"host": "198.18.0.100"},
        "featureGates": gates.map(gate).collect::<Vec<Value>>(),
    })
}

/// Files in different folders, one of them below another.
fn external_etcd() -> Value {
    json!({"etcd": {"external": {
        "endpoints": ["https://198.18.0.41:2379", "https://etcd.example.net:2379"],
        "httpEndpoints": ["http://198.18.0.41:2381", "http://etcd.example.net:2381"],
        "caFile": "/srv/etcd/tls/ca/ca.crt",
        "certFile": "/srv/etcd/tls/client.crt",
        "keyFile": "/srv/keys/client.key",
    }}})
}

/// A control plane that uses an EtcdCluster whose members have answered.
fn by_reference(hostname: &str, version: &str) -> ControlPlane {
    let object = three_machines(json!({"etcd": {"clusterRef": {"name": "state"}}}));
    let mut control_plane = resolved(object, hostname, version);
    if let Etcd::External(external) = &mut control_plane.etcd {
        let urls = (41..=43).map(|number| format!("https://198.18.0.{number}:2379"));
        external.endpoints = urls.collect();
    }
    control_plane
}

fn ipv6() -> Value {
    one_machine(json!({
        "endpoint": {"host": "fd00::100"},
        "machines": [{"name": "cp-1", "address": "fd00::11"}],
        "network": {"podCIDRs": ["fd00:2::/56"], "serviceCIDRs": ["fd00:1::/112"]},
    }))
}

/// Each kubelet gets both addresses of its machine, the one that others use first.
fn dual_stack(ipv6_first: bool) -> Value {
    let in_order = |ipv4: &str, ipv6: &str| match ipv6_first {
        true => [ipv6.to_owned(), ipv4.to_owned()],
        false => [ipv4.to_owned(), ipv6.to_owned()],
    };
    let machines = [1, 2, 3].map(|n| {
        let addresses = in_order(&format!("198.18.0.1{n}"), &format!("fd00::1{n}"));
        let node_ip = json!({"name": "node-ip", "value": addresses.join(",")});
        json!({"name": format!("cp-{n}"), "address": addresses[0], "kubeletExtraArgs": [node_ip]})
    });
    three_machines(json!({"machines": machines, "network": {
        "podCIDRs": in_order("10.244.0.0/16", "fd00:2::/56"),
        "serviceCIDRs": in_order("10.97.0.0/16", "fd00:1::/112"),
    }}))
}
