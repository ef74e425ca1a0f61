//! The API's validation of what patches can change. A kubelet ignores a static pod that breaks a rule.
//!
//! Tables name every field with its rule, and a field that they do not name is refused. A rule is what Kubernetes
//! 1.37 accepts with its default feature gates, and `releases` knows what older ones lack.
//! `tests/seed/crd_admission/patched_objects.rs` compares the tables with a real API server.

mod containers;
mod metadata;
mod pods;
mod releases;
mod resources;
mod rule;
mod scheduling;
mod security;
mod texts;
mod volumes;
mod workloads;

use serde_json::Value;

use self::pods::POD;
use self::releases::too_new;
use self::workloads::{DAEMON_SET, DEPLOYMENT};

/// Checks a Pod, Deployment or DaemonSet whose pod's spec has passed `pod_spec::check`, and is normalized. `kubernetes` is
/// the minor release that runs it, if known.
///
/// # Errors
/// The first field that is wrong, its value, and the fix.
pub(super) fn validate(object: &Value, kubernetes: Option<u32>) -> Result<(), String> {
    let rule = match object["kind"].as_str() {
        Some("DaemonSet") => &DAEMON_SET,
        Some("Deployment") => &DEPLOYMENT,
        _ => &POD,
    };
    let fault = rule.fault(object).or_else(|| {
        let (path, spec) = match object.pointer("/spec/template/spec") {
            Some(spec) => ("spec.template.spec", spec),
            None => ("spec", &object["spec"]),
        };
        Some(format!("{path}{}", too_new(spec, kubernetes?)?))
    });
    match fault {
        None => Ok(()),
        Some(fault) => Err(fault.trim_start_matches('.').to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::apps::v1::{DaemonSet, Deployment};
    use k8s_openapi::api::core::v1::Pod;
    use schemars::schema_for;
    use serde_json::json;

    use super::rule::{Rule, entries, rule_of};
    use super::*;

    /// Where a rule and the schema of its value, which is part of `root`, do not name the same fields.
    fn gaps(root: &Value, schema: &Value, rule: &Rule, path: &str) -> Vec<String> {
        if let Some(reference) = schema["$ref"].as_str() {
            let target = root.pointer(reference.trim_start_matches('#')).unwrap();
            return gaps(root, target, rule, path);
        }
        if let Some(items) = schema.get("items") {
            return gaps(root, items, rule, path);
        }
        let properties = &schema["properties"];
        match rule {
            Rule::Fixed | Rule::Refused(_) => Vec::new(),
            Rule::Needed(inner) | Rule::OrEmpty(inner) => gaps(root, schema, inner, path),
            Rule::Object(fields, _) => {
                let names = fields.iter().flat_map(|(names, _)| names.split(' '));
                let mut found: Vec<String> = names
                    .filter(|name| properties[*name].is_null())
                    .map(|name| format!("{path}.{name} is no field"))
                    .collect();
                for (name, property) in entries(properties) {
                    let below = format!("{path}.{name}");
                    match rule_of(fields, name) {
                        Some(inner) => found.extend(gaps(root, property, inner, &below)),
                        None => found.push(format!("{below} has no rule")),
                    }
                }
                found
            }
            _ if properties.is_null() => Vec::new(),
            _ => vec![format!("{path} has fields, and no table")],
        }
    }

    /// A new release of Kubernetes fails here until somebody has read how it validates its new fields.
    #[test]
    fn every_field_has_a_rule() {
        for (kind, schema, rule) in [
            ("Pod", schema_for!(Pod), POD),
            ("Deployment", schema_for!(Deployment), DEPLOYMENT),
            ("DaemonSet", schema_for!(DaemonSet), DAEMON_SET),
        ] {
            let root = schema.as_value();
            let found = gaps(root, root, &rule, kind);
            assert!(found.is_empty(), "{found:#?}");
        }
    }

    #[test]
    fn a_field_without_a_rule_or_with_a_refusal_is_named() {
        for (spec, wanted) in [
            (json!({"novel": 1}), "spec.novel is not known"),
            (
                json!({"volumes": [{"name": "a", "rbd": {}}]}),
                "spec.volumes[a].rbd is set, but ",
            ),
        ] {
            let fault = validate(&json!({"spec": spec}), None).unwrap_err();
            assert!(fault.starts_with(wanted), "{fault}");
        }
        let empty = json!({"spec": {"schedulingGates": []}});
        assert_eq!(validate(&empty, None), Ok(()));
    }

    #[test]
    fn a_field_is_usable_from_the_release_that_has_its_gate_on() {
        let restarting = |list: &str, policy: &str, action: &str| {
            let rule = json!({"action": action, "exitCodes": {"operator": "In", "values": [1]}});
            json!({list: [{"name": "a", "restartPolicy": policy, "restartPolicyRules": [rule]}]})
        };
        let projecting = |source: Value| json!({"volumes": [{"projected": {"sources": [source]}}]});
        let bundle = json!({"name": "a", "path": "a"});
        let certificate = json!({"signerName": "a.b/c", "keyType": "ED25519", "keyPath": "a"});
        let file = json!({"fileKeyRef": {"key": "a", "path": "a", "volumeName": "a"}});
        let reading = json!({
            "containers": [{"env": [{"name": "A", "valueFrom": file}]}],
            "volumes": [{"name": "a"}],
        });
        let labelling = json!({"securityContext": {"seLinuxChangePolicy": "MountOption"}});
        for (since, spec) in [
            (35_u32, json!({"hostnameOverride": "a"})),
            (35, json!({"volumes": [{"image": {"reference": "a"}}]})),
            (35, reading),
            (35, restarting("containers", "Always", "Restart")),
            (35, restarting("initContainers", "Never", "Restart")),
            (36, restarting("initContainers", "Always", "Restart")),
            (
                36,
                restarting("containers", "Never", "RestartAllContainers"),
            ),
            (37, labelling),
            (37, projecting(json!({"clusterTrustBundle": bundle}))),
            (37, projecting(json!({"podCertificate": certificate}))),
        ] {
            let addon = json!({"kind": "DaemonSet", "spec": {"template": {"spec": spec}}});
            for object in [json!({"spec": spec}), addon] {
                assert_eq!(validate(&object, Some(since)), Ok(()), "{object}");
                let fault = validate(&object, Some(since - 1)).unwrap_err();
                let wanted = format!("needs Kubernetes v1.{since},");
                assert!(fault.contains(&wanted), "{fault}");
            }
        }
        let sidecar = json!({"spec": {"initContainers": [{"restartPolicy": "Always"}]}});
        assert_eq!(validate(&sidecar, Some(34)), Ok(()));
    }
}
