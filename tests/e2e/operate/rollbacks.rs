//! A machine that does not work with its new files gets the old ones back.

use std::fs;

use anyhow::{Result, ensure};
use serde_json::json;
use testbed::stage::condition_of;

use super::changes::{DROP_IN, MOTD, with_files};
use crate::edits;
use crate::kubelet::CALL;
use crate::manifest::{Base, Edit};
use crate::site::{CONTROL_PLANE, POOL, Site};
use crate::workloads::{Running, without_failed_calls};

/// Applies a wrong spec to the ControlPlane, and then the right one again. The wrong one may restart only one `program`, on one
/// machine of each of the `objects`, and the cause has to name these `words`. `may_restart` names what else may, for the first machine.
fn is_taken_back(
    site: &Site,
    edit: &Edit,
    objects: &[&str],
    program: &str,
    words: &[&str],
    may_restart: fn(&str) -> Vec<String>,
) -> Result<()> {
    let before = Running::on(site)?;
    site.write_manifest("wrong.yaml", edit)?;
    without_failed_calls(site, || {
        site.run("kubectl apply -f wrong.yaml")?;
        let mut restarted = Vec::new();
        for object in objects {
            let (machine, why) = site.awaits_failure(object)?;
            ensure!(words.iter().all(|word| why.contains(word)), "{why}");
            let failed = site.get(object)?;
            let conditions = ["UpToDate", "Stalled"].map(|name| condition_of(&failed, name));
            ensure!(conditions == [Some("False"), Some("True")], "{failed}");
            machine.shell_output(&format!("test ! -e {CALL}"))?;
            restarted.push(format!("{} {program}", machine.name()));
        }
        let (first, _) = restarted[0].split_once(' ').unwrap_or_default();
        let allowed = may_restart(first);
        let allowed = &Vec::from_iter(allowed.iter().map(String::as_str));
        before.check_restarted(site, &restarted, allowed)?;

        let before = Running::on(site)?;
        site.run("kubectl apply -f cluster.yaml")?;
        site.awaits_rollouts(objects)?;
        before.check_restarted(site, &[], allowed)
    })
}

/// F5.
pub fn wrong_argument(site: &Site) -> Result<()> {
    let words = ["kube-apiserver", "--max-requests-inflight"];
    // Without its API server, a Node is not Ready, and the operator leaves it.
    let operator = |machine: &str| vec!["seedbed-".to_owned(), format!("{machine} seedbed")];
    is_taken_back(
        site,
        &fatal_argument(),
        &[CONTROL_PLANE],
        words[0],
        &words,
        operator,
    )
}

/// F7. Only a kubelet on its machine can tell that this cgroup does not exist. It ends at once, so nobody waits for an answer.
pub fn wrong_kubelet_setting(site: &Site) -> Result<()> {
    let words = [
        "kubelet has ended",
        "has some missing paths",
        "/var/lib/kubelet/config.yaml",
    ];
    // Workers inherit the setting.
    is_taken_back(
        site,
        &missing_cgroup(),
        &[CONTROL_PLANE, POOL],
        "kubelet",
        &words,
        |_| Vec::new(),
    )
}

pub fn wrong_file(site: &Site) -> Result<()> {
    let read = || {
        let servers = site.servers.servers.iter();
        Vec::from_iter(
            servers.map(|server| [MOTD, DROP_IN].map(|path| fs::read(server.file(path)).ok())),
        )
    };
    let before = read();
    is_taken_back(
        site,
        &failing_drop_in(),
        &[CONTROL_PLANE],
        "containerd",
        &["containerd does not start"],
        |_| Vec::new(),
    )?;
    ensure!(read() == before, "a machine has kept a file");
    Ok(())
}

/// With this probe, the agent gives up after two minutes instead of four.
fn fatal_argument() -> Edit {
    let container = json!({"name": "kube-apiserver", "startupProbe": {"failureThreshold": 12}});
    let patch = json!({"spec": {"containers": [container]}}).to_string();
    edits::fatal_argument().spec(json!({"patches": [{"target": "kube-apiserver", "patch": patch}]}))
}

fn missing_cgroup() -> Edit {
    Edit::of(Base::Init).spec(json!({"kubelet": {"config": {"cgroupRoot": "/missing"}}}))
}

fn failing_drop_in() -> Edit {
    with_files(
        "ControlPlane",
        "ExecStartPre=/bin/sh -c 'echo Error: no way; exit 1'",
    )
}

validate![fatal_argument(), missing_cgroup(), failing_drop_in()];
