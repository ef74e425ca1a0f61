//! Edits a ControlPlane, and does what its rollout needs of a person: approving, and reimaging machines.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use testbed::machine::Machine;
use testbed::stage::{NAMESPACE, check_up_to_date};
use testbed::wait::block_until;

use crate::cluster::{Cluster, soon};
use crate::manifest::{Base, Edit};
use crate::membership::{annotate, boot_as};
use crate::stage::{MACHINES_LIMIT, MachineStage, machine};

/// A new argument for the API servers.
pub(super) const ARGUMENT: &str = "--audit-log-maxage=30";

/// Boots a machine from the config of its new member.
pub(super) fn boot(cluster: &Cluster<'_>, number: u8, generation: u8) -> Result<Arc<Machine>> {
    let member = format!("{}_{generation}", machine(number).0);
    boot_as(cluster, number, &member)
}

/// Waits until every machine is up to date with the current spec.
pub(super) fn wait_idle(cluster: &Cluster<'_>, limit: Duration) -> Result<()> {
    block_until("every machine to be up to date", limit, || {
        check_up_to_date(&cluster.stage.get("controlplane", &cluster.name)?)
    })
}

/// Waits until the rollout has failed. Returns the machine that got its old files back, and the reason.
pub(super) fn wait_failed(cluster: &Cluster<'_>, limit: Duration) -> Result<(String, String)> {
    let plan = block_until("the rollout to fail", limit, || {
        let mut rollout = cluster.status()?["rollout"].take();
        ensure!(rollout["phase"] == "Failed", "{rollout:#}");
        Ok(rollout["plan"].take())
    })?;
    let said = |field: &str| {
        let text = plan[field].as_str().map(str::to_owned);
        text.with_context(|| format!("no {field}: {plan:#}"))
    };
    Ok((said("takenBack")?, said("failure")?))
}

/// Adds [`ARGUMENT`].
pub(super) fn new_argument() -> Edit {
    Edit::of(Base::Demo).argument("apiServer", "audit-log-maxage", "30")
}

/// Waits until a person has to approve a plan, or approve it again after a failure. Returns its hash.
pub(super) fn hash_to_approve(cluster: &Cluster<'_>) -> Result<String> {
    block_until("a plan to approve", MACHINES_LIMIT, || {
        let rollout = cluster.status()?["rollout"].take();
        let is_asked = rollout["phase"] == "AwaitingApproval" || rollout["phase"] == "Failed";
        ensure!(is_asked, "{rollout:#}");
        let hash = rollout["plan"]["hash"].as_str().map(str::to_owned);
        hash.context("the plan has no hash")
    })
}

/// Approves the plan with this hash, as a person does.
pub(super) fn approve(cluster: &Cluster<'_>, hash: &str) -> Result<()> {
    let approval = format!("seedbed.dev/approve={hash}");
    let object = ["-n", NAMESPACE, "annotate", "controlplane", &cluster.name];
    let annotate = [&object[..], &["--overwrite", &approval]].concat();
    cluster.stage.kubectl(&annotate).map(drop)
}

/// Waits until a machine is released, and gives it back. Returns its number.
pub(super) fn give_back(cluster: &Cluster<'_>) -> Result<u8> {
    let released = wait_released(cluster.stage, "controlplane", &cluster.name)?;
    annotate(cluster, &released, "seedbed.dev/release-requested-")?;
    let number = released.strip_prefix("cp-").context("another name")?;
    Ok(number.parse()?)
}

/// Waits until a machine of a ControlPlane or an EtcdCluster is released, and may be erased. Returns its name.
pub(super) fn wait_released(stage: &MachineStage, kind: &str, owner: &str) -> Result<String> {
    block_until("a machine to be released", MACHINES_LIMIT, || {
        let rollout = stage.get(kind, owner)?["status"]["rollout"].take();
        let name = rollout["machine"].as_str();
        let name = name.with_context(|| format!("no machine is changed: {rollout:#}"))?;
        let config = stage.get("secret", &format!("{owner}-{name}"))?;
        let annotations = &config["metadata"]["annotations"];
        let is_asked = annotations["seedbed.dev/release-requested"].is_string();
        let is_released = annotations["seedbed.dev/released"].is_string();
        ensure!(is_asked && is_released, "{rollout:#}");
        Ok(name.to_owned())
    })
}

/// Checks that three machines serve, and that each of them runs its published config, with [`ARGUMENT`].
pub(super) fn check_machines(cluster: &Cluster<'_>) -> Result<()> {
    let status = cluster.status()?;
    let rows = status["machines"].as_array().context("no machines")?;
    let serving: Vec<&Value> = rows.iter().filter(|row| row["spare"] != true).collect();
    ensure!(serving.len() == 3, "{rows:?}");
    for row in serving {
        let name = row["name"].as_str().context("no name")?;
        let get = |kind: &str, name: &str| -> Result<Value> {
            let get = ["-n", "kube-system", "get", kind, name, "-o", "json"];
            Ok(serde_json::from_str(&cluster.kubectl(&get)?)?)
        };
        soon(|| {
            let node = get("node", name)?;
            let revision = &node["metadata"]["labels"]["seedbed.dev/revision"];
            ensure!(*revision == row["revision"], "{name} runs {revision}");
            let pod = get("pod", &format!("kube-apiserver-{name}"))?;
            let command = &pod["spec"]["containers"][0]["command"];
            let command = command.as_array().context("no command")?;
            ensure!(command.iter().any(|part| part == ARGUMENT), "{command:?}");
            Ok(())
        })?;
    }
    Ok(())
}

validate![new_argument()];
