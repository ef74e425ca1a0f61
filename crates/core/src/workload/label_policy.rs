//! Keeps network plugins from changing the labels of Nodes that decide anything.
//!
//! Their tokens are on every worker and may patch any Node, and NodeRestriction covers only kubelets. With the label of a
//! control plane, a worker would get the operator's pod, whose token reads the CAs.

use serde_json::json;

use super::{Desired, Stage};
use crate::objects::names::{NODE_LABEL_FOUNDER, OWN_NODE_LABELS, ROLE_CONTROL_PLANE};

const NAME: &str = "node-labels.seedbed.dev";
const API_VERSION: &str = "admissionregistration.k8s.io/v1";

/// The policy and its binding.
pub fn node_label_policy() -> [Desired; 2] {
    let labels = |of: &str| {
        format!("{of} != null && has({of}.metadata.labels) ? {of}.metadata.labels : {{}}")
    };
    let are_kept = |from: &str, to: &str| {
        format!(
            "{from}.all(key, !(key in ['{ROLE_CONTROL_PLANE}', '{NODE_LABEL_FOUNDER}'] || key.startsWith('{OWN_NODE_LABELS}')) \
             || (key in {to} && {to}[key] == {from}[key]))"
        )
    };
    // Whoever reads all Secrets has nothing to gain, and may be the tool that manages the cluster.
    let expression = format!(
        "({} && {}) || authorizer.group('').resource('secrets').check('get').allowed()",
        are_kept("variables.before", "variables.after"),
        are_kept("variables.after", "variables.before")
    );
    let policy = json!({
        "apiVersion": API_VERSION,
        "kind": "ValidatingAdmissionPolicy",
        "metadata": {"name": NAME},
        "spec": {
            "failurePolicy": "Fail",
            "matchConstraints": {"resourceRules": [{
                "apiGroups": [""], "apiVersions": ["v1"], "resources": ["nodes", "nodes/status"], "operations": ["CREATE", "UPDATE"],
            }]},
            "matchConditions": [{"name": "service-accounts", "expression": "request.userInfo.username.startsWith('system:serviceaccount:')"}],
            "variables": [{"name": "before", "expression": labels("oldObject")}, {"name": "after", "expression": labels("object")}],
            "validations": [{
                "expression": expression,
                "reason": "Forbidden",
                "message": "a service account may not change the control-plane label of a Node, or Seedbed's own labels",
            }],
        },
    });
    let binding = json!({
        "apiVersion": API_VERSION,
        "kind": "ValidatingAdmissionPolicyBinding",
        "metadata": {"name": NAME},
        "spec": {"policyName": NAME, "validationActions": ["Deny"]},
    });
    [policy, binding].map(|object| Desired::new(Stage::Foundation, object))
}
