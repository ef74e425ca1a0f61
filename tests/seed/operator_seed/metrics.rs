//! The series that name an object, as a real Prometheus gets them.

use anyhow::ensure;
use seedbed::crd::{ControlPlane, NodePool};
use serde_json::json;
use testbed::packages;
use testbed::prometheus::Prometheus;
use testbed::wait::until;

use crate::minimal;
use crate::operator::Operator;
use crate::operator_objects::publish;
use crate::seed_stage::{SeedStage, Space};

#[test]
fn the_series_of_an_object_come_and_go_with_it() {
    packages::ensure(&packages::PROMETHEUS).unwrap();
    SeedStage::run("operator", async |stage| {
        let space = Space::new(stage, "series").await?;
        let operator = Operator::start(&space, "one", &[]).await?;
        let prometheus = Prometheus::start(&stage.seed, operator.health())?;
        publish(&space, &["goes".to_owned(), "stays".to_owned()]).await?;
        let pool = json!({"spec": {"controlPlaneRef": {"name": "stays"}, "maxNodes": 1}});
        space.create::<NodePool>(&minimal::node_pool(pool)).await?;
        let series = |name: &str| {
            let labels = format!("namespace='series',name='{name}'");
            prometheus.query(&format!("{{__name__=~'seedbed_.*',{labels}}}"))
        };

        until("the series of each kind", async || {
            let of = |kind: &str, name: &str, metric: &str, more: &str| {
                let labels = format!("kind='{kind}',namespace='series',name='{name}',{more}");
                prometheus.value(&format!("seedbed_{metric}{{{labels}}}"))
            };
            let own = |metric: &str, more: &str| of("ControlPlane", "goes", metric, more);
            own("object_condition", "type='Ready',status='False'")?;
            own("object_rollout_phase", "phase='Idle'")?;
            ensure!(own("object_ready_machines", "")? == 0.0);
            ensure!(own("object_reconcile_failed", "")? == 0.0);
            let now = prometheus.value("vector(time())")?;
            let years = |metric| own(metric, "").map(|at| ((at - now) / 365.0 / 86400.0).round());
            ensure!(years("object_cert_not_after_seconds")? == 1.0);
            ensure!(years("object_ca_not_after_seconds")? == 10.0);
            ensure!(of("EtcdCluster", "goes", "etcd_wanted_voters", "")? == 3.0);
            of("NodePool", "workers", "object_condition", "type='Ready'")?;
            // Machines that have not booted yet wait for somebody, but are no reason to wake anybody.
            let waiting =
                "alertname='SeedbedFindingWarning',reason='AwaitingMachines',severity='warning'";
            prometheus.value(&format!(
                "ALERTS{{{waiting},kind='ControlPlane',name='goes'}}"
            ))?;
            let alerts = prometheus.query(&format!("ALERTS unless ALERTS{{{waiting}}}"))?;
            ensure!(alerts.is_empty(), "{alerts:?}");
            Ok(())
        })
        .await?;
        // Every query is valid. Some have data only with machines and backups.
        let empty = prometheus.without_data()?;
        ensure!(empty.iter().any(|query| query.contains("last_backup")));

        space.delete::<ControlPlane>("goes").await?;
        space.delete::<NodePool>("workers").await?;
        until("the series to go", async || {
            let left = [series("goes")?, series("workers")?].concat();
            ensure!(left.is_empty(), "{left:?}");
            ensure!(!series("stays")?.is_empty(), "the scrape has failed");
            Ok(())
        })
        .await?;
        operator.stop().await?;
        until("an alert about the operator", async || {
            prometheus.value("ALERTS{alertname='SeedbedOperatorAbsent'}")
        })
        .await
        .map(drop)
    });
}
