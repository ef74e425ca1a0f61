//! The name of the ControlPlane.

use seedbed_core::crd::ControlPlane;
use seedbed_core::domain::{Problem, dns_subdomain, show};

/// `given`, or else the cluster's name if an object can have it. Otherwise empty, which API servers reject.
pub(super) fn object_name(
    given: Option<&str>,
    cluster_name: &str,
    notes: &mut Vec<String>,
) -> String {
    if let Some(given) = given {
        return given.to_owned();
    }
    if cluster_name == "kubernetes" {
        let note = "metadata.name: kubeadm calls a cluster \"kubernetes\" that has no clusterName; with more than one \
                    in a namespace, give each a name of its own with --name";
        notes.push(note.to_owned());
    }
    // Labels contain the name.
    let is_usable = cluster_name.len() <= 63 && dns_subdomain(cluster_name).is_ok();
    if is_usable {
        cluster_name.to_owned()
    } else {
        String::new()
    }
}

/// Says why the name is missing, if the cluster's name could not be taken.
pub(super) fn explain_missing_name(control_plane: &ControlPlane, problems: &mut [Problem]) {
    let name = control_plane.metadata.name.as_deref().unwrap_or_default();
    let problem = problems
        .iter_mut()
        .find(|problem| problem.path == "metadata.name");
    if let (Some(problem), Some(cluster_name)) = (problem, &control_plane.spec.cluster_name)
        && name.is_empty()
    {
        problem.message = format!(
            "clusterName {} cannot name an object; give --name with at most 63 lower-case letters, digits, '-' and '.'",
            show(cluster_name)
        );
    }
}
