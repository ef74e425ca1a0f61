//! How a manifest that is not applied yet would change the workers of a pool. Pure.
//!
//! The operator's own policy decides, by the same facts, which `prediction` makes from what the seed knows.

use std::error::Error;

use jiff::Timestamp;
use kube::ResourceExt;
use seedbed_core::crd::{
    NodePool, RolloutPhase, RolloutStrategy, WorkerRolloutStatus, WorkerStatus,
};
use seedbed_core::domain::{self, NodeName, Workers};
use seedbed_core::rollout::PlanStep;
use seedbed_core::rollout::group::{GroupMachine, MachineGroup, NodeState, Role};
use seedbed_core::rollout::workers::next;
use seedbed_diagnosis::Title;

use super::pool::{headline, machines, notices};
use super::prediction::{Prediction, Sides, once_installed, reboots, with_reports};
use super::text::{Status, View};
use crate::ops::manifest::Manifest;
use crate::ops::{compare, objects};

/// The plan for a pool as it would be right after the `new` objects were applied.
///
/// # Errors
/// What is wrong with the objects of either side.
pub(super) fn applied(
    object: &NodePool,
    old: &Manifest,
    new: &Manifest,
    now: Timestamp,
) -> Result<View, Box<dyn Error>> {
    let rendered = &compare::sides(old, new)?;
    let (name, resolved) = (object.name_any(), objects::resolve(new)?);
    let mut pools = resolved.node_pools.iter();
    let pool = pools.find(|pool| pool.name == name);
    let pool = pool.ok_or("the NodePool cannot be rendered")?;
    let sides = Sides {
        rendered,
        object: ("NodePool", name.as_str()),
        certificates_dir: &pool.cluster.certificates_dir,
        rollout: &pool.rollout,
        reboots: reboots(object, &old.node_pools, |of| of.spec.reboot()),
    };
    let predicted = pool.listed().map(|name| {
        let mut rows = object.status.iter().flat_map(|status| &status.machines);
        let row = rows.find(|row| row.name == name.as_str() && row.joined == Some(true));
        let predict = |row: &WorkerStatus| sides.predict(name, row.agent.as_ref(), &row.drift);
        (name, row.zip(row.and_then(predict)))
    });
    let predicted: Vec<_> = predicted.collect();
    let workers = predicted
        .iter()
        .map(|(name, joined)| worker(name, joined.as_ref()));
    let group = MachineGroup::node_pool(pool, workers.collect());
    let group = group.with_hosts(object.spec.machine_config.as_ref(), object.spec.reboot());
    let (mut boots, mut changes) = (matches!(pool.workers, Workers::Open { .. }), false);
    let mut rows = Vec::new();
    // A row says what its worker gets by a boot that nobody sees to, or without any restart.
    for (machine, (name, joined)) in group.machines.iter().zip(&predicted) {
        let mut message = Some("has not joined yet".to_owned());
        if let Some((_, prediction)) = joined {
            let is_on_boot = pool.rollout.strategy == RolloutStrategy::OnBoot;
            let boot =
                (is_on_boot && machine.lacks(pool.cluster.version)).then_some(PlanStep::Reimage);
            boots |= boot.is_some();
            let steps = prediction
                .reloaded()
                .into_iter()
                .chain(PlanStep::write(boot));
            let steps = steps.collect::<Vec<_>>().join(", ");
            message = (!steps.is_empty()).then(|| format!("outdated: {steps}"));
            changes |= message.is_some();
        }
        rows.push(WorkerStatus {
            name: name.to_string(),
            message,
            ..WorkerStatus::default()
        });
    }
    let rollout = rollout(pool, group, now);
    let phase = match rollout.phase {
        RolloutPhase::Idle if changes => RolloutPhase::Rolling,
        phase => phase,
    };
    let plan = rollout.plan.as_ref();
    let status = Status {
        phase: Some(phase),
        headline: headline((!boots).then_some(phase), plan),
        releases: Vec::new(),
        machines: machines(&rows, Some(&rollout)),
        noticed: notices(object, plan),
        messages: rollout.message.into_iter().collect(),
        is_up_to_date: !changes,
        hash: plan.map(|plan| plan.hash.clone()),
        progress: None,
    };
    Ok(View {
        title: Title::of(object),
        status: Some(status),
    })
}

/// A worker as its row shows it, with the prediction, if it has joined.
fn worker<'a>(
    name: &'a NodeName,
    joined: Option<&'a (&WorkerStatus, Prediction<'_>)>,
) -> GroupMachine<'a> {
    let listed = GroupMachine::new(name, Role::Worker);
    joined.map_or(listed, |(row, prediction)| {
        prediction.of(GroupMachine {
            has_agent: row.agent.is_some(),
            node: Some(NodeState {
                kubelet: row.kubelet_version.as_deref(),
                is_ready: row.node_ready == Some(true),
                ..NodeState::default()
            }),
            ..listed
        })
    })
}

/// What the operator would decide for these workers before it starts. The plan includes what they
/// get once somebody has installed their kubelets.
fn rollout(
    pool: &domain::NodePool,
    group: MachineGroup<'_>,
    now: Timestamp,
) -> WorkerRolloutStatus {
    let decide = |group: &MachineGroup<'_>| next(&group.worker_facts(pool, now)).record;
    let mut rollout = decide(&group).unwrap_or_default();
    let installed = once_installed(&group);
    rollout.plan = decide(&with_reports(group, &installed)).and_then(|record| record.plan);
    rollout.machines.clear();
    if rollout.phase == RolloutPhase::AwaitingApproval {
        // Only the operator knows the hash to approve.
        rollout.message = None;
    }
    rollout
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::minimal;
    use crate::ops::plan::text::{exit_code, text};

    /// The plan for two workers with this kubelet when the spec of their pool changes, and its exit code.
    fn told(runs: &str, differs: &Value) -> (String, u8) {
        let agent = json!({"enabled": true, "image": "registry.example.net/seedbed:0.1.0"});
        let worker = |name: &str| {
            json!({"name": name, "joined": true, "nodeReady": true, "kubeletVersion": runs,
                   "agent": {"version": "0.1.0"}})
        };
        let mut object: Value = minimal::node_pool(json!({
            "metadata": {"namespace": "clusters"},
            "spec": {
                "machines": [{"name": "w-1"}, {"name": "w-2"}],
                "version": runs,
                "agent": agent,
                "kubelet": {"source": {"url": {}}},
                "rollout": {"strategy": "InPlace"},
            },
            "status": {"machines": [worker("w-1"), worker("w-2")]},
        }));
        let side = |pool: &Value| Manifest {
            control_planes: vec![minimal::three_machines(json!({"spec": {"agent": agent}}))],
            node_pools: vec![serde_json::from_value(pool.clone()).unwrap()],
            ..Manifest::default()
        };
        let old = side(&object);
        json_patch::merge(&mut object, &json!({"spec": differs}));
        let new = side(&object);
        let now = "2027-01-01T00:00:00Z".parse().unwrap();
        let view = applied(&new.node_pools[0], &old, &new, now).unwrap();
        (text(&view), exit_code(&view))
    }

    #[test]
    fn each_worker_is_told_with_what_happens_to_it() {
        const RESTART: (&str, &str) = (
            "restart kubelet",
            "keep running; kubectl exec and logs fail there for some seconds\n",
        );
        const MINOR: (&str, &str) = (
            "drain, fetch kubelet v1.37.1, restart kubelet and all static pods",
            "move to other Nodes first, as PodDisruptionBudgets allow; the rollout waits for them\n",
        );
        let kubelet = json!({"config": {"maxPods": 200}});
        let runs = minimal::VERSION;
        for (runs, differs, headline, gets, code) in [
            (runs, json!({}), "up to date", None, 0),
            (
                runs,
                json!({"kubelet": kubelet}),
                "updating machines in place",
                Some(RESTART),
                1,
            ),
            (
                "v1.36.8",
                json!({"version": runs}),
                "updating machines in place, v1.36.8 to v1.37.1",
                Some(MINOR),
                1,
            ),
            (
                runs,
                json!({"kubelet": kubelet, "rollout": {"approval": "Manual"}}),
                "waiting for approval",
                Some(RESTART),
                1,
            ),
        ] {
            let state = |next: &str| match gets {
                Some((steps, _)) => format!("outdated{next}: {steps}"),
                None => "up to date".to_owned(),
            };
            let noticed = gets.map(|(_, noticed)| {
                format!("for each machine, clients notice:\n  pods  {noticed}")
            });
            let expected = format!(
                "NodePool clusters/workers: {headline}\n  w-1  {}\n  w-2  {}\n{}",
                state(", next"),
                state(""),
                noticed.unwrap_or_default()
            );
            assert_eq!(told(runs, &differs), (expected, code));
        }
    }

    #[test]
    fn pods_move_only_if_their_worker_is_drained_and_final_budgets_delete_none() {
        let (old, new) = ("v1.36.8", minimal::VERSION);
        for (runs, rollout, says) in [
            (old, json!({"drain": "Never"}), "restart on that machine\n"),
            (
                new,
                json!({"drain": "Always"}),
                "the rollout waits for them\n",
            ),
            (
                old,
                json!({"onDrainTimeout": "Delete"}),
                "after 10m are deleted\n",
            ),
        ] {
            let kubelet = json!({"config": {"maxPods": 200}});
            let differs = json!({"version": new, "kubelet": kubelet, "rollout": rollout});
            let (text, _) = told(runs, &differs);
            assert!(text.ends_with(says), "{text}");
        }
    }

    /// The plan includes what clients notice once it is installed.
    #[test]
    fn a_kubelet_that_somebody_has_yet_to_install_is_told() {
        let source = json!({"url": null, "manual": {}});
        let manual = json!({"version": minimal::VERSION, "kubelet": {"source": source}});
        let (text, code) = told("v1.36.8", &manual);
        for says in [
            ": held, v1.36.8 to v1.37.1\n  w-1  outdated, next: drain, use installed kubelet v1.37.1, restart ",
            "pods  move to other Nodes first",
            "\nw-1: its kubelet is v1.36.8: install v1.37.1, and it restarts with that; w-2: ",
        ] {
            assert!(text.contains(says), "{text}");
        }
        assert_eq!(code, 2);
    }

    #[test]
    fn what_takes_a_boot_and_what_takes_no_restart_is_told() {
        let files = json!({"files": [{"path": "/etc/motd", "content": "hello"}]});
        let strategy = |strategy: &str| json!({"strategy": strategy});
        let image = "registry.example.net/seedbed:0.2.0";
        for (differs, says, code) in [
            (
                json!({"machineConfig": files}),
                "outdated: write /etc/motd\n",
                1,
            ),
            (
                json!({"rollout": {"reboot": {"after": "2027-01-01T00:00:00Z"}}}),
                ": drain, reboot\n",
                1,
            ),
            (
                json!({"machineConfig": {"preCommands": ["uname"]}}),
                "left out: choose Reprovision for",
                2,
            ),
            (
                json!({"machineConfig": files, "rollout": strategy("Reprovision")}),
                "outdated: drain, boot from new user data\n",
                1,
            ),
            (
                json!({"machineConfig": files, "rollout": strategy("OnBoot")}),
                "outdated: boot from new user data\n",
                1,
            ),
            (
                json!({"agent": {"image": image}}),
                "outdated: write /etc/kubernetes/manifests/seedbed-agent.yaml\n",
                1,
            ),
        ] {
            let (text, found) = told(minimal::VERSION, &differs);
            assert!(text.contains(says), "{text}");
            assert_eq!(found, code, "{text}");
        }
    }
}
