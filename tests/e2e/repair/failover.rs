//! `fastFailover`: whose pods are marked as not ready, and that a mistake undoes itself.

use std::thread::sleep;
use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::json;

use crate::manifest::{Base, Edit};
use crate::site::Site;

const WORKER: &str =
    "kubectl get pods -A --field-selector spec.nodeName=server-4,status.phase=Running";
const EVENTS: &str = "kubectl get events --field-selector reason=MachineSilent -o name";
/// Enough for an overdue Lease and a silent machine to be noticed, and less than Kubernetes waits.
const NOTICED: Duration = Duration::from_secs(22);

/// Its Lease is overdue, but its machine answers and its pods serve.
pub fn stopped_kubelet(site: &Site) -> Result<()> {
    marks_nothing(site, || {
        site.on(4, "systemctl stop kubelet")?;
        sleep(NOTICED);
        site.on(4, "systemctl start kubelet").map(drop)
    })
}

/// The worker is only cut off, so its return shows what follows a mistake. `watched` checks that its Node stays Ready.
pub fn silent_worker(site: &Site) -> Result<()> {
    let containers = format!(
        "{WORKER} -l seedbed.dev/pod-check!=start -o jsonpath={{..containerStatuses[*].containerID}}"
    );
    let reasons = format!(
        r#"{WORKER} -o 'jsonpath={{.items[*].status.conditions[?(@.type=="Ready")].reason}}'"#
    );
    let endpoints = r#"kubectl get endpointslices -A -o 'jsonpath={.items[*].endpoints[?(@.nodeName=="server-4")].conditions.ready}'"#;
    let before = site.run(&containers)?;
    ensure!(
        site.run(endpoints)?.contains("true"),
        "the worker serves nothing"
    );

    cut_off(site)?;
    site.until(
        "Services to leave the worker",
        &format!("{endpoints} | grep -v true"),
    )?;
    let (found, taints) = (
        site.run(&reasons)?,
        site.run("kubectl get node server-4 -o jsonpath={.spec.taints}")?,
    );
    site.unblock(4)?;
    ensure!(
        found.contains("MachineSilent") && taints.is_empty(),
        "{found} {taints}"
    );
    ensure!(!site.run(EVENTS)?.is_empty(), "there is no event");

    site.until(
        "its pods to be ready again",
        &format!("! {reasons} | grep MachineSilent"),
    )?;
    ensure!(site.run(&containers)? == before, "its pods have restarted");
    Ok(())
}

/// The field takes effect in a running cluster.
pub fn failover_turned_off(site: &Site) -> Result<()> {
    let set = |enabled: bool, test: &str| {
        site.change(&fast_failover(enabled))?;
        site.up()?;
        (1..=3).try_for_each(|server| {
            site.on(
                server,
                &format!("test {test} /etc/seedbed/fast-failover.json"),
            )
            .map(drop)
        })
    };
    set(false, "! -e")?;
    marks_nothing(site, || {
        cut_off(site)?;
        sleep(NOTICED);
        site.unblock(4)
    })?;
    set(true, "-e")
}

fn cut_off(site: &Site) -> Result<()> {
    site.block(4, &["iifname eth0", "oifname eth0"])
}

fn marks_nothing(site: &Site, fault: impl FnOnce() -> Result<()>) -> Result<()> {
    let before = site.run(EVENTS)?;
    fault()?;
    let after = site.run(EVENTS)?;
    ensure!(after == before, "pods were marked: {after}");
    Ok(())
}

fn fast_failover(enabled: bool) -> Edit {
    Edit::of(Base::Init).spec(json!({"fastFailover": {"enabled": enabled}}))
}

validate![fast_failover(false)];
