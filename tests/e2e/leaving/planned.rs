//! Removals that somebody has asked for.

use std::time::Instant;

use anyhow::{Result, ensure};
use serde_json::json;
use testbed::wait::block_until;

use super::cluster::{Cluster, WORKER, entry, with_worker};
use crate::manifest::{Base, Edit};
use crate::site::{CONTROL_PLANE, POOL};
use crate::stage::{MACHINES_LIMIT, tell};
use crate::workloads::without_failed_calls;

/// One edit replaces the server that runs the StatefulSet.
pub fn replaced_server(cluster: &Cluster<'_>) -> Result<()> {
    let mut servers = cluster.voters()?;
    let old = std::mem::replace(&mut servers[2], cluster.free_server()?);
    cluster.move_writer_to(&old)?;
    let machine = cluster.machine(&old);
    let kept = "/var/lib/seedbed/agent/backups/kept /srv/volume";
    machine.shell_output(&format!(
        "for folder in {kept}; do mkdir -p $folder && echo data >$folder/file; done"
    ))?;
    let began = Instant::now();
    without_failed_calls(cluster.site, || {
        cluster.list(&servers, 3)?;
        cluster.awaits_voters(&servers)?;
        cluster.awaits_quiet(CONTROL_PLANE, &old)?;
        cluster.awaits_writer(|node| node != old)
    })?;
    tell(
        "leaving",
        &format!("a server is replaced in {:.0?}", began.elapsed()),
    );
    machine
        .shell_output(&format!("set -e; for folder in {kept}; do rm $folder/file; rmdir $folder; done; ! test -e /var/lib/etcd/member"))
        .map(drop)
}

/// The two servers stay listed, as blank spares.
pub fn five_to_three(cluster: &Cluster<'_>) -> Result<()> {
    let five = ["cp-1", "cp-2", "cp-3", "cp-4", "cp-5"];
    cluster.list(&five, 5)?;
    cluster.awaits_voters(&five)?;
    cluster.is_healthy()?;
    cluster.move_writer_to("cp-5")?;
    without_failed_calls(cluster.site, || {
        cluster.list(&five, 3)?;
        cluster.site.awaits("{.status.etcdMembers}", "3/3")?;
        let voters = cluster.voters()?;
        let mut surplus = five
            .iter()
            .filter(|name| !voters.iter().any(|voter| voter == *name));
        surplus.try_for_each(|name| cluster.awaits_quiet(CONTROL_PLANE, name))
    })
}

/// A budget blocks the drain of the only worker, while the operator is killed. The request is taken back, and made again.
pub fn removed_worker(cluster: &Cluster<'_>) -> Result<()> {
    let site = cluster.site;
    cluster.add_worker()?;
    cluster.move_writer_to(WORKER)?;
    cluster.apply(&json!({"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": "only-writer"},
        "spec": {"minAvailable": 1, "selector": {"matchLabels": {"app": "writer"}}}}))?;
    let awaits_block = || {
        block_until("the finding", MACHINES_LIMIT, || {
            let findings = site.get(POOL)?["status"]["findings"].to_string();
            let has_all = ["DrainBlocked", "default/writer-0", "only-writer"]
                .iter()
                .all(|word| findings.contains(word));
            ensure!(has_all, "{findings}");
            Ok(())
        })
    };
    without_failed_calls(site, || {
        site.patch(POOL, &no_workers())?;
        awaits_block()?;
        site.patch(POOL, &worker_again())?;
        cluster.is_healthy()?;
        cluster.awaits_writer(|node| node == WORKER)?;

        site.patch(POOL, &no_workers())?;
        cluster.awaits_row(POOL, WORKER, "drained", |row| row["stage"] == "Draining")?;
        site.run("kubectl -n seedbed-system delete pods -l app.kubernetes.io/name=seedbed --grace-period=0 --force")?;
        awaits_block()?;
        cluster.kubectl("delete poddisruptionbudget only-writer")?;
        cluster.awaits_quiet(POOL, WORKER)?;
        cluster.awaits_writer(|node| node != WORKER)
    })?;
    cluster.awaits_health(POOL)?;
    site.run(&format!("echo 'User ubuntu' | cat - .ssh/config >config; seedbed reset prod-workers {WORKER} -n clusters --yes --ssh-config config"))?;
    site.patch(POOL, &worker_again())?;
    cluster.awaits_health(POOL)
}

fn no_workers() -> Edit {
    Edit::of(Base::Example).after(with_worker()).spec_of(
        "NodePool",
        json!({"machines": [], "drain": {"timeout": "10s"}}),
    )
}

fn worker_again() -> Edit {
    Edit::of(Base::Example).after(no_workers()).spec_of(
        "NodePool",
        json!({"machines": [entry(WORKER)], "drain": null}),
    )
}

validate![no_workers(), worker_again()];
