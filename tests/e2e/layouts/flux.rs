//! What Flux makes of approvals, failed rollouts and pruning, with machines that boot from user data. The suite `gitops` runs
//! the clusters of `examples/gitops`, and this only its Kustomization and its protection.

use std::fs;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use testbed::flux::{self, Flux};
use testbed::stage::{NAMESPACE, condition_of};
use testbed::wait::{Hopeless, block_until};
use testbed::{agent, checkout};

use crate::cluster::Cluster;
use crate::edits;
use crate::manifest::{Base, Edit, Manifest};
use crate::stage::{self, MACHINES_LIMIT, MachineStage, SEED_LIMIT, tell};

const NAME: &str = "production";
const FILES: [&str; 2] = [
    "clusters/production/control-plane.yaml",
    "clusters/production/workers.yaml",
];

/// Flux makes a cluster, follows its rollouts, and prunes nothing.
pub fn gitops(stage: &MachineStage) -> Result<()> {
    let (seed, example) = (stage.access(), checkout().join("examples/gitops"));
    let flux = Flux::start(
        &stage.state,
        &seed.admin_kubeconfig(),
        seed.netns(),
        &example,
    )?;
    fs::remove_file(flux.file("clusters/production/kustomization.yaml"))?;
    for (file, base) in FILES
        .into_iter()
        .zip(["base/control-plane.yaml", "base/workers.yaml"])
    {
        fs::copy(flux.file(base), flux.file(file))?;
    }
    from_git(stage, &flux).with_context(|| format!("{:#?}", kustomization(stage)))
}

fn from_git(stage: &MachineStage, flux: &Flux) -> Result<()> {
    edit(flux, FILES[0], &server_of_the_stage()?)?;
    edit(flux, FILES[1], &empty_pool())?;
    let first = flux.commit()?;
    sync(stage, flux)?;
    let cluster = Cluster::new(stage, NAME);
    let machines = block_until("Flux to apply the cluster", SEED_LIMIT, || {
        cluster.machines()
    })?;
    ensure!(
        !has_applied(&kustomization(stage)?, &first),
        "Flux has not waited for the machines"
    );
    machines[0].boot()?;
    cluster.wait_ready()?;
    agent::bring_image(&stage.state, &machines[0])?;
    stage.wait_for_condition(NAME, "AgentsConnected", MACHINES_LIMIT)?;
    wait_applied(stage, &first, || Ok(()))?;
    tell(NAME, "a commit has made the cluster");

    let approved = change_and_approve(&cluster, flux, "audit-log-maxage", "30")?;
    let pod = "/api/v1/namespaces/kube-system/pods/kube-apiserver-cp-1";
    wait_applied(stage, &approved, || {
        ensure!(
            cluster.status()?["rollout"]["phase"] == "Idle",
            "Flux has not waited for the rollout"
        );
        Ok(())
    })?;
    block_until("the argument", MACHINES_LIMIT, || {
        cluster
            .get(pod)?
            .to_string()
            .find("--audit-log-maxage=30")
            .context("not yet")
    })?;
    tell(NAME, "Flux has waited through an approved rollout");

    change_and_approve(&cluster, flux, "max-requests-inflight", "-1")?;
    block_until("Flux to report the failure", MACHINES_LIMIT, || {
        let found = kustomization(stage)?;
        ensure!(
            condition_of(&found, "Ready") == Some("False")
                && cluster.status()?["rollout"]["phase"] == "Failed"
        );
        ensure!(
            found["status"]
                .to_string()
                .contains("ControlPlane/clusters/production status: 'Failed'"),
            "{found}"
        );
        Ok(())
    })?;
    edit(flux, FILES[0], &only_argument("audit-log-maxage", "30"))?;
    wait_applied(stage, &flux.commit()?, || Ok(()))?;
    tell(NAME, "Flux has reported a failed rollout, and its revert");
    prunes_nothing(stage, flux)
}

/// Only Seedbed's annotation is left to protect the objects.
fn prunes_nothing(stage: &MachineStage, flux: &Flux) -> Result<()> {
    let objects = [
        "-n",
        NAMESPACE,
        "get",
        "controlplanes,nodepools",
        "-o",
        "jsonpath={.items[*].metadata['uid','deletionTimestamp']}",
    ];
    let before = stage.kubectl(&objects)?;
    for (file, kind) in FILES.into_iter().zip(["ControlPlane", "NodePool"]) {
        edit(
            flux,
            file,
            &annotated(kind, "kustomize.toolkit.fluxcd.io/prune", &Value::Null),
        )?;
    }
    wait_applied(stage, &flux.commit()?, || Ok(()))?;
    for file in FILES {
        fs::write(flux.file(file), "")?;
    }
    flux.commit()?;
    block_until("Flux to be refused", SEED_LIMIT, || {
        let status = kustomization(stage)?["status"].to_string();
        ensure!(
            status.matches("seedbed.dev/protected").count() >= 2,
            "{status}"
        );
        Ok(())
    })?;
    ensure!(
        stage.kubectl(&objects)? == before && before.split(' ').count() == 2,
        "{before}"
    );
    Ok(())
}

/// Commits an argument for the API server, and then the approval of its plan. Returns the revision of that.
fn change_and_approve(
    cluster: &Cluster<'_>,
    flux: &Flux,
    name: &str,
    value: &str,
) -> Result<String> {
    edit(flux, FILES[0], &only_argument(name, value))?;
    flux.commit()?;
    let hash = block_until("a plan", SEED_LIMIT, || {
        let rollout = cluster.status()?["rollout"].take();
        ensure!(rollout["phase"] == "AwaitingApproval", "{rollout}");
        Ok(rollout["plan"]["hash"].clone())
    })?;
    edit(
        flux,
        FILES[0],
        &annotated("ControlPlane", "seedbed.dev/approve", &hash),
    )?;
    flux.commit()
}

fn edit(flux: &Flux, file: &str, edit: &Edit) -> Result<()> {
    let file = flux.file(file);
    Manifest::read(&file)?.edited(edit)?.write(&file)
}

/// Applies the example's source, and its Kustomization of this cluster.
fn sync(stage: &MachineStage, flux: &Flux) -> Result<()> {
    let mut objects: Vec<Value> =
        serde_saphyr::from_multiple(&fs::read_to_string(flux.file("flux/sync.yaml"))?)?;
    json_patch::merge(
        &mut objects[0],
        &json!({"spec": {"url": flux::URL, "interval": "2s"}}),
    );
    json_patch::merge(&mut objects[3], &json!({"spec": {"dependsOn": null}}));
    let namespace =
        json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "flux-system"}});
    [&namespace, &objects[0], &objects[3]]
        .into_iter()
        .try_for_each(|object| stage.apply_object(object))
}

fn kustomization(stage: &MachineStage) -> Result<Value> {
    stage.access().get(
        "/apis/kustomize.toolkit.fluxcd.io/v1/namespaces/flux-system/kustomizations/production",
    )
}

fn has_applied(kustomization: &Value, revision: &str) -> bool {
    kustomization["status"]["lastAppliedRevision"] == revision
        && condition_of(kustomization, "Ready") == Some("True")
}

/// Waits until Flux calls a revision ready. By then, `check` has to hold.
fn wait_applied(
    stage: &MachineStage,
    revision: &str,
    check: impl Fn() -> Result<()>,
) -> Result<()> {
    block_until("Flux to be ready", MACHINES_LIMIT, || {
        let found = kustomization(stage)?;
        ensure!(
            has_applied(&found, revision),
            "{}",
            found["status"]["conditions"]
        );
        check().map_err(|error| Hopeless(format!("{error:#}")).into())
    })
}

/// The example's base, with a machine of the stage.
fn server_of_the_stage() -> Result<Edit> {
    Ok(Edit::of(Base::Shared)
        .metadata_of(
            "ControlPlane",
            json!({"name": NAME, "namespace": NAMESPACE}),
        )
        .spec(stage::manifest(NAME)?["spec"].take())
        .and(edits::first_machines(1))
        .and(edits::agents())
        .spec(json!({"preset": null, "rollout": {"strategy": "InPlace", "approval": "Manual"}})))
}

fn empty_pool() -> Edit {
    Edit::of(Base::Shared)
        .metadata_of("NodePool", json!({"namespace": NAMESPACE}))
        .spec_of("NodePool", json!({"controlPlaneRef": {"name": NAME}, "machines": [{"name": "w-1"}], "replicas": 0}))
}

fn only_argument(name: &str, value: &str) -> Edit {
    Edit::of(Base::Demo).spec(json!({"apiServer": {"extraArgs": [{"name": name, "value": value}]}}))
}

fn annotated(kind: &'static str, name: &str, value: &Value) -> Edit {
    Edit::of(Base::Staging).metadata_of(kind, json!({"annotations": {name: value}}))
}

validate![
    server_of_the_stage()?.and(empty_pool()),
    only_argument("max-requests-inflight", "-1"),
    annotated(
        "NodePool",
        "kustomize.toolkit.fluxcd.io/prune",
        &Value::Null
    ),
];
