//! The static pods that Seedbed renders are valid. The kubelet validates them like the API server, which stores a copy of each
//! ("mirror pod"), so this asks the API server.

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

use anyhow::{Context, Result, anyhow, bail, ensure};
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, PostParams};
use kube::{Client, ResourceExt};
use seedbed::crd::ControlPlane;
use seedbed::manifests::{MERGE_KEYS, strategic_merge};
use serde_json::{Value, json};

use crate::{minimal, render, sample_configs};

/// Additions to the spec of a control plane with one machine, including volumes where Seedbed mounts its own.
fn specs() -> Vec<Value> {
    let volume = |name: &str, path: &str, mount: &str| json!([{"name": name, "hostPath": path, "mountPath": mount, "readOnly": true}]);
    let envs = json!([
        {"name": "A", "value": ""},
        {"name": "A", "value": "1"},
        {"name": "B", "valueFrom": {"fieldRef": {"fieldPath": "metadata.labels['tier']"}}},
        {"name": "C", "valueFrom": {"resourceFieldRef": {"resource": "requests.cpu", "divisor": "1m"}}},
    ]);
    let cas = "/usr/share/ca-certificates";
    let folders = json!([cas, "/etc/pki/tls/certs"]);
    let machine = json!([{"name": "cp-1", "address": "198.18.0.11", "caDirectories": folders}]);
    let patch = json!({"target": "kube-apiserver", "patch": "
        spec:
          priorityClassName: system-node-critical
          containers:
          - name: kube-apiserver
            resources: {requests: {cpu: 0.5, memory: 1.5Gi}, limits: {cpu: 500m, memory: 2G}}
            terminationMessagePolicy: ''
            livenessProbe: {successThreshold: 0}
            readinessProbe: {successThreshold: 2}
            volumeMounts: [{mountPath: /scratch, name: scratch}]
          - {name: beside, image: a, env: [{name: A, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}]}
          volumes: [{name: scratch, emptyDir: {sizeLimit: 1Gi}}]
    "});
    vec![
        json!({}),
        json!({"profile": "Hardened"}),
        json!({"agent": {"enabled": true, "image": "registry.example.net/seedbed:0.1.0"}}),
        json!({"profile": "Kubeadm", "version": "v1.34.4"}),
        json!({"apiServer": {"extraVolumes": volume("policy", "/etc/kubernetes/pki", "/etc/kubernetes/pki")}}),
        json!({"apiServer": {"extraVolumes": volume("company-ca", "/srv/cas", "/etc/ssl/certs")}}),
        json!({"machines": machine, "controllerManager": {"extraVolumes": volume("more-cas", cas, cas)}}),
        json!({"controllerManager": {"extraVolumes": volume(
            "conf", "/srv/conf", "/etc/kubernetes/controller-manager.conf",
        )}}),
        json!({
            "apiServer": {"extraEnvs": envs},
            "controllerManager": {"extraEnvs": envs},
            "scheduler": {"extraEnvs": envs},
            "etcd": {"extraEnvs": envs},
        }),
        json!({"etcd": {"external": {
            "endpoints": ["https://198.18.0.41:2379"],
            "caFile": "/srv/etcd/ca.crt", "certFile": "/srv/tls/client.crt", "keyFile": "/srv/keys/client.key",
        }}}),
        json!({
            "machines": [{"name": "cp-1", "address": "fd00::11"}],
            "network": {"podCIDRs": ["fd00:2::/56"], "serviceCIDRs": ["fd00:1::/112"]},
        }),
        json!({"patches": [patch]}),
    ]
}

/// The static pods of [`specs`] and of all samples that are compared with kubeadm. Most are the same in many of them, so each
/// text is there once, with the first place that has it.
fn manifests() -> Result<BTreeMap<String, String>> {
    let mut rendered = Vec::new();
    for spec in specs() {
        let object: ControlPlane = minimal::control_plane(json!({"spec": spec}));
        rendered.push((spec.to_string(), render::contents(&object)));
    }
    for sample in sample_configs::kubeadm_samples() {
        rendered.push((sample.name, render::contents_of(&sample.control_plane)));
    }
    let mut found = BTreeMap::new();
    for (name, machines) in rendered {
        let machines = machines.map_err(|error| anyhow!("{name}: {error}"))?;
        let files = machines.iter().flat_map(|machine| &machine.machine.files);
        let mut count = 0;
        for file in files.filter(|file| file.path.starts_with("/etc/kubernetes/manifests/")) {
            let text = std::str::from_utf8(&file.content)?.to_owned();
            let place = || format!("{} with {name}", file.path);
            found.entry(text).or_insert_with(place);
            count += 1;
        }
        ensure!(count >= 3, "{count} static pods with {name}");
    }
    Ok(found)
}

/// The static pods of a worker and of a machine of an EtcdCluster, each with its place.
fn of_other_kinds() -> Result<Vec<(String, String)>> {
    let folder = tempfile::tempdir()?;
    let output = folder.path().join("out");
    let rendered = Command::new(env!("CARGO_BIN_EXE_seedbed"))
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .args([
            "render",
            "-f",
            "tests/support/manifests/all-kinds.yaml",
            "-o",
        ])
        .arg(&output)
        .output()?;
    ensure!(rendered.status.success(), "{rendered:?}");
    let places = [
        "etcdcluster-state/etcd-1/etc/kubernetes/manifests/etcd.yaml",
        "etcdcluster-state/etcd-1/etc/kubernetes/manifests/seedbed-agent.yaml",
        "nodepool-workers/w-1/etc/kubernetes/manifests/seedbed-agent.yaml",
    ];
    let read = |place: &str| Ok((fs::read_to_string(output.join(place))?, place.to_owned()));
    places.into_iter().map(read).collect()
}

/// Fields that make the API server's container invalid, and a word that both refusals have.
const WRONG_CONTAINERS: &[(&str, &str)] = &[
    ("resources: {limits: {cpu: 100m}}", "250m"),
    (
        "resources: {limits: {memory: 1G}, requests: {memory: 1Gi}}",
        "1Gi",
    ),
    ("resources: {requests: {memory: -1Gi}}", "-1Gi"),
    ("resources: {requests: {mem: 1Gi}}", "mem"),
    ("imagePullPolicy: always", "imagePullPolicy"),
    ("restartPolicy: always", "restartPolicy"),
    ("terminationMessagePolicy: Logs", "terminationMessagePolicy"),
    (
        "securityContext: {seccompProfile: {type: Default}}",
        "seccompProfile.type",
    ),
    ("ports: [{containerPort: 70000}]", "containerPort"),
    ("ports: [{containerPort: 80, hostPort: 81}]", "hostPort"),
    ("ports: [{containerPort: 80, protocol: tcp}]", "protocol"),
    (
        "ports: [{containerPort: 80, name: prometheus-metrics}]",
        "prometheus-metrics",
    ),
    (
        "ports: [{containerPort: 80, name: probe-port}]",
        "probe-port",
    ),
    (
        "volumeMounts: [{mountPath: /a, name: k8s-certs, mountPropagation: Shared}]",
        "mountPropagation",
    ),
    (
        "volumeMounts: [{mountPath: /a, name: k8s-certs, subPath: /etcd}]",
        "subPath",
    ),
    ("livenessProbe: {successThreshold: 2}", "successThreshold"),
    ("startupProbe: {successThreshold: 2}", "successThreshold"),
    ("startupProbe: {failureThreshold: -1}", "failureThreshold"),
    ("readinessProbe: {httpGet: null}", "readinessProbe"),
    (
        "readinessProbe: {httpGet: {scheme: https}}",
        "httpGet.scheme",
    ),
    ("readinessProbe: {httpGet: {port: '6443'}}", "httpGet.port"),
    (
        "readinessProbe: {httpGet: null, tcpSocket: {port: 0}}",
        "tcpSocket.port",
    ),
];

/// The same for patches of the rest of its pod.
const WRONG_PODS: &[(&str, &str)] = &[
    ("metadata: {labels: {team: a b}}", "a b"),
    ("metadata: {labels: {a/b/c: d}}", "a/b/c"),
    ("metadata: {annotations: {a b: c}}", "a b"),
    ("spec: {dnsPolicy: Host}", "dnsPolicy"),
    ("spec: {dnsPolicy: None}", "dnsConfig"),
    ("spec: {nodeSelector: {disk: a b}}", "nodeSelector"),
    ("spec: {restartPolicy: always}", "restartPolicy"),
    (
        "spec: {securityContext: {seccompProfile: {type: Default}}}",
        "seccompProfile.type",
    ),
    (
        "spec: {tolerations: [{key: a, effect: noSchedule}]}",
        "noSchedule",
    ),
    ("spec: {tolerations: [{key: a, operator: In}]}", "operator"),
    ("spec: {tolerations: [{effect: NoSchedule}]}", "Exists"),
    (
        "spec: {tolerations: [{key: a, operator: Exists, value: b}]}",
        "Exists",
    ),
    (
        "spec: {volumes: [{name: audit_log, emptyDir: {}}]}",
        "audit_log",
    ),
    (
        "spec: {volumes: [{name: a, hostPath: {path: /a, type: Folder}}]}",
        "Folder",
    ),
    (
        "spec: {containers: [{name: log.shipper, image: a}]}",
        "log.shipper",
    ),
    ("spec: {initContainers: [{name: First, image: a}]}", "First"),
];

/// Checks that Seedbed refuses each wrong patch, and that the API server refuses the patched pod for the same reason.
async fn wrong_patches_are_invalid(api: &Api<Pod>, dry: &PostParams) -> Result<()> {
    let rendered = |spec: Value| {
        let object: ControlPlane = minimal::control_plane(json!({"spec": spec}));
        render::contents(&object)
    };
    let machines = rendered(json!({})).map_err(|error| anyhow!(error))?;
    let mut files = machines.iter().flat_map(|machine| &machine.machine.files);
    let file = files.find(|file| file.path.ends_with("/manifests/kube-apiserver.yaml"));
    let plain: Value = serde_saphyr::from_slice(&file.context("no API server")?.content)?;
    let containers = WRONG_CONTAINERS.iter().map(|(fields, word)| {
        let patch = format!("spec: {{containers: [{{name: kube-apiserver, {fields}}}]}}");
        (patch, *word)
    });
    let pods = WRONG_PODS
        .iter()
        .map(|(patch, word)| ((*patch).to_owned(), *word));
    let cases: Vec<(String, &str)> = containers.chain(pods).collect();
    for (patch, word) in cases {
        let spec = json!({"patches": [{"target": "kube-apiserver", "patch": patch}]});
        let ours = rendered(spec).err().unwrap_or_default();
        ensure!(ours.contains(word), "{patch}: Seedbed says {ours:?}");
        let change: Value = serde_saphyr::from_str(&patch)?;
        let merged = strategic_merge(plain.clone(), &change, MERGE_KEYS);
        let pod = mirrored(&merged.map_err(|error| anyhow!(error))?.to_string())?;
        match api.create(dry, &pod).await {
            Err(kube::Error::Api(status))
                if status.code == 422 && status.message.contains(word) => {}
            other => bail!("{patch}: the API server says {:?}", other.err()),
        }
    }
    Ok(())
}

/// Sends every static pod to the API server, without storing it, and then those that Seedbed refuses to render.
pub async fn are_valid(client: &Client) -> Result<()> {
    let api: Api<Pod> = Api::namespaced(client.clone(), "kube-system");
    let dry = PostParams {
        dry_run: true,
        ..PostParams::default()
    };
    for (manifest, place) in manifests()?.into_iter().chain(of_other_kinds()?) {
        let pod = mirrored(&manifest)?;
        api.create(&dry, &pod).await.context(place)?;
    }
    wrong_patches_are_invalid(&api, &dry).await
}

/// The mirror pod that the kubelet would create.
pub fn mirrored(manifest: &str) -> Result<Pod> {
    // Through JSON, like the kubelet: a YAML parser just for pods would take long to compile.
    let object: Value = serde_saphyr::from_str(manifest)?;
    let mut pod: Pod = serde_json::from_value(object)?;
    let mark = ("kubernetes.io/config.mirror".to_owned(), "a".to_owned());
    pod.annotations_mut().extend([mark]);
    pod.metadata.name = Some(format!("{}-cp-1", pod.name_any()));
    let spec = pod.spec.as_mut().context("no spec")?;
    spec.node_name = Some("cp-1".to_owned());
    Ok(pod)
}
