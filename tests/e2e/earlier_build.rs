//! Upgrades Seedbed itself under a running cluster, as the manual says: chart, operator, then agents.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use testbed::agent::{self, bring_image, bring_image_of};
use testbed::checkout;
use testbed::clients::{Changes, SOME};
use testbed::release::Release;
use testbed::stage::{check_up_to_date, condition_of, program};
use testbed::wait::block_until;

use crate::cluster::Cluster;
use crate::edits;
use crate::manifest::{Base, Edit};
use crate::renewal::containers;
use crate::reprovision::{approve, new_argument, wait_idle};
use crate::stage::{self, MACHINES_LIMIT, MachineStage, SEED_LIMIT, tell};
use crate::upgrade::last_release;

const NAME: &str = "earlier";
const EARLIER_IMAGE: &str = "seedbed.dev/testbed/seedbed:earlier";
/// Longest wait for a change of three machines, one after another.
const LIMIT: Duration = Duration::from_secs(20 * 60);

#[test]
fn seedbed_and_its_agents_are_upgraded_while_clients_work() {
    let built = last_release().expect("the last release");
    stage::run(|stage| {
        let chart = built.join("chart");
        let earlier = stage
            .release
            .upgrade(&chart, &["--reset-then-reuse-values"])?;
        let upgraded = upgrade(stage, &earlier, &built.join("seedbed"));
        // The next test on this stage needs today's chart, even if this one has failed.
        let today = checkout().join("charts/seedbed");
        let reset = stage
            .release
            .upgrade(&today, &["--reset-then-reuse-values"]);
        upgraded.and(reset.map(drop))
    });
}

fn upgrade(stage: &MachineStage, earlier: &Release, earlier_program: &Path) -> Result<()> {
    let old = earlier.start(earlier_program, "seedbed-earlier")?;
    let cluster = stage.apply_with(NAME, &with_agent(EARLIER_IMAGE))?;
    let machines = cluster.machines()?;
    machines.iter().try_for_each(|machine| machine.boot())?;
    cluster.wait_ready()?;
    for machine in &machines {
        bring_image_of(&stage.state, machine, earlier_program, EARLIER_IMAGE)?;
        bring_image(&stage.state, machine)?;
    }
    stage.wait_for_condition(NAME, "AgentsConnected", MACHINES_LIMIT)?;
    wait_idle(&cluster, LIMIT)?;
    let (before, first) = (identity(&cluster)?, containers(&cluster)?);
    // Without programs in pods: those are the agents', which restart.
    let load = cluster.load(&SOME)?;

    // As a Deployment does it: the new replica is ready before the old one stops.
    let today = checkout().join("charts/seedbed");
    let release = stage.release.upgrade(&today, &["--reuse-values"])?;
    let new = release.start(&program()?, "seedbed-today")?;
    block_until("the new operator", SEED_LIMIT, || new.get("/readyz"))?;
    old.process().stop()?;
    block_until("the new operator to take over", SEED_LIMIT, || {
        ensure!(new.reconciles("ControlPlane")? >= 2.0 && new.reconciles("EtcdCluster")? >= 2.0);
        Ok(())
    })?;
    let object = stage.get("controlplane", NAME)?;
    let is_ready = condition_of(&object, "Ready") == Some("True");
    ensure!(is_ready, "{:#}", object["status"]);
    let mut second = containers(&cluster)?;
    // An agent gets a new manifest at once.
    second.retain(|pod, id| !pod.starts_with("seedbed-agent") && first[pod] != *id);
    ensure!(second.is_empty(), "restarted unasked: {second:?}");
    tell(NAME, "today's operator leads, with the earlier agents");

    cluster.edit(&with_agent(agent::IMAGE))?;
    wait_agents(&cluster)?;
    tell(NAME, "all machines run today's agent");
    cluster.edit(&new_argument())?;
    wait_approving(&cluster)?;
    let last = containers(&cluster)?;
    for machine in &machines {
        let pod = format!("kube-apiserver-{}", machine.name());
        ensure!(last[&pod] != first[&pod], "{pod} has not restarted");
    }
    cluster.wait_ready()?;

    let seen = load.end()?;
    tell(NAME, &format!("all API servers have restarted: {seen:?}"));
    let changed = json_patch::diff(&before, &identity(&cluster)?);
    let changed: Vec<&str> = changed.iter().map(|one| one.path().as_str()).collect();
    ensure!(changed.is_empty(), "changed: {changed:?}");
    seen.check_nothing_failed(Changes::rollouts(1))?;
    new.process().stop()
}

/// Members, Nodes and keys.
fn identity(cluster: &Cluster<'_>) -> Result<Value> {
    let nodes = cluster.kubectl(&["get", "nodes", "-o", "jsonpath={.items[*].metadata.uid}"])?;
    let mut identity = json!({"members": cluster.member_ids()?, "nodes": nodes});
    for keys in ["ca", "etcd", "proxy", "agent", "sa", "cp-1-certs"] {
        identity[keys] = cluster.stage.get("secret", &format!("{NAME}-{keys}"))?["data"].take();
    }
    Ok(identity)
}

/// Waits until today's agent runs on every machine, and the operator hears from it.
fn wait_agents(cluster: &Cluster<'_>) -> Result<()> {
    block_until("today's agents", LIMIT, || {
        for machine in ["cp-1", "cp-2", "cp-3"] {
            let pods = "/api/v1/namespaces/kube-system/pods";
            let pod = cluster.get(&format!("{pods}/seedbed-agent-{machine}"))?;
            let image = &pod["spec"]["containers"][0]["image"];
            let runs = *image == agent::IMAGE && condition_of(&pod, "Ready") == Some("True");
            ensure!(
                runs,
                "{machine}: {image}, {:#}",
                cluster.status()?["rollout"]
            );
        }
        Ok(())
    })?;
    let stage = cluster.stage;
    stage.wait_for_condition(NAME, "AgentsConnected", MACHINES_LIMIT)
}

/// Waits until all machines are up to date. If this build renders other files than the earlier one, it asks for an approval.
fn wait_approving(cluster: &Cluster<'_>) -> Result<()> {
    block_until("every machine to be up to date", LIMIT, || {
        let object = cluster.stage.get("controlplane", NAME)?;
        let rollout = &object["status"]["rollout"];
        if rollout["phase"] == "AwaitingApproval" {
            approve(
                cluster,
                rollout["plan"]["hash"].as_str().context("no hash")?,
            )?;
        }
        check_up_to_date(&object)
    })
}

fn with_agent(image: &str) -> Edit {
    Edit::of(Base::Demo)
        .spec(json!({"agent": {"enabled": true, "image": image}}))
        .and(edits::in_place())
}

validate![with_agent(EARLIER_IMAGE)];
