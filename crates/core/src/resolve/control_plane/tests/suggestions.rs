//! What a message suggests fits the value that was given.

use super::*;

#[test]
fn a_label_of_a_minor_gets_a_release_of_that_minor() {
    let found = problems(&[("/spec/version", json!("stable-1.36"))]);
    assert!(found[0].message.contains("write it as v1.36."), "{found:?}");
}

#[test]
fn a_loopback_endpoint_is_told_of_localhost() {
    let found = problems(&[("/spec/endpoint", json!({"host": "127.0.0.1"}))]);
    assert!(found[0].message.contains("or localhost"), "{found:?}");
}

fn about(name: &str, value: &str) -> String {
    let api_server = json!({"extraArgs": [{"name": name, "value": value}]});
    problems(&[("/spec/apiServer", api_server)])[0]
        .message
        .clone()
}

#[test]
fn only_a_misspelt_flag_is_told_of_another_one() {
    for other in [
        "oidc-client-password",
        "tls-max-version",
        "audit-log-maxlines",
    ] {
        assert!(about(other, "1").contains("; remove it"), "{other}");
    }
    for (misspelt, meant) in [
        ("oidc-cleint-id", "oidc-client-id"),
        ("enable-admission-plugin", "enable-admission-plugins"),
    ] {
        assert!(
            about(misspelt, "1").contains(&format!("write {meant} instead")),
            "{misspelt}"
        );
    }
}

#[test]
fn the_advice_about_anonymous_requests_has_every_path_that_a_cluster_needs() {
    let needed = include_str!("../../../manifests/api_server_files/authentication.yaml");
    let paths: Vec<&str> = needed
        .lines()
        .filter_map(|line| line.strip_prefix("  - path: "))
        .collect();
    let advice = about("anonymous-auth", "false");
    assert!(
        paths.len() > 3 && paths.iter().all(|path| advice.contains(path)),
        "{advice}"
    );
}
