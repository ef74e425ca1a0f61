//! The agent on a real machine: it runs from the operator's image, and reports the machine's files to the operator. No key on
//! the machine gives access to the seed.

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use seedbed::crd::KeyAlgorithm;
use seedbed::domain::HostPort;
use seedbed::machine::MachineReport;
use seedbed::pki::KeyPair;
use seedbed::pki::inventory::{OperatorIdentity, operator_client};
use seedbed::pki::issue::issue_leaf;
use seedbed::runtime::clock::Clock;
use seedbed::workload::connect;
use serde_json::{Value, json};
use testbed::agent::{self, bring_image};
use testbed::machine::Machine;
use testbed::netns;
use testbed::stage::NAMESPACE;
use testbed::wait::block_until;

use super::NAME;
use crate::agent_files::reported;
use crate::cluster::{Cluster, servers};
use crate::edits;
use crate::reprovision::wait_idle;
use crate::stage::{MACHINES_LIMIT, MachineStage, tell};
use crate::user_data::{self, CloudConfig};

const HOUR: Duration = Duration::from_secs(3600);
/// Limit for an agent's anonymous memory, in KiB. Pages of its program do not count: they are shared, and larger in a debug
/// build.
const MOST_MEMORY: u64 = 20 * 1024;
/// Servers whose certificates others see. The controller manager and the scheduler listen only on loopback.
const SERVERS: [&str; 5] = [
    "kube-apiserver",
    "etcd",
    "etcd-peer",
    "kubelet",
    "seedbed-agent",
];

/// This step needs an empty seed.
pub fn first_report(cluster: &Cluster) -> Result<()> {
    let stage = cluster.stage;
    let operator = stage.operator("seedbed-0")?;
    stage.apply_with(NAME, &edits::agents().and(edits::in_place()))?;
    let machines = cluster.machines()?;
    let machine = &machines[0];
    let booted_from = user_data::parse(&stage.user_data(NAME, machine.name())?);
    machines.iter().try_for_each(|it| it.boot())?;
    // The agent's image is not available yet, which does not keep the control plane from becoming Ready.
    cluster.wait_ready()?;
    machines
        .iter()
        .try_for_each(|it| bring_image(&stage.state, it))?;

    let hand = Hand::new(stage)?;
    let report = block_until("the agent", MACHINES_LIMIT, || hand.report(machine))?;
    check_files(&report, &booted_from)?;
    wait_status(stage, &Value::Null)?;
    let edited = check_edits(&hand, machine, &report)?;
    wait_status(stage, &json!(edited))?;
    check_opens_no_seed(stage, machine, &report)?;
    check_memory(machine)?;
    let [backup, manifest] = edited;
    machine.shell_output(&format!(
        "rm {backup} && sed -i '$d' {manifest} && chmod 600 {manifest}"
    ))?;
    wait_status(stage, &Value::Null)?;
    stage.wait_for_condition(NAME, "AgentsConnected", MACHINES_LIMIT)?;
    wait_idle(cluster, MACHINES_LIMIT)?;
    operator.process().stop()
}

/// Calls agents with a certificate like the operator's.
struct Hand<'a> {
    stage: &'a MachineStage,
    ca: KeyPair,
    own: KeyPair,
}

impl<'a> Hand<'a> {
    fn new(stage: &'a MachineStage) -> Result<Self> {
        let secret = stage.get("secret", &format!("{NAME}-agent"))?;
        let text = |key: &str| -> Result<String> {
            let value = secret["data"][key].as_str();
            let value = value.with_context(|| format!("the CA of agents has no {key}"))?;
            Ok(String::from_utf8(STANDARD.decode(value)?)?)
        };
        let ca = KeyPair {
            certificate_pem: text("tls.crt")?,
            key_pem: text("tls.key")?.into(),
        };
        let spec = operator_client(OperatorIdentity::Agent);
        let now = Clock::system().now();
        let own = issue_leaf(&spec, &ca, KeyAlgorithm::EcdsaP256, HOUR, now)?;
        Ok(Self { stage, ca, own })
    }

    fn report(&self, machine: &Machine) -> Result<MachineReport> {
        let server = HostPort {
            host: machine.address().to_string(),
            port: 10270,
        };
        netns::run(self.stage.seed.netns(), async || {
            let fence = Arc::new(|| false);
            let ca = &self.ca.certificate_pem;
            let client = connect(&server, ca, &self.own, fence, NAMESPACE)?;
            let request = http::Request::get("/v1/report").body(Vec::new())?;
            Ok(client.request(request).await?)
        })
    }
}

/// Checks that the report has every file from the machine's user data, unchanged.
fn check_files(report: &MachineReport, booted_from: &CloudConfig) -> Result<()> {
    ensure!(report.machine == "cp-1", "{report:#?}");
    let written = reported(booted_from);
    for file in &written {
        ensure!(report.files.contains(file), "{file:?}: {report:#?}");
    }
    let seen = written.len();
    ensure!(seen > 30, "only {seen} files were compared");
    Ok(())
}

/// Waits until the status shows the machine as up to date, apart from these edited files.
fn wait_status(stage: &MachineStage, drift: &Value) -> Result<()> {
    block_until("the machine's status", MACHINES_LIMIT, || {
        let object = stage.get("controlplane", NAME)?;
        let row = &object["status"]["machines"][0];
        ensure!(row["agent"]["version"].is_string(), "{row:#}");
        ensure!(row["agent"]["lastSeen"].is_null(), "{row:#}");
        ensure!(row["runningRevision"] == row["revision"], "{row:#}");
        ensure!(row["certificatesExpire"].is_string(), "{row:#}");
        ensure!(servers(row) == SERVERS, "{row:#}");
        ensure!(row["drift"] == *drift, "{row:#}");
        Ok(())
    })
}

/// Edits one manifest, and leaves a backup of another. Checks that only these are new in the next report, and returns their
/// paths.
fn check_edits(hand: &Hand<'_>, machine: &Machine, before: &MachineReport) -> Result<[String; 2]> {
    let manifest = |name: &str| machine.file(&format!("/etc/kubernetes/manifests/{name}"));
    let text = fs::read_to_string(manifest("kube-scheduler.yaml"))?;
    // Atomically, because the kubelet may read it at any time. The kubelet ignores names that start with a dot.
    fs::write(manifest(".edited"), format!("{text}# edited\n"))?;
    fs::rename(manifest(".edited"), manifest("kube-scheduler.yaml"))?;
    fs::write(manifest("kube-apiserver.yaml.bak"), "# an old one\n")?;
    let after = hand.report(machine)?;
    // The operator may have sent the agent its notes in between.
    let new = after.files.iter();
    let new = new.filter(|file| !file.path.starts_with("/etc/seedbed/notes/"));
    let new = new.filter(|file| !before.files.contains(file));
    let new: Vec<&str> = new.map(|file| file.path.as_str()).collect();
    let expected = ["kube-apiserver.yaml.bak", "kube-scheduler.yaml"];
    let expected = expected.map(|name| format!("/etc/kubernetes/manifests/{name}"));
    ensure!(new == expected, "new in the report: {new:?}");
    Ok(expected)
}

/// Checks that the seed accepts no certificate from the machine's disk.
fn check_opens_no_seed(
    stage: &MachineStage,
    machine: &Machine,
    report: &MachineReport,
) -> Result<()> {
    let url = format!("{}/api/v1/namespaces", stage.seed.server());
    let keys = report.files.iter();
    let keys: Vec<&str> = keys
        .filter_map(|file| file.path.strip_suffix(".key"))
        .filter(|name| machine.file(&format!("{name}.crt")).exists())
        .collect();
    ensure!(keys.contains(&"/etc/seedbed/agent/tls"), "{keys:?}");
    for name in &keys {
        let (certificate, key) = (format!("{name}.crt"), format!("{name}.key"));
        let shows = ["--cert", &certificate, "--key", &key, &url];
        let tells = ["--output", "/dev/null", "--write-out", "%{http_code}"];
        let curl = ["curl", "--silent", "--insecure", "--max-time", "60"];
        let code = machine.exec(&[&curl[..], &tells, &shows].concat())?;
        ensure!(
            ["401", "403"].contains(&code.as_str()),
            "{name}: the seed answers with {code}"
        );
    }
    tell(NAME, &format!("{} keys open no seed", keys.len()));
    Ok(())
}

fn check_memory(machine: &Machine) -> Result<()> {
    let status = agent::process_status(machine)?;
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("RssAnon:"));
    let own = line.and_then(|line| line.split_whitespace().next());
    let own: u64 = own.context("the status has no RssAnon")?.parse()?;
    ensure!(own <= MOST_MEMORY, "the agent has {own} KiB");
    tell(NAME, &format!("the agent has {own} KiB of its own"));
    Ok(())
}
