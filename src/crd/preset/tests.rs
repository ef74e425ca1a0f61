//! What a preset supplies is frozen in `tests/golden/presets/`. These tests are about how it meets the user's fields.

use super::*;

fn written(more: &Value) -> Value {
    let machines =
        [1, 2, 3].map(|n| json!({"name": format!("cp-{n}"), "address": format!("10.0.0.1{n}")}));
    let mut spec = json!({"preset": "v0.4", "version": "v1.37.3", "machines": machines});
    let fields = spec.as_object_mut().unwrap();
    fields.extend(more.as_object().unwrap().clone());
    spec
}

/// Also checks that the spec is written as it was read, and that expanding it again adds nothing.
fn read(more: &Value) -> ControlPlaneSpec {
    let spec: ControlPlaneSpec = serde_json::from_value(written(more)).unwrap();
    assert_eq!(json!(spec), written(more));
    let again: ControlPlaneSpec = serde_json::from_value(json!(spec.expanded())).unwrap();
    assert_eq!(again, spec.expanded());
    spec
}

fn addons(entries: &Value) -> Vec<String> {
    let spec = read(&json!({"addons": entries}));
    spec.enabled_addons().map(|it| it.name.clone()).collect()
}

fn pool(spec: &Value, control_plane: &ControlPlaneSpec) -> Value {
    let mut written = spec.clone();
    written["controlPlaneRef"] = json!({"name": "prod"});
    let mut pool = NodePool::new("workers", serde_json::from_value(written.clone()).unwrap());
    pool.follow(control_plane);
    pool.follow(control_plane);
    assert_eq!(json!(pool.spec), written);
    json!(pool.spec.expanded())
}

#[test]
fn explicit_fields_win_and_their_neighbours_are_still_supplied() {
    let source = json!({"manual": {}});
    let spec = read(&json!({
        "replicas": 1,
        "kubelet": {"source": source, "config": {"failSwapOn": true, "resolvConf": "/etc/own"}},
        "rollout": {"approval": "Manual"},
    }));
    let spec = json!(spec.expanded());
    assert_eq!(spec["replicas"], 1);
    assert_eq!(spec["kubelet"]["source"], source);
    assert_eq!(
        spec["kubelet"]["config"],
        json!({"failSwapOn": true, "resolvConf": "/etc/own", "serverTLSBootstrap": true})
    );
    assert!(spec["machines"][0]["resolvConf"].is_null());
    assert_eq!(spec["rollout"]["strategy"], "InPlace");
}

#[test]
fn what_needs_agents_goes_with_them() {
    let spec = json!(read(&json!({"agent": {"enabled": false}})).expanded());
    assert!(spec["rollout"]["strategy"].is_null() && spec["kubelet"]["source"].is_null());
}

#[test]
fn an_addon_of_the_user_drops_none_of_the_preset_unless_it_has_its_name() {
    let own = |name: &str| json!({"name": name, "content": ""});
    let all = ["network", "policies", "metrics"];
    assert_eq!(addons(&json!([])), all);
    assert_eq!(addons(&json!([own("web")])), [&all[..], &["web"]].concat());
    assert_eq!(addons(&json!([own("network")])), ["metrics", "network"]);
    let without = |name: &str| addons(&json!([{"name": name, "disabled": true}]));
    assert_eq!(without("policies"), ["network", "metrics"]);
    assert_eq!(without("network"), ["metrics"]);
    let flannel = json!({"name": "cni", "builtin": {"name": "flannel", "version": "v0.30.0"}});
    assert_eq!(addons(&json!([flannel])), ["policies", "metrics", "cni"]);
}

#[test]
fn a_cluster_with_agents_has_backups_unless_they_are_disabled() {
    let backups = |fields| read(&fields).backups();
    assert!(backups(json!({})).unwrap().machines.is_some());
    let with_recipient = backups(json!({"backup": {"recipients": ["age1"]}}));
    assert!(with_recipient.unwrap().machines.is_some());
    let on_volume = backups(json!({"backup": {"volume": {}}}));
    assert!(on_volume.unwrap().machines.is_none());
    assert_eq!(backups(json!({"backup": {"disabled": true}})), None);
    assert_eq!(backups(json!({"agent": {"enabled": false}})), None);
    let shared = json!({"etcd": {"clusterRef": {"name": "shared"}}});
    assert_eq!(backups(shared), None);
}

#[test]
fn a_field_that_is_set_after_reading_is_written() {
    let mut spec = read(&json!({}));
    spec.agent.as_mut().unwrap().image = Some("seedbed".to_owned());
    spec.replicas = 1;
    let changes = json!({"agent": {"image": "seedbed"}, "replicas": 1});
    assert_eq!(json!(spec), written(&changes));
}

#[test]
fn without_a_preset_nothing_is_supplied() {
    let mut plain = written(&json!({"preset": null}));
    let error = serde_json::from_value::<ControlPlaneSpec>(plain.clone()).unwrap_err();
    assert_eq!(error.to_string(), "missing field `replicas`");
    plain["replicas"] = 3.into();
    let spec: ControlPlaneSpec = serde_json::from_value(plain).unwrap();
    assert!(spec.supplied.is_empty());
    let followed = pool(&json!({"maxNodes": 1}), &spec);
    assert_eq!(followed.as_object().unwrap().len(), 2, "{followed}");
}

#[test]
fn pools_follow_their_control_plane() {
    let mirrored = json!({"template": "https://mirror.example.net/runc", "sha256": {"amd64": "0"}});
    let control_plane = read(&json!({
        "agent": {"image": "own"},
        "machineConfig": {"installation": {"runc": mirrored}},
    }));
    let listed = pool(&json!({"machines": [{"name": "w-1"}]}), &control_plane);
    assert_eq!(listed["agent"], json!({"enabled": true, "image": "own"}));
    assert_eq!(listed["machineConfig"]["format"], "Script");
    assert_eq!(
        listed["machineConfig"]["installation"],
        json!(control_plane.machine_config)["installation"]
    );
    let newer = json!({"installation": {"runc": {"version": "9.0.0"}}});
    let open = pool(
        &json!({"maxNodes": 9, "machineConfig": newer}),
        &control_plane,
    );
    assert!(open["agent"].is_null() && open["machineConfig"]["format"].is_null());
    assert_eq!(
        open["machineConfig"]["installation"]["runc"],
        json!({"version": "9.0.0", "template": "https://mirror.example.net/runc"})
    );
}
