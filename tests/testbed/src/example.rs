//! The ControlPlane of `tests/testbed/assets/demo.yaml`, which the demo, tests and benchmarks boot.

use anyhow::{Context, Result};
use serde_json::{Value, json};

use super::stage::NAMESPACE;
use super::{agent, checkout};

/// The example under another name, in the testbed's namespace.
pub fn control_plane(name: &str) -> Result<Value> {
    let file = checkout().join("tests/testbed/assets/demo.yaml");
    let text = std::fs::read_to_string(&file);
    let text = text.with_context(|| {
        let file = file.display();
        format!("cannot read {file}; run this from a checkout")
    })?;
    let mut object: Value =
        serde_saphyr::from_str(&text).context("tests/testbed/assets/demo.yaml")?;
    object["metadata"]["name"] = name.into();
    object["metadata"]["namespace"] = NAMESPACE.into();
    Ok(object)
}

/// The same with agents and in-place rollouts.
pub fn with_agents(name: &str) -> Result<Value> {
    let mut object = control_plane(name)?;
    object["spec"]["agent"] = agent::enabled();
    object["spec"]["rollout"] = json!({"strategy": "InPlace"});
    Ok(object)
}
