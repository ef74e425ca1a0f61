//! A spare replaces a lost machine, a healthy one is released, and the number of replicas changes. The operator never costs etcd
//! its quorum.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use testbed::machine::Machine;
use testbed::stage::NAMESPACE;
use testbed::wait::block_until;

use super::NAME;
use crate::cluster::Cluster;
use crate::edits;
use crate::manifest::{Base, Edit, items};
use crate::membership::{annotate, boot_as, entry, leader, wait_members};
use crate::stage::{MACHINES_LIMIT, SEED_LIMIT};
use crate::{etcd, kills};

/// Has the spec list so many machines, with the shortest timeout for lost ones.
pub fn list_machines(cluster: &Cluster, count: u8) -> Result<()> {
    cluster.edit(&more_machines(count))
}

fn more_machines(count: u8) -> Edit {
    Edit::of(Base::Demo)
        .and(edits::short_loss_timeout())
        .modify_spec(move |spec| {
            let machines = items(&mut spec["machines"]);
            for machine in (1..=count).map(entry) {
                if machines
                    .iter()
                    .all(|listed| listed["name"] != machine["name"])
                {
                    machines.push(machine);
                }
            }
        })
}

/// Waits for a member that has not started and is not among the `known` slots, and boots its machine with a fresh disk.
pub fn boot_next(cluster: &Cluster, known: &mut Vec<Value>) -> Result<Arc<Machine>> {
    let slot = block_until("a new member", MACHINES_LIMIT, || {
        let is_new = |slot: &Value| {
            slot["started"] != true && known.iter().all(|it| it["name"] != slot["name"])
        };
        cluster
            .slots()?
            .into_iter()
            .find(is_new)
            .context("there is none")
    })?;
    let text = |field: &str| slot[field].as_str().with_context(|| slot.to_string());
    let number = text("machine")?.trim_start_matches("cp-").parse()?;
    let machine = boot_as(cluster, number, text("name")?)?;
    known.push(slot);
    Ok(machine)
}

/// Waits until the ledger has so many members, and the status and etcd itself list these as voters. Returns their machines.
fn wait_voters(cluster: &Cluster, count: usize) -> Result<Vec<String>> {
    let slots = block_until(&format!("{count} members"), MACHINES_LIMIT, || {
        let slots = cluster.slots()?;
        ensure!(slots.len() == count, "{slots:?}");
        Ok(slots)
    })?;
    let mut wanted = Vec::from_iter(slots.iter().filter_map(|slot| slot["name"].as_str()));
    wanted.sort_unstable();
    wait_members(cluster, &wanted)?;
    let machines = cluster.serving()?;
    let members = etcd::members(&machines[count - 1])?;
    let voters = members.iter().filter(|it| !it.learner).map(|it| &it.name);
    ensure!(members.len() == count && voters.eq(wanted), "{members:?}");
    ensure!(cluster.etcd_status()?["clusterID"] == members[0].cluster_id);
    Ok(machines.iter().map(|it| it.name().to_owned()).collect())
}

/// cp-2 is lost for good. cp-4 takes its place, and only has to be booted.
pub fn lost_machine(cluster: &Cluster) -> Result<()> {
    kills::with_an_operator(cluster.stage, NAME, |stage| {
        let revisions = || {
            let rows = cluster.status()?["machines"].take();
            let of = |name: &str| {
                let row = rows.as_array()?.iter().find(|row| row["name"] == name);
                row?["revision"].as_str().map(str::to_owned)
            };
            of("cp-1").zip(of("cp-3")).with_context(|| rows.to_string())
        };
        list_machines(cluster, 4)?;
        let (before, lost, writer) = (revisions()?, stage.named("cp-2")?, cluster.writer()?);
        lost.power_off()?;
        boot_as(cluster, 4, "cp-4_1")?;
        ensure!(wait_voters(cluster, 3)? == ["cp-1", "cp-3", "cp-4"]);
        writer.end()?;
        ensure!(revisions()? == before, "a machine that runs looks outdated");
        // It comes back with its old disk, and must not join again.
        lost.boot()?;
        lost.wait_booted(MACHINES_LIMIT)?;
        wait_voters(cluster, 3)?;
        // Its Node, and with it the StatefulSet's pod, stays until the machine is declared gone.
        lost.power_off()?;
        cluster.edit(&without_machine("cp-2"))
    })
}

fn without_machine(name: &'static str) -> Edit {
    Edit::of(Base::Demo)
        .after(more_machines(4))
        .modify_spec(move |spec| {
            items(&mut spec["machines"]).retain(|machine| machine["name"] != name);
        })
}

pub fn released_leader(cluster: &Cluster) -> Result<()> {
    kills::with_an_operator(cluster.stage, NAME, |stage| {
        list_machines(cluster, 4)?;
        let ((_, machine), writer) = (leader(cluster)?, cluster.writer()?);
        annotate(
            cluster,
            &machine,
            "seedbed.dev/release-requested=maintenance",
        )?;
        boot_next(cluster, &mut Vec::new())?;
        let voters = wait_voters(cluster, 3)?;
        ensure!(!voters.contains(&machine), "{voters:?}");
        writer.end()?.check_went_on()?;
        wait_released(cluster, &machine)?;
        stage.named(&machine)?.power_off()?;
        annotate(cluster, &machine, "seedbed.dev/release-requested-")
    })
}

fn wait_released(cluster: &Cluster, machine: &str) -> Result<()> {
    block_until("the release", SEED_LIMIT, || {
        let secret = format!("{}-{machine}", cluster.name);
        let secret = cluster.stage.get("secret", &secret)?;
        let released = &secret["metadata"]["annotations"]["seedbed.dev/released"];
        ensure!(released.is_string(), "{machine} is not released");
        ensure!(
            secret["data"].is_null(),
            "{machine} still has its user data"
        );
        let certs = format!("{}-{machine}-certs", cluster.name);
        let certs = cluster.stage.get("secret", &certs)?;
        ensure!(certs["data"].is_null(), "{machine} still has its keys");
        Ok(())
    })?;
    // The released machine's API server has lost its etcd. Requests to it hang until the load balancer notices.
    block_until("the Node to go", MACHINES_LIMIT, || {
        let list = ["get", "nodes", "-o", "name", "--request-timeout=5s"];
        let nodes = cluster.kubectl(&list)?;
        ensure!(!nodes.contains(&format!("node/{machine}\n")), "{nodes}");
        Ok(())
    })
}

pub fn five_and_back(cluster: &Cluster) -> Result<()> {
    kills::with_an_operator(cluster.stage, NAME, |stage| {
        let scale = |replicas| {
            stage.kubectl(&[
                "-n",
                NAMESPACE,
                "scale",
                "controlplane",
                NAME,
                "--replicas",
                replicas,
            ])
        };
        list_machines(cluster, 5)?;
        let (writer, mut booted) = (cluster.writer()?, Vec::new());
        scale("5")?;
        boot_next(cluster, &mut booted)?;
        boot_next(cluster, &mut booted)?;
        wait_voters(cluster, 5)?;
        scale("3")?;
        wait_voters(cluster, 3)?;
        ensure!(cluster.etcd_status()?["replicas"] == 3);
        writer.end()?.check_went_on()
    })
}

validate![more_machines(5), without_machine("cp-2")];
