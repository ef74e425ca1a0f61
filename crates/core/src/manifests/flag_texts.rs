//! Flags whose type accepts any text, but whose program accepts only some values.

use super::ArgOwner;
use super::args::last_value;
use super::faults::Fault;
use super::parse_go_bool;
use crate::crd::Arg;
use crate::domain::{is_go_duration, show};

/// The cipher suites of Go's `crypto/tls`, and the two older names that Kubernetes and etcd still take.
const CIPHER_SUITES: [&str; 27] = [
    "TLS_AES_128_GCM_SHA256",
    "TLS_AES_256_GCM_SHA384",
    "TLS_CHACHA20_POLY1305_SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384",
    "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305",
    "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256",
    "TLS_ECDHE_ECDSA_WITH_RC4_128_SHA",
    "TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256",
    "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
    "TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384",
    "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305",
    "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256",
    "TLS_ECDHE_RSA_WITH_RC4_128_SHA",
    "TLS_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA256",
    "TLS_RSA_WITH_AES_128_GCM_SHA256",
    "TLS_RSA_WITH_AES_256_CBC_SHA",
    "TLS_RSA_WITH_AES_256_GCM_SHA384",
    "TLS_RSA_WITH_RC4_128_SHA",
];

/// Below TLS 1.3, a server in Go does not start with HTTP/2 and a list that has neither (`http2.ConfigureServer`).
const OF_HTTP2: [&str; 2] = [
    "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
    "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
];

/// What is wrong with a list of cipher suites for HTTP/2, and the fix.
pub(super) fn lacks_http2(suites: &[&str]) -> Option<(&'static str, String)> {
    let lacks = !suites.is_empty() && !suites.iter().any(|suite| OF_HTTP2.contains(suite));
    let what = "lacks the suite that HTTP/2 needs, without which the server does not start";
    lacks.then(|| (what, format!("add {}", OF_HTTP2.join(" and "))))
}

/// Settings of TLS with which a static pod does not start: the index of an argument, and why it is refused.
pub(super) fn tls_fault(owner: ArgOwner, args: &[Arg]) -> Option<(usize, String)> {
    let at = |name: &str| args.iter().rposition(|arg| arg.name == name);
    let only_13 = matches!(
        last_value(args, "tls-min-version"),
        Some("TLS1.3" | "VersionTLS13")
    );
    if only_13 && last_value(args, "tls-max-version") == Some("TLS1.2") {
        return Some((
            at("tls-max-version")?,
            "is below tls-min-version; remove one of them".to_owned(),
        ));
    }
    let (index, lists) = match owner {
        // Its settings are checked together with its file.
        ArgOwner::Kubelet => return None,
        ArgOwner::Etcd => at("cipher-suites").map(|index| (index, &args[index..]))?,
        // These lists add up.
        _ => (at("tls-cipher-suites")?, args),
    };
    let lists = lists.iter().filter(|arg| arg.name == args[index].name);
    let suites = lists.flat_map(|arg| arg.value.split(','));
    let suites: Vec<&str> = suites.filter(|suite| !suite.is_empty()).collect();
    if only_13 && owner == ArgOwner::Etcd && !suites.is_empty() {
        return Some((
            index,
            "cannot stand beside tls-min-version=TLS1.3; remove one of them".to_owned(),
        ));
    }
    let no_http2 = last_value(args, "disable-http2-serving").and_then(parse_go_bool) == Some(true);
    // An unknown name is reported elsewhere, or is a variable.
    let is_known = suites.iter().all(|suite| CIPHER_SUITES.contains(suite));
    let (what, fix) = lacks_http2(&suites).filter(|_| is_known && !only_13 && !no_http2)?;
    Some((index, format!("{what}; {fix}")))
}

const AUDIT_MODES: &[&str] = &["batch", "blocking", "blocking-strict"];
const SIGNATURES: &[&str] = &[
    "RS256", "RS384", "RS512", "ES256", "ES384", "ES512", "PS256", "PS384", "PS512",
];
const LEVELS: &[&str] = &["debug", "info", "warn", "error", "dpanic", "panic", "fatal"];

/// The only values that a flag takes, if they are few.
fn choices(owner: ArgOwner, name: &str) -> Option<&'static [&'static str]> {
    Some(match (owner, name) {
        (ArgOwner::ApiServer, "audit-log-format") => &["json", "legacy"],
        (ArgOwner::ApiServer, "audit-log-mode" | "audit-webhook-mode") => AUDIT_MODES,
        (ArgOwner::ApiServer, "audit-log-version" | "audit-webhook-version") => {
            &["audit.k8s.io/v1"]
        }
        (ArgOwner::ApiServer, "endpoint-reconciler-type") => &["lease", "master-count", "none"],
        (ArgOwner::ApiServer, "oidc-signing-algs") => SIGNATURES,
        (ArgOwner::ApiServer, "storage-backend") => &["etcd3"],
        (ArgOwner::ApiServer, "storage-media-type") => &[
            "application/json",
            "application/yaml",
            "application/vnd.kubernetes.protobuf",
        ],
        (ArgOwner::Etcd, "auto-compaction-mode") => &["periodic", "revision"],
        (ArgOwner::Etcd, "log-format") => &["json", "console"],
        (ArgOwner::Etcd, "log-level") => LEVELS,
        (ArgOwner::Etcd, "logger") => &["zap"],
        _ => return None,
    })
}

fn unknown_choice(owner: ArgOwner, minor: u32, name: &str, value: &str) -> Option<Fault> {
    let known = choices(owner, name)?;
    let is_known = |one: &&str| match name {
        // zap ignores case, and that of etcd 3.7 has another name for `warn`.
        "log-level" => {
            let level = one.to_lowercase();
            known.contains(&level.as_str()) || (level == "warning" && minor >= 7)
        }
        _ => known.contains(one),
    };
    let mut given = value.split(|c| c == ',' && name == "oidc-signing-algs");
    let unknown = given.find(|one| !is_known(one))?;
    let what = format!("{} is not a value that {name} takes", show(unknown));
    Some(Fault::new(
        ".value",
        what,
        format!("write {}", known.join(" or ")),
    ))
}

/// Why the program of this minor release does not start with this value. An empty one stands for the default.
pub(super) fn unfit_text(owner: ArgOwner, minor: u32, name: &str, value: &str) -> Option<Fault> {
    let unless = |is_fit: bool| (!is_fit).then_some(value);
    let (unfit, what, fix) = match name {
        _ if value.is_empty() => return None,
        "cloud-provider" => (
            unless(value == "external"),
            "is a cloud provider that is no part of Kubernetes any more",
            "write external, and install that provider's cloud controller manager in the new cluster",
        ),
        "oidc-issuer-url" => (
            unless(value.starts_with("https://")),
            "is an issuer without TLS, which no API server takes",
            "write its URL with https://",
        ),
        "logging-format" => (
            unless(matches!(value, "text" | "json")),
            "is not a format of logs",
            "write text or json",
        ),
        "tls-min-version" | "tls-max-version" if owner == ArgOwner::Etcd => (
            unless(matches!(value, "TLS1.2" | "TLS1.3")),
            "is not a version of TLS that etcd knows",
            "write TLS1.2 or TLS1.3",
        ),
        "tls-min-version" => (
            unless(matches!(
                value.strip_prefix("VersionTLS"),
                Some("10" | "11" | "12" | "13")
            )),
            "is not a version of TLS that Kubernetes knows",
            "write VersionTLS12 or VersionTLS13",
        ),
        "tls-cipher-suites" | "cipher-suites" => (
            value
                .split(',')
                .find(|suite| !CIPHER_SUITES.contains(suite)),
            "is not a cipher suite",
            "write names such as TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, with only commas between them",
        ),
        "auto-compaction-retention" => (
            unless(value.parse::<u64>().is_ok() || is_go_duration(value)),
            "is neither a whole number nor a duration",
            "write a duration such as 5m or 24h, or a number of hours or revisions",
        ),
        _ => return unknown_choice(owner, minor, name, value),
    };
    unfit.map(|text| Fault::new(".value", format!("{} {what}", show(text)), fix))
}
