//! `seedbed plan --old` for a commit that changes every cluster of a repository.

use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use serde_json::{Value, json};
use testbed::{progress, stage};

use super::report::{Report, median, seconds};

pub fn measure(report: &mut Report) -> Result<()> {
    let (few, many) = (plan(20)?, plan(200)?);
    report.goal(
        "plan --old for 20 clusters",
        "< 2 s",
        seconds(few),
        few < Duration::from_secs(2),
    );
    report.goal(
        "plan --old for 200 clusters",
        "≤ 12 times as long",
        seconds(many),
        many <= few * 12,
    );
    Ok(())
}

/// The median of three tries, for a patch release.
fn plan(count: usize) -> Result<Duration> {
    let folder = tempfile::tempdir()?;
    for (file, version) in [("old", "v1.37.2"), ("new", "v1.37.3")] {
        let documents = (0..count).flat_map(|number| cluster(&format!("c-{number}"), version));
        let text: String = documents
            .flat_map(|object| [object.to_string(), "\n---\n".to_owned()])
            .collect();
        std::fs::write(folder.path().join(file), text)?;
    }
    let mut times = Vec::new();
    for _ in 0..3 {
        let (mut seedbed, began) = (Command::new(stage::program()?), Instant::now());
        progress::output(
            seedbed
                .current_dir(&folder)
                .args(["plan", "--old", "old", "-f", "new"]),
        )?;
        times.push(began.elapsed());
    }
    median(&times).context("no tries")
}

/// Three servers and three workers.
fn cluster(name: &str, version: &str) -> [Value; 2] {
    let machines = |prefix: &str, first: u8| {
        [0, 1, 2].map(|n| json!({"name": format!("{prefix}-{n}"), "address": format!("10.0.0.{}", first + n)}))
    };
    let endpoint = json!({"host": "10.0.0.10", "virtualIP": {}});
    let specs = [
        (
            "ControlPlane",
            json!({"preset": "v0.4", "version": version, "endpoint": endpoint, "machines": machines("cp", 11)}),
        ),
        (
            "NodePool",
            json!({"controlPlaneRef": {"name": name}, "machines": machines("w", 21)}),
        ),
    ];
    specs.map(|(kind, spec)| json!({"apiVersion": "seedbed.dev/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec}))
}
