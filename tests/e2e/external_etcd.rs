//! Founds etcd on its own machines, and a control plane that refers to it.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use testbed::Component;
use testbed::machine::Machine;
use testbed::stage::{NAMESPACE, check_up_to_date, condition_of};
use testbed::wait::block_until;

use crate::edits;
use crate::manifest::{Base, Edit};
use crate::minimal;
use crate::stage::{MACHINES_LIMIT, MachineStage};
use crate::user_data;

/// Name of the EtcdCluster in `minimal`.
pub(super) const STATE: &str = "state";
/// Twice etcd's default.
pub(super) const QUOTA: &str = "4294967296";

/// Name and address of an etcd machine. These are not behind the load balancer.
pub(super) fn etcd_machine(number: u8) -> (String, Ipv4Addr) {
    let address = Ipv4Addr::new(198, 18, 0, 40 + number);
    (format!("etcd-{number}"), address)
}

/// An EtcdCluster with three members, this number of machines, and the shortest timeout for lost ones.
pub(super) fn etcd_cluster(machines: u8) -> Result<Edit> {
    Ok(
        Edit::of(Base::Demo).with_object(minimal::etcd_cluster(json!({
            "metadata": {"namespace": NAMESPACE},
            "spec": {
                "version": Component::Etcd.version()?,
                "size": 3,
                "machines": inventory(machines),
                "nodeLoss": {"timeout": "1m"},
                "kubelet": {"config": {
                    "cgroupDriver": "cgroupfs", "failCgroupV1": false, "failSwapOn": false,
                }},
            },
        }))),
    )
}

pub(super) fn inventory(machines: u8) -> Value {
    (1..=machines)
        .map(etcd_machine)
        .map(|(name, address)| json!({"name": name, "address": address}))
        .collect()
}

pub(super) fn larger_quota() -> Result<Edit> {
    let spec = json!({"extraArgs": [{"name": "quota-backend-bytes", "value": QUOTA}]});
    Ok(Edit::of(Base::Demo)
        .after(etcd_cluster(3)?)
        .spec_of("EtcdCluster", spec))
}

/// Makes a ControlPlane of the first machines of the example, with its state in the EtcdCluster.
pub(super) fn by_reference(replicas: usize) -> Result<Edit> {
    let spec = json!({"etcd": {"clusterRef": {"name": STATE}}});
    Ok(Edit::of(Base::Demo)
        .after(etcd_cluster(3)?)
        .and(edits::first_machines(replicas))
        .spec(spec))
}

/// Waits until a condition of the EtcdCluster is true. Returns the object.
pub(super) fn wait_for(stage: &MachineStage, condition: &str, limit: Duration) -> Result<Value> {
    block_until(&format!("{condition} of {STATE}"), limit, || {
        let found = stage.get("etcdcluster", STATE)?;
        let is_true = condition_of(&found, condition) == Some("True");
        ensure!(is_true, "{:#}", found["status"]);
        Ok(found)
    })
}

/// Waits until an etcd machine's config for this member is published, and boots the machine from it.
pub(super) fn boot_as(stage: &MachineStage, number: u8, member: &str) -> Result<Arc<Machine>> {
    let (name, address) = etcd_machine(number);
    let what = format!("the machine config for {member}");
    block_until(&what, MACHINES_LIMIT, || {
        let config = user_data::parse(&stage.user_data(STATE, &name)?);
        let mut files = config.write_files.iter();
        let manifest = files.find(|file| file.path == "/etc/kubernetes/manifests/etcd.yaml");
        let text = String::from_utf8(manifest.context("no manifest of etcd")?.bytes())?;
        ensure!(text.contains(&format!("--name={member}\n")), "{text}");
        Ok(())
    })?;
    let machine = stage.provision(STATE, &name, address)?;
    machine.boot()?;
    Ok(machine)
}

/// Waits until every machine is up to date.
pub(super) fn wait_idle(stage: &MachineStage) -> Result<()> {
    block_until("etcd's machines to be up to date", MACHINES_LIMIT, || {
        check_up_to_date(&stage.get("etcdcluster", STATE)?)
    })
}

/// The command line of etcd on each machine.
pub(super) fn processes(machines: &[Arc<Machine>]) -> Result<Vec<String>> {
    let arguments = r"tr '\0' ' ' </proc/$(pgrep --exact etcd)/cmdline";
    let machines = machines.iter();
    machines
        .map(|machine| machine.exec(&["sh", "-c", arguments]))
        .collect()
}

validate![etcd_cluster(4)?, larger_quota()?, by_reference(1)?];
