//! Values of arguments with which a program starts.

use proptest::prelude::*;
use proptest::sample::select;
use seedbed::manifests::ArgOwner;

use super::kubelet_values;

/// Values for a flag of this name and type.
pub fn value(owner: ArgOwner, name: &str, kind: &str) -> BoxedStrategy<String> {
    if let Some(values) = kubelet_values::of(name).filter(|_| owner == ArgOwner::Kubelet) {
        return select(values).prop_map(str::to_owned).boxed();
    }
    let values: &'static [&'static str] = match kind {
        _ if name == "feature-gates" && owner == ArgOwner::Etcd => &["CompactHashCheck=true"],
        _ if name == "feature-gates" => &["AllAlpha=false"],
        _ if name.ends_with("able-admission-plugins") => {
            &["PodNodeSelector", "Priority,PodSecurity"]
        }
        _ if name == "bind-address" && owner == ArgOwner::ApiServer => &["0.0.0.0", "::"],
        _ if name == "leader-elect" => &["true"],
        // Members are asked at these ports.
        _ if name == "listen-client-urls" => &["https://0.0.0.0:2379", "https://[::]:2379"],
        _ if name == "listen-client-http-urls" => &["https://0.0.0.0:2398"],
        _ if name == "listen-peer-urls" => &["https://0.0.0.0:2380"],
        // kube-proxy needs privileged pods, and kubelets sign their own certificates.
        _ if name == "allow-privileged" => &["true"],
        _ if name == "kubelet-certificate-authority" => &[""],
        _ if name == "authorization-mode" => &["RBAC,Node"],
        _ if name == "listen-metrics-urls" => &["http://0.0.0.0:2381,https://[::1]:2399"],
        _ if name == "logging-format" => &["text", "json"],
        _ if name.ends_with("cipher-suites") => &["TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"],
        _ if name.starts_with("tls-m") && owner == ArgOwner::Etcd => &["TLS1.2"],
        _ if name == "tls-min-version" => &["VersionTLS12", "VersionTLS13"],
        _ if name == "audit-log-format" || name == "log-format" => &["json"],
        _ if name == "audit-log-mode" || name == "audit-webhook-mode" => &["batch", "blocking"],
        _ if name.starts_with("audit-") && name.ends_with("-version") => &["audit.k8s.io/v1"],
        _ if name == "endpoint-reconciler-type" => &["lease", "none"],
        _ if name == "oidc-signing-algs" => &["RS256,ES256"],
        _ if name == "storage-backend" => &["etcd3"],
        _ if name == "storage-media-type" => &["application/json"],
        _ if name == "auto-compaction-mode" => &["periodic", "revision"],
        _ if name == "auto-compaction-retention" => &["1", "5m"],
        _ if name == "log-level" => &["debug", "WARN"],
        _ if name == "logger" => &["zap"],
        _ if name == "cloud-provider" => &["external", ""],
        _ if name == "oidc-issuer-url" => &["https://login.example.net"],
        _ if name == "controllers" => &["*", "*,-ttl,bootstrapsigner"],
        // At least five heartbeats.
        _ if name == "election-timeout" => &["1000", "5000"],
        _ if name == "runtime-config" => &["api/all=true", "apps/v1/deployments,v1=true"],
        "bool" => &["true", "false"],
        "int" | "int32" | "int64" | "uint" | "uint32" | "uint64" | "*flags.uint32" | "Level" => {
            &["1", "0", "42"]
        }
        "float32" | "float64" => &["1", "0.5"],
        "duration" => &["30s", "1m30s", "0"],
        "ip" => &["198.18.0.99", "0.0.0.0", "::"],
        "*flags.UniqueURLs" => &[
            "https://198.18.0.50:2379",
            "http://0.0.0.0:2381,https://[::1]:2399",
        ],
        "int32Slice" => &["23", "23,29"],
        "mapStringString" | "stringToString" => &["a=b", "a=b,c=d"],
        "namedCertKey" => &["a.crt,a.key", "a.crt,a.key:example.net"],
        "pattern=N,..." => &["file=2", "a*=1,b=3"],
        "portRange" => &["30000-32767", "80+10"],
        "quantity" => &["0", "64Ki"],
        // The printable characters that an argument of the kubelet may have, since systemd splits them.
        _ if owner == ArgOwner::Kubelet => return "[!#-&(-\\[\\]-~]{0,20}".boxed(),
        // No path, because a static pod would have to mount it.
        _ => return "([ -.0-~ü][ -~ü]{0,19})?".boxed(),
    };
    select(values).prop_map(str::to_owned).boxed()
}
