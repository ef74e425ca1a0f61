//! Servers and workers are to reboot at once, while a volume is degraded.

use anyhow::{Context, Result, ensure};
use serde_json::json;
use testbed::clients::SOME;
use testbed::machine::Machine;
use testbed::wait::{Hopeless, block_until};

use crate::manifest::{Base, Edit};
use crate::site::{CONTROL_PLANE, POOL, Site};
use crate::stage::{MACHINES_LIMIT, SEED_LIMIT, tell};
use crate::workloads::{is_healthy, members, without_failed_calls};

const BOOT_IDS: &str = "kubectl get nodes --request-timeout=5s -o jsonpath={..bootID}";

pub fn all_machines(site: &Site) -> Result<()> {
    let members_before = members(site)?;
    let boots_before = site.run(BOOT_IDS)?;
    define_volumes(site)?;
    set_volume(site, "degraded")?;
    site.edit(&waits_for_volumes())?;
    site.run("seedbed reboot prod && seedbed reboot prod-workers")?;
    for object in [CONTROL_PLANE, POOL] {
        block_until("the wait for the volume", MACHINES_LIMIT, || {
            let turn = site.get(object)?["status"]["turn"].take();
            let message = turn["message"].as_str().context("no turn")?;
            ensure!(message.contains("degraded in default/data"), "{turn}");
            Ok(())
        })?;
    }
    ensure!(
        site.run(BOOT_IDS)? == boots_before,
        "a machine has rebooted"
    );

    let load = site.load(&SOME)?;
    without_failed_calls(site, || {
        set_volume(site, "healthy")?;
        reboot_in_turn(site, &boots_before)?;
        site.awaits_rollouts(&[CONTROL_PLANE, POOL])?;
        is_healthy(site)
    })?;
    // Each move of the virtual IP resets open connections.
    load.end()?.check_went_on()?;
    ensure!(members(site)? == members_before, "etcd has other members");
    site.servers.servers[..4]
        .iter()
        .try_for_each(check_clean_shutdown)?;
    site.edit(&waits_for_nothing())
}

/// A machine of the testbed stays off after a reboot, so this switches it on as its firmware would.
fn reboot_in_turn(site: &Site, boots_before: &str) -> Result<()> {
    let mut rebooted = Vec::new();
    block_until("the reboots", 2 * MACHINES_LIMIT, || {
        let servers = site.servers.servers.iter();
        let off = Vec::from_iter(servers.filter(|server| !server.is_on()));
        ensure!(off.len() < 2, Hopeless("two machines are off".to_owned()));
        for server in off {
            server.power_off()?;
            server.boot()?;
            tell("reboots", &format!("{} reboots", server.name()));
            rebooted.push(server.name());
        }
        let nodes = site.run("kubectl get nodes --no-headers --request-timeout=5s")?;
        let out_of_service = nodes.lines().filter(|node| !node.contains(" Ready "));
        let out_of_service = out_of_service.count();
        ensure!(
            out_of_service < 2,
            Hopeless(format!("two Nodes are out of service:\n{nodes}"))
        );
        let boots = site.run(BOOT_IDS)?;
        let are_new = boots.split(' ').all(|id| !boots_before.contains(id));
        ensure!(out_of_service == 0 && are_new, "{rebooted:?} have rebooted");
        Ok(())
    })?;
    rebooted.sort_unstable();
    ensure!(
        rebooted == ["server-1", "server-2", "server-3", "server-4"],
        "{rebooted:?}"
    );
    Ok(())
}

fn check_clean_shutdown(server: &Machine) -> Result<()> {
    let shutdown = server.shell_output("journalctl --boot=-1 _PID=1 --output=cat")?;
    // With cgroup v1, systemd may also wait for a scope that is already empty.
    let is_kill = |line: &&str| line.contains(".scope: Killing process");
    let killed = Vec::from_iter(shutdown.lines().filter(is_kill));
    ensure!(
        shutdown.contains("reboot.target") && killed.is_empty(),
        "a container has held up the reboot of {}: {killed:#?}",
        server.name()
    );
    Ok(())
}

fn define_volumes(site: &Site) -> Result<()> {
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    let definition = json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": "volumes.storage.example"},
        "spec": {
            "group": "storage.example", "scope": "Namespaced", "names": {"kind": "Volume", "plural": "volumes"},
            "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}],
        },
    });
    site.run(&format!("kubectl apply -f - <<<'{definition}'"))
        .map(drop)
}

fn set_volume(site: &Site, robustness: &str) -> Result<()> {
    let volume = json!({"apiVersion": "storage.example/v1", "kind": "Volume", "metadata": {"name": "data"}, "status": {"robustness": robustness}});
    let apply = format!("kubectl apply -f - <<<'{volume}'");
    block_until("the volume", SEED_LIMIT, || site.run(&apply)).map(drop)
}

fn waits_for_volumes() -> Edit {
    let volumes = json!({"apiVersion": "storage.example/v1", "resource": "volumes", "field": "status.robustness", "notIn": ["degraded"]});
    Edit::of(Base::Init).spec(json!({"rollout": {"waitFor": [volumes]}}))
}

fn waits_for_nothing() -> Edit {
    Edit::of(Base::Init)
        .after(waits_for_volumes())
        .spec(json!({"rollout": {"waitFor": null}}))
}

validate![waits_for_volumes(), waits_for_nothing()];
