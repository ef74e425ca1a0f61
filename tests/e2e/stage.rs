//! The stages that tests share, and the report of a failed test.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::ops::Deref;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use testbed::loadbalancer::LoadBalancer;
use testbed::machine::Machine;
use testbed::process::Process;
use testbed::progress::{self, say};
use testbed::stage::{Inventory, NAMESPACE, Stage};
use testbed::wait::block_until;
use testbed::{StateDir, example, process};

use crate::audit::Audit;
use crate::cluster::Cluster;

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
    load_balancer: LoadBalancer,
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

/// Number of tests that run at the same time. They mostly wait for timeouts and machines.
const AT_ONCE: usize = 2;

/// Number of tests that run and that wait for their turn, and the stages that these can take over.
struct Turns {
    running: usize,
    waiting: usize,
    free: Vec<MachineStage>,
}

static TURNS: Mutex<Turns> = Mutex::new(Turns {
    running: 0,
    waiting: 0,
    free: Vec::new(),
});
static ENDED: Condvar = Condvar::new();

/// The turn of a test.
struct Turn {
    /// The number of tests that it counts as.
    size: usize,
    /// Its stage, once there is one.
    stage: Option<MachineStage>,
}

impl Turn {
    /// Waits until `size` more tests may run.
    fn wait(size: usize) -> Self {
        let mut turns = lock(&TURNS);
        turns.waiting += 1;
        let turns = ENDED.wait_while(turns, |turns| turns.running + size > AT_ONCE);
        let mut turns = turns.unwrap_or_else(PoisonError::into_inner);
        turns.waiting -= 1;
        turns.running += size;
        Self {
            size,
            stage: turns.free.pop(),
        }
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let mut turns = lock(&TURNS);
        turns.running -= self.size;
        // Drop a stage that no test waits for, because its seed takes CPU.
        if turns.waiting > turns.free.len() {
            turns.free.extend(self.stage.take());
        }
        ENDED.notify_all();
    }
}

/// Runs a test on a shared stage, from which everything of earlier tests is removed. If the test fails, panics with the logs of
/// the operator, the seed and the machines.
pub fn run(test: impl FnOnce(&MachineStage) -> Result<()>) {
    take_turn(1, test);
}

/// The same for a test that lets no request fail. It waits until no other one runs: the machines of two tests can keep two slow
/// CPUs so busy that the load balancer finds no healthy API server.
pub fn run_alone(test: impl FnOnce(&MachineStage) -> Result<()>) {
    take_turn(AT_ONCE, test);
}

/// Waits like [`run_alone`], for a test that brings its own machines. Its turn lasts until the result is dropped.
pub fn alone_without_a_stage() -> impl Drop {
    let mut turn = Turn::wait(AT_ONCE);
    // Their seeds would take CPU.
    turn.stage = None;
    lock(&TURNS).free.clear();
    turn
}

fn take_turn(size: usize, test: impl FnOnce(&MachineStage) -> Result<()>) {
    let mut turn = Turn::wait(size);
    let start = || MachineStage::start().expect("a stage");
    let stage = &*turn.stage.get_or_insert_with(start);
    if let Err(error) = stage.clear().and_then(|()| test(stage)) {
        panic!("{error:#}\n{}", stage.report());
    }
    // Or they would take CPU from other tests until the next one takes this stage over.
    stage.power_off().expect("all machines off");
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
        })
    }

    fn power_off(&self) -> Result<()> {
        let machines = lock(&self.machines);
        machines
            .values()
            .try_for_each(|machine| machine.power_off())
    }

    /// Switches all machines off, and deletes the objects of earlier tests.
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
        self.apply_with(name, |_| ())
    }

    /// The same with changes to the manifest.
    pub fn apply_with(&self, name: &str, change: impl FnOnce(&mut Value)) -> Result<Cluster<'_>> {
        let mut object = manifest(name)?;
        change(&mut object);
        self.apply_object(&object)?;
        Ok(Cluster::new(self, name))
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

/// `examples/ha.yaml` under another name. Its API servers also log the operator's requests.
pub fn manifest(name: &str) -> Result<Value> {
    const POLICY: &str = "/etc/kubernetes/audit-policy.json";
    let mut object = example::control_plane(name)?;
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

/// Prints progress, with the test's name in front.
pub fn tell(test: &str, line: &str) {
    say(&format!("e2e {test}: {line}"));
}

/// Whether to run the parts that take long, as `make soak` does.
pub fn soak() -> bool {
    std::env::var_os("SEEDBED_SOAK").is_some_and(|value| value == "1")
}
