//! Renews certificates on running machines, one after another. No container restarts, and clients keep writing. Machines that
//! were off until all their certificates had expired get new ones through their agents, and so do workers.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::os::unix::fs::symlink;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use jiff::{SignedDuration, Timestamp};
use seedbed::crd::KeyAlgorithm;
use seedbed::machine::KUBELET_CERTIFICATE;
use seedbed::pki::Ca;
use seedbed::pki::issue::issue_ca;
use seedbed::pki::state::client_certificate;
use seedbed::runtime::clock::Clock;
use serde_json::{Value, json};
use testbed::agent::{self, bring_image};
use testbed::clients::{Changes, EVERY_KIND};
use testbed::machine::Machine;
use testbed::stage::{NAMESPACE, condition_of};
use testbed::wait::block_until;

use crate::cluster::Cluster;
use crate::edits;
use crate::manifest::{Base, Edit};
use crate::stage::{self, MACHINES_LIMIT, MachineStage, tell};
use crate::{kills, node_pools};

/// Per machine: etcd, the API server, the controller manager, the scheduler and the agent.
const STATIC_PODS: usize = 5;
/// The shortest validity that Seedbed accepts.
const SHORT: &str = "30m";
/// Longer than that validity.
const LIFE: Duration = Duration::from_secs(35 * 60);
/// Certificates of that validity are about to be renewed when this is left.
const DUE: SignedDuration = SignedDuration::from_mins(15);
/// How long certificates are renewed while clients work.
const HOUR: Duration = Duration::from_secs(60 * 60);
/// How long clients use a kubeconfig. Its certificate is as short-lived as the others.
const SHIFT: Duration = Duration::from_secs(2 * 60);
/// Validity of kubelets' certificates, as an argument of the controller manager and as a time.
const OF_KUBELETS: (&str, Duration) = ("10m", Duration::from_secs(10 * 60));
const KUBELET_PKI: &str = "/var/lib/kubelet/pki";
const POOL: &str = "workers";
const WORKER: (&str, Ipv4Addr) = ("w-11", Ipv4Addr::new(198, 18, 0, 21));

#[test]
fn certificates_are_renewed_while_everything_runs() {
    stage::run(renewed);
}

fn renewed(stage: &MachineStage) -> Result<()> {
    let operator = stage.operator("seedbed-0")?;
    let (cluster, machines) = bring_up(stage, "renewed", short_lived())?;
    let (containers, kubelets) = (containers(&cluster)?, kubelets(&machines)?);
    let first = clients(&machines)?;
    let began = Instant::now();
    let expiry = expiries(&cluster)?.into_values().min();
    let expiry = expiry.context("no machines")?;
    while expiry.duration_since(Clock::system().now()) > DUE {
        work(&cluster, began)?;
    }
    operator.process().stop()?;
    // Not earlier, because the operator is killed for some minutes only.
    kills::with_an_operator(stage, &cluster.name, |_| {
        while began.elapsed() < HOUR {
            work(&cluster, began)?;
        }
        cluster.wait_ready().map(drop)
    })?;
    let now = self::containers(&Cluster::new(stage, &cluster.name))?;
    ensure!(now == containers, "before: {containers:#?}, now: {now:#?}");
    let last = clients(&machines)?;
    ensure!(
        first.iter().zip(&last).all(|(first, last)| first != last),
        "controller managers or schedulers still have their first certificates"
    );
    // A kubelet exits five minutes after a certificate that it could not renew has expired.
    let now = self::kubelets(&machines)?;
    ensure!(now == kubelets, "kubelets: {kubelets:?}, now: {now:?}");
    for machine in &machines {
        let own = std::fs::read_dir(machine.file(KUBELET_PKI))?;
        let names = own.filter_map(|file| file.ok()?.file_name().into_string().ok());
        let rotated = names.filter(|name| name.starts_with("kubelet-client-2"));
        // The first one came before the certificate that the kubelet had started with expired.
        let count = rotated.count();
        ensure!(count >= 3, "{} has rotated {count} times", machine.name());
    }
    wait_copies(&machines)
}

/// Clients use the present kubeconfig for a while. None of their requests may fail.
fn work(cluster: &Cluster<'_>, began: Instant) -> Result<()> {
    let load = Cluster::new(cluster.stage, &cluster.name).load(&EVERY_KIND)?;
    std::thread::sleep(SHIFT);
    let seen = load.end()?;
    let minutes = began.elapsed().as_secs() / 60;
    tell(&cluster.name, &format!("after {minutes} min: {seen:?}"));
    // No certificate is renewed twice in a shift.
    seen.check_nothing_failed(Changes {
        rollouts: 0,
        renewed_api_servers: 3,
    })
}

#[test]
fn what_has_expired_while_machines_were_off_is_renewed() {
    stage::run(expired);
}

fn expired(stage: &MachineStage) -> Result<()> {
    let operator = stage.operator("seedbed-0")?;
    let (cluster, machines) = bring_up(stage, "expired", short_lived())?;
    renew(&cluster)?;
    // The other kubelets have none of their own yet, and still use that of their kubeconfig.
    give_expired_certificate(&machines[0])?;
    let last = expiries(&cluster)?;
    machines
        .iter()
        .try_for_each(|machine| machine.power_off())?;
    block_until("all certificates to expire", LIFE, || {
        let left = last
            .iter()
            .find(|(_, expiry)| Clock::system().now() <= **expiry);
        ensure!(left.is_none(), "{left:?}");
        Ok(())
    })?;
    operator.process().stop()?;
    kills::with_an_operator(stage, &cluster.name, |_| {
        let booted = Clock::system().now();
        machines.iter().try_for_each(|machine| machine.boot())?;
        wait_renewed(&cluster, &last, LIFE)?;
        cluster.wait_etcd_healthy()?;
        cluster.wait_ready()?;
        wait_leases(&Cluster::new(stage, &cluster.name), &machines, booted)?;
        let took = Clock::system().now().duration_since(booted).as_secs();
        tell(&cluster.name, &format!("recovered {took} s after power-on"));
        wait_copies(&machines)
    })
}

/// Waits until kubelets, a controller manager and a scheduler have reached an API server `since` then.
fn wait_leases(cluster: &Cluster<'_>, machines: &[Arc<Machine>], since: Timestamp) -> Result<()> {
    let nodes = machines
        .iter()
        .map(|machine| ("kube-node-lease", machine.name()));
    let leaders = ["kube-controller-manager", "kube-scheduler"].map(|name| ("kube-system", name));
    for (namespace, name) in nodes.chain(leaders) {
        let path = format!("/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases/{name}");
        block_until(&format!("{name} to renew its Lease"), LIFE, || {
            let lease = cluster.get(&path)?;
            let renewed = lease["spec"]["renewTime"].as_str().context("no time")?;
            ensure!(renewed.parse::<Timestamp>()? > since, "{lease:#}");
            Ok(())
        })?;
    }
    Ok(())
}

/// Gives a kubelet a certificate of its own that has expired, as after months without power. It reads that at its next start.
pub(super) fn give_expired_certificate(machine: &Machine) -> Result<()> {
    let (day, then) = (24 * HOUR, Timestamp::UNIX_EPOCH);
    let old = issue_ca(Ca::Cluster, KeyAlgorithm::EcdsaP256, day, then)?;
    let (folder, name) = (machine.file(KUBELET_PKI), "kubelet-client-expired.pem");
    std::fs::create_dir_all(&folder)?;
    std::fs::write(folder.join(name), old.certificate_pem + &old.key_pem)?;
    Ok(symlink(name, machine.file(KUBELET_CERTIFICATE))?)
}

#[test]
fn a_worker_joins_again_after_its_certificate_has_expired() {
    stage::run(|stage| kills::with_an_operator(stage, "rejoined", rejoined));
}

fn rejoined(stage: &MachineStage) -> Result<()> {
    let name = "rejoined";
    let cluster = stage.apply_with(name, &one_server_and_a_worker(name)?)?;
    let mut machines = cluster.machines()?;
    machines.iter().try_for_each(|machine| machine.boot())?;
    cluster.wait_ready()?;
    let worker = node_pools::worker(stage, name, WORKER.0, WORKER.0, WORKER.1)?;
    worker.boot()?;
    worker.wait_booted(MACHINES_LIMIT)?;
    machines.push(Arc::clone(&worker));
    for machine in &machines {
        bring_image(&stage.state, machine)?;
    }
    for condition in ["NodesReady", "AgentsConnected"] {
        node_pools::wait_pool(stage, POOL, condition)?;
    }

    let uid = ["get", "node", WORKER.0, "-o", "jsonpath={.metadata.uid}"];
    let before = cluster.kubectl(&uid)?;
    worker.power_off()?;
    std::thread::sleep(OF_KUBELETS.1);
    // Otherwise the next wait would end at once, with the status from before.
    let away = stage.get("nodepool", POOL)?;
    let is_missed = condition_of(&away, "NodesReady") == Some("False");
    ensure!(is_missed, "{:#}", away["status"]);
    let booted = Instant::now();
    worker.boot()?;
    // The kubelet restarts five minutes after its start.
    block_until("the worker to join again", LIFE, || {
        let pool = stage.get("nodepool", POOL)?;
        let is_back = condition_of(&pool, "NodesReady") == Some("True");
        ensure!(is_back, "{:#}", pool["status"]);
        Ok(())
    })?;
    let took = booted.elapsed().as_secs();
    tell(name, &format!("Ready {took} s after power-on"));
    ensure!(cluster.kubectl(&uid)? == before, "its Node was deleted");
    // Only a worker whose certificate has expired is given one there.
    let bootstrap = worker.file("/etc/kubernetes/bootstrap-kubelet.conf");
    let given = std::fs::read_to_string(bootstrap)?;
    let had_expired = given.contains("client-certificate-data");
    ensure!(had_expired, "its certificate had not expired");
    Ok(())
}

/// Renews the certificates of all machines, as `seedbed renew` does.
fn renew(cluster: &Cluster<'_>) -> Result<()> {
    let before = expiries(cluster)?;
    let renew = ["renew", &cluster.name, "-n", NAMESPACE];
    tell(&cluster.name, &cluster.stage.seedbed(&renew)?);
    wait_renewed(cluster, &before, MACHINES_LIMIT)
}

fn one_server_and_a_worker(name: &str) -> Result<Edit> {
    let pool = json!({"machines": [{"name": WORKER.0}], "agent": agent::enabled()});
    let server = edits::agents()
        .and(edits::first_machines(1))
        .and(short_lived_kubelets());
    Ok(server.and(node_pools::pool(name, POOL, pool)?))
}

fn short_lived_kubelets() -> Edit {
    Edit::of(Base::Demo).argument(
        "controllerManager",
        "cluster-signing-duration",
        OF_KUBELETS.0,
    )
}

/// The shortest validities, also for what kubelets request.
fn short_lived() -> Edit {
    short_lived_kubelets().spec(json!({"certificates": {"leafValidity": SHORT}}))
}

/// Brings up three machines with agents.
pub(super) fn bring_up<'a>(
    stage: &'a MachineStage,
    name: &str,
    edit: Edit,
) -> Result<(Cluster<'a>, Vec<Arc<Machine>>)> {
    let cluster = stage.apply_with(name, &edits::agents().and(edit))?;
    let machines = cluster.machines()?;
    machines.iter().try_for_each(|machine| machine.boot())?;
    // Import the image while everything else starts, as if it was pulled.
    for machine in &machines {
        bring_image(&stage.state, machine)?;
    }
    cluster.wait_ready()?;
    stage.wait_for_condition(name, "AgentsConnected", MACHINES_LIMIT)?;
    Ok((cluster, machines))
}

/// Client certificates of the controller manager and the scheduler on each machine.
fn clients(machines: &[Arc<Machine>]) -> Result<Vec<String>> {
    let mut found = Vec::new();
    for machine in machines {
        for component in ["controller-manager", "scheduler"] {
            let path = format!("/etc/kubernetes/pki/{component}/client.crt");
            found.push(std::fs::read_to_string(machine.file(&path))?);
        }
    }
    Ok(found)
}

/// Waits until the copies of kubeconfigs, for kubeadm's commands, have the certificates that are in use.
fn wait_copies(machines: &[Arc<Machine>]) -> Result<()> {
    block_until(
        "copies of kubeconfigs to be renewed",
        MACHINES_LIMIT,
        || {
            for machine in machines {
                for name in ["controller-manager", "scheduler"] {
                    let read = |path: String| std::fs::read(machine.file(&path));
                    let copied = client_certificate(&read(format!("/etc/kubernetes/{name}.conf"))?);
                    let used = read(format!("/etc/kubernetes/pki/{name}/client.crt"))?;
                    ensure!(copied == Some(used), "{name} of {}", machine.name());
                }
            }
            Ok(())
        },
    )
}

/// The process ID of each machine's kubelet.
pub(super) fn kubelets(machines: &[Arc<Machine>]) -> Result<Vec<String>> {
    let show = ["systemctl", "show", "--property=MainPID", "kubelet"];
    machines.iter().map(|machine| machine.exec(&show)).collect()
}

/// When the first certificate that a machine serves expires, for each machine.
fn expiries(cluster: &Cluster<'_>) -> Result<BTreeMap<String, Timestamp>> {
    let status = cluster.status()?;
    let rows = status["machines"].as_array().context("no machines")?;
    let expiry = |row: &Value| -> Result<(String, Timestamp)> {
        let name = row["name"].as_str().context("no name")?;
        let expiry = row["certificatesExpire"].as_str();
        let expiry = expiry.with_context(|| format!("{name} shows no certificate"))?;
        Ok((name.to_owned(), expiry.parse()?))
    };
    rows.iter().map(expiry).collect()
}

/// Waits until all machines serve certificates that expire later.
fn wait_renewed(
    cluster: &Cluster<'_>,
    before: &BTreeMap<String, Timestamp>,
    limit: Duration,
) -> Result<()> {
    block_until("new certificates on every machine", limit, || {
        let now = expiries(cluster)?;
        let old = before
            .iter()
            .find(|(machine, expiry)| now[*machine] <= **expiry);
        ensure!(old.is_none(), "{old:?}");
        Ok(())
    })
}

/// Waits until all static pods run. Returns the IDs of their containers.
pub(super) fn containers(cluster: &Cluster<'_>) -> Result<BTreeMap<String, String>> {
    let get = [
        "-n",
        "kube-system",
        "get",
        "pods",
        "-l",
        "tier=control-plane",
        "-o",
        "json",
    ];
    block_until("every static pod to run", MACHINES_LIMIT, || {
        let pods: Value = serde_json::from_str(&cluster.kubectl(&get)?)?;
        let pods = pods["items"].as_array().context("no pods")?;
        let running = pods.iter().filter_map(|pod| {
            let container = &pod["status"]["containerStatuses"][0];
            let id = container["containerID"]
                .as_str()
                .filter(|_| !container["state"]["running"].is_null())?;
            Some((pod["metadata"]["name"].as_str()?.to_owned(), id.to_owned()))
        });
        let running: BTreeMap<String, String> = running.collect();
        ensure!(running.len() == 3 * STATIC_PODS, "{running:#?}");
        Ok(running)
    })
}

validate![
    one_server_and_a_worker("demo")?,
    short_lived_kubelets(),
    short_lived()
];
