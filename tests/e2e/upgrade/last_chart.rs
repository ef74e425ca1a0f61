//! A separate seed with the last release's chart is upgraded with Helm, as the manual says.

use anyhow::{Result, ensure};
use testbed::agent;

use super::last_release::{KEYS, RUNNING, take_the_fixes, wait_for_new_agents};
use crate::outcome::{Manager, Observed};
use crate::site::{KUBECONFIG, Site};
use crate::stage::tell;
use crate::workloads::{start_application, without_failed_calls};

const MEMBERS: &str =
    "kubectl -n clusters get etcdclusters.seedbed.dev prod -o jsonpath={.status.members[*].id}";

const IDENTITY: &str = "--identity .config/seedbed/identity.txt";

pub fn new_chart(site: &Site) -> Result<()> {
    found(site)?;
    site.run("kubectl create configmap before")?;
    // The ControlPlane's status may still name an earlier backup.
    let backup = in_seed(
        site,
        r"./earlier backup now prod -n clusters 2>&1 | grep -Po 'Backup \K\S+(?= is stored)'",
    )?;
    let backup = backup.trim();
    site.run("kubectl create configmap after")?;

    let kept = || {
        let running = site.run(&format!("set -e\n{RUNNING}"))?;
        anyhow::Ok([running, in_seed(site, &format!("{KEYS}\n{MEMBERS}"))?])
    };
    let before = kept()?;
    without_failed_calls(site, || upgrade(site))?;
    let after = kept()?;
    ensure!(after == before, "{before:?} is now {after:?}");
    without_failed_calls(site, || take_the_fixes(|script| in_seed(site, script)))?;
    is_healthy(site)?;

    let restore = format!("seedbed restore prod -n clusters --backup {backup} {IDENTITY} --yes");
    tell("upgrade", &in_seed(site, &restore)?);
    is_healthy(site)?;
    site.run("kubectl get configmap before")?;
    site.refuses("kubectl get configmap after", &["NotFound"])
}

/// Server 4 is the seed, and the others run a cluster with an application.
fn found(site: &Site) -> Result<()> {
    super::bring_earlier(site)?;
    in_seed(
        site,
        "./earlier init ubuntu@10.0.0.14 --name seed --without metrics-server >seed.yaml; fit-to-testbed seed.yaml
         ./earlier up -f seed.yaml
         helm upgrade --install seedbed ./earlier-chart -n seedbed-system -f seed.seedbed/values.yaml --wait
         ./earlier init ubuntu@10.0.0.{11,12,13} --virtual-ip 10.0.0.10 >cluster.yaml; fit-to-testbed cluster.yaml
         kubectl apply -f cluster.yaml
         kubectl -n clusters wait controlplanes.seedbed.dev/prod --for=condition=MachineConfigsPublished --timeout=5m
         ./earlier deliver prod -n clusters --yes
         kubectl -n clusters wait controlplanes.seedbed.dev/prod --for=condition=Ready --timeout=10m
         mkdir -p prod.seedbed; ./earlier kubeconfig prod -n clusters >prod.seedbed/kubeconfig",
    )?;
    start_application(site)
}

fn upgrade(site: &Site) -> Result<()> {
    // In place of a registry.
    for server in &site.servers.servers {
        agent::bring_image(site.state, server)?;
    }
    let (repository, tag) = agent::IMAGE.split_once(':').unwrap_or_default();
    let output = in_seed(
        site,
        &format!(
            "kubectl -n clusters get controlplanes.seedbed.dev,etcdclusters.seedbed.dev,nodepools.seedbed.dev -o yaml | seedbed diff -f -
             helm upgrade seedbed charts/seedbed -n seedbed-system --reset-then-reuse-values --wait \\
                 --set image.repository={repository} --set-string image.tag={tag}"
        ),
    )?;
    tell("upgrade", &output);
    wait_for_new_agents(site, |script| in_seed(site, script))
}

pub fn observed<'a>(site: &'a Site) -> Observed<'a> {
    let manager = Manager::Seedbed {
        seed: site.home("seed.seedbed/kubeconfig"),
        control_plane: "prod",
        has_preset: true,
    };
    site.observed_with(KUBECONFIG, manager)
}

fn is_healthy(site: &Site) -> Result<()> {
    observed(site).awaits_health()?;
    let status = "kubectl -n clusters get controlplanes.seedbed.dev prod -o 'jsonpath={.status.etcdMembers}{.status.findings}'";
    let status = in_seed(site, status)?;
    ensure!(status == "3/3", "{status}");
    Ok(())
}

fn in_seed(site: &Site, script: &str) -> Result<String> {
    site.run(&format!(
        "set -eo pipefail; export KUBECONFIG=seed.seedbed/kubeconfig\n{script}"
    ))
}
