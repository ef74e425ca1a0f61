//! Machines get a kubelet of another minor release and new static pods in one visit.

use std::fs;
use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::json;
use testbed::build::{self, Component};
use testbed::clients::{Changes, SOME};
use testbed::mirror::Mirror;
use testbed::stage::NAMESPACE;
use testbed::wait::{Hopeless, block_until};

use crate::cluster::Cluster;
use crate::in_place::begin;
use crate::renewal::containers;
use crate::reprovision::wait_idle;
use crate::stage::{self, MachineStage, tell};

/// Longest wait for a change of three machines, one after another.
const LIMIT: Duration = Duration::from_secs(15 * 60);

/// The mechanics of a minor upgrade without its long builds: the old kubelets only call themselves 1.36.
#[test]
fn a_new_minor_kubelet_brings_its_static_pods() {
    let old = build::kubelet_called("1.36.8").unwrap();
    let new = build::program(Component::Kubelet, "kubelet").unwrap();
    stage::run_alone(|stage: &MachineStage| {
        let (operator, mirror) = (stage.operator("seedbed-0")?, Mirror::start(stage, &new)?);
        let (cluster, machines) = begin(stage, "one-visit")?;
        for machine in &machines {
            mirror.trust(machine)?;
            fs::remove_file(machine.file("/usr/bin/kubelet"))?;
            fs::copy(&old, machine.file("/usr/bin/kubelet"))?;
            machine.exec(&["systemctl", "restart", "kubelet"])?;
        }
        wait_kubelets(&cluster, "v1.36.8")?;
        let (before, load) = (containers(&cluster)?, cluster.load(&SOME)?);
        let spec = json!({"spec": {
            "kubelet": {"source": {"url": {"template": mirror.template()}}},
            "etcd": {"extraArgs": [{"name": "quota-backend-bytes", "value": "4294967296"}]},
            "scheduler": {"extraArgs": [{"name": "v", "value": "1"}]},
        }});
        let patch = ["-n", NAMESPACE, "patch", "controlplane", &cluster.name];
        stage.kubectl(&[&patch[..], &["--type=merge", "-p", &spec.to_string()]].concat())?;
        tell(&cluster.name, "the upgrade begins");
        wait_kubelets(&cluster, "v1.37.1")?;
        wait_idle(&cluster, LIMIT)?;
        let seen = load.end()?;
        tell(&cluster.name, &format!("all are upgraded: {seen:?}"));
        for machine in &machines {
            let log = machine.journal("seedbed-kubelet")?;
            let stops = log.matches("stop kube-apiserver").count();
            ensure!(stops == 1, "{log}");
            let manifest = fs::read_to_string(machine.file("/etc/kubernetes/manifests/etcd.yaml"))?;
            ensure!(manifest.contains("4294967296"), "{manifest}");
        }
        let now = containers(&cluster)?;
        ensure!(now.iter().all(|(pod, id)| before[pod] != *id), "{now:#?}");
        seen.check_nothing_failed(Changes::rollouts(1))?;
        operator.process().stop()
    });
}

fn wait_kubelets(cluster: &Cluster<'_>, version: &str) -> Result<()> {
    block_until(&format!("kubelets of {version}"), LIMIT, || {
        let status = cluster.status()?;
        let (rollout, rows) = (&status["rollout"], status["machines"].as_array());
        ensure!(rollout["phase"] != "Failed", Hopeless(rollout.to_string()));
        let mut rows = rows.into_iter().flatten();
        ensure!(
            rows.all(|row| row["kubeletVersion"] == version),
            "{rollout}"
        );
        Ok(())
    })
}
