//! The check after every step of every suite: the cluster has kept its writes, the application works and has one writer, metrics
//! are fresh, and Seedbed has blamed nobody without a cause. So a feature needs no disaster of its own.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use testbed::application::{self, Calls, Journal, Since};
use testbed::build::{self, Component};
use testbed::machine::Machine;
use testbed::progress::{self, say};
use testbed::stage::{NAMESPACE, condition_of};
use testbed::wait::block_until;
use testbed::{StateDir, netns};

use crate::stage::MACHINES_LIMIT;

/// After deletions, the warning about the quota stays until a compaction and a defragmentation, for up to 15 minutes.
pub const RECOVERY_LIMIT: Duration = Duration::from_mins(16);
/// All calls of the application have to succeed for so long.
const QUIET: Duration = Duration::from_secs(5);
/// metrics-server scrapes every 15 seconds, and a kubelet measures every 10 to 15.
const OLDEST_METRICS: SignedDuration = SignedDuration::from_secs(40);
/// The findings of the pod check.
const POD_FINDINGS: [&str; 6] = [
    "PodsCannotStart",
    "PodsCutOff",
    "ServicesUnreachable",
    "NamesUnresolved",
    "ServicesStale",
    "NamesStale",
];

/// What the check remembers from one step to the next.
#[derive(Default)]
pub struct History(Mutex<Remembered>);

#[derive(Default)]
struct Remembered {
    last_write: Option<String>,
    /// The UID and the count of each warning.
    warnings: BTreeSet<String>,
    are_pods_broken: bool,
    are_kubelets_behind: bool,
}

impl History {
    /// For a step that restores a backup from before it began.
    pub fn forget_writes(&self) {
        self.0.lock().unwrap().last_write = None;
    }

    /// For a step after which the pod check is right to complain.
    pub fn breaks_pods(&self) {
        self.0.lock().unwrap().are_pods_broken = true;
    }

    /// For a step after which the status is right to say `Outdated` for good.
    pub fn leaves_kubelets_behind(&self) {
        self.0.lock().unwrap().are_kubelets_behind = true;
    }
}

/// Who manages a cluster.
pub enum Manager<'a> {
    Seedbed {
        /// The kubeconfig of the seed.
        seed: PathBuf,
        control_plane: &'a str,
        /// Then it has agents, the pod check and metrics-server.
        has_preset: bool,
    },
    Kubeadm,
}

/// A cluster that runs the application.
pub struct Observed<'a> {
    pub state: &'a StateDir,
    pub history: &'a History,
    /// From which both kubeconfigs work.
    pub netns: Option<&'a str>,
    pub kubeconfig: PathBuf,
    pub manager: Manager<'a>,
    pub call_logs: Vec<CallLog>,
}

pub struct CallLog {
    machine: String,
    file: PathBuf,
}

impl CallLog {
    pub fn of(machine: &Machine) -> Self {
        Self {
            machine: machine.name().to_owned(),
            file: machine.file(application::LOG),
        }
    }
}

impl Observed<'_> {
    /// Does nothing if it runs already.
    pub fn start_application(&self) -> Result<()> {
        self.apply(&application::objects())?;
        // A call that began before the Service had its pods hangs until its timeout, and would count against what comes next.
        block_until("both clients to get through", MACHINES_LIMIT, || {
            self.check_application()?;
            let since = Since::ago(QUIET);
            let gets_through = |log: &&CallLog| {
                calls(since, std::slice::from_ref(log)).is_ok_and(|calls| calls.count > 0)
            };
            let working = self.call_logs.iter().filter(gets_through).count();
            ensure!(working == 2, "{working} of 2");
            Ok(())
        })
    }

    pub fn check(&self) -> Result<()> {
        self.awaits_health()?;
        self.check_writes()?;
        self.check_no_false_finding()
    }

    /// Waits until Seedbed has no finding, nothing is out of service, and everything works.
    pub fn awaits_health(&self) -> Result<()> {
        block_until("a healthy cluster", RECOVERY_LIMIT, || {
            self.check_status()?;
            self.check_nodes_and_pods()?;
            self.check_application()?;
            self.check_metrics()
        })?;
        Journal::read(self.state).check_one_writer()
    }

    pub fn awaits_application(&self) -> Result<()> {
        block_until("the application", MACHINES_LIMIT, || {
            self.check_application()
        })?;
        Journal::read(self.state).check_one_writer()
    }

    /// Checks the warnings since the last check, and prints them.
    pub fn check_no_false_finding(&self) -> Result<()> {
        let Manager::Seedbed { seed, .. } = &self.manager else {
            return Ok(());
        };
        let get = format!("-n {NAMESPACE} get events --field-selector type=Warning");
        let events = block_until("the events", MACHINES_LIMIT, || self.list(seed, &get))?;
        let mut remembered = self.history.0.lock().unwrap();
        let mut blamed = Vec::new();
        for event in events {
            let count = json!([event["count"], event["series"]["count"]]);
            let key = format!("{} {count}", event["metadata"]["uid"]);
            if !remembered.warnings.insert(key) {
                continue;
            }
            let warning = format!("{} {}", event["reason"], event["message"]);
            say(&format!("warning in this step: {warning}"));
            if POD_FINDINGS.iter().any(|reason| warning.contains(reason)) {
                blamed.push(warning);
            }
        }
        let are_pods_broken = std::mem::take(&mut remembered.are_pods_broken);
        ensure!(
            are_pods_broken || blamed.is_empty(),
            "false findings: {blamed:#?}"
        );
        Ok(())
    }

    /// The write of the last check is still there, and the cluster takes another.
    fn check_writes(&self) -> Result<()> {
        let mut remembered = self.history.0.lock().unwrap();
        if let Some(written) = &remembered.last_write {
            let get = "-n kube-public get configmap last-check --ignore-not-found -o jsonpath={.data.time}";
            let stored = block_until("a read", MACHINES_LIMIT, || self.kubectl(get))?;
            ensure!(
                stored == *written,
                "the write of {written} is lost; the cluster has {stored:?}"
            );
        }
        let now = Timestamp::now().to_string();
        let metadata = json!({"name": "last-check", "namespace": "kube-public"});
        self.apply(
            &json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"time": now}}),
        )?;
        remembered.last_write = Some(now);
        Ok(())
    }

    fn check_status(&self) -> Result<()> {
        let Manager::Seedbed {
            seed,
            control_plane,
            has_preset,
        } = &self.manager
        else {
            return Ok(());
        };
        let get = format!("-n {NAMESPACE} get controlplanes.seedbed.dev,nodepools.seedbed.dev");
        let mut objects = self.list(seed, &get)?;
        objects.retain(|object| {
            let owner = object["spec"]["controlPlaneRef"].get("name");
            owner.unwrap_or(&object["metadata"]["name"]) == control_plane
        });
        ensure!(!objects.is_empty(), "there is no {control_plane}");
        for object in &objects {
            let name = &object["metadata"]["name"];
            let status = &object["status"];
            let is_current = status["observedGeneration"] == object["metadata"]["generation"];
            let is_only_outdated = status["findings"].as_array().is_some_and(
                |findings| matches!(&findings[..], [only] if only["reason"] == "Outdated"),
            );
            let is_as_expected = if self.history.0.lock().unwrap().are_kubelets_behind {
                is_only_outdated
            } else {
                status["health"] == "Healthy"
            };
            ensure!(
                is_current && is_as_expected,
                "{name}: {}",
                status["findings"]
            );
            let conditions: &[&str] = match (has_preset, object["kind"].as_str()) {
                (false, _) => &["Ready"],
                (true, Some("NodePool")) => &["Ready", "AgentsConnected"],
                (true, _) => &["Ready", "AgentsConnected", "PodsWorking"],
            };
            for condition in conditions {
                let found = condition_of(object, condition);
                ensure!(found == Some("True"), "{name}: {condition} is {found:?}");
            }
        }
        Ok(())
    }

    fn check_nodes_and_pods(&self) -> Result<()> {
        let cordoned =
            self.kubectl("get nodes -o name --field-selector spec.unschedulable=true")?;
        ensure!(cordoned.is_empty(), "cordoned: {cordoned}");
        let turn =
            self.kubectl("-n kube-system get lease seedbed-turn -o name --ignore-not-found")?;
        ensure!(turn.is_empty(), "a machine still has its turn");
        let pods = self.kubectl(
            "get pods -A --no-headers --field-selector status.phase!=Failed,status.phase!=Succeeded",
        )?;
        let unready = Vec::from_iter(pods.lines().filter(|pod| !pod.contains(" 1/1 ")));
        ensure!(unready.is_empty(), "{unready:?}");
        Ok(())
    }

    fn check_application(&self) -> Result<()> {
        let ready = self.kubectl(
            "get deployment/web deployment/client statefulset/writer -o jsonpath={.items[*].status.readyReplicas}",
        )?;
        ensure!(ready == "2 2 1", "ready: {ready}");
        ensure!(
            Journal::has_grown_within(self.state, QUIET),
            "the StatefulSet does not write"
        );
        calls(Since::ago(QUIET), &self.call_logs)?.check_none_failed()
    }

    fn check_metrics(&self) -> Result<()> {
        match self.manager {
            Manager::Seedbed {
                has_preset: true, ..
            } => self.check_metrics_since(Timestamp::now() - OLDEST_METRICS),
            _ => Ok(()),
        }
    }

    /// metrics-server has measured every Ready Node since, and knows the application's pods.
    pub fn check_metrics_since(&self, since: Timestamp) -> Result<()> {
        let metrics = self.list(&self.kubeconfig, "get nodes.metrics.k8s.io")?;
        let nodes = self.list(&self.kubeconfig, "get nodes")?;
        let is_ready = |node: &&Value| condition_of(node, "Ready") == Some("True");
        for node in nodes.iter().filter(is_ready) {
            let name = &node["metadata"]["name"];
            let measured = metrics.iter().find(|row| row["metadata"]["name"] == *name);
            let measured = measured.and_then(|row| row["timestamp"].as_str());
            let measured: Timestamp = measured
                .with_context(|| format!("{name} has no metrics"))?
                .parse()?;
            ensure!(measured > since, "{name} was last measured at {measured}");
        }
        let pods = self.kubectl("top pods")?;
        ensure!(pods.contains("web-"), "{pods}");
        Ok(())
    }

    fn apply(&self, object: &Value) -> Result<()> {
        let file = self.state.join("observed.json");
        fs::write(&file, object.to_string())?;
        let apply = format!("apply -f {}", file.display());
        block_until("a write", MACHINES_LIMIT, || self.kubectl(&apply)).map(drop)
    }

    fn kubectl(&self, arguments: &str) -> Result<String> {
        self.kubectl_with(&self.kubeconfig, arguments)
    }

    fn list(&self, kubeconfig: &Path, get: &str) -> Result<Vec<Value>> {
        let mut list: Value = self
            .kubectl_with(kubeconfig, &format!("{get} -o json"))?
            .parse()?;
        Ok(serde_json::from_value(list["items"].take())?)
    }

    fn kubectl_with(&self, kubeconfig: &Path, arguments: &str) -> Result<String> {
        let program = build::program(Component::Kubernetes, "kubectl")?;
        let mut kubectl = netns::command(self.netns, &program);
        kubectl.env("KUBECONFIG", kubeconfig);
        kubectl.arg("--cache-dir").arg(self.state.join("kubectl"));
        kubectl.arg("--request-timeout=10s");
        let output = progress::output(kubectl.args(arguments.split(' ')))?;
        Ok(output.trim().to_owned())
    }
}

fn calls(since: Since, logs: &[CallLog]) -> Result<Calls> {
    since.calls_in(logs.iter().map(|log| {
        let text = fs::read_to_string(&log.file).unwrap_or_default();
        (log.machine.as_str(), text)
    }))
}
