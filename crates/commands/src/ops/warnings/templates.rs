//! Templates that Cluster API, cloud-init or a shell would expand before kubeadm reads them. Seedbed writes them as they are.

use seedbed_core::domain::{Problem, ProblemReason};
use serde_json::Value;

/// How the variables of cloud-init's templates begin. Commands and files may have templates for other programs.
const OF_CLOUD_INIT: [&str; 6] = [
    "ds.",
    "v1.",
    "local_hostname",
    "instance_id",
    "availability_zone",
    "cloud_name",
];

/// Whether a setting has `{{ name }}` or `$NAME`. `$(NAME)` is for the kubelet to expand.
pub(crate) fn is_template(text: &str) -> bool {
    let mut variables = text.split('$').skip(1);
    text.contains("{{")
        || variables
            .any(|rest| rest.starts_with(|next: char| next == '{' || next.is_ascii_uppercase()))
}

/// One problem for each field of a spec with a template. None shows the value, which may be a file with keys.
pub(crate) fn templates(spec: &impl serde::Serialize) -> Vec<Problem> {
    let mut found = Vec::new();
    visit(
        "spec",
        &serde_json::to_value(spec).unwrap_or_default(),
        &mut found,
    );
    found
}

fn visit(path: &str, value: &Value, found: &mut Vec<Problem>) {
    if let Some(fix) = fix(path, value) {
        return found.push(Problem {
            path: path.to_owned(),
            reason: ProblemReason::InvalidSpec,
            message: format!("has a template or variable, which Seedbed does not expand; {fix}"),
        });
    }
    for (index, item) in value.as_array().into_iter().flatten().enumerate() {
        visit(&format!("{path}[{index}]"), item, found);
    }
    for (name, field) in value.as_object().into_iter().flatten() {
        visit(&format!("{path}.{name}"), field, found);
    }
}

/// What to write instead of this field, if it has a template.
fn fix(path: &str, value: &Value) -> Option<&'static str> {
    if path.starts_with("spec.machineConfig.") {
        let mut starts = value.as_str()?.split("{{").skip(1).map(str::trim_start);
        let has_one = starts.any(|start| OF_CLOUD_INIT.iter().any(|name| start.starts_with(name)));
        return has_one
            .then_some("let a command find the value on the machine, as with $(hostname)");
    }
    let (name, text) = match path.contains("xtraArgs[") {
        true => (value["name"].as_str()?, value["value"].as_str()?),
        false => (path.strip_prefix("spec.kubelet.config.")?, value.as_str()?),
    };
    is_template(text).then_some(match name {
        "provider-id" | "providerID" => {
            "remove it, and give each machine its own ID in machines[].providerID"
        }
        _ if path.contains("kubelet") => {
            "write each machine's value into its machines[].kubeletExtraArgs"
        }
        _ => "write the value itself, or each machine's in its machines[].patches",
    })
}
