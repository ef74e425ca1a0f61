//! Time to upgrade three running machines to the next minor release of Kubernetes, kubelets included, compared with the real
//! kubeadm on the same machines.
//!
//! On both sides, machines have the images of both releases, API servers have the same shutdown delays, and nothing is drained.
//! For kubeadm, everything counts from `kubeadm upgrade apply` until the last machine serves with its new kubelet; the new
//! programs are already on the machines. For Seedbed, everything counts from `kubectl apply` until all machines are up to date,
//! including the download of the kubelet.

use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::json;
use testbed::build::{self, Component};
use testbed::example;
use testbed::machine::kubeadm;
use testbed::mirror::Mirror;
use testbed::network::cni_conflist;
use testbed::progress::{Progress, say};
use testbed::rootfs::{self, Rootfs, Software};
use testbed::stage::{Stage, pods_of};
use testbed::wait::{self, block_until};

use super::operator::Operator;
use super::report::{Report, seconds};
use super::trio::Trio;
use crate::minimal::VERSION;

const GOAL: f64 = 4.0;
const LIMIT: Duration = Duration::from_secs(3600);
const NAME: &str = "upgrade";

/// Measures both, one after the other.
pub fn measure(stage: &Stage, report: &mut Report) -> Result<()> {
    let old = build::PREVIOUS_RELEASE;
    let upgrade = Upgrade {
        from: format!("v{old}"),
        software: rootfs::prepare(&Software::of_release(old)?)?,
        programs: kubeadm::Programs {
            kubeadm: build::program(Component::Kubernetes, "kubeadm")?,
            kubelet: build::program(Component::Kubelet, "kubelet")?,
        },
        images: stage.state.join("images.tar"),
        trio: Trio::prepare(stage)?,
    };
    rootfs::write_images(&Software::built()?, &upgrade.images)?;
    let by_kubeadm = upgrade.by_kubeadm()?;
    say(&format!("kubeadm has taken {}", seconds(by_kubeadm)));
    let by_seedbed = upgrade.by_seedbed()?;
    let ratio = by_kubeadm.as_secs_f64() / by_seedbed.as_secs_f64();
    report.goal(
        format!(
            "{} to {VERSION} on three machines that run: kubeadm's time divided by Seedbed's",
            upgrade.from
        ),
        format!("≥ {GOAL:.0}"),
        format!(
            "{ratio:.1} (kubeadm {}, Seedbed {})",
            seconds(by_kubeadm),
            seconds(by_seedbed)
        ),
        ratio >= GOAL,
    );
    Ok(())
}

struct Upgrade<'a> {
    trio: Trio<'a>,
    /// The release that machines start with, and its software.
    from: String,
    software: Rootfs,
    /// An archive with the images of the new release.
    images: PathBuf,
    programs: kubeadm::Programs,
}

impl Upgrade<'_> {
    fn by_kubeadm(&self) -> Result<Duration> {
        let machines = &self.trio.machines;
        self.trio.kubeadm(&self.from, Some(&self.software))?;
        self.trio.on_each(|machine| {
            let folder = machine.file("/etc/cni/net.d");
            fs::create_dir_all(&folder)?;
            let pods = cni_conflist(&[pods_of(machine.address())?.into()]);
            fs::write(folder.join("10-pods.conflist"), pods)?;
            machine.import_images(&self.images)
        })?;
        let first = machines.first().context("no machines")?;
        // Seedbed also starts with ready Nodes.
        let ready = ["wait", "--for=condition=Ready", "--timeout=120s"];
        kubeadm::kubectl(first, &[&ready[..], &["nodes", "--all"]].concat())?;
        let took = kubeadm::upgrade(machines, VERSION, &self.programs)?;
        check(|arguments| kubeadm::kubectl(first, arguments))?;
        Ok(took)
    }

    fn by_seedbed(&self) -> Result<Duration> {
        let stage = self.trio.stage;
        let _operator = Operator::start(stage)?;
        let mirror = Mirror::start(stage, &self.programs.kubelet)?;
        let mut object = example::with_agents(NAME)?;
        object["spec"]["version"] = json!(self.from);
        let source = json!({"url": {"template": mirror.template()}});
        object["spec"]["kubelet"]["source"] = source;
        object["spec"]["rollout"]["drain"] = json!("Never");
        self.trio.found(&object, Some(&self.software))?;
        self.trio.on_each(|machine| {
            machine.import_images(&self.images)?;
            mirror.trust(machine)
        })?;
        object["spec"]["version"] = json!(VERSION);
        let progress = Progress::start("Seedbed upgrades all machines");
        let began = Instant::now();
        self.trio.apply(&object)?;
        self.trio.wait_up_to_date(NAME, LIMIT)?;
        let took = began.elapsed();
        progress.done();
        check(|arguments| stage.workload_kubectl(NAME, arguments))?;
        Ok(took)
    }
}

/// Checks that all kubelets and API servers run the new release. The API shows this a moment later.
fn check(kubectl: impl Fn(&[&str]) -> Result<String>) -> Result<()> {
    let kubelets = "-o=jsonpath={.items[*].status.nodeInfo.kubeletVersion}";
    let images = "-o=jsonpath={.items[*].spec.containers[0].image}";
    let api_servers = ["-n", "kube-system", "-l", "component=kube-apiserver"];
    let image = format!("registry.k8s.io/kube-apiserver:{VERSION}");
    block_until("everything to run the new release", wait::LIMIT, || {
        let versions = kubectl(&["get", "nodes", kubelets])?;
        ensure!(versions == [VERSION; 3].join(" "), "kubelets: {versions}");
        let running = kubectl(&[&["get", "pods", images], &api_servers[..]].concat())?;
        let expected = [image.as_str(); 3].join(" ");
        ensure!(running == expected, "API servers: {running}");
        Ok(())
    })
}
