//! What a real Prometheus makes of the operator's metrics, with the chart's rules and dashboard. Steps for other tests.

use std::time::Instant;

use anyhow::{Result, ensure};
use serde_json::Value;
use testbed::machine::Machine;
use testbed::prometheus::Prometheus;
use testbed::stage::NAMESPACE;
use testbed::wait::block_until;

use crate::cluster::Cluster;
use crate::stage::{MACHINES_LIMIT, tell};

/// The most series of a cluster beside those of its conditions and findings.
const FIXED_SERIES: usize = 20;

fn labels(cluster: &Cluster<'_>) -> String {
    format!("namespace='{NAMESPACE}',name='{}'", cluster.name)
}

/// Waits until an alert fires with the cluster's name.
pub fn wait_for(prometheus: &Prometheus, cluster: &Cluster<'_>, alert: &str) -> Result<()> {
    let (labels, began) = (labels(cluster), Instant::now());
    let firing = format!("ALERTS{{alertname='{alert}',alertstate='firing',{labels}}}");
    block_until(alert, MACHINES_LIMIT, || prometheus.value(&firing))?;
    tell(
        &cluster.name,
        &format!("{alert} after {:?}", began.elapsed()),
    );
    Ok(())
}

/// Kills one machine of three, in a healthy cluster with agents and `spec.backup`.
pub fn tell_of_a_dead_machine(
    prometheus: &Prometheus,
    cluster: &Cluster<'_>,
    machine: &Machine,
) -> Result<()> {
    let (labels, began) = (labels(cluster), Instant::now());
    let value = |metric: &str| prometheus.value(&format!("seedbed_{metric}{{{labels}}}"));
    block_until("a backup, and no alert", MACHINES_LIMIT, || {
        ensure!(value("last_backup_seconds")? > 0.0, "no backup");
        let alerts = prometheus.query("ALERTS")?;
        ensure!(alerts.is_empty(), "{alerts:?}");
        ensure!(value("etcd_fault_tolerance")? == 1.0);
        Ok(())
    })?;

    machine.power_off()?;
    wait_for(prometheus, cluster, "SeedbedEtcdMemberLost")?;
    block_until("data for every query", MACHINES_LIMIT, || {
        let empty = prometheus.without_data()?;
        ensure!(empty.is_empty(), "{empty:?}");
        ensure!(value("etcd_voters")? == 3.0 && value("etcd_healthy_voters")? == 2.0);
        ensure!(value("etcd_fault_tolerance")? == 0.0);
        let (size, quota) = (
            value("etcd_database_size_bytes")?,
            value("etcd_database_quota_bytes")?,
        );
        ensure!(
            size > 100_000.0 && quota == 2f64.powi(31),
            "{size} of {quota}"
        );
        let series = prometheus.query(&format!("{{__name__=~'seedbed_.*',{labels}}}"))?;
        let most = FIXED_SERIES + conditions_and_findings(cluster)?;
        ensure!(
            series.len() <= most,
            "{} of {most}: {series:?}",
            series.len()
        );
        Ok(())
    })?;
    tell(&cluster.name, &format!("alerts took {:?}", began.elapsed()));
    Ok(())
}

/// Each has one series.
fn conditions_and_findings(cluster: &Cluster<'_>) -> Result<usize> {
    let statuses = [cluster.status()?, cluster.etcd_status()?];
    let lists = statuses
        .iter()
        .flat_map(|status| [&status["conditions"], &status["findings"]]);
    Ok(lists.filter_map(Value::as_array).map(Vec::len).sum())
}
