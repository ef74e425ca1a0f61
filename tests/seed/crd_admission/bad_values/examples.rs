//! Objects that the API server accepts. Together, they have every field of their kind.

use serde_json::{Value, json};

use crate::minimal;

/// In the order of `all_crds`.
pub const KINDS: [&str; 3] = ["ControlPlane", "EtcdCluster", "NodePool"];

/// The first one is valid by itself. The others have fields that exclude those of the first, do nothing, or refer to missing
/// objects.
pub fn of(kind: &str) -> Vec<Value> {
    match kind {
        "ControlPlane" => vec![
            control_plane(),
            minimal::three_machines(json!({"spec": {
                "agent": agent(),
                "etcd": {"clusterRef": {"name": "state"}},
                "kubelet": {"source": kubelet_image()},
                "featureGates": [{"name": "RootlessControlPlane", "enabled": true}],
                "machineConfig": references(),
            }})),
            minimal::three_machines(json!({"spec": {
                "etcd": {"external": {
                    "endpoints": ["https://198.18.0.41:2379"],
                    "httpEndpoints": ["http://198.18.0.41:2381"],
                    "secretName": "etcd-client",
                    "caFile": "/srv/ca.crt",
                    "certFile": "/srv/client.crt",
                    "keyFile": "/srv/client.key",
                }},
                "kubelet": {"source": {"manual": {}}},
            }})),
            minimal::three_machines(
                json!({"spec": {"backup": other_backup(json!({"volume": {}}))}}),
            ),
            minimal::three_machines(json!({"spec": {"backup": other_backup(own_ca())}})),
            minimal::three_machines(
                json!({"spec": {"agent": agent(), "backup": other_backup(json!({"machines": {}}))}}),
            ),
            minimal::three_machines(json!({"spec": {
                "agent": agent(),
                "certificates": rotation(),
                "encryption": {"enabled": true},
                "endpoint": {"host": "198.18.0.11", "nodeLocal": {}},
            }})),
            minimal::three_machines(json!({"spec": {
                "preset": "v0.4",
                "addons": [{"name": "metrics", "disabled": true}],
            }})),
        ],
        "EtcdCluster" => {
            let machine = json!({
                "name": "etcd-1", "address": "198.18.0.41", "bindPort": 6443, "labels": {"disk": "ssd"},
                "taints": taints(), "caDirectories": ["/etc/pki/tls/certs"], "providerID": "metal:///etcd-1",
                "externalAddress": "203.0.113.41",
            });
            let spec = json!({
                "machines": [machine], "machineConfig": references(), "rollout": {"drain": "Minor", "follows": {"name": "a", "soak": "1h"}, "waitFor": wait_for()},
                "certificates": rotation(),
            });
            let stores = [json!({"volume": {}}), own_ca()]
                .map(|store| json!({"backup": other_backup(store)}));
            let on_machines =
                json!({"agent": agent(), "backup": other_backup(json!({"machines": {}}))});
            let others = [spec, on_machines]
                .into_iter()
                .chain(stores)
                .map(|spec| minimal::etcd_cluster(json!({"spec": spec})));
            [etcd_cluster()].into_iter().chain(others).collect()
        }
        _ => {
            let kubelet = json!({"source": {"manual": {}}});
            let open = json!({"maxNodes": 5, "kubelet": kubelet, "machineConfig": references()});
            let listed = json!({
                "machines": [{"name": "w-1"}], "agent": agent(), "kubelet": {"source": kubelet_image()},
            });
            let others = [open, listed].map(|spec| minimal::node_pool(json!({"spec": spec})));
            [node_pool()].into_iter().chain(others).collect()
        }
    }
}

fn backup() -> Value {
    other_backup(json!({
        "disabled": false,
        "schedule": "0 * * * *",
        "timeZone": "Europe/Berlin",
        "retention": {"last": 24, "daily": 7, "weekly": 4},
        "s3": {
            "endpoint": "https://s3.example.net", "region": "eu-central-1", "bucket": "backups", "prefix": "seeds/berlin",
            "pathStyle": true, "checksum": true, "credentialsSecretName": "s3",
        },
    }))
}

fn own_ca() -> Value {
    json!({"s3": {"bucket": "backups", "caBundle": "-----BEGIN CERTIFICATE-----"}})
}

fn other_backup(mut fields: Value) -> Value {
    fields["recipients"] = json!([format!("age1{}", "q".repeat(58))]);
    fields["after"] = json!("2027-01-31T02:00:00Z");
    fields
}

fn rotation() -> Value {
    let time = "2027-01-31T02:00:00Z";
    json!({"rotation": {"after": time, "keys": ["ClusterCA"]}, "extendCAsAfter": time, "provided": ["EtcdCA"]})
}

fn control_plane() -> Value {
    let mut machines = json!([
        machine("cp-1", "198.18.0.11"),
        {"name": "cp-2", "address": "198.18.0.12"},
        {"name": "cp-3", "address": "198.18.0.13"},
    ]);
    machines[0]["bindPort"] = json!(6443);
    machines[0]["providerID"] = json!("metal:///cp-1");
    machines[0]["externalAddress"] = json!("203.0.113.11");
    machines[0]["caDirectories"] = json!(["/etc/pki/tls/certs"]);
    machines[0]["labels"] = json!({"disk": "ssd"});
    machines[0]["taints"] = taints();
    let mut api_server = component("kube-apiserver");
    api_server["certSANs"] = json!(["api.example.net"]);
    let mut etcd = members();
    etcd["nodeLoss"] = node_loss();
    minimal::three_machines(json!({"spec": {
        "addons": [
            {"name": "a", "content": "{}", "policy": "Once"},
            {"name": "b", "contentFrom": {"secretKeyRef": {"name": "a", "key": "k"}}},
            {"name": "c", "contentFrom": {"configMapKeyRef": {"name": "a", "key": "k"}}},
            {"name": "d", "builtin": {"name": "flannel", "version": "v0.29.0", "imageRepository": "example.net/a"}},
        ],
        "excludeFromLoadBalancers": false,
        "podCheck": {"disabled": true},
        "firewall": {"allowAnyVXLANSource": true, "allowPublicAddresses": true, "allowMetadataService": true},
        "fastFailover": {"enabled": true},
        "kubeconfigs": [{"format": "ArgoCD", "groups": ["a"], "secretRef": {"namespace": "a", "name": "a"}}],
        "agent": agent(),
        "apiServer": api_server,
        "backup": backup(),
        "certificates": certificates(),
        "clusterName": "prod",
        "controllerManager": component("kube-controller-manager"),
        "coreDNS": {"disabled": false, "imageRepository": "registry.k8s.io/coredns", "imageTag": "v1.14.6"},
        "endpoint": {"host": "api.example.net", "port": 6443, "virtualIP": {"address": "198.18.0.10", "interface": "eth0"}},
        "etcd": etcd,
        "imageRepository": "registry.k8s.io",
        "kubeProxy": {
            "disabled": false,
            "config": {"conntrack": {"min": 0}, "mode": "nftables", "nodePortAddresses": ["primary"]},
        },
        "kubelet": kubelet_with_source(),
        "machineConfig": machine_config(),
        "machines": machines,
        "network": {
            "dnsDomain": "cluster.local", "podCIDRs": ["10.244.0.0/16"], "serviceCIDRs": ["10.96.0.0/12"],
        },
        "ignoreChecks": ["UnusedPatches"],
        "patches": patches(),
        "paused": false,
        "profile": "Standard",
        "rollout": {
            "strategy": "Reprovision", "approval": "Manual", "drain": "Minor", "driftPolicy": "Overwrite", "onDrainTimeout": "Wait", "reboot": reboot(),
            "windows": windows(), "waitFor": wait_for(), "follows": {"name": "a", "soak": "1h"},
        },
        "scheduler": component("kube-scheduler"),
        "taints": taints(),
    }}))
}

fn etcd_cluster() -> Value {
    let mut spec = members();
    let more = json!({
        "agent": agent(),
        "backup": backup(),
        "certificates": certificates(),
        "kubelet": kubelet(),
        "machineConfig": machine_config(),
        "machines": [machine("etcd-1", "198.18.0.41")],
        "nodeLoss": node_loss(),
        "ignoreChecks": ["UnusedPatches"],
        "patches": patches(),
        "paused": false,
        "rollout": {
            "strategy": "InPlace", "approval": "Manual", "driftPolicy": "Overwrite", "onDrainTimeout": "Wait", "reboot": reboot(), "windows": windows(),
        },
    });
    json_patch::merge(&mut spec, &more);
    minimal::etcd_cluster(json!({"spec": spec}))
}

fn node_pool() -> Value {
    let mut worker = machine("w-1", "198.18.0.21");
    worker["labels"] = json!({"disk": "ssd"});
    worker["taints"] = taints();
    worker["providerID"] = json!("metal:///w-1");
    minimal::node_pool(json!({"spec": {
        "agent": agent(),
        "drain": {"timeout": "10m"},
        "kubelet": kubelet_with_source(),
        "labels": {"disk": "ssd"},
        "machineConfig": machine_config(),
        "machines": [worker],
        "ignoreChecks": ["UnusedPatches"],
        "patches": patches(),
        "paused": false,
        "replicas": 1,
        "rollout": {
            "approval": "Manual", "drain": "Minor", "driftPolicy": "Overwrite", "onDrainTimeout": "Wait", "reboot": reboot(), "maxUnavailable": 1,
            "strategy": "InPlace", "windows": windows(), "waitFor": wait_for(),
        },
        "serverTLSBootstrap": true,
        "taints": taints(),
        "token": {"ttl": "15m"},
        "version": minimal::VERSION,
    }}))
}

fn agent() -> Value {
    json!({"enabled": true, "image": "registry.example.net/seedbed:0.1.0", "port": 10270})
}

fn kubelet_image() -> Value {
    json!({"image": {"ref": "registry.example.net/kubelet:{version}", "path": "/kubelet"}})
}

fn kubelet_with_source() -> Value {
    let mut kubelet = kubelet();
    kubelet["source"] = json!({"url": {
        "template": "https://mirror.example.net/{version}/{architecture}/kubelet",
        "sha256": {"amd64": "0".repeat(64)},
    }});
    kubelet
}

/// The fields that machines of all kinds have.
fn machine(name: &str, address: &str) -> Value {
    json!({
        "name": name,
        "address": address,
        "criSocket": "unix:///run/crio/crio.sock",
        "failureDomain": "rack-a",
        "hostname": "host-1",
        "kubeletExtraArgs": args("v", "2"),
        "patches": patches(),
        "resolvConf": "/run/systemd/resolve/resolv.conf",
        "ssh": {"destination": "ubuntu@host-1"},
    })
}

fn members() -> Value {
    json!({
        "dataDir": "/var/lib/etcd",
        "extraArgs": args("log-level", "info"),
        "extraEnvs": envs("etcd"),
        "imageRepository": "registry.k8s.io",
        "imageTag": "3.7.0-0",
        "peerCertSANs": ["peer.example.net"],
        "serverCertSANs": ["etcd.example.net"],
    })
}

fn component(name: &str) -> Value {
    json!({
        "extraArgs": args("v", "2"),
        "extraEnvs": envs(name),
        "extraVolumes": [{
            "name": "a", "hostPath": "/srv/a", "mountPath": "/a", "pathType": "File", "readOnly": true,
        }],
    })
}

fn args(name: &str, value: &str) -> Value {
    json!([{"name": name, "value": value}])
}

fn envs(container: &str) -> Value {
    let resource = json!({"containerName": container, "resource": "limits.cpu", "divisor": "1"});
    json!([
        {"name": "A", "value": "1"},
        {"name": "B", "valueFrom": {"fieldRef": {"apiVersion": "v1", "fieldPath": "status.podIP"}}},
        {"name": "C", "valueFrom": {"resourceFieldRef": resource}},
    ])
}

fn kubelet() -> Value {
    let config = json!({
        "authentication": {"anonymous": {"enabled": false}},
        "clusterDNS": ["10.96.0.10"],
        "maxPods": 64,
        "syncFrequency": "1m0s",
    });
    json!({"config": config, "extraArgs": args("v", "2")})
}

fn certificates() -> Value {
    json!({
        "caKeysOnNodes": "ClusterCA",
        "caValidity": "87600h",
        "directory": "/etc/kubernetes/pki",
        "keyAlgorithm": "ECDSA-P256",
        "leafValidity": "8760h",
    })
}

fn wait_for() -> Value {
    json!([
        {"apiVersion": "longhorn.io/v1beta2", "resource": "volumes", "field": "status.robustness", "notIn": ["degraded"]},
        {"apiVersion": "ceph.rook.io/v1", "resource": "cephclusters", "field": "status.ceph.health", "in": ["HEALTH_OK"]},
    ])
}

fn windows() -> Value {
    json!([{"schedule": "0 2 * * SAT", "duration": "4h", "timeZone": "Europe/Berlin"}])
}

fn node_loss() -> Value {
    json!({"action": "RemoveMember", "timeout": "5m"})
}

fn taints() -> Value {
    json!([{"key": "example.net/own", "value": "a", "effect": "NoSchedule"}])
}

fn patches() -> Value {
    json!([{"target": "kubeletconfiguration", "type": "Merge", "patch": "maxPods: 65"}])
}

fn machine_config() -> Value {
    let file = json!({"template": "https://mirror.example.net/{version}", "sha256": {"amd64": "0".repeat(64)}, "version": "2.3.4"});
    json!({
        "files": [{"path": "/etc/a", "permissions": "0644", "owner": "root:root", "content": "a", "restart": ["kubelet"]}],
        "format": "CloudConfig",
        "installation": {"containerd": file, "runc": file, "cniPlugins": file},
        "osPreparation": true,
        "postCommands": ["true"],
        "preCommands": ["true"],
        "sizeBudgetBytes": 786_432,
    })
}

fn references() -> Value {
    let key = json!({"name": "a", "key": "k"});
    json!({"files": [
        {"path": "/etc/b", "contentFrom": {"secretKeyRef": key}},
        {"path": "/etc/c", "contentFrom": {"configMapKeyRef": key}},
    ]})
}

fn reboot() -> Value {
    json!({"after": "2027-01-01T00:00:00Z", "whenRequired": true})
}
