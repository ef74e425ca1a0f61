//! A control plane under test: its objects in the seed, its machines, and its own API servers.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use testbed::clients::{Load, Work};
use testbed::machine::Machine;
use testbed::progress;
use testbed::stage::{NAMESPACE, condition_of};
use testbed::wait::block_until;

use crate::audit::{Audit, Request};
use crate::manifest::Edit;
use crate::outcome::{Manager, Observed};
use crate::stage::{MACHINES_LIMIT, MachineStage, SEED_LIMIT, WORKLOAD_AUDIT, WORKLOAD_USER};

/// A ControlPlane on the stage.
pub struct Cluster<'a> {
    pub stage: &'a MachineStage,
    pub name: String,
    kubeconfig: OnceLock<PathBuf>,
}

impl<'a> Cluster<'a> {
    pub fn new(stage: &'a MachineStage, name: &str) -> Self {
        Self {
            stage,
            name: name.to_owned(),
            kubeconfig: OnceLock::new(),
        }
    }

    /// Waits until the machine configs are published. Returns names and addresses of the machines.
    pub fn published(&self) -> Result<BTreeMap<String, Ipv4Addr>> {
        self.stage
            .wait_for_condition(&self.name, "MachineConfigsPublished", SEED_LIMIT)?;
        let inventory = self.stage.inventory(&self.name)?;
        ensure!(!inventory.is_empty(), "no machines");
        Ok(inventory.into_iter().collect())
    }

    /// Freshly imaged machines, switched off and sorted by name.
    pub fn machines(&self) -> Result<Vec<Arc<Machine>>> {
        let inventory = self.published()?;
        inventory
            .iter()
            .map(|(name, address)| self.stage.provision(&self.name, name, *address))
            .collect()
    }

    /// The slots of its ledger, one for each member. A founder gets the name of its machine, which the ledger leaves out.
    pub fn slots(&self) -> Result<Vec<Value>> {
        let slots = self.etcd_status()?["ledger"]["slots"].take();
        let mut slots: Vec<Value> = serde_json::from_value(slots)?;
        for slot in slots.iter_mut().filter(|slot| slot["name"].is_null()) {
            slot["name"] = slot["machine"].clone();
        }
        Ok(slots)
    }

    /// The machines that have a member, sorted by name.
    pub fn serving(&self) -> Result<Vec<Arc<Machine>>> {
        let slots = self.slots()?;
        let names = BTreeSet::from_iter(slots.iter().filter_map(|slot| slot["machine"].as_str()));
        names.iter().map(|name| self.stage.named(name)).collect()
    }

    /// Waits until it is Ready. Returns how long that took.
    pub fn wait_ready(&self) -> Result<Duration> {
        let began = Instant::now();
        self.stage
            .wait_for_condition(&self.name, "Ready", MACHINES_LIMIT)?;
        Ok(began.elapsed())
    }

    pub fn edit(&self, edit: &Edit) -> Result<()> {
        self.stage.patch("controlplane", &self.name, edit)
    }

    pub fn observed(&self) -> Result<Observed<'_>> {
        let stage = self.stage;
        Ok(Observed {
            state: &stage.state,
            history: &stage.history,
            netns: stage.seed.netns(),
            kubeconfig: self.kubeconfig()?.to_owned(),
            manager: Manager::Seedbed {
                seed: stage.seed.admin_kubeconfig(),
                control_plane: &self.name,
                has_preset: false,
            },
            call_logs: stage.call_logs(),
        })
    }

    /// Its status.
    pub fn status(&self) -> Result<Value> {
        Ok(self.stage.get("controlplane", &self.name)?["status"].take())
    }

    /// The status of its EtcdCluster.
    pub fn etcd_status(&self) -> Result<Value> {
        Ok(self.stage.get("etcdcluster", &self.name)?["status"].take())
    }

    /// Waits until its etcd is healthy.
    pub fn wait_etcd_healthy(&self) -> Result<()> {
        block_until("a healthy etcd", MACHINES_LIMIT, || {
            let object = self.stage.get("etcdcluster", &self.name)?;
            let healthy = condition_of(&object, "EtcdHealthy") == Some("True");
            ensure!(healthy, "not healthy: {:#}", object["status"]);
            Ok(())
        })
    }

    /// A file with the administrator's kubeconfig, copied from the Secret by the first call.
    pub fn kubeconfig(&self) -> Result<&Path> {
        if let Some(file) = self.kubeconfig.get() {
            return Ok(file);
        }
        let file = self.stage.workload_kubeconfig(&self.name)?;
        Ok(self.kubeconfig.get_or_init(|| file))
    }

    /// The object at this path of the workload cluster's API, for looks that are repeated: they start no program.
    pub fn get(&self, path: &str) -> Result<Value> {
        self.stage.seed.get_from(self.kubeconfig()?, path)
    }

    /// Runs kubectl in the workload cluster, with the kubeconfig Secret and through the load balancer.
    pub fn kubectl(&self, arguments: &[&str]) -> Result<String> {
        let mut kubectl = self.stage.seed.kubectl()?;
        kubectl.env("KUBECONFIG", self.kubeconfig()?);
        progress::output(kubectl.args(arguments))
    }

    /// The same, but directly with this machine's API server.
    pub fn kubectl_at(&self, machine: &Machine, arguments: &[&str]) -> Result<String> {
        let server = format!("--server=https://{}:6443", machine.address());
        self.kubectl(&[&[server.as_str()], arguments].concat())
    }

    /// Applies a list of objects to the workload cluster, as `kubectl apply` does.
    pub fn apply(&self, objects: &Value) -> Result<()> {
        let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
        let file = self.stage.state.join("objects.json");
        std::fs::write(&file, list.to_string())?;
        let file = file.to_str().context("the path is not UTF-8")?;
        self.kubectl(&["apply", "-f", file]).map(drop)
    }

    /// Objects in the workload cluster, from this machine's API server.
    pub fn list_at(&self, machine: &Machine, arguments: &[&str]) -> Result<Vec<Value>> {
        let get = [&["get", "-o", "json"], arguments].concat();
        let list: Value = serde_json::from_str(&self.kubectl_at(machine, &get)?)?;
        Ok(list["items"].as_array().cloned().unwrap_or_default())
    }

    /// Waits until etcd is healthy. Returns the IDs of its members.
    pub fn member_ids(&self) -> Result<BTreeSet<String>> {
        self.wait_etcd_healthy()?;
        let status = self.etcd_status()?;
        let rows = status["members"].as_array().context("no members")?;
        let ids = rows.iter().filter_map(|row| row["id"].as_str());
        Ok(ids.map(str::to_owned).collect())
    }

    /// Starts a client that writes through the load balancer, to see whether the cluster takes writes. It keeps no connection:
    /// one to a machine without an agent hangs for a minute once that machine's etcd member is removed.
    pub fn writer(&self) -> Result<Load> {
        self.load(&[Work::WriteAnew])
    }

    /// Starts clients that do this work through the load balancer.
    pub fn load(&self, work: &[Work]) -> Result<Load> {
        let namespace = self.stage.seed.netns();
        Load::begin(&self.stage.state, self.kubeconfig()?, namespace, work)
    }

    /// All requests of the operator to the API servers of the workload cluster.
    pub fn workload_requests(&self, machines: &[Arc<Machine>]) -> Result<Vec<Request>> {
        let mut requests = Vec::new();
        for machine in machines {
            let log = machine.file(WORKLOAD_AUDIT);
            if log.exists() {
                requests.extend(Audit::new(&log).requests()?);
            }
        }
        requests.retain(|request| request.user == WORKLOAD_USER);
        Ok(requests)
    }

    /// Changes that the operator has made, or tried to make, in the seed, including events.
    pub fn seed_writes(&self) -> Result<Vec<Request>> {
        let user = self.stage.release.user();
        self.stage.audit.writes(&user, NAMESPACE)
    }
}

/// Copies a program to a machine, and runs it there with these arguments.
pub fn run_in(machine: &Machine, program: &Path, arguments: &[&str]) -> Result<String> {
    let name = program
        .file_name()
        .and_then(|name| name.to_str())
        .context("no name")?;
    let inside = format!("/root/{name}");
    let copy = machine.file(&inside);
    if !copy.exists() {
        // The copy keeps the mode.
        std::fs::copy(program, &copy).with_context(|| format!("copy to {}", copy.display()))?;
    }
    machine.exec(&[&[inside.as_str()], arguments].concat())
}

/// Names of the servers whose certificates a machine's row in the status lists.
pub fn servers(row: &Value) -> Vec<&str> {
    let served = row["servedCertificates"].as_array().into_iter().flatten();
    let names = served.filter_map(|certificate| certificate["name"].as_str());
    names.collect()
}

/// Repeats an attempt until it succeeds, because any API server behind the load balancer may lag behind.
pub fn soon<T>(attempt: impl FnMut() -> Result<T>) -> Result<T> {
    block_until("an API server to catch up", SEED_LIMIT, attempt)
}
