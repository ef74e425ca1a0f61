//! What the chart installs only on request: monitoring, the NetworkPolicy and aggregated roles.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use testbed::progress;
use testbed::wait::{LIMIT, block_until};

use super::release::Release;
use super::{chart, grants, of_kind, only, render, root};

const ALL: &str = "monitoring.podMonitor.enabled=true,monitoring.rules.enabled=true,\
    monitoring.dashboard.enabled=true,monitoring.labels.release=stack,aggregatedRoles.enabled=true,\
    networkPolicy.enabled=true,networkPolicy.metricsFrom[0].podSelector.matchLabels.app=prometheus";

#[test]
fn monitor_and_policy_select_the_pods_and_their_port() -> Result<()> {
    let plain = render(&[])?;
    for kind in ["PodMonitor", "PrometheusRule", "ConfigMap", "NetworkPolicy"] {
        ensure!(of_kind(&plain, kind).is_empty(), "{kind}");
    }
    let objects = render(&["--set", ALL])?;
    let spec = |kind| &only(&objects, kind)["spec"];
    let pods = &spec("Deployment")["selector"];
    let port = &spec("Deployment")["template"]["spec"]["containers"][0]["ports"][0]["name"];
    assert_eq!(spec("PodMonitor")["selector"], *pods);
    assert_eq!(
        spec("PodMonitor")["podMetricsEndpoints"],
        json!([{"port": port, "honorLabels": true}])
    );
    let from = json!([{"podSelector": {"matchLabels": {"app": "prometheus"}}}]);
    let ingress = json!([{"from": from, "ports": [{"port": port, "protocol": "TCP"}]}]);
    assert_eq!(
        *spec("NetworkPolicy"),
        json!({"podSelector": pods, "policyTypes": ["Ingress"], "ingress": ingress})
    );

    let values = "networkPolicy.enabled=true,networkPolicy.egress[0].ports[0].port=6443";
    let closed = render(&["--set", values])?;
    let egress = json!([{"ports": [{"port": 6443}]}]);
    assert_eq!(
        only(&closed, "NetworkPolicy")["spec"],
        json!({"podSelector": pods, "policyTypes": ["Ingress", "Egress"], "egress": egress})
    );
    Ok(())
}

#[test]
fn a_policy_that_would_mislead_is_refused() {
    for (value, said) in [
        ("hostNetwork=true", "no policy applies with hostNetwork"),
        ("monitoring.podMonitor.enabled=true", "locks Prometheus out"),
    ] {
        let refused = render(&["--set", "networkPolicy.enabled=true", "--set", value]);
        let error = format!("{:#}", refused.expect_err(value));
        assert!(error.contains(said), "{error}");
    }
}

/// The folder with the CRDs of the Prometheus Operator.
fn definitions() -> Result<PathBuf> {
    let module = "github.com/prometheus-operator/prometheus-operator@v0.92.1";
    let mut go = Command::new("go");
    go.args(["mod", "download", "-json", module]);
    let found: Value = serde_json::from_str(&progress::output(go.env("GOFLAGS", ""))?)?;
    let folder = PathBuf::from(found["Dir"].as_str().context("no folder")?);
    Ok(folder.join("example/prometheus-operator-crd"))
}

/// Turns everything on in a real API server, and off again.
pub fn check(release: &Release<'_>) -> Result<()> {
    let folder = definitions()?;
    let files = ["podmonitors", "prometheusrules"].map(|name| {
        let file = folder.join(format!("monitoring.coreos.com_{name}.yaml"));
        file.display().to_string()
    });
    let files = format!("--filename={}", files.join(","));
    release.kubectl(&["create", &files])?;
    block_until("the definitions", LIMIT, || {
        release.kubectl(&["wait", "--for=condition=Established", &files])
    })?;
    release.helm(&["upgrade", "sb", &chart(), "--set", ALL])?;

    let list = |what: &[&str]| -> Result<Vec<Value>> {
        let get = [&["-n", "seedbed-system", "get", "--output=json"], what].concat();
        let mut list: Value = serde_json::from_str(&release.kubectl(&get)?)?;
        Ok(serde_json::from_value(list["items"].take())?)
    };
    let kinds = "podmonitors,prometheusrules,configmaps,networkpolicies";
    let stored = list(&[kinds, "--selector=app.kubernetes.io/instance=sb"])?;
    let rendered = render(&["--set", ALL])?;
    for kind in ["PodMonitor", "PrometheusRule", "NetworkPolicy"] {
        // The API server drops fields that it does not know.
        assert_eq!(only(&stored, kind)["spec"], only(&rendered, kind)["spec"]);
    }
    for kind in ["PodMonitor", "PrometheusRule"] {
        ensure!(only(&stored, kind)["metadata"]["labels"]["release"] == "stack");
    }
    let dashboard = only(&stored, "ConfigMap");
    let file = std::fs::read_to_string(root().join("charts/seedbed/files/dashboard.json"))?;
    ensure!(dashboard["data"]["seedbed.json"] == file);
    ensure!(dashboard["metadata"]["labels"]["grafana_dashboard"] == "1");
    block_until("the aggregated roles", LIMIT, || {
        check_roles(&list(&["clusterroles", "view", "edit", "admin"])?)
    })?;

    release.helm(&["upgrade", "sb", &chart(), "--reset-values"])?;
    release.kubectl(&["delete", &files]).map(drop)
}

fn check_roles(roles: &[Value]) -> Result<()> {
    let clusters = ["controlplanes", "etcdclusters", "nodepools"];
    let scales = clusters.map(|kind| format!("{kind}/scale"));
    let scales = scales.each_ref().map(String::as_str);
    let all = [&clusters[..], &["etcdrestores"]].concat();
    let mut expected = BTreeSet::new();
    // Each has the rights of the one before it. None may write a status.
    let more: [(&[&str], &str); 3] = [
        (&all, "get list watch"),
        (&[clusters, scales].concat(), "get create update patch"),
        (&all, "create update patch delete"),
    ];
    ensure!(roles.len() == more.len());
    for (role, (resources, verbs)) in roles.iter().zip(more) {
        for resource in resources {
            let grant = |verb: &str| ("seedbed.dev".into(), (*resource).into(), verb.into());
            expected.extend(verbs.split(' ').map(grant));
        }
        let rules = role["rules"].as_array().into_iter().flatten();
        let ours = rules.filter(|rule| rule["apiGroups"] == json!(["seedbed.dev"]));
        let found = grants(&ours.cloned().collect());
        ensure!(found == expected, "{}: {found:?}", role["metadata"]["name"]);
    }
    Ok(())
}
