//! What `seedbed explain` says about a NodePool. Pure.

use std::fmt::Write as _;

use kube::ResourceExt;
use seedbed_core::crd::{ChangingWorker, NOT_OBSERVED, NodePool, PlannedWorker, WorkerStatus};
use seedbed_core::rollout::workers::progress;
use seedbed_diagnosis::node_pool::state;

use super::section;

/// The whole text.
pub fn text(pool: &NodePool) -> String {
    let name = format!(
        "{}/{}",
        pool.namespace().unwrap_or_default(),
        pool.name_any()
    );
    let status = pool.status.as_ref();
    let Some(status) = status.filter(|status| status.observed_generation != Some(NOT_OBSERVED))
    else {
        return format!("NodePool {name}: not reconciled yet\n");
    };
    let health = state(pool);
    let mut text = format!("NodePool {name}: {health}\n");
    text += &section("Workers", status.machines.iter().map(worker));
    let found = status.rollout.as_ref();
    let changing = found.into_iter().flat_map(|found| &found.machines);
    text += &section("Under way", changing.map(under_way));
    let plan = found.and_then(|found| found.plan.as_ref());
    let planned = plan.into_iter().flat_map(|plan| &plan.machines);
    text += &section("Left out", planned.filter_map(left_out));
    let waits = found.and_then(|one| Some(format!("{:?}: {}", one.phase, one.message.as_ref()?)));
    text + &section("Rollout", waits)
}

fn worker(worker: &WorkerStatus) -> String {
    let mut text = worker.name.clone();
    if let Some(version) = &worker.kubelet_version {
        let _ = write!(text, ", kubelet {version}");
    }
    if let Some(agent) = &worker.agent {
        let _ = write!(text, ", agent {}", agent.version);
    }
    text += ": ";
    text += worker.message.as_deref().unwrap_or("Ready");
    let silent = worker.agent.as_ref();
    if let Some(since) = silent.and_then(|agent| agent.last_seen.as_ref()) {
        let _ = write!(text, "; its agent is silent since {since}");
    }
    if !worker.drift.is_empty() {
        let _ = write!(text, "; edited: {}", worker.drift.join(", "));
    }
    text
}

fn under_way(entry: &ChangingWorker) -> String {
    format!("{}, since {}", progress(entry), entry.since)
}

fn left_out(planned: &PlannedWorker) -> Option<String> {
    let why = planned.message.as_ref()?;
    Some(format!("{}: {why}", planned.name))
}

#[cfg(test)]
mod tests {
    use seedbed_core::crd::RolloutPhase;
    use seedbed_diagnosis::node_pool::outcome;
    use serde_json::json;

    use super::*;
    use crate::minimal;

    fn pool(up_to_date: &str) -> NodePool {
        let condition = |kind: &str, status: &str| {
            json!({"type": kind, "status": status, "reason": "Any", "message": "",
                   "lastTransitionTime": "2027-01-01T00:00:00Z"})
        };
        let conditions = [
            ("NodesReady", "True"),
            ("Ready", "True"),
            ("UpToDate", up_to_date),
        ];
        minimal::node_pool(json!({
            "metadata": {"namespace": "clusters"},
            "status": {
                "conditions": conditions.map(|(kind, status)| condition(kind, status)),
                "machines": [
                    {"name": "w-1", "kubeletVersion": "v1.37.1", "agent": {"version": "0.1.0"}},
                    {"name": "w-2", "drift": ["/var/lib/kubelet/config.yaml"],
                     "agent": {"version": "0.1.0", "lastSeen": "2027-01-01T00:00:30Z"}},
                    {"name": "w-3", "message": "has not joined yet"},
                ],
                "rollout": {
                    "phase": "Rolling",
                    "machines": [{"name": "w-1", "step": "Kubelet", "target": "1",
                                  "since": "2027-01-01T00:01:00Z"}],
                    "plan": {"hash": "1", "source": "1", "to": "v1.37.1", "machines": [
                        {"name": "w-1", "steps": ["restart kubelet"]},
                        {"name": "w-2", "message": "nothing listens"},
                    ]},
                },
            },
        }))
    }

    #[test]
    fn what_agents_do_and_what_is_left_out_is_told() {
        let expected = "NodePool clusters/workers: every worker is Ready\n\
             \nWorkers:\n  \
             w-1, kubelet v1.37.1, agent 0.1.0: Ready\n  \
             w-2, agent 0.1.0: Ready; its agent is silent since 2027-01-01T00:00:30Z; edited: \
             /var/lib/kubelet/config.yaml\n  \
             w-3: has not joined yet\n\
             \nUnder way:\n  w-1: is being changed, since 2027-01-01T00:01:00Z\n\
             \nLeft out:\n  w-2: nothing listens\n";
        assert_eq!(text(&pool("False")), expected);
    }

    #[test]
    fn the_exit_code_says_whether_anything_is_left_to_do() {
        let exit_code = |pool: &NodePool| outcome(pool).exit_code();
        assert_eq!(exit_code(&pool("False")), 1);
        assert_eq!(exit_code(&pool("True")), 0);
        assert_eq!(exit_code(&minimal::node_pool(json!({}))), 1);
        let mut failed = pool("False");
        let status = failed.status.as_mut().unwrap();
        status.rollout.as_mut().unwrap().phase = RolloutPhase::Failed;
        assert_eq!(exit_code(&failed), 2);
    }
}
