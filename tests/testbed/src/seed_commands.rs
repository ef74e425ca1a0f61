//! The command lines of the seed's programs.

use std::fmt::Display;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::seed_pki::Files;

// Controllers for owner references, namespaces and service accounts. No pod can run, so there are none for pods.
const CONTROLLERS: [&str; 7] = [
    "clusterrole-aggregation-controller",
    "garbage-collector-controller",
    "namespace-controller",
    "resourcequota-controller",
    "root-ca-certificate-publisher-controller",
    "serviceaccount-controller",
    "serviceaccount-token-controller",
];

// More controllers of kubeadm's clusters, for machines that join.
const JOIN_CONTROLLERS: [&str; 6] = [
    "bootstrap-signer-controller",
    "certificatesigningrequest-approving-controller",
    "certificatesigningrequest-cleaner-controller",
    "certificatesigningrequest-signing-controller",
    "disruption-controller",
    "token-cleaner-controller",
];
const ADMISSION_PLUGIN: &str = "OwnerReferencesPermissionEnforcement";

/// Where the built programs are.
pub(super) struct Programs {
    pub(super) kubernetes: PathBuf,
    pub(super) etcd: PathBuf,
}

fn flag(name: &str, value: impl Display) -> String {
    format!("--{name}={value}")
}

pub(super) fn file(name: &str, value: &Path) -> String {
    flag(name, value.display())
}

/// A program that collects garbage less often. Otherwise, this takes an eighth of the CPU time of an API server. Now an
/// API server may have 600 MB of its own, not 270. With thousands of control planes, the limit keeps it from taking all memory.
fn program(folder: &Path, name: &str) -> Command {
    let mut command = Command::new(folder.join(name));
    command.env("GOGC", "400").env("GOMEMLIMIT", "9GiB");
    command
}

pub(super) fn etcd(programs: &Programs, data: &Path, client_url: &str, peer_url: &str) -> Command {
    let mut command = program(&programs.etcd, "etcd");
    command.args([
        flag("name", "seed"),
        file("data-dir", data),
        flag("listen-client-urls", client_url),
        flag("advertise-client-urls", client_url),
        flag("listen-peer-urls", peer_url),
        flag("initial-advertise-peer-urls", peer_url),
        flag("initial-cluster", format!("seed={peer_url}")),
        flag("log-level", "warn"),
        // For the benchmarks with thousands of control planes.
        flag("quota-backend-bytes", 8_u64 << 30),
        // Nobody needs this data after a power failure.
        "--unsafe-no-fsync".to_owned(),
    ]);
    command
}

pub(super) fn api_server(
    programs: &Programs,
    files: &Files,
    etcd: &str,
    listen: SocketAddr,
) -> Command {
    let (certificate, key) = files.serving();
    let (public, private) = files.service_account_keys();
    let mut command = program(&programs.kubernetes, "kube-apiserver");
    command.args([
        flag("etcd-servers", etcd),
        flag("bind-address", listen.ip()),
        flag("secure-port", listen.port()),
        flag("advertise-address", listen.ip()),
        // There is no pod that could use the `kubernetes` Service, and its endpoints may not be
        // loopback addresses.
        flag("endpoint-reconciler-type", "none"),
        file("tls-cert-file", &certificate),
        file("tls-private-key-file", &key),
        file("client-ca-file", &files.ca()),
        flag("authorization-mode", "RBAC"),
        flag("service-account-issuer", "https://kubernetes.default.svc"),
        file("service-account-signing-key-file", &private),
        file("service-account-key-file", &public),
        flag("service-cluster-ip-range", "198.19.255.0/24"),
        // Some tests use the seed as the workload cluster, where kube-proxy is privileged.
        flag("allow-privileged", true),
        flag("enable-admission-plugins", ADMISSION_PLUGIN),
    ]);
    command
}

/// `joinable`: with the controllers for machines that join. `signs`: with the CA's key, to sign kubelets' certificates.
pub(super) fn controller_manager(
    programs: &Programs,
    files: &Files,
    joinable: bool,
    signs: bool,
) -> Command {
    let mut command = program(&programs.kubernetes, "kube-controller-manager");
    let mut controllers = CONTROLLERS.to_vec();
    if joinable {
        controllers.extend(JOIN_CONTROLLERS);
    }
    if joinable && signs {
        command.args([
            file("cluster-signing-cert-file", &files.ca()),
            file("cluster-signing-key-file", &files.ca_key()),
        ]);
    }
    command.args([
        file("kubeconfig", &files.controller_manager_kubeconfig()),
        flag("controllers", controllers.join(",")),
        file(
            "service-account-private-key-file",
            &files.service_account_keys().1,
        ),
        file("root-ca-file", &files.ca()),
        // Each controller has only its own permissions, as in a real cluster.
        flag("use-service-account-credentials", true),
        flag("leader-elect", false),
        // No port, which could collide with that of another seed.
        flag("secure-port", 0),
        flag("profiling", false),
    ]);
    command
}
