//! Faults of kubelets, and of what restarts them.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use seedbed::machine::AGENT_STATE_FOLDER;
use serde_json::{Value, json};
use testbed::build;
use testbed::mirror::Mirror;
use testbed::stage::condition_of;
use testbed::wait::block_until;

use crate::edits;
use crate::faults::trial::{LIMIT, Trial, image_of};
use crate::kubelet::{max_pods, started};
use crate::manifest::{Base, Edit};
use crate::membership::leader;
use crate::reprovision::wait_failed;
use crate::stage::version;

/// The network plugin's configuration, without which a Node is not Ready.
const NETWORK: &str = "/etc/cni/net.d/10-pods.conflist";

/// F8. The Node of the first machine is not Ready with its new files. No other machine gets them before it is Ready.
pub fn node_is_not_ready(trial: &mut Trial<'_>) -> Result<()> {
    // The machine of etcd's leader is changed last.
    let (_, last) = leader(&trial.cluster)?;
    let mut machines = trial.machines.iter();
    let first = machines.find(|machine| machine.name() != last);
    let first = Arc::clone(first.context("there is only one")?);
    first.shell_output(&format!("mv {NETWORK} /root/network"))?;
    block_until("a Node that is not Ready", LIMIT, || {
        let get = ["get", "node", first.name(), "-o", "json"];
        let node: Value = serde_json::from_str(&trial.cluster.kubectl(&get)?)?;
        let is_ready = condition_of(&node, "Ready") == Some("True");
        ensure!(!is_ready, "it is still Ready");
        Ok(())
    })?;
    trial.change()?;
    trial.wait_for("Held", &[first.name(), "Node"])?;
    let changed = trial.changed()?;
    ensure!(changed == [first.name()], "{changed:?}");
    // containerd notices written files, but not renamed ones.
    first.shell_output(&format!("cat /root/network >{NETWORK}"))?;
    Ok(())
}

/// F49. No program may be run from the agent's folder when kubelets are to restart. The kubelet stays as it is, and the message
/// says where to look.
pub fn nothing_runs_from_var(trial: &mut Trial<'_>) -> Result<()> {
    let machine = Arc::clone(&trial.machines[0]);
    let folder = AGENT_STATE_FOLDER;
    machine.shell_output(&format!(
        "mount --bind {folder} {folder} && mount -o remount,bind,noexec {folder}"
    ))?;
    trial.cluster.edit(&max_pods(98))?;
    let (taken_back, why) = wait_failed(&trial.cluster, LIMIT)?;
    ensure!(taken_back == machine.name(), "{taken_back}: {why}");
    ensure!(why.contains("journalctl -u seedbed-kubelet"), "{why}");
    machine.shell_output(&format!("umount --lazy {folder}"))?;
    trial.approve()
}

/// F51. A mirror serves a kubelet with another checksum than the spec has. It is deleted, and no kubelet restarts.
pub fn checksum_is_wrong(trial: &mut Trial<'_>) -> Result<()> {
    let hash = "0".repeat(64);
    let url = json!({"sha256": {"amd64": hash, "arm64": hash}});
    from_mirror(trial, url, &[&hash])
}

/// F51. A mirror serves the kubelet of another release. It is deleted, and no kubelet restarts.
pub fn release_is_wrong(trial: &mut Trial<'_>) -> Result<()> {
    from_mirror(trial, json!({}), &[&version()?, &next_patch()?])
}

/// The patch release after that of the machines.
fn next_patch() -> Result<String> {
    let running = version()?;
    let (minor, patch) = running.rsplit_once('.').context("no patch")?;
    Ok(format!("{minor}.{}", patch.parse::<u32>()? + 1))
}

/// Asks for the next patch release, from a mirror that serves the present kubelet for it. `url` is `spec.kubelet.source.url`
/// without its template. The failure has to have these texts.
fn from_mirror(trial: &Trial<'_>, mut url: Value, texts: &[&str]) -> Result<()> {
    let kubelet = build::kubelet()?;
    let mirror = Mirror::start(trial.cluster.stage, &kubelet)?;
    for machine in &trial.machines {
        mirror.trust(machine)?;
    }
    url["template"] = json!(mirror.template());
    // The name of a file that an agent has fetched starts with a dot.
    let programs = || -> Result<Vec<String>> {
        let find = [
            "find",
            "/usr/bin",
            "-name",
            "*kubelet",
            "-printf",
            "%p %y %s %T@ ",
        ];
        let machines = trial.machines.iter();
        machines.map(|machine| machine.exec(&find)).collect()
    };
    let first = (programs()?, started(&trial.machines)?);
    trial.cluster.edit(&next_kubelet(&url)?)?;
    let (_, why) = wait_failed(&trial.cluster, LIMIT)?;
    ensure!(texts.iter().all(|text| why.contains(text)), "{why}");
    let now = (programs()?, started(&trial.machines)?);
    ensure!(now == first, "before: {first:#?}, now: {now:#?}");
    trial.cluster.stage.history.leaves_kubelets_behind();
    trial.cluster.edit(&without_source()?)
}

fn next_kubelet(url: &Value) -> Result<Edit> {
    let next = next_patch()?;
    let pinned = pinned_images()?;
    let release = Edit::of(Base::Demo)
        .after(edits::agents().and(edits::in_place()))
        .modify_spec(move |spec| {
            if spec["version"] != next {
                let others = spec["patches"].as_array().into_iter().flatten();
                spec["patches"] = pinned.iter().chain(others).cloned().collect();
                spec["version"] = json!(next);
            }
        });
    Ok(release.spec(json!({"kubelet": {"source": {"url": url}}})))
}

/// Then the kubelets stay.
fn without_source() -> Result<Edit> {
    let earlier = next_kubelet(&json!({"template": "https://198.18.0.2/kubelet"}))?;
    Ok(Edit::of(Base::Demo)
        .after(earlier)
        .spec(json!({"kubelet": {"source": null}})))
}

/// Patches that keep the present images, so that another patch release restarts no pod, and kubelets are next at once.
fn pinned_images() -> Result<Vec<Value>> {
    let pod = |name: &str| {
        anyhow::Ok(json!({"spec": {"containers": [{"name": name, "image": image_of(name)?}]}}))
    };
    let patch = |target: &str, patch: Value| json!({"target": target, "patch": patch.to_string()});
    let daemon_set = json!({"spec": {"template": pod("kube-proxy")?}});
    let mut patches = vec![patch("kubeproxydaemonset", daemon_set)];
    for name in [
        "kube-apiserver",
        "kube-controller-manager",
        "kube-scheduler",
    ] {
        patches.push(patch(name, pod(name)?));
    }
    Ok(patches)
}

/// F55. systemd stands still when the kubelet of its machine is to restart. The kubelet keeps its old files and runs on.
pub fn systemd_stands_still(trial: &mut Trial<'_>) -> Result<()> {
    let machine = Arc::clone(&trial.machines[0]);
    machine.signal_systemd(Signal::STOP)?;
    trial.cluster.edit(&max_pods(97))?;
    let (taken_back, why) = wait_failed(&trial.cluster, LIMIT)?;
    machine.signal_systemd(Signal::CONT)?;
    ensure!(taken_back == machine.name(), "{taken_back}: {why}");
    trial.approve()
}

validate![
    next_kubelet(&json!({"template": "https://198.18.0.2/kubelet"}))?,
    without_source()?
];
