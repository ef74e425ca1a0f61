//! Settings with which an API server is ready, and locks out pods or the operator.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use testbed::progress::say;

use crate::manifest::{Base, Edit};
use crate::manual;
use crate::site::{CONTROL_PLANE, Site};
use crate::workloads::without_failed_calls;

const WRONG: &str = "seedbed up -f wrong.yaml --yes";

/// The first server gets its old files back, and `up` gives a reason with these `words`.
pub fn is_rolled_back(site: &Site, edit: &Edit, words: &str) -> Result<()> {
    let api_servers = || [1, 2, 3].map(|server| site.on(server, "pidof kube-apiserver").ok());
    let before = api_servers();
    site.write_manifest("wrong.yaml", edit)?;
    let roll_back = || {
        let output = site.fails(WRONG)?;
        say(&output);
        let (machine, cause) = site.awaits_failure(CONTROL_PLANE)?;
        site.may_lose(&[machine.name().trim_start_matches("server-").parse()?]);
        ensure!(cause.contains(words) && output.contains(words), "{cause}");
        site.up()
    };
    site.keeping_nodes_ready(|| without_failed_calls(site, roll_back))?;
    let restarted = before
        .into_iter()
        .zip(api_servers())
        .filter(|(old, new)| old != new);
    ensure!(restarted.count() == 1, "it has not stopped at one server");
    Ok(())
}

pub fn replaced_issuer(site: &Site) -> Result<()> {
    is_rolled_back(site, &only_issuer(), "refuses the tokens")
}

pub fn other_audience(site: &Site) -> Result<()> {
    is_rolled_back(site, &only_audience(), "refuses the tokens")
}

/// The scheduler answers, and is killed two seconds later. By then, the visit has gone on to the kubelet.
pub fn late_crash(site: &Site) -> Result<()> {
    is_rolled_back(site, &failing_probe(), "kube-scheduler has not answered")
}

pub fn no_rbac(site: &Site) -> Result<()> {
    site.write_manifest("wrong.yaml", &without_rbac())?;
    site.refuses(WRONG, &["lacks RBAC"])
}

pub fn always_pull_images(site: &Site) -> Result<()> {
    site.write_manifest("wrong.yaml", &always_pull())?;
    site.refuses(WRONG, &["nothing was changed", "AlwaysPullImages"])?;
    is_rolled_back(site, &always_pull_unchecked(), "cannot start")
}

/// Agents do not find the operator's Deployment without its label, so the change passes as it would with those of 0.3.
pub fn change_that_stops_the_operator(site: &Site) -> Result<()> {
    let label = "kubectl -n seedbed-system label deployment seedbed app.kubernetes.io/name";
    site.write_manifest("wrong.yaml", &always_pull_unchecked())?;
    site.run(&format!("{label}- && kubectl apply -f wrong.yaml"))?;
    site.awaits_rollouts(&[CONTROL_PLANE])?;
    site.run(&format!(
        "{label}=seedbed && kubectl -n seedbed-system delete pods --all"
    ))?;
    site.repairs("OperatorDown", None)?;
    (1..=3).try_for_each(|server| {
        let lacks_it = "! grep -z AlwaysPullImages /proc/$(pidof kube-apiserver)/cmdline";
        site.on(server, lacks_it).map(drop)
    })
}

/// Merges a block of the manual into the ControlPlane, and rolls that out.
pub fn roll_out(site: &Site, block: &str) -> Result<()> {
    let patch: Value = serde_saphyr::from_str(block)?;
    site.edit(&Edit::from_the_manual(&patch))?;
    site.keeping_nodes_ready(|| site.awaits_rollouts(&[CONTROL_PLANE]))
}

pub fn issuer_recipe(site: &Site) -> Result<()> {
    let old = site.run("kubectl create token default")?;
    without_failed_calls(site, || {
        roll_out(site, &manual::ISSUER_LAST.block()?)?;
        roll_out(site, &manual::ISSUER_FIRST.block()?)
    })?;
    let claims =
        site.run("kubectl create token default | cut -d. -f2 | tr _- /+ | base64 -d; true")?;
    ensure!(
        claims.contains(r#""iss":"https://oidc.example.net""#),
        "{claims}"
    );
    let answer = site.run(&format!(
        "curl -ks -o /dev/null -w '%{{http_code}}' -H 'Authorization: Bearer {old}' https://10.0.0.10:6443/api"
    ))?;
    ensure!(answer == "200", "an old token gets {answer}");
    Ok(())
}

fn only_issuer() -> Edit {
    Edit::of(Base::Init).argument(
        "apiServer",
        "service-account-issuer",
        "https://oidc.example.net",
    )
}

fn only_audience() -> Edit {
    Edit::of(Base::Init).argument("apiServer", "api-audiences", "vault")
}

fn failing_probe() -> Edit {
    let probe = json!({"httpGet": {"path": "/none"}, "initialDelaySeconds": 2, "periodSeconds": 1, "failureThreshold": 1});
    let container = json!({"name": "kube-scheduler", "startupProbe": null, "livenessProbe": probe});
    let patch = json!({"target": "kube-scheduler", "patch": json!({"spec": {"containers": [container]}}).to_string()});
    Edit::of(Base::Init)
        .argument("apiServer", "event-ttl", "2h")
        .spec(json!({"patches": [patch], "kubelet": {"config": {"maxPods": 100}}}))
}

fn without_rbac() -> Edit {
    Edit::of(Base::Init)
        .argument("apiServer", "authorization-mode", "Node")
        .refused_with("lacks RBAC")
}

fn always_pull() -> Edit {
    Edit::of(Base::Init).argument(
        "apiServer",
        "enable-admission-plugins",
        "NodeRestriction,AlwaysPullImages",
    )
}

fn always_pull_unchecked() -> Edit {
    always_pull().spec(json!({"ignoreChecks": ["FlagCombinations"]}))
}

validate![
    only_issuer(),
    only_audience(),
    failing_probe(),
    without_rbac(),
    always_pull(),
    always_pull_unchecked()
];
