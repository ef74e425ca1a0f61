//! Somebody who has only kubectl and a separate seed learns what is wrong.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use rustix::process::Signal;
use serde_json::{Value, json};
use testbed::firewall;
use testbed::stage::{NAMESPACE, SEED};
use testbed::wait::block_until;

use super::NAME;
use crate::cluster::Cluster;
use crate::edits;
use crate::manifest::{Base, Edit};
use crate::stage::{MachineStage, machine, tell};

const LIMIT: Duration = Duration::from_mins(4);

/// Waits until `kubectl get` shows all of these `cells` for a ControlPlane. Returns what `kubectl describe` says then.
fn shows(stage: &MachineStage, name: &str, cells: &[&str]) -> Result<String> {
    let (began, object) = (Instant::now(), format!("controlplanes.seedbed.dev/{name}"));
    block_until(&format!("{name} to be {cells:?}"), LIMIT, || {
        let row = stage.kubectl(&["-n", NAMESPACE, "get", "--no-headers", "-owide", &object])?;
        let shown = Vec::from_iter(row.split_whitespace());
        ensure!(cells.iter().all(|cell| shown.contains(cell)), "{row}");
        Ok(())
    })?;
    tell(
        "findings",
        &format!("{cells:?} after {:.0?}", began.elapsed()),
    );
    stage.kubectl(&["-n", NAMESPACE, "describe", &object])
}

fn says(text: &str, phrase: &str) -> Result<()> {
    ensure!(text.contains(phrase), "no {phrase:?} in:\n{text}");
    Ok(())
}

pub fn with_kubectl(cluster: &Cluster) -> Result<()> {
    cluster.stage.with_operator(|stage| {
        let is_healthy = || shows(stage, NAME, &["True", "Healthy"]).map(drop);
        let machines = cluster.serving()?;
        is_healthy()?;

        stage.load_balancer.process().signal(Signal::STOP)?;
        let described = shows(stage, NAME, &["False", "Critical", "EndpointDown"]);
        stage.load_balancer.process().signal(Signal::CONT)?;
        says(&described?, "repair what serves the endpoint")?;
        is_healthy()?;

        let stopped = &machines[1];
        stopped.exec(&["systemctl", "stop", "kubelet"])?;
        let described = shows(
            stage,
            NAME,
            &["False", "Warning", "KubeletDown", stopped.name()],
        )?;
        says(
            &described,
            &format!("ssh {} sudo systemctl restart kubelet", stopped.address()),
        )?;
        stopped.exec(&["systemctl", "restart", "kubelet"])?;
        is_healthy()?;

        for cut_off in &machines[1..] {
            firewall::filter(cut_off.namespace(), [format!("in ip saddr {SEED} drop")])?;
        }
        let refused = is_not_restored(stage);
        for cut_off in &machines[1..] {
            firewall::heal(cut_off.namespace())?;
        }
        refused?;
        is_healthy()?;

        stage.apply_with("new", &unbooted_machines())?;
        says(
            &shows(stage, "new", &["False", "Warning", "AwaitingMachines"])?,
            "must be set up",
        )
    })
}

fn is_not_restored(stage: &MachineStage) -> Result<()> {
    says(
        &shows(stage, NAME, &["Warning", "UnreachableFromSeed"])?,
        "so etcd has its quorum",
    )?;
    stage.add(&edits::restore("split", NAME, &json!({"survivors": {}})))?;
    let object = "etcdrestores.seedbed.dev/split";
    block_until("the refusal of the restore", LIMIT, || {
        says(
            &stage.kubectl(&["-n", NAMESPACE, "describe", object])?,
            "would split the cluster",
        )
    })?;
    stage
        .kubectl(&["-n", NAMESPACE, "delete", object])
        .map(drop)
}

fn unbooted_machines() -> Edit {
    let machines = (4..=6)
        .map(machine)
        .map(|(name, address)| json!({"name": format!("new-{name}"), "address": address}));
    Edit::of(Base::Demo).spec(json!({"machines": Value::from_iter(machines)}))
}

validate![unbooted_machines()];
