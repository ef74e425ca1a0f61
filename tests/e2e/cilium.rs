//! The manual's recipe for Cilium without kube-proxy, with a worker and an application.

use std::thread;
use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use testbed::wait::block_until;

use crate::cilium;
use crate::endpoints::{node_local, virtual_ip_ends, worker_reaches_the_api};
use crate::journey::Journey;
use crate::manifest::{Base, Edit};
use crate::manual;
use crate::site::{CONTROL_PLANE, Site, Steps, UP, UP_AGREED, on_servers};
use crate::stage::{MACHINES_LIMIT, tell};
use crate::workloads::{
    application_works, checked, is_healthy, start_application, without_failed_calls,
};

const STEPS: Steps = steps![
    cilium::policies,
    cilium::dropped_addon,
    cilium::changed_endpoint,
    cilium::new_keys,
    cilium::reset_worker,
];

#[test]
fn journey() {
    Journey::default()
        .leg(STEPS, |steps| {
            on_servers(4, "10.0.0.10", |site| {
                found(site)?;
                steps.run(|step| checked(site, step))
            })
        })
        .end();
}

fn found(site: &Site) -> Result<()> {
    testbed::cilium::install(&site.servers)?;
    let recipe = manual::CILIUM
        .block()?
        .replace(
            "cilium --repo https://helm.cilium.io",
            "./cilium -f testbed.yaml",
        )
        .replace("--cni", "--worker ubuntu@10.0.0.14 --cni");
    site.run(&format!("set -e; {recipe}\nfit-to-testbed cluster.yaml"))?;
    site.change(&without_kube_proxy())?;
    tell("cilium", &site.run(UP)?);
    site.refuses(
        "kubectl -n kube-system get daemonset kube-proxy",
        &["NotFound"],
    )?;
    start_application(site)
}

/// Cilium enforces them, and `status` does not claim that nothing does. The pod check blames no Node for one that denies all.
fn policies(site: &Site) -> Result<()> {
    let web = json!({"podSelector": {"matchLabels": {"app": "web"}}});
    // Users make these exceptions, or lose DNS and metrics.
    let others =
        json!({"key": "k8s-app", "operator": "NotIn", "values": ["kube-dns", "metrics-server"]});
    let all = json!({"podSelector": {"matchExpressions": [others]}, "policyTypes": ["Ingress", "Egress"]});
    for (namespace, spec) in [("default", web), ("kube-system", all)] {
        let policy = json!({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "deny"}, "spec": spec});
        site.run(&format!("kubectl -n {namespace} create -f - <<<'{policy}'"))?;
    }
    block_until("a dropped call", MACHINES_LIMIT, || {
        site.refuses(
            "kubectl exec deployment/client -- curl -sS -m 5 http://web/passwd",
            &["(28) Connection timed out"],
        )
    })?;
    // The finding would come after about a minute.
    thread::sleep(Duration::from_secs(90));
    ensure!(site.condition("PodsWorking")? == "True");
    let findings = site.json("seedbed status prod -o json")?["findings"].to_string();
    ensure!(!findings.contains("PoliciesNotEnforced"), "{findings}");
    site.observed().check_no_false_finding()?;
    site.run("kubectl delete networkpolicy -A --field-selector metadata.name=deny")
        .map(drop)
}

/// An overlay replaces `addons`, so the preset supplies Flannel.
fn dropped_addon(site: &Site) -> Result<()> {
    let addons = site.get(CONTROL_PLANE)?["spec"]["addons"].take();
    without_failed_calls(site, || {
        site.patch(CONTROL_PLANE, &with_addons(Value::Null))?;
        block_until("Flannel to be held back", MACHINES_LIMIT, || {
            let rows = site.get(CONTROL_PLANE)?["status"]["addons"].to_string();
            ensure!(
                rows.contains("beside DaemonSet kube-system/cilium"),
                "{rows}"
            );
            Ok(())
        })?;
        site.refuses(
            "kubectl -n kube-system get daemonset flannel",
            &["NotFound"],
        )?;
        site.patch(CONTROL_PLANE, &with_addons(addons))?;
        site.run(UP).map(drop)
    })
}

/// The virtual IP stays until Cilium has the forwarders' address.
fn changed_endpoint(site: &Site) -> Result<()> {
    without_failed_calls(site, || {
        site.change(&node_local("10.0.0.12"))?;
        tell("cilium", &site.run(UP_AGREED)?);
        block_until("the status to name Cilium", MACHINES_LIMIT, || {
            site.run("seedbed status prod | grep 'DaemonSet kube-system/cilium'")
        })?;
        site.holder()?;

        site.change(&cilium_through_the_forwarders())?;
        tell("cilium", &site.run(UP_AGREED)?);
        virtual_ip_ends(site, "10.0.0.12")?;
        worker_reaches_the_api(site)
    })
}

/// Nobody restarts Cilium.
fn new_keys(site: &Site) -> Result<()> {
    without_failed_calls(site, || {
        let rotate = "seedbed rotate -f cluster.yaml --key ClusterCA --key ServiceAccount --yes";
        tell("cilium", &site.run(rotate)?);
        worker_reaches_the_api(site)
    })?;
    site.run("kubectl delete pods -l app=client")?;
    application_works(site)
}

/// It joins this cluster again as it is, and needs a reboot for one with Flannel.
fn reset_worker(site: &Site) -> Result<()> {
    let reset = "seedbed reset prod-workers server-4 --return --yes";
    site.run(&format!("{reset} && {UP}"))?;
    worker_reaches_the_api(site)?;
    is_healthy(site)?;

    site.run(reset)?;
    site.run(
        "seedbed init ubuntu@10.0.0.14 --name other >other.yaml && fit-to-testbed other.yaml",
    )?;
    let check = "seedbed up -f other.yaml --check";
    site.refuses(check, &["Cilium", "reboot"])?;
    let worker = site.server(4);
    worker.power_off()?;
    worker.boot()?;
    worker.wait_booted(MACHINES_LIMIT)?;
    site.run(&format!("{check} && {UP}")).map(drop)
}

fn without_kube_proxy() -> Edit {
    Edit::of(Base::Init).spec(json!({"kubeProxy": {"disabled": true, "config": null}}))
}

fn with_addons(addons: Value) -> Edit {
    Edit::of(Base::Init).spec(json!({"addons": addons}))
}

/// The addon's manifest is text in a ConfigMap.
fn cilium_through_the_forwarders() -> Edit {
    let addon = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "prod-network", "namespace": "clusters"},
        "data": {"cilium.yaml": r#"value: "6443""#}});
    let earlier = Edit::of(Base::Init).with_object(addon);
    Edit::of(Base::Init)
        .after(earlier)
        .modify("ConfigMap", |config_map| {
            for manifest in config_map["data"]
                .as_object_mut()
                .expect("data")
                .values_mut()
            {
                let text = manifest.as_str().expect("text");
                *manifest = text
                    .replace(r#"value: "10.0.0.10""#, r#"value: "127.0.0.1""#)
                    .replace(r#"value: "6443""#, r#"value: "7445""#)
                    .into();
            }
        })
}

validate![
    without_kube_proxy(),
    with_addons(json!([{"name": "policies", "disabled": true}])),
    cilium_through_the_forwarders(),
];
