//! The chart's alerts, with the real promtool.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use testbed::prometheus::{rules, selectors};
use testbed::{packages, progress};

use super::{only, render, root};

/// The unit tests of the rules.
const CASES: &str = include_str!("alerts.test.yaml");

#[test]
fn the_rendered_rules_are_valid_and_fire_when_they_should() -> Result<()> {
    packages::ensure(&packages::PROMETHEUS)?;
    let objects = render(&["--set", "monitoring.rules.enabled=true"])?;
    let rendered = only(&objects, "PrometheusRule")["spec"].to_string();
    let folder = tempfile::tempdir()?;
    std::fs::write(folder.path().join("alerts.yaml"), rendered)?;
    // The Prometheus Operator names a job after its PodMonitor.
    let cases = CASES.replace("JOB", r#"job="seedbed-system/sb""#);
    std::fs::write(folder.path().join("cases.yaml"), cases)?;
    for arguments in [
        &["check", "rules", "--lint-fatal", "alerts.yaml"][..],
        &["test", "rules", "cases.yaml"],
    ] {
        progress::output(
            Command::new("promtool")
                .current_dir(&folder)
                .args(arguments),
        )?;
    }
    for rule in rules()? {
        let name = rule["alert"].as_str().context("no name")?;
        ensure!(CASES.contains(name), "{name} has no test");
    }
    Ok(())
}

#[test]
fn every_alert_links_to_what_to_do() -> Result<()> {
    let page = std::fs::read_to_string(root().join("docs/monitoring.md"))?;
    let rules = rules()?;
    ensure!(page.matches("\n### Seedbed").count() == rules.len());
    for rule in rules {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let name = text(&rule["alert"]);
        let link = format!("/docs/monitoring.md#{}", name.to_lowercase());
        ensure!(text(&rule["annotations"]["runbook_url"]).ends_with(&link));
        let (_, section) = page
            .split_once(&format!("\n### {name}\n\n"))
            .with_context(|| format!("no section {name}"))?;
        let when = format!(
            "({}, after {}).",
            text(&rule["labels"]["severity"]),
            text(&rule["for"])
        );
        let first = section.lines().next().unwrap_or_default();
        ensure!(first.ends_with(&when), "{name} is {when}");
        let summary = text(&rule["annotations"]["summary"]);
        let is_named = summary.starts_with("{{ $labels.namespace }}/{{ $labels.name }} ");
        ensure!(is_named || name == "SeedbedOperatorAbsent", "{summary}");
    }
    Ok(())
}

/// A rule with a misspelt reason would never fire. That page is generated from the program's tables.
#[test]
fn rules_name_conditions_and_reasons_that_exist() -> Result<()> {
    let known = std::fs::read_to_string(root().join("docs/conditions.md"))?;
    let (rules, mut seen) = (rules()?, 0);
    let matchers = rules.iter().flat_map(selectors).flat_map(|(_, all)| all);
    for matcher in matchers.filter(|text| text.starts_with("type") || text.starts_with("reason")) {
        for word in matcher.split('"').nth(1).context("no value")?.split('|') {
            ensure!(known.contains(&format!("\n| `{word}` |")), "{word}");
            seen += 1;
        }
    }
    ensure!(seen > 10);
    Ok(())
}
