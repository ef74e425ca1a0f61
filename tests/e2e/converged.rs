//! Checks that the operator leaves a converged control plane alone.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use seedbed::crd::ControlPlane;
use serde_json::Value;
use testbed::machine::Machine;
use testbed::release::Replica;
use testbed::stage::NAMESPACE;
use testbed::wait::block_until;

use crate::audit::Request;
use crate::cluster::Cluster;
use crate::stage::{MACHINES_LIMIT, SEED_LIMIT, tell};
use crate::user_data;
use crate::watch::Watch;

/// Reconciles of the ControlPlane without a write.
const RECONCILES: u32 = 20;
/// How many of these are by an operator that has just started.
const RESTARTS: u32 = 4;

/// Waits until the bring-up causes no more writes: etcd is healthy, and the operator has reconciled the ControlPlane twice
/// since.
pub fn settle(cluster: &Cluster<'_>, operator: &Replica) -> Result<()> {
    cluster.wait_etcd_healthy()?;
    reconcile(cluster, operator)?;
    reconcile(cluster, operator)
}

/// Checks that 20 more reconciles of the ControlPlane, and those of its EtcdCluster meanwhile, write nothing in the seed and
/// the workload cluster. Returns the replica that runs afterwards.
pub fn check_no_writes(
    cluster: &Cluster<'_>,
    machines: &[Arc<Machine>],
    mut operator: Replica,
) -> Result<Replica> {
    let watch = Watch::begin::<ControlPlane>(cluster.stage)?;
    let seed = cluster.seed_writes()?.len();
    let began = Timestamp::now();
    let workload = cluster.workload_requests(machines)?;
    ensure!(
        workload.iter().any(Request::changes),
        "the audit log of the workload cluster is empty"
    );
    let keys = operator.metric("seedbed_keys_generated_total")?;
    for _ in 0..RECONCILES - RESTARTS {
        reconcile(cluster, &operator)?;
    }
    let generated = operator.metric("seedbed_keys_generated_total")?;
    ensure!(generated == keys, "{generated} keys after {keys}");
    for _ in 0..RESTARTS {
        operator.process().stop()?;
        operator = cluster.stage.operator(operator.process().name())?;
        for kind in ["ControlPlane", "EtcdCluster"] {
            block_until("the first reconciles", SEED_LIMIT, || {
                ensure!(operator.reconciles(kind)? > 0.0, "{kind} is not reconciled");
                Ok(())
            })?;
        }
    }
    let writes = cluster.seed_writes()?;
    let versions = watch.versions_of(&cluster.name);
    let change =
        |pair: &[Value]| json_patch::diff(&pair[0]["status"], &pair[1]["status"]).to_string();
    ensure!(
        writes.len() == seed,
        "written in the seed: {:#?}\nchanges of the status: {:#?}",
        &writes[seed..],
        versions.windows(2).map(change).collect::<Vec<_>>()
    );
    let requests = cluster.workload_requests(machines)?;
    ensure!(
        requests.len() > workload.len(),
        "the workload cluster was not even read"
    );
    let written: Vec<&Request> = requests
        .iter()
        .filter(|request| request.changes() && request.answered > began)
        .collect();
    ensure!(
        written.is_empty(),
        "written in the workload cluster: {written:#?}"
    );
    tell(
        &cluster.name,
        &format!("{RECONCILES} reconciles without a write"),
    );
    Ok(operator)
}

/// Makes the operator reconcile the ControlPlane, by annotating one of its Secrets.
fn reconcile(cluster: &Cluster<'_>, operator: &Replica) -> Result<()> {
    let before = operator.reconciles("ControlPlane")?;
    let secret = format!("{}-ca", cluster.name);
    let mark = format!("example.com/looked-at={before}");
    let annotate = [
        "-n",
        NAMESPACE,
        "annotate",
        "--overwrite",
        "secret",
        &secret,
        &mark,
    ];
    cluster.stage.kubectl(&annotate)?;
    block_until("a reconcile", MACHINES_LIMIT, || {
        let now = operator.reconciles("ControlPlane")?;
        ensure!(now > before, "no reconcile after a change of {secret}");
        Ok(())
    })
}

/// Checks that each machine's Secret now has the initial cluster state `existing`, and is otherwise unchanged.
pub fn check_secrets_say_existing(
    cluster: &Cluster<'_>,
    machines: &[Arc<Machine>],
    before: &[Vec<u8>],
) -> Result<()> {
    let state = |user_data: &[u8]| -> Result<String> {
        let config = user_data::parse(user_data);
        let etcd = config
            .write_files
            .iter()
            .find(|file| file.path == "/etc/kubernetes/manifests/etcd.yaml")
            .context("no etcd manifest")?;
        let text = String::from_utf8(etcd.bytes())?;
        let flag = text
            .lines()
            .find_map(|line| line.trim().strip_prefix("- --initial-cluster-state="));
        Ok(flag.context("no --initial-cluster-state")?.to_owned())
    };
    let files = |user_data: &[u8]| -> BTreeSet<(String, Vec<u8>)> {
        let config = user_data::parse(user_data);
        let files = config.write_files.iter();
        files
            .map(|file| (file.path.clone(), file.bytes()))
            .collect()
    };
    for (machine, before) in machines.iter().zip(before) {
        let now = cluster.stage.user_data(&cluster.name, machine.name())?;
        ensure!(
            state(before)? == "new",
            "{} booted with another state",
            machine.name()
        );
        ensure!(
            state(&now)? == "existing",
            "{} is still a founder",
            machine.name()
        );
        let changed: BTreeSet<String> = files(&now)
            .difference(&files(before))
            .map(|(path, _)| path.clone())
            .collect();
        // The guard now knows that the member has started.
        let expected = [
            "/etc/kubernetes/manifests/etcd.yaml",
            "/etc/seedbed/etcd-guard",
        ];
        let expected = BTreeSet::from(expected.map(str::to_owned));
        ensure!(changed == expected, "also changed: {changed:?}");
    }
    Ok(())
}
