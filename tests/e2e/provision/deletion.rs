//! Deleting a ControlPlane removes what it owns in the seed, and nothing else. Applying it again takes the cluster back.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use testbed::machine::Machine;
use testbed::stage::{NAMESPACE, condition_of};
use testbed::wait::block_until;

use crate::audit::Request;
use crate::cluster::Cluster;
use crate::stage::{MachineStage, SEED_LIMIT, tell};

/// Names of all objects in the namespace of a kind that Seedbed uses.
pub fn objects(stage: &MachineStage) -> Result<Vec<String>> {
    let kinds = "controlplanes,etcdclusters,nodepools,secrets,configmaps,leases,services,\
                 serviceaccounts,roles,rolebindings";
    let get = ["-n", NAMESPACE, "get", kinds, "-o", "name"];
    let mut names: Vec<String> = stage.kubectl(&get)?.lines().map(str::to_owned).collect();
    names.sort();
    Ok(names)
}

/// Container ID and restart count of each static pod.
fn static_pods(cluster: &Cluster<'_>, machines: &[Arc<Machine>]) -> Result<Vec<String>> {
    let get = ["-n", "kube-system", "pods", "-l", "tier=control-plane"];
    // A kubelet that could not create a mirror pod while its API server started tries again after about a minute.
    let pods = block_until("all mirror pods", SEED_LIMIT, || {
        let pods = cluster.list_at(&machines[0], &get)?;
        let is_ready = |pod: &&Value| condition_of(pod, "Ready") == Some("True");
        let ready = pods.iter().filter(is_ready).count();
        let count = pods.len();
        ensure!(count == 12 && ready == 12, "{ready} of {count} are ready");
        Ok(pods)
    })?;
    let mut running: Vec<String> = pods
        .iter()
        .map(|pod| {
            let container = &pod["status"]["containerStatuses"][0];
            let (id, count) = (&container["containerID"], &container["restartCount"]);
            format!("{} {id} {count}", pod["metadata"]["name"])
        })
        .collect();
    running.sort();
    Ok(running)
}

/// The data of the Secrets with keys and user data, by name.
pub fn keys(cluster: &Cluster<'_>) -> Result<BTreeMap<String, Value>> {
    let selector = format!(
        "--selector=seedbed.dev/control-plane={},seedbed.dev/content in (ca,certificates,kubeconfig,machine-config)",
        cluster.name
    );
    let get = ["-n", NAMESPACE, "get", "secrets", &selector, "-o", "json"];
    let list: Value = serde_json::from_str(&cluster.stage.kubectl(&get)?)?;
    let secrets = list["items"].as_array().context("no list")?.iter();
    let entry = |secret: &Value| {
        (
            secret["metadata"]["name"].to_string(),
            secret["data"].clone(),
        )
    };
    Ok(secrets.map(entry).collect())
}

/// Deletes a ControlPlane, runs `meanwhile`, and applies its manifest again. Checks that it is Ready with the same keys
/// and members.
pub fn take_back(cluster: &Cluster<'_>, meanwhile: impl FnOnce() -> Result<()>) -> Result<()> {
    let (stage, name) = (cluster.stage, &cluster.name);
    let (before, members) = (keys(cluster)?, cluster.member_ids()?);
    ensure!(before.len() >= 7, "{:?}", before.keys());
    let object = stage.get("controlplane", name)?;
    stage.kubectl(&["-n", NAMESPACE, "delete", "controlplane", name])?;
    meanwhile()?;
    stage.apply_object(&json!({
        "apiVersion": object["apiVersion"],
        "kind": object["kind"],
        "metadata": {"name": name, "namespace": NAMESPACE},
        "spec": object["spec"],
    }))?;
    let took = cluster.wait_ready()?.as_secs_f64();
    ensure!(keys(cluster)? == before, "Secrets have changed");
    ensure!(cluster.member_ids()? == members, "members have changed");
    let status = cluster.status()?;
    ensure!(
        status["version"] == object["status"]["version"],
        "{status:#}"
    );
    let said = stage.seedbed(&["status", name, "-n", NAMESPACE])?;
    ensure!(said.contains("Taken back from Secret"), "{said}");
    tell(
        name,
        &format!("deleted, and Ready {took:.1} s after it was applied again"),
    );
    Ok(())
}

/// Deletes a ControlPlane. Checks that only the copy of its keys stays, that its machines keep running, and that it is taken back. `before` has the
/// objects in the namespace from before it was applied.
pub fn check(cluster: &Cluster<'_>, machines: &[Arc<Machine>], before: &[String]) -> Result<()> {
    let owned: Vec<String> = objects(cluster.stage)?
        .into_iter()
        .filter(|name| !before.contains(name))
        .collect();
    // Five shared Secrets, two per machine, their copy, the spec, the EtcdCluster, its ledger, and the ControlPlane.
    ensure!(owned.len() == 16, "{owned:#?}");
    let running = static_pods(cluster, machines)?;
    // Copy it before the Secret is deleted.
    cluster.kubeconfig()?;
    let workload = cluster.workload_requests(machines)?;
    let count = |requests: &[Request]| requests.iter().filter(|r| r.changes()).count();

    let status = cluster.status()?;
    let copy = status["kept"]["secretName"].as_str().context("no copy")?;
    let mut stays = [before, &[format!("secret/{copy}")]].concat();
    stays.sort();

    take_back(cluster, || {
        block_until("only the copy to be left", SEED_LIMIT, || {
            let left = objects(cluster.stage)?;
            ensure!(left == stays, "left behind: {left:#?}, before: {before:#?}");
            Ok(())
        })?;
        // The Secret is gone, but an administrator's copy keeps working.
        for machine in machines {
            ensure!(machine.is_on(), "{} was switched off", machine.name());
            let answer = cluster.kubectl_at(machine, &["get", "--raw=/readyz"]);
            answer.with_context(|| format!("{} no longer serves", machine.name()))?;
        }
        let after = cluster.workload_requests(machines)?;
        ensure!(
            count(&after) == count(&workload),
            "written in the workload cluster after the deletion"
        );
        Ok(())
    })?;
    let still = static_pods(cluster, machines)?;
    ensure!(still == running, "{still:#?}\nwere\n{running:#?}");
    let status = cluster.status()?;
    ensure!(
        condition_of(&json!({"status": status}), "UpToDate") == Some("True"),
        "{status:#}"
    );
    Ok(())
}
