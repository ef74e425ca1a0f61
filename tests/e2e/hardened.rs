//! Profile `Hardened` on a real machine: it boots, Secrets are encrypted in etcd, requests are logged, and the API server
//! verifies the kubelet's certificate.

use anyhow::{Context, Result, ensure};
use serde_json::json;

use crate::cluster::soon;
use crate::stage::{self, MachineStage};
use crate::{etcd, stock_kubeadm};

const WORD: &str = "in-plain-sight";

#[test]
fn a_hardened_control_plane_boots_encrypts_and_logs() {
    stage::run(founded);
}

fn founded(stage: &MachineStage) -> Result<()> {
    let operator = stage.operator("seedbed-0")?;
    let cluster = stage.apply_with("hardened", |object| {
        let spec = object["spec"].as_object_mut().expect("a spec");
        // Remove the audit log of the stage.
        spec.remove("apiServer");
        spec.insert("profile".to_owned(), json!("Hardened"));
        spec.insert("replicas".to_owned(), json!(1));
        let machines = spec["machines"].as_array_mut().expect("machines");
        machines.truncate(1);
    })?;
    let machines = cluster.machines()?;
    let machine = machines.first().context("no machine")?;
    machine.boot()?;
    cluster.wait_ready()?;

    let literal = format!("--from-literal=word={WORD}");
    soon(|| cluster.kubectl(&["create", "secret", "generic", "probe", &literal]))?;
    let stored = etcd::stored(machine, "/registry/secrets/default/probe")?;
    let text = String::from_utf8_lossy(&stored);
    ensure!(text.starts_with("k8s:enc:secretbox:v1:key1:"), "{text}");
    ensure!(!text.contains(WORD), "{text}");

    let log = std::fs::read_to_string(machine.file("/var/log/kubernetes/audit/audit.log"))?;
    let mut created = log.lines().filter(|line| {
        line.contains(r#""verb":"create""#) && line.contains(r#""resource":"secrets""#)
    });
    let event = created.find(|line| line.contains(r#""name":"probe""#));
    let event = event.context("the audit log lacks the Secret")?;
    ensure!(!event.contains("requestObject"), "{event}");

    let kubelet = machine.shell_output("cat /proc/$(systemctl show -P MainPID kubelet)/cmdline")?;
    let address = &stage.get("controlplane", &cluster.name)?["spec"]["machines"][0]["address"];
    let node_ip = format!("--node-ip={}", address.as_str().context("no address")?);
    ensure!(kubelet.contains(&node_ip), "{kubelet}");
    let after = machine.shell_output("systemctl show -P After kubelet")?;
    ensure!(after.contains("var-lib-etcd.mount"), "{after}");

    stock_kubeadm::check_reads(&cluster, machine)?;
    let pod = format!("kube-apiserver-{}", machine.name());
    soon(|| cluster.kubectl(&["-n", "kube-system", "logs", "--tail=1", &pod]))?;
    operator.process().stop()
}
