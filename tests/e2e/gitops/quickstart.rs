//! `docs/quickstart.md`.

use std::time::Instant;

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use super::commits::backup_after;
use super::repository::awaits;
use crate::edits;
use crate::leaving::cluster::Cluster;
use crate::manifest::Manifest;
use crate::manual::{self, Excerpt};
use crate::markdown::CodeBlock;
use crate::separate_seed::empty_the_seed;
use crate::site::{CONTROL_PLANE, Site};
use crate::stage::tell;

const IMAGE: &str = concat!("registry.example.net/seedbed:", env!("CARGO_PKG_VERSION"));
const KUBECTL: &str = "kubectl --kubeconfig prod.kubeconfig";

/// Answers a question with the cluster's name.
fn run_block(site: &Site, excerpt: &Excerpt) -> Result<()> {
    let script = format!("set -e; echo prod | (\n{}\n)", excerpt.block()?);
    tell("quickstart", &site.run(&script)?);
    Ok(())
}

/// Runs each block of the page but the one that builds the images, which the registry has already.
pub fn as_written(cluster: &Cluster<'_>) -> Result<()> {
    let site = cluster.site;
    empty_the_seed(site)?;
    // One of the servers runs systemd-resolved, whose address in /etc/resolv.conf is of no use to pods.
    testbed::servers::Servers::install_packages(site.server(2), "systemd-resolved")?;
    site.server(2).shell_output(
        "mkdir -p /etc/systemd/resolved.conf.d; printf '[Resolve]\\nDNS=198.18.0.53\\n' >/etc/systemd/resolved.conf.d/dns.conf
         systemctl restart systemd-resolved && ln -sf ../run/systemd/resolve/stub-resolv.conf /etc/resolv.conf",
    )?;

    let builds = manual::BUILD_IMAGES.block()?;
    let mut blocks = manual::blocks_of("docs/quickstart.md")?;
    blocks.retain(|block| !block.text.contains(&builds));
    for CodeBlock { language, text } in blocks {
        let began = Instant::now();
        let output = match language.as_str() {
            "yaml" => site.run(&format!(
                "cat >prod.yaml <<'END'\n{text}END\nfit-to-testbed prod.yaml"
            ))?,
            _ => site.run(&format!("set -e\n{text}"))?,
        };
        tell(
            "quickstart",
            &format!("after {:.0?}:\n{output}", began.elapsed()),
        );
    }

    site.run(&format!("{KUBECTL} -n kube-system rollout status deployment/coredns deployment/metrics-server --timeout=5m"))?;
    // The servers' default route is in their other network.
    let addresses = site.run(&format!(
        "{KUBECTL} get nodes -o 'jsonpath={{..addresses[?(@.type==\"InternalIP\")].address}}'"
    ))?;
    ensure!(addresses == "10.0.0.11 10.0.0.12 10.0.0.13", "{addresses}");
    for (number, file) in [
        (1, "/etc/resolv.conf"),
        (2, "/run/systemd/resolve/resolv.conf"),
    ] {
        let link = site
            .server(number)
            .shell_output("readlink /run/seedbed-resolv.conf")?;
        ensure!(link.trim() == file, "{link}");
    }
    let warnings = site.run("ssh ubuntu@10.0.0.11 sudo true")?;
    ensure!(
        warnings.is_empty(),
        "after the change of its name: {warnings}"
    );
    // No server can reach that registry.
    site.run("kubectl -n clusters wait controlplanes.seedbed.dev/prod --for=condition=AgentsConnected --timeout=5m")?;
    let agents = site.run(&format!("{KUBECTL} -n kube-system get pod seedbed-agent-cp-1 -o jsonpath={{.spec.containers[0].image}}"))?;
    ensure!(agents == IMAGE, "{agents}");
    site.refuses(
        "kubectl -n seedbed-system get secret clusters-ssh --as system:serviceaccount:seedbed-system:seedbed",
        &["forbidden"],
    )?;
    prepare_for_more_servers(site)?;
    cluster.observed().start_application()
}

/// Later steps edit `cluster.yaml`, and list the other servers.
fn prepare_for_more_servers(site: &Site) -> Result<()> {
    site.run("cp prod.yaml cluster.yaml")?;
    site.change(&edits::short_loss_timeout())?;
    let commands = manual::ADD_HOST_KEY
        .block()?
        .replace("$ ", "")
        .replace("10.0.0.14", "10.0.0.{14,15,16}");
    site.run(&format!(
        "set -e; for server in 10.0.0.{{14,15,16}}; do ssh-copy-id -i clusters-key ubuntu@$server; done\n{commands}"
    ))
    .map(drop)
}

/// Only the manifest and the SSH key outlast the seed. They bring the cluster back, and kubectl then restores a default backup.
pub fn lost_seed(cluster: &Cluster<'_>) -> Result<()> {
    let site = cluster.site;
    let backup = back_up_a_marker(cluster)?;
    let fingerprint =
        "kubectl -n clusters get secrets prod-{ca,etcd,agent,sa} -o jsonpath={..data} | sha256sum";
    let keys = site.run(fingerprint)?;
    site.refuses(
        "kubectl delete namespace clusters",
        &["seedbed.dev/protected"],
    )?;
    site.run(
        "set -e; helm uninstall seedbed -n seedbed-system --wait
         kubectl delete validatingadmissionpolicybindings,validatingadmissionpolicies -l app.kubernetes.io/name=seedbed
         kubectl delete crds -l app.kubernetes.io/managed-by=Helm; kubectl delete namespace clusters
         rm -rf .config/seedbed",
    )?;

    run_block(site, &manual::INSTALL_OPERATOR)?;
    run_block(site, &manual::MOVE_QUICKSTART)?;
    let is_healthy = |found: &Value| (found["status"]["health"] == "Healthy").then_some(());
    awaits(site, CONTROL_PLANE, "a healthy cluster", is_healthy)?;
    ensure!(site.run(fingerprint)? == keys, "the keys have changed");

    site.run(&format!("{KUBECTL} delete configmap marker"))?;
    restore(cluster, &backup)?;
    site.run(&format!("{KUBECTL} get configmap marker"))?;
    awaits(site, CONTROL_PLANE, "a healthy cluster", is_healthy)
}

/// Returns the name of a backup that has ConfigMap `marker`.
fn back_up_a_marker(cluster: &Cluster<'_>) -> Result<Value> {
    let site = cluster.site;
    let newest = |found: &Value| {
        found["status"]["backup"]["available"][0]
            .get("name")
            .cloned()
    };
    let first = awaits(
        site,
        CONTROL_PLANE,
        "a backup without a line in the spec",
        newest,
    )?;
    let now = site.run(&format!(
        "{KUBECTL} create configmap marker >/dev/null && sleep 1 && date -u +%FT%TZ"
    ))?;
    site.patch(CONTROL_PLANE, &backup_after(&now))?;
    awaits(site, CONTROL_PLANE, "a second backup", |found| {
        newest(found).filter(|name| *name != first)
    })
}

fn restore(cluster: &Cluster<'_>, backup: &Value) -> Result<()> {
    let site = cluster.site;
    let name = "etcdrestores.seedbed.dev/undo";
    let restore = edits::restore("undo", "prod", &json!({"backup": {"name": backup}}));
    Manifest::default()
        .edited(&restore)?
        .write(&site.home("restore.yaml"))?;
    site.run("kubectl apply -f restore.yaml")?;
    let hash = awaits(site, name, "the plan", |found| {
        found["status"]["plan"].get("hash").cloned()
    })?;
    site.run(&format!(
        "kubectl -n clusters annotate {name} seedbed.dev/approve={hash}"
    ))?;
    awaits(site, name, "the restore", |found| {
        (found["status"]["phase"] == "Completed").then_some(())
    })
}
