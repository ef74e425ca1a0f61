//! Flags whose type accepts any text, but whose program accepts only some values.

use super::ArgOwner;
use super::faults::Fault;
use crate::domain::show;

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

/// Why the program does not start with this value. An empty one stands for the default.
pub(super) fn unfit_text(owner: ArgOwner, name: &str, value: &str) -> Option<Fault> {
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
        _ => return None,
    };
    unfit.map(|text| Fault::new(".value", format!("{} {what}", show(text)), fix))
}
