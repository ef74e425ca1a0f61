//! `staging` and `production` get the same commits, and Argo CD gets a credential for `production`.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use testbed::stage::NAMESPACE;
use testbed::wait::block_until;

use crate::cluster::Cluster;
use crate::edits;
use crate::manifest::{Base, Edit, items};
use crate::manual;
use crate::membership::entry;
use crate::renewal::bring_up;
use crate::reprovision::{wait_failed, wait_idle};
use crate::stage::{MACHINES_LIMIT, MachineStage, SEED_LIMIT, tell};

const SOAK: Duration = Duration::from_mins(1);

/// Returns the follower.
pub fn found(stage: &MachineStage) -> Result<Cluster<'_>> {
    bring_up(stage, "staging", one_server(1))?;
    let (follower, _) = bring_up(stage, "production", following())?;
    Ok(follower)
}

/// The follower gets it first.
fn commit(follower: &Cluster, edit: &Edit) -> Result<()> {
    ["production", "staging"]
        .iter()
        .try_for_each(|name| follower.stage.patch("controlplane", name, edit))
}

/// Approves what a cluster asks for, such as the restart of its only server.
fn approve(cluster: &Cluster) -> Result<()> {
    let hash = block_until("a question", MACHINES_LIMIT, || {
        let rollout = cluster.status()?["rollout"].take();
        ensure!(rollout["phase"] == "AwaitingApproval", "{rollout}");
        Ok(rollout["plan"]["hash"]
            .as_str()
            .context("no plan")?
            .to_owned())
    })?;
    annotate(cluster, &hash)
}

fn annotate(cluster: &Cluster, hash: &str) -> Result<()> {
    let approval = format!("seedbed.dev/approve={hash}");
    cluster
        .stage
        .kubectl(&[
            "-n",
            NAMESPACE,
            "annotate",
            "--overwrite",
            "controlplanes.seedbed.dev",
            &cluster.name,
            &approval,
        ])
        .map(drop)
}

/// The manifests of the follower's server.
fn manifests(follower: &Cluster) -> Result<String> {
    follower
        .stage
        .named("cp-2")?
        .shell_output("cat /etc/kubernetes/manifests/*")
}

pub fn wrong_changes(follower: &Cluster) -> Result<()> {
    let (leader, before) = (
        Cluster::new(follower.stage, "staging"),
        manifests(follower)?,
    );
    let stays_out = || {
        std::thread::sleep(SOAK + SOAK / 4);
        let status = follower.status()?;
        tell("waves", &status["wave"]["waiting"].to_string());
        ensure!(
            status["wave"]["waiting"]["message"].is_string()
                && status["wave"]["waiting"]["until"].is_null()
        );
        ensure!(
            status["rollout"]["phase"] != "AwaitingApproval" && manifests(follower)? == before,
            "{status:#}"
        );
        Ok(())
    };
    commit(follower, &edits::fatal_argument())?;
    approve(&leader)?;
    wait_failed(&leader, MACHINES_LIMIT)?;
    stays_out()?;

    commit(follower, &missing_agent_image())?;
    stays_out()?;
    let trials = follower.kubectl(&["get", "pods", "-n", "kube-system", "-o", "name"])?;
    ensure!(!trials.contains("agent-trial"), "{trials}");
    commit(follower, &edits::agents())?;
    wait_idle(&leader, MACHINES_LIMIT).and_then(|()| wait_idle(follower, MACHINES_LIMIT))?;
    // Its agent would do this after ten minutes, and until then the leader has a finding.
    let server = follower.stage.named("cp-1")?;
    server
        .shell_output("rm -f /etc/kubernetes/manifests/seedbed-agent-trial.yaml")
        .map(drop)
}

pub fn sound_change(follower: &Cluster) -> Result<()> {
    let leader = Cluster::new(follower.stage, "staging");
    commit(follower, &verbose_scheduler())?;
    approve(&leader)?;
    wait_idle(&leader, MACHINES_LIMIT)?;
    let began = Instant::now();
    approve(follower)?;
    ensure!(
        began.elapsed() > SOAK * 3 / 4,
        "it asked after {:?}",
        began.elapsed()
    );
    wait_idle(follower, MACHINES_LIMIT)?;
    ensure!(manifests(follower)?.contains("--v=3"));
    Ok(())
}

/// With the manual's objects, and so with no other right than theirs.
pub fn argo_cd(cluster: &Cluster) -> Result<()> {
    let stage = cluster.stage;
    let block = manual::ARGO_CD_CREDENTIAL.block()?;
    stage.kubectl(&["create", "namespace", "argocd"])?;
    for object in serde_saphyr::from_multiple::<Value>(
        &block.replace("clusters/prod", "clusters/production"),
    )? {
        if object["kind"] == "ControlPlane" {
            cluster.edit(&Edit::from_the_manual(&object))?;
        } else {
            stage.apply_object(&object)?;
        }
    }
    let old = block_until("the credential", SEED_LIMIT, || kubeconfig(stage))?;
    connects(stage, &old)?;

    cluster.edit(&new_cluster_ca())?;
    block_until("the end of the old credential", MACHINES_LIMIT, || {
        let status = cluster.status()?;
        let (rollout, rotation) = (&status["rollout"], &status["certificates"]["rotation"]);
        let asked = rollout["plan"]["hash"]
            .as_str()
            .filter(|_| rollout["phase"] == "AwaitingApproval");
        if let Some(hash) = asked.or(rotation["hash"].as_str()) {
            annotate(cluster, hash)?;
        }
        ensure!(rotation.is_null(), "{rotation}");
        connects(stage, &kubeconfig(stage)?)?;
        ensure!(connects(stage, &old).is_err(), "it still works");
        Ok(())
    })
}

/// The content of Argo CD's Secret, as a kubeconfig.
fn kubeconfig(stage: &MachineStage) -> Result<Value> {
    let secret: Value = stage
        .kubectl(&["-n", "argocd", "get", "secret", "prod", "-o", "json"])?
        .parse()?;
    let text = |key: &str| {
        anyhow::Ok(String::from_utf8(
            STANDARD.decode(secret["data"][key].as_str().context("it is empty")?)?,
        )?)
    };
    let tls = text("config")?.parse::<Value>()?["tlsClientConfig"].take();
    Ok(json!({
        "current-context": "a", "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}],
        "clusters": [{"name": "a", "cluster": {"server": text("server")?, "certificate-authority-data": tls["caData"]}}],
        "users": [{"name": "a", "user": {"client-certificate-data": tls["certData"], "client-key-data": tls["keyData"]}}],
    }))
}

fn connects(stage: &MachineStage, kubeconfig: &Value) -> Result<()> {
    let file = stage.state.join("argo-cd.kubeconfig");
    std::fs::write(&file, kubeconfig.to_string())?;
    stage.seed.get_from(&file, "/api/v1/nodes").map(drop)
}

fn one_server(number: u8) -> Edit {
    edits::in_place().spec(json!({"replicas": 1, "endpoint": null, "machines": [entry(number)], "podCheck": {"disabled": true}}))
}

fn following() -> Edit {
    one_server(2).spec(json!({"rollout": {"follows": {"name": "staging", "soak": "1m"}}}))
}

/// It takes the fatal argument back.
fn missing_agent_image() -> Edit {
    Edit::of(Base::Demo)
        .after(edits::agents().and(edits::fatal_argument()))
        .modify_spec(|spec| drop(items(&mut spec["apiServer"]["extraArgs"]).pop()))
        .spec(json!({"agent": {"image": "seedbed.invalid/missing:1"}}))
}

fn verbose_scheduler() -> Edit {
    Edit::of(Base::Demo).argument("scheduler", "v", "3")
}

fn new_cluster_ca() -> Edit {
    let rotation =
        json!({"after": format!("{:.0}", jiff::Timestamp::now()), "keys": ["ClusterCA"]});
    Edit::of(Base::Demo)
        .after(one_server(1))
        .spec(json!({"certificates": {"rotation": rotation}}))
}

validate![
    one_server(1),
    following(),
    missing_agent_image(),
    verbose_scheduler(),
    new_cluster_ca()
];
