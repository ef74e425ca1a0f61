//! Servers freeze, die and lose their power.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};
use testbed::application::Since;
use testbed::machine::Machine;
use testbed::wait::block_until;

use super::metrics;
use crate::edits;
use crate::manifest::{Base, Edit};
use crate::site::Site;
use crate::stage::{MACHINES_LIMIT, tell};
use crate::workloads::{is_healthy, members};

pub fn frozen_holder(site: &Site) -> Result<()> {
    let frozen = site.holder()?;
    frozen.shell_output("systemctl kill -s STOP seedbed-virtual-ip")?;
    site.moves_away_from(frozen)?;
    frozen.shell_output("systemctl kill -s CONT seedbed-virtual-ip")?;
    for _ in 0..20 {
        ensure!(
            site.holder()?.name() != frozen.name(),
            "it has taken the address again"
        );
        std::thread::sleep(Duration::from_millis(200));
    }
    Ok(())
}

/// The server of the operator's leader and of a pod of metrics-server stays away until its member is removed, and then joins again on its old disk.
pub fn dead_server(site: &Site) -> Result<()> {
    site.edit(&edits::short_loss_timeout())?;
    let lost = server_of_leader_and_metrics(site)?;
    let since = Since::now();
    lost.unplug().and_then(|()| lost.power_off())?;
    site.moves_away_from(lost)?;
    site.awaits("{.status.readyMachines}", "2/3")?;
    site.finds("MachineDown", Some(lost))?;
    calls_recover(site, lost, since)?;
    metrics::autoscaler(site)?;

    let slot = |field: &str, wanted: Value| {
        block_until(
            &format!("a member with {field} {wanted}"),
            MACHINES_LIMIT,
            || {
                let slots =
                    site.get("etcdclusters.seedbed.dev/prod")?["status"]["ledger"]["slots"].take();
                let mut all = slots.as_array().into_iter().flatten();
                let found =
                    all.find(|slot| slot["machine"] == lost.name() && slot[field] == wanted);
                found.map(drop).with_context(|| slots.to_string())
            },
        )
    };
    slot("generation", json!(1))?;
    lost.boot()?;
    slot("promoted", json!(true))?;
    let data = fs::read_dir(lost.file("/var/lib/etcd"))?.flatten();
    let aside = data.filter(|entry| entry.file_name().to_string_lossy().starts_with("member."));
    ensure!(aside.count() == 1, "the old data was not kept");
    site.edit(&default_loss_timeout())
}

/// Each runs on two of the three servers, so one of the operator's replicas has metrics-server beside it.
fn server_of_leader_and_metrics<'a>(site: &'a Site) -> Result<&'a Machine> {
    let leader = r#"pod "$(kubectl -n seedbed-system get lease seedbed -o jsonpath={.spec.holderIdentity} | cut -d_ -f1)""#;
    block_until("a leader beside metrics-server", MACHINES_LIMIT, || {
        is_healthy(site)?;
        let server = site.run(&format!(
            "kubectl -n seedbed-system get {leader} -o jsonpath={{.spec.nodeName}}"
        ))?;
        let with_metrics = site.run(
            "kubectl -n kube-system get pods -l k8s-app=metrics-server -o jsonpath={..nodeName}",
        )?;
        if !with_metrics.contains(&server) {
            site.run(&format!("kubectl -n seedbed-system delete {leader}"))?;
            bail!("the leader was on {server}, and metrics-server on {with_metrics}");
        }
        site.named(&server)
    })
}

/// Until its Node counts as lost, some calls go to its pods. Lookups have a second try, and another server.
fn calls_recover(site: &Site, lost: &Machine, since: Since) -> Result<()> {
    let others = || site.servers.servers.iter().filter(|it| it.is_on());
    block_until("calls without it", MACHINES_LIMIT, || {
        let since = Since::now();
        std::thread::sleep(Duration::from_secs(8));
        since.calls(others())?.check_none_failed()
    })?;
    let calls = since.calls(others())?;
    tell("operate", &format!("death of {}: {calls:?}", lost.name()));
    // Pods are only moved after five minutes.
    ensure!(calls.failing_for < Duration::from_secs(240), "{calls:?}");
    Ok(())
}

pub fn power_cut(site: &Site) -> Result<()> {
    let (before, all) = (members(site)?, || site.servers.servers.iter());
    all().try_for_each(Machine::power_off)?;
    all().try_for_each(Machine::boot)?;
    is_healthy(site)?;
    ensure!(members(site)? == before, "etcd has other members");
    Ok(())
}

fn default_loss_timeout() -> Edit {
    Edit::of(Base::Init)
        .after(edits::short_loss_timeout())
        .spec(json!({"etcd": {"nodeLoss": null}}))
}

validate![default_loss_timeout()];
