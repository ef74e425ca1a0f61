//! The configuration from which kubeadm would have made these machines, for `seedbed import`'s translation. Pure.

use seedbed_core::crd::Arg;
use seedbed_core::domain::elements;
use seedbed_core::machine::MachinePod;
use seedbed_core::resolve::fields::CRI_SOCKET;
use serde_json::{Value, json};

use crate::ops::adopt::api::Stored;
use crate::ops::adopt::found::{CA_FOLDERS, Found};
use crate::ops::adopt::keys::server;
use crate::ops::adopt::meaning::{IMPLIED_FLAGS, document, value_of};

const API_VERSION: &str = "kubeadm.k8s.io/v1beta4";

/// The documents, without the settings of components. The stored configuration says only what was once wished, so it counts
/// only for what no machine shows.
pub(super) fn configuration(serving: &[&Found], stored: &Stored) -> String {
    let mut documents = vec![cluster(serving, &stored.cluster)];
    for (index, found) in serving.iter().enumerate() {
        let at = found.api_server();
        let endpoint = json!({"advertiseAddress": at.host, "bindPort": at.port});
        let mut one = match index {
            0 => json!({"kind": "InitConfiguration", "localAPIEndpoint": endpoint}),
            _ => {
                json!({"kind": "JoinConfiguration", "controlPlane": {"localAPIEndpoint": endpoint}})
            }
        };
        one["apiVersion"] = API_VERSION.into();
        one["nodeRegistration"] = json!({"name": found.name});
        documents.push(one);
    }
    let mut own = serving[0].kubelet_config();
    if let Some(fields) = own.as_object_mut() {
        fields.retain(|name, _| !matches!(&**name, "containerRuntimeEndpoint" | "resolvConf"));
    }
    documents.push(if stored.kubelet.is_null() {
        own
    } else {
        stored.kubelet.clone()
    });
    documents.push(stored.kube_proxy.clone());
    let documents = documents.iter().filter(|one| one.is_object());
    documents.map(|one| format!("---\n{one}\n")).collect()
}

fn cluster(serving: &[&Found], stored: &Value) -> Value {
    let first = serving[0];
    let [etcd, api_server, manager, _] = MachinePod::ALL.map(|pod| first.pod(pod));
    let mut cluster = stored.clone();
    if !cluster.is_object() {
        let kubeconfig = first.content("/etc/kubernetes/admin.conf");
        let url = server(kubeconfig);
        let endpoint = url.as_str().and_then(|url| url.strip_prefix("https://"));
        let is_shared = serving.len() > 1 || endpoint != Some(&first.api_server().to_string());
        let is_ecdsa = first.pki("apiserver.key").contains("BEGIN EC ");
        cluster = json!({
            "clusterName": document(kubeconfig)["clusters"][0]["name"],
            "controlPlaneEndpoint": endpoint.filter(|_| is_shared),
            "encryptionAlgorithm": is_ecdsa.then_some("ECDSA-P256"),
        });
    }
    let etcd = match first.has(MachinePod::Etcd) {
        true => json!({"local": {"dataDir": etcd.flag("data-dir")}}),
        false => json!({"external": {
            "endpoints": api_server.flag("etcd-servers").unwrap_or_default().split(',').collect::<Vec<_>>(),
            "caFile": api_server.flag("etcd-cafile"),
            "certFile": api_server.flag("etcd-certfile"),
            "keyFile": api_server.flag("etcd-keyfile"),
        }}),
    };
    let without =
        json!({"apiServer": null, "controllerManager": null, "scheduler": null, "etcd": null});
    let running = json!({
        "apiVersion": API_VERSION,
        "kind": "ClusterConfiguration",
        "imageRepository": api_server.image().0,
        "kubernetesVersion": api_server.image().1,
        "certificatesDir": first.certificates_dir(),
        "etcd": etcd,
        "networking": {
            "serviceSubnet": api_server.flag("service-cluster-ip-range"),
            "podSubnet": manager.flag("cluster-cidr"),
            "dnsDomain": cluster["networking"]["dnsDomain"].as_str().or(first.kubelet_config()["clusterDomain"].as_str()),
        },
    });
    // A merge also drops the fields that are null.
    let mut merged = json!({});
    for part in [&cluster, &without, &running] {
        json_patch::merge(&mut merged, part);
    }
    merged
}

/// The fields of a machine that kubeadm takes from `nodeRegistration`, or finds out by itself.
pub(super) fn machine(found: &Found, stored: &Stored) -> Value {
    let (mut flags, config) = (found.kubelet_flags(), found.kubelet_config());
    let socket = value_of(&flags, "container-runtime-endpoint");
    let socket = socket
        .as_deref()
        .or(config["containerRuntimeEndpoint"].as_str());
    let (resolv_conf, hostname) = (&config["resolvConf"], found.hostname());
    let mut machine = json!({
        "name": found.name,
        "hostname": (hostname != found.name).then_some(hostname),
        "ssh": {"destination": found.destination},
        "criSocket": socket.filter(|it| !["", CRI_SOCKET].contains(it)),
        "resolvConf": (*resolv_conf != stored.kubelet["resolvConf"]).then_some(resolv_conf),
    });
    flags.retain(|flag| !IMPLIED_FLAGS.contains(&&*flag.name));
    if found.serves() {
        let pod = found.pod(MachinePod::ApiServer);
        let mounted =
            elements(&pod.rest["spec"]["volumes"]).filter_map(|it| it["hostPath"]["path"].as_str());
        let folders: Vec<&str> = mounted.filter(|path| CA_FOLDERS.contains(path)).collect();
        machine["caDirectories"] = json!((!folders.is_empty()).then_some(folders));
        // The operator would put back what somebody has taken off.
        machine["taints"] = json!(stored.untainted.contains(&found.name).then_some([(); 0]));
    } else if let Some(taints) = value_of(&flags, "register-with-taints") {
        machine["taints"] = taints.split(',').map(taint).collect();
        flags.retain(|flag| flag.name != "register-with-taints");
    }
    machine["kubeletExtraArgs"] = json!((!flags.is_empty()).then_some::<Vec<Arg>>(flags));
    machine
}

/// `key=value:effect`, or `key:effect`.
fn taint(text: &str) -> Value {
    let (pair, effect) = text.rsplit_once(':').unwrap_or((text, ""));
    let (key, value) = pair
        .split_once('=')
        .map_or((pair, None), |(key, value)| (key, Some(value)));
    json!({"key": key, "value": value, "effect": effect})
}
