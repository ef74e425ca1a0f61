use std::sync::Arc;

use seedbed_clients::fixture::served;
use seedbed_clients::runtime::clock::Clock;
use serde_json::{Value, json};

use super::*;
use crate::context::ObjectContext;
use crate::context::tests::over;
use crate::control_plane::memory::Memory;
use crate::control_plane::reconcile;
use crate::fair_limit::{FairLimit, Priority, PriorityGate};
use crate::minimal;

/// Otherwise it, or the next one, would be changed without anybody's approval.
#[test]
fn no_older_copy_forgets_a_machine_that_has_failed() {
    let with = |rollout: Value| -> ControlPlaneStatus {
        serde_json::from_value(json!({ "rollout": rollout })).unwrap()
    };
    let idle = with(json!({"phase": "Idle"}));
    let plan = json!({"hash": "0123456789abcdef", "machines": []});
    let failed = with(json!({"phase": "Failed", "plan": plan}));
    assert_eq!(fence(None, &idle), Fence::Uid);
    assert_eq!(fence(Some(&idle), &idle), Fence::Uid);
    assert_eq!(fence(Some(&idle), &failed), Fence::ResourceVersion);
    assert_eq!(fence(Some(&failed), &idle), Fence::ResourceVersion);
}

#[test]
fn a_newer_patch_release_is_told_with_what_machines_get() {
    let told =
        |version: &str| versions::newer_patch_note(version.parse().unwrap()).unwrap_or_default();
    assert_eq!(told("v1.34.12"), "");
    let note = told("v1.34.13");
    let gets = "what kubeadm v1.34.12 writes, with images of v1.34.13;";
    assert!(note.contains(gets), "{note}");
}

/// Nobody renews its certificates, so somebody has to get an alert, also after the operator has restarted.
#[tokio::test]
async fn metrics_tell_of_a_paused_control_plane_and_when_its_certificates_expire() {
    let seed = served(|method, _| match method {
        "GET" => (404, json!({"reason": "NotFound", "code": 404})),
        _ => (200, minimal::control_plane(json!({}))),
    });
    let paused = minimal::control_plane(json!({
        "metadata": {"uid": "u", "resourceVersion": "7"},
        "spec": {"paused": true},
        "status": {"certificates": {"earliestExpiry": "2027-01-01T00:00:00Z"}},
    }));
    let clock = Clock::manual("2026-06-01T12:00:00Z".parse().unwrap());
    let shared = over(seed, &clock);
    let memory = Memory::default();
    let context = ObjectContext::new(&shared, &memory);
    let limit = FairLimit::new(1, Priority::High(PriorityGate::default()));
    let mut permit = limit.next().await;
    let reconciled = reconcile(Arc::new(paused), &mut permit, &context);
    reconciled.await.unwrap();
    let metrics = shared.metrics.encode();
    for expected in [
        r#"seedbed_cert_not_after_seconds{kind="ControlPlane"} 1798761600.0"#,
        r#"{kind="ControlPlane",type="Paused",status="True",reason="Paused"} 1"#,
    ] {
        assert!(metrics.contains(expected), "{metrics}");
    }
}
