//! Kills the operator again and again during the bring-up. The result is the same: etcd is founded once, each key is made once,
//! and nothing is written twice.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Secret;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use seedbed::crd::EtcdCluster;
use serde_json::Value;
use testbed::machine::Machine;
use testbed::release::Replica;
use testbed::stage::{NAMESPACE, condition_of};
use testbed::wait::block_until;

use crate::cluster::{Cluster, soon};
use crate::stage::{self, MachineStage, SEED_LIMIT, soak, tell};
use crate::watch::Watch;
use crate::{converged, etcd, kills, pods};

/// Number of kills before the machines are switched on, and afterwards. One more, right after the machine configs are
/// published, makes ten.
const KILLS: [u32; 2] = [4, 5];
/// Longest life of an operator in these two phases. Publishing takes less than a second, and what follows the boot some
/// seconds.
const LIVES: [Duration; 2] = [Duration::from_millis(800), Duration::from_secs(10)];

#[test]
fn the_result_is_the_same_however_often_the_operator_is_killed() {
    stage::run(|stage| {
        kills::seeded("killed", |first| {
            let rounds = if soak() { 5 } else { 1 };
            (first..first + rounds).try_for_each(|seed| {
                stage.clear()?;
                killed_ten_times(stage, seed)
                    .with_context(|| format!("in the round of seed {seed}"))
            })
        })
    });
}

fn killed_ten_times(stage: &MachineStage, seed: u64) -> Result<()> {
    let name = format!("killed-{seed}");
    let mut random = StdRng::seed_from_u64(seed);
    let secrets = Watch::begin::<Secret>(stage)?;
    let etcds = Watch::begin::<EtcdCluster>(stage)?;
    let cluster = stage.apply(&name)?;
    let mut live_and_die = |phase: usize, meanwhile: &dyn Fn() -> Result<()>| -> Result<()> {
        let life = LIVES[phase].mul_f64(random.random());
        kills::live_and_die(stage, || {
            meanwhile()?;
            std::thread::sleep(life);
            Ok(())
        })?;
        let found = progress(&cluster)?;
        tell(&name, &format!("killed after {life:?}: {found}"));
        Ok(())
    };
    for _ in 0..KILLS[0] {
        live_and_die(0, &|| Ok(()))?;
    }
    kills::live_and_die(stage, || cluster.published().map(drop))?;

    let machines = cluster.machines()?;
    for machine in &machines {
        machine.boot()?;
    }
    for kill in 0..KILLS[1] {
        if kill == KILLS[1] / 2 {
            live_and_die(1, &|| restart_api_server(stage))?;
        } else {
            live_and_die(1, &|| Ok(()))?;
        }
    }
    let operator = stage.operator("seedbed-0")?;
    cluster.wait_ready()?;
    soon(|| etcd::check_three_voters(&cluster, &machines).map(drop))?;
    pods::wait_addons(&cluster)?;
    converged::settle(&cluster, &operator)?;
    check_founded_once(&etcds, &name)?;
    check_made_once(&secrets, &cluster)?;
    check_written_once(&secrets, &cluster, &machines)?;
    check_take_over(&cluster, &machines, operator)
}

/// How far the bring-up was when the operator was killed.
fn progress(cluster: &Cluster<'_>) -> Result<String> {
    let label = format!("--selector=seedbed.dev/control-plane={}", cluster.name);
    let get = [
        "-n",
        NAMESPACE,
        "get",
        "secrets,configmaps,etcdclusters",
        &label,
        "-o",
        "name",
    ];
    let objects = cluster.stage.kubectl(&get)?.lines().count();
    let object = cluster.stage.get("controlplane", &cluster.name)?;
    let ready = condition_of(&object, "Ready").unwrap_or("unset");
    let etcd = object["status"]["etcdMembers"].as_str().unwrap_or("none");
    Ok(format!(
        "{objects} objects, etcd members: {etcd}, Ready: {ready}"
    ))
}

/// Kills the seed's API server while the operator runs, and starts it again.
fn restart_api_server(stage: &MachineStage) -> Result<()> {
    stage.seed.kill_api_server()?;
    let runtime = tokio::runtime::Runtime::new()?;
    runtime.block_on(stage.seed.start_api_server())
}

/// Checks that the EtcdCluster had the same founding, cluster ID and UID in all its versions.
fn check_founded_once(etcds: &Watch, name: &str) -> Result<()> {
    let versions = etcds.versions_of(name);
    let seen = |pointer: &str| -> BTreeSet<String> {
        let values = versions
            .iter()
            .filter_map(|version| version.pointer(pointer));
        values.map(Value::to_string).collect()
    };
    for pointer in [
        "/status/ledger/founding",
        "/status/clusterID",
        "/metadata/uid",
    ] {
        let values = seen(pointer);
        ensure!(values.len() == 1, "{pointer} had the values {values:#?}");
    }
    let first = versions
        .iter()
        .position(|version| !version["status"]["clusterID"].is_null());
    let lost = versions[first.context("no cluster ID")?..]
        .iter()
        .find(|version| version["status"]["clusterID"].is_null());
    ensure!(lost.is_none(), "the cluster ID was forgotten: {lost:#?}");
    Ok(())
}

/// Checks that no stored key or certificate was ever replaced.
fn check_made_once(secrets: &Watch, cluster: &Cluster<'_>) -> Result<()> {
    let name = &cluster.name;
    let mut kept: Vec<String> = ["ca", "etcd", "proxy", "sa", "kubeconfig"]
        .map(|secret| format!("{name}-{secret}"))
        .into();
    kept.extend(["cp-1", "cp-2", "cp-3"].map(|machine| format!("{name}-{machine}-certs")));
    for secret in kept {
        let versions = secrets.versions_of(&secret);
        let data: BTreeSet<String> = versions.iter().map(|v| v["data"].to_string()).collect();
        ensure!(
            data.len() == 1,
            "{secret} had {} different contents",
            data.len()
        );
    }
    Ok(())
}

/// Checks that each object was created once, and that every write to a Secret changed its content. The audit log may lack a
/// write from the moment when the operator or the API server died.
fn check_written_once(
    secrets: &Watch,
    cluster: &Cluster<'_>,
    machines: &[Arc<Machine>],
) -> Result<()> {
    let writes = cluster.seed_writes()?;
    let of_this = writes.iter().filter(|write| {
        write.name.starts_with(&cluster.name) && write.resource != "events" && write.code < 300
    });
    let mut creations = BTreeMap::<(String, String), u32>::new();
    let mut patches = BTreeMap::<String, usize>::new();
    for write in of_this {
        if write.code == 201 {
            let object = (write.resource.clone(), write.name.clone());
            *creations.entry(object).or_default() += 1;
        }
        // The copy of the keys is sealed by a write that changes no data.
        if write.resource == "secrets" && !write.name.contains("-kept-") {
            *patches.entry(write.name.clone()).or_default() += 1;
        }
    }
    // Eleven Secrets, their copy, the spec, the EtcdCluster and its ledger.
    ensure!(creations.len() <= 15, "{creations:#?}");
    ensure!(
        creations.values().all(|count| *count == 1),
        "{creations:#?}"
    );
    for (secret, writes) in patches {
        let contents: BTreeSet<String> = secrets
            .versions_of(&secret)
            .iter()
            .map(|version| version["data"].to_string())
            .collect();
        ensure!(
            contents.len() >= writes,
            "{secret}: {writes} writes made {} contents",
            contents.len()
        );
    }
    check_workload_written_once(cluster, machines)
}

/// Checks that the operator wrote each object in the workload cluster once, and Nodes, which kubelets create, at most twice.
fn check_workload_written_once(cluster: &Cluster<'_>, machines: &[Arc<Machine>]) -> Result<()> {
    let requests = cluster.workload_requests(machines)?;
    let mut writes = BTreeMap::<(String, String, String), Vec<u16>>::new();
    for request in requests.iter().filter(|r| r.changes() && r.code < 300) {
        let object = (
            request.resource.clone(),
            request.namespace.clone(),
            request.name.clone(),
        );
        writes.entry(object).or_default().push(request.code);
    }
    ensure!(writes.len() > 15, "{writes:#?}");
    for ((resource, namespace, name), codes) in &writes {
        let most = if resource == "nodes" { 2 } else { 1 };
        ensure!(
            codes.len() <= most,
            "{resource} {namespace}/{name}: {codes:?}"
        );
    }
    Ok(())
}

/// Checks that a second replica waits while the first one leads, and takes over when that one dies. It reconciles everything,
/// and has nothing to write.
fn check_take_over(cluster: &Cluster<'_>, machines: &[Arc<Machine>], first: Replica) -> Result<()> {
    let second = cluster.stage.operator("seedbed-1")?;
    block_until("the second replica to be ready", SEED_LIMIT, || {
        second.get("/readyz").map(drop)
    })?;
    ensure!(
        first.leads()? && !second.leads()?,
        "two leaders, or the wrong one"
    );
    let seed = cluster.seed_writes()?.len();
    let changes = || -> Result<usize> {
        let requests = cluster.workload_requests(machines)?;
        Ok(requests.iter().filter(|request| request.changes()).count())
    };
    let workload = changes()?;
    first.process().kill()?;
    block_until("the second replica to take over", SEED_LIMIT, || {
        ensure!(second.leads()?, "the second replica does not take over");
        for kind in ["ControlPlane", "EtcdCluster"] {
            ensure!(second.reconciles(kind)? > 0.0, "{kind} is not reconciled");
        }
        Ok(())
    })?;
    converged::settle(cluster, &second)?;
    let writes = cluster.seed_writes()?;
    ensure!(
        writes.len() == seed,
        "the second replica wrote {:#?}",
        &writes[seed..]
    );
    ensure!(
        changes()? == workload,
        "the second replica wrote in the workload cluster"
    );
    // Two keys are for its client certificates for etcd and the workload cluster, which it keeps in memory.
    let keys = second.metric("seedbed_keys_generated_total")?;
    ensure!(keys <= 2.0, "the second replica made {keys} keys");
    tell(
        &cluster.name,
        "the second replica has taken over and written nothing",
    );
    second.process().stop()
}
