//! The status rows of a pool's machines. Pure.

use jiff::Timestamp;
use seedbed_core::bounds::Bound;
use seedbed_core::crd::{NodePoolStatus, WorkerStatus};
use seedbed_core::domain::{NodeName, NodePool, rfc3339, show, untrusted};
use seedbed_core::objects::names;

use crate::machines::status::{agent, drift, served_certificates};
use crate::node_pool::progress::Live;

/// What to do with a machine that is released.
const RELEASED: &str =
    "is released: reimage it, then remove seedbed.dev/release-requested from its Secret";

/// What is wrong with a worker whose Node is not Ready. While there is a Node, the machine config has no token to join with.
const NOT_READY: &str = "the Node is not Ready; if its machine was replaced or reimaged, delete \
                         the Node, and then set up the machine from its Secret";

/// One row per name: the listed machines, and those that leave. `stored` are the present rows.
pub fn rows(
    pool: &NodePool,
    live: &Live,
    stored: &[WorkerStatus],
    now: Timestamp,
) -> Vec<WorkerStatus> {
    let (cluster, version) = (&pool.cluster.name, pool.cluster.version.to_string());
    let listed = pool.listed();
    let staying = listed.filter(|name| !live.leaving.contains_key(name.as_str()));
    let staying = staying.map(|name| {
        let row = WorkerStatus {
            served_certificates: served_certificates(name, &live.served),
            ..row(cluster, name.as_str(), live, &version)
        };
        with_agent(row, name, live, stored, now)
    });
    let leaving = live.leaving.iter().map(|(name, text)| WorkerStatus {
        name: name.clone(),
        joined: Some(true),
        message: Some(untrusted(text, Bound::RowMessage.limit())),
        ..WorkerStatus::default()
    });
    staying.chain(leaving).take(512).collect()
}

fn row(cluster: &str, name: &str, live: &Live, version: &str) -> WorkerStatus {
    let node = live.joined.get(name);
    let expiry = live.missing.get(name).copied().flatten();
    let message = match (node, live.released.get(name)) {
        (None, None) => Some(match (live.taken.get(name), live.elsewhere.get(name)) {
            (Some(problem), _) => problem.message.clone(),
            (None, Some(pool)) => {
                format!("joins once its Node of NodePool {} is deleted", show(pool))
            }
            (None, None) => "has not joined yet".to_owned(),
        }),
        (None, Some(false)) => Some("its release is requested".to_owned()),
        (None, Some(true)) => Some(RELEASED.to_owned()),
        (Some(view), _) if !view.ready => Some(NOT_READY.to_owned()),
        (Some(_), _) if !live.outdated.contains(name) => {
            let mut reports = live
                .accounts
                .iter()
                .filter_map(|all| all.get(&name.parse().ok()?));
            reports.find_map(|report| report.as_ref().ok()?.packaged())
        }
        (Some(view), _) if view.kubelet_version != version => {
            let imaged_for = view.labels.get(names::LABEL_NODE_VERSION);
            let hint = match imaged_for.is_some_and(|imaged_for| imaged_for == version) {
                true => "; reimage the machine with that one",
                false => "",
            };
            let kubelet = &view.kubelet_version;
            Some(format!(
                "the kubelet is {kubelet}, the pool is {version}{hint}"
            ))
        }
        (Some(_), _) => Some("has joined with an older machine config".to_owned()),
    };
    // Whoever boots machines by these rows must not give one the user data of another pool.
    let has_secret = !live.taken.contains_key(name);
    WorkerStatus {
        name: name.to_owned(),
        secret_name: has_secret.then(|| names::worker_config(cluster, name)),
        revision: live.revisions.get(name).cloned(),
        running_revision: live.running.get(name).cloned(),
        token_expiry: expiry.map(rfc3339),
        joined: Some(node.is_some()),
        node_deleted: live.without_node.contains(name).then_some(true),
        node_ready: Some(node.is_some_and(|view| view.ready)),
        cordoned: node
            .is_some_and(|view| view.is_cordoned_by_others())
            .then_some(true),
        disk_pressure: node
            .is_some_and(|view| view.has_disk_pressure())
            .then_some(true),
        kubelet_version: node.map(|view| view.kubelet_version.clone()),
        message,
        ..WorkerStatus::default()
    }
}

/// Adds what is known about the worker's agent and files to a row. `stored` are the present rows.
fn with_agent(
    row: WorkerStatus,
    name: &NodeName,
    live: &Live,
    stored: &[WorkerStatus],
    now: Timestamp,
) -> WorkerStatus {
    let Some(accounts) = &live.accounts else {
        return row;
    };
    let before = stored.iter().find(|before| before.name == row.name);
    if let Some(before) = before
        && row.joined == Some(true)
        && !accounts.contains_key(name)
    {
        // There was no time left to ask this agent.
        return WorkerStatus {
            drift: before.drift.clone(),
            agent: before.agent.clone(),
            kubelet_down: before.kubelet_down,
            ..row
        };
    }
    let before = before.and_then(|before| before.agent.as_ref());
    let account = accounts.get(name).and_then(|answer| answer.as_ref().ok());
    WorkerStatus {
        drift: drift(name, accounts),
        agent: agent(name, accounts, before, now),
        kubelet_down: account
            .is_some_and(|account| account.is_kubelet_down())
            .then_some(true),
        ..row
    }
}

/// Drops texts that others control once they are too long together, because a status that is too large cannot be written.
pub fn shorten(status: &mut NodePoolStatus) {
    let mut left = Bound::WorkersTextBytes.limit();
    let mut has_room = |text: &String| {
        let rest = left.checked_sub(text.len());
        left = rest.unwrap_or(left);
        rest.is_some()
    };
    for row in &mut status.machines {
        row.drift.retain(&mut has_room);
    }
    let rollout = status.rollout.iter_mut();
    let plan = rollout.flat_map(|rollout| &mut rollout.plan);
    for planned in plan.flat_map(|plan| &mut plan.machines) {
        planned.message = planned.message.take().filter(&mut has_room);
    }
}

/// Whether the status names an edited file whose path has this many bytes, for the table of bounds.
#[cfg(test)]
pub fn is_drift_named(bytes: usize) -> bool {
    let row = WorkerStatus {
        drift: vec!["x".repeat(bytes)],
        ..WorkerStatus::default()
    };
    let mut status = NodePoolStatus {
        machines: vec![row],
        ..NodePoolStatus::default()
    };
    shorten(&mut status);
    !status.machines[0].drift.is_empty()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use k8s_openapi::api::core::v1::Node;
    use seedbed_clients::workload::NodeView;
    use seedbed_core::crd::AgentStatus;
    use seedbed_core::domain::{Problem, ProblemReason};
    use seedbed_core::machine::{Account, Accounts, Deviation, Impact, KUBELET_CONFIG};
    use serde_json::json;

    use super::*;
    use crate::node_pool::progress::tests::{at, waiting_for};

    #[test]
    fn a_released_machine_is_waited_for_and_says_what_to_do() {
        let mut live = waiting_for("w-2");
        for (released, message, list) in [
            (false, "its release is requested", "release requested"),
            (true, RELEASED, "released, to be imaged"),
        ] {
            live.released = BTreeMap::from([("w-1".to_owned(), released)]);
            let row = row("prod", "w-1", &live, "v1.37.1");
            assert_eq!(row.message.as_deref(), Some(message));
            let absent = format!("not joined yet: w-2; {list}: w-1");
            assert_eq!(live.absent(), absent);
        }
    }

    #[test]
    fn a_machine_that_is_left_to_others_has_no_secret_of_this_pool() {
        let mut live = waiting_for("w-2");
        let problem = Problem {
            path: "spec.machines[w-1].name".to_owned(),
            reason: ProblemReason::InvalidSpec,
            message: "Secret prod-w-1 belongs to NodePool web".to_owned(),
        };
        live.taken.insert("w-1".to_owned(), problem);
        let secret = |name| row("prod", name, &live, "v1.37.1").secret_name;
        assert_eq!(secret("w-1"), None);
        assert_eq!(secret("w-2").as_deref(), Some("prod-w-2"));
    }

    /// New hardware under the name of a broken machine, for example, finds no token in its user data.
    #[test]
    fn a_worker_that_was_imaged_without_a_release_says_how_it_joins_again() {
        let node = json!({"metadata": {"name": "w-1"}});
        let node: Node = serde_json::from_value(node).unwrap();
        let mut live = waiting_for("w-2");
        live.joined.insert("w-1".to_owned(), NodeView::from(node));
        let message = row("prod", "w-1", &live, "v1.37.1").message.unwrap();
        assert!(message.contains("delete the Node"), "{message}");
    }

    /// While the agent does not answer, it also says since when.
    #[test]
    fn a_row_says_what_the_agent_of_its_worker_has_found() {
        let name: NodeName = "w-1".parse().unwrap();
        let mut live = waiting_for("w-2");
        let mut row = WorkerStatus {
            name: name.to_string(),
            ..WorkerStatus::default()
        };
        let mut tell = |answer: Option<Result<Account, String>>, second| {
            live.accounts = answer.map(|answer| Accounts::from([(name.clone(), answer)]));
            let new = WorkerStatus {
                name: name.to_string(),
                ..WorkerStatus::default()
            };
            row = with_agent(new, &name, &live, std::slice::from_ref(&row), at(second));
            row.clone()
        };
        let silent = || Some(Err("nothing listens".to_owned()));
        let edited = Deviation::changed(KUBELET_CONFIG, Impact::Kubelet, true);
        let account = Account {
            release: "0.1.0".to_owned(),
            deviations: vec![edited],
            ..Account::default()
        };
        let seen = |row: &WorkerStatus| row.agent.clone().map(|agent| agent.last_seen);
        assert_eq!(tell(silent(), 1).agent, None, "it was never there");
        let found = tell(Some(Ok(account)), 2);
        assert_eq!(found.drift, [KUBELET_CONFIG]);
        assert_eq!(seen(&found), Some(None));
        let lost = tell(silent(), 60);
        assert_eq!(seen(&lost), Some(Some(rfc3339(at(60)))));
        assert_eq!(tell(silent(), 90), lost, "a settled status");
        assert_eq!(tell(None, 91).agent, None, "there is to be none");
    }

    /// An operator that has just started may not have the time to ask all of them at once.
    #[test]
    fn what_a_row_says_of_an_agent_stays_until_that_is_asked_again() {
        let name: NodeName = "w-1".parse().unwrap();
        let row = WorkerStatus {
            name: name.to_string(),
            joined: Some(true),
            ..WorkerStatus::default()
        };
        let before = WorkerStatus {
            drift: vec![KUBELET_CONFIG.to_owned()],
            agent: Some(AgentStatus {
                version: "0.1.0".to_owned(),
                last_seen: Some(rfc3339(at(60))),
            }),
            ..row.clone()
        };
        let mut live = waiting_for("w-2");
        live.accounts = Some(Accounts::new());
        let stored = std::slice::from_ref(&before);
        assert_eq!(with_agent(row, &name, &live, stored, at(90)), before);
    }
}
