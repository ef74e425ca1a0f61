//! Lists what reads each file that Seedbed renders, and so has to restart when the file changes.
//!
//! The layout is kubeadm's. Which files are reloaded follows from the sources of Kubernetes (`dynamiccertificates` of
//! apiserver, `cert_rotation.go` of client-go) and of etcd (`listener.go`).

use super::kubelet::{KUBELET_CLIENT, KUBELET_KUBECONFIG};
use super::{
    BOOTSTRAP_KUBECONFIG, COMPONENT_KUBECONFIGS, CONTAINERD_CONFIG, Impact, KUBELET_FILES,
    KUBELET_SOURCE, MachinePod, NodeFile, virtual_ip,
};

/// The agent's own manifest: the kubelet restarts the agent when it changes.
pub const AGENT_MANIFEST: &str = "/etc/kubernetes/manifests/seedbed-agent.yaml";
/// Where the agent's certificates are.
pub const AGENT_FOLDER: &str = "/etc/seedbed/agent";
/// Where the agent records which files it has replaced.
pub const AGENT_STATE_FOLDER: &str = "/var/lib/seedbed/agent";

/// The agent of a server that has this file marks the pods of dead machines.
#[doc(hidden)]
pub const FAST_FAILOVER: &str = crate::domain::UserFile::DERIVED[6];

/// The script that guards etcd's data.
#[doc(hidden)]
pub const ETCD_GUARD: &str = "/etc/seedbed/etcd-guard";

/// Files that a service reads at start, in the order in which the services restart.
pub const SERVICES: [(&str, &str); 3] = [
    (
        "/etc/modules-load.d/kubernetes.conf",
        "systemd-modules-load",
    ),
    ("/etc/sysctl.d/99-kubernetes.conf", "systemd-sysctl"),
    (CONTAINERD_CONFIG, "containerd"),
];

/// Whether a file that Seedbed renders is a certificate, a key or a kubeconfig.
pub(super) fn is_credential(path: &str) -> bool {
    let mut ends = [".crt", ".key", ".pem", ".conf"].into_iter();
    ends.any(|end| path.ends_with(end))
}

/// The services that read any of these files.
pub(super) fn services(rendered: &[NodeFile]) -> Vec<String> {
    let has = |path| rendered.iter().any(|file| file.path == path);
    let services = SERVICES.iter().filter(|(path, _)| has(*path));
    services.map(|(_, service)| (*service).to_owned()).collect()
}

/// Looks up the impact of all files that Seedbed has rendered for a machine.
pub(super) fn classify(rendered: &mut [NodeFile], certificates_dir: &str) {
    let pods = Pods::of(|path| rendered.iter().any(|file| file.path == path));
    for file in rendered {
        if let Some(impact) = impact_of(&file.path, certificates_dir, pods) {
            file.impact = impact;
        }
    }
}

/// The impact of a file by its path; `None`: Seedbed renders no such file.
pub(super) fn impact_of(path: &str, certificates_dir: &str, pods: Pods) -> Option<Impact> {
    let below = path.strip_prefix(certificates_dir);
    let name = below.and_then(|below| below.strip_prefix('/'));
    let of_certificate = name.and_then(|name| certificate(name, pods));
    of_certificate.or_else(|| other(path, pods))
}

/// The static pods that the impact of some files depends on.
#[derive(Clone, Copy)]
pub(super) struct Pods {
    controller_manager: bool,
    etcd: bool,
    /// Whether controller manager and scheduler have their kubeconfigs in [`COMPONENT_KUBECONFIGS`].
    own_kubeconfigs: (bool, bool),
}

impl Pods {
    /// `has` says whether the machine has a file at this path.
    pub(super) fn of(has: impl Fn(&str) -> bool) -> Self {
        let own = |name: &str| has(&format!("{COMPONENT_KUBECONFIGS}/{name}.conf"));
        Self {
            controller_manager: has(&MachinePod::ControllerManager.manifest()),
            etcd: has(&MachinePod::Etcd.manifest()),
            own_kubeconfigs: (own("controller-manager"), own("scheduler")),
        }
    }
}

/// Impact of a file in the certificates directory, by its name there.
fn certificate(name: &str, pods: Pods) -> Option<Impact> {
    Some(match name {
        // Only kubeadm and people use these.
        "front-proxy-ca.key"
        | "etcd/ca.key"
        | "etcd/healthcheck-client.crt"
        | "etcd/healthcheck-client.key" => Impact::Nothing,
        // The controller manager reads `--root-ca-file` once.
        "ca.crt" if pods.controller_manager => Impact::StaticPod,
        // Used in kubeconfigs. Clients reload a CA only from Kubernetes 1.36 on.
        "controller-manager/ca.crt" | "scheduler/ca.crt" => Impact::StaticPod,
        // `--client-ca-file`, `clientCAFile`, `--cluster-signing-*-file`, `--requestheader-client-ca-file`.
        "ca.crt" | "ca-signing.crt" | "ca.key" | "front-proxy-ca.crt" => Impact::Reload,
        // `--service-account-key-file`, `-signing-key-file`, `-private-key-file`.
        "sa.pub" | "sa.key" => Impact::StaticPod,
        // etcd never reloads a CA, nor does its client in the API server (`--etcd-cafile`).
        "etcd/ca.crt" if pods.etcd => Impact::Etcd,
        "etcd/ca.crt" => Impact::StaticPod,
        // Serving and client certificates are reloaded.
        "apiserver.crt"
        | "apiserver.key"
        | "apiserver-etcd-client.crt"
        | "apiserver-etcd-client.key"
        | "apiserver-kubelet-client.crt"
        | "apiserver-kubelet-client.key"
        | "front-proxy-client.crt"
        | "front-proxy-client.key"
        | "controller-manager/client.crt"
        | "controller-manager/client.key"
        | "scheduler/client.crt"
        | "scheduler/client.key"
        | "etcd/server.crt"
        | "etcd/server.key"
        | "etcd/peer.crt"
        | "etcd/peer.key"
        | "kubelet.crt"
        | "kubelet.key"
        | KUBELET_CLIENT => Impact::Reload,
        _ => return None,
    })
}

/// Impact of any other file, by its path.
fn other(path: &str, pods: Pods) -> Option<Impact> {
    Some(match path {
        // For people, and for a kubelet that has no certificate yet.
        "/etc/kubernetes/admin.conf"
        | "/etc/kubernetes/super-admin.conf"
        | BOOTSTRAP_KUBECONFIG => Impact::Nothing,
        // Copies, for kubeadm's commands.
        "/etc/kubernetes/controller-manager.conf" if pods.own_kubeconfigs.0 => Impact::Nothing,
        "/etc/kubernetes/scheduler.conf" if pods.own_kubeconfigs.1 => Impact::Nothing,
        // The script runs at every start of the kubelet. An agent reads its certificates for each connection. The kubelet
        // restarts the agent for a new manifest, and nothing waits for that pod.
        ETCD_GUARD
        | "/etc/seedbed/agent/ca.crt"
        | "/etc/seedbed/agent/tls.crt"
        | "/etc/seedbed/agent/tls.key"
        | KUBELET_SOURCE
        | virtual_ip::SETTINGS
        | virtual_ip::FORWARDER
        | FAST_FAILOVER
        | AGENT_MANIFEST => Impact::Reload,
        // A running kubelet rotates a certificate of its own, and needs no restart for one that is embedded here.
        KUBELET_KUBECONFIG => Impact::Reload,
        // kubeadm merges `instance-config.yaml` into `config.yaml`.
        "/etc/systemd/system/kubelet.service" => Impact::Kubelet,
        _ if KUBELET_FILES.contains(&path) => Impact::Kubelet,
        // All API servers have to read new keys before one of them writes with them.
        "/etc/kubernetes/kube-apiserver/encryption.yaml" => Impact::StaticPod,
        _ if SERVICES.iter().any(|(own, _)| *own == path) => Impact::Service,
        _ => return MachinePod::reading(path).map(MachinePod::impact),
    })
}
