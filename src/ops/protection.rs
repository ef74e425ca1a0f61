//! A protected ControlPlane whose pool is not: deleting both would be refused for the one, and drain all workers of the other.

use kube::ResourceExt;

use crate::crd::{ControlPlane, NodePool};
use crate::objects::names::ANNOTATION_PROTECTED;

fn is_protected(object: &impl ResourceExt) -> bool {
    object
        .annotations()
        .get(ANNOTATION_PROTECTED)
        .is_some_and(|value| value == "true")
}

/// What to do about it. `None`: both are protected, or the ControlPlane is not.
pub(crate) fn advice(control_plane: &ControlPlane, pool: &NodePool) -> Option<String> {
    let (name, namespace) = (pool.name_any(), pool.namespace().unwrap_or_default());
    (is_protected(control_plane) && !is_protected(pool)).then(|| {
        format!("protect NodePool {name} from deletion: kubectl -n {namespace} annotate nodepools.seedbed.dev {name} {ANNOTATION_PROTECTED}=true")
    })
}
