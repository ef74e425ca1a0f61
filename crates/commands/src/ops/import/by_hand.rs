//! What a person has to look at, although the ControlPlane can be applied as it is.

use std::collections::BTreeSet;

use seedbed_core::crd::ControlPlaneSpec;
use seedbed_core::domain::{Problem, ProblemReason, show};

use super::documents::{Document, all};
use crate::ops::warnings::{KUBE_PROXY, KUBELET, unknown_settings};

/// Notes the fields that the kubelet and kube-proxy do not know.
pub(super) fn note_settings(spec: &ControlPlaneSpec, notes: &mut Vec<String>) {
    let kubelet = spec.kubelet.as_ref().and_then(|part| part.config.as_ref());
    let proxy = spec
        .kube_proxy
        .as_ref()
        .and_then(|part| part.config.as_ref());
    for (component, config) in [(KUBELET, kubelet), (KUBE_PROXY, proxy)] {
        if let Some(fields) = config.and_then(|given| given.fields().ok()) {
            notes.extend(unknown_settings(component, &fields));
        }
    }
}

/// One problem per directory with patches of a control-plane machine. The directory is on that machine, so it is not read.
pub(super) fn patches(documents: &[Document]) -> Vec<Problem> {
    let joins = all(documents, "JoinConfiguration");
    let directories: BTreeSet<&str> = joins
        .filter(|join| !join.fields["controlPlane"].is_null())
        .chain(all(documents, "InitConfiguration"))
        .filter_map(|document| document.fields["patches"]["directory"].as_str())
        .collect();
    let problem = |directory: &str| Problem {
        path: "spec.patches".to_owned(),
        reason: ProblemReason::MissingInput,
        message: format!(
            "lacks the files in {}; add an entry for each, in the order of their names: etcd0+merge.yaml gets target etcd \
             and type Merge, +json means JSON, and +strategic or nothing means Strategic",
            show(directory)
        ),
    };
    directories.into_iter().map(problem).collect()
}
