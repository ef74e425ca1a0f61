//! What a person has to do beside the control plane: about backups, DNS, the network and workers. Pure.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;

use super::overview::{Backups, Pool};
use crate::conditions::{CERTIFICATES_VALID, READY, is_true};
use crate::crd::{ComponentStatus, ControlPlaneStatus, NodePool, RolloutPhase};
use crate::domain::{NodeName, parse_go_duration};
use crate::objects::names::ANNOTATION_KEYS_SAVED;
use crate::ops::completion::is_script;
use crate::ops::operator::RELEASE;
use crate::ops::protection;
use crate::ops::rotate;
use crate::report::control_plane::View;

/// How long pods may still be starting after a cluster has become ready.
const STARTING: SignedDuration = SignedDuration::from_mins(1);

/// Those that the ControlPlane alone shows.
pub(super) fn of_control_plane(view: &View) -> Vec<String> {
    let backups = Backups::of(view);
    let backups = backups.iter().filter_map(Backups::problem);
    let mut concerns: Vec<String> = backups
        .map(|why| format!("check its backups: {why}"))
        .collect();
    concerns.extend(
        view.control_plane
            .status
            .iter()
            .filter(|status| is_true(&status.conditions, READY))
            .filter_map(|status| status.endpoint_change.clone()),
    );
    concerns.extend(of_keys(view));
    let fullest = view
        .members()
        .iter()
        .filter_map(|member| member.quota_used_percent)
        .max();
    concerns.extend(fullest.map(|percent| {
        format!("etcd's database takes {percent}% of its quota; delete objects, or raise quota-backend-bytes in etcd's extraArgs")
    }));
    // The summary has the cause if a pod fails, or if no Node is Ready.
    let status = view.control_plane.status.as_ref();
    if let Some(status) =
        status.filter(|status| status.failing_pods.is_empty() && status.ready_replicas > Some(0))
    {
        concerns.extend(
            status
                .components
                .iter()
                .filter_map(|one| of_component(one, status, view.now)),
        );
    }
    concerns
}

/// A CA that ends within a year, and a `keys.age` from before the last rotation.
fn of_keys(view: &View) -> Vec<String> {
    let Some(status) = &view.control_plane.status else {
        return Vec::new();
    };
    // A CA that was only made for a year would never be in order.
    let given = view.control_plane.spec.certificates.as_ref();
    let validity = given.and_then(|it| parse_go_duration(it.ca_validity.as_deref()?).ok());
    let is_short = validity.is_some_and(|validity| validity < Duration::from_hours(2 * 365 * 24));
    let notes = status
        .conditions
        .iter()
        .filter(|it| it.type_ == CERTIFICATES_VALID);
    let ending = notes
        .filter(|it| it.message.starts_with("CA ") && !is_short)
        .map(|it| it.message.clone());
    let saved = view.control_plane.annotations().get(ANNOTATION_KEYS_SAVED);
    let saved = saved.and_then(|text| text.parse().ok()).unwrap_or(0);
    let is_stale = status.self_hosted == Some(true)
        && rotate::under_way(status).is_none()
        && saved < rotate::version(status);
    let stale = is_stale.then(|| {
        "keys.age is older than the cluster's keys; seedbed up brings it up to date".to_owned()
    });
    ending.chain(stale).collect()
}

fn of_component(
    component: &ComponentStatus,
    status: &ControlPlaneStatus,
    now: Timestamp,
) -> Option<String> {
    // Others may have written the status, and people paste this into a shell.
    let (name, namespace) = (
        component.name.parse::<NodeName>().ok()?,
        component.namespace.parse::<NodeName>().ok()?,
    );
    let ComponentStatus { ready, desired, .. } = *component;
    // A machine that is down or is being changed takes its pod along, and the summary names it.
    let down = status
        .replicas
        .unwrap_or(0)
        .saturating_sub(status.ready_replicas.unwrap_or(0));
    let rollout = status.rollout.as_ref();
    let away = down.max(
        rollout
            .is_some_and(|it| it.phase == RolloutPhase::Rolling)
            .into(),
    );
    let is_short =
        ready.saturating_add(away) < desired || (ready == 0 && name.as_str() == "coredns");
    let is_starting = status.conditions.iter().any(|it| {
        it.type_ == READY
            && it.status == "True"
            && now.duration_since(it.last_transition_time.0) < STARTING
    });
    Some(if let Some(node) = &component.only_node {
        format!(
            "DNS depends on {node} alone; spread it with kubectl -n {namespace} rollout restart deployment {name}"
        )
    } else if is_short && !is_starting {
        format!(
            "{name} has {ready} of {desired} pods ready; see kubectl -n {namespace} get pods -o wide"
        )
    } else if name.as_str() == RELEASE && desired == 1 && status.replicas > Some(1) {
        "the operator has one replica; seedbed up gives it a second".to_owned()
    } else {
        return None;
    })
}

pub(super) fn of_pool(view: &View, object: &NodePool, pool: &Pool) -> Vec<String> {
    let (name, namespace) = (&pool.name, object.namespace().unwrap_or_default());
    let rows = object.status.iter().flat_map(|status| &status.machines);
    let missing = rows.filter(|row| row.joined == Some(false) && row.token_expiry.is_some());
    let missing: Vec<&str> = missing
        .map(|row| &*row.name)
        .filter(|name| name.parse::<NodeName>().is_ok())
        .collect();
    let concern = if pool.health.needs_a_person() {
        Some(format!(
            "check NodePool {name}: seedbed status {name} -n {namespace}"
        ))
    } else if missing.is_empty() {
        None
    } else if is_script(object.spec.machine_config.as_ref()) {
        Some(format!(
            "join the missing workers: seedbed deliver {name} {} -n {namespace}",
            missing.join(" ")
        ))
    } else {
        Some(format!(
            "boot the missing workers from their Secrets: {}",
            missing.join(", ")
        ))
    };
    concern
        .into_iter()
        .chain(protection::advice(&view.control_plane, object))
        .collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::json;

    use super::*;
    use crate::minimal;

    #[test]
    fn pods_get_a_minute_to_start_once_the_cluster_is_ready() {
        let concerns = |now: &str| {
            let ready = json!({"type": READY, "status": "True", "reason": "Ready", "message": "",
                "lastTransitionTime": "2026-01-01T00:00:00Z"});
            let dns =
                json!({"namespace": "kube-system", "name": "coredns", "ready": 1, "desired": 2});
            let status = json!({"replicas": 3, "readyReplicas": 3, "conditions": [ready], "components": [dns]});
            of_control_plane(&View {
                control_plane: minimal::control_plane(json!({"status": status})),
                etcd: Ok(None),
                secrets: Ok(BTreeSet::new()),
                now: now.parse().unwrap(),
            })
            .concat()
        };
        assert_eq!(concerns("2026-01-01T00:00:20Z"), "");
        assert!(concerns("2026-01-01T00:01:01Z").starts_with("coredns has 1 of 2 pods ready"));
    }
}
