//! The machines for faults, and what all faults need to do with them.

use std::collections::BTreeSet;
use std::fs;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use seedbed::machine::MachinePod;
use serde_json::{Value, json};
use testbed::machine::Machine;
use testbed::release::Replica;
use testbed::stage::condition_of;
use testbed::wait::block_until;

use crate::cluster::{Cluster, soon};
use crate::edits;
use crate::journal::{is_at_work, last_change};
use crate::manifest::{Base, Edit};
use crate::renewal::bring_up;
use crate::reprovision::{approve, hash_to_approve, wait_idle};
use crate::stage::{MachineStage, SEED_LIMIT, version};

/// Longest wait for a change of three machines, one after another.
pub const LIMIT: Duration = Duration::from_secs(10 * 60);
/// Names of the operator's replicas.
const REPLICAS: [&str; 2] = ["seedbed-0", "seedbed-1"];

/// The image of a program of Kubernetes that all machines have.
pub fn image_of(program: &str) -> Result<String> {
    Ok(format!("registry.k8s.io/{program}:{}", version()?))
}

/// Gives the schedulers this image. With their probe, an agent gives up after two minutes instead of four.
pub fn scheduler_image(image: &str) -> Edit {
    let probe = json!({"failureThreshold": 12});
    let container = json!({"name": "kube-scheduler", "image": image, "startupProbe": probe});
    let patch = json!({"spec": {"containers": [container]}}).to_string();
    Edit::of(Base::Demo).spec(json!({"patches": [{"target": "kube-scheduler", "patch": patch}]}))
}

/// Machines may be off for a while, and must not be replaced.
fn patient() -> Edit {
    edits::in_place().spec(json!({"etcd": {"nodeLoss": {"timeout": "1h"}}}))
}

fn scheduler_burst(burst: u32) -> Edit {
    let argument = json!({"name": "kube-api-burst", "value": burst.to_string()});
    Edit::of(Base::Demo).spec(json!({"scheduler": {"extraArgs": [argument]}}))
}

/// A control plane of three machines with agents, which change in place, and its operator.
pub struct Trial<'a> {
    pub cluster: Cluster<'a>,
    pub machines: Vec<Arc<Machine>>,
    pub operator: Replica,
    /// IDs of etcd's members, which must not change.
    members: BTreeSet<String>,
    /// The newest argument of the schedulers: `--name=value`.
    pub argument: String,
    /// How often [`Trial::change`] was called.
    changes: u32,
}

impl<'a> Trial<'a> {
    pub fn found(stage: &'a MachineStage, name: &str) -> Result<Self> {
        let operator = stage.operator(REPLICAS[0])?;
        let edit = patient().and(scheduler_image(&image_of("kube-scheduler")?));
        let (cluster, machines) = bring_up(stage, name, edit)?;
        wait_idle(&cluster, LIMIT)?;
        Ok(Self {
            members: cluster.member_ids()?,
            cluster,
            machines,
            operator,
            argument: String::new(),
            changes: 0,
        })
    }

    /// Starts the other replica of the operator.
    pub fn start_replica(&self) -> Result<Replica> {
        let [first, second] = REPLICAS;
        let is_first = self.operator.process().name() == first;
        let other = if is_first { second } else { first };
        self.cluster.stage.operator(other)
    }

    /// Gives the schedulers another valid argument, which is the cheapest change that restarts something.
    pub fn change(&mut self) -> Result<()> {
        self.changes += 1;
        let burst = 100 + self.changes;
        self.argument = format!("--kube-api-burst={burst}");
        self.cluster.edit(&scheduler_burst(burst))
    }

    /// Returns the spec from before.
    pub fn edit_spec(&self, edit: &Edit) -> Result<Value> {
        let before = self.spec()?;
        self.cluster.edit(edit)?;
        Ok(before)
    }

    /// Goes back to an earlier spec.
    pub fn set_spec(&self, spec: &Value) -> Result<()> {
        self.cluster.edit(&whole_spec(spec.clone()))
    }

    fn spec(&self) -> Result<Value> {
        Ok(self.cluster.stage.get("controlplane", &self.cluster.name)?["spec"].take())
    }

    /// Checks that a change is held with these names before its first machine, and takes it back, which saves a rollout.
    pub fn check_held(&mut self, names: &[&str]) -> Result<()> {
        let (spec, argument) = (self.spec()?, self.argument.clone());
        self.change()?;
        self.wait_for("Held", names)?;
        let changed = self.changed()?;
        ensure!(changed.is_empty(), "{changed:?}");
        self.set_spec(&spec)?;
        self.argument = argument;
        Ok(())
    }

    /// Names of the machines with the newest argument, in order.
    pub fn changed(&self) -> Result<Vec<&str>> {
        self.with_text(&self.argument)
    }

    /// Names of the machines with this text in the scheduler's manifest, in order.
    pub fn with_text(&self, text: &str) -> Result<Vec<&str>> {
        let mut found = Vec::new();
        for machine in &self.machines {
            let manifest = machine.file(&MachinePod::Scheduler.manifest());
            if fs::read_to_string(manifest)?.contains(text) {
                found.push(machine.name());
            }
        }
        Ok(found)
    }

    /// Waits until an agent is at work on a change. Returns its machine.
    pub fn begun(&self) -> Result<Arc<Machine>> {
        block_until("an agent to begin a change", LIMIT, || {
            for machine in &self.machines {
                if is_at_work(&last_change(machine)?) {
                    return Ok(Arc::clone(machine));
                }
            }
            bail!("no agent is at work")
        })
    }

    /// Waits until a machine's agent has finished its change. Fails if the old files are back.
    pub fn wait_changed(&self, machine: &Machine) -> Result<()> {
        let last = block_until("an agent to end its change", LIMIT, || {
            let last = last_change(machine)?;
            ensure!(!is_at_work(&last), "{last:#}");
            Ok(last)
        })?;
        ensure!(last["failed"].is_null(), "{last:#}");
        Ok(())
    }

    /// Fails unless the rollout is in this phase, and its message has all these names: of machines, files or objects.
    pub fn is_in(&self, phase: &str, names: &[&str]) -> Result<()> {
        let rollout = self.cluster.status()?["rollout"].take();
        let message = rollout["message"].as_str().unwrap_or_default();
        let has_all = names.iter().all(|name| message.contains(name));
        ensure!(rollout["phase"] == phase && has_all, "{rollout}");
        Ok(())
    }

    /// Like [`Trial::is_in`], but waits for it.
    pub fn wait_for(&self, phase: &str, names: &[&str]) -> Result<()> {
        let what = format!("a rollout that is {phase} and names {names:?}");
        block_until(&what, 2 * SEED_LIMIT, || self.is_in(phase, names))
    }

    /// Waits until a condition of the ControlPlane is false.
    pub fn wait_false(&self, condition: &str) -> Result<()> {
        block_until(&format!("{condition} to be false"), LIMIT, || {
            let object = self.cluster.stage.get("controlplane", &self.cluster.name)?;
            let is_false = condition_of(&object, condition) == Some("False");
            ensure!(is_false, "{:#}", object["status"]);
            Ok(())
        })
    }

    /// Approves the plan as a person does, which also retries a failed change.
    pub fn approve(&self) -> Result<()> {
        approve(&self.cluster, &hash_to_approve(&self.cluster)?)
    }

    /// Waits until the rollout has ended. Then checks that each machine runs its published config, each API server answers, and
    /// etcd has its original members.
    pub fn check_whole(&self) -> Result<()> {
        wait_idle(&self.cluster, LIMIT)?;
        self.cluster.wait_ready()?;
        soon(|| {
            let status = self.cluster.status()?;
            let rows = status["machines"].as_array().context("no machines")?;
            let runs_all = |row: &Value| {
                row["runningRevision"].is_string() && row["runningRevision"] == row["revision"]
            };
            ensure!(rows.len() == 3 && rows.iter().all(runs_all), "{rows:#?}");
            for machine in &self.machines {
                self.cluster
                    .kubectl_at(machine, &["get", "--raw=/readyz"])?;
            }
            Ok(())
        })?;
        let changed = self.changed()?;
        ensure!(
            changed.len() == self.machines.len(),
            "only {changed:?} have {}",
            self.argument
        );
        let now = self.cluster.member_ids()?;
        let before = &self.members;
        ensure!(now == *before, "before: {before:?}, now: {now:?}");
        Ok(())
    }
}

fn whole_spec(earlier: Value) -> Edit {
    Edit::of(Base::Demo)
        .after(scheduler_burst(101))
        .modify_spec(move |spec| *spec = earlier.clone())
}

validate![
    scheduler_image(&image_of("kube-scheduler")?),
    patient(),
    scheduler_burst(101),
    whole_spec(crate::stage::manifest("demo")?["spec"].take()),
];
