//! Builds the status of a NodePool, which is written when it differs.

mod machines;

use jiff::Timestamp;
use kube::ResourceExt;
use seedbed_core::conditions::{
    AGENTS_CONNECTED, Cause, Conditions, MACHINE_CONFIGS_PUBLISHED, NODES_READY, PAUSED, READY,
    RECONCILING, Reason, STALLED, TOKENS_VALID, UP_TO_DATE, without_probes,
};
use seedbed_core::crd::{DrainStatus, NodePool, NodePoolStatus};
use seedbed_core::domain::{self, Problem, Workers, rfc3339};
use seedbed_core::objects::names;
use seedbed_core::rollout::workers::progress;
use seedbed_core::tokens::SHARED;

#[cfg(test)]
pub use self::machines::is_drift_named;
use self::machines::{rows, shorten};
use super::progress::{Live, Progress};
use crate::machine_secrets::plan::Blocked;
use crate::machines::rollout_status::{self, Rollout, Standing};
use crate::machines::status::{agents_connected, mistimed};
use crate::out_of_service::needs_fence;
use crate::write_status::{Fence, count};

const TYPES: &[&str] = &[
    READY,
    RECONCILING,
    STALLED,
    MACHINE_CONFIGS_PUBLISHED,
    TOKENS_VALID,
    NODES_READY,
    UP_TO_DATE,
    PAUSED,
];

/// The desired status before its verdict.
pub fn status(
    object: &NodePool,
    pool: Option<&domain::NodePool>,
    progress: &Progress,
    now: Timestamp,
) -> NodePoolStatus {
    let stored = object.status.clone().unwrap_or_default();
    let generation = object.metadata.generation;
    let mut status = stored.clone();
    status.observed_generation = generation;
    status.selector = Some(names::worker_config_selector(&object.name_any()));
    if let (Progress::Live(live), Some(pool)) = (progress, pool) {
        of_the_machines(&mut status, pool, live, now);
    }
    let conditions = conditions(&status, object.spec.has_agent(), progress, now);
    status.conditions = conditions.merged(&stored.conditions, generation, now);
    status
}

/// What a status write has to match. While workers are being changed, that is the resource version: the next step depends on
/// the status, so no older copy may replace it.
pub fn fence(stored: Option<&NodePoolStatus>, new: &NodePoolStatus) -> Fence {
    let changes_workers = |status: &NodePoolStatus| {
        let rollout = status.rollout.as_ref();
        rollout.is_some_and(|rollout| !rollout.machines.is_empty())
    };
    let rows = stored.map_or(&[][..], |stored| &stored.out_of_service);
    if stored.is_some_and(changes_workers)
        || changes_workers(new)
        || needs_fence(rows, &new.out_of_service)
    {
        Fence::ResourceVersion
    } else {
        Fence::Uid
    }
}

fn of_the_machines(
    status: &mut NodePoolStatus,
    pool: &domain::NodePool,
    live: &Live,
    now: Timestamp,
) {
    let cluster = &pool.cluster.name;
    status.rollout = live.rollout.clone();
    status.following = live.following.clone();
    status.out_of_service.clone_from(&live.departures.rows);
    status.turn.clone_from(&live.departures.turn);
    let draining = live.draining.iter().take(512);
    status.draining = draining
        .map(|(name, since)| DrainStatus {
            name: name.clone(),
            since: rfc3339(*since),
        })
        .collect();
    status.joined_replicas = Some(count(live.joined.len()));
    let ready = live.joined.values().filter(|view| view.ready).count();
    status.ready_replicas = Some(count(ready));
    status.up_to_date_replicas = Some(count(live.joined.len() - live.outdated.len()));
    match &pool.workers {
        Workers::Open { .. } => {
            status.replicas = status.joined_replicas;
            status.secret_name = Some(names::worker_config(cluster, &pool.name));
            let expiry = live.missing.get(SHARED).copied().flatten();
            status.token_expiry = expiry.map(rfc3339);
        }
        Workers::Listed(workers) => {
            status.replicas = Some(count(workers.len()));
            status.secret_name = None;
            status.token_expiry = None;
        }
    }
    status.machines = rows(pool, live, &status.machines, now);
    shorten(status);
}

fn conditions(
    status: &NodePoolStatus,
    has_agents: bool,
    progress: &Progress,
    now: Timestamp,
) -> Conditions {
    let mut conditions = Conditions::unknown(TYPES);
    if has_agents {
        conditions.extend(Conditions::unknown(&[AGENTS_CONNECTED]));
    }
    match progress {
        Progress::Live(_) => conditions.keep(&status.conditions),
        _ => conditions.keep(&without_probes(&status.conditions)),
    }
    conditions.set(PAUSED, false, Reason::NotPaused, "");
    conditions.set(STALLED, false, Reason::NotStalled, "");
    match progress {
        Progress::Paused(hold) => hold.report(&mut conditions),
        Progress::Blocked(Blocked::Stalled(problems)) => conditions.set_stalled(problems),
        Progress::Blocked(Blocked::Awaiting(reason, text)) => {
            conditions.set_awaiting(*reason, text);
        }
        Progress::Live(live) => of_a_live_pool(&mut conditions, live),
    }
    if !matches!(progress, Progress::Live(_)) {
        expired(&mut conditions, status, now);
    }
    if let Some(rollout) = rollout(status, progress) {
        let before = (&status.conditions[..], status.observed_generation);
        rollout_status::add(&mut conditions, &rollout, before, now);
    }
    if let Progress::Live(live) = progress {
        let changing = status.rollout.iter().flat_map(|rollout| &rollout.machines);
        let changing = changing.filter_map(|one| Some((&one.name, one.message.as_ref()?)));
        let changing = changing.filter(|(name, _)| live.standing.held_drains.contains(name));
        let leaving = live.departures.rows.iter();
        let leaving = leaving.filter(|row| row.blocked == Some(true));
        let leaving = leaving.filter_map(|row| Some((&row.name, row.message.as_ref()?)));
        let held = changing.chain(leaving).next();
        let message = held.map(|(name, text)| format!("{name}: {text}"));
        rollout_status::add_held_drain(&mut conditions, message);
    }
    conditions.set_ready(&[MACHINE_CONFIGS_PUBLISHED, TOKENS_VALID, NODES_READY]);
    conditions
}

/// The rollout in a `status` that still has the stored conditions. `None`: there is none, or it is paused.
fn rollout<'a>(status: &'a NodePoolStatus, progress: &Progress) -> Option<Rollout<'a>> {
    let standing = match progress {
        Progress::Paused(_) => return None,
        Progress::Blocked(_) => Standing::as_stored(&status.conditions),
        Progress::Live(live) => live.standing.clone(),
    };
    status.rollout.as_ref().map(|record| Rollout {
        phase: record.phase,
        message: record.message.as_deref(),
        standing,
    })
}

/// Reports expired tokens while the workload cluster does not answer. Until then, what the status said about tokens holds.
fn expired(conditions: &mut Conditions, status: &NodePoolStatus, now: Timestamp) {
    let rows = status.machines.iter();
    let rows = rows.map(|row| (row.name.as_str(), row.token_expiry.as_deref()));
    let shared = std::iter::once(("the pool", status.token_expiry.as_deref()));
    let over = |(name, expiry): (&str, Option<&str>)| {
        let expires: Timestamp = expiry?.parse().ok()?;
        (expires <= now).then(|| format!("the token of {name} expired at {expires}"))
    };
    if let Some(text) = rows.chain(shared).find_map(over) {
        conditions.set(TOKENS_VALID, false, Reason::TokensExpired, text);
    }
}

fn of_a_live_pool(conditions: &mut Conditions, live: &Live) {
    conditions.set(MACHINE_CONFIGS_PUBLISHED, true, Reason::AsDesired, "");
    conditions.set(TOKENS_VALID, true, Reason::AsDesired, "");
    let absent = live.absent();
    let leaving = live.leaving.iter();
    let leaving: Vec<String> = leaving
        .map(|(name, doing)| format!("{name} {doing}"))
        .collect();
    let (under_way, reason, text) = if !live.problems.is_empty() {
        (true, Reason::WorkloadPending, live.problems.join("; "))
    } else if !leaving.is_empty() {
        (true, Reason::Draining, leaving.join("; "))
    } else if !absent.is_empty() {
        (true, Reason::AwaitingMachines, absent.clone())
    } else {
        (false, Reason::Idle, String::new())
    };
    conditions.set(RECONCILING, under_way, reason, text);
    let unready = live.joined.iter().filter(|(_, view)| !view.ready);
    let unready: Vec<&str> = unready.map(|(name, _)| name.as_str()).collect();
    let (ready, reason, text) = match (absent.is_empty(), unready.is_empty()) {
        (true, true) => (true, Reason::AsDesired, String::new()),
        (_, false) => {
            let text = format!("not Ready: {}", unready.join(", "));
            (false, Reason::NodesNotReady, text)
        }
        (false, true) => (false, Reason::AwaitingMachines, absent),
    };
    conditions.set(NODES_READY, ready, reason, text);
    if let Some(accounts) = &live.accounts {
        agents_connected(conditions, accounts);
    }
    conditions.set_up_to_date(&lacking(live));
    if !live.taken.is_empty() {
        let problems: Vec<Problem> = live.taken.values().cloned().collect();
        conditions.set_stalled(&problems);
    }
    if !live.refused.is_empty() {
        conditions.set_refused(&live.refused);
    }
}

/// Why workers are not up to date, and what is done about it.
fn lacking(live: &Live) -> Vec<Cause> {
    let mut lacking = Vec::new();
    if !live.outdated.is_empty() {
        let outdated: Vec<&str> = live.outdated.iter().map(String::as_str).collect();
        let outdated = outdated.join(", ");
        let outdated = format!("of an older version or machine config: {outdated}");
        lacking.push(Cause::from(outdated));
    }
    lacking.extend(live.refusing.iter().cloned());
    lacking.extend(live.accounts.iter().flat_map(mistimed));
    lacking.extend(live.edited.iter().cloned());
    let changing = live.rollout.iter().flat_map(|rollout| &rollout.machines);
    lacking.extend(changing.map(progress).map(Cause::from));
    lacking.extend(live.held.clone());
    // The last workers of a rollout are not outdated any more once they have no Node.
    let plan = live.rollout.as_ref().and_then(|one| one.plan.as_ref());
    if let Some(plan) = plan.filter(|plan| lacking.is_empty() && !plan.reimaging.is_empty()) {
        let names = plan.reimaging.join(", ");
        lacking.push(Cause::from(format!("being reimaged: {names}")));
    }
    lacking
}

#[cfg(test)]
mod tests {
    use seedbed_core::conditions::is_true;
    use seedbed_core::crd::WorkerStatus;
    use seedbed_core::machine::Account;
    use serde_json::json;

    use super::*;
    use crate::minimal;
    use crate::node_pool::progress::tests::{at, waiting_for};

    #[test]
    fn a_worker_with_a_wrong_clock_is_named() {
        let account = Account {
            has_other_time: true,
            ..Account::default()
        };
        let live = Live {
            accounts: Some([("w-1".parse().unwrap(), Ok(account))].into()),
            ..Live::default()
        };
        let said = lacking(&live).remove(0).message;
        assert!(said.starts_with("the clocks of w-1 and of "), "{said}");
    }

    /// Otherwise two would be away: the forgotten one and the next.
    #[test]
    fn no_older_copy_forgets_a_worker_that_is_being_changed() {
        let with = |machines: serde_json::Value| -> NodePoolStatus {
            let rollout = json!({"phase": "Rolling", "machines": machines});
            serde_json::from_value(json!({"rollout": rollout})).unwrap()
        };
        let idle = with(json!([]));
        let changing = json!({"name": "w-1", "step": "Kubelet", "since": "", "target": ""});
        let changing = with(json!([changing]));
        assert_eq!(fence(Some(&idle), &idle), Fence::Uid);
        assert_eq!(fence(None, &idle), Fence::Uid);
        assert_eq!(fence(Some(&idle), &changing), Fence::ResourceVersion);
        assert_eq!(fence(Some(&changing), &idle), Fence::ResourceVersion);
    }

    #[test]
    fn a_token_that_expires_while_the_workload_cluster_is_silent_is_told() {
        let mut pool: NodePool = minimal::node_pool(json!({
            "metadata": {"generation": 1},
            "spec": {"machines": [{"name": "w-1"}]},
        }));
        pool.status = Some(NodePoolStatus {
            machines: vec![WorkerStatus {
                name: "w-1".to_owned(),
                token_expiry: Some(rfc3339(at(1000))),
                ..WorkerStatus::default()
            }],
            ..NodePoolStatus::default()
        });
        let waiting = Progress::Live(Box::new(waiting_for("w-1")));
        let live = status(&pool, None, &waiting, at(10));
        assert!(is_true(&live.conditions, TOKENS_VALID));
        assert!(is_true(&live.conditions, RECONCILING));
        assert!(!is_true(&live.conditions, READY));
        let status_at = |second| {
            let mut pool = pool.clone();
            let stored = pool.status.get_or_insert_default();
            stored.conditions = live.conditions.clone();
            let why = Blocked::Awaiting(Reason::AwaitingControlPlane, "an API server".into());
            let silent = Progress::Blocked(why);
            status(&pool, None, &silent, at(second)).conditions
        };
        assert!(is_true(&status_at(999), TOKENS_VALID), "it still holds");
        assert!(!is_true(&status_at(1000), TOKENS_VALID));
    }
}
