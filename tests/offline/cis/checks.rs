//! The checks of `cis-1.12`, and those that a hardened machine does not pass.

/// What a check looks at.
#[derive(Clone, Copy)]
pub enum Subject {
    /// Mode and owner of the files with this path; `*` stands for anything.
    File(&'static str),
    /// Mode and owner of a folder.
    Folder(&'static str),
    /// An argument of a program.
    Flag(&'static str, &'static str),
    /// A field of the kubelet's configuration.
    Kubelet(&'static str),
}
use Subject::{File, Flag, Folder, Kubelet};

/// The value that a check expects.
#[derive(Clone, Copy)]
pub enum Wanted {
    /// No permission bits but these.
    Mode(u32),
    Owner(&'static str),
    Set,
    Unset,
    Is(&'static str),
    IsOrUnset(&'static str),
    /// The list has this element.
    Has(&'static str),
    /// The list does not have this element.
    Lacks(&'static str),
    /// Every element is one of these.
    Among(&'static str),
    AtLeast(u32),
}
use Wanted::{Among, AtLeast, Has, Is, IsOrUnset, Lacks, Mode, Owner, Set, Unset};

/// How kube-bench reports a check that does not pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Miss {
    Fail,
    Warn,
}
use Miss::{Fail, Warn};

pub const API: &str = "kube-apiserver";
pub const MANAGER: &str = "kube-controller-manager";
pub const SCHEDULER: &str = "kube-scheduler";
const PKI: &str = "/etc/kubernetes/pki/*";
const SUITES: &str = "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,\
                      TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,\
                      TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305,TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305";

#[rustfmt::skip]
pub const CHECKS: &[(&str, Miss, Subject, Wanted)] = &[
    ("1.1.1", Fail, File("/etc/kubernetes/manifests/kube-apiserver.yaml"), Mode(0o600)),
    ("1.1.2", Fail, File("/etc/kubernetes/manifests/kube-apiserver.yaml"), Owner("root:root")),
    ("1.1.3", Fail, File("/etc/kubernetes/manifests/kube-controller-manager.yaml"), Mode(0o600)),
    ("1.1.4", Fail, File("/etc/kubernetes/manifests/kube-controller-manager.yaml"), Owner("root:root")),
    ("1.1.5", Fail, File("/etc/kubernetes/manifests/kube-scheduler.yaml"), Mode(0o600)),
    ("1.1.6", Fail, File("/etc/kubernetes/manifests/kube-scheduler.yaml"), Owner("root:root")),
    ("1.1.7", Fail, File("/etc/kubernetes/manifests/etcd.yaml"), Mode(0o600)),
    ("1.1.8", Fail, File("/etc/kubernetes/manifests/etcd.yaml"), Owner("root:root")),
    ("1.1.11", Fail, Folder("/var/lib/etcd"), Mode(0o700)),
    ("1.1.12", Fail, Folder("/var/lib/etcd"), Owner("etcd:etcd")),
    ("1.1.13", Fail, File("/etc/kubernetes/*admin.conf"), Mode(0o600)),
    ("1.1.14", Fail, File("/etc/kubernetes/*admin.conf"), Owner("root:root")),
    ("1.1.15", Fail, File("/etc/kubernetes/scheduler.conf"), Mode(0o600)),
    ("1.1.16", Fail, File("/etc/kubernetes/scheduler.conf"), Owner("root:root")),
    ("1.1.17", Fail, File("/etc/kubernetes/controller-manager.conf"), Mode(0o600)),
    ("1.1.18", Fail, File("/etc/kubernetes/controller-manager.conf"), Owner("root:root")),
    ("1.1.19", Fail, File(PKI), Owner("root:root")),
    ("1.1.20", Warn, File("/etc/kubernetes/pki/*.crt"), Mode(0o644)),
    ("1.1.21", Warn, File("/etc/kubernetes/pki/*.key"), Mode(0o600)),
    ("1.2.1", Warn, Flag(API, "anonymous-auth"), Is("false")),
    ("1.2.2", Fail, Flag(API, "token-auth-file"), Unset),
    ("1.2.3", Warn, Flag(API, "enable-admission-plugins"), Has("DenyServiceExternalIPs")),
    ("1.2.4", Fail, Flag(API, "kubelet-client-certificate"), Set),
    ("1.2.4", Fail, Flag(API, "kubelet-client-key"), Set),
    ("1.2.5", Fail, Flag(API, "kubelet-certificate-authority"), Set),
    ("1.2.6", Fail, Flag(API, "authorization-mode"), Lacks("AlwaysAllow")),
    ("1.2.7", Fail, Flag(API, "authorization-mode"), Has("Node")),
    ("1.2.8", Fail, Flag(API, "authorization-mode"), Has("RBAC")),
    ("1.2.9", Warn, Flag(API, "enable-admission-plugins"), Has("EventRateLimit")),
    ("1.2.10", Fail, Flag(API, "enable-admission-plugins"), Lacks("AlwaysAdmit")),
    ("1.2.11", Warn, Flag(API, "enable-admission-plugins"), Has("AlwaysPullImages")),
    ("1.2.12", Fail, Flag(API, "disable-admission-plugins"), Lacks("ServiceAccount")),
    ("1.2.13", Fail, Flag(API, "disable-admission-plugins"), Lacks("NamespaceLifecycle")),
    ("1.2.14", Fail, Flag(API, "enable-admission-plugins"), Has("NodeRestriction")),
    ("1.2.15", Fail, Flag(API, "profiling"), Is("false")),
    ("1.2.16", Fail, Flag(API, "audit-log-path"), Set),
    ("1.2.17", Fail, Flag(API, "audit-log-maxage"), AtLeast(30)),
    ("1.2.18", Fail, Flag(API, "audit-log-maxbackup"), AtLeast(10)),
    ("1.2.19", Fail, Flag(API, "audit-log-maxsize"), AtLeast(100)),
    ("1.2.21", Fail, Flag(API, "service-account-lookup"), IsOrUnset("true")),
    ("1.2.22", Fail, Flag(API, "service-account-key-file"), Set),
    ("1.2.23", Fail, Flag(API, "etcd-certfile"), Set),
    ("1.2.23", Fail, Flag(API, "etcd-keyfile"), Set),
    ("1.2.24", Fail, Flag(API, "tls-cert-file"), Set),
    ("1.2.24", Fail, Flag(API, "tls-private-key-file"), Set),
    ("1.2.25", Fail, Flag(API, "client-ca-file"), Set),
    ("1.2.26", Fail, Flag(API, "etcd-cafile"), Set),
    ("1.2.27", Warn, Flag(API, "encryption-provider-config"), Set),
    ("1.2.28", Warn, Flag("encryption", "provider"), Among("aescbc,kms,secretbox")),
    ("1.2.29", Warn, Flag(API, "tls-cipher-suites"), Among(SUITES)),
    ("1.2.30", Fail, Flag(API, "service-account-extend-token-expiration"), Is("false")),
    ("1.3.1", Warn, Flag(MANAGER, "terminated-pod-gc-threshold"), Set),
    ("1.3.2", Fail, Flag(MANAGER, "profiling"), Is("false")),
    ("1.3.3", Fail, Flag(MANAGER, "use-service-account-credentials"), Is("true")),
    ("1.3.4", Fail, Flag(MANAGER, "service-account-private-key-file"), Set),
    ("1.3.5", Fail, Flag(MANAGER, "root-ca-file"), Set),
    ("1.3.6", Fail, Flag(MANAGER, "feature-gates"), Lacks("RotateKubeletServerCertificate=false")),
    ("1.3.7", Fail, Flag(MANAGER, "bind-address"), IsOrUnset("127.0.0.1")),
    ("1.4.1", Fail, Flag(SCHEDULER, "profiling"), Is("false")),
    ("1.4.2", Fail, Flag(SCHEDULER, "bind-address"), IsOrUnset("127.0.0.1")),
    ("2.1", Fail, Flag("etcd", "cert-file"), Set),
    ("2.1", Fail, Flag("etcd", "key-file"), Set),
    ("2.2", Fail, Flag("etcd", "client-cert-auth"), Is("true")),
    ("2.3", Fail, Flag("etcd", "auto-tls"), IsOrUnset("false")),
    ("2.4", Fail, Flag("etcd", "peer-cert-file"), Set),
    ("2.4", Fail, Flag("etcd", "peer-key-file"), Set),
    ("2.5", Fail, Flag("etcd", "peer-client-cert-auth"), Is("true")),
    ("2.6", Fail, Flag("etcd", "peer-auto-tls"), IsOrUnset("false")),
    ("2.7", Warn, Flag("etcd", "trusted-ca-file"), Is("/etc/kubernetes/pki/etcd/ca.crt")),
    ("3.2.1", Warn, Flag(API, "audit-policy-file"), Set),
    ("4.1.1", Fail, File("/etc/systemd/system/kubelet.service*"), Mode(0o600)),
    ("4.1.2", Fail, File("/etc/systemd/system/kubelet.service*"), Owner("root:root")),
    ("4.1.5", Fail, File("/etc/kubernetes/kubelet.conf"), Mode(0o600)),
    ("4.1.6", Fail, File("/etc/kubernetes/kubelet.conf"), Owner("root:root")),
    ("4.1.7", Warn, File("/etc/kubernetes/pki/ca.crt"), Mode(0o644)),
    ("4.1.8", Warn, File("/etc/kubernetes/pki/ca.crt"), Owner("root:root")),
    ("4.1.9", Fail, File("/var/lib/kubelet/config.yaml"), Mode(0o600)),
    ("4.1.10", Fail, File("/var/lib/kubelet/config.yaml"), Owner("root:root")),
    ("4.2.1", Fail, Kubelet("/authentication/anonymous/enabled"), Is("false")),
    ("4.2.2", Fail, Kubelet("/authorization/mode"), Is("Webhook")),
    ("4.2.3", Fail, Kubelet("/authentication/x509/clientCAFile"), Set),
    ("4.2.4", Warn, Kubelet("/readOnlyPort"), IsOrUnset("0")),
    // Written as "0s", which the kubelet takes for its default of four hours.
    ("4.2.5", Warn, Kubelet("/streamingConnectionIdleTimeout"), IsOrUnset("0s")),
    ("4.2.6", Fail, Kubelet("/makeIPTablesUtilChains"), IsOrUnset("true")),
    ("4.2.7", Warn, Flag("kubelet", "hostname-override"), Unset),
    ("4.2.8", Warn, Kubelet("/eventRecordQPS"), Unset),
    ("4.2.9", Warn, Kubelet("/tlsCertFile"), Set),
    ("4.2.9", Warn, Kubelet("/tlsPrivateKeyFile"), Set),
    ("4.2.10", Fail, Kubelet("/rotateCertificates"), IsOrUnset("true")),
    ("4.2.11", Warn, Kubelet("/featureGates/RotateKubeletServerCertificate"), IsOrUnset("true")),
    ("4.2.12", Warn, Kubelet("/tlsCipherSuites"), Among(SUITES)),
    ("4.2.13", Warn, Kubelet("/podPidsLimit"), Set),
    ("4.2.14", Warn, Kubelet("/seccompDefault"), Is("true")),
];

/// Checks that no file of a machine decides, with the reason.
pub const NOT_IN_FILES: &[(&str, &str)] = &[
    ("1.1.9", "the network plugin writes its files"),
    ("1.1.10", "the network plugin writes its files"),
    ("1.2.20", "the default of --request-timeout is as good"),
    ("3.1.1", "who uses client certificates"),
    ("3.1.2", "who uses service-account tokens"),
    ("3.1.3", "who uses bootstrap tokens"),
    ("3.2.2", "tests/offline/audit_policy.rs"),
    ("4.1.3", "kube-proxy has its kubeconfig from a ConfigMap"),
    ("4.1.4", "kube-proxy has its kubeconfig from a ConfigMap"),
    ("4.3.1", "kube_proxy_serves_its_metrics_on_loopback"),
];

/// Checks that warn on a hardened control-plane machine, with the reason why they stay.
pub const WARNINGS: &[(&str, &str)] = &[
    (
        "1.2.1",
        "probes are anonymous; --authentication-config allows them, and cluster-info, and nothing else",
    ),
    (
        "1.2.11",
        "with AlwaysPullImages no pod starts while its registry is down",
    ),
];

/// The same for a worker.
pub const WARNINGS_OF_WORKERS: &[(&str, &str)] = &[(
    "4.2.9",
    "a worker asks for its serving certificate, and renews it (serverTLSBootstrap)",
)];
