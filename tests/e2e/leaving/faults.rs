//! A server with the StatefulSet's pod is cut off, and a spare takes its place.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use testbed::wait::block_until;

use super::cluster::Cluster;
use crate::site::CONTROL_PLANE;
use crate::stage::{MACHINES_LIMIT, tell};

/// The pod keeps writing there, so it must not start elsewhere before the server is back and has stopped.
pub fn cut_off_server(cluster: &Cluster<'_>) -> Result<()> {
    let (lost, others) = lose_the_writer(cluster)?;
    cluster.awaits_voters(&others)?;
    awaits_finding(cluster, &lost)?;
    cluster.awaits_writer(|node| node == lost)?;
    cluster
        .site
        .servers
        .network
        .link_up(cluster.machine(&lost).name())?;
    cluster.awaits_quiet(CONTROL_PLANE, &lost)?;
    cluster.awaits_writer(|node| node != lost)
}

/// The finding's command declares it gone. It comes back all the same, with its old containers. This does not wait for the spare
/// first, because silence alone removes only one member an hour.
pub fn server_declared_gone(cluster: &Cluster<'_>) -> Result<()> {
    let (lost, others) = lose_the_writer(cluster)?;
    let command = awaits_finding(cluster, &lost)?;
    let machine = cluster.machine(&lost);
    // In place of storage that fences a Node once its volumes are detached.
    machine.shell_output("pkill -STOP -f 'read [i]d'")?;
    std::thread::sleep(Duration::from_secs(1));
    let began = Instant::now();
    cluster.site.run(&command)?;
    cluster.awaits_writer(|node| node != lost)?;
    tell(
        "leaving",
        &format!(
            "the StatefulSet writes again {:.1?} after the edit",
            began.elapsed()
        ),
    );
    cluster.awaits_voters(&others)?;
    cluster.awaits_health(CONTROL_PLANE)?;

    let began = Instant::now();
    cluster.site.servers.network.link_up(machine.name())?;
    cluster.awaits_quiet(CONTROL_PLANE, &lost)?;
    tell(
        "leaving",
        &format!(
            "the server is quiet {:.1?} after its return",
            began.elapsed()
        ),
    );
    Ok(())
}

/// Lists a spare, and cuts off the StatefulSet's server. Returns its name, and those of the other servers.
fn lose_the_writer(cluster: &Cluster<'_>) -> Result<(String, Vec<String>)> {
    let mut servers = cluster.voters()?;
    servers.push(cluster.free_server()?);
    cluster.list(&servers, 3)?;
    let lost = servers.remove(0);
    cluster.move_writer_to(&lost)?;
    cluster.machine(&lost).unplug()?;
    Ok((lost, servers))
}

/// Waits until the only finding is about the `lost` server, and names its pod. Returns the finding's command.
fn awaits_finding(cluster: &Cluster<'_>, lost: &str) -> Result<String> {
    let finding = block_until("one finding", MACHINES_LIMIT, || {
        let findings = cluster.site.get(CONTROL_PLANE)?["status"]["findings"].take();
        let Some([only]) = findings.as_array().map(Vec::as_slice) else {
            anyhow::bail!("{findings}");
        };
        let names_pod = only["evidence"].to_string().contains("default/writer-0");
        ensure!(
            only["reason"] == "MachineDown" && only["machine"] == lost && names_pod,
            "{only}"
        );
        Ok(only.clone())
    })?;
    tell("leaving", &finding.to_string());
    let command = finding["command"].as_str().context("no command")?;
    Ok(command.to_owned())
}
