//! A real Prometheus, which scrapes one operator and evaluates the chart's rules.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::process::{Process, Spawn};
use super::seed_access::Access;
use super::wait::LIMIT;
use super::{checkout, netns};

/// Where it listens, in the seed's network namespace.
const ADDRESS: (Ipv4Addr, u16) = (Ipv4Addr::LOCALHOST, 9090);

/// A running server. Dropping it kills it.
pub struct Prometheus {
    process: Process,
    netns: String,
}

impl Prometheus {
    /// Starts one beside a seed. Its alerts fire at once: `promtool test rules` checks how long they wait.
    pub fn start(seed: &Access, operator: SocketAddr) -> Result<Self> {
        let netns = seed.netns().context("the seed has no network of its own")?;
        let home = seed.state().join(format!("prometheus-{}", operator.port()));
        std::fs::create_dir(&home)?;
        let mut rules = rules()?;
        rules.iter_mut().for_each(|rule| rule["for"] = json!("0s"));
        let rules = json!({"groups": [{"name": "seedbed", "rules": rules}]});
        std::fs::write(home.join("rules.json"), rules.to_string())?;
        let config = json!({
            "global": {"scrape_interval": "2s", "evaluation_interval": "2s"},
            "rule_files": ["rules.json"],
            "scrape_configs": [
                {"job_name": "seedbed", "honor_labels": true, "static_configs": [{"targets": [operator]}]},
            ],
        });
        std::fs::write(home.join("config.json"), config.to_string())?;
        let mut server = Command::new("prometheus");
        server
            .current_dir(&home)
            .args(["--config.file=config.json", "--storage.tsdb.path=data"])
            .arg(format!(
                "--web.listen-address={}",
                SocketAddr::from(ADDRESS)
            ));
        let how = Spawn {
            netns: Some(netns.to_owned()),
            ..Spawn::default()
        };
        Ok(Self {
            process: Process::spawn(seed.state(), "prometheus", &server, &how)?,
            netns: netns.to_owned(),
        })
    }

    /// The labels and the value of each series that a query returns now.
    pub fn query(&self, query: &str) -> Result<Vec<(Value, f64)>> {
        self.process.check()?;
        let escaped: Vec<String> = query.bytes().map(|byte| format!("%{byte:02x}")).collect();
        // With this version, the answer has no chunks.
        let request = format!(
            "GET /api/v1/query?query={} HTTP/1.0\r\n\r\n",
            escaped.concat()
        );
        let mut stream = netns::inside(&self.netns, || Ok(TcpStream::connect(ADDRESS)?))?;
        stream.set_read_timeout(Some(LIMIT))?;
        stream.write_all(request.as_bytes())?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer)?;
        let failed = || format!("{query}: {answer}");
        let (_, body) = answer.split_once("\r\n\r\n").with_context(failed)?;
        let body: Value = serde_json::from_str(body).with_context(failed)?;
        let found = body["data"]["result"].as_array().with_context(failed)?;
        let series = |series: &Value| {
            let value = series["value"][1].as_str().with_context(failed)?;
            Ok((series["metric"].clone(), value.parse()?))
        };
        found.iter().map(series).collect()
    }

    /// The value of a query that has to return one series.
    pub fn value(&self, query: &str) -> Result<f64> {
        let found = self.query(query)?;
        ensure!(found.len() == 1, "{query} returns {found:?}");
        Ok(found[0].1)
    }

    /// The queries of the dashboard, and the selectors of the rules, that return no data.
    pub fn without_data(&self) -> Result<Vec<String>> {
        let mut empty = Vec::new();
        for query in [dashboard_queries()?, rule_selectors()?].concat() {
            if self.query(&query)?.is_empty() {
                empty.push(query);
            }
        }
        Ok(empty)
    }
}

fn chart_file(name: &str) -> Result<String> {
    let path = checkout().join("charts/seedbed/files").join(name);
    std::fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))
}

/// The chart's alerts.
pub fn rules() -> Result<Vec<Value>> {
    let file: Value = serde_saphyr::from_str(&chart_file("alerts.yaml")?)?;
    let groups = file["groups"].as_array().context("no groups")?.iter();
    let rules = groups.filter_map(|group| group["rules"].as_array());
    Ok(rules.flatten().cloned().collect())
}

/// Name and matchers of each selector in a rule.
pub fn selectors(rule: &Value) -> Vec<(&str, Vec<&str>)> {
    let parts = rule["expr"].as_str().unwrap_or_default().split("seedbed_");
    let parts = parts.skip(1).map(|part| {
        let (selector, _) = part.split_once('}').expect("a selector with a job");
        let (name, matchers) = selector.split_once('{').expect("a selector with a job");
        (name, matchers.split(", ").collect())
    });
    parts.collect()
}

/// A rule returns data only while something is wrong. So these are its selectors, with any state in place of the bad one.
fn rule_selectors() -> Result<Vec<String>> {
    let any_state = |matcher: &str| {
        let mut states = ["status", "reason", "phase", "severity"].into_iter();
        let state = states.find(|state| matcher.starts_with(state));
        state.map_or(matcher.to_owned(), |state| format!("{state}!=''"))
    };
    let rules = rules()?;
    let all = rules.iter().flat_map(selectors).map(|(name, matchers)| {
        let matchers: Vec<String> = matchers.into_iter().map(any_state).collect();
        format!("seedbed_{name}{{{}}}", matchers.join(","))
    });
    Ok(all.collect())
}

/// What Grafana asks for its panels and variables while "All" is chosen.
fn dashboard_queries() -> Result<Vec<String>> {
    let dashboard: Value = serde_json::from_str(&chart_file("dashboard.json")?)?;
    let list = |list: &Value| list.as_array().cloned().context("not a list");
    let mut queries = Vec::new();
    for panel in list(&dashboard["panels"])? {
        for target in list(&panel["targets"])? {
            queries.push(target["expr"].as_str().context("no query")?.to_owned());
        }
    }
    for variable in list(&dashboard["templating"]["list"])? {
        if variable["type"] == "query" {
            let call = variable["query"].as_str().unwrap_or_default();
            let call = call
                .trim_start_matches("label_values(")
                .trim_end_matches(')');
            let (selector, label) = call.rsplit_once(", ").context("no label")?;
            // Drops the series that lack the label.
            queries.push(format!("{selector} unless on ({label}) vector(1)"));
        }
    }
    let all = |query: &String| query.replace("$namespace", ".*").replace("$name", ".*");
    Ok(queries.iter().map(all).collect())
}
