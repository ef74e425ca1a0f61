//! How workers leave their pool to be reimaged. Pure.
//!
//! The operator or a person requests the release by an annotation of the machine config. Its user data is removed, so that the
//! machine cannot boot into the cluster again, then its Node is drained and deleted, and the Secret is marked as released.
//! Whoever has reimaged the machine removes the request, and it joins like a new one.

use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;
use seedbed_core::objects::{names, release};

use super::Facts;
use super::members::Members;

/// Machine configs that still have user data although a release is requested, without that data. While there is a Node, they do
/// not say that the machine is released: somebody may have written that, or the machine has booted from its old disk again.
pub fn emptied(members: &Members<'_>) -> Vec<Secret> {
    let without_content = |(name, config): (&&str, &&Secret)| {
        let mut emptied = (*config).clone();
        emptied.data = None;
        let annotations = emptied.annotations_mut();
        for key in [
            names::ANNOTATION_TOKEN_ID,
            names::ANNOTATION_REVISION,
            names::ANNOTATION_FILES,
        ] {
            annotations.remove(key);
        }
        if members.leaving.contains_key(*name) {
            annotations.remove(names::ANNOTATION_RELEASED);
        }
        (emptied != **config).then_some(emptied)
    };
    let configs = members.released.iter();
    configs.filter_map(without_content).collect()
}

/// Machine configs of machines whose Node is gone, newly marked as released.
pub fn released(facts: &Facts<'_>, members: &Members<'_>) -> Vec<Secret> {
    let configs = members.released.iter();
    let due = configs.filter(|(name, _)| !facts.workload.has_node(name));
    let due = due.filter(|(_, config)| !release::is_released(config));
    due.map(|(_, config)| release::released((*config).clone(), facts.now))
        .collect()
}

#[cfg(test)]
mod tests;
