//! A cluster with the manifest of 0.2 takes the built-in addons, and keeps them through bad days. The suite `vm` enforces policies.

pub mod metrics;
mod network;

use anyhow::Result;
use serde_json::json;

use crate::journey;
use crate::manifest::{Base, Edit};
use crate::site::{Site, Steps, on_servers};
use crate::workloads::{found, is_healthy};

const STEPS: Steps = steps![
    network::from_a_config_map,
    network::broken_version,
    network::unenforced_policies,
    network::load_balancers,
    metrics::missing_image,
    metrics::autoscaler,
    metrics::dead_server,
    metrics::rotation_and_restore,
];
const DUAL_STACK: Steps = steps![network::dual_stack];

#[test]
fn journey() {
    journey::run(&[
        (STEPS, |steps| {
            on_servers(4, "10.0.0.10", |site| {
                if !steps.begin_with("from_a_config_map") {
                    found(site)?;
                }
                steps.run(|step| step(site).and_then(|()| is_healthy(site)))
            })
        }),
        (DUAL_STACK, |steps| {
            on_servers(2, "", |site| steps.run(|step| step(site)))
        }),
    ]);
}

/// Replaces the addons in `cluster.yaml`: Flannel of this version, and `others` by name and version.
fn list(site: &Site, flannel: &str, others: &[(&str, &str)]) -> Result<()> {
    site.change(&with_addons(flannel, others))
}

fn with_addons(flannel: &str, others: &[(&str, &str)]) -> Edit {
    let entry = |addon: &str, name: &str, version: &str| json!({"name": addon, "builtin": {"name": name, "version": version}});
    let mut addons = vec![entry("network", "flannel", flannel)];
    addons.extend(
        others
            .iter()
            .map(|(name, version)| entry(name, name, version)),
    );
    addons.extend(
        ["policies", "metrics"].map(|of_preset| json!({"name": of_preset, "disabled": true})),
    );
    Edit::of(Base::Init).spec(json!({"addons": addons}))
}

validate![with_addons(
    "v0.99.0",
    &[
        ("metrics-server", "v0.99.0"),
        ("network-policies", "v1.2.0")
    ]
)];
