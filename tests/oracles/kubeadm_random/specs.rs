//! Random specs that kubeadm can express, too. All are valid, and they shrink to the smallest control plane.

use std::fmt;

use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;
use seedbed::crd::Arg;
use seedbed::manifests::{ArgOwner, forbidden_arg, rival_args};
use seedbed::yaml::to_yaml;
use serde_json::{Value, json};

use super::flag_values::value;
use super::json_values::{Values, fields, list, one_of, settings, some_of};
use crate::{known_flags, minimal};

/// Any spec with one or three machines. Only the first machine has settings of its own, because no other one is compared.
pub fn random() -> impl Strategy<Value = Spec> {
    let own = fields([
        ("criSocket", one_of(json!(["unix:///run/crio/crio.sock"]))),
        ("kubeletExtraArgs", args(ArgOwner::Kubelet)),
        ("name", one_of(json!(["a.rack-1.example.net"]))),
        ("taints", taints()),
    ]);
    let bind_port = option::of(Just(7443));
    let endpoint = option::of((any::<bool>(), option::of(Just(8443))));
    (
        networks(),
        any::<bool>(),
        own,
        bind_port,
        endpoint,
        additions(),
    )
        .prop_map(|(family, three, own, bind_port, endpoint, mut spec)| {
            let (count, start) = (if three { 3 } else { 1 }, family["machine"].as_str());
            let machine = |number| {
                let address = format!("{}{number}", start.expect("text"));
                let mut machine = json!({"name": format!("cp-{number}"), "address": address});
                if let Some(port) = bind_port {
                    machine["bindPort"] = json!(port);
                }
                machine
            };
            let mut machines: Vec<Value> = (1..=count).map(machine).collect();
            json_patch::merge(&mut machines[0], &own);
            if three || endpoint.is_some() {
                let (by_address, port) = endpoint.unwrap_or_default();
                let name = json!("api.prod.example.net");
                let host = if by_address {
                    &family["endpoint"]
                } else {
                    &name
                };
                spec["endpoint"] = json!({"host": host});
                if let Some(port) = port {
                    spec["endpoint"]["port"] = json!(port);
                }
            }
            spec["machines"] = json!(machines);
            spec["network"] = family["network"].clone();
            spec["replicas"] = json!(count);
            Spec(spec)
        })
}

/// The spec of a ControlPlane. A failed test shows it as YAML.
pub struct Spec(Value);

impl Spec {
    /// The ControlPlane.
    pub fn object(&self) -> Value {
        minimal::control_plane(json!({"spec": self.0}))
    }
}

impl fmt::Debug for Spec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = to_yaml(&self.0).map_err(|_| fmt::Error)?;
        write!(f, "\n{text}")
    }
}

/// Arguments that the program knows and that users may set.
fn args(owner: ArgOwner) -> Values {
    let mut flags = known_flags::newest(owner.program());
    // A node mask has to fit the pod ranges, and static pods have a fixed folder.
    flags.retain(|(name, _)| {
        !name.starts_with("node-cidr-mask-size") && name != "pod-manifest-path"
    });
    // API servers have to trust the cluster CA, whose folder varies.
    flags.retain(|(name, _)| owner != ArgOwner::ApiServer || name != "client-ca-file");
    let arg = select(flags).prop_flat_map(move |(name, kind)| {
        value(owner, &name, &kind).prop_map(move |value| Arg {
            name: name.clone(),
            value,
        })
    });
    let allowed = arg.prop_filter("not the user's to set", move |arg| {
        forbidden_arg(owner, arg).is_none()
    });
    vec(allowed, 0..5)
        .prop_filter("not together", move |args| {
            rival_args(owner, args).is_empty()
        })
        .prop_filter("a kubelet enforces nothing twice", |args| {
            let enforcements = args.iter().filter(|a| a.name == "enforce-node-allocatable");
            enforcements.count() < 2
        })
        .prop_map(|args| json!(args))
        .boxed()
}

fn envs() -> Values {
    let name = || one_of(json!(["A", "B", "GOGC", "HTTPS_PROXY"]));
    let text = one_of(json!([
        "1", "", "yes", "0755", "12:34:56", "a: b", "#x", "$(A)", "'\"", "null", " x ", "~", "ü",
    ]));
    let source = one_of(json!([
        {"fieldRef": {"fieldPath": "status.podIP"}},
        {"resourceFieldRef": {"resource": "limits.cpu"}},
    ]));
    let env = prop_oneof![
        3 => (name(), text).prop_map(|(name, text)| json!({"name": name, "value": text})),
        1 => (name(), source).prop_map(|(name, source)| json!({"name": name, "valueFrom": source})),
    ];
    list(env.boxed())
}

/// Some replace kubeadm's own volumes, and hold the same files. None has the mount path of one under another name: kubeadm would
/// keep both, and the kubelet would refuse the pod.
fn volumes() -> Values {
    some_of(json!([
        {"name": "zone", "hostPath": "/srv/zone", "mountPath": "/zone"},
        {"name": "audit", "hostPath": "/srv/audit", "mountPath": "/audit", "readOnly": true,
         "pathType": "DirectoryOrCreate"},
        {"name": "socket", "hostPath": "/run/a.sock", "mountPath": "/run/b.sock", "readOnly": false,
         "pathType": "Socket"},
        {"name": "ca-certs", "hostPath": "/srv/certs", "mountPath": "/etc/ssl/certs"},
        {"name": "k8s-certs", "hostPath": "/srv/kubernetes", "mountPath": "/etc/kubernetes", "readOnly": true},
        {"name": "kubeconfig", "hostPath": "/srv/etc", "mountPath": "/etc", "pathType": "Directory"},
    ]))
}

fn component(owner: ArgOwner) -> Values {
    fields([
        ("extraArgs", args(owner)),
        ("extraEnvs", envs()),
        ("extraVolumes", volumes()),
    ])
}

fn sans() -> Values {
    list(one_of(json!([
        "api.example.net",
        "*.apps.example.net",
        "198.18.0.200",
        "fd00::1",
        "a.example.net",
        "cp-1",
        "198.18.0.11",
        "localhost",
        "127.0.0.1",
        "kubernetes",
    ])))
}

fn taints() -> Values {
    some_of(json!([
        {"key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule"},
        {"key": "example.net/own", "value": "x", "effect": "PreferNoSchedule"},
        {"key": "gpu", "value": "", "effect": "NoExecute"},
    ]))
}

/// Durations are written as Go writes them, and there are no zeros that it would leave out.
fn kubelet() -> Values {
    let config = settings(
        0.15,
        json!({
            "authentication": [{"anonymous": {"enabled": true}}, {"x509": {"clientCAFile": "/srv/ca.crt"}},
                               {"webhook": {"enabled": false, "cacheTTL": "2m0s"}}],
            "authorization": [{"mode": "AlwaysAllow"}, {"webhook": {"cacheAuthorizedTTL": "30s"}}],
            "cgroupDriver": ["cgroupfs"],
            "clusterDNS": [["198.18.0.53"], ["198.18.0.53", "fd00::53"]],
            "clusterDomain": ["other.example"],
            "containerLogMaxFiles": [3],
            "containerLogMaxSize": ["50Mi"],
            "containerRuntimeEndpoint": ["unix:///run/other.sock"],
            "crashLoopBackOff": [{"maxContainerRestartPeriod": "1m0s"}],
            "enforceNodeAllocatable": [["pods"]],
            "evictionHard": [{"memory.available": "100Mi", "nodefs.available": "10%"}],
            "failCgroupV1": [false],
            "failSwapOn": [false],
            "featureGates": [{"AllAlpha": false}],
            "healthzBindAddress": ["0.0.0.0"],
            "healthzPort": [10249, 0],
            "logging": [{"format": "json"}, {"verbosity": 3, "options": {"json": {"infoBufferSize": "64Ki"}}}],
            "maxPods": [64, 250],
            "memorySwap": [{"swapBehavior": "LimitedSwap"}],
            "memoryThrottlingFactor": [0.8],
            "nodeStatusUpdateFrequency": ["10m0s"],
            "podPidsLimit": [4096, -1],
            "readOnlyPort": [10255],
            "registerWithTaints": [[{"key": "a", "effect": "NoSchedule"}]],
            "resolvConf": ["/etc/resolv.kubelet"],
            "rotateCertificates": [true, false],
            "serverTLSBootstrap": [true],
            "shutdownGracePeriod": ["30s"],
            "shutdownGracePeriodByPodPriority": [[{"priority": 1000, "shutdownGracePeriodSeconds": 20}]],
            "staticPodPath": ["/etc/kubernetes/manifests"],
            "systemReserved": [{"cpu": "100m"}],
            "tlsCipherSuites": [["TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"]],
            "tlsMinVersion": ["VersionTLS13"],
        }),
    );
    let config = config
        .prop_filter("one way to shut down", |config| {
            config["shutdownGracePeriod"].is_null()
                || config["shutdownGracePeriodByPodPriority"].is_null()
        })
        .boxed();
    fields([("config", config), ("extraArgs", args(ArgOwner::Kubelet))])
}

fn kube_proxy() -> Values {
    let config = settings(
        0.2,
        json!({
            "bindAddress": ["0.0.0.0", "198.18.0.11"],
            "clientConnection": [{"qps": 5, "burst": 10}],
            "clusterCIDR": ["10.244.0.0/17"],
            "conntrack": [{"maxPerCore": 0, "tcpEstablishedTimeout": "24h0m0s"}],
            "detectLocalMode": ["NodeCIDR"],
            "featureGates": [{"AllAlpha": false}],
            "iptables": [{"masqueradeBit": 3, "syncPeriod": "30s"}],
            "ipvs": [{"strictARP": true, "scheduler": "rr"}],
            "logging": [{"format": "json", "verbosity": 2}],
            "metricsBindAddress": ["0.0.0.0:10249"],
            "mode": ["nftables", "ipvs"],
            "nodePortAddresses": [["primary"], ["198.18.0.0/24"]],
            "oomScoreAdj": [-998],
        }),
    );
    fields([("config", config), ("disabled", one_of(json!([true])))])
}

/// Stacked members, or an external etcd. kubeadm takes `/srv/etcd2` for a subfolder of `/srv/etcd`, so no files are in two such
/// folders.
fn etcd() -> Values {
    let members = fields([
        ("dataDir", one_of(json!(["/srv/etcd"]))),
        (
            "imageRepository",
            one_of(json!(["images.example.net/etcd"])),
        ),
        ("imageTag", one_of(json!(["3.7.3-0"]))),
        ("extraArgs", args(ArgOwner::Etcd)),
        ("extraEnvs", envs()),
        ("serverCertSANs", sans()),
        ("peerCertSANs", sans()),
    ]);
    let external = one_of(json!([
        {"endpoints": ["http://198.18.0.41:2379"]},
        {"endpoints": ["https://198.18.0.41:2379", "https://etcd.example.net:2379"],
         "caFile": "/srv/etcd/tls/ca/ca.crt"},
        {"endpoints": ["https://198.18.0.41:2379"], "caFile": "/srv/etcd/tls/ca/ca.crt",
         "certFile": "/srv/etcd/tls/client.crt", "keyFile": "/opt/keys/client.key"},
        {"endpoints": ["https://198.18.0.41:2379"], "caFile": "/etc/kubernetes/pki/etcd/ca.crt",
         "certFile": "/etc/kubernetes/pki/apiserver-etcd-client.crt",
         "keyFile": "/etc/kubernetes/pki/apiserver-etcd-client.key"},
    ]));
    let external = external.prop_map(|external| json!({"external": external}));
    prop_oneof![3 => members, 1 => external].boxed()
}

/// Networks of one or both families, each with the beginning of the machines' addresses and an address for the endpoint.
fn networks() -> Values {
    let ipv4 = |network: Value| json!({"machine": "198.18.0.1", "endpoint": "198.18.0.100", "network": network});
    let ipv6 =
        |network: Value| json!({"machine": "fd00::1", "endpoint": "fd00::100", "network": network});
    one_of(json!([
        ipv4(json!({})),
        ipv4(json!({"podCIDRs": ["198.18.64.0/18"]})),
        ipv4(json!({"podCIDRs": ["10.244.0.0/24"], "serviceCIDRs": ["198.19.0.0/28"]})),
        ipv4(json!({"podCIDRs": ["10.244.0.0/16", "fd00:2::/56"], "dnsDomain": "prod.example"})),
        ipv4(json!({"podCIDRs": ["fd00:2::/48", "10.244.0.0/16"],
                    "serviceCIDRs": ["10.97.0.0/16", "fd00:1::/108"]})),
        ipv6(json!({"serviceCIDRs": ["fd00:1::/112"], "dnsDomain": "prod.example"})),
        ipv6(json!({"podCIDRs": ["fd00:2::/56"], "serviceCIDRs": ["fd00:1::/112"]})),
        ipv6(json!({"podCIDRs": ["fd00:2::/56", "10.244.0.0/16"],
                    "serviceCIDRs": ["fd00:1::/112", "10.97.0.0/16"]})),
    ]))
}

/// The fields of a spec besides machines and networks. RSA keys take seconds, so only `sample_configs` has them.
fn additions() -> Values {
    fields([
        ("clusterName", one_of(json!(["yes", "a.b-c", "Prod_West"]))),
        ("apiServer", api_server()),
        ("controllerManager", component(ArgOwner::ControllerManager)),
        ("scheduler", component(ArgOwner::Scheduler)),
        ("kubelet", kubelet()),
        ("kubeProxy", kube_proxy()),
        (
            "coreDNS",
            settings(
                0.4,
                json!({
                    "disabled": [true],
                    "imageRepository": ["registry.k8s.io", "images.example.net/dns"],
                    "imageTag": ["v1.14.7"],
                }),
            ),
        ),
        ("taints", taints()),
        (
            "imageRepository",
            one_of(json!(["images.example.net:5000/k8s"])),
        ),
        (
            "certificates",
            settings(
                0.4,
                json!({
                    "caValidity": ["43800h"],
                    "directory": ["/etc/kubernetes/ssl"],
                    "keyAlgorithm": ["ECDSA-P384"],
                    "leafValidity": ["24h", "2160h"],
                }),
            ),
        ),
        ("etcd", etcd()),
    ])
}

fn api_server() -> Values {
    (component(ArgOwner::ApiServer), option::of(sans()))
        .prop_map(|(mut component, sans)| {
            if let Some(sans) = sans {
                component["certSANs"] = sans;
            }
            component
        })
        .boxed()
}
