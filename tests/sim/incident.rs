//! What happens to a cluster on a bad day, and what its user does about a finding.

use jiff::SignedDuration;
use seedbed::context::Reporter;
use seedbed::machine::member::MemberFault;
use serde_json::{Value, json};

use crate::machine::Machine;
use crate::own_seed::of_operator;
use crate::store::Id;
use crate::user::User;
use crate::world::World;

/// A number is that of a machine. The fourth is the worker.
#[derive(Clone, Copy, Debug)]
pub enum Incident {
    PowerCut(u8),
    StoppedKubelet(u8),
    HungAgent(u8),
    DeletedNode(u8),
    DamagedDatabase(u8),
    FullDisk(u8),
    NoForwarding(u8),
    /// All servers but this one lose their power.
    LostQuorum(u8),
    FullOfHistory,
    DeadWebhook,
    DeletedOperator,
    DeadEndpoint,
    CrashingScheduler,
    /// From a separate seed.
    CutOff(u8),
}

pub fn webhook() -> Id {
    Id::new("ValidatingWebhookConfiguration", "", "policy")
}

impl Incident {
    /// A machine that is erased is spared.
    pub fn strike(self, world: &mut World) {
        let mut on = |number: u8, harm: fn(&mut Machine)| {
            world
                .machines
                .get_mut(&format!("cp-{number}"))
                .into_iter()
                .for_each(harm);
        };
        match self {
            Self::PowerCut(at) => on(at, |it| it.is_on = false),
            Self::StoppedKubelet(at) => on(at, |it| it.is_kubelet_stopped = true),
            Self::HungAgent(at) => on(at, |it| it.agent.as_mut().unwrap().is_stopped = true),
            Self::DamagedDatabase(at) => on(at, |it| it.etcd_fault = Some(MemberFault::Damaged)),
            Self::FullDisk(at) => on(at, |it| it.etcd_fault = Some(MemberFault::DiskFull)),
            Self::NoForwarding(at) => on(at, |machine| machine.is_forwarding_off = true),
            Self::LostQuorum(survivor) => {
                for at in (1..=3).filter(|at| *at != survivor) {
                    on(at, |machine| machine.is_on = false);
                }
            }
            Self::DeletedNode(at) => drop(world.workload().delete_node(&format!("cp-{at}"))),
            Self::CutOff(at) => on(at, |machine| machine.is_cut_off = true),
            Self::DeadEndpoint => world.is_endpoint_down = true,
            Self::CrashingScheduler => world.is_scheduler_down = true,
            Self::FullOfHistory => world.etcd().fill_with_history(),
            Self::DeadWebhook => {
                let object =
                    json!({"webhooks": [{"name": "policy.example.net", "failurePolicy": "Fail"}]});
                let now = world.clock.now();
                world.workload().store.put(&webhook(), object, now);
            }
            Self::DeletedOperator => {
                world.operators_store().delete(&of_operator("Deployment"));
                // It releases its Lease when it stops.
                world.renew_operator(1);
            }
        }
        world.settle();
    }
}

/// What is wrong, judged by the world and not by any status.
pub fn faults(world: &mut World) -> Vec<String> {
    let mut faults = Vec::new();
    for name in (1..=4).map(|number| format!("cp-{number}")) {
        let has_node = world
            .workload()
            .store
            .get(&Id::new("Node", "", &name))
            .is_some();
        let serves = world.machines.get(&name).is_some_and(|it| {
            let has_member = it
                .data_of
                .as_ref()
                .is_some_and(|member| it.runs_member(member));
            let has_agent = it.agent.as_ref().is_some_and(|agent| !agent.is_stopped);
            it.is_on
                && !it.is_kubelet_stopped
                && has_agent
                && (it.is_worker() || (has_member && world.is_ready(it)))
        });
        faults.extend((!has_node || !serves).then_some(name));
    }
    let voters = world
        .etcd()
        .members
        .iter()
        .filter(|it| !it.is_learner)
        .count();
    let has_operator = world
        .operators_store()
        .get(&of_operator("Deployment"))
        .is_some();
    for (part, is_fine) in [
        ("members", voters == 3),
        ("writes", world.takes_writes()),
        ("operator", has_operator),
        ("scheduler", !world.is_scheduler_down),
    ] {
        faults.extend((!is_fine).then(|| part.to_owned()));
    }
    faults
}

impl User {
    /// Does what the first finding advises until the cluster is healthy. Fails if `status` says so too early or never, or if it
    /// advises a repair again although nothing has changed since the last one.
    pub async fn follows_advice(&mut self) {
        let end = self.world().clock.now() + SignedDuration::from_mins(45);
        let mut followed = Vec::new();
        while self.world().clock.now() < end {
            let status = self.looks_critically().await;
            let finding = &status["findings"][0];
            match finding["severity"].as_str() {
                _ if status["health"] == "Healthy" => return,
                Some("Critical" | "Warning") => {
                    let command = finding["command"].as_str().unwrap_or_default();
                    let advice = (
                        finding["message"].clone(),
                        command.to_owned(),
                        faults(&mut self.world()),
                    );
                    let is_repair = ["seedbed up", "seedbed re", "seedbed status -f"]
                        .iter()
                        .any(|start| command.starts_with(start));
                    assert!(
                        !is_repair || !followed.contains(&advice),
                        "{}\nthe advice goes in a circle: {advice:?}",
                        self.said()
                    );
                    followed.push(advice);
                    self.follows(finding).await;
                }
                _ => {}
            }
            self.waits(20).await;
        }
        panic!(
            "{}\nthe advice leads nowhere: {:#}",
            self.said(),
            self.looks().await["findings"]
        );
    }

    /// As [`Self::looks`], and fails if "healthy" is false.
    pub async fn looks_critically(&self) -> Value {
        let (status, faults) = (self.looks().await, faults(&mut self.world()));
        assert!(
            status["health"] != "Healthy" || faults.is_empty(),
            "{}\nit is called healthy despite {faults:?}",
            self.said()
        );
        status
    }

    /// Does by hand what the advice asks for, and runs its command as printed.
    async fn follows(&mut self, finding: &Value) {
        self.terminal.say("finding", &finding.to_string());
        let command = finding["command"].as_str().unwrap_or_default();
        if let Some(line) = command
            .strip_prefix("seedbed ")
            .filter(|it| it.starts_with("status -f"))
        {
            let status: Value = self
                .succeeds(&format!("{line} -o json"))
                .await
                .parse()
                .unwrap();
            return Box::pin(self.follows(&status["findings"][0])).await;
        }
        {
            let world = &mut *self.world();
            let name = finding["machine"].as_str().unwrap_or_default();
            match (
                finding["reason"].as_str().unwrap(),
                world.machines.get_mut(name),
            ) {
                ("MachineDown", Some(machine)) => machine.is_on = true,
                ("Unreachable", _) => world.machines.values_mut().for_each(|it| it.is_on = true),
                ("DiskFull", Some(machine)) => machine.etcd_fault = None,
                ("PodsCutOff", Some(machine)) => {
                    machine.is_forwarding_off &= !command.ends_with("ip_forward=1")
                }
                ("EndpointDown", _) => world.is_endpoint_down = false,
                ("ControllerDown", _) => world.is_scheduler_down = false,
                ("WebhookDown", _) => patch_webhook(world, command),
                _ => {}
            }
            world.settle();
        }
        if let Some(line) = command.strip_prefix("seedbed ")
            && let Err(error) = self.runs(line).await
            && self.follows_error(&error)
            && line.starts_with("restore ")
        {
            let _ = self.runs(&format!("{line} --backup latest")).await;
        }
    }

    /// Does by hand what an error asks for. Other faults become the next finding. Returns whether only a backup is left.
    fn follows_error(&self, error: &str) -> bool {
        let world = &mut *self.world();
        if let Some(command) = error
            .lines()
            .find(|line| line.starts_with("    kubectl ") && line.contains(" patch "))
        {
            patch_webhook(world, command);
        }
        let mut has_helped = false;
        for machine in world.machines.values_mut() {
            if error.contains("free some") && machine.etcd_fault == Some(MemberFault::DiskFull) {
                (machine.etcd_fault, has_helped) = (None, true);
            } else if error.contains("bring a machine back") && !machine.is_on {
                (machine.is_on, has_helped) = (true, true);
            } else if error.contains("repair its agent") {
                machine.agent.as_mut().unwrap().is_stopped = false;
            }
        }
        world.settle();
        !has_helped && error.contains("--backup latest")
    }
}

/// Carries out the advised `kubectl patch`.
fn patch_webhook(world: &mut World, command: &str) {
    let (_, patch) = command
        .split_once(" patch validatingwebhookconfiguration/policy -p ")
        .unwrap();
    let (patch, now) = (patch.trim_matches('\'').parse().unwrap(), world.clock.now());
    world.workload().store.put(&webhook(), patch, now);
}
