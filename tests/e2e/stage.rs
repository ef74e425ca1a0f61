//! The stage of a test, and the report of a failed test.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::ops::Deref;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use serde_json::{Value, json};
use testbed::loadbalancer::LoadBalancer;
use testbed::machine::Machine;
use testbed::process::Process;
use testbed::progress::{self, say};
use testbed::stage::{Inventory, NAMESPACE, Stage};
use testbed::wait::block_until;
use testbed::{Component, StateDir, example, process};

use crate::audit::Audit;
use crate::cluster::Cluster;
use crate::manifest::{Edit, Manifest};
use crate::outcome::{CallLog, History};

/// Longest wait for anything that needs only the seed.
pub const SEED_LIMIT: Duration = Duration::from_secs(120);
/// Longest wait for anything that machines do.
pub const MACHINES_LIMIT: Duration = Duration::from_secs(600);

/// Address of the load balancer.
pub const ENDPOINT: Ipv4Addr = Ipv4Addr::new(198, 18, 0, 10);
/// The user of the operator in workload clusters (`pki::inventory::operator_client`).
pub const WORKLOAD_USER: &str = "seedbed-operator";
/// Path on a machine of the API server's audit log, which has the operator's requests.
pub const WORKLOAD_AUDIT: &str = "/var/log/kubernetes/audit.jsonl";

/// A [`Stage`] with machines behind a load balancer.
pub struct MachineStage {
    stage: Stage,
    pub audit: Audit,
    machines: Mutex<BTreeMap<String, Arc<Machine>>>,
    pub load_balancer: LoadBalancer,
    pub history: History,
}

impl Deref for MachineStage {
    type Target = Stage;

    fn deref(&self) -> &Stage {
        &self.stage
    }
}

/// Machines behind the load balancer. It considers those that a test does not boot as down.
fn balanced() -> Inventory {
    (1..=6).map(machine).collect()
}

/// Name and address of a machine of the stage; the first three are those of the example.
pub fn machine(number: u8) -> (String, Ipv4Addr) {
    let address = Ipv4Addr::new(198, 18, 0, 10 + number);
    (format!("cp-{number}"), address)
}

/// Runs a test on a new stage. An error has the logs of the operator, the seed and the machines.
pub fn on_stage(test: impl FnOnce(&MachineStage) -> Result<()>) -> Result<()> {
    let stage = MachineStage::start()?;
    test(&stage).map_err(|error| anyhow!("{error:#}\n{}", stage.report()))?;
    stage.power_off()
}

/// The same for a test that is no step of a journey.
pub fn run(test: impl FnOnce(&MachineStage) -> Result<()>) {
    on_stage(test).unwrap();
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl MachineStage {
    fn start() -> Result<Self> {
        let state = StateDir::for_test("e2e")?;
        let stage = Stage::start_audited(&state)?;
        let load_balancer = stage.load_balancer(ENDPOINT, &balanced())?;
        Ok(Self {
            audit: Audit::new(&stage.seed.audit_log()),
            stage,
            machines: Mutex::default(),
            load_balancer,
            history: History::default(),
        })
    }

    fn power_off(&self) -> Result<()> {
        let machines = lock(&self.machines);
        machines
            .values()
            .try_for_each(|machine| machine.power_off())
    }

    pub fn patch(&self, kind: &str, name: &str, edit: &Edit) -> Result<()> {
        let patch = format!("--patch={}", edit.patch_for(&self.get(kind, name)?)?);
        self.kubectl(&["-n", NAMESPACE, "patch", kind, name, "--type=json", &patch])
            .map(drop)
    }

    /// Runs a test while an operator runs.
    pub fn with_operator(&self, test: impl FnOnce(&Self) -> Result<()>) -> Result<()> {
        let operator = self.operator("seedbed-0")?;
        test(self)?;
        operator.process().stop()
    }

    /// Switches all machines off, and deletes the objects of earlier clusters.
    pub fn clear(&self) -> Result<()> {
        // First, because they take most of the CPU.
        self.power_off()?;
        let all = "etcdrestores,nodepools,controlplanes,etcdclusters";
        self.stage
            .kubectl(&["-n", NAMESPACE, "delete", all, "--all"])?;
        block_until("the objects of the test before to go", SEED_LIMIT, || {
            let kinds = "controlplanes,etcdclusters,secrets,configmaps";
            for label in ["seedbed.dev/control-plane", "seedbed.dev/etcd-cluster"] {
                let label = format!("--selector={label}");
                let left = ["-n", NAMESPACE, "get", kinds, &label, "-o", "name"];
                let left = self.stage.kubectl(&left)?;
                ensure!(left.trim().is_empty(), "left of an earlier test: {left}");
            }
            Ok(())
        })?;
        let copies = "--selector=seedbed.dev/content=kept";
        let delete = ["-n", NAMESPACE, "delete", "secrets", copies];
        self.stage.kubectl(&delete).map(drop)
    }

    /// Applies a ControlPlane of three machines, as `kubectl apply` does, and returns at once.
    pub fn apply(&self, name: &str) -> Result<Cluster<'_>> {
        self.apply_object(&manifest(name)?)?;
        Ok(Cluster::new(self, name))
    }

    /// The same with changes to the manifest.
    pub fn apply_with(&self, name: &str, edit: &Edit) -> Result<Cluster<'_>> {
        self.apply_all(&Manifest::of(manifest(name)?).edited(edit)?)?;
        Ok(Cluster::new(self, name))
    }

    /// Applies the objects that an edit adds.
    pub fn add(&self, edit: &Edit) -> Result<()> {
        self.apply_all(&Manifest::default().edited(edit)?)
    }

    fn apply_all(&self, manifest: &Manifest) -> Result<()> {
        manifest
            .objects
            .iter()
            .try_for_each(|object| self.apply_object(object))
    }

    /// Applies any object, as `kubectl apply` does.
    pub fn apply_object(&self, object: &Value) -> Result<()> {
        let name = object["metadata"]["name"].as_str().context("no name")?;
        let file = self.stage.state.join(format!("{name}.json"));
        std::fs::write(&file, object.to_string())?;
        let file = file.to_str().context("the path is not UTF-8")?;
        self.stage.kubectl(&["apply", "-f", file]).map(drop)
    }

    /// Provides a machine with a fresh disk and the user data of its Secret, switched off.
    pub fn provision(&self, cluster: &str, name: &str, address: Ipv4Addr) -> Result<Arc<Machine>> {
        self.machine_from(name, address, &self.stage.user_data(cluster, name)?)
    }

    pub fn call_logs(&self) -> Vec<CallLog> {
        let machines = lock(&self.machines);
        Vec::from_iter(machines.values().map(|machine| CallLog::of(machine)))
    }

    /// A machine that was provided earlier.
    pub fn named(&self, name: &str) -> Result<Arc<Machine>> {
        let found = lock(&self.machines).get(name).cloned();
        found.with_context(|| format!("there is no machine {name:?}"))
    }

    /// Gives everything an additional IPv6 address. The endpoint has one while the returned process lives.
    pub fn add_ipv6(&self) -> Result<Process> {
        self.stage.add_ipv6()?;
        self.stage
            .load_balancer_ipv6(&self.load_balancer, &balanced())
    }

    /// Like [`MachineStage::provision`], but with any user data.
    pub fn machine_from(
        &self,
        name: &str,
        address: Ipv4Addr,
        user_data: &[u8],
    ) -> Result<Arc<Machine>> {
        let mut machines = lock(&self.machines);
        if let Some(machine) = machines.get(name) {
            machine.reimage(user_data)?;
            return Ok(Arc::clone(machine));
        }
        let machine = Arc::new(self.stage.machine_from(name, address, user_data)?);
        machines.insert(name.to_owned(), Arc::clone(&machine));
        Ok(machine)
    }

    /// Everything that a person would look at after a failure.
    pub fn report(&self) -> String {
        let mut text = String::new();
        let mut add = |title: &str, part: &str| text.push_str(&format!("--- {title}\n{part}\n"));
        for kind in ["controlplanes", "etcdclusters", "nodepools"] {
            let get = [
                "-n",
                NAMESPACE,
                "get",
                kind,
                "-o",
                "jsonpath={.items[*].status}",
            ];
            let found = self.stage.kubectl(&get);
            add(kind, &found.unwrap_or_else(|error| format!("{error:#}")));
        }
        for process in process::recorded(&self.stage.state).unwrap_or_default() {
            if process.name.starts_with("seedbed-") {
                let log = self.stage.state.log(&process.name);
                add(&process.name, &progress::tail(&log, progress::TAIL_LINES));
            }
        }
        for (name, machine) in &*lock(&self.machines) {
            let on = if machine.is_on() { "on" } else { "off" };
            add(
                &format!("console of {name}, which is {on}"),
                &machine.console_tail(),
            );
            for unit in ["cloud-final", "kubelet"] {
                add(&format!("{unit} of {name}"), &machine.journal_tail(unit));
            }
        }
        add("seed", &self.stage.seed.log_tails());
        text
    }
}

/// `tests/testbed/assets/demo.yaml` under another name. Its API servers also log the operator's requests.
pub fn manifest(name: &str) -> Result<Value> {
    const POLICY: &str = "/etc/kubernetes/audit-policy.json";
    let mut object = example::control_plane(name)?;
    object["spec"]["version"] = json!(version()?);
    let arg = |name: &str, value: &str| json!({"name": name, "value": value});
    object["spec"]["apiServer"] = json!({
        "extraArgs": [arg("audit-policy-file", POLICY), arg("audit-log-path", WORKLOAD_AUDIT)],
        "extraVolumes": [
            {"name": "audit-policy", "hostPath": POLICY, "mountPath": POLICY, "readOnly": true},
            {
                "name": "audit-log",
                "hostPath": "/var/log/kubernetes",
                "mountPath": "/var/log/kubernetes",
                "pathType": "DirectoryOrCreate",
            },
        ],
    });
    let policy = json!({
        "apiVersion": "audit.k8s.io/v1",
        "kind": "Policy",
        "omitStages": ["RequestReceived"],
        "rules": [{"level": "Metadata", "users": [WORKLOAD_USER]}, {"level": "None"}],
    });
    object["spec"]["machineConfig"]["files"]
        .as_array_mut()
        .context("no files")?
        .push(json!({"path": POLICY, "content": policy.to_string()}));
    Ok(object)
}

/// The release of Kubernetes on the machines. It depends on whether the suite takes its programs ready-made.
pub fn version() -> Result<String> {
    Ok(format!("v{}", Component::Kubernetes.version()?))
}

/// Prints progress, with the test's name in front.
pub fn tell(test: &str, line: &str) {
    say(&format!("e2e {test}: {line}"));
}

/// Whether to run the parts that take long, as `make soak` does.
pub fn soak() -> bool {
    std::env::var_os("SEEDBED_SOAK").is_some_and(|value| value == "1")
}
