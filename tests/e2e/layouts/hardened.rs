//! Profile `Hardened` on real machines: Secrets are encrypted in etcd, requests are logged, and the API server
//! verifies the kubelet's certificate.

use anyhow::{Context, Result, ensure};
use serde_json::json;
use testbed::process::Process;

use super::ip_families::{self, Families, with_families};
use super::stock_kubeadm;
use crate::cluster::{Cluster, soon};
use crate::etcd;
use crate::manifest::Edit;
use crate::stage::MachineStage;

pub const NAME: &str = "hardened";
const WORD: &str = "in-plain-sight";

/// Returns the load balancer for IPv6.
pub fn found(stage: &MachineStage) -> Result<Process> {
    ip_families::found(stage, NAME, Families::Both, &hardened())
}

/// Without the audit log of the stage.
fn hardened() -> Edit {
    with_families(Families::Both).spec(json!({"profile": "Hardened", "apiServer": null}))
}

pub fn encrypts_and_logs(stage: &MachineStage) -> Result<()> {
    let (cluster, machine) = (Cluster::new(stage, NAME), &stage.named("cp-1")?);
    let literal = format!("--from-literal=word={WORD}");
    soon(|| cluster.kubectl_at(machine, &["create", "secret", "generic", "probe", &literal]))?;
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
    soon(|| cluster.kubectl(&["-n", "kube-system", "logs", "--tail=1", &pod])).map(drop)
}

validate![hardened()];
