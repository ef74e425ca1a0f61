//! Changes the machines of a ControlPlane, and boots them as their members.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use testbed::machine::Machine;
use testbed::stage::{NAMESPACE, condition_of};
use testbed::wait::block_until;

use crate::cluster::Cluster;
use crate::edits;
use crate::manifest::{Base, Edit};
use crate::stage::{MACHINES_LIMIT, machine, tell};

/// Gives a ControlPlane this number of machines and replicas, and the shortest timeout for lost ones.
pub(super) fn with_machines(machines: u8, replicas: u8) -> Edit {
    let inventory = Value::from_iter((1..=machines).map(entry));
    Edit::of(Base::Demo)
        .spec(json!({"machines": inventory, "replicas": replicas}))
        .and(edits::short_loss_timeout())
}

/// The entry of a machine of the stage in a spec.
pub(super) fn entry(number: u8) -> Value {
    let (name, address) = machine(number);
    json!({"name": name, "address": address})
}

/// Waits until a machine's config for this member is published, and boots the machine from it.
pub(super) fn boot_as(cluster: &Cluster<'_>, number: u8, member: &str) -> Result<Arc<Machine>> {
    let (name, address) = machine(number);
    let began = Instant::now();
    let what = format!("the machine config for {member}");
    block_until(&what, MACHINES_LIMIT, || {
        let slots = cluster.slots()?;
        let slot = slots.iter().find(|slot| slot["machine"] == name.as_str());
        let slot = slot.with_context(|| format!("{name} has no member: {slots:?}"))?;
        ensure!(slot["name"] == member, "{name} has another member: {slot}");
        let config = cluster.stage.user_data(&cluster.name, &name)?;
        let manifest = crate::user_data::parse(&config);
        let etcd = manifest
            .write_files
            .iter()
            .find(|file| file.path == "/etc/kubernetes/manifests/etcd.yaml")
            .context("no manifest of etcd")?;
        let text = String::from_utf8(etcd.bytes())?;
        ensure!(text.contains(&format!("--name={member}\n")), "{text}");
        Ok(())
    })?;
    tell(
        &cluster.name,
        &format!(
            "{member} has a machine config after {:.1} s",
            began.elapsed().as_secs_f64()
        ),
    );
    let machine = cluster.stage.provision(&cluster.name, &name, address)?;
    machine.boot()?;
    Ok(machine)
}

/// Waits until etcd has exactly these voters, all of them healthy, and the control plane is Ready. Returns how long that took.
pub(super) fn wait_members(cluster: &Cluster<'_>, wanted: &[&str]) -> Result<Duration> {
    let began = Instant::now();
    block_until(&format!("the voters {wanted:?}"), MACHINES_LIMIT, || {
        let object = cluster.stage.get("etcdcluster", &cluster.name)?;
        let status = &object["status"];
        let rows = status["members"].as_array().context("no members")?;
        let mut voters: Vec<&str> = rows
            .iter()
            .filter(|row| row["role"] == "Voter" && row["healthy"] == true)
            .filter_map(|row| row["name"].as_str())
            .collect();
        voters.sort_unstable();
        let settled = condition_of(&object, "MembershipSettled") == Some("True");
        ensure!(
            voters == wanted && rows.len() == wanted.len() && settled,
            "{status:#}"
        );
        Ok(())
    })?;
    cluster.wait_ready()?;
    Ok(began.elapsed())
}

/// Name and machine of the leading member.
pub(super) fn leader(cluster: &Cluster<'_>) -> Result<(String, String)> {
    let status = cluster.etcd_status()?;
    let rows = status["members"].as_array().context("no members")?;
    let leader = rows.iter().find(|row| row["leader"] == true);
    let leader = leader.context("no leader")?;
    let text = |field: &str| leader[field].as_str().map(str::to_owned).context("no text");
    Ok((text("name")?, text("machine")?))
}

pub(super) fn annotate(cluster: &Cluster<'_>, machine: &str, annotation: &str) -> Result<()> {
    let secret = format!("{}-{machine}", cluster.name);
    let annotate = ["-n", NAMESPACE, "annotate", "secret", &secret, annotation];
    cluster.stage.kubectl(&annotate).map(drop)
}

validate![with_machines(4, 3), with_machines(3, 1)];
