//! Node pools on real machines: workers boot from their Secrets, join, run pods, and are removed again.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use testbed::machine::Machine;
use testbed::release::Replica;
use testbed::stage::NAMESPACE;
use testbed::wait::block_until;

use super::NAME;
use super::deletion;
use super::scan::Needles;
use crate::cluster::{Cluster, soon};
use crate::manifest::{Base, Edit};
use crate::node_pools::{pool, wait_pool, wait_serving_certificate, worker};
use crate::pods;
use crate::stage::{MACHINES_LIMIT, MachineStage, SEED_LIMIT, soak, tell};
use crate::user_data;

/// Workers that their pool lists. The number in a name also determines the addresses of pods, as in `tests/testbed/assets/demo.yaml`.
const LISTED: [(&str, Ipv4Addr); 3] = [
    ("w-11", Ipv4Addr::new(198, 18, 0, 21)),
    ("w-12", Ipv4Addr::new(198, 18, 0, 22)),
    ("w-13", Ipv4Addr::new(198, 18, 0, 23)),
];
const OPEN: (&str, Ipv4Addr) = ("o-14", Ipv4Addr::new(198, 18, 0, 24));
const LATE: (&str, Ipv4Addr) = ("l-15", Ipv4Addr::new(198, 18, 0, 25));

pub fn node_pools(cluster: &Cluster) -> Result<()> {
    let (stage, machines) = (cluster.stage, cluster.serving()?);
    let mut operator = stage.operator("seedbed-0")?;
    stage.add(&three_pools(NAME)?)?;

    let published = Instant::now();
    let mut workers = Vec::new();
    for (name, address) in LISTED {
        workers.push(worker(stage, NAME, name, name, address)?);
    }
    workers.push(worker(stage, NAME, "open", OPEN.0, OPEN.1)?);
    let replayed = stage.user_data(NAME, LISTED[0].0)?;
    let mut needles = Needles::default();
    needles.gather(cluster)?;
    // This machine has its user data now, but boots much later.
    let late = worker(stage, NAME, LATE.0, LATE.0, LATE.1)?;
    for worker in &workers {
        worker.boot()?;
    }
    for name in ["listed", "open"] {
        wait_pool(stage, name, "NodesReady")?;
    }
    block_until(
        "the open pool's machine to be Ready",
        MACHINES_LIMIT,
        || {
            let open = status(stage, "open")?;
            ensure!(open["readyReplicas"] == 1, "{open:#}");
            Ok(())
        },
    )?;
    let took = published.elapsed().as_secs_f64();
    tell(
        NAME,
        &format!("four workers Ready {took:.1} s after power-on"),
    );
    needles.gather(cluster)?;
    check_workers(cluster, &workers)?;
    tell(
        NAME,
        &stage.kubectl(&["-n", NAMESPACE, "get", "nodepools"])?,
    );
    tell(NAME, &cluster.kubectl(&["get", "nodes"])?);
    pods::check_service_by_name(cluster, &workers)?;
    tell(NAME, "a pod has run on each worker");
    nothing_is_left_of_the_join(stage, &workers)?;
    replay_is_refused(stage, cluster, &replayed)?;
    workers_outlive_their_control_plane(cluster)?;
    taken_out(stage, cluster, &workers)?;
    needles.gather(cluster)?;
    let mut booted: Vec<_> = workers.iter().collect();
    if soak() {
        // Pools can be deleted even if their machines are off.
        for worker in &workers[2..] {
            worker.power_off()?;
        }
        tell(NAME, "waiting for three lifetimes of a token");
        std::thread::sleep(Duration::from_secs(200).saturating_sub(published.elapsed()));
        needles.gather(cluster)?;
        operator.process().kill()?;
        operator = comes_while_nobody_is_there(cluster, &late)?;
        booted.push(&late);
        needles.gather(cluster)?;
    }
    needles.check(cluster, &machines, &booted)?;
    deleted(stage, cluster)?;
    workers.iter().try_for_each(|worker| worker.power_off())?;
    late.power_off()?;
    operator.process().stop()
}

/// Deletes all pools. Checks that their Nodes and tokens go, too, even those of machines that are off.
fn deleted(stage: &MachineStage, cluster: &Cluster<'_>) -> Result<()> {
    for name in ["listed", "open", "late"] {
        tell(NAME, &format!("deleting pool {name}"));
        let delete = ["delete", "nodepool", name, "--timeout=300s"];
        stage.kubectl(&[&["-n", NAMESPACE], &delete[..]].concat())?;
    }
    // Pools have no finalizer. The ControlPlane cleans up what they leave.
    block_until(
        "Nodes and tokens of deleted pools to go",
        MACHINES_LIMIT,
        || {
            let label = "seedbed.dev/node-pool";
            let left = cluster.kubectl(&["get", "nodes", "-l", label, "-o", "name"])?;
            ensure!(left.is_empty(), "left: {left}");
            no_token_is_there(cluster)
        },
    )
}

fn no_token_is_there(cluster: &Cluster<'_>) -> Result<()> {
    let tokens = ["-n", "kube-system", "get", "secrets", "-o", "name"];
    let tokens = cluster.kubectl(&tokens)?;
    ensure!(!tokens.contains("bootstrap-token-"), "left: {tokens}");
    Ok(())
}

fn status(stage: &MachineStage, name: &str) -> Result<Value> {
    Ok(stage.get("nodepool", name)?["status"].take())
}

/// Checks the labels and taints of the workers' Nodes, and the numbers in the pool's status.
fn check_workers(cluster: &Cluster<'_>, workers: &[Arc<Machine>]) -> Result<()> {
    for worker in workers {
        // The node-lifecycle controller removes its taint shortly after a Node has become Ready.
        soon(|| {
            let node = cluster.kubectl(&["get", "node", worker.name(), "-o", "json"])?;
            let node: Value = serde_json::from_str(&node)?;
            let labels = &node["metadata"]["labels"];
            ensure!(labels["seedbed.dev/node-pool"].is_string(), "{labels}");
            ensure!(labels["seedbed.dev/revision"].is_string(), "{labels}");
            let taints = node["spec"]["taints"].as_array().map_or(0, Vec::len);
            ensure!(taints == 0, "{:#}", node["spec"]);
            Ok(())
        })?;
    }
    let listed = status(cluster.stage, "listed")?;
    ensure!(
        listed["replicas"] == 3 && listed["readyReplicas"] == 3,
        "{listed:#}"
    );
    soon(|| {
        let listed = status(cluster.stage, "listed")?;
        ensure!(listed["upToDateReplicas"] == 3, "{listed:#}");
        Ok(())
    })
}

/// Checks that neither the machines nor their user data have credentials to join with.
fn nothing_is_left_of_the_join(stage: &MachineStage, workers: &[Arc<Machine>]) -> Result<()> {
    for worker in workers {
        worker.wait_booted(MACHINES_LIMIT)?;
        let file = worker.file("/etc/kubernetes/bootstrap-kubelet.conf");
        ensure!(
            !file.exists(),
            "{} keeps its bootstrap kubeconfig",
            worker.name()
        );
        let key = worker.file("/etc/kubernetes/pki/ca.key");
        ensure!(!key.exists(), "{} has a CA's key", worker.name());
    }
    // Kubelets of the listed pool request serving certificates.
    workers[..LISTED.len()]
        .iter()
        .try_for_each(|worker| wait_serving_certificate(worker))?;
    for (name, _) in LISTED {
        let config = user_data::parse(&stage.user_data(NAME, name)?);
        for file in &config.write_files {
            let credential = file.path == "/etc/kubernetes/bootstrap-kubelet.conf";
            ensure!(!credential, "{name} could join again");
            let text = String::from_utf8_lossy(&file.bytes()).into_owned();
            ensure!(!text.contains("PRIVATE KEY"), "{name} is given a key");
        }
    }
    Ok(())
}

/// Checks that the credentials that the first worker has joined with are refused.
fn replay_is_refused(stage: &MachineStage, cluster: &Cluster<'_>, replayed: &[u8]) -> Result<()> {
    let config = user_data::parse(replayed);
    let mut files = config.write_files.iter();
    let file = files.find(|file| file.path == "/etc/kubernetes/bootstrap-kubelet.conf");
    let stolen = stage.state.join("stolen.kubeconfig");
    std::fs::write(&stolen, file.context("a bootstrap kubeconfig")?.bytes())?;
    soon(|| {
        let mut kubectl = stage.seed.kubectl()?;
        kubectl.env("KUBECONFIG", &stolen).args(["get", "csr"]);
        let output = kubectl.output()?;
        let text = String::from_utf8_lossy(&output.stderr).into_owned();
        let refused = !output.status.success() && text.contains("Unauthorized");
        ensure!(refused, "{text}");
        Ok(())
    })?;
    tell(cluster.name.as_str(), "replayed user data is refused");
    Ok(())
}

/// Boots a machine after more than three lifetimes of its token, and has it wait for two more without an operator. By then, the
/// token has expired and is deleted. The next operator creates the same one again, and the machine joins.
fn comes_while_nobody_is_there(cluster: &Cluster<'_>, machine: &Machine) -> Result<Replica> {
    let since = Instant::now();
    machine.boot()?;
    tell(NAME, "waiting for two lifetimes without an operator");
    std::thread::sleep(Duration::from_secs(120).saturating_sub(since.elapsed()));
    // This includes the tokens of the open pool, which live longer.
    soon(|| no_token_is_there(cluster)).context("waiting for all tokens to expire")?;
    let nodes = cluster.kubectl(&["get", "nodes", "-o", "name"])?;
    ensure!(!nodes.contains(LATE.0), "joined by itself: {nodes}");
    let operator = cluster.stage.operator("seedbed-0")?;
    let came = Instant::now();
    wait_pool(cluster.stage, "late", "NodesReady")?;
    let took = came.elapsed().as_secs_f64();
    tell(
        &cluster.name,
        &format!(
            "a machine that waited for two lifetimes without an operator was Ready {took:.1} s \
             after one came"
        ),
    );
    Ok(operator)
}

/// Removes a listed worker. Checks that its Node is drained before it is deleted, and that a pod with a PodDisruptionBudget
/// stays until the deadline, but no longer.
fn taken_out(stage: &MachineStage, cluster: &Cluster<'_>, workers: &[Arc<Machine>]) -> Result<()> {
    let gone = LISTED[2].0;
    pods::run_protected(cluster, gone)?;
    stage.patch("nodepool", "listed", &two_listed()?)?;
    let began = Instant::now();
    block_until("the budget to hold the drain", SEED_LIMIT, || {
        let listed = status(stage, "listed")?.to_string();
        ensure!(listed.contains("default/protected"), "{listed}");
        Ok(())
    })?;
    let mut deleted = None;
    block_until("a drained Node to go", MACHINES_LIMIT, || {
        // The pod is gone, or being deleted.
        let leaves = match cluster.get(&format!("{}/protected", pods::PODS)) {
            Ok(pod) => pod["metadata"]["deletionTimestamp"].is_string(),
            Err(error) => format!("{error:#}").contains("NotFound"),
        };
        if leaves {
            deleted.get_or_insert_with(|| began.elapsed());
        }
        ensure!(deleted.is_some(), "the pod stays");
        let list = cluster.get("/api/v1/nodes")?;
        let mut nodes = list["items"].as_array().context("no list")?.iter();
        let is_gone = nodes.all(|node| node["metadata"]["name"] != gone);
        ensure!(is_gone, "the Node stays");
        Ok(())
    })?;
    let deleted = deleted.context("never seen")?;
    let near = Duration::from_secs(17)..Duration::from_secs(60);
    ensure!(near.contains(&deleted), "deleted after {deleted:?}");
    let found = stage.get("secret", &format!("{NAME}-{gone}"));
    ensure!(found.is_err(), "{gone} could boot again");
    let mut on = workers.iter();
    ensure!(on.any(|worker| worker.name() == gone && worker.is_on()));
    let seconds = [deleted, began.elapsed()].map(|time| time.as_secs_f64());
    tell(
        &cluster.name,
        &format!(
            "a worker was drained: its protected pod deleted after {:.1} s (deadline 20 s), its Node \
             after {:.1} s",
            seconds[0], seconds[1]
        ),
    );
    Ok(())
}

/// The Nodes stay while their ControlPlane is deleted and taken back, and then belong to the new object.
fn workers_outlive_their_control_plane(cluster: &Cluster<'_>) -> Result<()> {
    let nodes = |selector: &str| {
        let columns = "--output=custom-columns=:.metadata.uid,:.spec.unschedulable";
        cluster.kubectl(&[
            "get",
            "nodes",
            "--no-headers",
            columns,
            "--selector",
            selector,
        ])
    };
    let label = "node-restriction.kubernetes.io/seedbed-control-plane";
    let before = nodes(label)?;
    ensure!(before.lines().count() == 4, "{before}");
    deletion::take_back(cluster, || Ok(()))?;
    let object = cluster.stage.get("controlplane", NAME)?;
    let uid = object["metadata"]["uid"].as_str().context("no UID")?;
    block_until("the pools to label their Nodes", MACHINES_LIMIT, || {
        let now = nodes(&format!("{label}={uid}"))?;
        ensure!(now == before, "{now}\nwere\n{before}");
        Ok(())
    })?;
    wait_pool(cluster.stage, "listed", "Ready")
}

fn three_pools(cluster: &str) -> Result<Edit> {
    let listed = json!({
        "machines": LISTED.map(|(name, _)| json!({"name": name})),
        "labels": {"tier": "web"},
        "serverTLSBootstrap": true,
        "drain": {"timeout": "20s"},
        "rollout": {"onDrainTimeout": "Delete"},
    });
    let open = json!({"maxNodes": 2, "token": {"ttl": "2m"}, "drain": {"timeout": "20s"}});
    let late = json!({"machines": [{"name": LATE.0}], "token": {"ttl": "1m"}});
    Ok(pool(cluster, "listed", listed)?
        .and(pool(cluster, "open", open)?)
        .and(pool(cluster, "late", late)?))
}

fn two_listed() -> Result<Edit> {
    Ok(Edit::of(Base::Demo)
        .after(three_pools("demo")?)
        .spec_of("NodePool", json!({"replicas": 2})))
}

validate![three_pools("demo")?, two_listed()?];
