//! What people have tried with kubeadm in vain: `anonymous-auth=false` (kubernetes/kubeadm#798), `secure-port`
//! (kubernetes/kubeadm#2198), and kube-vip with `admin.conf` (kube-vip/kube-vip#907). What Seedbed tells them to do works.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use testbed::machine::Machine;
use testbed::progress;
use testbed::stage::{NAMESPACE, condition_of};
use testbed::wait::block_until;

use crate::manifest::{Edit, append};
use crate::membership::with_machines;
use crate::stage::{MACHINES_LIMIT, MachineStage, SEED_LIMIT};

const NAME: &str = "advised";
/// The load balancer forwards to 6443, so nothing answers at the endpoint, as before kube-vip has its Lease.
const PORT: u16 = 8443;
const AUTHENTICATION: &str = "/etc/kubernetes/probes-only.json";

pub fn advice_for_kube_vip(stage: &MachineStage) -> Result<()> {
    let cluster = stage.apply_with(NAME, &as_tried())?;
    stage.wait_for_condition(NAME, "Stalled", SEED_LIMIT)?;
    let status = cluster.status()?.to_string();
    for advice in ["machines[].bindPort", "authentication-config"] {
        ensure!(status.contains(advice), "no {advice} in: {status}");
    }

    // The port of a listed machine cannot change, and nothing has been published.
    stage.kubectl(&["-n", NAMESPACE, "delete", "controlplane", NAME])?;
    stage.apply_with(NAME, &as_advised())?;
    let machines = cluster.machines()?;
    let machine = machines.first().context("no machine")?;
    machine.boot()?;
    block_until("admin.conf to allow Leases", MACHINES_LIMIT, || {
        as_admin(stage, machine, &["auth", "can-i", "create", "leases"])
    })?;
    block_until("the kubelet's probes to pass", MACHINES_LIMIT, || {
        let name = format!("kube-apiserver-{}", machine.name());
        let pod = as_admin(stage, machine, &["get", "pod", &name, "-o=json"])?;
        let pod: Value = serde_json::from_str(&pod)?;
        let is_ready = condition_of(&pod, "Ready") == Some("True");
        ensure!(is_ready, "{:#}", pod["status"]);
        Ok(())
    })?;
    for (path, wanted) in [("/livez", "200"), ("/version", "401")] {
        let code = anonymous(machine, path)?;
        ensure!(code.trim() == wanted, "{path} answers {code}");
    }
    Ok(())
}

fn as_tried() -> Edit {
    one_machine()
        .argument("apiServer", "secure-port", &PORT.to_string())
        .argument("apiServer", "anonymous-auth", "false")
        .refused_with("machines[].bindPort")
}

fn as_advised() -> Edit {
    one_machine()
        .argument("apiServer", "authentication-config", AUTHENTICATION)
        .modify_spec(|spec| spec["machines"][0]["bindPort"] = json!(PORT))
}

/// Of profile Kubeadm, with a file that lets only probes in without credentials.
fn one_machine() -> Edit {
    let volume =
        json!({"name": "probes-only", "hostPath": AUTHENTICATION, "mountPath": AUTHENTICATION});
    let paths = ["/livez", "/readyz", "/healthz"].map(|path| json!({"path": path}));
    let config = json!({
        "apiVersion": "apiserver.config.k8s.io/v1",
        "kind": "AuthenticationConfiguration",
        "anonymous": {"enabled": true, "conditions": paths},
    });
    let file = json!({"path": AUTHENTICATION, "content": config.to_string()});
    with_machines(1, 1)
        .spec(json!({"profile": "Kubeadm", "endpoint": {"port": 6443}, "apiServer": {"extraArgs": null, "extraVolumes": [volume]}}))
        .modify_spec(move |spec| append(&mut spec["machineConfig"]["files"], file.clone()))
}

/// Runs kubectl in `kube-system` as kube-vip talks to the cluster: with the machine's `admin.conf`, and to its own API server.
fn as_admin(stage: &MachineStage, machine: &Machine, arguments: &[&str]) -> Result<String> {
    let mut kubectl = stage.seed.kubectl()?;
    kubectl.env("KUBECONFIG", machine.file("/etc/kubernetes/admin.conf"));
    kubectl.arg(format!("--server=https://{}:{PORT}", machine.address()));
    kubectl.args(["--namespace=kube-system", "--request-timeout=10s"]);
    progress::output(kubectl.args(arguments))
}

/// The status code of a request without credentials. kubectl would ask for a user name.
fn anonymous(machine: &Machine, path: &str) -> Result<String> {
    let script = format!(
        "import http.client, ssl; \
         server = http.client.HTTPSConnection('{}', {PORT}, context=ssl._create_unverified_context()); \
         server.request('GET', '{path}'); print(server.getresponse().status)",
        machine.address()
    );
    machine.exec(&["python3", "-c", &script])
}

validate![as_tried(), as_advised(), one_machine()];
