//! Removals and reboots that somebody has asked for.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::json;
use testbed::wait::{Hopeless, block_until};

use super::cluster::{Cluster, WORKER, entry, with_worker};
use crate::edits;
use crate::manifest::{Base, Edit};
use crate::site::{CONTROL_PLANE, POOL};
use crate::stage::{MACHINES_LIMIT, SEED_LIMIT, tell};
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

/// Both objects want to reboot all their machines at once, while a volume is degraded.
pub fn reboots(cluster: &Cluster<'_>) -> Result<()> {
    let site = cluster.site;
    cluster.add_worker()?;
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    cluster.apply(&json!({"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": "volumes.storage.example"},
        "spec": {"group": "storage.example", "scope": "Namespaced", "names": {"kind": "Volume", "plural": "volumes"},
            "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}]}}))?;
    let set_volume = |robustness: &str| {
        let volume = json!({"apiVersion": "storage.example/v1", "kind": "Volume", "metadata": {"name": "data"}, "status": {"robustness": robustness}});
        block_until("the volume", SEED_LIMIT, || cluster.apply(&volume))
    };
    set_volume("degraded")?;
    let boots = || {
        let ids = cluster.kubectl("get nodes -o jsonpath={..bootID}")?;
        anyhow::Ok(Vec::from_iter(ids.split(' ').map(str::to_owned)))
    };
    let before = boots()?;
    let now = site.run("date -u +%FT%TZ")?;
    site.edit(&waits_for_volumes().and(reboot("ControlPlane", &now)))?;
    site.patch(POOL, &reboot("NodePool", &now))?;
    for object in [CONTROL_PLANE, POOL] {
        block_until("the wait for the volume", MACHINES_LIMIT, || {
            let turn = site.get(object)?["status"]["turn"].take();
            let message = turn["message"].as_str().context("no turn")?;
            ensure!(message.contains("degraded in default/data"), "{turn}");
            Ok(())
        })?;
    }
    ensure!(boots()? == before);
    without_failed_calls(site, || {
        set_volume("healthy")?;
        block_until("the reboots", 2 * MACHINES_LIMIT, || {
            std::thread::sleep(Duration::from_millis(500));
            // A machine of the testbed stays off after a reboot.
            for server in site.servers.servers.iter().filter(|server| !server.is_on()) {
                server.power_off().and_then(|()| server.boot())?;
            }
            let nodes = cluster.kubectl("get nodes --no-headers")?;
            let out = nodes
                .lines()
                .filter(|node| !node.contains(" Ready "))
                .count();
            ensure!(
                out < 2,
                Hopeless(format!("two Nodes are out of service:\n{nodes}"))
            );
            ensure!(
                out == 0 && boots()?.iter().all(|id| !before.contains(id)),
                "{nodes}"
            );
            Ok(())
        })
    })?;
    site.edit(&waits_for_nothing())?;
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

fn reboot(kind: &'static str, after: &str) -> Edit {
    Edit::of(Base::Example)
        .after(with_worker())
        .spec_of(kind, json!({"rollout": {"reboot": {"after": after}}}))
}

fn waits_for_volumes() -> Edit {
    let volumes = json!({"apiVersion": "storage.example/v1", "resource": "volumes", "field": "status.robustness", "notIn": ["degraded"]});
    Edit::of(Base::Example).spec(json!({"rollout": {"waitFor": [volumes]}}))
}

fn waits_for_nothing() -> Edit {
    Edit::of(Base::Example)
        .after(waits_for_volumes())
        .spec(json!({"rollout": {"waitFor": null}}))
}

validate![
    no_workers(),
    worker_again(),
    reboot("ControlPlane", edits::EXAMPLE_TIME),
    reboot("NodePool", edits::EXAMPLE_TIME),
    waits_for_volumes(),
    waits_for_nothing(),
];
