//! docs/metrics.md, generated from a scrape of `/metrics`.

use std::time::Duration;

use jiff::Timestamp;
use seedbed::runtime::metrics::{Metrics, OBJECT_METRICS};

use crate::generated;

/// The end of the page.
const ALERTS: &str = "
## Alerts

The chart has [alerts and a dashboard](monitoring.md#alerts).
";

/// One metric, as Prometheus knows it.
struct Row<'a> {
    /// Name in queries; without `_bucket`, `_sum` and `_count`.
    name: &'a str,
    type_: &'a str,
    labels: Vec<&'a str>,
    meaning: &'a str,
}

/// The metrics with a value other than zero.
fn rows(scraped: &str) -> Vec<Row<'_>> {
    let mut rows: Vec<Row<'_>> = Vec::new();
    let (mut meaning, mut type_) = ("", "");
    for line in scraped.lines() {
        if let Some(help) = line.strip_prefix("# HELP ") {
            meaning = help.split_once(' ').expect("a text").1;
        } else if let Some(family) = line.strip_prefix("# TYPE ") {
            type_ = family.split_once(' ').expect("a type").1;
        } else if let Some((series, value)) = line.rsplit_once(' ')
            && !line.starts_with('#')
            && value.parse() != Ok(0.0)
        {
            let (name, labels) = series.split_once('{').unwrap_or((series, ""));
            let name = ["_bucket", "_sum", "_count"]
                .iter()
                .find_map(|end| name.strip_suffix(end))
                .unwrap_or(name);
            let labels = labels
                .split(',')
                .filter_map(|label| Some(label.split_once('=')?.0));
            let labels = labels.filter(|label| *label != "le").collect();
            if rows.last().is_none_or(|last| last.name != name) {
                rows.push(Row {
                    name,
                    type_,
                    labels,
                    meaning,
                });
            }
        }
    }
    rows
}

#[test]
fn docs_list_every_metric() {
    let metrics = Metrics::default();
    metrics.reconciled("ControlPlane", Duration::from_millis(3));
    metrics.reconcile_failed("EtcdCluster", "transient", "etcd_unreachable");
    metrics.membership_step("Promote");
    metrics.certificates_expire("ControlPlane", "1", Timestamp::MAX);
    metrics.served_certificates_expire("ControlPlane", "1", [("kubelet", Timestamp::MAX)]);
    metrics.conditions("EtcdCluster", "1", [["Ready", "False", "QuorumLost"]]);
    metrics.backed_up(
        "1",
        ["clusters".into(), "prod".into()],
        Some(Timestamp::MAX),
    );
    metrics.watch_failed("Secret");
    metrics.keys_generated("ECDSA-P256", 7);
    metrics.api_request("get");
    metrics.event_failed();
    metrics.leading(true);
    let scraped = metrics.encode();
    let rows = rows(&scraped);

    // `unused.rs` checks that the program calls these functions, too.
    let source = include_str!("../../crates/clients/src/runtime/metrics.rs");
    let registered = source.matches("registry.register(").count();
    assert_eq!(
        rows.len(),
        registered,
        "a registered metric is not set above:\n{scraped}"
    );

    let mut text = "\
<!-- Generated from crates/clients/src/runtime/metrics.rs by `UPDATE=1 cargo test --test offline metrics`; do not edit. -->
# Metrics

Every replica serves its metrics at `/metrics` on port 8080 (`--health-address`), in the OpenMetrics text format. Only
the leader reconciles objects. A series with `namespace` and `name` goes when its object goes. The EtcdCluster of stacked
etcd has the name of its ControlPlane.

| Metric | Type | Labels | Meaning |
|---|---|---|---|
"
    .to_owned();
    for Row {
        name,
        type_,
        labels,
        meaning,
    } in rows
    {
        let labels: Vec<String> = labels.iter().map(|label| format!("`{label}`")).collect();
        text += &format!(
            "| `{name}` | {type_} | {} | {meaning} |\n",
            labels.join(", ")
        );
    }
    for (name, further, meaning) in OBJECT_METRICS {
        let labels = [&["kind", "namespace", "name"][..], further]
            .concat()
            .join("`, `");
        text += &format!("| `seedbed_{name}` | gauge | `{labels}` | {meaning}. |\n");
    }
    text += ALERTS;
    generated::check("docs/metrics.md", &text);
}
